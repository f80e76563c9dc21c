"""Partial partitions around Iggy's three nodes. Clients go on while the cut lasts."""

import pytest

from tests.bridge.network import probes
from tests.bridge.network.probes import CLUSTERS, TOPIC, commit_at_coordinator, eventually, leaders, write_with_retries
from tests.support.asks import connect
from tests.support.kwire import batches, fetch, perr

pytestmark = [pytest.mark.release, pytest.mark.root, pytest.mark.parametrize("kind", CLUSTERS)]


def create_at_node_0(gateways, partitions):
    """Apache's server begins each new partition there by itself."""
    probes.create(gateways[1], partitions)
    for partition in range(partitions if gateways.cluster else 0):
        gateways.cluster.move(TOPIC, partition, 0)


def test_records_and_commits_go_on_when_iggys_leader_loses_only_its_peers(kind, network, deploy, tmp_path):
    gateways = deploy(kind, tmp_path, gateways=2, network=network)
    create_at_node_0(gateways, 4)
    groups = [gateways.group_of(node) for node in (1, 2)]

    def work(number):
        for partition in range(4):
            write_with_retries(gateways[1 + partition % 2], b"%d" % number, partition)
        for group in groups:
            commit_at_coordinator(gateways, group, number)

    work(1)
    network.cut(gateways.iggy_hosts[0], gateways.iggy_hosts)
    work(2)

    network.heal()
    work(3)


def test_a_consumer_leaves_a_primary_that_has_lost_its_peers(kind, network, deploy, tmp_path):
    gateways = deploy(kind, tmp_path, gateways=0, network=network, CLUSTER="off", THREADS=1)
    reader, writer = gateways.add(1).start(), gateways.add(2).start()
    create_at_node_0(gateways, 1)
    for value in b"a", b"b":
        write_with_retries(reader, value)  # so this gateway knows the primary
    end = len(probes.values(reader))

    network.cut(gateways.iggy_hosts[0], gateways.iggy_hosts)
    write_with_retries(writer, b"new", timeout=3000)

    with connect(reader) as conn:
        found = eventually(lambda: perr(fetch(conn, [(TOPIC, 0, end)]))["rec"], "the record of the new primary")
    assert [one.val for batch in batches(found) for one in batch["recs"] if one.off == end] == [b"new"]
    network.heal()


def test_a_gateway_that_lacks_a_topics_primary_hands_over_until_it_is_back(kind, network, deploy, tmp_path):
    gateways = deploy(kind, tmp_path, gateways=2, network=network)
    nodes = gateways.cluster or gateways.server

    # The cluster log gets other primaries than the topic. A gateway's start proves that it has them.
    gateways.stop(2)
    nodes.stop(0)
    gateways.restart(2)
    gateways.settle()
    nodes.start(0)
    create_at_node_0(gateways, 24)

    def write_at_leaders():
        for partition, node in enumerate(leaders(gateways[2])):
            write_with_retries(gateways[node], b"x", partition)

    def are_leaders(expected):
        return all(set(leaders(one)) == expected for one in gateways.brokers)

    write_at_leaders()
    group = gateways.group_of(1)

    network.cut(gateways[1].host, gateways.iggy_hosts[0])
    eventually(lambda: are_leaders({2}), "gateway 2 leads all partitions")
    eventually(lambda: gateways.owner(group) == 2, "gateway 2 has the group")
    write_at_leaders()
    commit_at_coordinator(gateways, group, 1)
    assert probes.brokers(gateways[1]) == {1, 2}

    network.heal()
    gateways.settle()
    eventually(lambda: are_leaders({1, 2}), "both gateways lead partitions")
    write_at_leaders()
