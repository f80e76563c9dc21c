"""Routine events harm no record. README.md lists the events and the checks."""

import itertools
import os

import pytest

from tests.bridge.routine.history import LONG_EVENTS, play
from tests.support import effort, releases

pytestmark = [pytest.mark.slow, pytest.mark.spread, pytest.mark.needs("steady")]

SITES = list(itertools.product(["cluster", "single"], [0, 20]))  # the gateways, and the round trip in ms

# Six clients write at a fixed rate. Beside other such histories, they never catch up on two cores.
ALONE = [pytest.mark.release, pytest.mark.alone]
HISTORIES = [
    *(pytest.param(kind, 8, *site, marks=ALONE) for kind in ("0.11", "0.12") for site in SITES),
    *(pytest.param("apache", 25, *site, marks=[pytest.mark.apache, pytest.mark.alone]) for site in SITES),
    *(pytest.param("node", 8, gateways, 0, marks=ALONE) for gateways in ("cluster", "single")),
    pytest.param("embedded", 8, "single", 2, marks=pytest.mark.release("storage")),
    pytest.param("kafka", 8, "cluster", 20, marks=[*ALONE, pytest.mark.build(None)]),  # the control
]

IDEMPOTENT_CLIENTS = "java", "franz-go", "librdkafka-idempotent"
QUICK_CLIENTS = "franz-go", "sarama-idempotent", "librdkafka-idempotent"  # the start of Java takes longer than an event
KILLS = {"round_trip_ms": 20, "only": ["kill_gateway"]}
LONG_SETTINGS = [pytest.param(*one, marks=pytest.mark.release) for one in [("0.11", 0), ("0.11", 20), ("0.12", 20)]]
LONG_SETTINGS += [pytest.param("apache", round_trip_ms, marks=pytest.mark.apache) for round_trip_ms in (0, 20)]


def test_each_event_once(tmp_path):
    play("0.11", tmp_path, effort.seed(1), 5, round_trip_ms=20, names=IDEMPOTENT_CLIENTS)


def test_kills_of_a_single_gateway(tmp_path):
    play("0.11", tmp_path, effort.seed(1), 2, is_cluster=False, names=QUICK_CLIENTS, has_short_pages=True, **KILLS)


def test_kills_of_the_embedded_log(tmp_path):
    play("embedded", tmp_path, effort.seed(1), 4, names=QUICK_CLIENTS, **KILLS)


@pytest.mark.parametrize(
    ("kind", "gateways", "count"),
    [
        pytest.param("embedded", "single", 50, marks=pytest.mark.release("storage")),
        pytest.param("apache", "single", 25, marks=pytest.mark.apache),
        pytest.param("apache", "cluster", 25, marks=pytest.mark.apache),
    ],
)
@pytest.mark.parametrize("half", [0, 1])  # each within the time limit of a test
def test_many_kills(kind, gateways, count, half, tmp_path):
    names = "java", *QUICK_CLIENTS
    play(kind, tmp_path, effort.seed() + half, count, is_cluster=gateways == "cluster", names=names, **KILLS)


@pytest.mark.parametrize("gateways", ["cluster", "single"])
@pytest.mark.parametrize(("kind", "round_trip_ms"), LONG_SETTINGS)
def test_long_events(kind, round_trip_ms, gateways, tmp_path):
    events = os.environ.get("TEST_EVENTS", "").split() or ["kill_gateway", *LONG_EVENTS]
    count = int(os.environ.get("TEST_EVENT_COUNT", len(events)))

    setting = {"is_cluster": gateways == "cluster", "round_trip_ms": round_trip_ms}
    play(kind, tmp_path, effort.seed(), count, names=IDEMPOTENT_CLIENTS, only=events, **setting)


@pytest.mark.parametrize(("kind", "count", "gateways", "round_trip_ms"), HISTORIES)
def test_many_events(kind, count, gateways, round_trip_ms, tmp_path):
    play(kind, tmp_path, effort.seed(), count, is_cluster=gateways == "cluster", round_trip_ms=round_trip_ms)


@pytest.mark.release("upgrades")
@pytest.mark.parametrize("gateways", ["cluster", "single"])
@pytest.mark.parametrize("kind", ["0.11", "node"])  # the stand-in has protocol 0.12
def test_a_rolling_upgrade_and_the_rollback_harm_no_record(kind, gateways, tmp_path):
    """The last release writes the old records and their commits."""
    setting = {"is_cluster": gateways == "cluster", "round_trip_ms": 20, "program": releases.last_program()}
    play(kind, tmp_path, effort.seed(), 1, names=IDEMPOTENT_CLIENTS, only=["upgrade_and_roll_back"], **setting)
