"""Histories in which protocol 0.12 joins an idempotent producer's batches (G-49, G-50). README.md lists the events."""

import pytest

from tests.bridge.routine.history import RELEASE_WITHOUT_JOINS, play
from tests.support import effort, releases
from tests.support.gated import one_in
from tests.support.ledger import DOUBLED

pytestmark = [pytest.mark.slow, pytest.mark.spread, pytest.mark.needs("steady")]

CLIENTS = "java", "franz-go", "librdkafka-idempotent"
KILLS = "kill_gateway_in_join", "kill_iggy_in_join"
PAUSES = "pause_gateway_in_join", "pause_stand_in"
FORGETTING_KILLS = "forget_and_kill_gateway", "kill_gateway_in_recovery", "forget_and_kill_iggy", "kill_iggy_in_recovery"
FORGETTING_PAUSES = "pause_gateway_in_recovery", "pause_stand_in_in_recovery"
HALVES = [(gateways, half) for gateways in ("cluster", "single") for half in (0, 1)]  # each within a test's time limit

# Only with one partition at each gateway, and few records, does librdkafka have several batches of it in flight.
LIBRDKAFKA_LOADS = {"single": (1, 0.06), "cluster": (3, 0.02)}


def joins_of(folder, seed, events, count, gateways="single", kind="node", names=CLIENTS, **options):
    options |= {"is_cluster": gateways == "cluster", "round_trip_ms": 20}
    options["loads"] = {"librdkafka-idempotent": LIBRDKAFKA_LOADS[gateways]}
    joins = play(kind, folder, seed, count, names=names, only=events, **options).proxy.joins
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


@pytest.mark.release("upgrades")
def test_kills_harm_no_record_on_a_listener_that_confirms_a_part_of_a_write(tmp_path):
    listener = releases.program(RELEASE_WITHOUT_JOINS)
    assert joins_of(tmp_path, effort.seed(), KILLS, 6, kind="0.12", listener=listener).refused


@pytest.mark.release("upgrades")
@pytest.mark.parametrize("clients", ["near", "distant"])  # a relay hides the reset of a connection
@pytest.mark.parametrize(("gateways", "count"), [("single", 5), ("cluster", 1)])
def test_a_graceful_rollback_stores_nothing_twice(gateways, count, clients, tmp_path):
    joins_of(tmp_path, effort.seed(), ["roll_back_and_upgrade"], count, gateways, has_near_clients=clients == "near")


@pytest.mark.release("upgrades")
def test_nothing_is_joined_until_an_old_gateway_has_left(tmp_path):
    joins_of(tmp_path, effort.seed(), ["kill_beside_old_gateway"], 1, "cluster")


@pytest.mark.release("upgrades")
def test_a_rollback_after_a_kill_stores_records_twice(tmp_path):
    """A remaining case of docs/internals/RETRIES.md, and the control of this file."""
    with pytest.raises(AssertionError, match=DOUBLED):
        joins_of(tmp_path, effort.seed(), ["kill_and_roll_back"], 1, names=["franz-go"])
