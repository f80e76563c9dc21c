"""What a restart of Iggy means for records that are old, and for admin requests (D6-11, F-1)."""

import contextlib

import pytest

from tests.bridge.kinds import APACHE
from tests.support.application import read_log
from tests.support.asks import TOPIC_RESOURCE, connect, write
from tests.support.deployment import deployment
from tests.support.direct import Direct
from tests.support.kwire import mktopic
from tests.support.metrics import metrics
from tests.support.wait import wait_until
from tests.support.wire import ident, topic_header

pytestmark = pytest.mark.build("asan")

KINDS = ["0.11", APACHE[0]]
GET_TOPIC, GROUP_RESOURCE, TIMED_OUT = 300, 32, 7
IN_MEMORY = "keeps the newest records of these topics in memory"
LONG = {"timeout": 240_000}


# ---- records in Iggy's memory ----


@contextlib.contextmanager
def direct(bridge):
    iggy = Direct(bridge.server.iggy_address)
    with contextlib.closing(iggy.client):
        yield iggy


@pytest.mark.parametrize("durability", [None, "buffered"])
@pytest.mark.parametrize("kind", KINDS)
@pytest.mark.protocol_0_11
def test_iggy_saves_each_message_of_a_new_topic_unless_it_is_buffered(kind, durability):
    with deployment(kind, TOPIC_DURABILITY=durability) as bridge, connect(bridge) as conn, direct(bridge) as iggy:
        assert mktopic(conn, "t") == 0
        write(conn, "t", [b"record"])
        topic, _ = topic_header(iggy.client.read(GET_TOPIC, ident("kafka") + ident("t")))

        assert ("messages_required_to_save" in str(topic["explicit"])) == (durability is None)
        assert not bridge.gateway.lines(IN_MEMORY)


@pytest.mark.apache
@pytest.mark.parametrize("kind", ["apache", "apache-cluster"])
def test_a_quiet_topic_survives_a_kill(kind):
    values = [b"schema %d" % number for number in range(20)]
    with deployment(kind) as bridge:
        with connect(bridge) as conn:
            assert mktopic(conn, "quiet") == 0
            write(conn, "quiet", values)
        for node in bridge.server.nodes if kind == "apache-cluster" else ():  # a follower stores it a moment later
            files = bridge.server.folder / f"data-{node}/streams/0/topics/0/partitions/0"
            wait_until(lambda files=files: any(one.stat().st_size for one in files.glob("*.log")), "each replica")

        bridge.server.kill()
        bridge.server.start()
        assert [value for _, value in read_log(bridge.bootstrap, "quiet", 0, len(values))] == values


@pytest.mark.parametrize("kind", KINDS)
@pytest.mark.protocol_0_11
def test_a_gateway_warns_once_of_topics_that_iggy_keeps_in_memory(kind):
    with deployment(kind, crash_rules=kind == "0.11", ACCEPT_VOLATILE="true") as bridge, direct(bridge) as iggy:
        for topic in "orders", "payments":
            iggy.create_topic(topic, 1, is_persisted=False)
        with connect(bridge) as conn:
            assert mktopic(conn, "saved") == 0
            for topic in "saved", "orders", "payments":
                write(conn, topic, [b"record"])
        (warning,) = bridge.gateway.lines(IN_MEMORY)
        assert 'count=1 topics="orders"' in warning

        assert bridge.gateway.stop() == 0
        (warning,) = bridge.gateway.start().lines(IN_MEMORY)
        assert 'count=2 topics="orders,payments"' in warning


# ---- admin requests ----


def change_of(kind, name, key, value):
    resource = {"type": kind, "name": name, "configs": [{"name": key, "op": 0, "value": value}]}
    return "IncrementalAlterConfigs", 1, {"res": [resource]}


def creation_of(name, timeout=LONG, **configs):
    topic = {"name": name, "n": 1, "rf": 1, "configs": [{"name": key, "value": one} for key, one in configs.items()]}
    return "CreateTopics", 4, {"topics": [topic]} | timeout


def error_of(answer):
    return (answer.get("topics") or answer["res"])[0]["err"]


def wait_for_requests(bridge, count):
    wait_until(lambda: metrics(bridge.gateway)["requests_in_flight"][()] == count, "the requests")


@pytest.mark.parametrize("kind", [*KINDS, "0.12"])
def test_admin_requests_wait_for_iggy_until_their_timeout(kind):
    requests = [
        creation_of("plain"),
        creation_of("may.collide", **{"retention.ms": "60000"}),
        ("DeleteTopics", 4, {"names": ["deleted"]} | LONG),
        ("DeleteTopics", 6, {"topics": [{"name": "found-first"}]} | LONG),
        ("CreatePartitions", 1, {"topics": [{"name": "grown", "count": 2}]} | LONG),
        change_of(TOPIC_RESOURCE, "changed", "retention.ms", "60000"),
        change_of(GROUP_RESOURCE, "group", "consumer.session.timeout.ms", "50000"),
        ("DescribeConfigs", 2, {"res": [{"type": TOPIC_RESOURCE, "name": "described"}]}),
    ]
    with deployment(kind, HTTP_ADDR="127.0.0.1:0") as bridge, contextlib.ExitStack() as stack:
        with connect(bridge) as conn:
            assert not any(mktopic(conn, name) for name in ("deleted", "found-first", "grown", "changed", "described"))
        assert bridge.gateway.stop() == 0  # so no topic is cached
        bridge.gateway.start()
        bridge.server.stop()

        short, *conns = (stack.enter_context(connect(bridge)) for _ in range(1 + len(requests)))
        for conn, request in zip(conns, requests, strict=True):
            conn.send(*request)
        assert error_of(short.rq(*creation_of("short", {"timeout": 1000}))) == TIMED_OUT

        bridge.server.start()
        assert [error_of(conn.response()) for conn in conns] == [0] * len(requests)
        listed = {one["name"]: len(one["parts"]) for one in short.rq("Metadata", 4, {"topics": None})["topics"]}
        assert listed == {"plain": 1, "may.collide": 1, "grown": 2, "changed": 1, "described": 1}


@pytest.mark.parametrize("drain_seconds", [0, 600])
def test_the_wait_ends_with_its_client_and_with_the_gateway(drain_seconds):
    with deployment("0.11", HTTP_ADDR="127.0.0.1:0", SHUTDOWN_DRAIN_TIMEOUT_SECS=drain_seconds) as bridge:
        bridge.server.kill()
        with connect(bridge) as leaving:
            leaving.send(*creation_of("abandoned"))
            wait_for_requests(bridge, 1)
        wait_for_requests(bridge, 0)

        with connect(bridge) as staying:
            staying.send(*creation_of("stopped"))
            wait_for_requests(bridge, 1)
            assert bridge.gateway.stop() == 0


# ---- Kafka Connect ----


@pytest.mark.parametrize(("kind", "gateways", "warns"), [("0.11", None, True), ("0.11", 1, False), ("embedded", None, False)])
def test_a_connect_worker_gets_a_warning_where_members_do_not_survive_a_restart(kind, gateways, warns):
    with deployment(kind, gateways=gateways, GROUP_INITIAL_REBALANCE_DELAY_MS=0) as running, connect(running) as conn:
        for protocol_type in "consumer", "connect":
            join = {"group": protocol_type, "ptype": protocol_type, "protos": [{"name": "any", "meta": b""}]}
            assert conn.rq("JoinGroup", 3, join | {"session": 60_000})["err"] == 0

        warnings = running.brokers[0].lines("Kafka Connect needs IGGY_KAFKA_CLUSTER=on")
        assert ['group="connect"' in line for line in warnings] == [True] * warns
