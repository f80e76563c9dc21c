"""A gateway that has lost its single Iggy server does not hold its clients, and they can find it again."""

import select

import pytest

from tests.bridge.network import probes
from tests.bridge.network.probes import SINGLE_SERVERS, eventually, leaders, write_with_retries
from tests.support.application import RETRIED
from tests.support.asks import done
from tests.support.kwire import fetch, perr


@pytest.mark.parametrize("kind", ["0.11", pytest.param("0.12", marks=pytest.mark.release), SINGLE_SERVERS[-1]])
def test_the_survivor_of_iggy_and_another_gateway_always_lists_itself(kind, deploy, tmp_path):
    """Java 3.9 keeps only the last list of brokers, and never returns to its bootstrap servers."""
    gateways = deploy(kind, tmp_path, gateways=2)
    probes.create(gateways[1])
    group = gateways.group_of(1)

    def wait_while_listed(condition, what):
        def is_met():
            result = condition()
            assert 1 in probes.brokers(gateways[1])
            return result

        eventually(is_met, what)

    gateways.server.kill()
    gateways.kill(2)
    wait_while_listed(lambda: gateways.owner(group) != 1, "the gateway gives its groups up")

    gateways.server.start()
    wait_while_listed(lambda: leaders(gateways[1]) == [1], "the gateway leads the partition")
    write_with_retries(gateways[1], b"x")


def test_the_unused_connections_of_an_outage_get_no_hint_at_logins(deploy, tmp_path):
    """librdkafka drops its new connection to a coordinator when it is told of another one."""
    gateways = deploy("0.12", tmp_path, gateways=2, THREADS=1)
    group = gateways.group_of(1)
    gateways.server.kill()
    eventually(lambda: gateways.owner(group) != 1, "the gateway gives its groups up")

    for _ in range(6):
        with gateways.connect(1) as conn:
            done(conn.rq("ApiVersions", 3, {"name": "librdkafka", "ver": "2.0.2"}))
    assert 1 in probes.brokers(gateways[1])
    assert not gateways[1].lines("has left after ApiVersions")


def assert_response_follows_the_takeover(gateways, conn):
    """The response is there before a long poll ends that began after both gateways had noticed the cut."""
    eventually(lambda: set(probes.nodes_up(gateways[1]).values()) == {0}, "gateway 1 notices the cut")
    with gateways.connect(2) as consumer:
        done(perr(fetch(consumer, [(probes.TOPIC, 0, len(probes.values(gateways[2])))], wait=3000)))

    assert select.select([conn.s], [], [], 0)[0], "the batch still waits"


@pytest.mark.release
@pytest.mark.root
@pytest.mark.parametrize("kind", SINGLE_SERVERS)
def test_a_cut_off_gateway_ends_open_requests_and_names_the_new_leader(kind, network, deploy, tmp_path):
    gateways = deploy(kind, tmp_path, gateways=2, network=network, THREADS=1, **probes.HTTP)
    probes.create(gateways[1], 24)
    partition = leaders(gateways[1]).index(1)
    write_with_retries(gateways[1], b"before", partition)

    with gateways.connect(1) as conn:
        gateways.cut(1)
        probes.send_batch(conn, b"during", partition)
        gateways.settle()
        assert_response_follows_the_takeover(gateways, conn)
        assert perr(conn.recv())["err"] in RETRIED

    eventually(lambda: set(leaders(gateways[1])) == {2}, "gateway 1 names the new leader")
    write_with_retries(gateways[2], b"during", partition)

    gateways.mend(1)
    gateways.settle()
    write_with_retries(gateways[1], b"after", partition)
    assert probes.values(gateways[1], partition) == [b"before", b"during", b"after"]


@pytest.mark.release
@pytest.mark.root
@pytest.mark.parametrize("kind", SINGLE_SERVERS)
def test_a_cut_off_gateway_that_knew_no_other_one_ends_open_requests_too(kind, network, deploy, tmp_path):
    """It cannot name the gateway that takes over. /ready tells a load balancer to send new clients there.
    Iggy might come back with the result of the write, so the batch waits up to the gateway's own limit (G-47)."""
    gateways = deploy(kind, tmp_path, gateways=1, network=network, THREADS=1, **probes.HTTP)
    probes.create(gateways[1])
    write_with_retries(gateways[1], b"before")

    with gateways.connect(1) as conn:
        gateways.cut(1)
        probes.send_batch(conn, b"during")
        gateways.add(2).start()
        gateways.settle()
        assert perr(conn.recv())["err"] in RETRIED

    assert probes.readiness(gateways[1])[0] == 503
    assert probes.brokers(gateways[1]) == {1}
    write_with_retries(gateways[2], b"during")

    gateways.mend(1)
    gateways.settle()
    write_with_retries(gateways[1], b"after")
    assert probes.values(gateways[1]) == [b"before", b"during", b"after"]
