"""A kill of a single node of Iggy 0.9.0 or 0.10 harms no record and no commit of clients with default settings."""

import contextlib
import functools
import re

import pytest
from confluent_kafka import Consumer, Producer, TopicPartition
from confluent_kafka.admin import AdminClient, NewTopic

from tests.bridge.losses.cases import cases
from tests.bridge.losses.members import GROUP, MEMBERS, SECONDS, TOPIC
from tests.support import kwire
from tests.support.application import RETRIED, read_log
from tests.support.asks import EARLIEST, LATEST, connect, done, offset_at, write
from tests.support.deployment import deployment
from tests.support.faults import HEADER, Faults, Link, name_release
from tests.support.losses import FIRST
from tests.support.metrics import metrics
from tests.support.wait import wait_until

pytestmark = pytest.mark.spread

PARTITIONS = range(6)
OUT_OF_RANGE = 1
CONTINUES = "continues at the first record"
RETENTIONS = {"forever": {}, "week": {"retention.ms": "604800000"}}
SITES = [kind + gateways for kind in ("0.11", "0.12", "node") for gateways in ("", "+gateways")]


@contextlib.contextmanager
def bridge_at(site, config=None, **settings):
    """It has the topic, with this configuration."""
    kind, _, gateways = site.partition("+")
    settings |= {"AUTO_CREATE_TOPICS": None, "GROUP_INITIAL_REBALANCE_DELAY_MS": 0, "HTTP_ADDR": "127.0.0.1:0"}

    with deployment(kind, gateways=2 if gateways else None, crash_rules=True, **settings) as bridge:
        admin = AdminClient(settings_of(bridge))
        admin.create_topics([NewTopic(TOPIC, len(PARTITIONS), config=config or {})])[TOPIC].result(SECONDS)
        del admin

        try:
            yield bridge
        finally:
            print(*(one.log()[-3000:] for one in bridge.brokers), sep="\n")


def bridge_with_gaps(site, config=None, **settings):
    """With protocol 0.12 the default leaves no gaps, so the topic is like one that release 0.5.0 has created."""
    return bridge_at(site, config, TOPIC_DURABILITY=None if site.startswith("0.11") else "replicated", **settings)


def settings_of(bridge):
    return {"bootstrap.servers": bridge.bootstrap, "log_level": 0}


def produce(bridge, word, count, partitions=PARTITIONS):
    """So many records for each partition. Returns them with their acknowledged offsets."""
    producer, reports = Producer(settings_of(bridge)), []
    producer.list_topics(TOPIC, SECONDS)
    for partition in partitions:
        for number in range(count):
            producer.produce(TOPIC, f"{word}-{number}", partition=partition, on_delivery=lambda _, m: reports.append(m))

    assert producer.flush(SECONDS) == 0
    assert not [one.error() for one in reports if one.error()]
    return sorted((one.partition(), one.offset(), one.value().decode()) for one in reports)


def ends_of(records):
    return {partition: offset + 1 for partition, offset, _ in records}


def member_of(bridge, client="librdkafka"):
    return contextlib.closing(MEMBERS[client](bridge.bootstrap, bridge.folder))


def group_client(bridge):
    return contextlib.closing(Consumer(settings_of(bridge) | {"group.id": GROUP}))


def commit(bridge, offsets):
    with group_client(bridge) as client:
        wanted = [TopicPartition(TOPIC, *pair) for pair in offsets.items()]
        assert not any(one.error for one in client.commit(offsets=wanted, asynchronous=False))


def restart_gateways(bridge):
    """Their caches could hide a loss."""
    for gateway in bridge.brokers:
        assert gateway.stop() == 0
    for gateway in bridge.brokers:
        gateway.start()


def fetch(bridge, offset):
    """The first response for partition 0 that has records or a final error."""

    def attempt():
        part = kwire.perr(kwire.fetch(conn, [(TOPIC, 0, offset)], wait=100))
        return (part["rec"] or part["err"] not in (0, *RETRIED)) and part

    with connect(bridge) as conn:
        return wait_until(attempt, "records or an error", SECONDS)


def fetches_below_start(bridge):
    return metrics(bridge.gateway)["fetches_below_start_total"][()]


# ---- what was acknowledged ----


