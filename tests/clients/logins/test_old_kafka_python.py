"""kafka-python 2.0.2, the version of Debian 12, logs in with SaslHandshake v0."""

import os
import subprocess
import sys
from pathlib import Path

from bridge import Bridge
from server import ROOT_PASSWORD, ROOT_USER, Server
from steady import HOME

SETTINGS = {"SASL_ENABLED": "true", "GROUP_INITIAL_REBALANCE_DELAY_MS": 0}


def expect_round_trip(server, mechanism):
    program = Path(__file__).with_name("old_kafka_python.py")
    command = [sys.executable, program, server.bootstrap, mechanism, ROOT_USER, ROOT_PASSWORD]
    environment = os.environ | {"PYTHONPATH": f"{HOME}/kafka-python-2.0.2"}
    done = subprocess.run(command, env=environment, capture_output=True, text=True, timeout=180, check=False)
    assert done.stdout == "2.0.2 hello 1\n", done.stderr


def test_it_logs_in_to_the_embedded_log():
    with Server(iggy=True, **SETTINGS) as server:
        for mechanism in "PLAIN", "SCRAM-SHA-256", "SCRAM-SHA-512":
            expect_round_trip(server, mechanism)


def test_it_logs_in_to_the_bridge():
    with Bridge("0.12", **SETTINGS) as both:
        expect_round_trip(both.gateway, "PLAIN")
