"""Random faults of three nodes and three gateways harm no record and no commit. README.md has the rules."""

import os
import random
import time
from pathlib import Path

import pytest

from tests.bridge.apache.campaign import faults
from tests.bridge.apache.campaign.run import Setup, running
from tests.bridge.cluster.faults.ordeal import deck
from tests.support import effort

pytestmark = [
    pytest.mark.apache,
    pytest.mark.three_nodes,
    pytest.mark.protocol_0_12,
    pytest.mark.root,
    pytest.mark.alone,
    pytest.mark.needs("steady"),
]

MINUTES = 10  # of each setup, without --minutes
SETUPS = {
    "defaults": Setup(),
    "two-shards": Setup(shards=2, protocol="consumer"),
    "secure": Setup(is_secure=True),
    "power": Setup(has_disks=True, protocol="consumer"),
}


@pytest.mark.history
@pytest.mark.parametrize("name", SETUPS)
def test_random_faults(name: str, tmp_path: Path, request: pytest.FixtureRequest) -> None:
    setup, seed = SETUPS[name], effort.seed()
    cards = faults.ALL + (3 * faults.OF_POWER if setup.has_disks else [])
    if only := os.environ.get("FAULTS"):
        cards = [getattr(faults, one) for one in only.split(",")]

    with running(tmp_path, seed, setup) as run:
        end = time.monotonic() + 60 * (request.config.option.minutes or MINUTES)
        for fault in deck(random.Random(f"{seed} {name}"), cards):
            run.strike(fault)
            if time.monotonic() > end:
                break


def test_a_rolling_restart_of_the_nodes(tmp_path: Path) -> None:
    with running(tmp_path, effort.seed(), Setup()) as run:
        for fault in faults.stop_node, faults.restart_each_node:
            run.strike(fault)
