"""Nodes of Apache's server are killed, stopped and paused while clients work. traffic.py has the clients.

Node 0 is the first leader. The named node is the one in IGGY_ADDR. A sleep is the length of a fault, or the
time in which its late effects would show.
"""

import contextlib
from time import monotonic, sleep

import pytest
from confluent_kafka import Consumer, Producer, TopicPartition
from confluent_kafka.admin import AdminClient

import kafka
from tests.bridge.apache.scenario import scenario
from tests.bridge.apache.traffic import TOPIC, say
from tests.support.server import ROOT_PASSWORD, ROOT_USER, ready
from tests.support.wait import wait_until

pytestmark = pytest.mark.apache

LOGIN = {
    "security.protocol": "SASL_PLAINTEXT",
    "sasl.mechanism": "PLAIN",
    "sasl.username": ROOT_USER,
    "sasl.password": ROOT_PASSWORD,
}

# ---- one node ----


def test_single_restart(tmp_path):
    with scenario(tmp_path, count=1) as run:
        run.load()
        run.iggy.stop(0)
        sleep(5)
        run.iggy.start(0)
        run.flows()


def test_single_kill(tmp_path):
    with scenario(tmp_path, count=1, TOPIC_DURABILITY="persisted") as run:
        run.load()
        run.iggy.kill(0)
        sleep(5)
        run.iggy.start(0)
        run.flows()
        sleep(20)


def test_gateway_kill(tmp_path):
    with scenario(tmp_path, count=1) as run:
        run.load()
        run.gateway.kill()
        run.gateway.start()
        run.flows()


# ---- three nodes, of which one is killed ----


@pytest.mark.three_nodes
def test_calm(tmp_path):
    with scenario(tmp_path, named=1) as run:
        run.load()
        sleep(10)


def kill_leader(run):
    run.load()
    run.iggy.kill(0)
    run.flows()
    run.iggy.start(0)
    sleep(10)


@pytest.mark.three_nodes
def test_kill_leader(tmp_path):
    with scenario(tmp_path, named=1) as run:
        kill_leader(run)


@pytest.mark.three_nodes
def test_kill_named_leader(tmp_path):
    with scenario(tmp_path) as run:
        kill_leader(run)


@pytest.mark.three_nodes
def test_kill_leader_gateway_silent(tmp_path):
    """A control: an election without the gateway's logins."""
    with scenario(tmp_path, named=1) as run:
        run.load()
        run.gateway.pause()
        run.iggy.kill(0)
        sleep(12)
        run.gateway.resume()
        run.flows()


@pytest.mark.three_nodes
def test_kill_follower(tmp_path):
    with scenario(tmp_path) as run:
        run.load()
        run.iggy.kill(2)
        sleep(8)
        run.flows()
        run.iggy.start(2)
        sleep(10)


@pytest.mark.three_nodes
def test_kill_named_follower(tmp_path):
    with scenario(tmp_path, named=2) as run:
        run.load()
        run.iggy.kill(2)
        sleep(8)
        run.flows()
        run.serves_a_new_producer()
        run.iggy.start(2)
        sleep(10)


@pytest.mark.three_nodes
def test_login_while_named_down(tmp_path):
    with scenario(tmp_path, named=2) as run:
        with_logins = run.add_gateway("with-logins", SASL_ENABLED="true")
        client = run.client | LOGIN | {"bootstrap.servers": with_logins.bootstrap}
        run.load()
        assert TOPIC in AdminClient(client).list_topics(timeout=30).topics
        run.iggy.kill(2)
        assert TOPIC in AdminClient(client).list_topics(timeout=30).topics
        assert with_logins.stop() == 0


@pytest.mark.three_nodes
def test_start_while_named_down(tmp_path):
    """The first node in the list of IGGY_ADDR is down."""
    with scenario(tmp_path, named=2) as run:
        run.iggy.kill(2)
        assert run.gateway.stop() == 0
        run.gateway.settings["IGGY_ADDR"] = ",".join(reversed(run.iggy.addresses))
        run.gateway.start(seconds=90)
        run.load()


# ---- nodes that hang: their connections stay open ----


@pytest.mark.three_nodes
def test_pause_leader(tmp_path):
    with scenario(tmp_path, named=1) as run:
        run.load()
        run.iggy.pause(0)
        run.flows()
        run.iggy.resume(0)
        sleep(10)


