"""With the partitioner that docs/MIGRATING.md names, the examples for Iggy's SDK keep a library's keys in place."""

import contextlib
import re
import subprocess

import pytest

from tests import ROOT
from tests.support import clients
from tests.support.peers import HOME
from tests.support.records import Record
from tests.support.server import ROOT_PASSWORD

pytestmark = pytest.mark.needs("iggy_python", "iggy_rust")

KEYS = [f"customer-{number}" + "é" * (number % 4) for number in range(120)]
PARTITIONS = 6  # with a power of two, the top bit of a hash would not matter
EXAMPLES = {
    "python": [f"{HOME}/iggy-py-0.11/bin/python", ROOT / "contrib/iggy-sdk/producer.py"],
    "rust": [f"{HOME}/bin/kafka-records", "produce"],
}

# Each driver, and the name of its library in the manual's table.
LIBRARIES = {
    "java-4.4": "Java's kafka-clients",
    "kafka-python": "kafka-python",
    "aiokafka": "aiokafka",
    "kafkajs": "KafkaJS 2",
    "franz-go": "franz-go",
    "librdkafka-current": "librdkafka",
    "confluent-kafka-python": "Python's confluent-kafka",
    "confluent-kafka-javascript": "@confluentinc/kafka-javascript with its callback API",
    "rust-rdkafka": "Rust's rdkafka",
    "sarama": "sarama",
    "segmentio-kafka-go": "kafka-go with the balancer `Hash`",
    "platformatic-kafka": "@platformatic/kafka",
}
ONE_FOR_EACH_PARTITIONER = ("java-4.4", "librdkafka-current", "sarama", "platformatic-kafka")


def partitioner_of(library):
    rows = re.findall(r"^\| ([^|]+) \| `(\w+)` \|", (ROOT / "docs/MIGRATING.md").read_text(), re.M)
    (partitioner,) = (name for libraries, name in rows if library in libraries.split(", "))
    return partitioner


@pytest.mark.parametrize(
    "client", [pytest.param(name, marks=[] if name in ONE_FOR_EACH_PARTITIONER else [pytest.mark.release]) for name in LIBRARIES]
)
def test_each_key_stays_in_its_partition(client, deploy, tmp_path):
    broker = deploy("embedded", iggy=True)
    with contextlib.closing(clients.start(client, broker.bootstrap, tmp_path)) as library:
        library.create("payments", PARTITIONS)
        library.produce("payments", [Record(-1, key.encode(), b"library") for key in KEYS])

    url = f"iggy://iggy:{ROOT_PASSWORD}@{broker.iggy_server.iggy_address}"
    for language, program in EXAMPLES.items():
        lines = "".join(f"{key}:{language}\n" for key in KEYS)
        command = [*program, url, "payments", partitioner_of(LIBRARIES[client])]
        subprocess.run(command, input=lines, text=True, timeout=120, check=True)

    placed = {writer: {} for writer in ("library", *EXAMPLES)}
    kcat = ["kcat", "-b", broker.bootstrap, "-C", "-t", "payments", "-e", "-q", "-f", "%s %k %p\n"]
    for line in subprocess.check_output(kcat, text=True, timeout=120).splitlines():
        writer, key, partition = line.split()
        placed[writer][key] = partition

    assert set(placed["library"]) == set(KEYS)
    assert placed["python"] == placed["library"]
    assert placed["rust"] == placed["library"]
