"""iggy-gateway-kafka-check (docs/CHECK.md), run as a user runs it."""

import contextlib
import os
import re
import signal
import socket
import subprocess
import sys
import tempfile
from collections.abc import Callable, Iterator
from pathlib import Path
from typing import Any, NamedTuple

import pytest
import yaml
from confluent_kafka.admin import AdminClient

from tests import ROOT
from tests.bridge.retries.rig import STATUS_AT
from tests.support.authority import Authority, files_of
from tests.support.bridge import Bridge
from tests.support.compose import settings_of
from tests.support.manual import commands_under
from tests.support.relay import Relay, _frames
from tests.support.server import ROOT_PASSWORD, ROOT_USER, free_ports
from tests.support.wait import wait_until

pytestmark = pytest.mark.spread

NAME = "iggy-gateway-kafka-check"
SCRIPT = "packaging/python/iggy_gateway_kafka/check.py"
RELEASE = pytest.mark.release
LOST = "acknowledged records are kept"
SKIPPED = "consumers get the first records of an empty partition"
COMMIT = "the committed offset is kept"
RETRY = "a repeated batch is stored once and gets its offset"

# As a kill command, this waits while the test acts.
HAND_OVER = "touch asked; while [ -e asked ]; do sleep 0.05; done"

Deploy = Callable[..., Bridge]
Action = Callable[[subprocess.Popen], object]


class Report(NamedTuple):
    status: int
    text: str
    errors: str

    @property
    def failures(self) -> set[str]:
        return set(re.findall(r"^FAILED +(.*?):", self.text, re.M))


def run(command: list[Any], action: Action | None = None) -> Report:
    """action: called with the process at HAND_OVER."""
    pipes = {"stdout": subprocess.PIPE, "stderr": subprocess.PIPE, "text": True}
    with tempfile.TemporaryDirectory() as folder, subprocess.Popen(command, cwd=folder, **pipes) as process:
        try:
            if action:
                asked = Path(folder, "asked")
                wait_until(lambda: asked.exists() or process.poll() is not None, "the kill command", 200)
                assert asked.exists(), process.communicate()
                action(process)
                asked.unlink()
            text, errors = process.communicate(timeout=200)
        finally:
            process.kill()

    print(text, errors)
    assert "Traceback" not in errors
    return Report(process.returncode, text, errors)


def check(address: str, *options: str, action: Action | None = None) -> Report:
    command = [sys.executable, ROOT / SCRIPT, "--bootstrap-server", address, "--timeout=180", *options]
    return run([*command, f"--kill-command={HAND_OVER}"] if action else command, action)


def assert_nothing_is_left(bridge: Bridge) -> None:
    admin = AdminClient({"bootstrap.servers": bridge.bootstrap, "log_level": 0})
    wait_until(lambda: NAME not in "".join(admin.list_topics(timeout=60).topics), "the topic's deletion")

    def complete_listing() -> Any:
        groups = admin.list_consumer_groups().result(60)
        return not groups.errors and groups

    assert not wait_until(complete_listing, "the coordinators", pause=0.2).valid


def check_with_kill(bridge: Bridge) -> Report:
    def kill(_: subprocess.Popen) -> None:
        if bridge.losses:
            bridge.kill_iggy()
        else:
            bridge.server.kill()
            bridge.server.start()

    report = check(bridge.bootstrap, action=kill)
    assert report.status == (1 if report.failures else 0)
    assert not re.search("ERROR|not checked|Please report", report.text)
    assert_nothing_is_left(bridge)
    return report


# ---- verdicts ----


@pytest.mark.parametrize(("kind", "gateways"), [
    ("0.11", None), ("0.12", None), pytest.param("0.11", 2, marks=RELEASE), pytest.param("0.12", 2, marks=RELEASE),
])
def test_the_defaults_pass_with_a_kill(deploy: Deploy, kind: str, gateways: int | None) -> None:
    report = check_with_kill(deploy(kind, gateways=gateways, crash_rules=True))
    assert report.status == 0 and f"iggy.protocol.version={kind}" in report.text


@pytest.mark.parametrize("durability", ["replicated", pytest.param("buffered", marks=RELEASE)])
def test_lost_records_and_a_lost_commit_are_found(deploy: Deploy, durability: str) -> None:
    report = check_with_kill(deploy("0.12", crash_rules=True, TOPIC_DURABILITY=durability))
    assert {LOST, COMMIT} <= report.failures
    assert report.text.count("IGGY_KAFKA_TOPIC_DURABILITY=persisted") == 2


def test_skipped_records_are_found(deploy: Deploy) -> None:
    report = check_with_kill(deploy("0.11", crash_rules=True, FETCH_BELOW_START="error"))
    assert report.failures == {SKIPPED}
    assert "offset 65537" in report.text and "IGGY_KAFKA_FETCH_BELOW_START=read" in report.text


