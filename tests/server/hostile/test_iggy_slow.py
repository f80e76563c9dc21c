"""Iggy clients that are slow, silent or greedy: each ends at its own timeout, memory stays bounded, and others are served meanwhile.

As in test_slow.py, the timeout under test is one second and all others are an hour.
"""

import select
import socket
import struct
import threading
import time

import pytest

from tests.server.hostile.conftest import MIB, PATIENCE, Peak, reads_nothing, settle, slack, sockets, versions, with_timeouts
from tests.server.hostile.iggy_client import (
    CLOSED,
    COMMANDS,
    EVERY,
    P12,
    SECRET,
    Client,
    answers,
    bind_body,
    deferred_body,
    fetch_body,
    ident,
    name,
    poll_body,
    prepare,
    reset,
    send_body,
    topic_body,
)
from tests.support.wire import HEADER

pytestmark = pytest.mark.repeated("asan", "tsan")

READ = WRITE = 1
TOO_MANY_DEFERRED = 90
TRY_AGAIN = 58
FRAME_MAX = 64 * MIB
WAIT_US = 600_000_000  # the longest wait that a poll may ask for
NEVER_THERE = 1 << 40  # an offset


def fill(client, stream, partitions=1, size=500_000, count=20):
    """A topic t with so many messages of a size in each partition; its place."""
    where = ident(stream) + ident("t")
    assert isinstance(client.ask("create_stream", name(stream)), bytes)
    assert isinstance(client.ask("create_topic", topic_body("t", partitions, stream=stream)), bytes)
    for partition in range(partitions):
        body = send_body(1, where, b"\2\4" + struct.pack("<I", partition), payload=b"x" * size)
        for _ in range(count):
            assert isinstance(client.ask("send_messages", body), bytes)
    return where


# ---- slow ----


def test_a_body_in_crumbs_ends_at_the_read_time():
    with with_timeouts(iggy=True, READ_TIMEOUT_SECS=READ) as server:
        client = Client(server)
        frame, _ = client.build("send_messages", b"x" * MIB)
        began = time.monotonic()
        client.send(frame[:HEADER])
        while not select.select([client.socket], [], [], 0.05)[0]:
            assert time.monotonic() - began < PATIENCE, "single bytes keep the connection open"
            client.send(b"x")
        assert client.outcome() == CLOSED
        assert time.monotonic() - began > READ - 0.1


def test_half_a_header_holds_no_memory(iggy):
    """Without a login a connection may be silent for a minute."""
    clients = [Client(iggy, login=False) for _ in range(200)]
    with Peak(iggy) as peak:
        for client in clients:
            client.send(b"\0" * 200)
        assert Client(iggy).alive()
    assert peak.grown < 30 * MIB + slack(), f"{peak.grown / MIB:.0f} MiB"
    for client in clients:
        reset(client)


def test_large_frames_before_a_login_are_not_taken(iggy):
    """Whoever has no password can't reserve the memory of those who have."""
    strangers = [Client(iggy, login=False) for _ in range(100)]
    for stranger in strangers:
        stranger.send(stranger.frame(1, b"\0" * 100, request=0, size=FRAME_MAX))
    honest = Client(iggy)
    assert isinstance(honest.ask("send_messages", send_body(1, payload=b"x" * 1_000_000)), bytes)
    assert all(stranger.outcome() == CLOSED for stranger in strangers)
    for client in (honest, *strangers):
        client.close()


def test_frames_that_were_announced_and_never_came_hold_no_memory():
    with with_timeouts(iggy=True, READ_TIMEOUT_SECS=READ) as server:
        clients = [Client(server) for _ in range(10)]
        with Peak(server) as peak:
            for client in clients:
                client.send(client.frame(160, b"\0" * 100, request=client.number(), size=FRAME_MAX))
            assert all(client.outcome() == CLOSED for client in clients)
        assert peak.grown < 30 * MIB + slack(), f"{peak.grown / MIB:.0f} MiB"


@versions
def test_a_half_closed_connection_gets_its_answers(iggy, version):
    client = Client(iggy, version)
    frames = b"".join(client.build("get_topic", COMMANDS["get_topic"][3])[0] for _ in range(50))
    client.send(frames)
    client.socket.shutdown(socket.SHUT_WR)
    assert [client.outcome() for _ in range(50)] == [0] * 50
    assert client.outcome() == CLOSED
    client.close()


