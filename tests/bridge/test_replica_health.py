"""Iggy's replicas in Kafka's terms: in sync, offline, and the write quorum (D4-29 to D4-31, D6-17).

replica_state_test.c has the times for which an election or a creation changes nothing.
"""

import contextlib
import itertools
import re
import subprocess

import pytest
from confluent_kafka import Consumer, Producer, TopicPartition

from tests.bridge.kinds import APACHE
from tests.bridge.network.probes import nodes_up
from tests.bridge.quiet import create as create_all
from tests.operations.console.api_client import Api
from tests.support.asks import TOPIC_RESOURCE, setting, write
from tests.support.deployment import deployment
from tests.support.java import OPTIONS, kafka_classes
from tests.support.kwire import Conn, list_offset, mktopic, pparts
from tests.support.metrics import metrics
from tests.support.peers import installed
from tests.support.server import binary, environment
from tests.support.wait import wait_until
from tests.support.wire import Session

pytestmark = pytest.mark.build("asan")

REAL = pytest.param("apache-cluster", marks=[*APACHE[1].marks, pytest.mark.protocol_0_12])
LEADER_NOT_AVAILABLE = 5
SECONDS = 120
FACTORS = {"one": 1, "two": 2, "three": 3}


def create(conn, name, factor, configs=()):
    """With three partitions. Returns the settings in the response."""
    topic = {"name": name, "n": 3, "rf": factor, "configs": list(configs)}
    (made,) = conn.rq("CreateTopics", 5, {"topics": [topic], "timeout": 60_000})["topics"]
    assert made["err"] == 0, made
    return {one["name"]: one["value"] for one in made["configs"]}


@contextlib.contextmanager
def serving(kind, gateways=None):
    """The deployment, with the topics of FACTORS, and a connection."""
    with (
        deployment(kind, gateways=gateways, HTTP_ADDR="127.0.0.1:0") as site,
        contextlib.closing(Conn(site.gateway.bootstrap, timeout=SECONDS)) as conn,
    ):
        for name, factor in FACTORS.items():
            create(conn, name, factor)
        places = [(name, partition) for name in FACTORS for partition in range(3)]
        wait_until(lambda: all(list_offset(conn, *place, -1)["err"] == 0 for place in places), "all partitions", SECONDS)
        wait_for_gauges(site, 0, 0)
        yield site, conn


@contextlib.contextmanager
def node_down(site, node):
    nodes = site.cluster or site.server
    (nodes.stop if site.cluster else nodes.kill)(node)
    yield
    nodes.start(node)


def gauges(gateway):
    found = metrics(gateway)
    return tuple(found.get(name, {}).get(()) for name in ("under_replicated_partitions", "offline_partitions"))


def wait_for_gauges(site, *wanted):
    """Without a request of a Kafka client."""
    for one in site.brokers:
        wait_until(lambda one=one: gauges(one) == wanted, lambda one=one: f"{wanted}, not {gauges(one)}", SECONDS, 0.3)


def victim(site):
    """The first node that has a partition of the topic "one", and how many replicas of "one" and of "two" it has."""
    addresses = (site.cluster or site.server).addresses
    with contextlib.closing(Session(addresses[0])) as session:
        replicas = {one.address: one.replica for one in session.nodes()}
        topics = [session.topic("kafka", name)["parts"] for name in ("one", "two")]

    counts = [[sum(replicas[address] in part.members for part in parts) for parts in topics] for address in addresses]
    return next((node, singles, pairs) for node, (singles, pairs) in enumerate(counts) if singles)


def views(conn):
    """The partitions by topic, from each request that has them."""
    named = [{"name": name} for name in FACTORS]
    answers = [conn.rq("Metadata", 9, {"topics": topics, "auto": False}) for topics in (named, None)]
    answers.append(conn.rq("DescribeTopicPartitions", 0, {"topics": named, "limit": 100}))
    return [{topic["name"]: topic["parts"] for topic in answer["topics"] if topic["name"] in FACTORS} for answer in answers]


