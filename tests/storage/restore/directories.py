"""Two states of a broker, which differ in topics, records and commits, as librdkafka sees them."""

import os

from confluent_kafka import TopicPartition

from tests.operations.commands.inspection import consumer_of, read_topics
from tests.storage.durability.load import PATIENCE_S
from tests.support.deployment import deployment

SAVED = ({"t": [b"first"], "gone": [b"only in the backup"]}, 1)
LATEST = ({"t": [b"first", b"second", b"third"], "later": [b"not in the backup"]}, 3)
EMPTY = ({}, None)


def server_on(data, **settings):
    return deployment("embedded", data=str(data), AUTO_CREATE_TOPICS="false", **settings)


def seen_on(server):
    """({topic: values}, the commit of the group g in t)"""
    with consumer_of(server) as consumer:
        topics = list(consumer.list_topics(timeout=PATIENCE_S).topics)
        if not topics:
            return EMPTY

        (commit,) = consumer.committed([TopicPartition("t", 0)], PATIENCE_S)
        found = read_topics(consumer, topics)
    assert " error " not in server.log()
    return {topic: [value for _, value in records.values()] for topic, (records, _) in found.items()}, commit.offset


def served(data, wrapper=()):
    with server_on(data).start(wrapper) as server:
        return seen_on(server)


def kept_in(data):
    return sorted(data.glob("replaced-*"))


def contents(folder):
    """{relative path: bytes} of the files that a restore must keep."""
    return {path.relative_to(folder): path.read_bytes() for path in folder.rglob("*") if path.is_file() and path.name != "lock"}


def give(folder, user):
    for path in folder, *folder.rglob("*"):
        os.chown(path, user, user)


def owners(folder):
    return {(path.stat().st_uid, path.stat().st_gid) for path in (folder, *folder.rglob("*")) if path.name != "lost+found"}


def as_user(user):
    """A wrapper. The user may read the test's directories and the program."""
    reading = ["--inh-caps=+dac_read_search", "--ambient-caps=+dac_read_search"]
    return ["setpriv", f"--reuid={user}", f"--regid={user}", "--clear-groups", *reading]
