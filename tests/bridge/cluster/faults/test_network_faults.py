"""Histories of network faults on test hosts. README.md lists the faults and the checks."""

import pytest

from tests.bridge.cluster.faults import blows, network_faults
from tests.bridge.cluster.faults.history import history
from tests.support import effort

pytestmark = [pytest.mark.root, pytest.mark.slow, pytest.mark.spread, pytest.mark.needs("standin", "steady")]

# Alone, because on a busy machine the nodes hold elections before any fault.
APACHE = [pytest.mark.apache, pytest.mark.history, pytest.mark.alone]


def histories(name, kind, count, marks):
    """With the seeds from 1 on, or only with that of --seed."""
    seeds = sorted({effort.seed(seed) for seed in range(1, count + 1)})
    return [pytest.param(kind, seed, id=f"{name}-{seed}", marks=marks) for seed in seeds]


def test_partitions_and_each_fault_of_a_gateway(tmp_path):
    with history("cluster", tmp_path, effort.seed(1)) as run:
        run.network_round(network_faults.leader_loses_its_peers, blows.sigterm)
        assert not run.counts["a_client_may_know_no_running_gateway"]

        run.network_round(network_faults.last_gateway_loses_iggy)  # with kills and a silent link
        run.change_a_group()
        run.network_round(network_faults.gateway_loses_a_node, blows.closed_link)
        run.network_round(network_faults.gateway_loses_packets, blows.pause, blows.replies_are_lost, seconds=6)
        run.network_round(network_faults.requests_are_overtaken, blows.join)


@pytest.mark.parametrize(
    ("kind", "seed"),
    [
        *histories("the-standin", "cluster", 50, pytest.mark.release("network")),
        *histories("a-single-server", "0.11", 6, pytest.mark.release("network")),
        *histories("apaches-nodes", "apache-cluster", 10, APACHE),
    ],
)
def test_a_history_on(kind, seed, tmp_path, authority):
    with history(kind, tmp_path, seed, iggy_tls=authority if seed % 3 == 0 else None) as run:
        run.play()
