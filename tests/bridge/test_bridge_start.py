"""Starts that fail: one clear line, exit code 1, and never the password (A-34, A-38). And starts that wait for the Iggy server."""

import os
import re
import socket
import socketserver
import subprocess
import threading
import time

import pytest

from tests.bridge.kinds import ALL, APACHE
from tests.support.bridge import gateway, iggy_server
from tests.support.command_line import run
from tests.support.deployment import deployment
from tests.support.fast_clock import fast_clock
from tests.support.permissions import MANAGE_TOPICS, PASSWORD, Root
from tests.support.server import ROOT_PASSWORD, ROOT_USER, Server, free_ports, ready
from tests.support.wait import wait_until
from tests.support.wire import name

pytestmark = pytest.mark.build("asan")

SECONDS = 60  # for everything that takes a moment
SPEED = 20
CREATE_STREAM = 128
WITH_USERS = ["any", *APACHE]
SECRET = "not-the-password-77"


@pytest.fixture(scope="module", params=ALL)
def server(request, tmp_path_factory):
    with iggy_server(request.param, tmp_path_factory.mktemp("server")) as running:
        yield running


def start(address, tmp_path, settings):
    return gateway(address, str(tmp_path), **({"IGGY_USERNAME": ROOT_USER, "IGGY_PASSWORD": ROOT_PASSWORD} | settings)).spawn()


def waits(address, tmp_path, reason, at_first_attempt=True, **settings):
    """A gateway goes on trying to connect, says why it can't, and obeys SIGTERM."""
    one = start(address, tmp_path, {"HTTP_ADDR": "127.0.0.1:0"} | settings)
    deadline = time.monotonic() + SECONDS
    while ready(one.http_address) != (503, "not ready: starting: Iggy is unreachable"):
        assert time.monotonic() < deadline and one.process.poll() is None, one.log()
        time.sleep(0.02)

    line = re.compile(rf'"no connection" host=\S+ port=\d+ reason="?{reason}')
    if not at_first_attempt:
        wait_until(lambda: line.search(one.log()))
    assert one.stop() == 0
    assert line.search(one.log()), one.log()
    assert "stopped before the Iggy server answered" in one.log().splitlines()[-1]


def refused(address, tmp_path, **settings):
    """The last line of a gateway that must not start."""
    one = start(address, tmp_path, settings)
    try:
        status = one.process.wait(SECONDS)
    except subprocess.TimeoutExpired:
        one.kill()
        pytest.fail(f"does not end: {one.log()}")
    log = one.log()
    lines = [line for line in log.splitlines() if "can't start" in line]
    assert status == 1, log
    assert len(lines) == 1 and lines[0] == log.splitlines()[-1], log
    assert "listening" not in log
    assert SECRET not in log and ROOT_PASSWORD not in log
    return lines[0]


def test_a_server_that_does_not_come_ends_the_start_after_a_minute(tmp_path, monkeypatch):
    fast_clock(str(tmp_path), SPEED, monkeypatch)
    port = free_ports()
    line = refused(f"127.0.0.1:{port}", tmp_path)
    assert f"can't connect to the Iggy server at 127.0.0.1:{port}: connection refused" in line


def test_a_wrong_password(server, tmp_path):
    line = refused(server.iggy_address, tmp_path, IGGY_PASSWORD=SECRET)
    assert re.search(r"can't log in with this user name and password to the Iggy server at \S+: .*InvalidCredentials", line)


def test_a_user_that_is_not_there(server, tmp_path):
    line = refused(server.iggy_address, tmp_path, IGGY_USERNAME="nobody", IGGY_PASSWORD=SECRET)
    assert "can't log in" in line and "own Iggy user is nobody" in line


@pytest.mark.parametrize("server", WITH_USERS, indirect=True)
@pytest.mark.parametrize("permission", ["read_streams", "manage_streams"])
def test_a_refused_start_names_the_user_and_a_command_that_lets_it_start(server, permission, tmp_path):
    user, stream = f"needs-{permission}", f"of-{permission}"
    root = Root(server.iggy_address)
    root.create(user, MANAGE_TOPICS)
    if permission == "read_streams":
        root.client.call(CREATE_STREAM, name(stream))
    root.client.close()

    settings = {"IGGY_USERNAME": user, "IGGY_PASSWORD": PASSWORD, "IGGY_STREAM": stream}
    line = refused(server.iggy_address, tmp_path, **settings)
    assert f"own Iggy user {user} needs the permission {permission} " in line and f"stream {stream}" in line

    advice = re.search(r"\((users grant .*?)\)", line)[1].split()
    assert run(*advice, BACKEND="iggy", IGGY_ADDR=server.iggy_address, IGGY_PASSWORD=ROOT_PASSWORD).returncode == 0
    with gateway(server.iggy_address, **settings) as one:
        one.wait_for_line("listening for Kafka clients")