def shapes(parts):
    """Whether there is a leader, and how many replicas there are, in sync, and offline."""
    for one in parts:
        assert one["isr"] + one["offline"] == one["replicas"] or one["leader"] == -1
        assert one["isr"][:1] == ([] if one["leader"] == -1 else [one["leader"]])
    return sorted((one["leader"] >= 0, len(one["replicas"]), len(one["isr"]), len(one["offline"])) for one in parts)


def listed(*command):
    """The topic of each partition that a tool prints."""
    done = subprocess.run(command, env=environment({}), capture_output=True, text=True, timeout=SECONDS, check=True)
    return sorted(re.findall(r"Topic: (\w+)\tPartition: \d", done.stdout))


@pytest.mark.parametrize("gateways", [None, 3])
@pytest.mark.parametrize("kind", ["cluster", REAL])
def test_a_dead_node_shows_in_metadata_gauges_and_console_until_it_returns(kind, gateways):
    with serving(kind, gateways) as (site, conn):
        node, singles, pairs = victim(site)
        with node_down(site, node):
            wait_for_gauges(site, singles + pairs + 3, singles + pairs)
            named, everything, described = views(conn)
            for view in named, everything, described:
                assert shapes(view["one"]) == [(False, 1, 0, 1)] * singles + [(True, 1, 1, 0)] * (3 - singles)
                assert shapes(view["two"]) == [(False, 2, 0, 1)] * pairs + [(True, 2, 2, 0)] * (3 - pairs)
                assert shapes(view["three"]) == [(True, 3, 2, 1)] * 3

            for view, error in (named, LEADER_NOT_AVAILABLE), (everything, LEADER_NOT_AVAILABLE), (described, 0):
                parts = [one for name in FACTORS for one in view[name]]
                assert {(one["leader"] == -1, one["err"]) for one in parts} == {(True, error), (False, 0)}

            health = Api(site.gateway).get("overview")["partition_health"]
            assert health == {"under_replicated": singles + pairs + 3, "offline": singles + pairs}
            assert "partitions are offline" in site.gateway.log()

            ours = [binary(), "topics", "--bootstrap-server", site.bootstrap, "--describe"]
            assert listed(*ours, "--unavailable-partitions") == ["one"] * singles + ["two"] * pairs
            assert listed(*ours, "--under-replicated-partitions") == ["one"] * singles + ["three"] * 3 + ["two"] * pairs

        wait_for_gauges(site, 0, 0)
        for view in views(conn):
            assert all(shapes(view[name]) == [(True, factor, factor, 0)] * 3 for name, factor in FACTORS.items())


@pytest.mark.parametrize("kind", ["cluster", REAL])
def test_a_node_is_out_of_sync_just_after_a_quick_restart(kind):
    """Iggy may still list it as in sync."""
    with serving(kind) as (site, conn):
        wait_until(lambda: list(nodes_up(site.gateway).values()) == [1, 1, 1], "a connection to each node")
        with node_down(site, 1):
            pass

        # Another thread notices the restart. The node then counts as behind for longer than this wait.
        wait_until(lambda: {len(one["isr"]) for view in views(conn) for one in view["three"]} == {2}, "two replicas in sync", 20)


@pytest.mark.needs("kafka")
@pytest.mark.parametrize("kind", [pytest.param("cluster", marks=pytest.mark.release), REAL])
def test_kafkas_tool_lists_the_partitions_of_a_dead_node(kind):
    with serving(kind) as (site, _):
        tool = ["java", *OPTIONS, *kafka_classes(), "org.apache.kafka.tools.TopicCommand"]
        tool = installed([*tool, "--bootstrap-server", site.bootstrap, "--describe"])
        assert listed(*tool, "--under-replicated-partitions") == []

        node, singles, pairs = victim(site)
        with node_down(site, node):
            wait_for_gauges(site, singles + pairs + 3, singles + pairs)
            offline = ["one"] * singles + ["two"] * pairs
            assert listed(*tool, "--under-replicated-partitions") == sorted(offline + ["three"] * 3)
            assert listed(*tool, "--unavailable-partitions") == listed(*tool, "--under-min-isr-partitions") == offline
            assert listed(*tool, "--at-min-isr-partitions").count("three") == 3


