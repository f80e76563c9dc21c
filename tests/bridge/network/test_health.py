"""/ready and the gauges iggy_node_up and cluster_serving, during a cut and after it."""

import re

import pytest

from tests.bridge.network import probes
from tests.bridge.network.probes import CLUSTERS, SINGLE_SERVERS, eventually

pytestmark = [pytest.mark.release, pytest.mark.root]


def health(gateway):
    status, text = probes.readiness(gateway)
    return {
        "status": status,
        "named": set(re.findall(r"\d+\.\d+\.\d+\.\d+:\d+", text)),
        "up": probes.nodes_up(gateway),
        "serving": probes.gauge(gateway, "cluster_serving").get(()),
    }


def wait_for_health(gateway, addresses, down=(), serves=True):
    expected = {
        "status": 200 if serves else 503,
        "named": set() if serves else set(down),
        "up": {address: address not in down for address in addresses},
        "serving": serves if gateway.settings.get("CLUSTER") == "on" else None,
    }
    eventually(lambda: health(gateway) == expected, lambda: f"{expected}, but it is {health(gateway)}")


def wait_for_all(gateways, down=()):
    for gateway in gateways.brokers:
        wait_for_health(gateway, gateways.iggy_addresses, down)


@pytest.mark.parametrize("kind", SINGLE_SERVERS)
def test_a_gateway_without_cluster_reports_its_silent_server(kind, network, deploy, tmp_path):
    bridge = deploy(kind, tmp_path, network=network, **probes.HTTP)
    addresses = [bridge.server.iggy_address]
    wait_for_health(bridge.gateway, addresses)

    network.cut(bridge.gateway.host, bridge.iggy_hosts)
    wait_for_health(bridge.gateway, addresses, down=addresses, serves=False)

    network.heal()
    wait_for_health(bridge.gateway, addresses)


@pytest.mark.parametrize("kind", ["0.11", *CLUSTERS])
@pytest.mark.parametrize("direction", ["requests", "responses"])
def test_a_gateway_whose_packets_are_lost_in_one_direction_serves_nothing(kind, direction, network, deploy, tmp_path):
    gateways = deploy(kind, tmp_path, gateways=2, network=network, **probes.HTTP)
    addresses, sides = gateways.iggy_addresses, [gateways[1].host, gateways.iggy_hosts]
    wait_for_all(gateways)

    network.drop(*(sides if direction == "requests" else reversed(sides)))
    wait_for_health(gateways[1], addresses, down=addresses, serves=False)
    wait_for_health(gateways[2], addresses)

    network.heal()
    wait_for_all(gateways)


@pytest.mark.parametrize("kind", CLUSTERS)
def test_a_gateway_that_lacks_a_node_serves_only_if_the_others_lack_it_too(kind, network, deploy, tmp_path):
    gateways = deploy(kind, tmp_path, gateways=2, network=network, **probes.HTTP)
    addresses = gateways.iggy_addresses
    if gateways.cluster:  # the node is no primary, as on Apache's server
        gateways.cluster.stop(2)
        gateways.cluster.start(2)
    wait_for_all(gateways)

    network.cut(gateways[1].host, gateways.iggy_hosts[2])
    wait_for_health(gateways[1], addresses, down=addresses[2:], serves=False)
    wait_for_health(gateways[2], addresses)

    network.cut(gateways[2].host, gateways.iggy_hosts[2])
    wait_for_all(gateways, down=addresses[2:])

    network.heal()
    wait_for_all(gateways)


@pytest.mark.parametrize("kind", CLUSTERS)
def test_a_node_without_its_peers_is_not_up_and_all_gateways_serve(kind, network, deploy, tmp_path):
    gateways = deploy(kind, tmp_path, gateways=2, network=network, **probes.HTTP)
    wait_for_all(gateways)

    network.cut(gateways.iggy_hosts[0], gateways.iggy_hosts)
    wait_for_all(gateways, down=gateways.iggy_addresses[:1])

    network.heal()
    wait_for_all(gateways)
