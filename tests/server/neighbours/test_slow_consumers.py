"""Consumers that do not read their responses take no memory that small responses need (B-72, B-73)."""

import contextlib
import resource
import select
import socket

import pytest
from confluent_kafka import Consumer, TopicPartition

from tests.bridge.kinds import APACHE
from tests.server.hostile.conftest import MIB, Peak
from tests.support.asks import connect, done, write
from tests.support.kwire import batches, fetch_body, mktopic, perr
from tests.support.metrics import metrics
from tests.support.wait import wait_until

pytestmark = pytest.mark.spread

KINDS = ["embedded", "0.11", pytest.param("0.12", marks=pytest.mark.release), APACHE[0]]
SETTINGS = {"HTTP_ADDR": "127.0.0.1:0", "WRITE_TIMEOUT_SECS": 3600}
LARGE = [bytes([number]) * 8_000_000 for number in range(3)]
NOT_LEADER_OR_FOLLOWER = 6


@pytest.fixture
def stack():
    soft, hard = resource.getrlimit(resource.RLIMIT_NOFILE)
    resource.setrlimit(resource.RLIMIT_NOFILE, (max(soft, min(8192, hard)), hard))
    with contextlib.ExitStack() as opened:
        yield opened
    resource.setrlimit(resource.RLIMIT_NOFILE, (soft, hard))


def fill(server, topic, all_batches, partitions=1):
    with connect(server) as conn:
        assert mktopic(conn, topic, partitions, {"max.message.bytes": "20000000"}) == 0
        for partition in range(partitions):
            for values in all_batches:
                write(conn, topic, values, partition)


def fetch_and_stop(stack, server, topic, partition, offset):
    """A consumer with the buffers of Java's on an Ethernet, which has sent a Fetch and does not read."""
    conn = stack.enter_context(connect(server))
    conn.s.close()
    conn.s = socket.socket()
    conn.s.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, 65536)
    conn.s.setsockopt(socket.IPPROTO_TCP, socket.TCP_MAXSEG, 1400)
    conn.s.connect(conn.addr)

    conn.send("Fetch", 11, fetch_body(11, [(topic, partition, offset, {"max": MIB})], max=50 * MIB))
    return conn


def unanswered(conns):
    poll = select.poll()
    for conn in conns:
        poll.register(conn.s, select.POLLIN)
    answered = {number for number, _ in poll.poll(0)}
    return [conn for conn in conns if conn.s.fileno() not in answered]


def wait_for_all_fetches(server, conns):
    """Until each has its response, or waits for memory."""
    (broker,) = server.brokers
    wait_until(lambda: metrics(broker)["memory_long_waits_total"][()] >= len(unanswered(conns)), pause=0.3)


def expect_small_records(server):
    """A new stock consumer reads a backlog with batches of 10 and 200 kB, and then a new record."""
    backlog = [[b"%0100d" % number] * (2000 if number == 20 else 100) for number in range(40)]
    fill(server, "small", backlog)
    consumer, found = Consumer({"bootstrap.servers": server.bootstrap, "group.id": "bystander"}), []

    def has(count):
        found.extend(one.value() for one in consumer.consume(1000, 0.01))
        return len(found) >= count

    with contextlib.closing(consumer), connect(server) as conn:
        consumer.assign([TopicPartition("small", 0, 0)])
        wanted = [value for values in backlog for value in values]
        wait_until(lambda: has(len(wanted)), "the backlog")
        write(conn, "small", [b"new"])
        wait_until(lambda: has(len(wanted) + 1), "the new record")
    assert found == [*wanted, b"new"]


def values_of(conn):
    return [record.val for one in batches(done(perr(conn.recv()))["rec"]) for record in one["recs"]]


@pytest.mark.parametrize("kind", KINDS)
def test_small_records_overtake_the_fetches_that_wait_for_memory(kind, deploy, stack):
    server = deploy(kind, MEMORY_BUDGET="64MiB", **SETTINGS)
    fill(server, "large", [LARGE[:1]])
    slow = [fetch_and_stop(stack, server, "large", 0, 0) for _ in range(200)]
    wait_for_all_fetches(server, slow)

    expect_small_records(server)
    waiting = unanswered(slow)
    assert len(waiting) > 100, "the small records came only after the large ones"

    assert metrics(server.brokers[0])["memory_short_reads_total"][()] > 0
    lines = server.brokers[0].lines("a request has waited over a second for memory")
    assert 0 < len(lines) < len(waiting)
    assert 'for="records for Kafka consumers"' in lines[0] and "setting=IGGY_KAFKA_MEMORY_BUDGET" in lines[0]

    for conn in slow:
        if conn is not waiting[-1]:
            conn.close()
    is_right = values_of(waiting[-1]) == LARGE[:1]  # pytest would compare the megabytes
    assert is_right


@pytest.mark.build("release", reason="judges the broker's memory")
@pytest.mark.parametrize("records", ["large", "backlog"])
@pytest.mark.parametrize("kind", KINDS)
def test_a_thousand_consumers_that_stop_reading_stay_within_the_budget(kind, records, deploy, stack):
    server = deploy(kind, MEMORY_BUDGET="256MiB", **SETTINGS)
    all_batches = [[one] for one in LARGE] if records == "large" else [[b"x" * 10_000] * 4] * 60
    fill(server, "t", all_batches, partitions=4)

    with Peak(server.brokers[0]) as peak:
        slow = [fetch_and_stop(stack, server, "t", number % 4, number % 3) for number in range(1000)]
        wait_for_all_fetches(server, slow)
        expect_small_records(server)

    print(f"the memory has grown by {peak.grown // MIB} MiB")
    assert peak.grown < 256 * MIB


def test_a_batch_above_all_memory_of_fetches_is_still_read(deploy, stack):
    server = deploy("embedded", MEMORY_BUDGET="12MiB")
    fill(server, "t", [LARGE[:1]])

    conns = {fetch_and_stop(stack, server, "t", 0, 0) for _ in range(3)}
    while conns:
        (conn,) = wait_until(lambda: conns - set(unanswered(conns)))
        is_right = values_of(conn) == LARGE[:1]
        assert is_right
        conns.remove(conn)


@pytest.mark.parametrize("kind", KINDS)
def test_a_stop_tells_the_fetches_that_wait_for_memory_to_try_again(kind, deploy, stack):
    server = deploy(kind, MEMORY_BUDGET="64MiB", **SETTINGS)
    fill(server, "large", [LARGE[:1]])
    slow = [fetch_and_stop(stack, server, "large", 0, 0) for _ in range(60)]
    wait_for_all_fetches(server, slow)

    last = unanswered(slow)[-1]
    server.brokers[0].process.terminate()
    assert perr(last.recv())["err"] == NOT_LEADER_OR_FOLLOWER
    stack.close()
    assert server.brokers[0].process.wait(60) == 0
