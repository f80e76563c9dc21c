"""On the bridge, the name in a token is taken from the known users first (D13-28)."""

import contextlib
import itertools
import threading
import time

import pytest

from tests.server.oauth.test_tokens import refusal_line
from tests.support.kwire import CLOSED, mktopic
from tests.support.permissions import MANAGE_TOPICS, Root
from tests.support.relay import Distance, Relay, _frames
from tests.support.tokens import accept, claims_of, connect, oauth_settings, refuse, send_token
from tests.support.wait import wait_until
from tests.support.wire import ident, name

pytestmark = [pytest.mark.build("asan"), pytest.mark.repeated("tsan"), pytest.mark.spread]

UPDATE_USER = 142
STALL_SECONDS = 1.5  # after 2 s without a response of Iggy, the gateway accepts a known user


@contextlib.contextmanager
def clock_readings():
    """A thread reads the clock all the time, so a gap in the list is a stall that the gateway has not caused."""
    times, ended = [time.monotonic()], threading.Event()

    def read():
        while not ended.wait(0.05):
            times.append(time.monotonic())
        times.append(time.monotonic())

    thread = threading.Thread(target=read)
    thread.start()
    try:
        yield times
    finally:
        ended.set()
        thread.join()


@pytest.fixture
def start(deploy, keys_file):
    def run(kind="0.11", **how):
        bridge = deploy(kind, **oauth_settings(keys_file), **how)
        root = Root(bridge.server.iggy_address)
        root.create("alice", MANAGE_TOPICS)
        return bridge, root

    return run


@pytest.mark.parametrize("kind", ["0.12", pytest.param("apache", marks=pytest.mark.apache)])
@pytest.mark.parametrize(("down", "up"), [("kill", "start"), ("pause", "resume")])
def test_a_known_user_authenticates_while_iggy_is_away(kind, down, up, start, key):
    bridge, _ = start(kind)
    with connect(bridge.bootstrap) as conn, connect(bridge.bootstrap) as stranger:
        accept(conn, key.sign())
        getattr(bridge.server, down)()

        send_token(stranger, key.sign(claims_of(sub="stranger")))
        while stranger.recv(0.2) != CLOSED:
            accept(conn, key.sign())

        with connect(bridge.bootstrap) as new:
            accept(new, key.sign())
        getattr(bridge.server, up)()
        wait_until(lambda: mktopic(conn, "orders") in (0, 36), "a topic")


def test_a_crowd_of_one_user_causes_few_lookups(start, key):
    lookups = []

    def count(source):
        for frame in _frames(source):
            lookups.extend([frame] * frame.endswith(b"alice"))
            yield frame

    bridge, _ = start(between=lambda address: Relay([address], _frames, count))
    token = key.sign()
    with contextlib.ExitStack() as stack:
        conns = [stack.enter_context(connect(bridge.bootstrap)) for _ in range(200)]
        for conn in conns:
            send_token(conn, token)
        assert all(conn.recv()["life"] for conn in conns)
    assert 1 <= len(lookups) <= 20


def test_a_deleted_or_renamed_user_is_refused_and_a_successor_has_its_own_rights(start, key):
    bridge, root = start()
    with connect(bridge.bootstrap) as conn:
        accept(conn, key.sign())

    def is_refused():
        with connect(bridge.bootstrap) as conn:
            send_token(conn, key.sign())
            return conn.recv()["data"]

    root.client.call(UPDATE_USER, ident("alice") + b"\1" + name("carol") + b"\0")
    wait_until(is_refused, "the end of the old name")

    root.create("alice")
    with connect(bridge.bootstrap) as conn:
        accept(conn, key.sign())
        assert mktopic(conn, "orders") == 29

    root.delete("alice")
    wait_until(is_refused, "the end of the user")
    assert "deleted" in refusal_line(bridge.gateway, key.sign(), "deleted.")


def test_a_slow_refresh_of_many_users_does_not_delay_a_refusal(start, key):
    """A refresh of these users takes 6 s. A stranger's lookup is the clock: ten of them take 2 s."""
    bridge, root = start(between=lambda address: Distance(address, 0.2))
    names = [f"user-{number}" for number in range(30)]
    for one in names:
        root.create(one)
        with connect(bridge.bootstrap) as conn:
            accept(conn, key.sign(claims_of(sub=one)))

    def are_refused(users):
        """False: the machine has stalled for so long that the gateway was allowed to accept one."""
        for one in users:
            root.client.call(UPDATE_USER, ident(one) + b"\0\1\2")

        try:
            with clock_readings() as times:
                for one in ["stranger"] * 10 + users:
                    with connect(bridge.bootstrap) as conn:
                        refuse(conn, key.sign(claims_of(sub=one)))
        except AssertionError:
            if one == "stranger" or max(end - begin for begin, end in itertools.pairwise(times)) < STALL_SECONDS:
                raise
            return False
        return True

    assert any(are_refused(names[first::5]) for first in range(5))
