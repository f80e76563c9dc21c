"""A running gateway ends no Iggy session that it can keep, and Iggy still checks each password (G-3)."""

import concurrent.futures
import contextlib
import functools
import struct
import time

import pytest

from tests.bridge.kinds import APACHE
from tests.support.bridge import Bridge
from tests.support.faults import HEADER, REGISTER, REPLY, Faults, Link, name_release
from tests.support.kwire import Conn, batch, mktopic, perr, produce
from tests.support.limits import lower_limits
from tests.support.permissions import PASSWORD, Root, log_in, permissions
from tests.support.server import ROOT_PASSWORD, ROOT_USER
from tests.support.wait import wait_until
from tests.support.wire import BIND, LOGOUT, ident, name

pytestmark = [pytest.mark.build("asan"), pytest.mark.protocol_0_12]

KINDS = ["node", APACHE[0]]
REFUSED, DENIED = 58, 29  # Kafka's errors
CHANGE_PASSWORD = 144


class Sessions(Faults):
    """Notes the sessions that pass. The stand-in reports our listener's release, for which a gateway keeps no
    session, so `release` replaces it."""

    def __init__(self, upstream, release=b"0.10.0"):
        self.release = release
        self.logins, self.logouts, self.links = [], [], []  # (user id, session) each; session each; Noting each
        super().__init__(upstream)

    def _link(self, number, client, server):
        self.links.append(Noting(self, number, client, server))
        return self.links[-1]

    def of(self, user_id):
        """The session of each accepted login."""
        return [session for user, session in self.logins if user == user_id]

    def all(self):
        return {session for _, session in self.logins}

    def open_links(self, session):
        return [link for link in self.links if link.session == session and not link.client.is_closing()]


class Noting(Link):
    session = 0

    def on_request(self, frame, plan, draws):
        self.session = struct.unpack_from("<Q", frame, 184)[0]
        if frame[176] == LOGOUT:
            self.faults.logouts.append(self.session)
        return super().on_request(frame, plan, draws)

    def on_reply(self, frame, plan, draws):
        if frame[60] == REPLY and frame[208] == REGISTER and len(frame) > HEADER + 20:
            self.faults.logins.append(struct.unpack_from("<IQ", frame, HEADER + 4))
            if self.faults.release:
                name_release(frame, self.faults.release)
                struct.pack_into("<Q", frame, 184, self.faults.logins[-1][1])  # the lowest commit that Iggy may name
        return super().on_reply(frame, plan, draws)


@contextlib.contextmanager
def bridge_of(kind, users=(), front=Sessions):
    """The users may do everything, and have the ids from 1 on."""
    with Bridge(kind, front=front, SASL_ENABLED="true") as bridge:
        with administering(bridge) as root:
            for user in users:
                root.create(user, permissions(everywhere=True))
        yield bridge


@contextlib.contextmanager
def administering(bridge):
    root = Root(bridge.cluster.address if bridge.cluster else bridge.server.iggy_address)
    with root.client:
        yield root


def attempt(bridge, user, password=PASSWORD):
    """The error of the authentication."""
    with Conn(bridge.bootstrap, timeout=60) as conn:
        conn.rq("SaslHandshake", 1, {"mech": "PLAIN"})
        return conn.rq("SaslAuthenticate", 2, {"data": f"\0{user}\0{password}".encode()})["err"]


@pytest.mark.parametrize("kind", KINDS)
def test_the_connections_of_a_user_share_one_session_and_each_password_is_checked(kind):
    with bridge_of(kind, ["shop", "bank"]) as bridge:
        sessions = bridge.proxy
        assert [attempt(bridge, user) for user in ("shop", "bank")] == [0, 0]
        with concurrent.futures.ThreadPoolExecutor(4) as pool:
            assert set(pool.map(functools.partial(attempt, bridge), 4 * ["shop", "shop", "bank"])) == {0}
        assert attempt(bridge, "shop", "a-wrong-password") == REFUSED

        with administering(bridge) as root:
            root.client.call(CHANGE_PASSWORD, ident("bank") + name(PASSWORD) + name("a-new-password"))
        assert attempt(bridge, "bank") == REFUSED
        wait_until(lambda: attempt(bridge, "bank", "a-new-password") == 0)  # a refusal blocks the address briefly

        (shop,), (bank,) = set(sessions.of(1)), set(sessions.of(2))
        assert shop != bank and len(sessions.of(1)) == 9
        assert sessions.logouts == []
        assert "Iggy has returned with" not in bridge.gateway.log()

        # Without a connection, Iggy would end the session.
        wait_until(lambda: [len(sessions.open_links(one)) for one in (shop, bank)] == [1, 1])
        assert bridge.gateway.stop() == 0
        assert sorted(sessions.logouts) == sorted(sessions.all())


@pytest.mark.parametrize("kind", KINDS)
def test_a_kept_session_gets_a_new_connection_without_a_login(kind, monkeypatch):
    lower_limits(monkeypatch, kept_sessions_sweep_ms=50)
    with bridge_of(kind, ["shop"]) as bridge:
        sessions = bridge.proxy
        assert attempt(bridge, "shop") == 0
        (kept,) = sessions.of(1)

        (lost,) = sessions.open_links(kept)
        sessions.cut_all()
        wait_until(lambda: set(sessions.open_links(kept)) - {lost})
        assert sessions.of(1) == [kept]
        assert attempt(bridge, "shop") == 0 and sessions.of(1) == [kept, kept]


