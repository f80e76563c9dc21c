import pytest

from tests.support.deployment import deployment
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
