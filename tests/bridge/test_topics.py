"""Topics and the cluster id on the bridge: what Iggy stores of them, and what is closed to clients."""

import contextlib
from concurrent.futures import ThreadPoolExecutor

import pytest

from tests.bridge.kinds import ALL, APACHE
from tests.support.asks import TOPIC_RESOURCE, cluster_id, commit, commits, setting
from tests.support.bridge import gateway
from tests.support.deployment import deployment
from tests.support.kwire import Conn, batch, fetch_all, mktopic, perr, produce, topic_id

pytestmark = pytest.mark.build("asan")

OFFSETS = "__kafka_offsets"
GROUP = "g" * 250  # with protocol 0.12, that topic has only the groups with such a long id
UNKNOWN_TOPIC, INVALID_TOPIC, INVALID_CONFIG = 3, 17, 40


def grow(conn, topic, count):
    answer = conn.rq("CreatePartitions", 1, {"topics": [{"name": topic, "count": count}], "timeout": 30000})
    return answer["topics"][0]["err"]


def describe(conn, topic):
    return conn.rq("Metadata", 1, {"topics": [{"name": topic}]})["topics"][0]


@pytest.mark.parametrize("kind", ["0.11", *APACHE])
def test_clients_can_only_read_the_topic_of_offsets(kind):
    with deployment(kind, AUTO_CREATE_TOPICS="true") as both:
        conn = Conn(both.bootstrap, timeout=60)
        assert mktopic(conn, OFFSETS) == INVALID_TOPIC
        assert describe(conn, OFFSETS)["err"] == UNKNOWN_TOPIC

        assert mktopic(conn, "t") == 0
        commit(conn, GROUP, "t", 5)
        assert describe(conn, OFFSETS)["internal"]
        assert not describe(conn, "t")["internal"]

        expiry = {"type": TOPIC_RESOURCE, "name": OFFSETS, "configs": [{"name": "retention.ms", "value": "1"}]}
        errors = [
            perr(produce(conn, [(OFFSETS, 0, batch())]))["err"],
            perr(produce(conn, [(topic_id(conn, OFFSETS), 0, batch())], v=13))["err"],
            grow(conn, OFFSETS, 2),
            conn.rq("AlterConfigs", 1, {"res": [expiry]})["res"][0]["err"],
            conn.rq("DeleteTopics", 3, {"names": [OFFSETS]})["topics"][0]["err"],
        ]
        assert errors == [INVALID_TOPIC] * 5
        assert len(fetch_all(conn, OFFSETS, t=60)) == 1
        assert commits(conn, GROUP) == {("t", 0): 5}


@pytest.mark.parametrize("kind", [*ALL, "cluster"])
def test_more_partitions_keep_the_sizes_of_a_topic(kind):
    sizes = {"retention.bytes": "400000000", "segment.bytes": str(16 << 20), "retention.ms": "86400000"}
    with deployment(kind) as both:
        conn = Conn(both.bootstrap, timeout=60)
        assert mktopic(conn, "t", 1, sizes) == 0
        for count in (3, 8):
            assert grow(conn, "t", count) == 0
            assert {name: setting(conn, "t", name) for name in sizes} == sizes


@pytest.mark.parametrize("kind", ["cluster", APACHE[1]])
def test_min_insync_replicas_may_be_what_iggy_waits_for(kind):
    def create(factor, in_sync):
        configs = [{"name": "min.insync.replicas", "value": str(in_sync)}]
        topic = {"name": f"t{factor}-{in_sync}", "n": 1, "rf": factor, "configs": configs}
        return conn.rq("CreateTopics", 5, {"topics": [topic]})["topics"][0]["err"]

    with deployment(kind) as both:
        conn = Conn(both.bootstrap, timeout=60)
        assert [create(3, 2), create(-1, 2)] == [0, 0]
        assert [create(3, 3), create(1, 2)] == [INVALID_CONFIG] * 2


@pytest.mark.parametrize("kind", ["0.11", "cluster", *APACHE])
def test_gateways_that_start_at_once_agree_on_a_new_cluster_id(kind):
    def start(_):
        address = both.cluster.address if both.cluster else both.server.iggy_address
        one = gateway(address, IGGY_STREAM="second", **both.settings)
        return cluster_id(Conn(running.enter_context(one).bootstrap, timeout=60))

    with deployment(kind) as both, contextlib.ExitStack() as running, ThreadPoolExecutor(3) as pool:
        (shared,) = set(pool.map(start, range(3)))
        assert shared != cluster_id(Conn(both.bootstrap, timeout=60))
