"""Changes of one topic take turns, within a gateway and among gateways (D8-3)."""

import contextlib
from concurrent.futures import ThreadPoolExecutor

import pytest

from tests.bridge.kinds import ALL, ONE_NODE
from tests.bridge.stored_settings import Admin
from tests.support.bridge import GENERATIONS, gateway
from tests.support.deployment import deployment
from tests.support.faults import BY_CODE, Faults
from tests.support.permissions import error
from tests.support.sdk import Client
from tests.support.server import ROOT_PASSWORD, ROOT_USER
from tests.support.wait import wait_until

pytestmark = pytest.mark.build("asan")

TIMED_OUT, INVALID_PARTITIONS = 7, 37
CREATE_PARTITIONS, PARTITIONS_CREATED = 136, 65  # Iggy's operation in a request, and in its reply
SECONDS = 90


def ask_for(admin, topic, count, timeout_ms=30_000):
    admin.conn.send("CreatePartitions", 1, {"topics": [{"name": topic, "count": count}], "timeout": timeout_ms})


def grow(admin, topic, count, timeout_ms=30_000):
    ask_for(admin, topic, count, timeout_ms)
    return error(admin.conn.recv())


def has_partitions(admin, topic, count):
    """Metadata may come from a cache. The check of an increase does not."""
    requests = [{"topics": [{"name": topic, "count": n}], "timeout": 30_000, "validate": True} for n in (count, count + 1)]
    return [error(admin.conn.rq("CreatePartitions", 1, one)) for one in requests] == [INVALID_PARTITIONS, 0]


def check_one_succeeds(admins, prefix):
    for number in range(10):
        topic = f"{prefix}-{number}"
        admins[0].create(topic, {})
        for admin in admins:
            ask_for(admin, topic, 6)

        assert sorted(error(admin.conn.recv()) for admin in admins) == [0, INVALID_PARTITIONS, INVALID_PARTITIONS]
        assert has_partitions(admins[0], topic, 6)


@contextlib.contextmanager
def behind_a_proxy(bridge):
    """A second gateway, and the proxy through which it reaches Iggy."""
    with contextlib.closing(Faults(bridge.server.iggy_address)) as proxy:
        with gateway(proxy.address, **bridge.settings) as running:
            yield Admin(running), proxy


def hold_the_turn(admin, proxy, timeout_ms):
    """Returns a connection while the gateway repeats its request for 6 partitions of "t", which the proxy refuses."""
    proxy.refused_operation = CREATE_PARTITIONS
    for _ in range(30):
        asking = Admin(admin.gateway)
        ask_for(asking, "t", 6, timeout_ms)
        if proxy.hit.wait(timeout_ms / 1000):
            return asking.conn
    raise AssertionError("the gateway has sent no request to add partitions")


@pytest.mark.parametrize("kind", ALL)
def test_of_three_equal_requests_one_succeeds(kind):
    with deployment(kind) as bridge, gateway(bridge.server.iggy_address, **bridge.settings) as other:
        check_one_succeeds([Admin(bridge.gateway) for _ in range(3)], "one")
        check_one_succeeds([Admin(bridge.gateway), Admin(other), Admin(other)], "two")


def test_of_equal_requests_to_three_gateways_of_a_cluster_one_succeeds():
    with deployment("cluster", gateways=3) as gateways:
        check_one_succeeds([Admin(gateways[node]) for node in (1, 2, 3)], "t")


def test_a_gateway_that_may_not_store_claims_orders_its_own_changes():
    with deployment("0.11", IGGY_STREAM="other") as bridge:
        with contextlib.closing(Client("python-0.11", bridge.server.iggy_address)) as iggy:
            iggy.login(user=ROOT_USER, password=ROOT_PASSWORD)
            iggy.create_stream(name="shop")
            rights = {"global": {"read_streams": True, "manage_topics": True}}
            iggy.create_user(name="limited", password=ROOT_PASSWORD, permissions=rights)

        settings = bridge.settings | {"IGGY_STREAM": "shop", "IGGY_USERNAME": "limited"}
        with gateway(bridge.server.iggy_address, **settings) as limited:
            check_one_succeeds([Admin(limited) for _ in range(3)], "t")
            assert "may not store" in limited.log()