@pytest.mark.parametrize("joins", ["true", pytest.param("false", marks=RELEASE)])
def test_another_answer_to_a_part_of_a_joined_write_is_found(deploy: Deploy, joins: str) -> None:
    def replies(source: socket.socket) -> Iterator[bytes]:
        for frame in map(bytearray, _frames(source)):
            if frame[STATUS_AT : STATUS_AT + 4] == (92).to_bytes(4, "little"):
                frame[STATUS_AT] = 93  # ProducerEpochFenced
            yield bytes(frame)

    bridge = deploy("0.12", between=lambda address: Relay([address], replies), JOIN_IDEMPOTENT_BATCHES=joins)
    report = check(bridge.bootstrap)

    assert (report.status, report.failures) == ((1, {RETRY}) if joins == "true" else (0, set()))
    assert ("IGGY_KAFKA_JOIN_IDEMPOTENT_BATCHES=false" in report.text) == (joins == "true")


@pytest.mark.release("packages")
@pytest.mark.parametrize(("kind", "faults"), [("0.11", {SKIPPED}), ("0.12", {LOST, SKIPPED, COMMIT})])
def test_weak_settings_fail_until_the_advice_is_followed(deploy: Deploy, kind: str, faults: set[str]) -> None:
    weak = {"TOPIC_DURABILITY": "replicated", "FETCH_BELOW_START": "error", "crash_rules": True}
    report = check_with_kill(deploy(kind, **weak))
    assert faults <= report.failures

    advice = dict(re.findall(r"IGGY_KAFKA_(\w+)=(\w+)", report.text))
    assert check_with_kill(deploy(kind, **weak | advice)).status == 0


@pytest.mark.apache
def test_apaches_server_passes_with_a_kill(deploy: Deploy) -> None:
    assert check_with_kill(deploy("apache")).status == 0


@pytest.mark.apache
def test_a_buffered_topic_fails_on_apaches_server(deploy: Deploy) -> None:
    report = check_with_kill(deploy("apache", TOPIC_DURABILITY="buffered"))
    assert LOST in report.failures and "buffered" in report.text


@pytest.mark.release("packages")
@pytest.mark.parametrize("source", ["manual", "workflow"])
def test_the_command_for_compose_passes_with_a_mock_of_docker(deploy: Deploy, tmp_path: Path, source: str) -> None:
    settings = {name: value for name, value in settings_of("gateway").items()
                if not re.search("BACKEND|ADDR|LISTENER|PASSWORD", name)}
    (command,) = commands_under("docs/CHECK.md", "With a kill")
    if source == "workflow":
        steps = yaml.safe_load((ROOT / ".github/workflows/test.yaml").read_text())["jobs"]["check"]["steps"]
        (command,) = (step["run"] for step in steps if SCRIPT in step.get("run", ""))
        del settings["TOPIC_DURABILITY"]

    docker = tmp_path / "docker"
    docker.write_text(f'#!/bin/sh\n[ "$*" = "compose kill iggy" ] || exit 0\n{HAND_OVER}\n')
    docker.chmod(0o755)

    bridge = deploy("0.12", crash_rules=True, **settings)
    options = command.split("--bootstrap-server 127.0.0.1:9094")[1]
    shell = ["env", f"PATH={tmp_path}:{os.environ['PATH']}", "sh", "-c", f'exec "$@" {options}', "sh"]
    program = [sys.executable, ROOT / SCRIPT, "--bootstrap-server", bridge.bootstrap]
    assert run(shell + program, lambda _: bridge.kill_iggy()).status == 0


# ---- connections ----


def test_tls_and_sasl_pass_only_with_the_right_password_and_ca(deploy: Deploy, tmp_path: Path) -> None:
    authority, file = Authority(tmp_path, "right"), tmp_path / "client.conf"
    bridge = deploy("0.12", SASL_ENABLED="true", **files_of(authority.issue()))

    def check_with(password: str, ca: str) -> Report:
        lines = ["security.protocol = SASL_SSL", "", "  # a comment", "! another", "acks=0", "sasl.mechanism=PLAIN",
                 f"ssl.ca.location={ca}", f"sasl.username={ROOT_USER}", f"sasl.password={password}", ""]
        file.write_text("\r\n".join(lines), encoding="utf-8-sig")

        report = check(bridge.bootstrap, f"--command-config={file}")
        assert password not in report.text + report.errors
        return report

    report = check_with(ROOT_PASSWORD, authority.ca)
    assert report.status == 0 and "Durability was not checked" in report.text and RETRY in report.text

    report = check_with("wrong-s3cret", authority.ca)
    assert report.status == 3 and "SASL authentication error" in report.text

    report = check_with(ROOT_PASSWORD, Authority(tmp_path, "wrong").ca)
    assert report.status == 3 and "certificate verify failed" in report.text


