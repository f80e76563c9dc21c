"""Three gateways are one cluster: they give the same answers, and a client may change between them."""

import contextlib
import uuid

import pytest

from tests.support.asks import LATEST, offset_at, setting, write
from tests.support.deployment import deployment
from tests.support.gateways import PROBES
from tests.support.kwire import Conn, batch, batches, fetch, fetch_all, fetch_body, mktopic, perr, produce, rnd, topic_id
from tests.support.wait import wait_until

pytestmark = pytest.mark.build("asan")

UNKNOWN_TOPIC, TIMED_OUT, NO_COORDINATOR, BAD_ASSIGNMENT, UNKNOWN_TOPIC_ID = 3, 7, 15, 39, 100
BROKER_RESOURCE = 4


@pytest.fixture(scope="module")
def standin():
    with deployment("cluster", gateways=3, THREADS=1) as gateways:
        yield gateways


@pytest.fixture(scope="module")
def older():
    """Protocol 0.11, with the variables of Apache's gateway. The addresses in BROKERS are not used."""
    gateways = deployment("0.11", gateways=3, THREADS=1, BROKERS="1@127.0.0.1:1,2@127.0.0.1:2,3@127.0.0.1:3")
    del gateways.settings["CLUSTER"]
    with gateways:
        yield gateways


@pytest.fixture
def conns(request):
    """A connection to each gateway."""
    gateways = request.getfixturevalue(getattr(request, "param", "standin"))
    gateways.settle()
    with contextlib.ExitStack() as stack:
        yield [stack.enter_context(gateways.connect(node)) for node in (1, 2, 3)]


on_both_protocols = pytest.mark.parametrize("conns", ["standin", "older"], indirect=True)


def create(conn, name, partitions=-1, factor=-1, assigned=()):
    assigns = [{"p": partition, "brokers": brokers} for partition, brokers in enumerate(assigned)]
    topic = {"name": name, "n": partitions, "rf": factor, "assigns": assigns}
    return conn.rq("CreateTopics", 7, {"topics": [topic]})["topics"][0]["err"]


def grow(conn, name, count):
    assert (
        conn.rq("CreatePartitions", 3, {"topics": [{"name": name, "count": count}]})["topics"][0]["err"] == 0
    )


def described(conn, name):
    return conn.rq("Metadata", 12, {"topics": [{"name": name}]})["topics"][0]


def leaders(conn, name):
    return [partition["leader"] for partition in described(conn, name)["parts"]]


def addresses(conn):
    return {
        one["id"]: f"{one['host']}:{one['port']}"
        for one in conn.rq("Metadata", 12, {"topics": []})["brokers"]
    }


# ---- brokers ----


def test_all_gateways_describe_the_same_cluster(standin, conns):  # D4-10
    assert create(conns[1], name := rnd(), 60, 2) == 0
    first, *others = [conn.rq("Metadata", 12, {"topics": [{"name": name}]}) for conn in conns]
    assert others == [first, first] and first["controller"] == 1

    parts = first["topics"][0]["parts"]
    assert {tuple(one["replicas"]) for one in parts} == {(1, 2), (2, 3), (3, 1)}
    assert all(one["leader"] == one["replicas"][0] and one["isr"] == one["replicas"] for one in parts)

    for conn in conns:
        assert addresses(conn) == {node: standin[node].bootstrap for node in (1, 2, 3)}
        cluster = conn.rq("DescribeCluster", 0)
        assert all(cluster[key] == first[key] for key in ("brokers", "controller", "cluster"))

        asked = {"topics": [{"name": name}], "cursor": {"topic": name, "p": 7}}
        page = conn.rq("DescribeTopicPartitions", 0, asked)["topics"][0]["parts"]
        assert [{key: one[key] for key in parts[0]} for one in page] == parts[7:]


def test_each_gateway_reports_its_own_settings_and_replicas(conns):  # D17-1
    assert create(conns[0], name := rnd(), 30, 2) == 0
    for node, conn in enumerate(conns, 1):
        asked = {"type": BROKER_RESOURCE, "name": str(node), "keys": ["node.id"]}
        assert conn.rq("DescribeConfigs", 4, {"res": [asked]})["res"][0]["configs"][0]["value"] == str(node)

        (folder,) = conn.rq("DescribeLogDirs", 4, {"topics": [{"topic": name, "parts": list(range(30))}]})[
            "dirs"
        ]
        own = [one["p"] for one in described(conn, name)["parts"] if node in one["replicas"]]
        assert [one["p"] for one in folder["topics"][0]["parts"]] == own


def test_a_manual_assignment_may_name_any_gateways(conns):  # D6-4
    for wrong in ([[1, 9]], [[2, 3, 2]], [[1, 2], [3]], [[]]):
        assert create(conns[0], rnd(), assigned=wrong) == BAD_ASSIGNMENT

    assert create(conns[0], name := rnd(), assigned=[[2, 3], [3, 1]]) == 0
    assert [len(one["replicas"]) for one in described(conns[2], name)["parts"]] == [2, 2]


def test_a_gateway_that_leaves_and_returns_moves_only_its_own_partitions(standin, conns):
    assert create(conns[1], name := rnd(), 60) == 0
    before = leaders(conns[1], name)

    standin.stop(1)
    wait_until(lambda: list(addresses(conns[1])) == [2, 3], "two brokers")
    assert conns[1].rq("DescribeCluster", 0)["controller"] == 2
    assert all(new != 1 and old in (1, new) for old, new in zip(before, leaders(conns[1], name), strict=True))
    assert {len(one["replicas"]) for one in described(conns[1], name)["parts"]} == {3}

    standin.restart(1)
    wait_until(lambda: leaders(conns[1], name) == before, "the old leaders")


