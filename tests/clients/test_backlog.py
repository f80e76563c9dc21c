"""Producers with their default settings write a backlog. They fill their requests up to the limits of Apache Kafka, far above 1 MB."""

import contextlib

import pytest
from confluent_kafka import OFFSET_BEGINNING, Consumer, KafkaError, TopicPartition
from confluent_kafka.admin import AdminClient, NewTopic, OffsetSpec

from tests.support import clients
from tests.support.deployment import deployment
from tests.support.wait import wait_until

CLIENTS = ["franz-go", "sarama", "kafkajs", "librdkafka-current", "java-4.4"]
PARTITIONS = 40
LARGE = [pytest.param(where, 20_000, marks=[pytest.mark.release, pytest.mark.alone]) for where in ("server", "kafka")]


@pytest.fixture(scope="module")
def server():
    with deployment("embedded") as one:
        yield one


@pytest.fixture(scope="module")
def kafka():
    with deployment("kafka") as one:
        yield one


def create(bootstrap, topic):
    admin = AdminClient({"bootstrap.servers": bootstrap})
    admin.create_topics([NewTopic(topic, PARTITIONS, 1)])[topic].result()

    def has_leaders():  # on Apache Kafka, a new partition gets its leader a moment later
        partitions = admin.list_topics(topic).topics[topic].partitions.values()
        return len(partitions) == PARTITIONS and all(partition.leader >= 0 for partition in partitions)

    def is_served():  # and Metadata names that leader before it takes records
        asked = {TopicPartition(topic, partition): OffsetSpec.latest() for partition in range(PARTITIONS)}
        return not any(answer.exception() for answer in admin.list_offsets(asked).values())

    wait_until(has_leaders, "a leader of each partition", pause=0.05)
    wait_until(is_served, "the end of each partition", pause=0.05)


def keys_in(bootstrap, topic):
    """The keys of each partition's records as numbers, in the order of their offsets."""
    found, ends = [[] for _ in range(PARTITIONS)], 0
    consumer = Consumer({"bootstrap.servers": bootstrap, "group.id": "reader", "enable.partition.eof": True})
    consumer.assign([TopicPartition(topic, partition, OFFSET_BEGINNING) for partition in range(PARTITIONS)])
    while ends < PARTITIONS:
        message = consumer.poll(60)
        assert message, "no record within 60 s"
        if message.error():
            assert message.error().code() == KafkaError._PARTITION_EOF, message.error()
            ends += 1
        else:
            found[message.partition()].append(int(message.key()))
    consumer.close()
    return found


def check(bootstrap, client, count, folder):
    """count records of 10 kB are all stored once, and in order."""
    topic = f"backlog-{client}"
    create(bootstrap, topic)
    with contextlib.closing(clients.start(client, bootstrap, str(folder))) as driver:
        driver.ask("backlog", topic, count)
    found = keys_in(bootstrap, topic)
    assert [partition for partition, keys in enumerate(found) if not keys or keys != sorted(keys)] == []
    assert sorted(key for keys in found for key in keys) == list(range(count))


@pytest.mark.parametrize("client", CLIENTS)
@pytest.mark.parametrize(("where", "count"), [("server", 4_000), *LARGE])
def test_a_backlog_is_stored_in_order(where, count, client, tmp_path, request):
    check(request.getfixturevalue(where).bootstrap, client, count, tmp_path)