@pytest.mark.parametrize("kind", ["cluster", REAL])
def test_clients_that_have_seen_no_leader_continue_when_it_returns(kind):
    with serving(kind) as (site, _), contextlib.ExitStack() as stack:
        client, results = {"bootstrap.servers": site.bootstrap, "log_level": 0}, []
        with node_down(site, victim(site)[0]):
            wait_until(lambda: gauges(site.gateway)[1], "offline partitions", SECONDS, 0.3)
            producer = Producer(client | {"enable.idempotence": True})
            consumer = stack.enter_context(contextlib.closing(Consumer(client | {"group.id": "g"})))

            def offline():
                parts = producer.list_topics("one", SECONDS).topics["one"].partitions.values()
                return [one.id for one in parts if one.leader == -1]

            partition = wait_until(offline, "a partition without a leader", SECONDS, 0.3)[0]
            consumer.assign([TopicPartition("one", partition, 0)])
            consumer.list_topics("one", SECONDS)
            producer.produce("one", b"kept", partition=partition, on_delivery=lambda error, _: results.append(error))

        assert (producer.flush(SECONDS), results) == (0, [None])
        assert wait_until(lambda: consumer.poll(0.2), "the record", SECONDS).value() == b"kept"


@pytest.mark.parametrize("kind", ["cluster", REAL])
def test_consume_in_a_new_group_reads_beside_an_offline_partition_and_skips_none(kind):
    with serving(kind, 1) as (site, conn):
        for partition in range(3):
            write(conn, "one", [b"%d" % partition], partition)

        def consume(count):
            command = [binary(), "consume", "--bootstrap-server", site.bootstrap, "--topic", "one", "--group", "new"]
            command += ["--from-beginning", "--max-messages", str(count)]
            return subprocess.run(command, env=environment({}), stdout=subprocess.PIPE, timeout=SECONDS, check=True).stdout.split()

        node, singles, pairs = victim(site)
        with node_down(site, node):
            wait_for_gauges(site, singles + pairs + 3, singles + pairs)
            first = consume(3 - singles)
        wait_for_gauges(site, 0, 0)
        assert sorted(first + consume(singles)) == [b"0", b"1", b"2"]


@pytest.mark.parametrize("kind", ["cluster", REAL])
def test_groups_describes_the_other_partitions_if_one_goes_offline_meanwhile(kind):
    with serving(kind, 1) as (site, conn):
        topics = [{"name": "one", "parts": [{"p": partition, "off": 0} for partition in range(3)]}]
        assert not any(one["err"] for one in pparts(conn.rq("OffsetCommit", 7, {"group": "g", "topics": topics})).values())

        node, singles, _ = victim(site)
        with node_down(site, node):
            command = [binary(), "groups", "--bootstrap-server", site.bootstrap, "--describe", "--group", "g"]
            done = subprocess.run(command, env=environment({}), stdout=subprocess.PIPE, text=True, timeout=SECONDS, check=True)

    ends = [line.split()[4] for line in done.stdout.splitlines() if line.startswith("g ")]
    assert sorted(ends) == ["-"] * singles + ["0"] * (3 - singles)


