"""Leaders and their epoch are agreed, clients can choose brokers, and a new leader answers as the old one."""

import concurrent.futures
import contextlib
import re

import confluent_kafka
import pytest

from tests.support.asks import LATEST, write
from tests.support.deployment import deployment
from tests.support.kwire import batch, batches, fetch, fetch_all, fetch_body, list_offset, mktopic, perr, produce, rnd
from tests.support.wait import wait_until

pytestmark = pytest.mark.build("asan")

OUT_OF_RANGE, NOT_LEADER, BAD_FACTOR, BAD_ASSIGNMENT, FENCED, UNKNOWN_EPOCH = 1, 6, 38, 39, 74, 75
RACKS = {1: "east", 2: "west", 3: None}


@pytest.fixture(scope="module")
def cluster():
    with deployment("0.12", gateways=0, links=True, THREADS=1) as gateways:
        for node, rack in RACKS.items():
            gateways.add(node, **({"BROKER_RACK": rack} if rack else {})).start()
        yield gateways


@pytest.fixture
def gateways(cluster):
    cluster.settle()
    return cluster


def ask(gateways, node, api, version, body):
    with gateways.connect(node) as conn:
        return conn.rq(api, version, body)


def shown(gateways, node, topic):
    """(epoch, the replicas of each partition)"""
    parts = ask(gateways, node, "Metadata", 12, {"topics": [{"name": topic}]})["topics"][0]["parts"]
    (epoch,) = {one["epoch"] for one in parts}
    assert all(one["leader"] == one["replicas"][0] for one in parts)
    return epoch, [one["replicas"] for one in parts]


def agreed(gateways, topic):
    """What all running gateways show, and serve, once they have settled."""
    gateways.settle()

    def same():
        first, *others = [shown(gateways, node, topic) for node in gateways.running()]
        is_same = first[0] % 2 == 0 and all(one == first for one in others)
        return is_same and all(serves(node, first[0]) for node in nodes) and first

    def serves(node, epoch):
        with gateways.connect(node) as conn:
            return list_offset(conn, topic, 0, LATEST, cle=epoch)["err"] == 0

    nodes = gateways.running()
    return wait_until(same, "one answer")


def new_topic(gateways, partitions=24):
    with gateways.connect(1) as conn:
        assert mktopic(conn, name := rnd(), partitions) == 0
    return name


def reassign(gateways, topic, chosen, **more):
    parts = [{"p": partition, "replicas": replicas} for partition, replicas in chosen.items()]
    body = {"topics": [{"name": topic, "parts": parts}]} | more
    answer = ask(gateways, 1, "AlterPartitionReassignments", 1 if more else 0, body)
    return [one["err"] for one in answer["topics"][0]["parts"]]


def test_metadata_that_waits_behind_a_fetch_has_the_view_of_its_turn(gateways):  # D4-12
    topic = new_topic(gateways, 1)
    epoch, _ = agreed(gateways, topic)
    with gateways.connect(1) as conn:
        conn.send("Fetch", 11, fetch_body(11, [(topic, 0, 0)], wait=60_000))
        conn.send("Metadata", 12, {"topics": [{"name": topic}]})
        gateways.stop(2)
        later, _ = agreed(gateways, topic)
        with gateways.connect(1) as writer:
            assert perr(produce(writer, [(topic, 0, batch())]))["err"] == 0
        conn.response()
        answer = conn.response()
    gateways.restart(2)

    assert epoch < later == answer["topics"][0]["parts"][0]["epoch"]


def test_each_stop_crash_and_return_raises_the_epoch_on_all_gateways(gateways):  # D4-11
    topic = new_topic(gateways)
    history = [agreed(gateways, topic)]
    for change in (gateways.stop, gateways.restart, gateways.kill, gateways.restart):
        change(2)
        history.append(agreed(gateways, topic))

    epochs, leaders = zip(*history, strict=True)
    assert list(epochs) == sorted(set(epochs))
    assert leaders[0] == leaders[2] == leaders[4] != leaders[1] == leaders[3]


