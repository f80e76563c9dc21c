"""Groups keep their members and commits when their gateway stops, crashes, pauses or is cut off from Iggy."""

import contextlib
import time

import pytest
from confluent_kafka import Consumer, KafkaException

from tests.bridge.cluster.stored_log import LOG, PROTOCOLS, SECONDS, SETTINGS, TOPIC, Member
from tests.support import asks
from tests.support.asks import write
from tests.support.deployment import deployment
from tests.support.gateways import NOT_SERVED, SLOTS, group_in
from tests.support.kwire import mktopic, perr
from tests.support.metrics import metrics
from tests.support.sdk import Client, sdk_for
from tests.support.server import ROOT_PASSWORD, ROOT_USER, ready
from tests.support.wait import wait_until

pytestmark = pytest.mark.repeated("asan", "tsan")

SANITIZED_ONLY = pytest.mark.release(builds=["asan", "tsan"])

NOT_COORDINATOR = 16
LONG = [pytest.param(kind, marks=SANITIZED_ONLY) for kind in ("0.11", "0.12")]
APACHE = pytest.param("apache-cluster", marks=pytest.mark.apache)


def join_everywhere(gateways):
    """{node: a member of each protocol}; all have committed offset 1."""
    with gateways.connect(1) as conn:
        assert mktopic(conn, TOPIC, 1) == 0

    members = {}
    for node in gateways.running():
        with gateways.connect(node) as conn:
            members[node] = [Member(gateways.group_of(node, kind), kind).join(conn) for kind in PROTOCOLS]
            assert not any(member.commit(conn, 1) for member in members[node])
    return members


def go_on(gateways, members, offset):
    """Each member finds its assignment and the commit before `offset`, and commits `offset`."""
    gateways.settle()
    for member in (one for of_node in members.values() for one in of_node):
        with gateways.connect(gateways.owner(member.group)) as conn:
            member.check(conn)
            assert member.committed(conn) == offset - 1
            assert member.commit(conn, offset) == 0


def brokers(conn):
    return {one["id"] for one in conn.rq("DescribeCluster", 0)["brokers"]}


@pytest.mark.parametrize("kind", ["cluster", *LONG, APACHE])
def test_members_continue_after_each_kind_of_failure(kind):
    """The failures happen together, so that the test waits for silence only once."""
    with deployment(kind, gateways=4, links=True, **SETTINGS) as gateways:
        members = join_everywhere(gateways)
        gateways.kill(2)
        gateways.pause(3)
        gateways.cut(4)
        go_on(gateways, members, 2)

        survivor = metrics(gateways[1])
        assert survivor["cluster_slots"][(("state", "here"),)] == SLOTS
        assert survivor["cluster_gateways"][()] == survivor["ready"][()] == 1

        with gateways.connect(4) as conn:
            wait_until(
                lambda: metrics(gateways[4])["cluster_gateways"][()] < len(brokers(conn)),
                "the gateway that is cut off leaves its partitions to the others",
                SECONDS,
            )
            assert 4 in brokers(conn)
            assert members[4][0].commit(conn, 100) == NOT_COORDINATOR
            assert conn.rq("FindCoordinator", 3, {"key": members[4][0].group})["node"] in {1, 2, 3}
        assert ready(gateways[4].http_address)[0] == 503

        gateways.cut(3)  # otherwise it could win the slot again before the commit arrives
        gateways.resume(3)
        with gateways.connect(3) as conn:
            assert members[3][0].commit(conn, 100) == NOT_COORDINATOR
        gateways.mend(3)
        gateways.mend(4)
        go_on(gateways, members, 3)

        for node in (3, 4):
            returned = metrics(gateways[node])
            assert returned["cluster_lease"][()] == 1
            assert returned["cluster_lease_expirations_total"][()] >= 1
            assert returned["cluster_slots_lost_total"][()] >= 1
            assert "in contact with the cluster log again" in gateways[node].log()

        gateways.stop(1)
        assert "released a slot" in gateways[1].log().split('"stopping"')[1]
        go_on(gateways, members, 4)


@pytest.mark.parametrize("kind", [*LONG, pytest.param("apache", marks=pytest.mark.apache)])
def test_members_outlive_a_crash_of_iggy_and_a_stop_does_not_wait_for_it(kind):
    with deployment(kind, gateways=2, crash_rules=kind != "apache", **SETTINGS) as gateways:
        members = join_everywhere(gateways)
        with gateways.iggy_killed():
            gateways.stop(2)
            assert "Iggy has not confirmed the stop" in gateways[2].log()
            wait_until(lambda: gateways.owner(members[1][0].group) == 2, "the gateway drops its groups", SECONDS)

        go_on(gateways, members, 2)


@pytest.mark.release("packages", builds=["release", "asan", "tsan"])
def test_an_election_in_iggy_moves_no_client():
    with deployment("cluster", gateways=2, **SETTINGS) as gateways, gateways.connect(1) as conn:
        members = join_everywhere(gateways)
        gateways.cluster.election()
        wait_until(lambda: "no contact" in gateways[1].log(), "the end of the lease", SECONDS)
        time.sleep(3)  # a gateway that is cut off gives up its partitions after 2 s
        assert brokers(conn) == {1, 2} and metrics(gateways[1])["cluster_gateways"][()] == 2
        assert ready(gateways[1].http_address)[0] == 503

        gateways.cluster.election(on=False)
        go_on(gateways, members, 2)


def test_iggy_counts_as_reachable_while_it_renews_no_lease():
    with deployment("cluster", gateways=1, **SETTINGS) as gateways:
        gateways.cluster.hold_commits()

        def shows_only_the_lease():
            found = metrics(gateways[1])
            return (found["ready"][()], found["iggy_reachable"][()]) == (0, 1)

        wait_until(shows_only_the_lease, "the end of the lease", SECONDS)
        gateways.cluster.hold_commits(False)


