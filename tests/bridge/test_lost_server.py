"""A server that goes and comes back, topics that go, and a user who may not: what waiting clients are told, and when."""

import time

import pytest

from tests.bridge.kinds import ALL, protocol_of
from tests.support.bridge import gateway
from tests.support.deployment import deployment
from tests.support.kwire import Conn, batch, batches, perr
from tests.support.sdk import Client, sdk_for
from tests.support.server import ROOT_PASSWORD, ROOT_USER
from tests.support.wait import wait_until

pytestmark = pytest.mark.build("asan")

CALL = 15.0  # F-1
SLACK = 3.0
LONG_WAIT_MS = 60000  # of a Fetch that must be answered earlier: within CALL, which is less than the 25 s of a request that waits at the Iggy server
TOPIC = "waiting"


@pytest.fixture(params=ALL)
def bridge(request, tmp_path):
    with deployment(request.param, tmp_path, AUTO_CREATE_TOPICS="false", TOPIC_DURABILITY="persisted", ACCEPT_VOLATILE="true") as both:
        both.kind, both.generation = request.param, protocol_of(request.param)
        both.is_cluster = request.param == "apache-cluster"
        yield both


@pytest.fixture
def conn(bridge):
    one = Conn(bridge.bootstrap, timeout=40)
    yield one
    one.close()


def make(conn, topic=TOPIC, partitions=1):
    answer = conn.rq("CreateTopics", 4, {"topics": [{"name": topic, "n": partitions, "rf": 1}]})
    assert answer["topics"][0]["err"] == 0, answer


def delete(conn, topic=TOPIC):
    answer = conn.rq("DeleteTopics", 3, {"names": [topic]})
    assert answer["topics"][0]["err"] == 0, answer


def send(conn, value=b"v", topic=TOPIC, timeout=5000):
    part = {"p": 0, "rec": batch([(b"", value)])}
    return perr(conn.rq("Produce", 9, {"acks": -1, "timeout": timeout, "topics": [{"name": topic, "parts": [part]}]}))


def ask_fetch(conn, offset, wait, topic=TOPIC):
    part = {"p": 0, "off": offset, "max": 1 << 20}
    conn.send("Fetch", 11, {"wait": wait, "min": 1, "max": 1 << 20, "topics": [{"name": topic, "parts": [part]}]})


def fetch(conn, offset, wait=0, topic=TOPIC):
    ask_fetch(conn, offset, wait, topic)
    return perr(conn.recv())


def latest(conn, topic=TOPIC):
    return perr(conn.rq("ListOffsets", 5, {"topics": [{"name": topic, "parts": [{"p": 0, "ts": -1}]}]}))


def metadata(conn, topic=TOPIC):
    answer = conn.rq("Metadata", 9, {"topics": [{"name": topic}], "auto": False})
    return answer["topics"][0]["err"]


def timed(work):
    began = time.monotonic()
    return work(), time.monotonic() - began


def patience(bridge):
    """A cluster needs an election after a restart, and a late copy may answer a read beyond the end (D2-26)."""
    return 4 * CALL if bridge.is_cluster else CALL


# ---- a server that goes ----


def test_every_request_is_answered_while_the_server_is_away_and_served_when_it_is_back(bridge, conn):
    make(conn)
    assert send(conn)["err"] == 0
    time.sleep(0.15)  # what was looked up before the record counts for 0.1 s (D2-50)
    bridge.server.kill()
    for what, codes in (
        (lambda: send(conn)["err"], {6, 7}),
        (lambda: fetch(conn, 0)["err"], {6}),
        (lambda: latest(conn)["err"], {6, 7}),
        (lambda: metadata(conn), {0, 5}),
        (lambda: conn.rq("CreateTopics", 4, {"topics": [{"name": "other", "n": 1, "rf": 1}], "timeout": 1000})["topics"][0]["err"], {7}),
        (lambda: conn.rq("DeleteTopics", 3, {"names": [TOPIC], "timeout": 1000})["topics"][0]["err"], {7}),
        (lambda: conn.rq("InitProducerId", 1, {})["err"], {0}),
    ):
        code, seconds = timed(what)
        assert code in codes
        assert seconds < CALL + SLACK
    bridge.server.start()
    wait_until(lambda: send(conn, b"w")["err"] == 0, "records are taken again", patience(bridge))
    wait_until(lambda: b"w" in [record.val for found in batches(fetch(conn, 0)["rec"] or b"") for record in found["recs"]], "and served", CALL)