def test_clients_get_the_addresses_of_their_own_listener():
    def listeners(*names):
        return ",".join(f"{name}:PLAINTEXT://127.0.0.1:0" for name in names)

    with deployment("0.12", gateways=0) as gateways:
        gateways.add(1, LISTENERS=listeners("inside", "outside")).start()
        gateways.add(
            2, LISTENERS=listeners("INSIDE", "OUTSIDE"), ADVERTISED_LISTENERS="OUTSIDE://two.invalid:7"
        ).start()
        gateways.add(3, LISTENERS=listeners("inside")).start()
        owners = gateways.settle()

        outside = {1: gateways[1].listeners()["outside"], 2: "two.invalid:7"}
        with contextlib.closing(Conn(outside[1], timeout=60)) as conn:
            assert addresses(conn) == outside
            assert 'node_id=3 listener="outside"' in gateways[1].wait_for_line("another gateway has no listener")
            assert mktopic(conn, "t", 40) == 0 and set(leaders(conn, "t")) == {1, 2}

            found = conn.rq("FindCoordinator", 4, {"keys": PROBES})["coords"]
            expected = [outside.get(owner, NO_COORDINATOR) for owner in owners]
            assert [one["err"] or f"{one['host']}:{one['port']}" for one in found] == expected
        assert "another gateway has no listener with this name" in gateways[1].log()


# ---- one client, several gateways ----


@on_both_protocols
def test_a_change_of_a_topic_shows_at_once_on_the_other_gateways(conns):  # D2-50
    admin, reader, writer = conns
    name = rnd()

    def listed():
        return name in [topic["name"] for topic in reader.rq("Metadata", 12, {"topics": None})["topics"]]

    for life in range(3):
        assert not listed() and described(reader, name)["err"] == UNKNOWN_TOPIC
        assert mktopic(admin, name, cfg={"retention.ms": str(3600000 + life)}) == 0
        assert listed() and setting(reader, name, "retention.ms") == str(3600000 + life)
        by_id = topic_id(admin, name)
        assert write(writer, name, [b"%d" % life]) == 0
        assert len(fetch_all(reader, by_id, v=13, end=1, t=60)) == 1

        grow(admin, name, 2)
        assert write(writer, name, [b"new"], partition=1) == 0
        assert len(leaders(reader, name)) == 2
        assert len(fetch_all(reader, name, 1, end=1, t=60)) == 1

        assert admin.rq("DeleteTopics", 5, {"names": [name]})["topics"][0]["err"] == 0
    assert perr(produce(writer, [(name, 0, batch())]))["err"] == UNKNOWN_TOPIC
    assert perr(fetch(reader, [(by_id, 0, 1)], v=13, wait=30000))["err"] == UNKNOWN_TOPIC_ID


def test_a_group_gets_partitions_that_were_added_through_another_gateway(standin, conns):
    """The coordinator's own lookup would come after 30 s, which is longer than these heartbeats last."""
    assert create(conns[0], name := rnd(), 1) == 0
    member = {"group": standin.group_of(3, name), "member": str(uuid.uuid4()), "epoch": 0}

    def assigned(**fields):
        answer = conns[2].rq("ConsumerGroupHeartbeat", 1, member | fields)
        assert answer["err"] == 0, answer
        member["epoch"] = answer["epoch"]
        return answer["assigned"] and [one["parts"] for one in answer["assigned"]["parts"]]

    assert assigned(topics=[name], rebalance=60000, owned=[]) == [[0]]
    for count in (2, 3):
        grow(conns[0], name, count)
        for _ in range(200):
            if assigned() == [list(range(count))]:
                break
            fetch(conns[2], [(name, 0, 0)], wait=50)
        else:
            pytest.fail(f"the member has not got {count} partitions")


@on_both_protocols
def test_a_record_wakes_the_consumers_of_other_gateways_and_no_end_goes_back(conns):
    assert mktopic(conns[0], name := rnd()) == 0
    for offset in range(6):
        writer, waiter, other = (conns[(offset + n) % 3] for n in range(3))
        waiter.send("Fetch", 11, fetch_body(11, [(name, 0, offset)], wait=120000))
        assert offset_at(other, name, LATEST) == offset

        assert write(writer, name, [b"record"]) == offset
        at_end = perr(fetch(other, [(name, 0, offset + 1)], wait=0))
        assert (at_end["err"], at_end["hw"], offset_at(other, name, LATEST)) == (0, offset + 1, offset + 1)
        assert [one.off for found in batches(perr(waiter.recv(20))["rec"]) for one in found["recs"]] == [
            offset
        ]


@on_both_protocols
def test_gateways_with_the_same_instance_id_give_different_producer_ids(conns):  # D10-2
    assert len({conn.rq("InitProducerId", 4)["pid"] for conn in conns for _ in range(50)}) == 150


def test_an_idempotent_producer_changes_its_gateway_and_comes_back(conns):  # G-6
    first, second, third = conns
    assert mktopic(first, name := rnd()) == 0
    producer = third.rq("InitProducerId", 4)["pid"]

    def send(conn, sequence):
        answer = perr(produce(conn, [(name, 0, batch(pid=producer, epoch=0, seq=sequence))], timeout=30000))
        return answer["err"], answer["base"]

    assert send(first, 0) == send(second, 0) == (0, 0)

    assert send(first, 2)[0] != 0  # it has overtaken batch 1, which is on its way to the old leader
    assert [send(second, 1), send(second, 2)] == [(0, 1), (0, 2)]

    assert send(first, 3)[0] == TIMED_OUT
    assert [send(first, 3), send(first, 4)] == [(0, 3), (0, 4)]
    assert offset_at(third, name, LATEST) == 5