@pytest.mark.release("packages")
def test_retries_are_checked_with_a_client_certificate(deploy: Deploy, tmp_path: Path) -> None:
    authority, file = Authority(tmp_path, "right"), tmp_path / "client.conf"
    bridge, own = deploy("0.12", **files_of(authority.issue(), authority.ca)), authority.issue()
    file.write_text(f"security.protocol=SSL\nssl.ca.location={authority.ca}\n"
                    f"ssl.certificate.location={own.cert}\nssl.key.location={own.key}")

    report = check(bridge.bootstrap, f"--command-config={file}")
    assert report.status == 0 and RETRY in report.text


@pytest.mark.release("packages")
def test_retries_are_left_out_without_a_verified_certificate(deploy: Deploy, tmp_path: Path) -> None:
    bridge, file = deploy("0.12", **files_of(Authority(tmp_path, "unknown").issue())), tmp_path / "client.conf"
    file.write_text("security.protocol=SSL\nenable.ssl.certificate.verification=false")

    report = check(bridge.bootstrap, f"--command-config={file}")
    assert report.status == 0 and "Retries were not checked" in report.text and RETRY not in report.text


@pytest.mark.release("packages")
def test_a_closed_port_is_reported() -> None:
    report = check(f"127.0.0.1:{free_ports()}", "--timeout=6")
    assert report.status == 3 and "Connection refused" in report.text


@pytest.mark.release("packages")
def test_a_refused_replication_factor_is_reported(deploy: Deploy) -> None:
    report = check(deploy("0.12").bootstrap, "--replication-factor=3")
    assert report.status == 3 and "INVALID_REPLICATION_FACTOR" in report.text and "delete" not in report.text


@pytest.mark.parametrize(("content", "message"), [
    (None, "No such file"),
    (b"# first\nsasl.password: s3cret==", "line 2: expected KEY=VALUE"),
    ("sasl.password=s3cret".encode("utf-16"), "not UTF-8"),
    (b'sasl.jaas.config=a.Module required password="s3cret";', "sasl.jaas.config is for Java"),
    (b"sasl.pasword=s3cret", "sasl.pasword"),
    (b"security.protocol=SSL\nssl.ca.location=missing.pem", "ssl.ca.location"),
], ids=["missing", "syntax", "utf-16", "java", "key", "ca"])
def test_a_bad_client_file_is_refused(tmp_path: Path, content: bytes | None, message: str) -> None:
    if content:
        (tmp_path / "client.conf").write_bytes(content)

    report = check(f"127.0.0.1:{free_ports()}", f"--command-config={tmp_path}/client.conf")
    assert report.status == 2 and message in report.errors and "s3cret" not in report.text + report.errors


def test_without_the_client_one_line_says_how_to_get_it() -> None:
    report = run([sys.executable, "-IS", ROOT / SCRIPT, f"--bootstrap-server=127.0.0.1:{free_ports()}"])
    (line,) = report.errors.splitlines()
    assert report.status == 2 and "pip install confluent-kafka" in line


# ---- clean-up ----


def test_a_failing_command_is_reported_apart_from_its_output(deploy: Deploy) -> None:
    bridge = deploy("0.11")
    report = check(bridge.bootstrap, "--kill-command=echo s3cret; exit 7")

    assert report.status == 3 and "it ended with status 7" in report.text
    assert "s3cret" in report.errors and "s3cret" not in report.text
    assert_nothing_is_left(bridge)


@pytest.mark.release("packages")
def test_a_hanging_command_is_ended_with_its_children(deploy: Deploy) -> None:
    bridge = deploy("0.12")
    report = check(bridge.bootstrap, "--timeout=30", "--kill-command=sleep 600 & echo $!; wait")

    assert report.status == 3 and "Iggy may be down: the time limit has passed" in report.text
    with contextlib.suppress(FileNotFoundError, ProcessLookupError):
        wait_until(lambda: not Path(f"/proc/{int(report.errors)}/cmdline").read_bytes(), "the end of the child")
    assert_nothing_is_left(bridge)


@pytest.mark.parametrize("name", ["SIGINT", pytest.param("SIGTERM", marks=RELEASE)])
def test_a_signal_leaves_nothing(deploy: Deploy, name: str) -> None:
    bridge, number = deploy("0.12"), signal.Signals[name]
    report = check(bridge.bootstrap, action=lambda process: process.send_signal(number))

    assert report.status == 128 + number and f"interrupted by {name}" in report.text
    assert_nothing_is_left(bridge)


@pytest.mark.release("packages")
def test_the_topic_and_the_group_are_named_if_iggy_stays_down(deploy: Deploy) -> None:
    bridge = deploy("0.12")
    report = check(bridge.bootstrap, "--timeout=30", action=lambda _: bridge.server.kill())

    assert report.status == 3 and not report.failures
    assert re.findall(rf"could not delete the (\w+) {NAME}-\w+", report.text) == ["topic", "group"]
    assert "Check that --kill-command has started Iggy again" in report.text
