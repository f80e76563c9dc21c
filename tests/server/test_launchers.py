"""What a launcher or a load balancer does differently from a shell and a browser."""

import os
import socket

import pytest

from tests.support.deployment import deployment
from tests.support.kwire import Conn, mktopic
from tests.support.server import ready
from tests.support.wait import wait_until

pytestmark = pytest.mark.build("asan")


def test_the_default_health_check_of_haproxy_passes():
    with deployment("embedded", HTTP_ADDR="127.0.0.1:0") as server:
        wait_until(lambda: ready(server.http_address)[0] == 200)
        for path in b"/live", b"/ready":
            with Conn(server.http_address, timeout=60) as conn:
                conn.raw(b"OPTIONS %s HTTP/1.0\r\n\r\n" % path)
                assert conn.s.makefile("rb").read().split()[1] == b"200"


def listens(server):
    assert server.process.poll() is None
    with socket.socket() as probe:
        return probe.connect_ex((server.ip, server.port)) == 0


@pytest.mark.parametrize("closed", ["2", "12", "012"])
def test_the_server_works_and_stops_with_closed_standard_streams(closed):
    launcher = ["sh", "-c", 'exec "$0" ' + " ".join(f"{fd}>&-" for fd in closed)]
    with deployment("embedded").spawn(launcher) as server:
        wait_until(lambda: listens(server))
        with Conn(server.bootstrap, timeout=60) as conn:
            assert mktopic(conn, "orders") == 0

        assert {os.readlink(f"/proc/{server.pid}/fd/{fd}") for fd in closed} == {"/dev/null"}
        assert server.stop() == 0
