"""Questions to each node of Apache's server, without the gateway and without an SDK that would redirect."""

import contextlib
import time

from tests.support.wire import Client, Refusal, Session, Silence, to_partition

SECONDS = 5  # for a reply
PROBE = b"probe"  # no numbered record, and readers of the cluster log skip it


def answers(server, question, kind=Session):
    """{node: question(connection)} of the nodes that answer. kind: Client for polls, which with protocol 0.12
    only a partition's primary serves."""
    found = {}
    for node in server.running():
        with contextlib.suppress(OSError, Refusal, Silence), kind(server.addresses[node], SECONDS, server.ca) as connection:
            found[node] = question(connection)
    return found


def leaders(server):
    """{node: the node that it takes for the metadata leader, or None}"""

    def leader(connection):
        return next((server.addresses.index(one.address) for one in connection.nodes() if one.is_leader), None)

    return answers(server, leader)


def primaries(server, topic, partition, stream="kafka"):
    """The nodes that accept a message for this partition."""
    probe = [(0, time.time_ns() // 1000, PROBE, b"")]
    to = to_partition(partition)
    return list(answers(server, lambda connection: connection.send_messages(stream, topic, to, probe)))


def read(connection, stream, topic, partition):
    """{offset: payload} of one node's copy, or with protocol 0.12 of the primary's."""
    found = {}
    while True:
        offset = max(found, default=-1) + 1
        *_, messages = connection.poll(stream, topic, partition, value=offset, count=2000)
        if not messages:
            return found
        found |= {message["offset"]: message["payload"] for message in messages}


def copies(server, topic, partitions):
    """For each node that answers: a list with {offset: payload} of each partition."""
    return list(answers(server, lambda iggy: [read(iggy, "kafka", topic, one) for one in partitions], Client).values())
