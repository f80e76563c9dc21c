"""How the commands topics and groups find a broker, and fail. tests/clients/tools compares them with Kafka's."""

import contextlib
import subprocess
import time

import pytest

from tests.support.builds import binary
from tests.support.deployment import deployment
from tests.support.migration import Side
from tests.support.server import environment, reserve_port
from tests.support.wait import wait_until

pytestmark = pytest.mark.build("asan")


def run(line, *more, code=0, **settings):
    done = subprocess.run([binary(), *line.split(), *more], env=environment(settings), capture_output=True, text=True, timeout=120, check=False)
    assert done.returncode == code, done
    return done


@pytest.fixture(scope="module")
def server():
    with deployment("embedded") as running:
        side = Side(running.bootstrap)
        side.create("orders")
        side.write("orders", [{"value": b"tea"}] * 3)
        yield running


@pytest.fixture
def closed():
    with reserve_port() as holder:
        yield f"127.0.0.1:{holder.getsockname()[1]}"


def test_the_settings_are_read_only_for_the_default_address(server):
    assert run("topics --list", BIND_ADDR=server.bootstrap).stdout == "orders\n"
    assert "--bootstrap-server" in run("topics --list", code=2, BIND_ADDR="wrong").stderr
    assert run(f"topics --list --bootstrap-server={server.bootstrap}", BIND_ADDR="wrong").stdout == "orders\n"


def test_a_command_waits_for_a_broker_that_starts_later():
    late = deployment("embedded")
    command = [binary(), "topics", "--bootstrap-server", late.bootstrap, "--create", "--topic", "early"]
    with subprocess.Popen(command, stdout=subprocess.PIPE, stderr=subprocess.PIPE, text=True) as early:
        assert "waiting for the broker" in early.stderr.readline()
        with late:
            assert (early.stdout.read(), early.wait()) == ("Created topic early.\n", 0)


@pytest.mark.parametrize("command", ["topics", "groups"])
def test_without_a_broker_a_command_fails_after_its_timeout(closed, command):
    began = time.monotonic()
    done = run(f"{command} --list --timeout 500", code=1, BIND_ADDR=closed)
    assert 0.5 <= time.monotonic() - began < 30
    assert done.stdout == "" and f"no response from the broker at {closed}" in done.stderr


def test_an_unreachable_broker_is_not_blamed_on_the_bootstrap_address(closed):
    with deployment("embedded", ADVERTISED_HOST="127.0.0.1", ADVERTISED_PORT=closed.split(":")[1]) as running:
        command = [binary(), "groups", "--list", "--bootstrap-server", running.bootstrap]
        with subprocess.Popen(command, stderr=subprocess.PIPE, text=True) as waiting:
            note = next((line for line in waiting.stderr if "waiting for a broker of the cluster" in line), None)
            waiting.kill()
        assert note


@pytest.mark.parametrize(
    ("line", "words"),
    [
        ("topics --create --topic a --replica-assignment=1", "the option --replica-assignment is not supported"),
        ("topics --delete --topic a b", "belongs to no option"),
        ("topics --delete --topic \\Qa\\E", "regular expression"),
        ("topics --list --bootstrap-server 127.0.0.1", "HOST:PORT"),
        ("--log-level=info topics --list", "must be the first argument"),
        ("topics --list --config g.toml", "--bootstrap-server"),
        ("groups --list --config g.toml", "--bootstrap-server"),
        ("topics --alter --topic a --config retention.ms=1", "iggy-gateway-kafka configs --alter"),
        ("groups --delete --group a --dry-run", "--dry-run cannot be used with --delete"),
        ("groups --delete --group a --all-groups", "either --group or --all-groups"),
        ("groups --reset-offsets --group a --all-topics --to-latest --execute false", "belongs to no option"),
        ("groups --reset-offsets --group a --all-topics --to-latest --execute=false", "takes no value"),
        ("groups --reset-offsets --group a --all-topics --by-duration P1M", "needs a duration"),
        ("groups --reset-offsets --group a --all-topics --to-datetime 2026-02-30T00:00:00.000", "needs a time"),
    ],
)
def test_a_mistake_is_named_without_a_broker(closed, line, words):
    assert words in run(line, code=2, BIND_ADDR=closed).stderr


def test_an_export_restores_groups_with_any_name(server, tmp_path):
    side, name = Side(server.bootstrap), 'a,"b"\t %s'
    groups = ["--bootstrap-server", server.bootstrap, "--group", name, "--group", "plain"]
    (tmp_path / "plan").write_text(run("groups --reset-offsets --topic orders --to-offset 2 --export", *groups).stdout)
    assert side.positions(name) == {}

    run("groups --reset-offsets --execute --from-file", tmp_path / "plan", *groups)
    assert side.positions(name) == side.positions("plain") == {("orders", 0): 2}


def test_an_export_has_no_errors_in_it(server):
    done = run("groups --reset-offsets --topic orders --to-latest --export --group good --group", "two\nlines", code=1, BIND_ADDR=server.bootstrap)
    assert done.stdout == "good,orders,0,3\n" and "line break" in done.stderr


def test_a_name_cannot_control_the_terminal(server):
    Side(server.bootstrap).commit("red\x1b[31m\nline", ("orders", 0, 1))
    done = run("groups --describe --all-groups", BIND_ADDR=server.bootstrap)
    assert "red?[31m?line" in done.stdout and "\x1b" not in done.stdout + done.stderr


def test_members_of_the_consumer_protocol_are_shown_or_the_command_fails(server):
    with contextlib.closing(Side(server.bootstrap).consumer("modern", **{"group.protocol": "consumer"})) as consumer:
        consumer.subscribe(["orders"])
        wait_until(lambda: consumer.poll(0.02), "a record")

        command = [binary(), "groups", "--bootstrap-server", server.bootstrap, "--describe", "--group", "modern", "--members"]
        done = subprocess.run(command, capture_output=True, text=True, timeout=120, check=False)
        assert {0: consumer.memberid(), 1: "has members of the consumer protocol"}[done.returncode] in done.stdout
