"""The faults of the campaign. Each is a Fault of run.py, and draws its own victims."""

import shutil
import signal
import time
from collections.abc import Iterable, Iterator
from contextlib import ExitStack, contextmanager

from tests.bridge.apache.campaign.run import CLIENTS, GATEWAYS, PARTITIONS, Run
from tests.support import command_line
from tests.support.network import Host

OUTAGE_SECONDS_MAX = 15  # of a fault during which clients cannot or need not go on
LAG_SECONDS = 30 + 5  # until Iggy reports a member that trails as out of sync

type Lasting = Iterator[bool]


def some_nodes(run: Run, count: int) -> list[int]:
    """In half of the cases, the leader of the metadata is among them."""
    leader = run.replicas.report.leader or 0
    nodes = run.chance.sample([node for node in run.iggy.nodes if node != leader], 2)
    nodes.insert(0 if run.chance.random() < 0.5 else 2, leader)

    run.note(f"  nodes {nodes[:count]}; the leader is {leader}")
    return nodes[:count]


def some_gateways(run: Run, count: int) -> list[int]:
    nodes = run.chance.sample(GATEWAYS, count)
    run.note(f"  gateways {nodes}")
    return nodes


def outage(run: Run) -> bool:
    run.wait(run.chance.uniform(0, OUTAGE_SECONDS_MAX))
    return False


# ---- kills ----


@contextmanager
def killed(run: Run, nodes: Iterable[int] = (), gateways: Iterable[int] = ()) -> Iterator[None]:
    """All at the same moment. The gateways return last, because their start waits for Iggy."""
    run.ended.update(gateways)
    for node in gateways:
        run.gateways[node].process.send_signal(signal.SIGKILL)
    if nodes:
        run.iggy.kill(*nodes)
    for node in gateways:
        run.gateways.kill(node)

    yield
    if away := [node for node in nodes if node in run.iggy.away]:
        run.iggy.start(*away)
    for node in gateways:
        run.gateways.restart(node)
        run.ended.remove(node)


@contextmanager
def kill_node(run: Run) -> Lasting:
    with killed(run, some_nodes(run, 1)):
        yield True


@contextmanager
def kill_node_briefly(run: Run) -> Lasting:
    """It returns before or during the election."""
    with killed(run, some_nodes(run, 1)):
        run.wait(run.chance.uniform(0, 6))
        yield False


@contextmanager
def kill_two_nodes(run: Run) -> Lasting:
    with killed(run, some_nodes(run, 2)):
        yield outage(run)


@contextmanager
def kill_all_nodes(run: Run) -> Lasting:
    with killed(run, run.iggy.nodes):
        yield outage(run)


@contextmanager
def kill_all_nodes_and_two_return(run: Run) -> Lasting:
    with killed(run, run.iggy.nodes):
        run.iggy.start(*some_nodes(run, 2))
        yield True


@contextmanager
def kill_gateway(run: Run) -> Lasting:
    with killed(run, gateways=some_gateways(run, 1)):
        yield True


@contextmanager
def kill_two_gateways(run: Run) -> Lasting:
    with killed(run, gateways=some_gateways(run, 2)):
        yield outage(run)


@contextmanager
def kill_all_gateways(run: Run) -> Lasting:
    with killed(run, gateways=GATEWAYS):
        yield outage(run)


@contextmanager
def kill_node_and_gateway(run: Run) -> Lasting:
    with killed(run, some_nodes(run, 1), some_gateways(run, 1)):
        yield True


@contextmanager
def kill_everything(run: Run) -> Lasting:
    with killed(run, run.iggy.nodes, GATEWAYS):
        yield outage(run)


# ---- pauses ----


@contextmanager
def paused(run: Run, nodes: list[int]) -> Iterator[None]:
    run.iggy.pause(*nodes)
    yield
    run.iggy.resume(*nodes)


@contextmanager
def pause_node(run: Run) -> Lasting:
    with paused(run, some_nodes(run, 1)):
        yield True


@contextmanager
def pause_two_nodes(run: Run) -> Lasting:
    with paused(run, some_nodes(run, 2)):
        yield outage(run)


@contextmanager
def pause_gateway(run: Run) -> Lasting:
    """Its clients wait for their own timeouts, as at a paused broker of Kafka."""
    (node,) = some_gateways(run, 1)
    run.gateways.pause(node)
    try:
        yield outage(run)
    finally:
        run.gateways.resume(node)


# ---- cuts ----


