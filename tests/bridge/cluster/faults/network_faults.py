"""The faults between test hosts. Each is a context manager that takes the History and a gateway's node id, as
in blows.py. It yields whether clients must go on while it lasts. None touches the host of the checks."""

import itertools
import random
import threading
from contextlib import ExitStack, contextmanager

from tests.bridge.cluster.faults import blows
from tests.bridge.cluster.faults.abandoned import RecreatedTopic
from tests.bridge.cluster.faults.ordeal import NODES, say
from tests.support.direct import DELETE_TOPIC

LEASE_SECONDS = 4  # after which a gateway without Iggy gives up its partitions and groups

# Skips the headers of IP and TCP, and compares the operation in the header of Iggy's frame.
DELETIONS = f"-p tcp -m u32 --u32 0>>22&0x3C@12>>26&0x3C@176>>24={DELETE_TOPIC}"

# ---- what happens to links ----


@contextmanager
def partition(run, some, others):
    """In both directions, or in one of them."""
    for senders, receivers in run.chance.sample([(some, others), (others, some)], run.chance.choice((1, 2))):
        say("  no packets from", senders, "to", receivers)
        run.network.drop(senders, receivers)
    yield True
    run.network.mend(some, others)


@contextmanager
def packet_loss(run, some, others):
    share = run.chance.uniform(0.02, 0.2)
    say(f"  {share:.0%} packet loss between", some, "and", others)
    run.network.lose(some, others, share)
    yield True
    run.network.mend(some, others)


@contextmanager
def flapping(run, some, others):
    chance, ending = random.Random(run.chance.random()), threading.Event()

    def flap():
        while not ending.is_set():
            run.network.cut(some, others)
            ending.wait(chance.uniform(0.2, LEASE_SECONDS + 2))
            run.network.mend(some, others)
            ending.wait(chance.uniform(0.2, 2))

    say("  flapping between", some, "and", others)
    task = run.spawn(flap)
    try:
        run.wait(LEASE_SECONDS)
        yield False
    finally:
        ending.set()
        task.result()


def any_trouble(run, some, others):
    return run.chance.choice([partition, packet_loss, flapping])(run, some, others)


# ---- around the gateways ----


def with_lone(run, node):
    """The gateway without CLUSTER shares the faults of the other gateways' links to Iggy."""
    return [run.gateways[node].host, run.lone.gateway.host]


def gateway_loses_iggy(run, node):
    return partition(run, with_lone(run, node), run.iggy_hosts)


def gateway_loses_a_node(run, node):
    return partition(run, with_lone(run, node), run.chance.choice(run.iggy_hosts))


def gateway_loses_packets(run, node):
    return packet_loss(run, with_lone(run, node), [*run.iggy_hosts, run.applications])


def gateway_flaps(run, node):
    return flapping(run, with_lone(run, node), run.iggy_hosts)


@contextmanager
def clients_lose_a_gateway(run, node):
    """As a broker of Kafka, the gateway keeps its partitions."""
    with any_trouble(run, run.applications, run.gateways[node].host):
        yield False


