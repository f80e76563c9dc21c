"""The command import between two Kafka servers, and a judge that compares them with confluent-kafka alone."""

import contextlib
import itertools
import json
import os
import re
import subprocess
import threading
import time
from typing import Any

from confluent_kafka import Consumer, ConsumerGroupTopicPartitions, KafkaError, Producer, TopicPartition
from confluent_kafka.admin import AdminClient, ConfigResource, NewTopic

from tests.support.builds import binary
from tests.support.wait import wait_until

PATIENCE_S = 120
_numbers = itertools.count()


class Side:
    """Stock clients of one server. Settings are librdkafka's, for a login."""

    def __init__(self, bootstrap, **settings):
        self.bootstrap = bootstrap
        self.settings = {"bootstrap.servers": bootstrap, "log_level": 0} | settings
        self.admin = AdminClient(self.settings)

    def topics(self):
        """{name: number of partitions}"""
        listed = self.admin.list_topics(timeout=PATIENCE_S).topics
        return {name: len(topic.partitions) for name, topic in listed.items()}

    def create(self, topic, partitions=1, config=None):
        self.admin.create_topics([NewTopic(topic, partitions, -1, config=config or {})])[topic].result()
        wait_until(lambda: self.topics().get(topic) == partitions, f"the topic {topic}", PATIENCE_S)

    def delete(self, topic):
        self.admin.delete_topics([topic])[topic].result()
        wait_until(lambda: topic not in self.topics(), f"the deletion of {topic}", PATIENCE_S)

    def config(self, topic):
        """{key: effective value}"""
        (answer,) = self.admin.describe_configs([ConfigResource("topic", topic)]).values()
        return {key: entry.value for key, entry in answer.result().items()}

    def producer(self, **settings):
        usual = {"enable.idempotence": True, "max.in.flight": 1, "message.max.bytes": 100_000_000}
        return Producer(self.settings | usual | settings)

    def write(self, topic, records, **settings):
        """Each record is a dict of arguments for Producer.produce."""
        producer, errors = self.producer(**settings), []
        for record in records:
            while len(producer) > 50_000:
                producer.poll(0.01)
            producer.produce(topic, on_delivery=lambda error, _: error and errors.append(error), **record)
        assert producer.flush(PATIENCE_S) == 0 and not errors, errors[:1]

    def consumer(self, group="judge", **settings):
        usual = {"enable.auto.commit": False, "auto.offset.reset": "earliest", "fetch.wait.max.ms": 10}
        return Consumer(self.settings | {"group.id": group, "fetch.queue.backoff.ms": 5} | usual | settings)

    def read(self, topic):
        """For each partition, its committed records: (offset, (key, value, headers, time))."""
        count = self.topics()[topic]
        records, left = [[] for _ in range(count)], set(range(count))
        consumer = self.consumer(**{"enable.partition.eof": True})
        consumer.list_topics(topic, PATIENCE_S)  # without a leader, the library asks again after 0.5 s
        consumer.assign([TopicPartition(topic, number, -2) for number in left])

        deadline = time.monotonic() + PATIENCE_S
        while left:
            assert time.monotonic() < deadline, f"the partitions {left} of {topic} do not end"
            for m in consumer.consume(10_000, 0.02):
                if not m.error():
                    content = (m.key(), m.value(), m.headers(), m.timestamp()[1])
                    records[m.partition()].append((m.offset(), content))
                elif m.error().code() == KafkaError._PARTITION_EOF:
                    left.discard(m.partition())
                else:
                    raise AssertionError(m.error())
        consumer.close()
        return records

    def commit(self, group, *positions):
        """Each position is (topic, partition, offset), with or without metadata after it."""

        def is_stored():
            request = ConsumerGroupTopicPartitions(group, [TopicPartition(*one) for one in positions])
            answer = self.admin.alter_consumer_group_offsets([request])[group].result()
            return not any(one.error for one in answer.topic_partitions)

        wait_until(is_stored, f"a commit of {group}", PATIENCE_S)

    def groups(self):
        listed = self.admin.list_consumer_groups().result()
        assert not listed.errors, listed.errors
        return sorted(group.group_id for group in listed.valid)

    def positions(self, group):
        """{(topic, partition): offset}"""
        answer = self.admin.list_consumer_group_offsets([ConsumerGroupTopicPartitions(group)])[group].result()
        return {(one.topic, one.partition): one.offset for one in answer.topic_partitions if one.offset >= 0}


class Report:
    """The object that --json prints. `messages` has the notes and errors beside it."""

    def __init__(self, text: str, messages: str) -> None:
        self.fields, self.messages = json.loads(text), messages

        is_equal = self["verdict"] == "equal"
        assert ("Equal" in self["summary"]) == is_equal, self
        for row in self["rows"]:
            assert not is_equal or (row["state"] in ("copied", "excluded") and not row.get("accepted")), self
            if row["state"] in ("stopped", "unknown") and row["kind"] != "list":
                assert self["exit_code"] == 1, self

    def __getitem__(self, key: str) -> Any:
        return self.fields[key]

    def __repr__(self) -> str:
        return f"{self.fields}\n{self.messages}"

    def row(self, kind: str, name: str, partition: int | None = None) -> dict[str, Any]:
        found = [r for r in self["rows"] if (r["kind"], r["name"], r.get("partition")) == (kind, name, partition)]
        assert len(found) == 1, self
        return dict(found[0])

    def names(self, state: str) -> set[str]:
        """The names in the rows that have this state."""
        return {row["name"] for row in self["rows"] if row["state"] == state}


