"""The image's console producer and consumer. In --release, Kafka's own tools must pass the same tests."""

import contextlib
import json
import os
import secrets
import shlex
import signal
import subprocess
import time
from pathlib import Path

import pytest
from confluent_kafka import Consumer, Producer, TopicPartition

from tests import ROOT
from tests.support.authority import Authority, files_of
from tests.support.builds import binary
from tests.support.deployment import deployment
from tests.support.wait import wait_until

pytestmark = pytest.mark.build("asan")

KAFKAS = pytest.param("kafkas", marks=[pytest.mark.release("operations"), pytest.mark.needs("kafka")])
both = pytest.mark.parametrize("tools", ["ours", KAFKAS], indirect=True)

RECORDS = [(b"a", b"tea"), (None, b"NULL"), (b"", b""), (b"\xff", None), (b"b", b"\0two\nlines\n")]
VALUES = b"tea\nNULL\n\nnull\n\0two\nlines\n\n"
KEYS = "--reader-property parse.key=true"


class Tools:
    """Both tools for a new topic, whose name also serves for a group."""

    def __init__(self, is_ours, address, stack):
        self.is_ours, self.address, self.stack, self.topic = is_ours, address, stack, secrets.token_hex(6)

    def start(self, role, options="", **streams):
        # The image's script takes the tool's name from that of its link.
        ours = ["bash", "-c", f". {ROOT}/packaging/image/kafka-tool", f"kafka-console-{role}.sh"]
        kafkas = [ROOT / "tests/peers/kafka-tool.sh", f"kafka-console-{role}"]
        words = ["--bootstrap-server", self.address, *["--topic", self.topic] * ("--include" not in options), *shlex.split(options)]
        environment = ["env", "--default-signal", f"PATH={Path(binary()).parent}:{os.environ['PATH']}"]

        streams = dict.fromkeys(["stdin", "stdout", "stderr"], subprocess.PIPE) | streams
        process = subprocess.Popen([*environment, *(ours if self.is_ours else kafkas), *words], bufsize=0, start_new_session=True, **streams)
        self.stack.enter_context(process)
        self.stack.callback(lambda: process.poll() is None and os.killpg(process.pid, signal.SIGKILL))
        return process

    def write(self, records):
        producer = Producer({"bootstrap.servers": self.address})
        for key, value in records:
            producer.produce(self.topic, value, key, partition=0, timestamp=1234)
        assert producer.flush(60) == 0

    def stored(self, fields=("key", "payload")):
        command = ["kcat", "-b", self.address, "-CJqe", "-m60", "-Xfetch.wait.max.ms=10", "-t", self.topic]
        lines = subprocess.run(command, stdout=subprocess.PIPE, timeout=120, check=False).stdout.splitlines()
        return [tuple(json.loads(line)[field] for field in fields) for line in lines]

    def committed(self):
        with contextlib.closing(Consumer({"bootstrap.servers": self.address, "group.id": self.topic})) as consumer:
            return consumer.committed([TopicPartition(self.topic, 0)], 60)[0].offset


def ends(process, code=0, text=b"", says=""):
    """Returns the rest of stdout."""
    output, errors = process.communicate(text, 120)
    assert process.returncode == code and says in errors.decode(), errors
    return output


@pytest.fixture(scope="module")
def server():
    with deployment("embedded", GROUP_INITIAL_REBALANCE_DELAY_MS=0) as started:
        yield started


@pytest.fixture
def tools(request, server):
    with contextlib.ExitStack() as stack:
        yield Tools(getattr(request, "param", "ours") == "ours", server.bootstrap, stack)


@both
@pytest.mark.parametrize(
    ("options", "text", "code", "records"),
    [
        ("--producer-property acks=1", b"a\tb \r\n\\n00\n" + b"x" * 5000, 0, [(None, "a\tb "), (None, "\\n00"), (None, "x" * 5000)]),
        (KEYS, b"a\tb\tc\n\td\ne\t\nnone\nf\tg\n", 1, [("a", "b\tc"), ("", "d"), ("e", "")]),
        ("--compression-codec gzip --request-required-acks 1", b"x" * 1_020_000, 0, [(None, "x" * 1_020_000)]),
        (KEYS, b"a\tb\n\n", 1, [("a", "b")]),
        (r"--property parse.key=true --property ignore.error=TRUE --property='key.separator=.|/[\'", b"a.|/[\\b\nc\n", 0, [("a", "b"), (None, "c")]),
    ],
    ids=["values", "no-separator", "large", "empty-line", "own-separator"],
)
def test_each_line_becomes_a_record(tools, options, text, code, records):
    ends(tools.start("producer", options), code, text, "No key separator found" * code)
    assert tools.stored() == records


