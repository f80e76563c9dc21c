"""Many Iggy clients at once, in each other's way: every request is answered, and when they have left the server is as it was before."""

import random
import struct
import threading

import pytest

from tests.server.hostile.conftest import PATIENCE, settle, sockets, versions, with_timeouts
from tests.server.hostile.iggy_client import (
    CLOSED,
    COMMANDS,
    EVERY,
    P11,
    P12,
    Client,
    answers,
    consumer,
    deferred_body,
    fetch_body,
    ident,
    maybe_partition,
    name,
    poll_body,
    prepare,
    reset,
    send_body,
    topic_body,
)
from tests.support import effort
from tests.support.builds import binary, is_sanitized
from tests.support.server import ROOT_PASSWORD, ROOT_USER
from tests.support.wire import Silence

pytestmark = [pytest.mark.build("tsan"), pytest.mark.repeated("asan", "release")]

SEED = effort.seed()
WAIT_US = 600_000_000  # the longest wait that a poll may ask for
NEVER_THERE = 1 << 40  # an offset
OK = b""


def together(works):
    """Runs each on a thread of its own, and fails with what one of them has raised."""
    failures = []

    def run(work):
        try:
            work()
        except Exception as error:  # noqa: BLE001
            failures.append(repr(error))

    threads = [threading.Thread(target=run, args=(work,)) for work in works]
    for thread in threads:
        thread.start()
    for thread in threads:
        thread.join()
    assert not failures, f"seed {SEED}: {len(failures)} of {len(works)} clients failed: {failures[0]}"


@versions
def test_a_storm_of_joins_and_leaves_ends_with_groups_that_work(iggy, version):
    """30 connections join, leave, sync, poll, vanish and come back, while groups are made and deleted."""
    root = Client(iggy, version)
    stream = f"storm-{version}"
    assert isinstance(root.ask("create_stream", name(stream)), bytes)
    assert isinstance(root.ask("create_topic", topic_body("t", 7, stream=stream)), bytes)
    where = ident(stream) + ident("t")
    for group in range(5):
        assert isinstance(root.ask("create_group", where + name(f"g{group}")), bytes)
    calm = sockets(iggy)

    def storm(rng):
        client = Client(iggy, version)
        for _ in range(20):
            group = f"g{rng.randrange(6)}"
            frames = []
            for _ in range(rng.choice((1, 5, 20))):
                command = rng.choice(("join_group", "join_group", "leave_group", "sync_group", "get_group", "get_groups", "poll_messages", "get_me"))
                body = {"get_groups": where, "get_me": b"", "poll_messages": poll_body(rng.choice((None, 0, 6, 7)), who=consumer(group, 2), where=where)}
                frames.append(client.build(command, body.get(command, where + ident(group))))
            answers(client, frames)
            turn = rng.random()
            if turn < 0.05:
                client.close()
                client = Client(iggy, version)
            elif turn < 0.2:
                client.ask("create_group", where + name("g5"))
            elif turn < 0.35:
                client.ask("delete_group", where + ident("g5"))
        client.close()

    together([lambda rng=random.Random(SEED + number): storm(rng) for number in range(30)])
    settle(iggy, calm)
    one, other = Client(iggy, version), Client(iggy, version)
    for group in range(5):
        for client in (one, other):
            assert client.ask("join_group", where + ident(f"g{group}")) == OK
    if version == P11:  # of 0.12 the members whose connection has gone may come back for 5 s
        shares = [struct.unpack_from("<QI", client.ask("sync_group", where + ident("g0")))[1] for client in (one, other)]
        assert sorted(shares) == [3, 4]
    assert root.ask("delete_stream", ident(stream)) == OK
    assert one.ask("sync_group", where + ident("g0")) == b""
    for client in (root, one, other):
        client.close()


def test_topics_come_and_go_under_those_who_use_them(iggy):
    """Clients use a topic that is created and deleted all the time. Every answer comes, and every code is one of a topic that exists or does not."""
    codes, over = set(), threading.Event()
    where = ident("hostile") + ident("comes-and-goes")

    def churn():
        client = Client(iggy)
        while not over.is_set():
            client.ask("create_topic", topic_body("comes-and-goes", 3))
            client.ask("create_partitions", where + struct.pack("<I", 2))
            client.ask("purge_topic", where)
            client.ask("delete_partitions", where + struct.pack("<I", 3))
            client.ask("delete_topic", where)
        client.close()

    def use(rng, number):
        client = Client(iggy, P12)
        for _ in range(20):
            partition = rng.randrange(5)
            about = consumer(number) + where + maybe_partition(partition)
            frames = [
                client.build("send_messages", send_body(3, where, b"\2\4" + struct.pack("<I", partition))),
                client.build("poll_messages", poll_body(partition, where=where, commit=1)),
                client.build("fetch_messages", fetch_body(range(5), 50_000, 1, where=where)),
                client.build("store_consumer_offset", about + struct.pack("<QB", 0, 1)),
                client.build("get_consumer_offset", about),
                client.build("get_topic", where),
                client.build("create_group", where + name("g")),
                client.build("join_group", where + ident("g")),
                client.build("poll_messages", poll_body(None, who=consumer("g", 2), where=where)),
                client.build("get_topics", ident("hostile")),
                client.build("get_stats", b""),
            ]
            codes.update(answers(client, frames).values())
        client.close()

    def users():
        try:
            together([lambda number=number: use(random.Random(SEED + number), number) for number in range(10)])
        finally:
            over.set()

    together([churn, users])
    assert codes <= {0, 20, 87, 88, 1009, 2010, 3007, 3021, 4100, 5000, 5003, 5004, 5009}, codes