@pytest.mark.three_nodes
def test_pause_named_leader(tmp_path):
    with scenario(tmp_path) as run:
        run.load()
        run.iggy.pause(0)
        run.flows()
        run.serves_a_new_producer()
        run.iggy.resume(0)
        sleep(10)


def depose_leader(run):
    run.iggy.pause(0)
    sleep(8)
    run.iggy.resume(0)
    run.flows()


@pytest.mark.three_nodes
def test_pause_leader_briefly(tmp_path):
    with scenario(tmp_path) as run:
        run.load()
        depose_leader(run)


def reads_follow_writes(run, topic):
    """Ten times: write and commit, ask for the commit, and read at the end that was just acknowledged."""
    producer, ends = Producer(run.client), []
    group = Consumer(run.client | {"group.id": "r", "enable.auto.commit": False})
    reader = kafka.KafkaConsumer(  # it fetches at once after a seek
        bootstrap_servers=run.gateway.bootstrap, auto_offset_reset="earliest", fetch_max_wait_ms=20
    )
    place = kafka.TopicPartition(topic, 0)
    reader.assign([place])

    with contextlib.closing(group), contextlib.closing(reader):
        for _ in range(10):
            for _ in range(3):
                producer.produce(topic, b"r", partition=0, on_delivery=lambda _, m: ends.append(m.offset() + 1))
            assert producer.flush(30) == 0

            group.commit(offsets=[TopicPartition(topic, 0, ends[-1])], asynchronous=False)
            assert group.committed([TopicPartition(topic, 0)], 20)[0].offset == ends[-1], "an older commit"

            reader.seek(place, ends[-1])
            assert not reader.poll(1500), "the reader was reset"


@pytest.mark.three_nodes
def test_reads_after_failover(tmp_path):
    """The deposed leader keeps running, and answers reads late and without an error."""
    with scenario(tmp_path) as run:
        run.create("reread")
        run.load()
        reads_follow_writes(run, "reread")
        depose_leader(run)
        sleep(45)
        reads_follow_writes(run, "reread")


@pytest.mark.three_nodes
def test_pause_follower(tmp_path):
    with scenario(tmp_path) as run:
        run.load()
        run.iggy.pause(2)
        sleep(15)
        run.flows()
        run.iggy.resume(2)
        sleep(10)


@pytest.mark.three_nodes
def test_pause_named_follower(tmp_path):
    with scenario(tmp_path, named=2) as run:
        run.load()
        run.iggy.pause(2)
        sleep(5)
        run.flows()
        run.serves_a_new_producer()
        run.iggy.resume(2)
        sleep(10)


@pytest.mark.three_nodes
def test_no_quorum(tmp_path):
    with scenario(tmp_path) as run:
        run.load()
        address, began = run.gateway.http_address, monotonic()
        run.iggy.pause(1, 2)
        wait_until(lambda: "quorum" in ready(address)[1], lambda: ready(address), 15, pause=0.2)
        say(f"after {monotonic() - began:.1f} s:", ready(address))

        sleep(max(0, began + 40 - monotonic()))
        status, reason = ready(address)
        assert (status, "quorum" in reason) == (503, True), reason

        run.iggy.resume(1, 2)
        run.flows()
        wait_until(lambda: ready(address)[0] == 200, lambda: ready(address), 30, pause=0.2)


# ---- orderly restarts ----


def restart_each(run, seconds_down):
    run.load()
    for node in run.iggy.nodes:
        run.iggy.stop(node)
        sleep(seconds_down)
        run.iggy.start(node)
        run.flows()
        sleep(10)


@pytest.mark.three_nodes
def test_rolling(tmp_path):
    with scenario(tmp_path) as run:
        restart_each(run, seconds_down=8)


@pytest.mark.three_nodes
def test_rolling_fast(tmp_path):
    with scenario(tmp_path) as run:
        restart_each(run, seconds_down=0)


@pytest.mark.three_nodes
def test_topic_after_failover(tmp_path):
    """The primary of a new partition is not the metadata leader."""
    with scenario(tmp_path) as run:
        run.iggy.stop(0)
        sleep(9)
        run.iggy.start(0)
        sleep(8)
        run.load()


@pytest.mark.three_nodes
def test_new_gateway_after_failover(tmp_path):
    """As above, and the gateway starts again, so no earlier write has shown it the primaries."""
    with scenario(tmp_path) as run:
        run.iggy.stop(0)
        sleep(9)
        run.iggy.start(0)
        sleep(8)
        run.load()
        for _ in range(3):
            run.gateway.kill()
            run.gateway.start()
            run.flows()
