"""acks=all is refused for a topic whose only replica acknowledges from memory (D1-60)."""

import contextlib
import itertools
import signal
import subprocess
import sys

import pytest

from tests import ROOT
from tests.bridge.contract.rig import PERSISTED
from tests.operations.migration.sample_topics import fill, numbered
from tests.server.settings import settings_calls as calls
from tests.support import wire
from tests.support.apache import APACHE_NODES
from tests.support.asks import connect, done, offset_at, write
from tests.support.builds import binary
from tests.support.deployment import deployment
from tests.support.faults import Named, NamedLink
from tests.support.java import OPTIONS, kafka_classes
from tests.support.kwire import batch, mktopic, perr, produce
from tests.support.migration import PATIENCE_S, Move, Side
from tests.support.peers import installed
from tests.support.server import environment, free_ports
from tests.support.steady import LOG4J
from tests.support.wait import wait_until

pytestmark = pytest.mark.build("asan")

TIMED_OUT, NOT_ENOUGH_REPLICAS, LATEST = 7, 19, -1
REMEDY = "IGGY_KAFKA_ACCEPT_VOLATILE=true"
AT_START = "acks=all is refused for these topics"
NEVER = str(2**63 - 1)
APACHE = pytest.param("apache", marks=pytest.mark.apache(build="asan"))
KINDS = ["0.12", "0.11", APACHE]


def started(kind, **settings):
    """With crash rules, our listener has the name and the losses of Apache's server."""
    return deployment(kind, crash_rules=kind not in APACHE_NODES, **settings)


def replace(bridge, topic, options=(), exists=True):
    """As an Iggy client does it. Without options, the topic has Iggy's default durability."""
    address = bridge.losses.address if bridge.losses else bridge.server.iggy_address
    with contextlib.closing(wire.Client(address)) as iggy:
        if exists:
            iggy.call(wire.DELETE_TOPIC, wire.ident("kafka") + wire.ident(topic))
        iggy.create_topic("kafka", topic, 1, options)


def create(bridge, topic, options=()):
    replace(bridge, topic, options, exists=False)


def send(conn, topic, acks=-1, version=9):
    return perr(produce(conn, [(topic, 0, batch([(None, b"record")]))], v=version, acks=acks, timeout=30000))


def restart(bridge, **settings):
    assert bridge.gateway.stop() == 0
    bridge.gateway.settings |= settings
    return bridge.gateway.start()


def values(bridge, topic):
    return [record[1] for _, record in Side(bridge.bootstrap).read(topic)[0]]


@pytest.mark.parametrize("kind", KINDS)
def test_acks_all_is_refused_with_the_remedy_until_the_operator_accepts_the_risk(kind):
    with started(kind) as bridge:
        create(bridge, "native")
        with connect(bridge) as conn:
            assert send(conn, "native", version=7)["err"] == NOT_ENOUGH_REPLICAS
            bridge.gateway.wait_for_line(REMEDY)  # that version has no room for a message

            for _ in range(3):
                answer = send(conn, "native")
                assert answer["err"] == NOT_ENOUGH_REPLICAS and REMEDY in answer["msg"], answer
            assert offset_at(conn, "native", LATEST) == 0

            (line,) = bridge.gateway.lines(REMEDY)
            assert " warn " in line and 'topic="native"' in line
            assert done(send(conn, "native", acks=1))["base"] == 0

        (line,) = restart(bridge).lines(AT_START)
        assert 'count=1 topics="native"' in line and REMEDY in line

        accepting = [{"ACCEPT_VOLATILE": "true"}, {"ACCEPT_VOLATILE": "false", "TOPIC_DURABILITY": "replicated"}]
        for number, settings in enumerate([*accepting, {"TOPIC_DURABILITY": "buffered"}], 1):
            with connect(restart(bridge, **settings)) as conn:
                assert write(conn, "native", [b"record"]) == number
            assert not bridge.gateway.lines(AT_START)

        with connect(restart(bridge, TOPIC_DURABILITY="persisted")) as conn:
            assert send(conn, "native")["err"] == NOT_ENOUGH_REPLICAS