@contextmanager
def random_links_fail(run, _node):
    links = list(itertools.product(run.gateway_hosts(), [*run.iggy_hosts, run.applications]))
    with ExitStack() as stack:
        for link in run.chance.sample(links, len(links) // 3):
            stack.enter_context(run.chance.choice([partition, packet_loss])(run, *link))
        yield False


@contextmanager
def others_are_killed(run, node):
    with ExitStack() as stack:
        for other in sorted(set(NODES) - {node}):
            stack.enter_context(blows.kill(run, other))
        yield


@contextmanager
def last_gateway_loses_iggy(run, node):
    """Iggy returns, and the other gateways do not. Clients must still know the survivor."""
    with others_are_killed(run, node):
        with blows.silent_link(run, node):
            run.wait(LEASE_SECONDS + run.chance.uniform(2, 6))
        yield True


def overtake_a_deletion(run, node):
    slow, other = run.gateways[node], run.gateways[node % len(NODES) + 1]
    topic = RecreatedTopic(f"recreated-{len(run.recreated)}")

    def is_abandoned():
        """A deletion passes the firewall if it follows another frame in its packet."""
        return topic.create(slow) and not topic.delete(slow) and any(map(run.network.dropped, run.iggy_hosts))

    run.network.drop(slow.host, run.iggy_hosts, DELETIONS)
    run.until("a deletion times out", is_abandoned)

    for step in topic.delete, topic.create, topic.write:
        run.until(f"{step.__name__} {topic.name} at another gateway", lambda step=step: step(other))
    run.recreated.append(topic)


@contextmanager
def requests_are_overtaken(run, node):
    """The packets of a commit and of a deletion are dropped until later requests have succeeded."""
    run.lone_commits()
    run.network.drop_connections(run.lone.gateway.host, run.iggy_hosts)
    if run.has_tls:  # the firewall cannot find the deletion
        run.network.drop_connections(run.gateways[node].host, run.iggy_hosts)
    else:
        overtake_a_deletion(run, node)

    run.lone_commits()
    run.lone.change_group()
    yield True

    run.network.mend(with_lone(run, node), run.iggy_hosts)
    run.drain()


# ---- among Iggy's nodes ----


def peers(run, host):
    return [other for other in run.iggy_hosts if other is not host]


@contextmanager
def leader_loses_its_peers(run, _node):
    leader = run.iggy_hosts[run.leader()]
    say("  the leader is", leader)
    run.network.cut(leader, peers(run, leader))
    yield True
    run.network.mend(leader, peers(run, leader))


@contextmanager
def links_of_a_node_fail(run, _node):
    """Apache's nodes need not elect while they still hear a leader, so only the stand-in has a quorum for sure."""
    host = run.chance.choice(run.iggy_hosts)
    with any_trouble(run, host, run.chance.sample(peers(run, host), run.chance.choice((1, 2, 2)))) as is_steady:
        yield is_steady and bool(run.gateways.cluster)


@contextmanager
def network_splits(run, node):
    """A gateway and a node are on the smaller side. Clients reach both sides."""
    minority = [run.gateways[node].host, run.chance.choice(run.iggy_hosts)]
    majority = [host for host in run.gateway_hosts() + run.iggy_hosts if host not in minority]

    say("  the smaller side has", minority)
    run.network.cut(minority, majority)
    yield True
    run.network.mend(minority, majority)


@contextmanager
def machine_dies(run, node):
    """A gateway and a node end together, and no connection is closed. If a second gateway is away, producers of
    Java and franz-go can keep dialing these two for minutes, and never ask the third."""
    is_first_loss = set(NODES) <= set(run.gateways.running())
    place = run.chance.randrange(len(run.iggy_hosts))
    machine = [run.gateways[node].host, run.iggy_hosts[place]]
    others = [*run.gateway_hosts(), *run.iggy_hosts, run.applications]

    say("  the machine has", machine)
    run.network.cut(machine, others)
    with blows.kill(run, node), run.dead_nodes([place]):
        if len(run.iggy_hosts) > 1:
            run.settle()
        yield len(run.iggy_hosts) > 1 and is_first_loss
        run.network.mend(machine, others)


@contextmanager
def quorum_and_gateways_die(run, node):
    """As last_gateway_loses_iggy, but Iggy's nodes are killed too."""
    count = len(run.iggy_hosts)
    with others_are_killed(run, node):
        with run.dead_nodes(run.chance.sample(range(count), count // 2 + 1)):
            run.wait(LEASE_SECONDS + run.chance.uniform(2, 6))
        yield True


AROUND_GATEWAYS = [
    gateway_loses_iggy,
    gateway_loses_a_node,
    gateway_loses_packets,
    gateway_flaps,
    clients_lose_a_gateway,
    random_links_fail,
    last_gateway_loses_iggy,
    requests_are_overtaken,
]
OF_ONE_NODE = [leader_loses_its_peers, links_of_a_node_fail, network_splits, machine_dies]
NEED_ALL_GATEWAYS = [last_gateway_loses_iggy, requests_are_overtaken, quorum_and_gateways_die]


def of_iggy(kind):
    return [*([machine_dies] if kind == "0.11" else OF_ONE_NODE), quorum_and_gateways_die]
