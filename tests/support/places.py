"""Where a suite of client programs runs: with the settings of ./run, on the embedded log with logins, on one or three gateways in front of tests/peers/iggy/standin, or on any Kafka server (BOOTSTRAP=HOST:PORT)."""

import contextlib
import os

import pytest

from tests.support.deployment import deployment
from tests.support.permissions import MANAGE_TOPICS, PASSWORD, Root
from tests.support.server import free_ports

GIVEN = os.environ.get("BOOTSTRAP")
RUN_SETTINGS = {"AUTO_CREATE_TOPICS": "true"}  # all that ./run sets, beside ports and the root password


def places(name):
    """All places, for a test that ./test --all runs in the place `name`, and ./test --release in the other ones. So --all has tests of Streams and Connect on
    both backends, and each test once."""
    return ["given"] if GIVEN else [pytest.param(one, marks=[] if one == name else [pytest.mark.release, pytest.mark.alone]) for one in ("run", "embedded", "bridge", "gateways")]


class Place:
    """restart() ends each gateway in turn and starts it again; a server that was given goes on. client: settings with which a Java client connects. On the embedded
    log it logs in, and has only the permission that the documents name for Streams and Connect."""

    def __init__(self, name, bootstrap, gateways=(), client=None):
        self.name, self.bootstrap, self.gateways = name, bootstrap, gateways
        self.client = client or {"bootstrap.servers": bootstrap}

    def restart(self):
        for gateway in self.gateways:
            assert gateway.stop() == 0
            gateway.start()


def scram_login(user, password):
    """The settings with which a Java client logs in."""
    module = "org.apache.kafka.common.security.scram.ScramLoginModule"
    login = f'{module} required username="{user}" password="{password}";'
    return {"security.protocol": "SASL_PLAINTEXT", "sasl.mechanism": "SCRAM-SHA-256", "sasl.jaas.config": login}


@contextlib.contextmanager
def place(name, folder, keeps_members=False):
    """keeps_members: a single gateway has CLUSTER=on, as the manual requires for Connect."""
    settings = {"GROUP_INITIAL_REBALANCE_DELAY_MS": 0, "AUTO_CREATE_TOPICS": "false"}
    if name == "given":
        yield Place(name, GIVEN)
    elif name == "run":
        with deployment("embedded", folder, iggy=True, **RUN_SETTINGS) as server:
            yield Place(name, server.bootstrap, server.brokers)
    elif name == "embedded":
        port = free_ports()
        listeners = f"PLAINTEXT://127.0.0.1:{port},SASL_PLAINTEXT://127.0.0.1:{port + 1}"
        with deployment("embedded", folder, iggy=True, LISTENERS=listeners, **settings) as server:
            Root(server.iggy_address).create("worker", MANAGE_TOPICS)
            sasl = scram_login("worker", PASSWORD)
            yield Place(name, f"127.0.0.1:{port}", server.brokers, {"bootstrap.servers": f"127.0.0.1:{port + 1}"} | sasl)
    else:
        gateways = 3 if name == "gateways" else 1 if keeps_members else None
        with deployment("cluster", folder, gateways=gateways, ACCEPT_COMPACT="true", **settings) as running:
            yield Place(name, running.balancer() if name == "gateways" else running.bootstrap, running.brokers)