@pytest.mark.parametrize("kind", ["0.12", APACHE])
def test_each_acknowledged_record_survives_a_kill(kind):
    with started(kind) as bridge:
        create(bridge, "native")
        create(bridge, "persisted", PERSISTED)
        with connect(bridge) as conn:
            counts = {topic: sum(send(conn, topic)["err"] == 0 for _ in range(20)) for topic in ("native", "persisted")}

        bridge.kill_iggy()
        restart(bridge)
        assert {topic: len(values(bridge, topic)) for topic in counts} == counts == {"native": 0, "persisted": 20}


@pytest.mark.parametrize("count", [0, 2])
@pytest.mark.parametrize("kind", KINDS)
def test_the_topic_that_gets_the_write_decides(kind, count):
    with started(kind) as bridge, connect(bridge) as conn:
        assert mktopic(conn, "t") == 0
        for _ in range(count):
            write(conn, "t", [b"record"])

        # Protocol 0.11 cannot tie a write to one topic, so that write is stored without an acknowledgement.
        replace(bridge, "t")
        landed = calls.describe(conn, calls.node_of(conn))["iggy.protocol.version"]["value"] == "0.11"
        assert send(conn, "t")["err"] == (TIMED_OUT if landed else NOT_ENOUGH_REPLICAS)
        assert send(conn, "t")["err"] == NOT_ENOUGH_REPLICAS
        assert offset_at(conn, "t", LATEST) == landed

        replace(bridge, "t", PERSISTED)
        wait_until(lambda: send(conn, "t")["err"] == 0, "a write to the persisted topic", PATIENCE_S)
        assert values(bridge, "t") == [b"record"]


@pytest.mark.parametrize("kind", ["cluster", pytest.param("apache-cluster", marks=pytest.mark.apache)])
def test_several_replicas_are_enough(kind):
    with started(kind, TOPIC_DURABILITY="buffered") as bridge:
        with connect(bridge) as conn:
            assert mktopic(conn, "three", rf=3) == 0
        with connect(restart(bridge, TOPIC_DURABILITY="auto")) as conn:
            assert write(conn, "three", [b"record"]) == 0
        assert not bridge.gateway.lines(AT_START)


def test_our_own_listener_keeps_nothing_in_memory():
    with deployment("0.12") as bridge:
        create(bridge, "native")
        with connect(restart(bridge)) as conn:
            write(conn, "native", [b"record"])
        assert not bridge.gateway.lines("in memory")

        bridge.kill_iggy()
        restart(bridge)
        assert values(bridge, "native") == [b"record"]


# ---- stock producers ----

LINES = [b"%d" % number for number in range(200)]


@contextlib.contextmanager
def librdkafka(bridge):
    producer, errors = Side(bridge.bootstrap).producer(**{"max.in.flight": 5, "batch.num.messages": 10}), []
    for line in LINES:
        producer.produce("native", line, on_delivery=lambda error, _: errors.append(error))
    yield
    assert producer.flush(PATIENCE_S) == 0 and errors == [None] * len(LINES)


@contextlib.contextmanager
def java(bridge):
    command = ["java", *OPTIONS, *LOG4J, *kafka_classes(), "org.apache.kafka.tools.VerifiableProducer"]
    settings = f"{bridge.folder}/producer.properties"
    with open(settings, "w", encoding="ascii") as file:  # the tool turns off the client's retries
        file.write("enable.idempotence=true\nretries=2147483647\nbatch.size=200\n")
    command += ["--bootstrap-server", bridge.bootstrap, "--topic", "native", "--command-config", settings]
    with subprocess.Popen(installed([*command, "--max-messages", str(len(LINES))]), stdout=subprocess.PIPE) as process:
        try:
            yield
            assert process.communicate(timeout=3 * PATIENCE_S)[0].count(b"producer_send_success") == len(LINES)
        finally:
            process.kill()