def test_a_half_closed_connection_gets_the_answer_of_a_poll_that_waited(iggy):
    """Nobody can cancel it any more, so it ends at once and not after ten minutes."""
    client = Client(iggy, P12)
    client.send(client.build("poll_messages_deferred", deferred_body(WAIT_US, value=NEVER_THERE))[0])
    assert client.alive()
    client.socket.shutdown(socket.SHUT_WR)
    assert client.outcome() == 0
    assert client.outcome() == CLOSED
    client.close()


def test_clients_that_read_nothing_end_at_the_write_time():
    """And the memory that they held comes back: after three times it is as high as after the first."""
    with with_timeouts(iggy=True, MEMORY_BUDGET="64MiB", WRITE_TIMEOUT_SECS=WRITE) as server:
        root = Client(server)
        where = fill(root, "unread")
        before, heights = sockets(server), []
        for _ in range(3):
            greedy, began = [Client(server) for _ in range(5)], time.monotonic()
            with Peak(server) as peak:
                for one in greedy:
                    reads_nothing(one.socket)
                    one.send(b"".join(one.build("poll_messages", poll_body(where=where, count=1000))[0] for _ in range(24)))
                assert root.alive()
                settle(server, before)
            assert time.monotonic() - began > WRITE - 0.1
            assert peak.grown < 200 * MIB + slack(), f"{peak.grown / MIB:.0f} MiB"
            heights.append(server.rss())
        print(f"{[height // MIB for height in heights]} MiB after clients that asked for 10 MB 120 times and read nothing")
        assert heights[2] < heights[0] + 32 * MIB + slack(), f"{[height // MIB for height in heights]} MiB"
        root.close()


# ---- greedy ----


def push(client, data):
    """Sends until the server stops reading for a moment; how much it has taken."""
    client.socket.setblocking(False)
    sent = 0
    while sent < len(data) and select.select([], [client.socket], [], 0.2)[1]:
        try:
            sent += client.socket.send(data[sent : sent + 65536])
        except BlockingIOError:
            continue
    client.socket.setblocking(True)
    return sent


@pytest.fixture(scope="module")
def small():
    """A server with a budget of 64 MiB."""
    with with_timeouts(iggy=True, MEMORY_BUDGET="64MiB") as server:
        root = Client(server)
        prepare(root)
        root.ask("create_group", COMMANDS["create_group"][3])
        yield server
        root.close()


@pytest.mark.parametrize("command", ["ping", "get_topic", "poll_messages", "send_messages", "create_user", "get_stats", "store_consumer_offset", "join_group"])
def test_thousands_of_requests_without_reading_are_answered_in_the_end(small, command):
    """Reading pauses, memory stays bounded, nothing blocks for ever, and all that was sent is answered once it is read."""
    many = {"create_user": 15, "get_stats": 1000}.get(command, 10_000)  # a password takes 30 ms
    client = Client(small, P12)
    frames = [client.build(command, COMMANDS[command][3]) for _ in range(many)]
    numbers = {number for _, number in frames}
    data = b"".join(frame for frame, _ in frames)
    with Peak(small) as peak:
        sent = push(client, data)
        witness = Client(small)
        assert witness.alive() and isinstance(witness.ask("get_topic", COMMANDS["get_topic"][3]), bytes)
        witness.close()
        sender = threading.Thread(target=client.send, args=(data[sent:],))
        sender.start()
        while numbers:
            assert client.outcome() != CLOSED, f"closed with {len(numbers)} to go"
            numbers.discard(client.answered_number())
        sender.join()
    print(f"{command}: {sent >> 10} KiB taken unread, peak {peak.grown / MIB:.0f} MiB")
    assert peak.grown < 200 * MIB + slack(), f"{peak.grown / MIB:.0f} MiB"
    client.close()


def test_polls_of_everything_by_many_at_once_stay_within_the_budget():
    """16 clients poll up to 40 MB each, again and again; half of them read slowly. The budget is 64 MiB."""
    with with_timeouts(iggy=True, MEMORY_BUDGET="64MiB") as server:
        root = Client(server)
        where = fill(root, "all", partitions=4, size=1_000_000, count=10)
        failures, sizes = [], []

        def poll(index):
            client = Client(server, EVERY[index % 2])
            for turn in range(2):
                if client.version == P12:
                    answer = client.ask("fetch_messages", fetch_body((0, 1, 2, 3), count=1000, most=64 * MIB, where=where))
                else:
                    answer = client.ask("poll_messages", poll_body(turn, count=1000, where=where))
                if isinstance(answer, bytes) and len(answer) > 1_000_000:
                    sizes.append(len(answer))
                else:
                    failures.append(answer)
                time.sleep(index % 2 * 0.05)
            client.close()

        with Peak(server) as peak:
            threads = [threading.Thread(target=poll, args=(index,)) for index in range(16)]
            for thread in threads:
                thread.start()
            for thread in threads:
                thread.join()
        print(f"{sum(sizes) / MIB:.0f} MiB polled, peak {peak.grown / MIB:.0f} MiB")
        assert not failures, failures[:3]
        assert len(sizes) == 32, f"{len(sizes)} of 32 polls were answered"
        assert peak.grown < 250 * MIB + slack(), f"{peak.grown / MIB:.0f} MiB"
        root.close()


