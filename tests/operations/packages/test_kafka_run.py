"""The image's script for Kafka's variables, without a container. ../systems runs it under Testcontainers."""

import os
import re
import subprocess
from pathlib import Path

import pytest

from tests import ROOT
from tests.support.builds import binary
from tests.support.compose import IMAGE
from tests.support.server import Server, ready
from tests.support.wait import wait_until

SCRIPT = ROOT / "packaging/image/kafka-run"
LISTENERS = {
    "KAFKA_LISTENERS": "PLAINTEXT://127.0.0.1:0, TC-0://127.0.0.1:0,quorum://127.0.0.1:0",
    "KAFKA_LISTENER_SECURITY_PROTOCOL_MAP": "TC-0:PLAINTEXT,PLAINTEXT:PLAINTEXT,QUORUM:PLAINTEXT",
    "KAFKA_CONTROLLER_LISTENER_NAMES": "QUORUM",
}


def path():
    return f"{Path(binary()).parent}:{os.environ['PATH']}"


def check(**variables):
    """The script's run with --check-config, and with the image's own variables."""
    given = {f"IGGY_KAFKA_{name}": value for name, value in IMAGE.items()} | variables
    given["IGGY_KAFKA_HTTP_ADDR"] = "off"  # another server may have the default port
    return subprocess.run([SCRIPT, "--check-config"], env=given | {"PATH": path()}, capture_output=True, text=True, timeout=60, check=False)


def settings(**variables):
    done = check(**variables)
    assert done.returncode == 0, done.stderr
    return dict(re.findall(r"^IGGY_KAFKA_(\w+)=(\S*)", done.stdout, re.M))


@pytest.mark.parametrize(
    ("variables", "wanted"),
    [
        ({}, {"BIND_ADDR": "0.0.0.0:9092", "ADVERTISED_HOST": "localhost", "LISTENERS": None, "AUTO_CREATE_TOPICS": "true"}),
        ({"IGGY_KAFKA_BIND_ADDR": "0.0.0.0:1234", "IGGY_KAFKA_SASL_ENABLED": "true"}, {"BIND_ADDR": "0.0.0.0:1234", "LISTENERS": None}),
        ({"KAFKA_ADVERTISED_LISTENERS": "PLAINTEXT://kafka:1234,CONTROLLER://kafka:1235"}, {"LISTENERS": "PLAINTEXT://0.0.0.0:1234"}),
        ({"KAFKA_AUTO_CREATE_TOPICS_ENABLE": "false", "CLUSTER_ID": "shop"}, {"AUTO_CREATE_TOPICS": "false", "CLUSTER_ID": "shop"}),
        ({"KAFKA_LOG_RETENTION_HOURS": "2", "KAFKA_LOG_RETENTION_MINUTES": "3"}, {"RETENTION_MS": "3min"}),
        ({"KAFKA_LOG_RETENTION_HOURS": "-1", "KAFKA_NUM_PARTITIONS": ""}, {"RETENTION_MS": "-1", "DEFAULT_PARTITIONS": "1"}),
        ({"KAFKA_NUM_PARTITIONS": "3", "IGGY_KAFKA_DEFAULT_PARTITIONS": "5"}, {"DEFAULT_PARTITIONS": "5"}),
        ({"KAFKA_LOG_FLUSH_INTERVAL_MESSAGES": str(2**63 - 1)}, {"FSYNC": "never"}),
        ({"KAFKA_LOG_FLUSH_INTERVAL_MESSAGES": "1000"}, {"FSYNC": "acks"}),
        (
            {"KAFKA_MESSAGE_MAX_BYTES": "5000000", "KAFKA_LOG_CLEANUP_POLICY": "compact,delete"},
            {"TOPIC_DEFAULTS": "log.cleanup.policy=[compact,delete],message.max.bytes=5000000"},
        ),
    ],
)
def test_variables_become_settings(variables, wanted):
    found = settings(**variables)
    assert {name: found.get(name) for name in wanted} == wanted


def test_other_variables_are_named_without_their_values():
    done = check(KAFKA_SSL_KEY_PASSWORD="a-secret", KAFKA_LOG_DIRS="/a-secret", KAFKA_NODE_ID="4")
    assert "these variables have no effect: KAFKA_LOG_DIRS KAFKA_SSL_KEY_PASSWORD\n" in done.stderr
    assert "a-secret" not in done.stdout + done.stderr and "KAFKA_NODE_ID" not in done.stderr


@pytest.mark.parametrize(
    ("variables", "message"),
    [
        ({"KAFKA_LISTENERS": "CONTROLLER://:9093"}, "has only controllers"),
        ({"KAFKA_PROCESS_ROLES": "controller"}, "has no broker"),
        ({"KAFKA_CONTROLLER_QUORUM_VOTERS": "1@a:9093,2@b:9093"}, "this server is one broker"),
        ({"KAFKA_LISTENER_NAME_OUTSIDE_SSL_CLIENT_AUTH": "REQUIRED"}, "needs IGGY_KAFKA_TLS_CLIENT_CA_FILE"),
        ({"KAFKA_NUM_PARTITIONS": "$(exit 0)"}, "DEFAULT_PARTITIONS"),
    ],
)
def test_a_wrong_value_stops_the_start(variables, message):
    done = check(**variables)
    assert done.returncode == 2 and message in done.stderr


@pytest.mark.root
def test_the_line_for_testcontainers_follows_the_listeners_and_no_controller_is_open(network, tmp_path):
    wrapper = ["env", f"PATH={path()}", *map("=".join, LISTENERS.items()), "sh", "-c", f'exec "{SCRIPT}" >&2']
    with Server(str(tmp_path), HTTP_ADDR=None, BIND_ADDR=None, AUTO_CREATE_TOPICS=None).spawn(wrapper) as server:
        wait_until(lambda: server.lines("Transitioning from RECOVERY to RUNNING"), server.log)
        assert ready(server.http_address)[0] == 200

        wait_until(lambda: {"PLAINTEXT", "TC-0"} <= set(server.listeners()), server.log)  # it logs them after it is ready
        listeners = server.listeners()
        assert set(listeners) == {"PLAINTEXT", "TC-0"}

        subprocess.run(["kcat", "-b", listeners["TC-0"], "-P", "-t", "orders"], input=b"tea", check=True)
        assert subprocess.check_output(["kcat", "-b", listeners["PLAINTEXT"], "-C", "-t", "orders", "-eq"]) == b"tea\n"