def test_reads_fit_the_epoch(gateways):  # D4-11
    topic = new_topic(gateways, 1)
    epoch, _ = agreed(gateways, topic)
    with gateways.connect(3) as conn:
        write(conn, topic, [b"a", b"b"])
        for asked, error in ((-1, 0), (epoch, 0), (0, FENCED), (epoch - 1, 0), (epoch + 1, 0), (epoch + 2, UNKNOWN_EPOCH)):
            assert perr(fetch(conn, [(topic, 0, 0, {"cle": asked})]))["err"] == error
            assert list_offset(conn, topic, 0, LATEST, cle=asked)["err"] == error
        assert [one["ple"] for one in batches(perr(fetch(conn, [(topic, 0, 0)]))["rec"])] == [0]

        for asked, expected in ((0, (0, 2**63 - 1)), (epoch, (epoch, 2)), (epoch + 2, (-1, -1))):
            body = {"topics": [{"name": topic, "parts": [{"p": 0, "cle": epoch, "epoch": asked}]}]}
            answer = perr(conn.rq("OffsetForLeaderEpoch", 3, body))
            assert (answer["err"], (answer["epoch"], answer["end"])) == (0, expected)


def test_only_a_recent_librdkafka_gets_offsets_without_an_epoch(gateways):  # D4-28
    places = [(topic, partition, 0) for topic in (new_topic(gateways, 2), new_topic(gateways, 2)) for partition in (0, 1)]
    with gateways.connect(1) as conn:
        for topic, partition, _ in places[1:]:
            write(conn, topic, [b"a" * 5000] * 20, partition)

    for name, fetch_version, list_version, epoch in (
        ("librdkafka", 12, 7, -1),
        ("librdkafka", 11, 5, 0),
        ("apache-kafka-java", 12, 7, 0),
    ):
        with gateways.connect(1) as conn:
            assert conn.rq("ApiVersions", 3, {"name": name, "ver": "1"})["err"] == 0
            topics = fetch(conn, places, fetch_version, wait=30_000)["topics"]
            found = [one for topic in topics for part in topic["parts"] for one in batches(part["rec"])]

            assert {(one["ple"], record.val) for one in found for record in one["recs"]} == {(epoch, b"a" * 5000)}
            assert list_offset(conn, places[0][0], 0, LATEST, list_version)["epoch"] == epoch


def test_librdkafka_follows_a_new_leader_without_the_request_that_can_deadlock_it(gateways, capfd):  # D4-28
    """The position in partition 0 comes from a batch, and that in partition 1 from ListOffsets."""
    topic, ends = new_topic(gateways, 2), {}
    settings = {"bootstrap.servers": gateways.bootstrap, "group.id": topic, "enable.auto.commit": False}
    settings |= {"enable.partition.eof": True, "debug": "protocol"}

    def poll():
        while (event := consumer.poll(0)) is not None:
            if event.error():
                ends[event.partition()] = event.offset()
        return ends

    with gateways.connect(1) as conn, contextlib.closing(confluent_kafka.Consumer(settings)) as consumer:
        write(conn, topic, [b"before"])
        consumer.assign([confluent_kafka.TopicPartition(topic, p, confluent_kafka.OFFSET_BEGINNING) for p in (0, 1)])
        wait_until(lambda: poll() == {0: 1, 1: 0}, "the first ends")

        gateways.stop(2)
        agreed(gateways, topic)
        for partition in 0, 1:
            write(conn, topic, [b"after"], partition)
        wait_until(lambda: poll() == {0: 2, 1: 1}, "the new ends")
    gateways.restart(2)

    sent = set(re.findall(r"Sent (\w+)Request", capfd.readouterr().err))
    assert "Fetch" in sent and "OffsetForLeaderEpoch" not in sent


def test_an_epoch_has_no_end_while_iggy_may_still_load_the_partition(gateways):  # D4-11
    topic = new_topic(gateways, 1)
    gateways.stop(2)
    gateways.restart(2)

    body = {"topics": [{"name": topic, "parts": [{"p": 0, "epoch": 0}]}]}
    answer = perr(ask(gateways, 2, "OffsetForLeaderEpoch", 3, body))
    assert (answer["err"], answer["end"]) == (0, 2**63 - 1)


def test_a_gateway_that_is_cut_off_names_others_with_an_epoch_between_the_agreed_ones(gateways):
    topic = new_topic(gateways)
    before, _ = agreed(gateways, topic)
    shown(gateways, 3, topic)

    gateways.cut(3, silent=False)
    alone, _ = wait_until(lambda: [3] not in (now := shown(gateways, 3, topic))[1] and now, "other leaders")
    without, others = agreed(gateways, topic)
    assert before < alone < without
    wait_until(lambda: shown(gateways, 3, topic)[1] == others, "the leaders that the others name")

    with gateways.connect(3) as conn:  # D4-13: a client that keeps asking is sent away
        for _ in range(4):
            assert {one["id"] for one in conn.rq("Metadata", 12, {"topics": []})["brokers"]} == {1, 2, 3}
        assert conn.s.recv(1) == b""
    wait_until(lambda: shown(gateways, 3, topic)[1] == [[3 - node] for (node,) in others], "the next leaders")

    gateways.mend(3)
    assert agreed(gateways, topic)[0] > without


