"""Routine events harm no record. README.md lists the events and the checks."""

import pytest

from tests.bridge.routine.history import play
from tests.support import effort

pytestmark = [pytest.mark.slow, pytest.mark.spread, pytest.mark.needs("steady")]

SIZES = [pytest.param(kind, 8, marks=pytest.mark.release) for kind in ("0.11", "0.12")]
SIZES += [pytest.param("apache", 25, marks=pytest.mark.apache)]


def test_each_event_once(tmp_path):
    names = "java", "franz-go", "librdkafka-idempotent"
    play("0.11", tmp_path, effort.seed(1), 4, round_trip_ms=20, names=names)


@pytest.mark.parametrize("round_trip_ms", [0, 20])
@pytest.mark.parametrize("gateways", ["cluster", "single"])
@pytest.mark.parametrize(("kind", "count"), SIZES)
def test_many_events(kind, count, gateways, round_trip_ms, tmp_path):
    play(kind, tmp_path, effort.seed(), count, is_cluster=gateways == "cluster", round_trip_ms=round_trip_ms)


@pytest.mark.release
@pytest.mark.parametrize("gateways", ["cluster", "single"])
def test_many_events_on_the_stand_in(gateways, tmp_path):
    play("node", tmp_path, effort.seed(), 8, is_cluster=gateways == "cluster")


@pytest.mark.release
@pytest.mark.build(None)
def test_kafka_passes_the_same_checks(tmp_path):
    play("kafka", tmp_path, effort.seed(), 8)
