"""Iggy returns after a restart, from a backup, or with a new data directory (G-70, G-71)."""

import pytest
from confluent_kafka import Consumer, TopicPartition

from tests.bridge.kinds import APACHE
from tests.support.asks import LATEST, commit, commits, connect, setting, try_commit, write
from tests.support.kwire import batch, fetch, fetch_all, list_offset, mktopic, perr, produce
from tests.support.server import ready
from tests.support.wait import wait_until

pytestmark = [pytest.mark.spread, pytest.mark.build("asan"), pytest.mark.protocol_0_12]

SECONDS = 60
NOT_LEADER, LOADING, TOPIC_EXISTS = 6, 14, 36
WENT_BACK = "Iggy has returned with an older or a new data directory"
REPLAYS = "a partition is not read before it takes writes"


def ask_commit(conn, group):
    """The error, and the offset of partition 0 of the topic t."""
    answer = conn.rq("OffsetFetch", 7, {"group": group, "topics": [{"name": "t", "parts": [0]}]})
    return (answer["err"], None) if answer["err"] else (perr(answer)["err"], perr(answer)["off"])


def fill(conn):
    mktopic(conn, "t")
    write(conn, "t", [b"%d" % number for number in range(10)])
    commit(conn, "g", "t", 10)


@pytest.mark.parametrize("gateway_restarts", [False, True])
def test_a_replay_lowers_no_end_and_no_commit(deploy, gateway_restarts):
    bridge = deploy("node", FETCH_BEYOND_END_WAIT_MS=0, HTTP_ADDR="127.0.0.1:0")
    with connect(bridge) as conn:
        fill(conn)

    with bridge.cluster.restart():
        bridge.cluster.replay("t", end=4, offset=3)
        if gateway_restarts:
            bridge.gateway.stop()
    if gateway_restarts:
        bridge.gateway.start()
    wait_until(lambda: ready(bridge.gateway.http_address)[0] == 200, "the gateway", SECONDS)

    with connect(bridge) as ends, connect(bridge) as offsets, connect(bridge) as records:

        def answers():
            end = list_offset(ends, "t", 0, LATEST)
            return (end["err"], end["off"]), ask_commit(offsets, "g"), perr(fetch(records, [("t", 0, 10)], wait=0))["err"]

        end, offset, error = answers()
        assert end == (0, 10) or end[0] == NOT_LEADER
        assert (offset[0], error) == (LOADING, NOT_LEADER)
        bridge.gateway.wait_for_line(REPLAYS)

        bridge.cluster.end_replay("t")
        wait_until(lambda: answers() == ((0, 10), (0, 10), 0), "the true values", SECONDS)


def test_a_consumer_continues_after_a_replay(deploy):
    bridge = deploy("node")
    with connect(bridge) as conn:
        fill(conn)
        consumer = Consumer({"bootstrap.servers": bridge.bootstrap, "group.id": "g", "auto.offset.reset": "earliest"})
        try:
            consumer.assign([TopicPartition("t", 0, 9)])
            assert consumer.poll(SECONDS).offset() == 9

            with bridge.cluster.restart():
                bridge.cluster.replay("t", end=4, offset=3)
            bridge.gateway.wait_for_line(REPLAYS)
            bridge.cluster.end_replay("t")

            write(conn, "t", [b"10"])
            assert consumer.poll(SECONDS).offset() == 10
        finally:
            consumer.close()


def test_the_cluster_log_imports_no_offset_of_a_replay(deploy):
    gateways = deploy("node", gateways=1)
    with gateways.connect(1) as conn:
        mktopic(conn, "t")
        write(conn, "t", [b"%d" % number for number in range(10)])
        wait_until(lambda: try_commit(conn, "g", "t", 10)["err"] == 0, "the commit", SECONDS)
    gateways.stop(1)

    with gateways.cluster.restart():
        gateways.cluster.replay("t", end=4, offset=3)
    gateways.restart(1)
    gateways[1].wait_for_line(REPLAYS)
    gateways.cluster.end_replay("t")

    with gateways.connect(1) as conn:
        wait_until(lambda: ask_commit(conn, "g")[0] == 0, "the group", SECONDS)
        assert commits(conn, "g") == {("t", 0): 10}


def serves(conn, topic):
    """Waits until the topic is created with a setting, and takes a record and a commit. Returns the record's offset."""
    request = {"topics": [{"name": topic, "n": 1, "rf": 1, "configs": [{"name": "max.message.bytes", "value": "500000"}]}], "timeout": 3000}
    wait_until(lambda: conn.rq("CreateTopics", 4, request)["topics"][0]["err"] in (0, TOPIC_EXISTS), "CreateTopics", SECONDS)

    def stored():
        answer = perr(produce(conn, [(topic, 0, batch([(None, b"after")]))]))
        return answer["err"] == 0 and answer

    offset = wait_until(stored, "Produce", SECONDS)["base"]
    wait_until(lambda: try_commit(conn, "g", topic, offset + 1)["err"] == 0, "OffsetCommit", SECONDS)
    assert commits(conn, "g")[topic, 0] == offset + 1
    return offset


@pytest.mark.parametrize("kind", ["node", APACHE[0]])
@pytest.mark.parametrize("has_backup", [True, False])
def test_a_gateway_serves_again_after_a_restore(deploy, kind, has_backup):
    bridge = deploy(kind)
    with connect(bridge) as conn:
        serves(conn, "old")
        backup = bridge.back_up_iggy() if has_backup else None
        for number in range(30):  # a history that the logins after the restore do not catch up with
            wait_until(lambda group=f"g{number}": try_commit(conn, group, "old", 1)["err"] == 0, "a commit", SECONDS)
        serves(conn, "lost")
        assert serves(conn, "old") == 1

        bridge.gateway.stop()  # so that its logins follow that history
        bridge.gateway.start()
    with connect(bridge) as conn:
        assert serves(conn, "old") == 2
        bridge.restore_iggy(backup)

        assert serves(conn, "new") == 0
        assert serves(conn, "lost") == 0
        assert serves(conn, "old") == has_backup
        assert len(fetch_all(conn, "old")) == 1 + has_backup
        assert setting(conn, "new", "max.message.bytes") == "500000"
        assert len(bridge.gateway.lines(WENT_BACK)) == 1