def test_lists_that_nobody_reads_count_as_memory_too():
    """Answers that are as long as the catalog, asked for by clients that take none of them."""
    with with_timeouts(iggy=True, MEMORY_BUDGET="64MiB", WRITE_TIMEOUT_SECS=WRITE) as server:
        root = Client(server)
        assert isinstance(root.ask("create_stream", name("many")), bytes)
        topics = [root.build("create_topic", topic_body(f"{number:04}" + "n" * 200, 1, stream="many")) for number in range(1000)]
        assert set(answers(root, topics).values()) == {0}
        before = sockets(server)
        answer = root.ask("get_topics", ident("many"))
        greedy = [Client(server) for _ in range(8)]
        with Peak(server) as peak:
            for one in greedy:
                reads_nothing(one.socket)
                push(one, b"".join(one.build("get_topics", ident("many"))[0] for _ in range(250)))
            assert root.alive()
            settle(server, before)  # a client that waits for memory is served when others have been cut off, and is cut off later
        print(f"an answer has {len(answer) >> 10} KiB, 2000 were asked for; peak {peak.grown / MIB:.0f} MiB")
        assert peak.grown < 250 * MIB + slack(), f"{peak.grown / MIB:.0f} MiB"
        root.close()


def test_a_client_that_polls_much_and_reads_nothing_leaves_room_for_others():
    """Its answers would fill the budget of 64 MiB several times, and it may keep what it has for an hour."""
    with with_timeouts(iggy=True, MEMORY_BUDGET="64MiB") as server:
        root = Client(server)
        body = poll_body(where=fill(root, "much"), count=1000)
        greedy = [Client(server, EVERY[number % 2]) for number in range(3)]
        with Peak(server) as peak:
            for one in greedy:
                reads_nothing(one.socket)
                push(one, b"".join(one.build("poll_messages", body)[0] for _ in range(200)))
            for _ in range(10):
                answer = root.ask("poll_messages", body)
                assert struct.unpack_from("<I", answer, 12)[0] > 0
        assert peak.grown < 100 * MIB + slack(), f"{peak.grown / MIB:.0f} MiB"
        for client in (root, *greedy):
            reset(client)


# ---- many ----


def test_two_thousand_connections_cost_little_and_all_are_served():
    with with_timeouts(iggy=True, MAX_CONNECTIONS=3000) as server:
        before = server.rss(), sockets(server)
        clients = [Client(server, login=False) for _ in range(2000)]
        assert all(client.alive() for client in clients)
        grown = server.rss() - before[0]
        print(f"{grown / 2000 / 1024:.1f} KiB a connection")
        assert grown < 40 * MIB + slack(), f"{grown / MIB:.0f} MiB"
        for client in clients:
            reset(client)
        settle(server, before[1])


def test_the_connection_cap_closes_the_next():
    with with_timeouts(iggy=True, MAX_CONNECTIONS=20) as server:
        clients = [Client(server, login=False) for _ in range(20)]
        assert all(client.alive() for client in clients)
        assert Client(server, login=False).outcome() == CLOSED
        for client in clients:
            client.close()


def session_by_token(client, token):
    """A login of a 0.12 client by token, which is quicker than by a password."""
    body = struct.pack("<I", P12) + name("h") + name("1") + SECRET + name(token) + b"\0" * 4
    answer = client.call(1, body, request=0, session=0, checksum=1)
    client.session = struct.unpack_from("<IQ", answer)[1]


@pytest.fixture
def token():
    """A server of its own, and a token that logs in."""
    with with_timeouts(iggy=True) as server:
        root = Client(server, P12)
        prepare(root)
        answer = root.ask("create_token", name("token") + b"\xff" * 8)
        yield server, answer[1 : 1 + answer[0]]
        assert root.alive()
        root.close()


MANY_SESSIONS = 10_000  # 0.12 sessions outlive their connections, at most 8192 of them


