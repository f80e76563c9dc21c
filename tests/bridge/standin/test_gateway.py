"""The gateway under each rule of Iggy 0.10, on a healthy cluster. Node 1 is the primary of partitions 0 and 3."""

import contextlib
import struct
from concurrent.futures import ThreadPoolExecutor

import pytest
from confluent_kafka import Consumer, Producer, TopicPartition

from tests.bridge.standin.rig import EARLIEST, Requests, Rig, offsets_of
from tests.support import kwire, wire
from tests.support.compose import check_topics_of_connect, settings_of
from tests.support.deployment import deployment
from tests.support.sdk import PASSWORD, USER, Client, payloads
from tests.support.wait import wait_until

pytestmark = pytest.mark.build("asan")


def consumer_of(rig, *places, reset="error"):
    settings = {"group.id": "g", "enable.auto.commit": False, "auto.offset.reset": reset}
    consumer = Consumer(rig.client | settings)
    consumer.assign([TopicPartition("t", *place) for place in places])
    return contextlib.closing(consumer)


def take(consumer, count):
    messages = consumer.consume(count, 60)
    assert [message.error() for message in messages if message.error()] == []
    assert len(messages) == count
    return messages


def deliver(producer, values):
    errors = []
    for value in values:
        producer.produce("t", value, partition=0, on_delivery=lambda error, _: error and errors.append(error))
    assert (producer.flush(120), errors) == (0, [])


@pytest.mark.parametrize("kind", ["node", "cluster"])
def test_it_starts_and_finds_its_cluster_id_again(kind):
    with deployment(kind) as bridge:
        first = kwire.Conn(bridge.bootstrap, timeout=60).rq("Metadata", 12)["cluster"]
        assert first
        assert bridge.gateway.stop() == 0

        bridge.cluster.move_all()
        bridge.gateway.start()
        assert kwire.Conn(bridge.bootstrap, timeout=60).rq("Metadata", 12)["cluster"] == first


def test_the_partitions_of_all_nodes_work_and_apaches_sdk_reads_them(cluster, rig):
    for partition in range(6):
        assert rig.fill(partition, 2) == 0
        assert rig.commit("other", partition, 1)["err"] == 0
        assert rig.committed("other", partition)["off"] == 1
    with consumer_of(rig, *((partition, 0) for partition in range(6))) as consumer:
        values = sorted(message.value() for message in take(consumer, 12))
    assert cluster.counters().refusals[89] == 0

    with contextlib.closing(Client("rust-0.12", cluster.address)) as sdk:
        sdk.login(user=USER, password=PASSWORD)
        assert sorted(payloads(sdk.fetch(stream="kafka", topic="t", consumer="c", partitions=6, count=12))) == values


def test_a_consumer_that_has_caught_up_gets_no_error(rig):
    rig.fill(0, 3)
    for partition, end in ((0, 3), (1, 0)):
        fetched = rig.fetch(partition, end)
        assert (fetched["err"], fetched["hw"], offsets_of(fetched)) == (0, end, [])
    assert rig.fetch(0, 99)["err"] in (1, 6)


def test_a_fetch_of_several_topics_has_valid_byte_limits(rig):
    rig.create("u")
    rig.create("v")
    wanted = [(topic, 0, rig.fill(0, topic=topic), {"max": 1 << 20}) for topic in "tuv"]
    parts = kwire.pparts(kwire.fetch(rig.conn, wanted, wait=60_000, max=50 << 20)).values()
    assert [part["err"] for part in parts] == [0, 0, 0]
    assert [0] in map(offsets_of, parts)

    for size in (1, 50 << 20):
        fetched = kwire.fetch(rig.conn, [("t", 0, 0, {"max": size})], wait=60_000, max=1)
        assert offsets_of(kwire.perr(fetched)) == [0]


def test_a_waiting_consumer_gets_a_record_that_another_client_sends_to_the_new_primary(cluster, rig):
    with consumer_of(rig, (0, 0), (1, 0)) as consumer:
        wait_until(lambda: cluster.counters().deferred, "a wait")
        cluster.move("t", 0, 0)
        wire.Topic(wire.Session(cluster.addresses[0])).send(0, payload=b"moved")
        assert take(consumer, 1)[0].value() == b"moved"


def test_more_consumers_wait_than_a_session_has_places(cluster, rig):
    names = [f"t{number}" for number in range(80)]
    for name in names:
        rig.create(name)
    waiting = Requests(rig.bootstrap)
    with ThreadPoolExecutor() as pool:
        fetching = pool.submit(kwire.fetch, waiting.conn, [(name, 0, 0) for name in names], wait=100_000)
        wait_until(lambda: cluster.counters().deferred, "a wait")
        rig.fill(0, topic=names[-1])
        parts = kwire.pparts(fetching.result())
    assert {part["err"] for part in parts.values()} == {0}
    assert offsets_of(parts[names[-1], 0]) == [0]


