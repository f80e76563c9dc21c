"""What a newcomer types first."""

import contextlib
import os
import socket
import subprocess

import pytest

from tests.support.asks import connect
from tests.support.builds import binary
from tests.support.command_line import run
from tests.support.kwire import mktopic
from tests.support.server import Server, environment


@pytest.mark.parametrize(("options", "advice"), [([], "--auto-create-topics"), (["--auto-create-topics"], " produce --bootstrap-server 127.0.0.1:")])
def test_a_start_in_a_terminal_says_how_to_get_the_first_topic(options, advice, tmp_path):
    ours, theirs = os.openpty()
    command = [binary(), "--bind-addr=127.0.0.1:0", "--iggy-listen-addr=off", "--http-addr=off", *options]

    with subprocess.Popen(command, cwd=tmp_path, env=environment({}), stderr=theirs) as process, open(ours, "rb", 0) as terminal:
        os.close(theirs)
        shown = b""
        while b"listening for Kafka" not in shown:
            shown += terminal.read(4096)

        process.terminate()
        with contextlib.suppress(OSError):  # the end of a terminal is an error
            while piece := terminal.read(4096):
                shown += piece
    assert advice in shown.decode()


@pytest.mark.root
def test_a_second_broker_starts_without_the_default_ports_of_the_first(network, deploy):
    with socket.create_server(("127.0.0.1", 8090)), socket.create_server(("127.0.0.1", 9096)):
        server = deploy("embedded", IGGY_LISTEN_ADDR=None, HTTP_ADDR=None)
        assert " warn " in server.wait_for_line("can't listen for Iggy clients") and not server.lines(" error ")
        with connect(server) as conn:
            assert mktopic(conn, "orders") == 0

    with Server(options=["--bind-addr=127.0.0.1:8090"], IGGY_LISTEN_ADDR=None) as server:
        assert server.port == 8090 and server.lines("Iggy clients cannot connect, because another listener")


def test_a_port_option_is_pointed_to_the_address():
    assert "did you mean --bind-addr?" in run("--port", "9092").stderr
    assert "did you mean IGGY_KAFKA_BIND_ADDR?" in run(PORT="9092").stderr


def test_version_is_a_command():
    done = run("version")
    assert (done.returncode, done.stdout) == (0, run("--version").stdout)


def test_only_a_start_after_a_kill_warns_of_an_unclean_shutdown(deploy):
    server = deploy("embedded")
    warnings = [server.lines(" warn ")]
    for end in server.kill, server.stop:
        end()
        warnings.append(server.start().lines(" warn "))

    assert [len(lines) for lines in warnings] == [0, 1, 0] and "unclean shutdown" in warnings[1][0]
