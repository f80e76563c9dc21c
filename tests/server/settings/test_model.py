"""Random changes of topics and defaults, compared with a model. Apache Kafka passes the same test."""

import random
import time

import pytest

from tests.server.settings import settings_calls as calls
from tests.server.settings.settings_calls import BUILT_IN, CLUSTER, OF_CLUSTER, OF_NODE, OF_START, OF_TOPIC, TOPIC
from tests.support import effort
from tests.support.asks import connect, done
from tests.support.deployment import deployment

pytestmark = [pytest.mark.build("asan"), pytest.mark.repeated("release")]

SEED = effort.seed(1)
STEPS = effort.size(150, 1000)
TOPICS_MAX = 3
FOREVER = str(2**63 - 1)
MIN_LAG, MAX_LAG = "min.compaction.lag.ms", "max.compaction.lag.ms"

# name: the broker's name, good values, bad values
SETTINGS = {
    "cleanup.policy": ("log.cleanup.policy", "delete compact compact,delete", "tidy"),
    "compression.type": ("compression.type", "producer lz4 zstd uncompressed", "zip"),
    "delete.retention.ms": ("log.cleaner.delete.retention.ms", "0 5000", "-1"),
    "flush.messages": ("log.flush.interval.messages", "1 1000", "0"),
    "flush.ms": ("log.flush.interval.ms", "0 1000", "soon"),
    MAX_LAG: ("log.cleaner.max.compaction.lag.ms", f"5000 90000 {FOREVER}", "0"),
    "max.message.bytes": ("message.max.bytes", "100000 2000000", "-1 2147483648"),
    "message.timestamp.after.max.ms": ("log.message.timestamp.after.max.ms", f"0 {FOREVER}", "-1"),
    "message.timestamp.before.max.ms": ("log.message.timestamp.before.max.ms", f"60000 {FOREVER}", "1.5"),
    "message.timestamp.type": ("log.message.timestamp.type", "CreateTime LogAppendTime", "createtime"),
    "min.cleanable.dirty.ratio": ("log.cleaner.min.cleanable.ratio", "0.01 0.9", "1.5 half"),
    MIN_LAG: ("log.cleaner.min.compaction.lag.ms", "0 5000 60000", "-1"),
    "preallocate": ("log.preallocate", "false", "yes"),
    "retention.bytes": ("log.retention.bytes", "-1 1000 500000000 9000000001", "1GB"),
    "retention.ms": ("log.retention.ms", "-1 60001 86400000", "1h 9223372036854775808"),
    "segment.bytes": ("log.segment.bytes", "1048577 50000000", "100"),
    "segment.ms": ("log.roll.ms", "1000 3600000", "daily"),
}
OTHER_NAMES = {  # of built-in defaults
    "flush.ms": "log.flush.scheduler.interval.ms",
    "retention.ms": "log.retention.hours",
    "segment.ms": "log.roll.hours",
}
AT_START = {"delete.retention.ms": "777", "max.message.bytes": "3000000"}
START_LINES = [f"{SETTINGS[name][0]}={value}" for name, value in AT_START.items()]
OPTIONS = {"TOPIC_DEFAULTS": ",".join(START_LINES), "ACCEPT_ANY_REPLICATION": "true"}


def merged(old, changes):
    return {name: value for name, value in (old | changes).items() if value is not None}


def for_broker(settings):
    return {SETTINGS[name][0]: value for name, value in settings.items()}