def test_partitions_that_a_full_reply_leaves_out_are_read_too(cluster, tmp_path):
    with Rig(cluster, tmp_path) as rig:
        rig.create("t", 210)
        producer = Producer(rig.client)
        for partition in range(210):
            producer.produce("t", bytes(600_000 if partition % 20 == 7 else 100), partition=partition)
        assert producer.flush(120) == 0

        with consumer_of(rig, *((partition, 0) for partition in range(210))) as consumer:
            assert sorted(message.partition() for message in take(consumer, 210)) == list(range(210))


def test_a_running_consumer_reads_across_a_gap(cluster, rig):
    rig.fill(0, 3)
    with consumer_of(rig, (0, 0)) as consumer:
        take(consumer, 3)
        cluster.gap("t", 0, 65534)
        assert rig.fill(0, 100) == 65537
        assert [message.offset() for message in take(consumer, 100)] == list(range(65537, 65637))

    assert (rig.offset(0, EARLIEST)["off"], rig.offset(0)["off"]) == (0, 65637)
    with consumer_of(rig, (0, 2)) as consumer:
        assert [message.offset() for message in take(consumer, 2)] == [2, 65537]


@pytest.mark.parametrize(("reset", "committed"), [("latest", 100), ("earliest", 150)])
def test_a_group_that_has_committed_inside_a_gap_continues_after_it(cluster, rig, reset, committed):
    rig.fill(0, 100)
    cluster.gap("t", 0, 100)
    rig.fill(0, 100)
    assert rig.commit("g", 0, committed)["err"] == 0
    with consumer_of(rig, (0,), reset=reset) as consumer:
        assert take(consumer, 1)[0].offset() == 200


@pytest.mark.parametrize(("count", "size", "in_batch"), [(30_000, 1000, 10_000), (3000, 10, 10)])
def test_a_backlog_is_stored_in_order_with_one_write_at_a_time(cluster, rig, count, size, in_batch):
    producer = Producer(rig.client | {"batch.num.messages": in_batch})
    deliver(producer, (str(number).ljust(size) for number in range(count)))
    with consumer_of(rig, (0, 0)) as consumer:
        assert [int(message.value()) for message in take(consumer, count)] == list(range(count))
    assert (rig.offset(0)["off"], cluster.counters().overlaps) == (count, 0)


def test_writes_to_different_partitions_overlap(cluster, rig):
    cluster.hold_commits()
    with ThreadPoolExecutor() as pool:
        batches = [("t", partition, kwire.batch()) for partition in range(6)]
        producing = pool.submit(kwire.produce, rig.conn, batches, timeout=60_000)
        wait_until(lambda: cluster.counters().uncommitted == 6, "six uncommitted writes")
        cluster.hold_commits(False)
        assert [part["err"] for part in kwire.pparts(producing.result()).values()] == [0] * 6


def test_commits_of_many_groups_and_sends_take_turns_in_a_partition(cluster, rig):
    def work(group):
        client = Requests(rig.bootstrap)
        for offset in range(10):
            client.fill(0)
            assert client.commit(group, 0, offset)["err"] == 0
        return client.committed(group, 0)["off"]

    with ThreadPoolExecutor(8) as pool:
        assert list(pool.map(work, "abcdefgh")) == [9] * 8
    assert cluster.counters().overlaps == 0


def test_a_new_leader_is_followed_while_the_old_one_runs(cluster, rig):
    for turn in range(1, 4):
        cluster.set_leader(turn % 3)
        rig.create(f"t{turn}", factor=3)
        assert rig.commit(f"g{turn}", 0, 0)["err"] == 0


def test_a_new_topic_is_usable_on_every_connection_while_the_old_leader_is_late(cluster, rig):
    others = [Requests(rig.bootstrap) for _ in range(4)]
    for other in others:
        other.fill(0)
    cluster.set_leader(1)
    cluster.lag(0)

    rig.create("new")
    for offset, other in enumerate(others):
        assert "new" in [topic["name"] for topic in other.conn.rq("Metadata", 12, {"topics": None})["topics"]]
        assert other.fill(0, topic="new") == offset


def test_a_primary_that_is_late_with_other_metadata_refuses_nothing(cluster, rig):
    def use_the_partition(offset):
        assert rig.fill(0) == offset
        assert offsets_of(rig.fetch(0, offset, wait_ms=60_000)) == [offset]
        assert rig.offset(0)["off"] == offset + 1

    use_the_partition(0)
    cluster.lag(1)
    for offset in range(1, 4):
        wire.Session(cluster.address).call(wire.CREATE_STREAM, wire.name(f"s{offset}"))
        rig.conn.rq("DescribeConfigs", 2, {"res": [{"type": 2, "name": "t"}]})  # reads the topic again
        use_the_partition(offset)
    assert cluster.counters().refusals[58] == 0


