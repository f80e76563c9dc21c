"""Each test has servers of its own."""

import pytest

from tests.bridge.standin.rig import Rig
from tests.support.deployment import deployment
from tests.support.standin import Standin


@pytest.fixture
def cluster(tmp_path):
    """Three nodes, without a gateway."""
    with deployment("embedded", tmp_path, iggy=True, FSYNC="never") as server, Standin(server.iggy_address) as nodes:
        yield nodes


@pytest.fixture
def rig(cluster, tmp_path):
    """A gateway in front of the three nodes, with the topic "t" of six partitions."""
    with Rig(cluster, tmp_path) as one:
        one.create("t", 6)
        yield one
