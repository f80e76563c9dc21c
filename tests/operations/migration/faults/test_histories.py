"""The import between three Kafka brokers and three gateways that restart in turn. README.md has the checks."""

import collections
import os

import pytest

from tests.operations.migration.faults.history import run_history
from tests.operations.migration.faults.target import Target
from tests.support import effort
from tests.support.gated import one_in
from tests.support.kafka_cluster import KafkaCluster

SEEDS = range(effort.seed(1), effort.seed(1) + int(os.environ.get("HISTORIES", "3")))

pytestmark = pytest.mark.alone


@pytest.fixture(scope="module")
def brokers(tmp_path_factory):
    often = {"log.cleaner.backoff.ms": 500, "log.retention.check.interval.ms": 500, "log.initial.task.delay.ms": 0}
    with KafkaCluster(tmp_path_factory.mktemp("brokers"), 3, often | {"min.insync.replicas": 2}) as kafka:
        yield kafka


@pytest.fixture(scope="module")
def counts():
    totals = collections.Counter()
    yield totals
    print("\nIn all histories:", *(f"{count:6} {event}" for event, count in sorted(totals.items())), sep="\n")


def move(brokers, kind, folder, seed, counts):
    print(f"\n--seed={seed}, Iggy: {kind}, folder: {folder}")
    counts[f"histories: {kind}"] += 1
    with Target(kind, folder) as target:
        run_history(brokers, target, folder, seed, counts)


@pytest.mark.parametrize("seed", one_in("upgrades", SEEDS[0], SEEDS))
@pytest.mark.needs("standin")
def test_equal_holds_while_both_sides_restart(brokers, tmp_path, seed, counts):
    move(brokers, "0.11" if seed % 2 else "cluster", tmp_path, seed, counts)


@pytest.mark.parametrize("seed", SEEDS)
@pytest.mark.apache
def test_equal_holds_in_front_of_apaches_server(brokers, tmp_path, seed, counts):
    move(brokers, "apache", tmp_path, seed, counts)
