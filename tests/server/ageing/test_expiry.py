"""No expiry takes a live client for a dead one, and what is dead still expires. D13-32."""

import pytest

from tests.support.asks import done, write
from tests.support.kwire import CLOSED, Conn, mktopic
from tests.support.moved_clock import HOUR, wait_for_permissions
from tests.support.permissions import MANAGE_TOPICS, Root, log_in
from tests.support.preload import compile_library
from tests.support.server import ROOT_PASSWORD, ROOT_USER
from tests.support.wait import wait_until
from tests.support.wire import Refusal, ident, name

DELETED = "the user was deleted or deactivated"
CREATE_GROUP, JOIN_GROUP, LEAVE_GROUP = 139, 148, 149


@pytest.mark.parametrize("authorization", ["gateway", pytest.param("principal", marks=pytest.mark.release)])
def test_after_hours_a_gateway_disconnects_only_deleted_users(clock, authorization):
    broker = clock.start("0.12", SASL_ENABLED="true", AUTHORIZATION=authorization, IDLE_TIMEOUT_SECS=-1)
    admin = clock.enter_context(log_in(broker.bootstrap, ROOT_USER, ROOT_PASSWORD))
    root = Root(clock.iggy.iggy_address)
    assert mktopic(admin, "events") == 0

    def connect(user):
        root.create(user, MANAGE_TOPICS)
        return clock.enter_context(log_in(broker.bootstrap, user))

    busy, silent, deleted = map(connect, ("busy", "silent", "deleted"))
    log_in(broker.bootstrap, "silent").close()  # the user's other connection still counts
    root.delete("deleted")

    for _ in range(6):
        clock.advance(HOUR // 2)
        wait_for_permissions(admin, "events")
        write(busy, "events", [b"busy"])
    write(silent, "events", [b"silent"])
    assert DELETED not in broker.log()

    assert deleted.rq_or_closed("ApiVersions", 0, {}) == CLOSED
    broker.wait_for_line(DELETED)

    root.delete("busy")
    wait_until(lambda: busy.rq_or_closed("ApiVersions", 0, {}) == CLOSED)
    done(silent.rq("ApiVersions", 0, {}))


@pytest.mark.parametrize("delay", ["disk", "network"])
def test_an_iggy_member_is_not_silent_during_its_request(clock, tmp_path, monkeypatch, delay):
    held = tmp_path / "held"
    monkeypatch.setenv("HELD_SYNCS", str(held))
    monkeypatch.setenv("HELD_PATHS", "catalog.db")
    clock.libraries.append(compile_library("support/held_syncs", tmp_path))
    broker = clock.start("embedded", THREADS=1, READ_TIMEOUT_SECS=3600)
    with Conn(broker.bootstrap) as conn:
        assert mktopic(conn, "events") == 0

    live, silent = (Root(broker.iggy_address).client for _ in range(2))
    topic = ident("kafka") + ident("events")
    live.call(CREATE_GROUP, topic + name("workers"))
    for member in live, silent:
        member.call(JOIN_GROUP, topic + ident("workers"))

    request = live.frame(CREATE_GROUP, topic + name("others"), request=live.number())
    if delay == "disk":
        held.touch()
        live.send(request)
        wait_until(held.read_bytes, "the sync has begun")
        clock.jump(1)
    else:
        live.send(request[:-1])
        clock.advance(1)

    try:
        with pytest.raises(Refusal, match="eviction"):
            silent.decode(silent.receive())
    finally:
        held.unlink(missing_ok=True)

    if delay == "network":
        live.send(request[-1:])
    live.decode(live.receive())
    live.call(LEAVE_GROUP, topic + ident("workers"))
