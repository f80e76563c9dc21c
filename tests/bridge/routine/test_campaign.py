"""Restarts and kills of Iggy and of the gateways harm no record, reset no consumer, and lower no end or commit."""

import pytest

from tests.bridge.routine.history import PAUSE_SECONDS, play
from tests.support import effort

pytestmark = [pytest.mark.slow, pytest.mark.spread, pytest.mark.needs("steady")]

CLIENTS = "java", "librdkafka-idempotent", "franz-go", "kafka-python"
EVENTS = "restart_gateway", "kill_gateway", "restart_into_replay", "kill_into_replay", "restart_all", "kill_all"
LOAD = 2, PAUSE_SECONDS  # few partitions get long logs


def campaign(kind, folder, seed, events, rounds, names, gateways):
    setting = {"names": names, "loads": dict.fromkeys(names, LOAD), "is_cluster": gateways == "cluster"}
    play(kind, folder, seed, rounds * len(events), only=events, is_observed=True, **setting)


def test_replays_of_the_stand_in(tmp_path):
    campaign("node", tmp_path, effort.seed(1), ["kill_into_replay", "restart_all"], 1, CLIENTS[1:], "single")


@pytest.mark.apache
@pytest.mark.alone  # beside other histories, a replay can outlast the clients' delivery timeout
@pytest.mark.protocol_0_12
@pytest.mark.parametrize("gateways", ["cluster", "single"])
@pytest.mark.parametrize("half", [0, 1])  # each within the time limit of a test
def test_campaign(gateways, half, tmp_path):
    campaign("apache", tmp_path, effort.seed() + half, EVENTS, 3, CLIENTS, gateways)
