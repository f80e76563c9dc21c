"""What a client and an operator see of one gateway. The topic is always TOPIC, and the results can be errors."""

import types

import pytest

from tests.support.application import PATIENCE, read_log
from tests.support.asks import connect, try_commit
from tests.support.kwire import batch, mktopic, perr
from tests.support.metrics import metrics
from tests.support.network import on
from tests.support.server import ready
from tests.support.wait import wait_until

TOPIC = "orders"
HOUR_MS = 3_600_000
HTTP = {"HTTP_ADDR": "0.0.0.0:0"}  # for readiness() and gauge() of a gateway on a test host

SINGLE_SERVERS = ["0.11", "0.12", pytest.param("apache", marks=pytest.mark.apache)]
CLUSTERS = ["cluster", pytest.param("apache-cluster", marks=[pytest.mark.apache, pytest.mark.alone])]


def eventually(condition, what):
    __tracebackhide__ = True
    return wait_until(condition, what, PATIENCE, pause=0.2)


def create(gateway, partitions=1):
    with connect(gateway) as conn:
        assert mktopic(conn, TOPIC, partitions) == 0


def send_batch(conn, value, partition=0, timeout=HOUR_MS, topic=TOPIC, **fields):
    """Does not wait for the response."""
    parts = [{"p": partition, "rec": batch([(None, value)], **fields)}]
    conn.send("Produce", 7, {"txid": None, "acks": -1, "timeout": timeout, "topics": [{"name": topic, "parts": parts}]})


def write_error(gateway, value, partition=0, timeout=30_000, **fields):
    with connect(gateway) as conn:
        send_batch(conn, value, partition, timeout, **fields)
        return perr(conn.recv())["err"]


def write_with_retries(gateway, value, partition=0, **fields):
    eventually(lambda: write_error(gateway, value, partition, **fields) == 0, f"a write to partition {partition}")


def commit_error(gateway, group, offset):
    with connect(gateway) as conn:
        return try_commit(conn, group, TOPIC, offset)["err"]


def commit_at_coordinator(gateways, group, offset):
    def is_committed():
        owner = gateways.owner(group)
        return owner > 0 and commit_error(gateways[owner], group, offset) == 0

    eventually(is_committed, f"a commit of {group}")


def values(gateway, partition=0):
    return [value for _, value in read_log(gateway.bootstrap, TOPIC, partition)]


def metadata(gateway):
    with connect(gateway) as conn:
        return conn.rq("Metadata", 12, {"topics": [{"name": TOPIC}]})


def brokers(gateway):
    return {one["id"] for one in metadata(gateway)["brokers"]}


def leaders(gateway):
    """A node id for each partition."""
    return [one["leader"] for one in metadata(gateway)["topics"][0]["parts"]]


def _loopback(gateway):
    """Only there a gateway gives details without a login."""
    return gateway.http_address.replace(gateway.ip, "127.0.0.1")


def readiness(gateway):
    """(status, text), as the gateway's own host gets them."""
    with on(gateway.host):
        return ready(_loopback(gateway))


def gauge(gateway, name):
    """The values by their labels."""
    with on(gateway.host):
        return metrics(types.SimpleNamespace(http_address=_loopback(gateway))).get(name, {})


def nodes_up(gateway):
    """{address: 0 or 1}"""
    return {dict(labels)["address"]: value for labels, value in gauge(gateway, "iggy_node_up").items()}