@contextmanager
def cut(run: Run, some: Host, others: list[Host]) -> Iterator[None]:
    run.network.cut(some, others)
    yield
    assert any(map(run.network.dropped, [some, *others])), "the cut has dropped no packet"
    run.network.mend(some, others)


def a_nodes_host(run: Run) -> Host:
    return run.iggy.hosts[some_nodes(run, 1)[0]]


def a_gateways_host(run: Run) -> Host:
    return run.gateways[some_gateways(run, 1)[0]].host


@contextmanager
def cut_node_from_peers(run: Run) -> Lasting:
    with cut(run, a_nodes_host(run), run.iggy.hosts):
        yield True


@contextmanager
def cut_node_from_all(run: Run) -> Lasting:
    with cut(run, a_nodes_host(run), [*run.iggy.hosts, *(one.host for one in run.gateways.brokers)]):
        yield True


@contextmanager
def cut_one_link(run: Run) -> Lasting:
    """A follower without a link to the leader keeps its partitions, and does not serve them."""
    one, other = (run.iggy.hosts[node] for node in some_nodes(run, 2))
    with cut(run, one, [other]):
        run.wait(2)
        yield outage(run)


@contextmanager
def cut_gateway_from_iggy(run: Run) -> Lasting:
    with cut(run, a_gateways_host(run), run.iggy.hosts):
        yield True


# ---- maintenance ----


def under_replicated(run: Run) -> str:
    """The output of the check that the manual asks for before a node's restart. A failure has one too."""
    done = command_line.run("topics", "--bootstrap-server", run.gateways.bootstrap, "--describe", "--under-replicated-partitions")
    return done.stdout + (done.stderr or "it failed" if done.returncode else "")


@contextmanager
def stop_node(run: Run) -> Lasting:
    """The check must notice it."""
    (node,) = some_nodes(run, 1)
    run.iggy.stop(node)
    yield True
    run.until(lambda: under_replicated(run).count("Partition:") >= len(CLIENTS) * PARTITIONS, lambda: under_replicated(run))
    run.iggy.start(node)


@contextmanager
def restart_each_node(run: Run) -> Lasting:
    """Without the manual's wait, which a gateway that has seen the restart makes needless."""
    for node in some_nodes(run, 3):
        run.until(lambda: not under_replicated(run), lambda: under_replicated(run))
        since = time.monotonic()
        run.until(lambda since=since: run.replicas.report.asked > since, lambda: "a report of Iggy")
        assert not run.replicas.report.lagging, "the check has passed too early"

        run.iggy.stop(node)
        run.iggy.start(node)
        assert under_replicated(run), "the check has missed a restart"
    yield True


@contextmanager
def restart_each_gateway(run: Run) -> Lasting:
    for node in some_gateways(run, 3):
        run.gateways.stop(node)
        run.gateways.restart(node)
        run.gateways.settle()
    yield True


@contextmanager
def empty_disk(run: Run) -> Lasting:
    """At first, Iggy lists the empty node as in sync. It cannot vote then, so the next fault would be a second one."""
    (node,) = some_nodes(run, 1)
    with killed(run, [node]):
        data = (run.iggy.folder / f"data-{node}").resolve()
        shutil.rmtree(data)
        data.mkdir()
        yield True
    run.wait(LAG_SECONDS)


# ---- power ----


@contextmanager
def without_power(run: Run, nodes: Iterable[int], gateways: Iterable[int] = ()) -> Iterator[None]:
    with killed(run, nodes, gateways), ExitStack() as stack:
        for node in nodes:
            stack.enter_context(run.disks[node].without_power())
        yield


@contextmanager
def node_loses_power(run: Run) -> Lasting:
    with without_power(run, some_nodes(run, 1)):
        yield True


@contextmanager
def all_nodes_lose_power(run: Run) -> Lasting:
    with without_power(run, run.iggy.nodes):
        yield outage(run)


@contextmanager
def everything_loses_power(run: Run) -> Lasting:
    with without_power(run, run.iggy.nodes, GATEWAYS):
        yield outage(run)


ALL = [
    kill_node, kill_node_briefly, kill_two_nodes, kill_all_nodes, kill_all_nodes_and_two_return,
    kill_gateway, kill_two_gateways, kill_all_gateways, kill_node_and_gateway, kill_everything,
    pause_node, pause_two_nodes, pause_gateway,
    cut_node_from_peers, cut_node_from_all, cut_one_link, cut_gateway_from_iggy,
    stop_node, restart_each_node, restart_each_gateway, empty_disk,
]  # fmt: skip
OF_POWER = [node_loses_power, all_nodes_lose_power, everything_loses_power]