class Model:
    """Each step sends one request. of_storage: settings whose default is the storage's own."""

    def __init__(self, server, factors, of_storage=()):
        self.random, self.conn = random.Random(SEED), connect(server)
        self.factors, self.of_storage = factors, of_storage
        self.brokers = {OF_NODE: calls.node_of(self.conn), OF_CLUSTER: CLUSTER}
        self.defaults = {OF_NODE: {}, OF_CLUSTER: {}, OF_START: AT_START}
        self.own, self.shapes = {}, {}

    def layers(self, own, name):
        """The synonyms that somebody has set, the effective one first."""
        found = [(name, own[name], OF_TOPIC)] if name in own else []
        return found + [(SETTINGS[name][0], one[name], source) for source, one in self.defaults.items() if name in one]

    def draw(self, deletes=False, without=None):
        """Settings, and the name of a bad one among them or None."""
        names = self.random.sample([name for name in SETTINGS if name != without], self.random.randint(1, 6))
        drawn = {name: self.random.choice(SETTINGS[name][1].split() + [None] * deletes) for name in names}
        bad = self.random.choice(names) if self.random.random() < 0.2 else None
        return drawn | ({bad: self.random.choice(SETTINGS[bad][2].split())} if bad else {}), bad

    def accepted(self, answer, own, bad):
        least, most = self.layers(own, MIN_LAG), self.layers(own, MAX_LAG)
        if bad:
            reason = f"Invalid value {own[bad]} for configuration {bad}: "
        elif least and most and int(least[0][1]) > int(most[0][1]):
            reason = f"{MIN_LAG} ({least[0][1]}) > {MAX_LAG} ({most[0][1]})"
        else:
            return done(answer)

        assert answer["err"] == calls.INVALID_CONFIG and reason in answer["msg"], (answer, own)
        return None

    def create(self, topic):
        (own, bad), shape = self.draw(), (self.random.randint(1, 3), self.random.choice(self.factors))
        answer = calls.create(self.conn, topic, own, *shape)
        if self.accepted(answer, own, bad):
            assert (answer["n"], answer["rf"]) == shape
            assert calls.of_source({one["name"]: one for one in answer["configs"]}, OF_TOPIC) == own
            self.own[topic], self.shapes[topic] = own, [shape[1]] * shape[0]

    def alter(self, topic):
        (changes, bad), validate = self.draw(deletes=True), self.random.random() < 0.2
        own = merged(self.own[topic], changes)
        answer = calls.alter(self.conn, (TOPIC, topic), changes, validate=validate)
        if self.accepted(answer, own, bad) and not validate:
            self.own[topic] = own

    def replace(self, topic):
        own, bad = self.draw()
        if self.accepted(calls.replace(self.conn, (TOPIC, topic), own), own, bad):
            self.own[topic] = own

    def grow(self, topic):
        self.shapes[topic].append(self.shapes[topic][0])
        asked = {"topics": [{"name": topic, "count": len(self.shapes[topic])}], "timeout": 30000}
        done(self.conn.rq("CreatePartitions", 3, asked)["topics"][0])

    def delete(self, topic):
        done(self.conn.rq("DeleteTopics", 3, {"names": [topic], "timeout": 30000})["topics"][0])
        del self.own[topic], self.shapes[topic]

    def alter_defaults(self, _):
        source = self.random.choice(list(self.brokers))
        replaces = source == OF_NODE and self.random.random() < 0.3
        changes, bad = self.draw(deletes=not replaces, without=MAX_LAG)
        if changes.get(MIN_LAG) == "60000":  # Kafka accepts a default that contradicts existing topics
            changes[MIN_LAG] = "5000"

        answer = (calls.replace if replaces else calls.alter)(self.conn, self.brokers[source], for_broker(changes))
        if bad:
            assert answer["err"] == calls.INVALID_REQUEST and SETTINGS[bad][0] in answer["msg"], answer
        else:
            done(answer)
            self.defaults[source] = merged({} if replaces else self.defaults[source], changes)

    def check_topic(self, topic):
        own, shown = self.own[topic], calls.describe(self.conn, (TOPIC, topic))
        assert calls.of_source(shown, OF_TOPIC) == own
        for name in SETTINGS.keys() - self.of_storage:
            one, layers = shown[name], self.layers(own, name)
            if self.of_storage and name not in own and layers and layers[0][1] == "compact" != one["value"]:
                assert (one["value"], one["source"]) == ("compact,delete", BUILT_IN), "Iggy keeps an earlier retention"
                continue

            synonyms = [tuple(synonym.values()) for synonym in one["syn"]]
            has_default = any(name in defaults for defaults in self.defaults.values())
            if has_default or name not in OTHER_NAMES:
                assert synonyms and synonyms.pop()[::2] == (OTHER_NAMES.get(name, SETTINGS[name][0]), BUILT_IN), one

            assert synonyms == layers and not one["ro"], one
            assert (one["value"], one["source"]) == layers[0][1:] if layers else one["source"] == BUILT_IN

    def check(self):
        for api, version, everything in ("Metadata", 12, None), ("DescribeTopicPartitions", 0, []):
            listed = [one for one in self.conn.rq(api, version, {"topics": everything})["topics"] if not one["internal"]]
            assert {one["name"]: [len(part["replicas"]) for part in one["parts"]] for one in listed} == self.shapes

        for topic in self.own:
            self.check_topic(topic)
        for source, broker in self.brokers.items():
            shown = calls.of_source(calls.describe(self.conn, broker), source)
            shown.pop("min.insync.replicas", None)  # Kafka sets this one itself
            assert shown == for_broker(self.defaults[source])

    def step(self):
        topic = f"topic-{self.random.randrange(TOPICS_MAX)}"
        steps = [self.alter] * 4 + [self.alter_defaults] * 2 + [self.replace, self.grow, self.delete]
        (self.random.choice(steps) if topic in self.own else self.create)(topic)


def run_with_restarts(server, of_storage=()):
    model = Model(server, (1, 2, 3, 5), of_storage)
    for step in range(1, STEPS + 1):
        model.step()
        if step % 50 == 0:
            (server.kill if step % 100 else server.stop)()
            model.conn = connect(server.start())
        model.check()


def test_the_embedded_log_reads_back_what_was_set():  # D9-4, D9-5, D9-20
    with deployment("embedded", **OPTIONS) as server:
        run_with_restarts(server)


@pytest.mark.parametrize("kind", calls.BRIDGES)
def test_the_bridge_reads_back_what_was_set(kind):
    with deployment(kind, ACCEPT_COMPACT="true", TOPIC_DURABILITY="persisted", **OPTIONS) as bridge:
        run_with_restarts(bridge.gateway, ("retention.ms", "retention.bytes", "segment.bytes", "flush.messages"))


@pytest.mark.release("packages")
def test_apache_kafka_agrees_with_the_model(monkeypatch):
    monkeypatch.setenv("KEXTRA", "\n".join(START_LINES))
    with deployment("kafka") as kafka:
        model = Model(kafka, (1,))
        for _ in range(STEPS):
            model.step()

            deadline = time.monotonic() + 30
            while True:  # Kafka answers before its broker has seen a change
                try:
                    model.check()
                    break
                except AssertionError:
                    if time.monotonic() > deadline:
                        raise
                    time.sleep(0.05)
