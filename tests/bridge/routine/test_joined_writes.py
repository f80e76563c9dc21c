"""Histories in which protocol 0.12 joins an idempotent producer's batches (G-49, G-50). README.md lists the events."""

import pytest

from tests.bridge.routine.history import play
from tests.support import effort
from tests.support.gated import one_in

pytestmark = [pytest.mark.slow, pytest.mark.spread, pytest.mark.needs("steady")]

CLIENTS = "java", "franz-go", "librdkafka-idempotent"
KILLS = "kill_gateway_in_join", "kill_iggy_in_join"
PAUSES = "pause_gateway_in_join", "pause_stand_in"
FORGETTING_KILLS = "forget_and_kill_gateway", "kill_gateway_in_recovery", "forget_and_kill_iggy", "kill_iggy_in_recovery"
FORGETTING_PAUSES = "pause_gateway_in_recovery", "pause_stand_in_in_recovery"
HALVES = [(gateways, half) for gateways in ("cluster", "single") for half in (0, 1)]  # each within a test's time limit

# Only with one partition at each gateway, and few records, does librdkafka have several batches of it in flight.
LIBRDKAFKA_LOADS = {"single": (1, 0.06), "cluster": (3, 0.02)}


def joins_of(folder, seed, events, count, gateways="single", names=CLIENTS):
    options = {"is_cluster": gateways == "cluster", "round_trip_ms": 20}
    options["loads"] = {"librdkafka-idempotent": LIBRDKAFKA_LOADS[gateways]}
    joins = play("node", folder, seed, count, names=names, only=events, **options).proxy.joins
    print(joins)
    return joins


@pytest.mark.build("asan")
def test_a_kill_of_the_gateway_and_one_of_iggy_harm_no_record(tmp_path):
    assert joins_of(tmp_path, effort.seed(1), KILLS, 2, names=CLIENTS[1:]).refused


@pytest.mark.parametrize(("gateways", "half"), one_in("packages", ("single", 0), HALVES))
def test_many_kills_and_pauses_harm_no_record(gateways, half, tmp_path):
    joins = joins_of(tmp_path, effort.seed() + half, KILLS + PAUSES, 25, gateways)
    assert len(joins.refused) == len(CLIENTS)


@pytest.mark.build("asan")
def test_kills_of_the_gateway_harm_no_record_of_a_forgotten_producer(tmp_path):
    assert joins_of(tmp_path, effort.seed(1), FORGETTING_KILLS[:2], 2, names=CLIENTS[1:]).unknown_count


@pytest.mark.parametrize(("gateways", "half"), one_in("packages", ("single", 0), HALVES))
def test_many_kills_and_pauses_harm_no_record_of_forgotten_producers(gateways, half, tmp_path):
    joins = joins_of(tmp_path, effort.seed() + half, FORGETTING_KILLS + FORGETTING_PAUSES, 25, gateways)
    assert joins.unknown_count >= 25