@pytest.mark.parametrize("kind", KINDS)
def test_a_recreated_user_gets_a_new_session_and_its_own_permissions(kind):
    with bridge_of(kind, ["shop"]) as bridge:
        sessions = bridge.proxy
        with log_in(bridge.bootstrap, "shop") as conn:
            assert mktopic(conn, "orders") == 0
        (first,) = sessions.of(1)

        if kind == "node":
            bridge.cluster.hold_retirement()
        with administering(bridge) as root:
            root.delete("shop")
            root.create("shop")
        with log_in(bridge.bootstrap, "shop") as conn:
            assert perr(produce(conn, [("orders", 0, batch())]))["err"] == DENIED

        wait_until(lambda: not sessions.open_links(first))
        assert "no connection" not in bridge.gateway.log()


@pytest.mark.parametrize("kind", KINDS)
def test_a_user_gets_in_and_keeps_a_session_after_iggy_was_restored(kind):
    with bridge_of(kind, ["shop"]) as bridge:
        sessions = bridge.proxy
        backup = bridge.back_up_iggy()
        wait_until(lambda: attempt(bridge, "shop") == 0)

        bridge.restore_iggy(backup)
        assert [attempt(bridge, "shop") for _ in range(3)] == [0, 0, 0]
        assert len(set(sessions.of(1)[-2:])) == 1
        assert attempt(bridge, "shop", "a-wrong-password") == REFUSED


def test_at_the_limit_the_least_recently_used_session_ends_and_refusals_take_no_place(monkeypatch):
    lower_limits(monkeypatch, kept_sessions=2)
    with bridge_of("node", ["one", "two", "three"]) as bridge:
        sessions = bridge.proxy
        assert [attempt(bridge, user) for user in ("one", "two", "one")] == [0, 0, 0]
        assert [attempt(bridge, "nobody"), attempt(bridge, "three", "a-wrong-password")] == [REFUSED, REFUSED]
        assert sessions.logouts == []

        wait_until(lambda: attempt(bridge, "three") == 0)
        wait_until(lambda: sessions.logouts == sessions.of(2))
        assert "user=two" in bridge.gateway.wait_for_line("too many users to keep an Iggy session for each")


@pytest.mark.parametrize("kind", KINDS)
def test_neither_the_start_nor_the_check_of_the_own_user_ends_a_session(kind, monkeypatch):
    lower_limits(monkeypatch, own_user_check_ms=50)
    with Bridge(kind, front=Sessions) as bridge:
        sessions = bridge.proxy
        wait_until(lambda: max(map(sessions.logins.count, sessions.logins)) >= 3 or sessions.logouts)
        assert sessions.logouts == [] and sessions.commands[BIND] == 1
        wait_until(lambda: all(map(sessions.open_links, sessions.all())))


@pytest.mark.parametrize("kind", ["0.11", "0.12"])
def test_a_check_logs_out_of_our_listener(kind):
    with Bridge(kind, front=functools.partial(Sessions, release=None), SASL_ENABLED="true") as bridge:
        before = len(bridge.proxy.logouts)
        assert [attempt(bridge, ROOT_USER, ROOT_PASSWORD) for _ in range(2)] == [0, 0]
        assert len(set(bridge.proxy.logouts[before:])) == 2


def settled_log_bytes(server):
    """Of the write-ahead logs of Apache's partitions. Iggy looks for ended sessions every 5 s."""
    sizes = [-1]
    while (size := sum(file.stat().st_size for file in server.folder.glob("data-0/streams/**/*.wal"))) != sizes[-1]:
        sizes.append(size)
        time.sleep(6)
    return size


@pytest.mark.apache
@pytest.mark.alone
def test_ten_connections_a_second_add_nothing_to_iggys_sessions_or_logs(monkeypatch, tmp_path):
    """The user `rare` pauses for longer than Iggy keeps a silent session."""
    partitions, seconds = 1000, 300
    lower_limits(monkeypatch, own_user_check_ms=10_000)
    with Bridge("apache", str(tmp_path), front=Sessions, SASL_ENABLED="true") as bridge, administering(bridge) as root:
        sessions = bridge.proxy
        for user in "shop", "rare":
            root.create(user, permissions(everywhere=True))
        root.client.call(LOGOUT)

        with log_in(bridge.bootstrap, "shop") as conn:
            assert mktopic(conn, "quiet", partitions) == 0
            wait_until(lambda: perr(produce(conn, [("quiet", partitions - 1, batch())]))["err"] == 0, 250)
        assert attempt(bridge, "rare") == 0
        wait_until(lambda: max(map(sessions.of(0).count, sessions.of(0))) >= 2)
        size, known = settled_log_bytes(bridge.server), sessions.all()
        assert size > 0

        began = time.monotonic()
        with concurrent.futures.ThreadPoolExecutor(8) as pool:
            results = []
            for n in range(10 * seconds):
                time.sleep(max(began + n / 10 - time.monotonic(), 0))
                results.append(pool.submit(attempt, bridge, "rare" if n % 1000 == 999 else "shop"))
            assert {result.result() for result in results} == {0}

        assert (sessions.all(), sessions.logouts) == (known, [])
        assert settled_log_bytes(bridge.server) == size
