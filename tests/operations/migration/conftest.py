import contextlib

import pytest

from tests.support.deployment import deployment
from tests.support.kafka_relay import KafkaRelay
from tests.support.migration import Move, Side


@pytest.fixture(scope="package")
def kafka():
    """One Apache Kafka for all tests. Its cleaner and its retention look often."""
    often = ["log.cleaner.backoff.ms=100", "log.retention.check.interval.ms=500", "log.initial.task.delay.ms=0"]
    small = ["offsets.topic.num.partitions=1", "transaction.state.log.num.partitions=1"]
    with pytest.MonkeyPatch.context() as variables:
        variables.setenv("KEXTRA", "\n".join([*often, *small, "auto.create.topics.enable=false"]))
        variables.setenv("KHEAP", "-Xmx1G -XX:TieredStopAtLevel=1")
        with deployment("kafka") as broker:
            variables.undo()
            yield Side(broker.bootstrap)


@pytest.fixture(scope="package")
def embedded():
    """One server with its own log, for the tests that do not disturb it."""
    with deployment("embedded", AUTO_CREATE_TOPICS="false", GROUP_INITIAL_REBALANCE_DELAY_MS=0) as server:
        yield Side(server.bootstrap)


@pytest.fixture
def move(kafka, embedded, tmp_path):
    return Move(kafka, embedded, tmp_path)


@pytest.fixture
def quick(embedded, tmp_path):
    """A move from our own server, for the cases in which the kind of the source does not matter."""
    with deployment("embedded", AUTO_CREATE_TOPICS="false") as server:
        yield Move(Side(server.bootstrap), embedded, tmp_path)


@pytest.fixture
def move_to(deploy, tmp_path):
    """move_to(kind, **settings): (a move of all topics and groups, its target's deployment). Both sides are
    new, and the source is our own server."""

    def make(kind, **settings):
        source = deploy("embedded", AUTO_CREATE_TOPICS="false")
        target = deploy(kind, AUTO_CREATE_TOPICS="false", **settings)
        move = Move(Side(source.bootstrap), Side(target.bootstrap), tmp_path)
        move.prefix = ""
        return move, target

    return make


@pytest.fixture
def whole(move_to):
    """A move without --topics and --groups, between two new servers with their own logs."""
    return move_to("embedded")[0]


@pytest.fixture
def relay_to():
    """relay_to(move, "source" or "target"): a KafkaRelay that the import uses, and the test's clients do not."""
    with contextlib.ExitStack() as relays:

        def make(move, side):
            relay = relays.enter_context(contextlib.closing(KafkaRelay(getattr(move, side).bootstrap)))
            move.options += (f"--{'from' if side == 'source' else 'to'}={relay.address}",)
            return relay

        yield make