@pytest.mark.parametrize("site", cases(sites=SITES, usual=["node", "0.12+gateways"]))
def test_acknowledged_records_survive(site):
    with bridge_at(site) as bridge:
        sent = produce(bridge, "old", 150)
        commit(bridge, dict.fromkeys(PARTITIONS, 0))

        bridge.kill_iggy()
        restart_gateways(bridge)
        logs = {partition: read_log(bridge.gateway.bootstrap, TOPIC, partition) for partition in PARTITIONS}
        assert sum(len(list(log)) for log in logs.values()) == len(sent)

        with member_of(bridge) as member:
            assert member.read_to(ends_of(sent)) == sent


@pytest.mark.parametrize("site", cases(sites=SITES, usual=["0.12"]))
def test_committed_offsets_survive(site):
    offsets = {partition: 2 * partition for partition in PARTITIONS}
    with bridge_at(site) as bridge:
        produce(bridge, "old", 10)
        commit(bridge, offsets)

        bridge.kill_iggy()
        restart_gateways(bridge)
        with group_client(bridge) as client:
            found = client.committed([TopicPartition(TOPIC, partition) for partition in PARTITIONS], SECONDS)
        assert {one.partition: one.offset for one in found} == offsets


# ---- a gap before the first record ----


@pytest.mark.parametrize(
    ("site", "client"), cases(MEMBERS, sites=SITES, usual=["0.11-java", "0.11+gateways-librdkafka", "node-librdkafka"])
)
def test_a_running_group_gets_the_first_records_of_partitions_that_were_empty(site, client):
    with bridge_with_gaps(site) as bridge, member_of(bridge, client) as member:
        member.read_to(dict.fromkeys(PARTITIONS, 0))
        old = produce(bridge, "old", 10, [0])
        assert member.read_to(ends_of(old)) == old

        bridge.kill_iggy(is_synced=True)
        new = produce(bridge, "new", 100)
        assert min(offset for _, offset, _ in new) == FIRST
        assert member.read_to(ends_of(new)) == old + new


@pytest.mark.parametrize(
    ("site", "retention", "gateways"),
    cases(RETENTIONS, ["stay", "restart"], sites=SITES, usual=["0.11-week-restart", "0.12+gateways-forever-stay"]),
)
def test_a_stopped_group_continues_at_its_commits(site, retention, gateways):
    """The commits are in the middle of partition 0, at the end of partition 1, and at 0 in the empty ones."""
    with bridge_with_gaps(site, RETENTIONS[retention]) as bridge:
        old = produce(bridge, "old", 10, [0, 1])
        commit(bridge, dict.fromkeys(PARTITIONS, 0) | {0: 4, 1: 10})

        bridge.kill_iggy(is_synced=True)
        new = produce(bridge, "new", 100)
        if gateways == "restart":
            restart_gateways(bridge)

        with member_of(bridge) as member:
            assert member.read_to(ends_of(new)) == old[4:10] + new


@pytest.mark.parametrize("site", cases(sites=["0.12+gateways", "node+gateways"], usual=["node+gateways"]))
def test_a_stopped_group_gets_all_new_records_after_the_loss_of_all_old_ones(site):
    """The cluster log keeps the commits, which are then below the start."""
    with bridge_with_gaps(site) as bridge:
        produce(bridge, "lost", 10)
        commit(bridge, dict.fromkeys(PARTITIONS, 4))
        wait_until(lambda: not any(metrics(one)["cluster_unmirrored_groups"][()] for one in bridge.brokers))

        bridge.kill_iggy()
        new = produce(bridge, "new", 100)
        restart_gateways(bridge)

        with member_of(bridge) as member:
            assert member.read_to(ends_of(new)) == new
        assert any(one.lines("the mirror lacks a commit") for one in bridge.brokers)


@pytest.mark.parametrize("site", cases(sites=["0.11", "0.12"], usual=["0.11"]))
def test_a_fetch_below_the_start_is_logged_and_counted(site):
    with bridge_with_gaps(site) as bridge:
        bridge.kill_iggy()
        produce(bridge, "new", 1, [0])
        done(fetch(bridge, FIRST))
        assert not bridge.gateway.lines(CONTINUES)

        assert [batch["base"] for batch in kwire.batches(done(fetch(bridge, 0))["rec"])] == [FIRST]
        assert f'topic="{TOPIC}" partition=0 offset=0 start={FIRST}' in bridge.gateway.wait_for_line(CONTINUES)
        assert fetches_below_start(bridge) == 1