def test_a_partition_without_a_primary_does_not_hold_up_the_others():
    with deployment("cluster", gateways=1) as gateways, gateways.connect(1) as conn, gateways.connect(1) as waiting:
        assert mktopic(conn, TOPIC, 1) == 0
        primaries = [gateways.cluster.primary(**LOG, partition=p) for p in range(SLOTS + 1)]
        (silent,) = {0, 1, 2} - {primaries[0], gateways.cluster.leader()}
        members = [Member(group_in(slot), "classic", member="", epoch=-1) for slot in range(SLOTS)]
        assert not any(member.commit(conn, 1) for member in members)

        gateways.cluster.hang(silent, failover=False)
        stuck = members[primaries.index(silent) - 1]
        topics = [{"name": TOPIC, "parts": [{"p": 0, "off": 2}]}]
        waiting.send("OffsetCommit", 8, {"group": stuck.group, "topics": topics})
        for member, primary in zip(members, primaries[1:], strict=True):
            assert primary == silent or member.commit(conn, 2) == 0

        gateways.cluster.start(silent)
        waiting.response()
        wait_until(lambda: stuck.commit(conn, 3) == 0, "the last slot", SECONDS)


@pytest.mark.parametrize("kind", [LONG[0], APACHE])
def test_iggy_trims_a_busy_slot_and_an_idle_group_in_it_stays(kind):
    cleaner = {"cleaner": "1 s"} if "apache" in kind else {}
    with deployment(kind, gateways=1, server_settings=cleaner, **SETTINGS) as gateways, gateways.connect(1) as conn:
        assert mktopic(conn, TOPIC, 1) == mktopic(conn, "wide", 32) == 0
        idle = Member(group_in(0, "idle"), "classic").join(conn)
        assert idle.commit(conn, 1) == 0

        for offset in range(800):  # 8 commits are about 1 MiB
            topics = [
                {"name": "wide", "parts": [{"p": p, "off": offset, "meta": "m" * 4096} for p in range(32)]}
            ]
            assert perr(conn.rq("OffsetCommit", 8, {"group": group_in(0), "topics": topics}))["err"] == 0

        with contextlib.closing(Client(sdk_for(kind), gateways.server.iggy_address)) as iggy:
            iggy.login(user=ROOT_USER, password=ROOT_PASSWORD)

            def kept_mib():
                first, last = (
                    iggy.poll(**LOG, partition=1, consumer="c", how=how, count=1) for how in ("first", "last")
                )
                return 100 * (1 - first[0]["offset"] / last[0]["offset"]) if first else 100

            wait_until(lambda: kept_mib() < 80, "the trim", 4 * SECONDS)
            print(f"about {kept_mib():.0f} of 100 MiB are kept")
            assert kept_mib() >= 64

        gateways.kill(1)
        gateways.restart(1)
        go_on(gateways, {1: [idle]}, 2)


def commits(consumer):
    """False: the client has not found the coordinator yet."""
    try:
        return not any(one.error for one in consumer.commit(asynchronous=False))
    except KafkaException as error:
        if error.args[0].code() not in NOT_SERVED:
            raise
        return False


@pytest.mark.parametrize("kind", ["0.11", pytest.param("cluster", marks=SANITIZED_ONLY), APACHE])
def test_a_consumer_commits_its_batch_after_the_only_gateway_has_restarted(kind):
    with deployment(kind, gateways=1, **SETTINGS) as gateways, contextlib.ExitStack() as cleanup:
        with gateways.connect(1) as conn:
            assert mktopic(conn, TOPIC, 1) == 0

        consumers, assigned = [], []
        for protocol in PROTOCOLS:
            config = {
                "bootstrap.servers": gateways.bootstrap,
                "group.id": protocol,
                "group.protocol": protocol,
            }
            config |= {
                "enable.auto.commit": False,
                "auto.offset.reset": "earliest",
                "reconnect.backoff.max.ms": 300,
            }
            consumers.append(cleanup.enter_context(contextlib.closing(Consumer(config))))
            consumers[-1].subscribe([TOPIC], on_assign=lambda _, parts: assigned.extend(parts))

        def read_a_batch():
            with gateways.connect(1) as conn:
                first = write(conn, TOPIC, [b"x"] * 20)
            for consumer in consumers:
                assert [one.offset() for one in consumer.consume(20, SECONDS)] == list(
                    range(first, first + 20)
                )

        for end in (gateways.stop, gateways.kill):
            read_a_batch()
            end(1)
            gateways.restart(1)
            for consumer in consumers:
                wait_until(lambda consumer=consumer: commits(consumer), "the commit", SECONDS)

        read_a_batch()
        assert len(assigned) == len(consumers)


def test_a_takeover_reads_past_the_end_of_a_segment():
    """Our listener ends a poll there. The table of 1 MB is written until it lies across the end at 4 MiB."""
    with deployment("0.12", gateways=2) as gateways:
        slot = gateways.settle().index(2)
        groups = [group_in(slot, f"large-{number}") for number in range(9)]
        topics = [{"name": TOPIC, "parts": [{"p": p, "off": 7, "meta": "m" * 4000} for p in range(25)]}]
        with gateways.connect(2) as conn:
            assert mktopic(conn, TOPIC, 25) == 0
            for group in 5 * groups:
                assert perr(conn.rq("OffsetCommit", 8, {"group": group, "topics": topics}))["err"] == 0

        gateways.stop(2)
        gateways.settle()
        with gateways.connect(1) as conn:
            assert all(asks.commits(conn, group) == {(TOPIC, p): 7 for p in range(25)} for group in groups)