def lines_with(output: str, *parts: str) -> list[str]:
    return [line for line in output.splitlines() if all(part in line for part in parts)]


class Move:
    """One import with a state file of its own. It takes only the topics and groups that name() has made, so
    that tests can share the servers. With an empty prefix it takes all. source and target are Sides."""

    def __init__(self, source, target, folder, *options):
        self.source, self.target = source, target
        self.prefix = f"m{os.getpid()}x{next(_numbers)}-"
        self.state = os.path.join(folder, f"{self.prefix}import.db")
        self.options = options
        self.program = None  # None: that of the test

    def name(self, word):
        return self.prefix + word

    def command(self, *options):
        """Later options replace earlier ones. Repeated selections add up, so a given one leaves out the prefix."""
        sides = [f"--from={self.source.bootstrap}", f"--to={self.target.bootstrap}", f"--state={self.state}"]
        given = {str(word).partition("=")[0] for word in (*self.options, *options)}
        selection = [f"{option}={self.prefix}.*" for option in ("--topics", "--groups") if self.prefix and option not in given]
        return [self.program or binary(), "import", *sides, *selection, *self.options, *options]

    def start(self, *options, **arguments):
        """stdout has both outputs."""
        outputs = {"stdout": subprocess.PIPE, "stderr": subprocess.STDOUT, "text": True}
        given = arguments.pop("env", os.environ)
        variables = {name: value for name, value in given.items() if name != "IGGY_KAFKA_BIN"}
        return subprocess.Popen(self.command(*options), env=variables, **(outputs | arguments))

    def run(self, *options, code=0, **arguments):
        """Both outputs, after the exit code has been checked. code None: any; it is in self.code."""
        with self.start(*options, **arguments) as process:
            try:
                output = process.communicate(timeout=5 * PATIENCE_S)[0]
            finally:
                process.kill()
        self.code = process.returncode
        assert code in (None, self.code), f"exit code {self.code}:\n{output[-4000:]}"
        return output

    def report(self, *options: str, code: int | None = 0) -> Report:
        """A run with --json. code None: any."""
        with self.start("--json", *options, stderr=subprocess.PIPE) as process:
            try:
                text, messages = process.communicate(timeout=5 * PATIENCE_S)
            finally:
                process.kill()
        assert code in (None, process.returncode), f"exit code {process.returncode}:\n{text[:3000]}{messages[-3000:]}"

        report = Report(text, messages)
        assert report["exit_code"] == process.returncode, report
        return report

    @contextlib.contextmanager
    def following(self, *options, **arguments):
        """The process of --follow, after its first run, whose status line is in self.status. The process is
        killed in time, which ends a wait for a line."""
        with self.start("--follow", *options, **arguments) as process:
            watchdog = threading.Timer(3 * PATIENCE_S, process.kill)
            watchdog.start()
            try:
                self.status = next((line for line in process.stdout if re.match(r"following: lag (?!unknown)", line)), None)
                assert self.status, "it has ended"
                yield process
            finally:
                watchdog.cancel()
                process.kill()

    def assert_equal(self):
        """The same records in the same order, and each group has the same records before it. Returns the
        numbers of records and of positions that were compared."""
        topics = [topic for topic in self.source.topics() if topic.startswith(self.prefix)]
        sides = {topic: (self.source.read(topic), self.target.read(topic)) for topic in topics}

        records_count = 0
        for topic, (source, target) in sides.items():
            assert len(source) == len(target), f"{topic}: other partitions"
            for number, (theirs, ours) in enumerate(zip(source, target, strict=True)):
                for (offset, expected), (_, found) in zip(theirs, ours, strict=False):
                    is_same = found == expected
                    assert is_same, f"{topic}, {number}, offset {offset}: {found!r:.300}, not {expected!r:.300}"
                assert len(ours) == len(theirs), f"{topic}, {number}: {len(ours)} records, not {len(theirs)}"
                records_count += len(ours)

        positions_count = 0
        for group in (name for name in self.source.groups() if name.startswith(self.prefix)):
            copied = self.target.positions(group)
            for (topic, number), position in self.source.positions(group).items():
                assert (topic, number) in copied, f"{group} has no position in {topic}, {number}"
                theirs, ours = (side[number] for side in sides[topic])
                left = sum(offset >= position for offset, _ in theirs)
                expected = ours[-left][0] if left else ours[-1][0] + 1 if ours else 0
                assert copied[topic, number] == expected, f"{group}, {topic}, {number}: another next record"
                positions_count += 1
        return records_count, positions_count
