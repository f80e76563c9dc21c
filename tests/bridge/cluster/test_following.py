"""Running producers and consumers with default settings follow a stop, a crash and the return of a gateway.

librdkafka 2.4 to 2.6.1 takes a new leader only if its epoch is higher, and 2.3 is the last release before that.
"""

import contextlib

import pytest

from tests.bridge.cluster.test_leaders import PARTITIONS, topic_on_all_nodes
from tests.bridge.kinds import protocol_of
from tests.support.application import PROTOCOLS, flow
from tests.support.asks import write
from tests.support.clients import start as start_driver
from tests.support.deployment import deployment
from tests.support.fetchers import checked_fetches
from tests.support.ledger import AT_LEAST_ONCE, REREAD, Ledger
from tests.support.steady import IDEMPOTENT, LIBRARIES, OLD_LIBRARIES, Steady
from tests.support.wait import wait_until

KINDS = [
    pytest.param("cluster", marks=pytest.mark.release("packages")),
    pytest.param("0.11", marks=pytest.mark.release),
    pytest.param("apache-cluster", marks=[pytest.mark.apache, pytest.mark.alone]),
]


def start(library, kind, gateways):
    """On a topic of which each gateway leads a partition."""
    with gateways.connect(1) as conn:
        topic = topic_on_all_nodes(conn, library)

    is_once = protocol_of(kind) != "0.11" and library in IDEMPOTENT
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


@pytest.mark.release("packages")
def test_a_kafkajs_consumer_reads_on_after_its_join_has_met_a_loading_coordinator(deploy, tmp_path, monkeypatch):
    """kafkajs does not repeat that JoinGroup. Its next heartbeat succeeds, so it fetches without the event GROUP_JOIN."""
    monkeypatch.setenv("SESSION_MS", "300000")
    gateways = deploy("cluster", tmp_path, gateways=1, GROUP_INITIAL_REBALANCE_DELAY_MS=0)

    with gateways.connect(1) as conn, contextlib.closing(start_driver("kafkajs", gateways.bootstrap, tmp_path)) as driver:

        def write_and_read(value):
            write(conn, "t", [value])
            assert [one.value for one in wait_until(lambda: driver.poll(1, 200)[1], f"the record {value}")] == [value]
            assert driver.commit()

        driver.create("t", 1)
        driver.join("shop", "t")
        write_and_read(b"before")

        gateways.cluster.hold_commits()  # the lease runs out, while fetches go on
        wait_until(lambda: "The coordinator is loading" in (tmp_path / "kafkajs.err").read_text(), "a refused JoinGroup")
        gateways.cluster.hold_commits(False)
        gateways.settle()

        write_and_read(b"after")
