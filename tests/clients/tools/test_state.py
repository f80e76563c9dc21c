"""The answers to tools follow the state of the server: producers, replicas and brokers (D18-1 to D18-7)."""

import re
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing

import pytest

from tests import ROOT
from tests.support.asks import connect
from tests.support.deployment import deployment
from tests.support.kwire import batch, mktopic, produce, rnd
from tests.support.permissions import error

DOCUMENT = ROOT / "docs/COMPATIBILITY.md"
TIME = 1_700_000_000_000
UNKNOWN_PARTITION, BAD_FACTOR, BAD_ASSIGNMENT = 3, 38, 39


@pytest.fixture(scope="module", autouse=True, params=["release", pytest.param("tsan", marks=pytest.mark.build("tsan"))])
def build():
    """The servers below start anew for each build."""


@pytest.fixture(scope="module")
def embedded(build):
    with deployment("embedded", ACCEPT_ANY_REPLICATION="true") as server:
        yield server


@pytest.fixture(scope="module")
def gateways(build):
    with deployment("cluster", gateways=2) as servers:
        yield servers


@pytest.fixture(params=["embedded", "gateways"])
def server(request):
    return request.getfixturevalue(request.param).brokers[0]


def send(conn, topic, producer, sequence):
    records = batch(n=2, ts=TIME + sequence, pid=producer, epoch=0, seq=sequence)
    assert error(produce(conn, [(topic, 0, records)], timeout=60000)) == 0


def producers(conn, topic, partition=0):
    """The error code, or the last sequence and time by producer id."""
    answer = conn.rq("DescribeProducers", 0, {"topics": [{"name": topic, "parts": [partition]}]})
    (part,) = answer["topics"][0]["parts"]
    return part["err"] or {one["producer"]: (one["seq"], one["ts"]) for one in part["producers"]}


def test_producers_are_listed_while_they_write_and_end_with_their_topic(server):
    def write(producer):
        with closing(connect(server)) as own:
            for sequence in range(0, 20, 2):
                send(own, topic, producer, sequence)
                assert producers(own, topic)[producer] == (sequence + 1, TIME + sequence)

    conn = connect(server)
    assert mktopic(conn, topic := rnd(), 2) == 0
    ids = [conn.rq("InitProducerId", 4)["pid"] for _ in range(3)]
    with ThreadPoolExecutor() as pool:
        list(pool.map(write, ids))
    expected = [UNKNOWN_PARTITION, dict.fromkeys(ids, (19, TIME + 18)), {}, UNKNOWN_PARTITION]
    assert [producers(conn, topic, partition) for partition in (-1, 0, 1, 2)] == expected

    assert error(conn.rq("DeleteTopics", 5, {"names": [topic]})) == 0
    assert producers(conn, topic) == UNKNOWN_PARTITION
    assert mktopic(conn, topic) == 0
    assert producers(conn, topic) == {}


def test_the_embedded_log_lists_producers_after_a_restart(embedded):
    with closing(connect(embedded)) as conn:
        assert mktopic(conn, topic := rnd()) == 0
        send(conn, topic, 7, 0)

    assert embedded.stop() == 0
    assert producers(connect(embedded.start()), topic) == {7: (1, TIME)}


def test_other_replicas_than_the_present_ones_need_several_gateways(server, embedded):
    def assign(replicas, resize=True):
        body = {"resize": resize, "topics": [{"name": topic, "parts": [{"p": 0, "replicas": replicas}]}]}
        (part,) = conn.rq("AlterPartitionReassignments", 1, body)["topics"][0]["parts"]
        return part["err"], part["msg"]

    conn, topic = connect(server), rnd()
    assert error(conn.rq("CreateTopics", 7, {"topics": [{"name": topic, "n": 1, "rf": 3}]})) == 0
    present = conn.rq("Metadata", 12, {"topics": [{"name": topic}]})["topics"][0]["parts"][0]["replicas"]

    sentence = "This server cannot move replicas or change their number."
    assert assign(present) == (0, None)
    if server is not embedded:
        assert assign([1], resize=False)[0] == BAD_FACTOR
        assert assign([1]) == (0, None)
        return

    assert assign([1]) == (BAD_ASSIGNMENT, sentence)
    assert assign([1], resize=False) == (BAD_FACTOR, sentence)
    assert server.lines('feature="reassignment of partitions"')


def test_all_gateways_describe_the_same_quorum(gateways):
    gateways.settle()
    body = {"topics": [{"name": "__cluster_metadata", "parts": [{"p": 0}]}]}
    first, second = (connect(gateways[node]).rq("DescribeQuorum", 2, body) for node in (1, 2))
    (part,) = first["topics"][0]["parts"]

    assert first == second and part["leader"] == 1
    assert [[one["id"] for one in part[role]] for role in ("voters", "observers")] == [[1], [2]]
    assert first["nodes"][0]["listeners"][0]["port"] & 0xFFFF == gateways[1].port


def test_the_document_names_the_apis_that_are_listed(server, embedded):
    documented = set()
    for key, own, bridge in re.findall(r"^\| (\d+) \| \w+ \| \S+ \| (.*) \| (.*) \|$", DOCUMENT.read_text(), re.M):
        text = own if server is embedded or bridge.startswith("The same") else bridge
        if not text.startswith(("Not served", "Only on a SASL listener", "Only on a listener with authentication")):
            documented.add(int(key))

    assert {api["key"] for api in connect(server).rq("ApiVersions", 0)["keys"]} == documented
    assert not documented & {24, 25, 26, 27, 28}  # transactions (D15-1)