def test_sessions_that_are_left_behind_are_bounded(token):
    """Each with a request to remember; a hundred on a connection."""
    server, secret = token
    before = server.rss()
    for turn in range(MANY_SESSIONS):
        if turn % 100 == 0:
            client = Client(server, P12, login=False)
        client.client = (turn + 1) << 64 | 1
        session_by_token(client, secret)
        if turn % 100 == 99:
            assert isinstance(client.ask("store_consumer_offset", COMMANDS["store_consumer_offset"][3]), bytes)
            client.close()
    grown = server.rss() - before
    print(f"{grown / MIB:.0f} MiB for {MANY_SESSIONS} sessions")
    assert grown < 40 * MIB + slack(), f"{grown / MIB:.0f} MiB"


def test_sessions_without_a_connection_are_bounded(token):
    """The same, each on a connection of its own that ends."""
    server, secret = token
    before, binds = server.rss(), []
    for _ in range(MANY_SESSIONS):
        client = Client(server, P12, login=False)
        session_by_token(client, secret)
        assert isinstance(client.ask("store_consumer_offset", COMMANDS["store_consumer_offset"][3]), bytes)
        binds.append(bind_body(client))
        reset(client)
    grown = server.rss() - before
    print(f"{grown / MIB:.0f} MiB for {MANY_SESSIONS} sessions")
    assert grown < 64 * MIB + slack(), f"{grown / MIB:.0f} MiB"
    thief = Client(server, P12, login=False)
    thief.send(thief.frame(2, binds[0], 15, request=1))
    assert thief.outcome() == ("eviction", 1), "the oldest goes when there are too many"
    thief.send(thief.frame(2, binds[-1], 15, request=2))
    assert thief.outcome() == 0
    thief.close()


# ---- deferred polls ----


def test_the_65th_poll_that_waits_is_refused_and_all_can_be_cancelled(iggy):
    client = Client(iggy, P12)
    waiting = []
    for _ in range(64):
        frame, number = client.build("poll_messages_deferred", deferred_body(WAIT_US, value=NEVER_THERE))
        waiting.append(number)
        client.send(frame)
    for command, body in (("poll_messages_deferred", deferred_body(WAIT_US, value=NEVER_THERE)), ("fetch_messages", fetch_body((0,), WAIT_US, 1))):
        frame, number = client.build(command, body)
        client.send(frame)
        assert client.outcome() == TOO_MANY_DEFERRED and client.answered_number() == number
    assert client.alive()
    for number in (0, 1, 2**64 - 1, waiting[0] + 10_000):  # of nothing
        client.send(client.frame(2, b"", 108, request=number))
    assert client.alive()
    found = set()
    for number in waiting:
        client.send(client.frame(2, b"", 108, request=number))
        assert client.outcome() == TRY_AGAIN
        found.add(client.answered_number())
        client.send(client.frame(2, b"", 108, request=number))  # of what has ended
    assert found == set(waiting)
    frame, number = client.build("poll_messages_deferred", deferred_body(1000, value=NEVER_THERE))
    client.send(frame)
    assert client.outcome() == 0 and client.answered_number() == number
    client.close()


def test_a_bind_of_somebody_elses_session_is_refused(iggy):
    owner = Client(iggy, P12)
    thief = Client(iggy, P12, login=False)
    body = bind_body(owner)
    for wrong in (body[:-1] + b"\0", body[:-32] + bytes(32)):
        thief.client = owner.client
        thief.send(thief.frame(2, wrong, 15, request=1, session=owner.session))
        assert thief.outcome() == ("eviction", 1)
    assert owner.alive() and isinstance(owner.ask("get_me"), bytes)
    thief.send(thief.frame(2, body, 15, request=1, session=owner.session))
    assert thief.outcome() == 0
    thief.session = owner.session
    assert owner.ask("create_stream", name("x")) == ("eviction", 1)
    thief.close()
    owner.close()


def test_a_poll_whose_limit_is_less_than_what_it_waits_for_is_answered_at_once(iggy):
    """And not after the ten minutes that it may wait."""
    client = Client(iggy, P12)
    where = fill(client, "limits", count=10, size=1000)
    for most in (344, 5000):
        answer = client.ask("poll_messages_deferred", deferred_body(WAIT_US, minimum=10, most=most, where=where))
        assert 0 < struct.unpack_from("<I", answer, 12)[0] < 10
    began = time.monotonic()
    answer = client.ask("poll_messages_deferred", deferred_body(500_000, minimum=11, count=20, where=where))
    assert struct.unpack_from("<I", answer, 12)[0] == 10
    assert time.monotonic() - began > 0.4
    client.close()