@pytest.mark.parametrize("remedy", ["accept", "replace"])
@pytest.mark.parametrize("client", [librdkafka, pytest.param(java, marks=pytest.mark.release)])
@pytest.mark.parametrize("kind", ["0.12", APACHE])
def test_a_refused_idempotent_producer_continues_when_the_operator_has_acted(kind, client, remedy):
    with started(kind, BIND_ADDR=f"127.0.0.1:{free_ports()}", AUTO_CREATE_TOPICS="false") as bridge:
        create(bridge, "native")
        with client(bridge):
            bridge.gateway.wait_for_line(REMEDY)
            if remedy == "accept":
                restart(bridge, ACCEPT_VOLATILE="true")
            else:
                replace(bridge, "native", PERSISTED)
        assert values(bridge, "native") == LINES


# ---- our commands ----


def test_produce_and_import_name_the_remedy(tmp_path):
    with started("0.12") as bridge, deployment("embedded") as source:
        move = Move(Side(source.bootstrap), Side(bridge.bootstrap), tmp_path)
        topic = move.name("native")
        fill(move.source, topic, numbered(1))
        create(bridge, topic)

        produce_command = [binary(), "produce", "--bootstrap-server", bridge.bootstrap, "--topic", topic]
        for command in produce_command, move.command():
            with subprocess.Popen(command, env=environment({}), stdin=subprocess.PIPE, stderr=subprocess.PIPE, text=True) as process:
                process.stdin.write("record\n")
                process.stdin.close()
                before = list(itertools.takewhile(lambda line: REMEDY not in line, process.stderr))
                process.kill()
            assert process.returncode == -signal.SIGKILL, before


class Unsynced(Named):
    """No topic is shown as persisted, as if another gateway had created it."""

    def _link(self, number, client, server):
        return UnsyncedLink(self, number, client, server)


class UnsyncedLink(NamedLink):
    def on_reply(self, frame, plan, draws):
        return super().on_reply(frame.replace(b"persisted", b"in memory"), plan, draws)


@pytest.mark.release("packages")
def test_the_check_names_the_remedy():
    with deployment("0.12", between=Unsynced) as bridge:
        command = [sys.executable, f"{ROOT}/packaging/python/iggy_gateway_kafka/check.py", "--timeout=10"]
        result = subprocess.run([*command, "--bootstrap-server", bridge.bootstrap], capture_output=True, text=True, check=False)
        assert result.returncode == 3 and REMEDY in result.stdout, result


# ---- flush.messages and flush.ms ----


@pytest.mark.parametrize("kind", KINDS)
def test_a_sync_is_refused_and_not_shown_for_a_topic_that_is_not_persisted(kind):
    syncs = {"flush.messages": "1", "flush.ms": "0"}
    native, persisted = (calls.TOPIC, "native"), (calls.TOPIC, "persisted")
    with started(kind) as bridge, connect(bridge) as conn:
        create(bridge, "native")
        create(bridge, "persisted", PERSISTED)

        for one in ({name: value} for name, value in syncs.items()):
            answers = [calls.alter(conn, native, one, validate=validate) for validate in (True, False)]
            for answer in *answers, calls.replace(conn, native, one):
                assert answer["err"] == calls.INVALID_CONFIG and "Create a new topic" in answer["msg"], answer

        done(calls.alter(conn, calls.CLUSTER, {"log.flush.interval.messages": "1", "log.flush.interval.ms": "0"}))
        assert [calls.describe(conn, native)[name]["value"] for name in syncs] == [NEVER, NEVER]
        assert {name: calls.describe(conn, persisted)[name]["value"] for name in syncs} == syncs

        done(calls.alter(conn, persisted, syncs))
        done(calls.alter(conn, native, {"flush.messages": "1000"}))
        assert calls.describe(conn, native)["flush.messages"]["value"] == "1000"
