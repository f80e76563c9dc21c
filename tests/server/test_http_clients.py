"""HTTP_ADDR behind a proxy, with uploads and slow clients, and with users who may see only some topics."""

import base64
import contextlib
import os
import select
import signal

import pytest

from tests.support.asks import commit
from tests.support.deployment import deployment
from tests.support.kwire import Conn, mktopic
from tests.support.permissions import PASSWORD, Root, error, log_in
from tests.support.server import ROOT_PASSWORD, ROOT_USER, page, ready
from tests.support.wait import wait_until

pytestmark = [pytest.mark.build("asan"), pytest.mark.repeated("tsan")]

ROOT_LOGIN = f"{ROOT_USER}:{ROOT_PASSWORD}"
CLOSED_PAGES = ("/metrics", "/api/v1/topics")
TOPIC, GROUP, CLUSTER = 2, 3, 4
DESCRIBE, DENY = 8, 2


@pytest.fixture(scope="module")
def server():
    with deployment("embedded", iggy=True, HTTP_ADDR="127.0.0.1:0") as running:
        yield running


@pytest.mark.parametrize("header", ["Forwarded", "X-Forwarded-For", "x-real-ip", "Via"])
@pytest.mark.parametrize("path", CLOSED_PAGES)
def test_a_forwarded_request_needs_a_login(server, path, header):
    address, forwarded = server.http_address, {header: "203.0.113.9"}
    assert page(address, path)[0] == 200
    assert page(address, path, **forwarded)[0] == 401
    assert page(address, path, ROOT_LOGIN, **forwarded)[0] == 200


def expect_logins_of_everyone(address):
    wait_until(lambda: ready(address) == (200, "ready"))
    for path in CLOSED_PAGES:
        assert page(address, path)[0] == 401
        assert page(address, path, ROOT_LOGIN)[0] == 200


def test_a_setting_asks_everyone_to_log_in():
    settings = {"HTTP_ADDR": "127.0.0.1:0", "HTTP_LOGIN": "always"}
    with deployment("embedded", ROOT_PASSWORD=ROOT_PASSWORD, **settings) as own:
        expect_logins_of_everyone(own.http_address)
    with deployment("0.12", **settings) as both:
        expect_logins_of_everyone(both.gateway.http_address)


@pytest.mark.parametrize("method", ["POST", "GET"])
@pytest.mark.parametrize("header", ["Content-Length: 10000000000", "Transfer-Encoding: chunked"])
def test_an_upload_is_answered_after_its_head(server, method, header):
    conn = Conn(server.http_address, timeout=60)
    conn.raw(f"{method} /live HTTP/1.1\r\nHost: a\r\nExpect: 100-continue\r\n{header}\r\n\r\n".encode())
    assert conn.s.makefile("rb").read().startswith(b"HTTP/1.1 405" if method == "POST" else b"HTTP/1.1 200")


@pytest.mark.parametrize(("addresses", "each"), [(1, 40), (8, 12)])
def test_slow_requests_do_not_keep_out_a_health_check(addresses, each):
    with deployment("embedded", HTTP_ADDR="127.0.0.1:0") as own, contextlib.ExitStack() as stack:
        wait_until(lambda: ready(own.http_address)[0] == 200)
        slow = []
        for number in range(addresses * each):
            conn = Conn(own.http_address, source=f"127.0.0.{1 + number % addresses}")
            stack.callback(conn.close)
            conn.raw(b"GET /live HTTP/1.1\r\nX-Slow: ")
            slow.append(conn.s)

        def open_count():
            """Sends another byte, so that no connection ends for being idle."""
            still_open = set(slow) - set(select.select(slow, [], [], 0)[0])
            for one in still_open:
                with contextlib.suppress(OSError):
                    one.send(b"x")
            return len(still_open)

        assert ready(own.http_address) == (200, "ready")
        assert "too many HTTP connections" in own.log()
        wait_until(lambda: open_count() <= min(16 * addresses, 64))


@pytest.mark.parametrize("path", ["/metrics", "/ready"])
def test_requests_that_wait_for_iggy_do_not_keep_out_a_health_check(path):
    login = base64.b64encode(ROOT_LOGIN.encode()).decode()
    request = f"GET {path} HTTP/1.1\r\nHost: a\r\nAuthorization: Basic {login}\r\n\r\n".encode()
    with deployment("0.12", HTTP_ADDR="127.0.0.1:0") as both, contextlib.ExitStack() as stack:
        address = both.gateway.http_address
        wait_until(lambda: ready(address)[0] == 200)
        os.kill(both.server.pid, signal.SIGSTOP)
        stack.callback(os.kill, both.server.pid, signal.SIGCONT)

        def is_refused():
            conn = Conn(address)
            stack.callback(conn.close)
            conn.raw(request)
            return page(address, "/")[0] == 503

        wait_until(is_refused, pause=0.002)
        for _ in range(4):  # these would take the last places
            is_refused()
        assert page(address, "/live")[0] == 200


def names_in_metrics(server, login):
    status, text = page(server.http_address, "/metrics?detail=partitions", login, Host="kafka.example")
    assert status == 200
    return {name for name in ("open-topic", "hidden-topic", "open-group", "hidden-group") if f'"{name}"' in text}


def prepare(admin):
    for topic in "open-topic", "hidden-topic":
        assert mktopic(admin, topic) == 0
        for group in "open-group", "hidden-group":
            commit(admin, group, topic, 0)


def test_metrics_have_only_what_the_user_may_describe():
    with deployment("embedded", iggy=True, SASL_ENABLED="true", HTTP_ADDR="127.0.0.1:0") as own:
        admin = log_in(own.bootstrap, ROOT_USER, ROOT_PASSWORD)
        prepare(admin)
        Root(own.iggy_address).create("watcher")
        rows = [(CLUSTER, "kafka-cluster", {}), (TOPIC, "*", {}), (GROUP, "*", {})]
        rows += [(TOPIC, "hidden-topic", {"perm": DENY}), (GROUP, "hidden-group", {"perm": DENY})]
        own_acl = {"principal": "User:watcher", "host": "*", "op": DESCRIBE}
        acls = [own_acl | {"type": kind, "name": name} | more for kind, name, more in rows]
        assert error(admin.rq("CreateAcls", 3, {"acls": acls})) == 0

        wait_until(lambda: len(names_in_metrics(own, ROOT_LOGIN)) == 4)
        assert names_in_metrics(own, f"watcher:{PASSWORD}") == {"open-topic", "open-group"}


@pytest.mark.parametrize("kind", ["0.11", "any"])
def test_metrics_of_the_bridge_follow_the_permissions_in_iggy(kind):
    with deployment(kind, SASL_ENABLED="true", HTTP_ADDR="127.0.0.1:0") as both:
        prepare(log_in(both.bootstrap, ROOT_USER, ROOT_PASSWORD))
        users = Root(both.server.iggy_address)
        read_servers = b"\0\1"
        users.create("watcher", read_servers + users.rights_on("open-topic", (0, 1, 0, 0))[len(read_servers) :])

        wait_until(lambda: len(names_in_metrics(both.gateway, ROOT_LOGIN)) == 4)
        assert names_in_metrics(both.gateway, f"watcher:{PASSWORD}") == {"open-topic", "open-group", "hidden-group"}