def test_chosen_brokers_read_back_while_they_live(gateways):  # D6-4, D18-1
    assigns = [{"p": partition, "brokers": [node]} for partition, node in enumerate((3, 1, 2))]
    body = {"topics": [{"name": (topic := rnd()), "n": -1, "rf": -1, "assigns": assigns}]}
    assert ask(gateways, 1, "CreateTopics", 7, body)["topics"][0]["err"] == 0
    assert shown(gateways, 2, topic)[1] == [[3], [1], [2]]

    body = {"topics": [{"name": topic, "count": 5, "assigns": [{"brokers": [2]}, {"brokers": [2]}]}]}
    assert ask(gateways, 3, "CreatePartitions", 3, body)["topics"][0]["err"] == 0
    before, replicas = agreed(gateways, topic)
    assert replicas == [[3], [1], [2], [2], [2]]

    assert reassign(gateways, topic, {0: [1], 1: [9], 4: [3]}) == [0, BAD_ASSIGNMENT, 0]
    epoch, replicas = shown(gateways, 2, topic)
    assert epoch > before and replicas == [[1], [1], [2], [2], [3]]

    gateways.stop(2)
    later, others = agreed(gateways, topic)
    assert later > epoch and [2] not in others
    gateways.restart(2)
    assert agreed(gateways, topic)[1] == replicas


def test_more_replicas_than_copies_need_the_setting():  # D18-1
    with deployment("0.12", gateways=2, THREADS=1) as gateways:
        topic = new_topic(gateways, 1)
        assert reassign(gateways, topic, {0: [2, 1]}) == [BAD_ASSIGNMENT]

        gateways.stop(1)
        gateways.restart(1, ACCEPT_ANY_REPLICATION="true")
        gateways.settle()
        assert reassign(gateways, topic, {0: [2, 1]}, resize=False) == [BAD_FACTOR]
        assert reassign(gateways, topic, {0: [2, 1]}) == [0]
        epoch, replicas = agreed(gateways, topic)
        assert replicas == [[2, 1]]

        # Running clients ignore a lower epoch, so it also rises when CLUSTER is switched off and on.
        gateways.stop(2)
        for setting in ("off", "on"):
            gateways.stop(1)
            gateways.restart(1, CLUSTER=setting)
            before, (epoch, replicas) = epoch, shown(gateways, 1, topic)
            assert epoch > before and replicas == [[1]]


def test_every_gateway_shows_the_racks(gateways):
    for node in RACKS:
        for api, version, body in (("Metadata", 12, {"topics": []}), ("DescribeCluster", 0, {})):
            assert {one["id"]: one["rack"] for one in ask(gateways, node, api, version, body)["brokers"]} == RACKS


def test_a_gateway_that_never_saw_the_old_topic_refuses_its_offsets_at_once():  # D2-26
    with deployment("0.12", gateways=2, THREADS=1) as gateways, gateways.connect(1) as conn:
        assert mktopic(conn, "t", 1) == 0
        write(conn, "t", [b"old"] * 100)
        assert conn.rq("DeleteTopics", 5, {"names": ["t"]})["topics"][0]["err"] == 0
        assert mktopic(conn, "t", 1) == 0

        assert perr(ask(gateways, 2, "Fetch", 11, fetch_body(11, [("t", 0, 100)])))["err"] == OUT_OF_RANGE


def test_a_gateway_that_wakes_up_does_not_store_a_batch_that_waited_for_it(gateways):  # G-17
    topic = new_topic(gateways, 1)
    with gateways.connect(1) as new, gateways.connect(2) as old:
        producer = old.rq("InitProducerId", 0, {})["pid"]
        sent = [[(topic, 0, batch([(None, b"v%d" % n)], pid=producer, epoch=0, seq=n))] for n in range(3)]
        assert perr(produce(old, sent[0]))["err"] == 0

        gateways.pause(2)
        with concurrent.futures.ThreadPoolExecutor() as pool:
            late = pool.submit(produce, old, sent[1], timeout=30000)
            try:
                gateways.settle()
                assert [perr(produce(new, sent[n]))["err"] for n in (1, 1, 2)] == [0, 0, 0]  # G-22
            finally:
                gateways.resume(2)
            assert perr(late.result())["err"] == NOT_LEADER
        assert [one.val for one in fetch_all(new, topic)] == [b"v0", b"v1", b"v2"]