def test_a_flood_of_wrong_logins_blocks_only_its_own_address(iggy):  # D13-23
    over, wrong = threading.Event(), {("eviction", 9): 0, CLOSED: 0}
    honest = Client(iggy)

    def flood(version):
        while not over.is_set():
            attacker = Client(iggy, version, login=False, source="127.0.0.2")
            body = attacker.login_body(ROOT_USER, "wrong-password")
            attacker.send(attacker.frame(1, body, request=0, session=0, checksum=int(version == P12)))
            wrong[attacker.outcome()] += 1
            reset(attacker)

    def work():
        rounds = 0
        try:
            while wrong[CLOSED] < 100 or rounds < 100:
                assert honest.alive()
                assert isinstance(honest.ask("send_messages", send_body()), bytes)
                assert isinstance(honest.ask("poll_messages", poll_body()), bytes)
                reset(Client(iggy))  # a login
                rounds += 1
        finally:
            over.set()

    together([lambda version=EVERY[number % 2]: flood(version) for number in range(8)] + [work])
    assert wrong["eviction", 9] > 0
    honest.close()


@pytest.mark.parametrize("end", ["close", "reset", "logout", "login", "delete"])
def test_polls_that_wait_end_with_whom_they_wait_for(iggy, end):
    root = Client(iggy)
    stream = f"waits-{end}"
    where = ident(stream) + ident("t")
    assert isinstance(root.ask("create_stream", name(stream)), bytes)
    assert isinstance(root.ask("create_topic", topic_body("t", 1, stream=stream)), bytes)
    clients = [Client(iggy, P12) for _ in range(5)]
    for client in clients:
        for _ in range(30):
            client.send(client.build("poll_messages_deferred", deferred_body(WAIT_US, where=where, value=NEVER_THERE))[0])
            client.send(client.build("fetch_messages", fetch_body((0,), WAIT_US - 1, 5, where=where))[0])
        assert client.alive()
    if end == "delete":
        assert root.ask("delete_stream", ident(stream)) == OK
        for client in clients:
            for _ in range(60):
                assert client.outcome() != CLOSED
            assert client.alive()
    for client in clients:
        if end == "logout":
            client.send(client.build_raw(3))
            client.outcome()
        elif end == "login":
            client.client += 1
            client.send(client.frame(1, client.login_body(ROOT_USER, ROOT_PASSWORD), request=0, session=0, checksum=1))
            client.outcome()
        if end == "reset":
            reset(client)
        else:
            client.close()
    root.close()


def test_disconnects_in_the_middle_of_everything_leave_nothing(iggy):
    """Connections with some requests of all kinds, cut off at any byte, read in part or not, closed or reset."""
    print(f"seed {SEED}")
    rng = random.Random(SEED)
    for _ in range(100 if is_sanitized(binary()) else 300):
        version = rng.choice(EVERY)
        client = Client(iggy, version, login=False)
        data = client.frame(1, client.login_body(ROOT_USER, ROOT_PASSWORD), request=0, session=0, checksum=int(version == P12))
        if rng.random() < 0.6:
            client.enter()
            data = b""
        commands = [command for command, row in COMMANDS.items() if version in row[2] and command not in ("create_user", "change_password")]
        for command in rng.choices(commands, k=rng.choice((1, 5, 40))):
            data += client.build(command, COMMANDS[command][3])[0]
        if version == P12:
            data += client.build("poll_messages_deferred", deferred_body(WAIT_US, value=NEVER_THERE))[0] * rng.choice((0, 3))
        client.send(data[: rng.randrange(len(data) + 1)] if rng.random() < 0.5 else data)
        if rng.random() < 0.3:
            try:
                client.outcome(0.02)
            except Silence:
                pass
        if rng.random() < 0.5:
            reset(client)
        else:
            client.close()


def test_sigterm_ends_polls_that_wait_and_logins_that_queue():
    """The polls could wait for ten minutes, and the shutdown for an hour."""
    with with_timeouts(iggy=True, SHUTDOWN_DRAIN_TIMEOUT_SECS=3600) as server:
        root = Client(server)
        prepare(root)
        root.close()
        clients = [Client(server, P12) for _ in range(5)]
        for client in clients:
            for _ in range(50):
                client.send(client.build("poll_messages_deferred", deferred_body(WAIT_US, value=NEVER_THERE))[0])
            assert client.alive()
        strangers = [Client(server, login=False) for _ in range(100)]
        for stranger in strangers:
            stranger.send(stranger.frame(1, stranger.login_body(ROOT_USER, ROOT_PASSWORD), request=0, session=0))
        assert strangers[0].outcome() == 0

        def leave():
            for client in clients:
                assert [client.outcome() for _ in range(50)] == [0] * 50
                assert client.outcome() == CLOSED
                client.close()
            for stranger in strangers:
                stranger.close()

        ended = []
        together([lambda: ended.append(server.stop(PATIENCE)), leave])
        assert ended == [0], server.log()[-2000:]