def test_a_fetch_that_waits_outlives_the_server(bridge, conn):
    """It is answered when its wait is over at the latest; the next one goes on where it was."""
    make(conn)
    assert send(conn)["err"] == 0
    waiting = Conn(bridge.bootstrap, timeout=CALL)
    for node in bridge.server.nodes if bridge.is_cluster and bridge.generation == "0.11" else ():  # a follower of Iggy 0.9 serves a record before it stores it
        partition = bridge.server.folder / f"data-{node}/streams/0/topics/0/partitions/0"
        wait_until(lambda: any(file.stat().st_size for file in partition.glob("*.log")), "each node has stored the record", CALL)
    ask_fetch(waiting, 1, 4000)
    time.sleep(0.3)
    bridge.server.kill()
    assert perr(waiting.recv())["err"] in (0, 6)
    bridge.server.start()
    wait_until(lambda: send(conn, b"new")["err"] == 0, "a record is taken", patience(bridge))
    wait_until(lambda: b"new" in [record.val for found in batches(fetch(waiting, 1, 200)["rec"] or b"") for record in found["recs"]], "and comes", CALL)
    waiting.close()


def test_a_gateway_ends_in_order_without_its_server(bridge, conn):
    make(conn)
    ask_fetch(conn, 0, LONG_WAIT_MS)
    bridge.server.kill()
    assert bridge.gateway.stop(CALL) == 0
    bridge.server.start()
    bridge.gateway.start()


# ---- topics that go ----


def test_a_topic_deleted_through_the_gateway_ends_what_waits_for_it(bridge, conn):
    make(conn)
    waiting = Conn(bridge.bootstrap, timeout=CALL)
    ask_fetch(waiting, 0, LONG_WAIT_MS)
    time.sleep(0.3)
    delete(conn)
    assert perr(waiting.recv())["err"] == 3
    assert send(conn)["err"] == 3
    assert fetch(conn, 0)["err"] == 3
    assert latest(conn)["err"] == 3
    assert metadata(conn) == 3
    waiting.close()


def root(bridge):
    client = Client(sdk_for(bridge.kind), bridge.server.iggy_address)
    client.login(user=ROOT_USER, password=ROOT_PASSWORD)
    return client


def test_a_topic_deleted_by_an_iggy_client_ends_what_waits_for_it(bridge, conn):
    make(conn)
    assert send(conn)["err"] == 0
    waiting = Conn(bridge.bootstrap, timeout=CALL)
    ask_fetch(waiting, 1, LONG_WAIT_MS)
    time.sleep(0.3)
    iggy = root(bridge)
    iggy.delete_topic(stream="kafka", topic=TOPIC)
    assert perr(waiting.recv())["err"] == 3
    assert send(conn)["err"] == 3
    assert fetch(conn, 0)["err"] == 3
    wait_until(lambda: metadata(conn) == 3, "the topic is not listed", CALL)
    iggy.close()
    waiting.close()


def test_a_topic_made_anew_is_another_one(bridge, conn):
    make(conn)
    for _ in range(3):
        assert send(conn, b"old")["err"] == 0
    iggy = root(bridge)
    iggy.delete_topic(stream="kafka", topic=TOPIC)
    iggy.create_topic(stream="kafka", topic=TOPIC, partitions=1)
    iggy.close()
    answer = send(conn, b"new")
    if answer["err"]:  # who knew the old one may be told so once
        assert answer["err"] in (3, 6)
        answer = send(conn, b"new")
    assert (answer["err"], answer["base"]) == (0, 0)
    assert send(conn, b"more")["base"] == 1  # with 0.11 an end of 1 proves nothing (D2-26)
    wait_until(lambda: fetch(conn, 3)["err"] == 1, "nothing of the old topic is left", patience(bridge))
    found = fetch(conn, 0)
    assert found["err"] == 0 and [record.val for one in batches(found["rec"]) for record in one["recs"]] == [b"new", b"more"]