# ---- OFFSET_OUT_OF_RANGE ----


def delete_records(bridge, count):
    """The server deletes the first records of partition 0, as retention does."""
    admin = AdminClient(settings_of(bridge.server))
    (deletion,) = admin.delete_records([TopicPartition(TOPIC, 0, count)]).values()
    deletion.result(SECONDS)


@pytest.mark.parametrize(("site", "client"), cases(MEMBERS, sites=SITES[:4], usual=["0.11-librdkafka"]))
def test_a_stopped_group_skips_nothing_when_retention_has_reached_the_gap(site, client):
    with bridge_with_gaps(site, RETENTIONS["week"]) as bridge:
        commit(bridge, ends_of(produce(bridge, "old", 100, [0])))
        bridge.kill_iggy(is_synced=True)
        new = produce(bridge, "new", 150, [0])
        delete_records(bridge, 100)

        with member_of(bridge, client) as member:
            assert member.read_to(ends_of(new)) == new
        assert any(one.lines("gets OFFSET_OUT_OF_RANGE") for one in bridge.brokers)


class Renumbered(Faults):
    """The listener's logins name another release, as a later build would. The rest of their text stays."""

    def __init__(self, upstream, release):
        self.release = release.encode()
        super().__init__(upstream)

    def _link(self, number, client, server):
        return RenumberedLink(self, number, client, server)


class RenumberedLink(Link):
    def on_reply(self, frame, plan, draws):
        name_release(frame, re.sub(rb"^[\d.]+", self.faults.release, frame[HEADER + 21 : HEADER + 121]))
        return super().on_reply(frame, plan, draws)


@pytest.mark.parametrize(("retention", "release"), [("forever", None), ("week", "0.9.0"), ("forever", "1.0.0")])
def test_our_own_listener_skips_no_offsets_so_the_result_is_kafkas(deploy, retention, release):
    """The gateway recognizes the listener whatever its release is (D2-90)."""
    bridge = deploy("0.11", between=release and functools.partial(Renumbered, release=release))
    assert f'version="{release or ""}' in bridge.gateway.wait_for_line("the Iggy server's version")
    with connect(bridge.server) as conn:
        assert kwire.mktopic(conn, TOPIC, 1, RETENTIONS[retention]) == 0
        write(conn, TOPIC, [b"x"] * 30)
    delete_records(bridge, 20)

    with connect(bridge) as conn:
        for offset in (0, 5):
            assert kwire.perr(kwire.fetch(conn, [(TOPIC, 0, offset)]))["err"] == OUT_OF_RANGE
            assert offset_at(conn, TOPIC, LATEST) == 30


@pytest.mark.parametrize("site", cases(sites=["0.11", "0.12"], usual=["0.11"]))
def test_the_setting_error_refuses_each_offset_below_the_start(site):
    with bridge_with_gaps(site, FETCH_BELOW_START="error") as bridge:
        bridge.kill_iggy()
        produce(bridge, "new", 1, [0])

        assert [fetch(bridge, offset)["err"] for offset in (0, 1, FIRST)] == [OUT_OF_RANGE, OUT_OF_RANGE, 0]
        assert not bridge.gateway.lines(CONTINUES)


@pytest.mark.parametrize(
    ("kind", "durability", "error_at_0"),
    [("0.11", None, 0), ("0.12", "replicated", 0), ("0.12", None, OUT_OF_RANGE), ("cluster", None, OUT_OF_RANGE)],
)
def test_a_consumer_that_retention_overtakes_gets_an_error(kind, durability, error_at_0):
    """Offset 0 is an exception only where a kill can leave a gap."""
    config = {"retention.bytes": str(1 << 20), "segment.bytes": str(1 << 20)}
    with bridge_at(kind, config, TOPIC_DURABILITY=durability, server_settings={"RETENTION_CHECK_MS": 100}) as bridge:
        with connect(bridge) as conn:
            for _ in range(8):
                write(conn, TOPIC, [bytes(600_000)])
        with connect(bridge.server) as conn:
            wait_until(lambda: offset_at(conn, TOPIC, EARLIEST) > 1, "retention", SECONDS)
        restart_gateways(bridge)

        assert [fetch(bridge, offset)["err"] for offset in (1, 0, 1)] == [OUT_OF_RANGE, error_at_0, OUT_OF_RANGE]
        assert fetches_below_start(bridge) == (0 if error_at_0 else 1)