@pytest.mark.parametrize("server", WITH_USERS, indirect=True)
def test_a_start_that_cannot_store_the_cluster_id_names_the_user_and_the_permission(server):
    root = Root(server.iggy_address)
    root.create("looker", b"\0" * 5 + b"\1" + b"\0" * 5)  # read_streams
    root.client.call(CREATE_STREAM, name("looked-at"))
    root.client.close()

    with gateway(server.iggy_address, IGGY_USERNAME="looker", IGGY_PASSWORD=PASSWORD, IGGY_STREAM="looked-at") as one:
        line = one.wait_for_line("the cluster id cannot be kept")
        assert "looker" in line and "manage_streams for a new stream" in line


def test_a_port_that_never_answers(tmp_path):
    with socket.create_server(("127.0.0.1", 0)) as silent:
        waits("127.0.0.1:%d" % silent.getsockname()[1], tmp_path, "the login has timed out")


def test_tls_wanted_from_a_port_without_it(server, tmp_path):
    # An attempt may only time out: Apache's server takes random bytes of the TLS hello for a size, and waits for the rest.
    waits(server.iggy_address, tmp_path, "no TLS", at_first_attempt=False, IGGY_TLS_ENABLED="true")


def test_a_name_that_nobody_has(tmp_path):
    waits("nobody.invalid:8090", tmp_path, "")


def test_a_server_that_speaks_something_else(tmp_path):
    with Server(BACKEND="stub") as kafka:  # takes Kafka's frames only
        waits(kafka.bootstrap, tmp_path, "the connection was lost before the login was answered")


class HttpPort(socketserver.BaseRequestHandler):
    """Answers other protocols as the HTTP port of Apache's server does."""

    def handle(self):
        self.request.recv(4096)
        self.request.sendall(b"HTTP/1.1 400 Bad Request\r\nconnection: close\r\ncontent-length: 0\r\n\r\n")


@pytest.mark.parametrize(
    ("tls", "reason"), [("false", "this port speaks HTTP; use Iggy's TCP port"), ("true", "no TLS: this port speaks plain HTTP")]
)
def test_the_http_port_of_iggy_is_named_at_the_first_attempt(tmp_path, tls, reason):
    with socketserver.TCPServer(("127.0.0.1", 0), HttpPort) as http:
        threading.Thread(target=http.serve_forever, args=(0.05,), daemon=True).start()
        try:
            waits("127.0.0.1:%d" % http.server_address[1], tmp_path, reason, IGGY_TLS_ENABLED=tls)
        finally:
            http.shutdown()


def test_a_server_that_comes_later_is_taken(tmp_path):
    folders = [tmp_path / name for name in ("server", "gateway")]
    for folder in folders:
        os.makedirs(folder)
    server = deployment("embedded", folders[0], iggy=True)
    one = gateway(server.iggy_address, str(folders[1]), IGGY_USERNAME=ROOT_USER, IGGY_PASSWORD=ROOT_PASSWORD)
    one.settings["HTTP_ADDR"] = "127.0.0.1:0"
    one.spawn()
    while ready(one.http_address)[1] != "not ready: starting: Iggy is unreachable":
        time.sleep(0.02)
    with server.start():
        one.wait_for_line("listening for Kafka clients")
        assert one.stop() == 0


def test_a_topic_map_that_points_into_the_gateways_own_stream_is_warned_of(tmp_path):
    topic_map = tmp_path / "topics.toml"
    topic_map.write_text('default_stream = "kafka"\n[topics.ids]\nstream = "kafka.meta"\ntopic = "cluster_id"\n')
    with deployment("0.12", TOPIC_MAP_PATH=topic_map) as bridge:
        assert bridge.gateway.log().count("the topic map points into") == 1