def test_a_healthy_cluster_is_sampled_and_a_fault_is_found_in_all_topics():
    names = [f"topic-{number}" for number in range(300)]  # more than a round reads
    with deployment("cluster", HTTP_ADDR="127.0.0.1:0") as site, contextlib.closing(Conn(site.bootstrap)) as conn:
        wait_for_gauges(site, 0, 0)
        create_all(conn, names)

        def reads():
            return site.cluster.counters().requests["topic.get"]

        def rounds():
            """Each begins with a request to the feed, or with a list."""
            requests = site.cluster.counters().requests
            return requests["topic.list"] + sum(count for name, count in requests.items() if "changes" in name)

        reads_before, rounds_before = reads(), rounds()
        wait_until(lambda: reads() >= reads_before + 17, "two rounds", SECONDS, 0.2)
        count = reads() - reads_before
        assert count <= 16 * (rounds() - rounds_before + 1)

        site.cluster.stop(1)
        wait_for_gauges(site, len(names), 0)


def test_the_gauges_are_absent_while_iggy_has_no_quorum():
    with deployment("cluster", HTTP_ADDR="127.0.0.1:0") as site:
        wait_for_gauges(site, 0, 0)
        with node_down(site, 1), node_down(site, 2):
            wait_for_gauges(site, None, None)
            assert Api(site.gateway).get("overview")["partition_health"] is None
        wait_for_gauges(site, 0, 0)


@pytest.mark.parametrize("kind", ["cluster", REAL])
def test_nodes_that_are_down_are_not_in_sync_while_iggy_has_no_quorum(kind):
    with serving(kind) as (site, conn), node_down(site, 1), node_down(site, 2):
        wait_for_gauges(site, None, None)

        def in_sync():
            (topic,) = conn.rq("Metadata", 9, {"topics": [{"name": "three"}], "auto": False})["topics"]
            return [(len(one["isr"]), len(one["offline"])) for one in topic["parts"]]

        wait_until(lambda: in_sync() == [(1, 2)] * 3, lambda: f"one replica in sync, not {in_sync()}", SECONDS)


@pytest.mark.parametrize("kind", ["cluster", REAL])
def test_metadata_has_a_topic_of_another_gateway_while_all_nodes_are_down(kind):
    """Clients take a topic with an error for deleted, and rebalance (D4-18)."""
    with deployment(kind, gateways=2, THREADS=4) as site, contextlib.ExitStack() as stack:
        with site.connect(1) as conn:
            create(conn, "t", 3)
            topic_id = conn.rq("Metadata", 12, {"topics": [{"name": "t"}]})["topics"][0]["id"]

        stack.enter_context(node_down(site, 2))
        wait_for_gauges(site, 3, 0)  # so the second gateway has listed the topic
        for node in 0, 1:
            stack.enter_context(node_down(site, node))

        conns = [stack.enter_context(site.connect(2)) for _ in range(4)]  # each loop has its own cache
        for conn, asked in itertools.product(conns, ({"name": "t"}, {"name": None, "id": topic_id})):
            (topic,) = conn.rq("Metadata", 12, {"topics": [asked]})["topics"]
            assert (topic["err"], topic["name"], len(topic["parts"])) == (0, "t", 3)


@pytest.mark.parametrize("kind", ["cluster", REAL])
def test_min_insync_replicas_is_the_write_quorum_unless_a_client_has_set_it(kind):
    key = "min.insync.replicas"
    with deployment(kind) as site, contextlib.closing(Conn(site.bootstrap, timeout=SECONDS)) as conn:
        for factor, quorum in (1, "1"), (2, "2"), (3, "2"), (-1, "2"):
            assert create(conn, f"t{factor}", factor)[key] == setting(conn, f"t{factor}", key) == quorum

        asked = [{"type": TOPIC_RESOURCE, "name": name} for name in ("t3", "t1", "t2")]
        together = conn.rq("DescribeConfigs", 2, {"res": asked})["res"]
        values = {topic["name"]: one["value"] for topic in together for one in topic["configs"] if one["name"] == key}
        assert values == {"t1": "1", "t2": "2", "t3": "2"}

        assert mktopic(conn, "set", 1, {key: "1"}) == 0
        assert setting(conn, "set", key) == "1"
