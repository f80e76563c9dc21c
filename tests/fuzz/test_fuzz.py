"""./test --all replays the corpus of each target, and ./test --long searches for new inputs."""

import subprocess

import pytest

from tests import TESTS
from tests.support import builds

# These decode what comes from the network, so they get more time than the others.
WEIGHTS = {"request": 6, "iggy_server": 6, "kafka_server": 6, "records": 5, "iggy": 4, "mapping": 4}
WEIGHTS |= {"gateway": 6, "http": 3}
WEIGHTS |= dict.fromkeys(("assignment", "batch_filter", "cluster_log", "console", "oauth", "scram"), 2)
NAMES = [target.removeprefix("fuzz_") for target in builds.FUZZERS]

assert WEIGHTS.keys() <= set(NAMES)


@pytest.mark.build(None)
@pytest.mark.parametrize("name", [pytest.param(one, marks=pytest.mark.long(WEIGHTS.get(one, 1), short=0)) for one in NAMES])
def test_fuzz(name, seconds):
    builds.fuzzers(searching=seconds > 0)
    assert subprocess.call([TESTS / "fuzz/run", f"fuzz_{name}", str(round(seconds))]) == 0
