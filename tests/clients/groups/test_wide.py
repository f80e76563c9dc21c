"""Consumers of thousands of topics, which they choose by a pattern, as sinks of a database's change streams do."""

import os
import subprocess

import confluent_kafka as ck
import pytest

from tests import TESTS
from tests.support import clients
from tests.support.deployment import deployment
from tests.support.kwire import Conn

pytestmark = pytest.mark.alone

TOPICS = [f"shop.{'inventory.' * 11}{number:04}" for number in range(5000)]  # names so long that the assignment of one member has 600 KB
PATTERN = "^shop\\..*"
ENDS = [TOPICS[0], TOPICS[-1]]  # each has one record, with the topic's name


def create_topics(bootstrap):
    """A busy disk needs longer than the 30 s that one request may take. Topics that were not created in time have error 7."""
    conn, left = Conn(bootstrap, timeout=120), TOPICS
    while left:
        answer = conn.rq("CreateTopics", 5, {"topics": [{"name": name, "n": 1, "rf": 1} for name in left], "timeout": 30_000})
        assert {topic["err"] for topic in answer["topics"]} <= {0, 7, 36}
        left = [topic["name"] for topic in answer["topics"] if topic["err"] == 7]
    conn.close()


@pytest.fixture(scope="module")
def server():
    with deployment("embedded", GROUP_INITIAL_REBALANCE_DELAY_MS=0) as server:
        create_topics(server.bootstrap)
        producer = ck.Producer({"bootstrap.servers": server.bootstrap})
        for name in ENDS:
            producer.produce(name, name)
        assert producer.flush(60) == 0
        yield server


def librdkafka(bootstrap, _):
    consumer = ck.Consumer({"bootstrap.servers": bootstrap, "group.id": "librdkafka", "auto.offset.reset": "earliest"})
    consumer.subscribe([PATTERN])
    found = [consumer.poll(180).value().decode() for _ in ENDS]  # with so many partitions it may begin to read some of them a minute later than others
    consumer.close()
    return found


def franz_go(bootstrap, logs):
    franz = clients.start("franz-go", bootstrap, logs)
    franz.join("franz-go", PATTERN)
    _, records = franz.poll(len(ENDS), 60_000)
    franz.leave()
    franz.close()
    return [record.value.decode() for record in records]


def java(bootstrap, _):
    """The console consumer. Its JoinGroup has all names twice: for the range assignor and for the cooperative one."""
    options = ["--bootstrap-server", bootstrap, "--include", PATTERN, "--group", "java", "--from-beginning", "--max-messages", str(len(ENDS))]
    tool = [os.path.join(TESTS, "peers", "kafka-tool.sh"), "kafka-console-consumer"]
    return subprocess.run([*tool, *options], stdout=subprocess.PIPE, text=True, timeout=120, check=True).stdout.split()


# For so many topics the Java client uses 8 s of CPU time, and librdkafka 80 s.
@pytest.mark.parametrize("consume", [franz_go, *(pytest.param(one, marks=pytest.mark.release) for one in (librdkafka, java))])
def test_a_client_reads_thousands_of_topics_by_a_pattern(consume, server, tmp_path):
    assert sorted(consume(server.bootstrap, str(tmp_path))) == ENDS