@pytest.mark.parametrize("kind", ONE_NODE)
def test_a_change_waits_for_the_turn_of_another_gateway(kind):
    limit = {"retention.bytes": str(8 << 30)}
    with deployment(kind) as bridge, behind_a_proxy(bridge) as (holder, proxy), ThreadPoolExecutor() as pool:
        admin = Admin(bridge.gateway)
        admin.create("t", {"retention.bytes": str(2 << 30)})
        admin.create("u", {})
        proxy.refused_operation = CREATE_PARTITIONS
        ask_for(holder, "t", 6)
        assert proxy.hit.wait(SECONDS)

        altering = pool.submit(Admin(bridge.gateway).alter, "t", limit)
        assert grow(admin, "u", 2) == 0
        assert grow(admin, "t", 6, timeout_ms=1) == TIMED_OUT
        assert error(admin.conn.rq("DeleteTopics", 3, {"names": ["t"], "timeout": 1})) == TIMED_OUT

        proxy.refused_operation = None
        assert (error(holder.conn.recv()), altering.result()) == (0, 0)
        assert has_partitions(admin, "t", 6)
        assert admin.own("t") == limit


@pytest.mark.parametrize("kind", GENERATIONS)
def test_a_lost_answer_adds_nothing_twice_and_ends_the_turn(kind):
    with deployment(kind, between=Faults) as bridge:
        admin = Admin(bridge.gateway)
        admin.create("t", {})
        bridge.proxy.lose_answer(PARTITIONS_CREATED)

        assert [grow(admin, "t", count) for count in (6, 6, 7)] == [0, INVALID_PARTITIONS, 0]
        assert has_partitions(admin, "t", 7)
        assert bridge.proxy.counts["lost answer"] == 1


@pytest.mark.parametrize("kind", ONE_NODE)
def test_a_change_times_out_in_whichever_step_its_time_ends(kind):  # D6-7
    with deployment(kind) as bridge, behind_a_proxy(bridge) as (admin, proxy):
        admin.create("t", {})
        assert error(hold_the_turn(admin, proxy, 1000).recv()) == TIMED_OUT

        proxy.refused_operation = BY_CODE  # all reads
        assert grow(admin, "t", 6, timeout_ms=1) == TIMED_OUT
        assert error(admin.conn.rq("DeleteTopics", 3, {"names": ["t"], "timeout": 1})) == TIMED_OUT

        proxy.refused_operation = None
        assert grow(admin, "t", 6) == 0
        assert has_partitions(admin, "t", 6)


@pytest.mark.parametrize("kind", ONE_NODE)
def test_the_turn_of_a_paused_gateway_expires_and_it_adds_nothing_when_it_wakes(kind):
    with deployment(kind) as bridge, behind_a_proxy(bridge) as (holder, proxy):
        admin = Admin(bridge.gateway)
        admin.create("t", {})

        # A pause between the check of the deadline and the write would delay a request, which Iggy cannot fence.
        proxy.before_refusal = holder.gateway.pause
        held = hold_the_turn(holder, proxy, 2000)
        try:
            wait_until(lambda: grow(admin, "t", 6, timeout_ms=1) != TIMED_OUT, "the claim expires", SECONDS)
            assert has_partitions(admin, "t", 6)
            proxy.refused_operation = None
        finally:
            holder.gateway.resume()

        assert error(held.recv()) != 0
        assert grow(holder, "t", 7) == 0
        assert has_partitions(admin, "t", 7)


def test_a_deletion_removes_the_claim_of_a_killed_gateway():
    def deleted(admin, timeout_ms):
        return error(admin.conn.rq("DeleteTopics", 4, {"names": ["t"], "timeout": timeout_ms})) == 0

    with deployment("0.11") as bridge, behind_a_proxy(bridge) as (holder, proxy):
        admin = Admin(bridge.gateway)
        admin.create("t", {})
        hold_the_turn(holder, proxy, 10_000)
        holder.gateway.kill()
        assert deleted(admin, 30000)

        admin.create("t", {})
        assert bridge.gateway.stop() == 0
        assert deleted(Admin(bridge.gateway.start()), 12_000)  # the claim lasted 15 s