def test_a_factor_without_failover_is_warned_of(rig):
    rig.create("three", factor=3)
    for factor in (1, 2):
        rig.create(f"few-{factor}", factor=factor)
    wait_until(lambda: "no failover" in rig.gateway.log(), "a warning")
    assert "few-1" in next(line for line in rig.gateway.log().splitlines() if "no failover" in line)


@pytest.mark.parametrize("code", [4103, 4104])
def test_an_option_that_iggy_does_not_let_change_is_an_invalid_config(cluster, rig, code):
    cluster.fault("resource.update", code)
    change = {"type": 2, "name": "t", "configs": [{"name": "retention.ms", "op": 0, "value": "9000"}]}
    (answer,) = rig.conn.rq("IncrementalAlterConfigs", 1, {"res": [change]})["res"]
    assert (answer["err"], "Iggy topic" in answer["msg"]) == (40, True)


def test_ends_and_commits_do_not_come_from_a_late_follower(cluster, rig, tmp_path):
    rig.fill(0, 5)
    with Rig(cluster, tmp_path) as other:
        assert (other.offset(0)["off"], other.committed("g", 0)["off"]) == (5, -1)
        cluster.lag(0)
        rig.fill(0, 5)
        assert rig.commit("g", 0, 8)["err"] == 0

        for gateway in (rig, other):
            assert offsets_of(gateway.fetch(0, 9, wait_ms=60_000))[-1:] == [9]
            assert (gateway.offset(0)["off"], gateway.committed("g", 0)["off"]) == (10, 8)


def test_a_topic_that_another_gateway_has_created_again_gets_a_new_context(cluster, rig, tmp_path):
    rig.fill(0, 5)
    with Rig(cluster, tmp_path) as other:
        assert other.conn.rq("DeleteTopics", 4, {"names": ["t"]})["topics"][0]["err"] == 0
        other.create("t")

    deliver(Producer(rig.client), [b"new"])
    assert rig.offset(0)["off"] == 1


def test_an_unknown_producer_may_begin_at_any_sequence(cluster, rig):
    """As on Kafka. bridge/retries/test_forgotten_producers.py has the other cases."""
    stored = [rig.produce(0, pid=77 << 20, epoch=0, seq=sequence) for sequence in (5, 6, 5)]
    assert [(one["err"], one["base"]) for one in stored] == [(0, 0), (0, 1), (0, 0)]
    assert cluster.counters().refusals[94] > 0


def test_one_refused_commit_does_not_move_the_commits_elsewhere(cluster, rig, tmp_path):
    cluster.fault("consumer_offset.store", 3)
    rig.commit("g", 0, 1)
    assert rig.commit("g", 0, 2)["err"] == 0
    with Rig(cluster, tmp_path) as other:
        assert other.committed("g", 0)["off"] == 2


def test_more_partitions_keep_the_size_of_each(cluster, tmp_path):
    with Rig(cluster, tmp_path) as rig:
        rig.create("t", 2, {"retention.bytes": 8 << 30})
        assert rig.conn.rq("CreatePartitions", 2, {"topics": [{"name": "t", "count": 8}]})["topics"][0]["err"] == 0
    assert wire.Session(cluster.address).topic("kafka", "t")["max"] == 64 << 30


def test_durability_and_segment_size_reach_the_server(cluster, tmp_path):
    with Rig(cluster, tmp_path, TOPIC_DURABILITY="persisted") as rig:
        rig.create("t", 1, {"segment.bytes": 16 << 20})
    options = wire.Session(cluster.address).topic("kafka", "t")["options"]
    assert options["durability"] == options["consumer_offset_durability"] == b"persisted"
    assert options["segment_size"] == struct.pack("<Q", 16 << 20)


@pytest.mark.parametrize(("service", "iggy"), [("gateway", "node"), ("gateway-2", "cluster")])
def test_the_gateways_of_compose_accept_the_topics_of_connect_and_debezium(service, iggy):
    settings = {name: value for name, value in settings_of(service).items()
                if name != "BACKEND" and not name.endswith(("_ADDR", "_PASSWORD", "LISTENERS"))}
    with deployment(iggy, **settings) as bridge:
        check_topics_of_connect(bridge.bootstrap)


def test_it_logs_out_when_it_stops(cluster, rig):
    for partition in range(3):
        assert offsets_of(rig.fetch(partition, rig.fill(partition), wait_ms=60_000)) == [0]
    assert rig.gateway.stop() == 0
    counters = cluster.counters()
    assert (counters.logouts, counters.sessions) == (counters.logins, 0)
