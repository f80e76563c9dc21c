"""Polls of Iggy clients take turns with other clients, and read little more than they return (L-46, L-47)."""

import contextlib
import os
import select
import struct
from pathlib import Path

import pytest

from tests.server.hostile.conftest import MIB, reads_nothing
from tests.server.hostile.iggy_client import P12, Client, deferred_body, fetch_body, poll_body, topic_body
from tests.server.neighbours.arrivals import arrival, note_arrivals
from tests.support.asks import connect, write
from tests.support.kwire import mktopic
from tests.support.metrics import metrics
from tests.support.wait import wait_until
from tests.support.wire import ident, name

pytestmark = pytest.mark.spread

WHERE = ident("kafka") + ident("t")
LONGEST_WAIT_US = 500_000_000


@pytest.fixture
def start(deploy):
    """Starts a broker with the topic t. Returns it, a Kafka connection, and a maker of Iggy clients."""
    with contextlib.ExitStack() as stack:

        def started(partitions=1, **settings):
            server = deploy("embedded", iggy=True, FSYNC="never", HTTP_ADDR="127.0.0.1:0", **settings)
            conn = stack.enter_context(connect(server))
            assert mktopic(conn, "t", partitions, {"max.message.bytes": "20000000"}) == 0

            def client(**more):
                return stack.enter_context(contextlib.closing(Client(server, P12, seconds=60, **more)))

            return server, conn, client

        yield started


def send(client, command, body):
    client.send(client.build(command, body)[0])


def count_of(payload):
    return struct.unpack_from("<IQI", payload)[2]


def bytes_read(server):
    return int(Path(f"/proc/{server.pid}/io").read_text().split()[1])


def is_answered(client):
    return bool(select.select([client.socket], [], [], 0)[0])


def test_a_ping_does_not_wait_for_large_polls_on_its_event_loop(start):
    server, conn, client = start(THREADS=1, MEMORY_BUDGET="2GiB")
    sender = client()
    for _ in range(20):
        sender.send_messages("kafka", "t", b"\2\4" + bytes(4), [(0, 1, b"x" * 100_000, b"")] * 10)

    pollers = [client() for _ in range(4)]
    note_arrivals(*(poller.socket for poller in pollers))

    # The ping comes from a new connection, so the loop reads it only after it has begun the polls.
    server.pause()
    for poller in pollers:
        send(poller, "poll_messages", poll_body(count=1000, where=WHERE))
    late = client(login=False)
    note_arrivals(late.socket)
    send(late, "ping", b"")
    server.resume()

    pinged = arrival(late.socket)
    assert [arrival(poller.socket) > pinged for poller in pollers] == [True] * 4
    assert [count_of(poller.decode(poller.receive())) for poller in pollers] == [200] * 4


def test_a_small_poll_in_a_backlog_reads_little(start):
    server, conn, client = start()
    for _ in range(100):
        write(conn, "t", [os.urandom(100) for _ in range(150)])

    poller, before = client(), bytes_read(server)
    for offset in range(0, 500, 10):
        assert count_of(poller.ask("poll_messages", poll_body(value=offset, count=10, where=WHERE))) == 10
    assert bytes_read(server) - before < 50 * 256 * 1024


def write_and_let_polls_run(conn, waiter, value, partition=0):
    """The waiter's ping follows the wake-up of its poll on its event loop."""
    write(conn, "t", [value], partition)
    send(waiter, "ping", b"")
    return waiter.decode(waiter.receive())


@pytest.mark.parametrize("command", ["poll_messages_deferred", "fetch_messages"])
def test_a_waiting_poll_reads_its_messages_about_once(start, command):
    count, size = 60, 15_000
    server, conn, client = start(partitions=2, MEMORY_BUDGET="2GiB")
    waiter, before = client(), bytes_read(server)
    if command == "fetch_messages":
        send(waiter, command, fetch_body((0, 1), LONGEST_WAIT_US, count, count, 16 * MIB, where=WHERE))
    else:
        send(waiter, command, deferred_body(LONGEST_WAIT_US, count, 16 * MIB, count=count, where=WHERE))

    partitions = 2 if command == "fetch_messages" else 1
    for number in range(count - 1):
        assert write_and_let_polls_run(conn, waiter, b"x" * size, number % partitions) == b""
    write(conn, "t", [b"x" * size])

    assert len(waiter.decode(waiter.receive())) > count * size
    assert bytes_read(server) - before < 4 * count * size


@pytest.mark.parametrize("growth", ["larger messages", "compressed batches"])
def test_a_waiting_poll_ends_when_its_response_is_full(start, growth):
    _, conn, client = start()
    is_compressed = growth == "compressed batches"
    fields = {"codec": "zstd"} if is_compressed else {}
    write(conn, "t", [b"x" * (100_000 if is_compressed else 10)], **fields)

    waiter = client()
    send(waiter, "poll_messages_deferred", deferred_body(LONGEST_WAIT_US, 1000, MIB, count=1000, where=WHERE))
    assert waiter.alive()
    for _ in range(12):
        write(conn, "t", [b"x" * 100_000], **fields)

    assert count_of(waiter.decode(waiter.receive())) == (10 if is_compressed else 11)


def test_small_polls_overtake_the_polls_that_wait_for_memory(start):
    server, conn, client = start(partitions=2, MEMORY_BUDGET="64MiB", WRITE_TIMEOUT_SECS=3600)
    write(conn, "t", [b"x" * 8_000_000])
    write(conn, "t", [b"small"] * 100, partition=1)

    bystander, slow = client(), [client() for _ in range(60)]
    for one in slow:
        reads_nothing(one.socket)
        send(one, "poll_messages", poll_body(where=WHERE))
    wait_until(lambda: metrics(server)["memory_long_waits_total"][()] + sum(map(is_answered, slow)) >= 60, pause=0.3)
    assert server.lines('for="polls of Iggy clients"')

    for _ in range(100):
        assert count_of(bystander.ask("poll_messages", poll_body(1, count=100, where=WHERE))) == 100
    assert sum(map(is_answered, slow)) < 30


def test_lists_that_nobody_reads_leave_the_share_of_small_requests(start):
    server, conn, client = start(MEMORY_BUDGET="64MiB", WRITE_TIMEOUT_SECS=3600)
    root = client()
    assert isinstance(root.ask("create_stream", name("many")), bytes)
    for number in range(400):
        assert isinstance(root.ask("create_topic", topic_body(f"{number:0250}", 1, stream="many")), bytes)

    greedy = [client() for _ in range(4)]
    for one in greedy:
        reads_nothing(one.socket)
        one.send(b"".join(one.build("get_topics", ident("many"))[0] for _ in range(200)))

    wait_until(lambda: all(map(is_answered, greedy)) and metrics(server)["memory_used_bytes"][()] > 24 * MIB, pause=0.1)
    for _ in range(20):
        write(conn, "t", [b"small"])
    assert not any(metrics(server)["reads_paused_total"].values())
