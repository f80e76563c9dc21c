"""Running producers and consumers with default settings follow a stop, a crash and the return of a gateway.

librdkafka 2.4 to 2.6.1 takes a new leader only if its epoch is higher, and 2.3 is the last release before that.
"""

import contextlib

import pytest

from tests.bridge.cluster.test_leaders import PARTITIONS, topic_on_all_nodes
from tests.support.application import PROTOCOLS, flow
from tests.support.deployment import deployment
from tests.support.fetchers import checked_fetches
from tests.support.ledger import AT_LEAST_ONCE, REREAD, Ledger
from tests.support.steady import IDEMPOTENT, LIBRARIES, OLD_LIBRARIES, Steady

KINDS = [
    "cluster",
    pytest.param("0.11", marks=pytest.mark.release),
    pytest.param("apache-cluster", marks=[pytest.mark.apache, pytest.mark.alone]),
]


def start(library, kind, gateways):
    """On a topic of which each gateway leads a partition."""
    with gateways.connect(1) as conn:
        topic = topic_on_all_nodes(conn, library)

    is_once = kind == "cluster" and library in IDEMPOTENT
    ledger = Ledger(REREAD, *(() if is_once else AT_LEAST_ONCE))
    return Steady(library, gateways.bootstrap, gateways.folder, PARTITIONS, 0.2, ledger, topic)


@pytest.mark.parametrize("kind", KINDS)
def test_clients_follow_a_stop_a_crash_and_the_return_without_a_reset(kind, tmp_path):
    gateways = deployment(kind, gateways=3, folder=tmp_path, GROUP_INITIAL_REBALANCE_DELAY_MS=0)
    with gateways, contextlib.ExitStack() as stack:
        clients = []
        for library in LIBRARIES | OLD_LIBRARIES:
            clients.append(stack.enter_context(start(library, kind, gateways)))
            for node in 1, 2:
                protocol = PROTOCOLS[node - 1] if library in LIBRARIES else "classic"
                clients[-1].join(gateways.group_of(node, f"{library}-at-{node}"), protocol)
        stack.enter_context(checked_fetches(gateways.bootstrap, {clients[0].topic: PARTITIONS}))
        stack.callback(print, *clients, sep="\n")
        flow(clients, "before the faults")

        # A client that has missed the return of one gateway stands when the next one ends.
        for node, end in (1, gateways.stop), (2, gateways.kill), (3, gateways.stop):
            end(node)
            gateways.settle()
            flow(clients, f"after the {end.__name__} of gateway {node}")
            gateways.restart(node)
            gateways.settle()
            flow(clients, f"after the return of gateway {node}")

        for client in clients:
            client.check_logs(gateways[1].bootstrap)
            assert not client.verdict()
