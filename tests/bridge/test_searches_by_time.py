"""What a search by time reads from Iggy, and that it relies on nothing that Iggy has lost (D3-5, D3-7)."""

import contextlib
import time
from concurrent.futures import ThreadPoolExecutor

import pytest
from confluent_kafka import Consumer, KafkaError, KafkaException, TopicPartition

from tests.bridge.kinds import ONE_NODE
from tests.operations.console.api_client import HTTP, Api
from tests.support.asks import connect, write
from tests.support.deployment import deployment
from tests.support.direct import Direct
from tests.support.faults import Faults, Plan
from tests.support.kwire import batch, list_offset, mktopic, perr, pparts, produce
from tests.support.wait import wait_until

pytestmark = pytest.mark.build("asan")

MIB = 1 << 20
STRETCH_MIB = 0.35  # with its last message, the partition's first and last one, and the metadata
SECONDS = 60
GREATEST = -3
BATCH = [bytes(MIB // 64)] * 32  # all its records have one time
WEEK_AGO_MS = time.time_ns() // 1_000_000 - 7 * 86_400_000


@pytest.fixture(scope="module", name="bridge", params=[ONE_NODE[0], ONE_NODE[-1]])
def start_bridge(request):
    with deployment(request.param, between=Faults, TOPIC_DURABILITY="buffered", THREADS=4) as bridge:
        yield bridge


def time_of(minute):
    return WEEK_AGO_MS + minute * 60_000


def append(bridge, topic, minutes):
    """Half a MiB for each of these minutes after WEEK_AGO_MS."""
    with connect(bridge) as conn:
        for minute in minutes:
            write(conn, topic, BATCH, ts=time_of(minute))


def fill(bridge, topic, minutes):
    with connect(bridge) as conn:
        assert mktopic(conn, topic, 1, {"retention.ms": "-1"}) == 0
    append(bridge, topic, minutes)


def batch_at(bridge, topic, minute):
    """The number of the batch that librdkafka finds, or None."""
    settings = {"bootstrap.servers": bridge.bootstrap, "group.id": "searchers", "log_level": 0}
    with contextlib.closing(Consumer(settings)) as consumer:
        (found,) = consumer.offsets_for_times([TopicPartition(topic, 0, time_of(minute))], SECONDS)

    assert not found.error
    return found.offset / len(BATCH) if found.offset >= 0 else None


def greatest_batch(bridge, topic):
    with connect(bridge) as conn:
        found = wait_until(lambda: (part := list_offset(conn, topic, 0, GREATEST, v=7))["err"] == 0 and part, "a result", SECONDS)
    return found["off"] / len(BATCH)


@contextlib.contextmanager
def reading_at_most(bridge, mib):
    before = bridge.proxy.reply_bytes
    yield
    assert (bridge.proxy.reply_bytes - before) / MIB <= mib


def test_a_single_early_batch_is_found_and_a_second_search_reads_one_stretch(bridge):
    fill(bridge, "large", [*range(40), 1000, *range(41, 160)])
    assert batch_at(bridge, "large", 500) == 40
    assert batch_at(bridge, "large", 1001) is None

    for minute, expected in (20, 20), (155, 40), (1001, None):
        with reading_at_most(bridge, STRETCH_MIB):
            assert batch_at(bridge, "large", minute) == expected
    with reading_at_most(bridge, STRETCH_MIB):
        assert greatest_batch(bridge, "large") == 40


def test_concurrent_searches_share_one_scan(bridge):
    fill(bridge, "shared", range(40))
    with reading_at_most(bridge, 21 + 6 * STRETCH_MIB), ThreadPoolExecutor(6) as pool:
        assert list(pool.map(lambda _: greatest_batch(bridge, "shared"), range(6))) == [39] * 6


def test_several_clients_search_many_partitions_at_once(bridge):
    count = 100
    with connect(bridge) as conn:
        assert mktopic(conn, "wide", count, {"retention.ms": "-1"}) == 0
        for minute in 0, 2, 1:
            parts = [("wide", p, batch([(None, bytes(100))] * (p + 1), ts=time_of(minute))) for p in range(count)]
            assert not any(part["err"] for part in pparts(produce(conn, parts, timeout=30_000)).values())

    def search(time_ms):
        topics = [{"name": "wide", "parts": [{"p": p, "ts": time_ms} for p in range(count)]}]
        with connect(bridge) as conn:
            return [(part["err"], part["off"]) for part in pparts(conn.rq("ListOffsets", 7, {"topics": topics})).values()]

    with ThreadPoolExecutor(3) as pool:
        assert list(pool.map(search, [time_of(1), time_of(2), GREATEST])) == [[(0, p + 1) for p in range(count)]] * 3


@pytest.mark.release("packages")
def test_a_scan_outlasts_its_request_and_librdkafka_gets_no_offset_before_its_end():
    with deployment("0.12", between=Faults, TOPIC_DURABILITY="buffered", **HTTP) as bridge, connect(bridge) as conn:
        fill(bridge, "slow", range(200))
        before = bridge.proxy.reply_bytes
        bridge.proxy.begin(Plan(delay=1, delay_max=0.5))
        conn.send("ListOffsets", 7, {"topics": [{"name": "slow", "parts": [{"p": 0, "ts": time_of(199)}]}]})
        with pytest.raises(KafkaException) as raised:
            batch_at(bridge, "slow", 199)
        assert raised.value.args[0].code() == KafkaError.NOT_LEADER_FOR_PARTITION

        assert perr(conn.recv(SECONDS))["err"] == KafkaError.NOT_LEADER_FOR_PARTITION
        assert Api(bridge.gateway).items("clients", sort="error")[0]["last_error"]["cause"].startswith("A search by time")
        bridge.gateway.wait_for_line("a search by time has timed out")

        bridge.proxy.calm()
        wait_until(lambda: bridge.proxy.reply_bytes - before > 99 * MIB, "the scan continues", SECONDS)
        with reading_at_most(bridge, 10):
            assert batch_at(bridge, "slow", 199) == 199


@pytest.mark.parametrize("kind", ["node", ONE_NODE[-1]])
def test_a_search_finds_the_records_that_were_written_after_a_restore(kind):
    with deployment(kind, TOPIC_DURABILITY="persisted") as bridge:
        fill(bridge, "restored", range(2))
        backup = bridge.back_up_iggy()
        assert greatest_batch(bridge, "restored") == 1
        append(bridge, "restored", range(2, 6))
        assert greatest_batch(bridge, "restored") == 5

        bridge.restore_iggy(backup)
        assert greatest_batch(bridge, "restored") == 1
        append(bridge, "restored", [2, 1000, *range(4, 8)])
        assert (batch_at(bridge, "restored", 5), greatest_batch(bridge, "restored")) == (3, 3)


@pytest.mark.apache
@pytest.mark.protocol_0_11("purge")
def test_a_search_finds_the_records_that_were_written_after_a_purge():
    with deployment("apache", TOPIC_DURABILITY="persisted") as bridge:
        fill(bridge, "purged", range(4))
        assert greatest_batch(bridge, "purged") == 3

        iggy = Direct(bridge.server.iggy_address)
        with contextlib.closing(iggy.client):
            iggy.purge("purged")
            wait_until(lambda: not iggy.read("purged", 0), "the purge")
        append(bridge, "purged", [0, 1000, *range(2, 6)])
        assert (batch_at(bridge, "purged", 3), greatest_batch(bridge, "purged")) == (1, 1)
