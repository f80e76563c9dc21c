"""Stock Kafka clients write and read through the gateway, and Iggy's SDK finds the same records."""

import contextlib

import clients
import pytest
from apache import APACHE_NODES
from bridge import Bridge
from records import Record
from sdk import Client, eventually, message
from server import ROOT_PASSWORD, ROOT_USER

pytestmark = pytest.mark.apache

LIBRARIES = ("java-4.4", "confluent-kafka-python", "franz-go")  # the second is librdkafka
TOPIC, PARTITIONS, RECORDS = "orders", 6, 1200
SECONDS = 120


def write(drivers, iggy, label):
    """Each library and the SDK write to all partitions: {(partition, offset): (key, value)} as acknowledged."""
    written = {}
    for library, driver in drivers.items():
        records = [
            Record(number % PARTITIONS, b"%d" % number, f"{label} {library} {number}".encode())
            for number in range(RECORDS)
        ]
        places = driver.produce(TOPIC, records, idempotent=True)
        written |= {place: (one.key, one.value) for place, one in zip(places, records, strict=True)}
        for partition in range(PARTITIONS):
            assert places[partition::PARTITIONS] == sorted(places[partition::PARTITIONS]), library

    for partition in range(PARTITIONS):
        place = iggy.send(stream="kafka", topic=TOPIC, to={"partition": partition}, messages=[message(label)])
        written[tuple(place)] = None, label.encode()

    assert len(written) == len(drivers) * RECORDS + PARTITIONS
    return written


def read_in_group(driver, group, count):
    """Joins, reads `count` records from the group's commits on, commits and leaves."""
    records = []

    def has_all():
        records.extend(driver.poll(count, 500)[1])
        return len(records) >= count

    driver.join(group, TOPIC)
    eventually(f"{group} reads {count} records", has_all, SECONDS)
    driver.commit()
    driver.leave()

    records.sort(key=lambda one: one.partition)  # keeps the order within a partition
    return [((one.partition, one.offset), (one.key, one.value)) for one in records]


def read_with_sdk(iggy):
    found = {}
    for partition in range(PARTITIONS):
        place = {"stream": "kafka", "topic": TOPIC, "partition": partition}
        for one in iggy.poll(**place, consumer="judge", how="offset", value=0, count=100_000):
            headers = {name: bytes.fromhex(value) for _, name, _, value in one["headers"]}
            found[partition, one["offset"]] = headers.get("kafka.key"), bytes.fromhex(one["payload"])
    return found


@pytest.mark.parametrize("kind", APACHE_NODES)
def test_groups_and_the_sdk_read_each_record_at_its_acknowledged_offset(kind, tmp_path, monkeypatch):
    monkeypatch.setenv("SESSION_MS", "45000")
    with contextlib.ExitStack() as stack:
        bridge = stack.enter_context(Bridge(kind, str(tmp_path), GROUP_INITIAL_REBALANCE_DELAY_MS=0))
        iggy = stack.enter_context(contextlib.closing(Client("python-0.11", bridge.server.iggy_address)))
        iggy.login(user=ROOT_USER, password=ROOT_PASSWORD)
        drivers = {
            library: stack.enter_context(contextlib.closing(clients.start(library, bridge.bootstrap, tmp_path)))
            for library in LIBRARIES
        }
        drivers["java-4.4"].create(TOPIC, PARTITIONS, APACHE_NODES[kind])

        # In the second round the groups continue at commits that only Iggy has kept.
        everything = {}
        for label in ("first", "second"):
            written = write(drivers, iggy, label)
            for library, driver in drivers.items():
                assert read_in_group(driver, library, len(written)) == sorted(written.items()), library
            everything |= written
            assert read_with_sdk(iggy) == everything

            assert bridge.gateway.stop() == 0
            bridge.gateway.start()
