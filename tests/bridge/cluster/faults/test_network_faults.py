"""Histories of network faults on test hosts. README.md lists the faults and the checks."""

import pytest

from tests.bridge.cluster.faults import blows, network_faults
from tests.bridge.cluster.faults.history import history
from tests.support import effort

pytestmark = [pytest.mark.root, pytest.mark.slow, pytest.mark.spread, pytest.mark.needs("standin", "steady")]


def seeds(count):
    """From 1 on, or only that of --seed."""
    return pytest.mark.parametrize("seed", sorted({effort.seed(seed) for seed in range(1, count + 1)}))


def play(kind, folder, seed, authority):
    with history(kind, folder, seed, iggy_tls=authority if seed % 3 == 0 else None) as run:
        run.play()


def test_partitions_and_each_fault_of_a_gateway(tmp_path):
    with history("cluster", tmp_path, effort.seed(1)) as run:
        run.network_round(network_faults.leader_loses_its_peers, blows.sigterm)
        assert not run.counts["a_client_may_know_no_running_gateway"]

        run.network_round(network_faults.last_gateway_loses_iggy)  # with kills and a silent link
        run.change_a_group()
        run.network_round(network_faults.gateway_loses_a_node, blows.closed_link)
        run.network_round(network_faults.gateway_loses_packets, blows.pause, blows.replies_are_lost, seconds=6)
        run.network_round(network_faults.requests_are_overtaken, blows.join)


@pytest.mark.release("network")
@seeds(50)
def test_a_history_on_the_standin(tmp_path, seed, authority):
    play("cluster", tmp_path, seed, authority)


@pytest.mark.release("network")
@seeds(6)
def test_a_history_on_a_single_server(tmp_path, seed, authority):
    play("0.11", tmp_path, seed, authority)


@pytest.mark.apache
@pytest.mark.history
@pytest.mark.alone  # on a busy machine the nodes hold elections, which can block a partition before any fault
@pytest.mark.needs("iggy_python")
@seeds(10)
@pytest.mark.protocol_0_11
def test_a_history_on_apaches_nodes(tmp_path, seed, authority):
    play("apache-cluster", tmp_path, seed, authority)
