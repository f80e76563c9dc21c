"""Questions to each node of Apache's server, without the gateway and without an SDK that would redirect."""

import contextlib
import struct
import time

from tests.support.server import ROOT_PASSWORD, ROOT_USER
from tests.support.wire import Connection, Refusal, Silence, long_text, to_partition

GET_CLUSTER_METADATA, LEADER = 12, 0
PROBE = b"probe"  # no numbered record, and readers of the cluster log skip it


def answers(server, question):
    """{node: question(connection)} of the nodes that answer."""
    found = {}
    for node in server.running():
        with (
            contextlib.suppress(OSError, Refusal, Silence),
            contextlib.closing(Connection(server.addresses[node], ca=server.ca)) as connection,
        ):
            connection.login(ROOT_USER, ROOT_PASSWORD)
            found[node] = question(connection)
    return found


def leaders(server):
    """{node: the node that it takes for the metadata leader, or None}"""

    def leader(connection):
        body = connection.read(GET_CLUSTER_METADATA)
        at = long_text(body, 0)[1] + 4  # after the cluster's name and the number of nodes
        while at < len(body):
            _name, at = long_text(body, at)
            host, at = long_text(body, at)
            port, role = struct.unpack_from("<H6xB", body, at)
            if role == LEADER:
                return server.addresses.index(f"{host}:{port}")
            at += 10
        return None

    return answers(server, leader)


def primaries(server, topic, partition, stream="kafka"):
    """The nodes that accept a message for this partition."""
    probe = [(0, time.time_ns() // 1000, PROBE, b"")]
    to = to_partition(partition)
    return list(answers(server, lambda connection: connection.send_messages(stream, topic, to, probe)))


def read(connection, stream, topic, partition):
    """{offset: payload} of one node's copy."""
    found = {}
    while True:
        offset = max(found, default=-1) + 1
        *_, messages = connection.poll(stream, topic, partition, value=offset, count=2000)
        if not messages:
            return found
        found |= {message["offset"]: message["payload"] for message in messages}


def copies(server, topic, partitions):
    """For each node that answers: a list with {offset: payload} of each partition."""
    return list(answers(server, lambda iggy: [read(iggy, "kafka", topic, one) for one in partitions]).values())
