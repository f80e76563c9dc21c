"""After retention has overtaken a consumer, the end of the partition is its true end, as on Kafka (D2-79, D3-1).

Nothing crashes here, but the server is one whose crash could have skipped offsets."""

import contextlib
from pathlib import Path

import pytest
from confluent_kafka import Consumer, KafkaError, TopicPartition

from tests.bridge.losses.cases import cases
from tests.bridge.losses.members import GROUP, MEMBERS, SECONDS, TOPIC
from tests.support import java
from tests.support.asks import EARLIEST, commit, connect, offset_at, write
from tests.support.deployment import deployment
from tests.support.kwire import list_offset, mktopic, perr
from tests.support.wait import wait_until

pytestmark = pytest.mark.build("asan")

MIB = 1 << 20
POSITION = 1
QUIET = {"retention.ms": "604800000"}
SITES = ["0.11", "0.12", "apache"]


@contextlib.contextmanager
def bridge_at(site, config=None):
    """Our listener stands behind the proxy of the crash rules, whose logins name a release of Apache's."""
    if site == "apache":  # it keeps 64 MiB whatever the limit of size is, and never deletes the open segment
        settings, retention = {"server_settings": {"cleaner": "1 s"}}, {"retention.ms": "1000"}
    else:
        settings = {"server_settings": {"RETENTION_CHECK_MS": 100}, "crash_rules": True}
        retention = {"retention.bytes": str(2 * MIB)}
    settings |= {"GROUP_INITIAL_REBALANCE_DELAY_MS": 0, "TOPIC_DURABILITY": "replicated"}

    with deployment(site, **settings) as bridge:
        with connect(bridge) as conn:
            assert mktopic(conn, TOPIC, 1, config or retention | {"segment.bytes": str(MIB)}) == 0
        yield bridge


def overtake(bridge, position):
    """Writes until retention has deleted this offset and the next one. Returns the end."""
    with connect(bridge) as conn:
        for _ in range(12):
            write(conn, TOPIC, [b"x" * (MIB // 2)])
        end = write(conn, TOPIC, [b"in the open segment"]) + 1
        wait_until(lambda: list_offset(conn, TOPIC, 0, EARLIEST)["off"] > position + 1, "retention", SECONDS)
    return end


def consumer_at(bridge, offset, **settings):
    consumer = Consumer({"bootstrap.servers": bridge.bootstrap, "group.id": GROUP, "log_level": 0} | settings)
    consumer.assign([TopicPartition(TOPIC, 0, offset)])
    return contextlib.closing(consumer)


def watermarks_after_the_error(bridge):
    with consumer_at(bridge, POSITION, **{"auto.offset.reset": "error"}) as consumer:
        assert consumer.poll(SECONDS).error().code() == KafkaError._AUTO_OFFSET_RESET
        return consumer.get_watermark_offsets(TopicPartition(TOPIC, 0), SECONDS)


def check_reset_to_latest(bridge, client, end):
    with connect(bridge) as conn:
        commit(conn, GROUP, TOPIC, POSITION)

        with contextlib.closing(MEMBERS[client](bridge.bootstrap, bridge.folder)) as member:
            assert member.read_to({0: end}) == []
            write(conn, TOPIC, [b"new"])
            assert member.read_to({0: end + 1}) == [(0, end, "new")]


@pytest.mark.parametrize("site", cases(sites=SITES, usual=["0.11"]))
def test_java_reads_from_the_beginning_to_the_end_after_the_error(site):
    with bridge_at(site) as bridge:
        end = overtake(bridge, POSITION)

        source = str(Path(__file__).with_name("Overtaken.java"))
        program = java.Java(bridge.folder, "overtaken", ["kafka/libs/*"], source, bridge.bootstrap, TOPIC, str(POSITION))
        try:
            assert program.process.wait(SECONDS) == 0, program.log()[-2000:]
        finally:
            program.kill()

        _, found_end, _, count = program.output().split()
        with connect(bridge) as conn:
            assert int(found_end) == end
            assert int(count) >= end - offset_at(conn, TOPIC, EARLIEST) > 0


@pytest.mark.parametrize("site", cases(sites=SITES, usual=["0.11"]))
def test_librdkafka_gets_true_watermarks_after_the_error(site):
    with bridge_at(site) as bridge:
        end = overtake(bridge, POSITION)
        low, high = watermarks_after_the_error(bridge)
        assert POSITION < low < high == end


@pytest.mark.parametrize(("site", "client"), cases(MEMBERS, sites=SITES, usual=["0.12-librdkafka"]))
def test_a_reset_to_latest_continues_at_the_end(site, client):
    with bridge_at(site) as bridge:
        check_reset_to_latest(bridge, client, overtake(bridge, POSITION))


@pytest.mark.parametrize("site", cases(sites=SITES, usual=["0.11"]))
def test_a_consumer_that_is_slower_than_its_producer_gets_the_newest_records_again(site):
    """The consumer pauses, as a slow one does when its queue is full."""
    place = [TopicPartition(TOPIC, 0)]
    with bridge_at(site) as bridge, connect(bridge) as conn:
        write(conn, TOPIC, [b"first"])

        with consumer_at(bridge, 0, **{"enable.partition.eof": True}) as consumer:
            position = consumer.poll(SECONDS).offset() + 1
            for _ in range(2):
                assert consumer.poll(SECONDS).error().code() == KafkaError._PARTITION_EOF
                consumer.pause(place)
                end = overtake(bridge, position)
                consumer.resume(place)

                event = consumer.poll(SECONDS)
                assert (event.error() and event.error().code(), event.offset()) == (KafkaError._PARTITION_EOF, end)
                position = write(conn, TOPIC, [b"newest"]) + 1
                assert consumer.poll(SECONDS).value() == b"newest"


@pytest.mark.parametrize("site", cases(sites=SITES[:2], usual=["0.11"]))
def test_a_quiet_topic_has_its_true_end_although_its_first_record_is_young(site):
    """Neither the age of the first record nor the topic's size shows that retention has deleted the others."""
    with bridge_at(site, QUIET) as bridge:
        with connect(bridge) as conn:
            write(conn, TOPIC, [b"x"] * 30)
        with connect(bridge.server) as conn:
            topics = [{"name": TOPIC, "parts": [{"p": 0, "off": 20}]}]
            assert perr(conn.rq("DeleteRecords", 1, {"topics": topics, "timeout": 30000}))["err"] == 0

        assert watermarks_after_the_error(bridge) == (20, 30)
        check_reset_to_latest(bridge, "librdkafka", 30)
