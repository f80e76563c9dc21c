"""Other clients have taken all of Iggy's places for waiting polls, which each FetchMessages needs too (D2-42)."""

import contextlib

import pytest

from tests.support import wire
from tests.support.asks import connect, write
from tests.support.kwire import fetch, mktopic, pparts
from tests.support.wait import wait_until

pytestmark = [pytest.mark.build("asan"), pytest.mark.protocol_0_12]

SESSIONS, WAITS_OF_A_SESSION = 16, 64
NO_PLACE = 90


def is_refused(topic):
    try:
        topic.fetch({0: 0})
    except wire.Refusal as refusal:
        return refusal.code == NO_PLACE
    return False


@pytest.mark.parametrize(("kind", "settings"), [("node", {}), pytest.param("apache", {"shards": 1}, marks=pytest.mark.apache)])
def test_a_consumer_gets_its_records(deploy, kind, settings):
    bridge = deploy(kind, server_settings=settings)
    address = bridge.proxy.address if bridge.proxy else bridge.server.iggy_address
    with connect(bridge) as conn, contextlib.ExitStack() as stack:
        assert mktopic(conn, "idle") == mktopic(conn, "t", 2) == 0
        for partition in range(2):
            write(conn, "t", [b"first", b"second"], partition)

        *idle, last = (stack.enter_context(contextlib.closing(wire.Session(address))) for _ in range(SESSIONS + 1))
        incarnation = wire.Topic(last, "idle").route(0).incarnation
        for session in idle * WAITS_OF_A_SESSION:
            wire.Topic(session, "idle").begin_fetch({0: 0}, wait_s=30, incarnation=incarnation)
        wait_until(lambda: is_refused(wire.Topic(last, "t")), "no free place")

        parts = pparts(fetch(conn, [("t", 0, 0), ("t", 1, 0)], t=60)).values()
        assert [(part["err"], part["hw"], bool(part["rec"])) for part in parts] == [(0, 2, True)] * 2
        bridge.gateway.wait_for_line("Iggy has no free place for a fetch")
