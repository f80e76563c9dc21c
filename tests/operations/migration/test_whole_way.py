"""From Apache Kafka to Iggy's SDK, with the commands of docs/MIGRATING.md and the programs that it names."""

import collections
import re
import subprocess
from pathlib import Path

import pytest

from tests import ROOT, TESTS
from tests.support.builds import binary
from tests.support.manual import blocks
from tests.support.peers import HOME
from tests.support.server import ROOT_PASSWORD, environment

pytestmark = [pytest.mark.slow, pytest.mark.needs("kafka", "iggy_python", "iggy_rust")]

COMMANDS = "".join(content for _, language, content in blocks("docs/MIGRATING.md") if language == "sh").splitlines()
KEYS = [f"customer-{number}" + "é" * (number % 4) for number in range(1000)]


def command_with(*words):
    return next(line for line in COMMANDS if all(word in line for word in words))


class Shell:
    """Runs lines of the manual with the addresses, the names and the SDK of one test."""

    def __init__(self, folder, kafka, target, partitioner, language):
        self.folder, self.topic, self.group = folder, f"payments-{partitioner}-{language}", f"books-{partitioner}-{language}"
        self.words = {
            "127.0.0.1:9092": kafka.bootstrap,
            "127.0.0.1:9094": target.bootstrap,
            "iggy@127.0.0.1:8090": f"{ROOT_PASSWORD}@{target.iggy_server.iggy_address}",
            "payments": self.topic,
            "books": self.group,
            "librdkafka": partitioner,
            "iggy-gateway-kafka import": f"{binary()} import --topics {self.topic} --groups {self.group}",
            "iggy-gateway-kafka groups": f"{binary()} groups",
        }
        for program, verb in ("producer", "produce"), ("consumer", "consume"):
            python = f"{HOME}/iggy-py-0.11/bin/python {ROOT}/contrib/iggy-sdk/{program}.py"
            self.words[f"python3 contrib/iggy-sdk/{program}.py"] = python if language == "python" else f"{HOME}/bin/kafka-records {verb}"

    def run(self, line, lines=()):
        line = re.sub("|".join(map(re.escape, self.words)), lambda found: self.words[found[0]], line)
        text = "".join(f"{one}\n" for one in lines)
        return subprocess.run(["bash", "-o", "pipefail", "-c", line], cwd=self.folder, input=text, stdout=subprocess.PIPE, text=True,
                              env=environment({}), timeout=600, check=True).stdout.splitlines()


def kafka_producer(partitioner, address):
    """Both have their default partitioner."""
    if partitioner == "librdkafka":
        return f"kcat -b {address} -P -t payments -K: -H source=shop"
    options = "--reader-property parse.key=true --reader-property key.separator=: --reader-property parse.headers=true"
    options += " --request-timeout-ms 60000"  # by default, the tool drops records after four attempts of 1.5 s
    return f"sed 's/^/source:shop\\t/' | {Path(TESTS, 'peers/kafka-tool.sh')} kafka-console-producer --bootstrap-server {address} --topic payments {options}"


def kafka_consumer(address, count):
    return f"kcat -b {address} -q -G books -X auto.offset.reset=earliest -c {count} -f '%k:%s\\n' payments"


@pytest.mark.parametrize(
    ("kind", "partitioner", "language"),
    [
        ("embedded", "librdkafka", "python"),
        ("embedded", "librdkafka", "rust"),
        pytest.param("embedded", "java", "python", marks=pytest.mark.release("upgrades")),
        pytest.param("embedded", "java", "rust", marks=pytest.mark.release),
        pytest.param("apache", "java", "python", marks=[pytest.mark.apache, pytest.mark.protocol_0_11]),
        pytest.param("apache", "librdkafka", "python", marks=[pytest.mark.apache, pytest.mark.protocol_0_11]),
        pytest.param("apache", "java", "rust", marks=[pytest.mark.apache, pytest.mark.protocol_0_12]),
        pytest.param("apache", "librdkafka", "rust", marks=[pytest.mark.apache, pytest.mark.protocol_0_12]),
    ],
)
def test_each_key_has_its_records_once_and_in_order(kind, partitioner, language, kafka, deploy, tmp_path):
    target = deploy(kind, iggy=True, GROUP_INITIAL_REBALANCE_DELAY_MS=0)
    shell = Shell(tmp_path, kafka, target, partitioner, language)
    kafka.create(shell.topic, 6)

    shell.run(kafka_producer(partitioner, "127.0.0.1:9092"), (f"{key}:on Kafka" for key in KEYS))
    read = shell.run(kafka_consumer("127.0.0.1:9092", 600))
    copy = next(line for line in COMMANDS if line.endswith("--from 127.0.0.1:9092 --to 127.0.0.1:9094"))
    shell.run(copy)
    assert shell.run(command_with("--to 127.0.0.1:9094 --verify-new"))[-1].startswith("Equal")

    shell.run(kafka_producer(partitioner, "127.0.0.1:9094"), (f"{key}:after the cutover" for key in KEYS))
    producer = command_with("producer.py").partition(" | ")[2]
    shell.run(producer, (f"{key}:by the SDK" for key in KEYS))
    read += shell.run(kafka_consumer("127.0.0.1:9094", 1900))

    shell.run(producer, [*(f"{key}:" for key in KEYS), *KEYS])
    shell.run(command_with("iggy-gateway-kafka groups"))
    read += shell.run(command_with("consumer.py"))

    by_key = collections.defaultdict(list)
    for line in read:
        by_key[line.partition(":")[0]].append(line)
    assert by_key == {key: [f"{key}:on Kafka", f"{key}:after the cutover", f"{key}:by the SDK", f"{key}:", key] for key in KEYS}

    # For a Kafka consumer, all records of a key are in one partition, with the same header.
    seen = shell.run("kcat -b 127.0.0.1:9094 -C -t payments -e -q -f '%k %p %h %S\\n'")
    assert len({line.rpartition(" ")[0] for line in seen}) == len(KEYS)
    assert collections.Counter(line.split()[-1] for line in seen) == dict.fromkeys(["8", "17", "10", "0", "-1"], len(KEYS))