@both
def test_an_empty_line_is_a_record(tools):
    assert ends(tools.start("producer"), text=b"\n") == b""
    assert tools.stored() == [(None, "")]


@both
def test_a_key_gets_the_partition_that_java_chooses(deploy, tools):
    tools.address = deploy("embedded", DEFAULT_PARTITIONS=3).bootstrap
    ends(tools.start("producer", KEYS), text=b"a\t\nb\t\nc\t\nd\t\n")
    assert dict(tools.stored(["key", "partition"])) == {"a": 1, "b": 2, "c": 1, "d": 2}


@both
def test_a_typed_line_reaches_a_consumer_that_started_before_the_topic(tools):
    consumer = tools.start("consumer", "--from-beginning")
    wait_until(lambda: tools.topic.encode() in subprocess.check_output(["kcat", "-L", "-m60", "-b", tools.address]), pause=0.2)

    keyboard, terminal = (tools.stack.enter_context(os.fdopen(end, "r+b", 0)) for end in os.openpty())
    producer = tools.start("producer", stdin=terminal, stdout=terminal)
    for line in b"tea\n", b"milk\n":
        keyboard.write(line)
        assert consumer.stdout.readline() == line

    assert keyboard.read(100).count(b">") >= 1
    for process, says in (producer, ""), (consumer, "Processed a total of 2 messages"):
        os.killpg(process.pid, signal.SIGINT)
        assert not ends(process, 130, says=says)


@both
@pytest.mark.parametrize(
    ("options", "properties", "output"),
    [
        ("--from-beginning --max-messages=5 --isolation-level read_committed", "", VALUES),
        ("--from-beginning --max-messages 4", "print.key=true", b"a\ttea\nnull\tNULL\n\t\n\xff\tnull\n"),
        ("--from-beginning --max-messages 0", "", b""),
        ("--timeout-ms 1000", "", b""),
        ("--include 'other|{}.*' --from-beginning --max-messages 1", "print.key=true print.value=false", b"a\n"),
        (
            "--partition 0 --offset 1 --max-messages 1",
            r"print.offset=true print.partition=true print.timestamp=true 'key.separator=%s\t&'",
            rb"%s\t&".join([b"CreateTime:1234", b"Partition:0", b"Offset:1", b"NULL\n"]),
        ),
    ],
    ids=["values", "keys", "none", "latest", "pattern", "place"],
)
def test_the_consumer_prints_kafkas_format(tools, options, properties, output):
    tools.write(RECORDS)
    options = " --formatter-property ".join([options.format(tools.topic[:-1]), *properties.split()])
    assert ends(tools.start("consumer", options)) == output


@both
def test_a_group_continues_after_the_last_printed_record(tools):
    tools.write(RECORDS)
    for limit, offset, output in ("max-messages 2", 2, VALUES[:9]), ("max-messages 3", 5, VALUES[9:]), ("timeout-ms 1000", 5, b""):
        assert ends(tools.start("consumer", f"--group {tools.topic} --from-beginning --{limit}")) == output
        assert tools.committed() == offset


@both
@pytest.mark.parametrize(("send", "number"), [(os.killpg, signal.SIGINT), (os.kill, signal.SIGTERM)], ids=["ctrl-c", "term"])
def test_a_signal_between_records_commits_only_printed_ones(tools, send, number):
    tools.write([(None, b"0")])
    consumer = tools.start("consumer", f"--group {tools.topic} --from-beginning")
    assert consumer.stdout.readline() == b"0\n"

    producer = Producer({"bootstrap.servers": tools.address})
    for index in range(1, 20):
        producer.produce(tools.topic, b"%d" % index)
        assert producer.flush(60) == 0
        if index == 3:
            assert [consumer.stdout.readline() for _ in range(3)] == [b"1\n", b"2\n", b"3\n"]
            send(consumer.pid, number)

    assert [int(line) for line in ends(consumer, 128 + number).split()] == list(range(4, tools.committed()))


