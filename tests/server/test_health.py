"""Health checks: /live, /ready, --check-live and --check-ready, and what happens when their port is taken."""
import contextlib
import socket
import subprocess

import pytest

from tests.support.command_line import run, serve
from tests.support.deployment import deployment
from tests.support.server import ROOT_PASSWORD, ROOT_USER, Server, free_ports, page, ready

pytestmark = [pytest.mark.build("asan"), pytest.mark.repeated("tsan")]


def test_a_server_that_serves_is_live_and_ready():
    with deployment("embedded", HTTP_ADDR="127.0.0.1:0") as server:
        address = server.http_address
        assert page(address, "/live") == (200, "live")
        assert ready(address) == (200, "ready")
        for option, text in (("--check-live", "live\n"), ("--check-ready", "ready\n")):
            asked = run(option, f"--http-addr={address}")
            assert (asked.returncode, asked.stdout, asked.stderr) == (0, text, "")


def test_the_checks_fail_without_a_server():
    address = f"127.0.0.1:{free_ports()}"
    for option in ("--check-live", "--check-ready"):
        asked = run(option, f"--http-addr={address}")
        assert (asked.returncode, asked.stdout) == (1, f"no answer from {address}: Connection refused\n")
        assert run(option, "--http-addr=off").returncode == 1
        assert run(option, "--http-addr=nowhere").returncode == 1


def test_a_start_that_waits_is_live_and_not_ready():
    with socket.create_server(("127.0.0.1", 0)) as silent:
        iggy = f"127.0.0.1:{silent.getsockname()[1]}"
        server = Server(BACKEND="iggy", IGGY_ADDR=iggy, IGGY_PASSWORD="secret", HTTP_ADDR="127.0.0.1:0").spawn()
        try:
            assert page(server.http_address, "/live") == (200, "live")
            assert ready(server.http_address) == (503, "not ready: the server is starting")
            asked = run("--check-ready", f"--http-addr={server.http_address}")
            assert (asked.returncode, asked.stdout) == (1, "not ready: the server is starting\n")
        finally:
            server.kill()


def test_the_default_port_in_use_is_a_warning(tmp_path):
    lines = []
    while not lines or " info " in lines[0]:  # another program used the port, and released it before the server started
        with contextlib.ExitStack() as others:
            with contextlib.suppress(OSError):
                others.enter_context(socket.create_server(("127.0.0.1", 9096)))
            with serve(tmp_path, HTTP_ADDR=None) as gateway:
                assert gateway.stop() == 0
        lines = [line for line in gateway.lines() if "health checks" in line]
    assert [line[25:] for line in lines] == [
        'warn  app "can\'t listen for health checks and metrics" address=127.0.0.1:9096 reason="another process uses it" '
        'solution="--http-addr=127.0.0.1:0 takes a free port, off takes none"\n']


def test_another_port_in_use_is_one_clear_line_and_exit_code_1(tmp_path):
    with socket.create_server(("127.0.0.1", 0)) as taken:
        result = run(f"--http-addr=127.0.0.1:{taken.getsockname()[1]}", "--bind-addr=127.0.0.1:0", f"--data-dir={tmp_path}/data")
    assert result.returncode == 1
    assert len(result.stderr.splitlines()) == 1 and "error app \"can't listen for health checks and metrics\"" in result.stderr


def test_other_machines_see_health_checks_and_need_a_login_for_the_metrics():
    with deployment("embedded", HTTP_ADDR="0.0.0.0:0", iggy=True) as server:
        local = server.http_address
        port = local.split(":")[1]
        own = [address for address in subprocess.run(["hostname", "-I"], capture_output=True, text=True, check=True).stdout.split() if "." in address]
        # A request through a proxy on this machine has a name, and counts as one from another machine.
        for address, headers in [(local, {"Host": "gateway.example"}), *((f"{ip}:{port}", {}) for ip in own)]:
            assert page(address, "/live", **headers) == (200, "live")
            assert page(address, "/ready", **headers) == (200, "ready")
            assert page(address, "/metrics", **headers)[0] == 401
            assert page(address, "/metrics", f"{ROOT_USER}:wrong", **headers)[0] == 401
            assert page(address, "/metrics", f"nobody:{ROOT_PASSWORD}", **headers)[0] == 401
            status, text = page(address, "/metrics", f"{ROOT_USER}:{ROOT_PASSWORD}", **headers)
            assert (status, "iggy_kafka_gateway_ready 1" in text) == (200, True)
        assert page(local, "/metrics")[0] == 200
        asked = run("--check-ready", f"--http-addr=0.0.0.0:{port}")
        assert (asked.returncode, asked.stdout) == (0, "ready\n")
        refused = [line for line in server.log().splitlines() if "refused a login" in line]
        assert refused and "peer=127.0.0.1" in refused[0] and "wrong" not in server.log() and ROOT_PASSWORD not in server.log()


def test_users_can_read_the_metrics_without_a_listener_for_iggy_clients():
    with deployment("embedded", HTTP_ADDR="0.0.0.0:0", ROOT_USERNAME="eve", ROOT_PASSWORD="first-password") as server:
        assert page(server.http_address, "/metrics", "eve:first-password", Host="gateway")[0] == 200