def test_producers_and_consumers_of_a_deleted_topic_are_told_and_live_on(bridge, conn):
    """librdkafka, as it comes: the next topic works in the same client."""
    from confluent_kafka import Consumer, KafkaError, Producer, TopicPartition

    make(conn)
    make(conn, "next")
    told = []
    producer = Producer({"bootstrap.servers": bridge.bootstrap, "delivery.timeout.ms": 8000, "log_level": 0, "enable.idempotence": True})
    consumer = Consumer({"bootstrap.servers": bridge.bootstrap, "group.id": "g", "log_level": 0, "auto.offset.reset": "earliest"})
    consumer.assign([TopicPartition(TOPIC, 0, 0), TopicPartition("next", 0, 0)])
    producer.produce(TOPIC, b"before", partition=0, on_delivery=lambda error, _: told.append(error))
    assert producer.flush(10) == 0 and told == [None]
    delete(conn)
    producer.produce(TOPIC, b"after", partition=0, on_delivery=lambda error, _: told.append(error))
    assert producer.flush(12) == 0
    assert told[1].code() in (KafkaError.UNKNOWN_TOPIC_OR_PART, KafkaError._MSG_TIMED_OUT, KafkaError._UNKNOWN_TOPIC, KafkaError._UNKNOWN_PARTITION)
    producer.produce("next", b"value", partition=0, on_delivery=lambda error, _: told.append(error))
    assert producer.flush(12) == 0 and told[2] is None
    seen = []

    def next_is_read():
        message = consumer.poll(0.5)
        if message is not None and not message.error():
            seen.append((message.topic(), message.value()))
        return ("next", b"value") in seen

    wait_until(next_is_read, "the other topic is read", CALL)
    consumer.close()


# ---- a user who may not ----


@pytest.fixture
def user(bridge, conn):
    """A user of the server who may see everything and change nothing, and a gateway that logs in as it."""
    make(conn)
    assert send(conn)["err"] == 0
    iggy = root(bridge)
    iggy.create_user(name="looker", password="looker-secret", permissions={"global": {"read_streams": True, "read_topics": True}})
    iggy.close()
    with gateway(bridge.server.iggy_address, IGGY_USERNAME="looker", IGGY_PASSWORD="looker-secret", AUTO_CREATE_TOPICS="true") as one:
        yield one


def test_a_user_without_permissions_is_told_29(bridge, user):
    conn = Conn(user.bootstrap, timeout=20)
    assert metadata(conn) == 0
    assert fetch(conn, 0)["err"] == 0  # who may read topics may poll
    assert send(conn)["err"] == 29
    assert conn.rq("CreateTopics", 4, {"topics": [{"name": "mine", "n": 1, "rf": 1}]})["topics"][0]["err"] == 29
    assert conn.rq("DeleteTopics", 3, {"names": [TOPIC]})["topics"][0]["err"] == 29
    assert conn.rq("CreatePartitions", 1, {"topics": [{"name": TOPIC, "count": 2}], "timeout": 5000})["topics"][0]["err"] == 29
    answer = conn.rq("Metadata", 9, {"topics": [{"name": "made-by-asking"}], "auto": True})
    assert answer["topics"][0]["err"] == 29
    iggy = root(bridge)
    iggy.permit(user="looker", permissions=None)
    iggy.close()
    wait_until(lambda: fetch(conn, 0)["err"] == 29, "a Fetch is denied", CALL)
    wait_until(lambda: latest(conn)["err"] == 29, "ListOffsets is", CALL)
    wait_until(lambda: metadata(conn) == 29, "Metadata is", CALL)
    conn.close()


def test_a_user_who_may_not_see_the_stream_can_t_start_a_gateway(bridge, conn, tmp_path):
    make(conn)
    iggy = root(bridge)
    iggy.create_user(name="nobody", password="nobody-secret")
    iggy.close()
    one = gateway(bridge.server.iggy_address, str(tmp_path), IGGY_USERNAME="nobody", IGGY_PASSWORD="nobody-secret").spawn()
    assert one.process.wait(CALL + SLACK) == 1
    last = one.log().splitlines()[-1]
    assert "can't start the bridge" in last and "stream" in last and "Unauthorized" in last and "nobody-secret" not in one.log(), last


def test_permissions_that_are_taken_away_count_at_once(bridge, conn):
    make(conn)
    iggy = root(bridge)
    may = {"read_streams": True, "read_topics": True, "send_messages": True}
    iggy.create_user(name="writer", password="writer-secret", permissions={"global": may})
    with gateway(bridge.server.iggy_address, IGGY_USERNAME="writer", IGGY_PASSWORD="writer-secret") as one:
        other = Conn(one.bootstrap, timeout=20)
        assert send(other)["err"] == 0
        iggy.permit(user="writer", permissions={"global": {"read_streams": True, "read_topics": True}})
        assert send(other)["err"] == 29
        iggy.delete_user(user="writer")
        code = send(other)["err"]
        assert code in (29, -1, 6, 7), code
        other.close()
    iggy.close()