@both
def test_the_consumer_waits_for_a_topic_that_nobody_creates(deploy, tools):
    tools.address = deploy("embedded", AUTO_CREATE_TOPICS="false").bootstrap
    assert ends(tools.start("consumer", "--timeout-ms 1000"), says="a total of 0 messages") == b""


@both
@pytest.mark.release("packages")
def test_the_timeout_counts_neither_earlier_records_nor_a_slow_reader(tools):
    tools.write([(None, b"x" * 999)] * 1000)
    consumer = tools.start("consumer", "--from-beginning --timeout-ms 10000")
    assert consumer.stdout.read(1) == b"x"

    time.sleep(11)
    assert ends(consumer, says="a total of 1000 messages").count(b"\n") == 1000


@both
def test_javas_client_file_opens_a_protected_broker(deploy, tools, tmp_path):
    authority, file = Authority(tmp_path, "ca"), tmp_path / "client.properties"
    tools.address = deploy("embedded", SASL_ENABLED="true", ROOT_PASSWORD="one tea", **files_of(authority.issue("DNS:other"))).bootstrap
    file.write_text(f"""security.protocol=SASL_SSL
        ssl.truststore.type=PEM
        ssl.truststore.location={authority.ca}
        ssl.endpoint.identification.algorithm=
        sasl.mechanism=SCRAM-SHA-256
        sasl.jaas.config=org.apache.kafka.common.security.scram.ScramLoginModule required \\
            username="iggy" password="one tea";""")

    ends(tools.start("producer", f"--producer.config {file}"), text=b"tea\n")
    assert ends(tools.start("consumer", f"--command-config {file} --from-beginning --max-messages 1")) == b"tea\n"


@both
@pytest.mark.parametrize("options", ["--offset 1", "--partition 0 --group g", "--partition 0 --offset 1 --from-beginning"])
def test_options_that_exclude_each_other_fail(tools, options):
    ends(tools.start("consumer", options), 1, says="partition" * ("beginning" not in options))


def test_a_new_group_gets_the_records_that_arrive_between_two_runs(tools):
    tools.write([(None, b"before")])
    assert ends(tools.start("consumer", f"--group {tools.topic} --timeout-ms 1000")) == b""

    tools.write([(None, b"between")])
    assert ends(tools.start("consumer", f"--group {tools.topic} --max-messages 1")) == b"between\n"


def test_a_closed_output_ends_the_consumer(tools):
    tools.write([(None, b"x" * 20_000)] * 5)
    consumer = tools.start("consumer", "--from-beginning")
    assert consumer.stdout.read(1) == b"x"

    consumer.stdout.close()
    assert consumer.wait(120) == 1


def test_other_options_are_refused_by_name(tools):
    assert b"--from-beginning" in ends(tools.start("consumer", "--help"))
    for role, options, says in (
        ("producer", "--from-beginning", "--from-beginning is not supported"),
        ("consumer", "--max-messages", "--max-messages needs a value"),
        ("consumer", "--property print.epoch=true", "print.epoch is not supported"),
        ("producer", "--producer-property transactional.id=a", "transactional.id is not supported"),
    ):
        ends(tools.start(role, options), 2, says=says)


def test_the_last_of_repeated_options_counts(tools):
    """Kafka's tools refuse these lines, but the image has always taken them."""
    producer = "--compression-codec lz4 --producer.property compression.type=none --producer-config /dev/null --command-property enable.auto.commit=f"
    ends(tools.start("producer", f"--broker-list {tools.address} --topic {tools.topic} {producer}"), text=b"a b\r")

    consumer = "--command-property auto.offset.reset=latest --from-beginning --max-messages 9 --max-messages 01 --consumer.property acks=1"
    group = f"--consumer-config /dev/null --group --other --consumer-property group.id={tools.topic}"
    assert ends(tools.start("consumer", f"{consumer} {group} --property value.deserializer=my.StringDeserializer")) == b"a b\n"
    assert tools.committed() == 1


def test_a_refused_request_fails_the_tool(tools):
    tools.topic = "no name"
    ends(tools.start("producer"), 1, b"tea\n", "opic")
    ends(tools.start("consumer"), 1, says="Invalid topic")
