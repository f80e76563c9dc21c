"""The faults. Each is a context manager that takes the Ordeal and a node, and mends the fault at its end."""

import time
from collections import Counter
from contextlib import ExitStack, contextmanager, suppress

from tests.bridge.cluster.faults import log_audit
from tests.bridge.cluster.faults.witness import GROUPS, LATE, mark
from tests.support import apache, wire
from tests.support.gateways import SLOTS
from tests.support.steady import LIBRARIES
from tests.support.wait import TimedOut

TOPICS = [*LIBRARIES, "verifiable"]  # one for each client
MIRROR = "__kafka_offsets"

# ---- gateways ----

EXTRA = 4  # the node id of the gateway that joins


@contextmanager
def sigterm(run, node):
    run.end(node, run.gateways.stop)
    yield
    run.start(node)


@contextmanager
def kill(run, node):
    run.end(node, run.gateways.kill)
    yield
    run.start(node)


@contextmanager
def pause(run, node):
    run.gateways.pause(node)
    yield
    run.gateways.resume(node)


@contextmanager
def silent_link(run, node):
    run.gateways.cut(node)
    yield
    run.gateways.mend(node)


@contextmanager
def closed_link(run, node):
    run.gateways.cut(node, silent=False)
    yield
    run.gateways.mend(node)


@contextmanager
def join(run, _node):
    run.start(EXTRA)
    yield
    run.end(EXTRA, run.gateways.stop)


OF_GATEWAYS = [sigterm, kill, pause, silent_link, closed_link, join]
ENDING = [sigterm, kill]


def late_commit(run, node):
    """A commit is held on its way to Iggy until another gateway has acknowledged a higher one. Returns its
    offset, or None if the gateway refused the commit at once."""
    witness, link = run.witness, run.gateways.links[node]
    group, offset = GROUPS[run.settle().index(node)], next(witness.offsets)

    link.marker = mark(offset).encode()
    held = run.spawn(witness.commit, node, group, [LATE], offset)
    run.until("the commit leaves the gateway", lambda: not link.marker or held.done())
    is_held, link.marker = not link.marker, None

    with silent_link(run, node):
        run.commit(group, LATE)
    run.until("the deposed gateway answers", held.done)
    assert not held.result(), f"a deposed gateway's commit counts: gateway {node} has acknowledged {offset}"
    return offset if is_held else None


# ---- the stand-in ----


@contextmanager
def node_stops(run, node):
    run.gateways.cluster.stop(node)
    yield
    run.gateways.cluster.start(node)


@contextmanager
def node_hangs(run, node):
    run.gateways.cluster.hang(node)
    yield
    run.gateways.cluster.start(node)


@contextmanager
def follower_is_late(run, node):
    cluster = run.gateways.cluster
    cluster.set_leader((node + 1) % 3)
    cluster.lag(node)
    cluster.move_all()
    yield
    cluster.lag(node, False)


@contextmanager
def outcomes_are_unknown(run, _node):
    run.gateways.cluster.fault("message.send", "unknown", 10)
    run.gateways.cluster.move_all()
    yield


@contextmanager
def replies_are_lost(run, _node):
    run.gateways.cluster.fault("message.send", "lost", 10)
    yield


@contextmanager
def sessions_end(run, _node):
    """Iggy stores the open writes twice."""
    cluster = run.gateways.cluster
    cluster.hold_commits()
    time.sleep(0.5)
    cluster.cut()
    cluster.end_sessions()
    cluster.hold_commits(False)
    yield


@contextmanager
def election(run, node):
    """At most as long as an election of Apache's server."""
    cluster = run.gateways.cluster
    cluster.election()
    run.wait(run.chance.uniform(1, 12))
    cluster.set_leader(node)
    cluster.move_all()
    cluster.election(False)
    yield


# ---- Apache's nodes ----

ELECTION_SECONDS = 15
CATCH_UP_SECONDS, CATCH_UP_ATTEMPTS = 12, 8
PARTITIONS = [
    *((log_audit.STREAM, log_audit.TOPIC, number) for number in range(SLOTS + 1)),
    *(("kafka", topic, number) for topic in TOPICS for number in range(3)),
    ("kafka", MIRROR, 0),
]


def has_fragile_nodes(kind):
    """Whether the run allows for the faults of Iggy 0.9's three nodes (tests/bridge/apache/README.md)."""
    return kind == "apache-cluster" and apache.version().generation == "0.11"


def last_offsets(run, address):
    offsets = []

    def node_answers():
        with suppress(OSError, wire.Refusal, wire.Silence), wire.Client(address, 30) as iggy:
            offsets[:] = [iggy.poll(*partition, kind=log_audit.FIRST, count=1)[1] for partition in PARTITIONS]
        return offsets

    run.until(f"the node at {address} answers", node_answers)
    return offsets


def late_nodes(run):
    """The nodes that still lack records of another one after CATCH_UP_SECONDS. Notes the offsets that differ."""
    deadline = time.monotonic() + CATCH_UP_SECONDS
    while True:
        run.wait(1)  # each question costs Iggy a login
        copies = [last_offsets(run, address) for address in run.gateways.server.addresses]
        late = [node for node, copy in enumerate(copies) if copy != list(map(max, *copies, strict=True))]
        if late and time.monotonic() <= deadline:
            continue

        if late:
            ends = zip(PARTITIONS, *copies, strict=True)
            run.note("copies_differ", [row for row in ends if len(set(row[1:])) > 1])
        return late


def let_nodes_catch_up(run):
    """A node that has missed a write refuses all later ones, until it has caught up in a moment without writes.
    With a fault of another node, those partitions would have no quorum. So all gateways pause. Sometimes a
    node also needs a restart: first the late ones, then the others, which makes them elect."""
    server, restarts = run.gateways.server, Counter()
    for attempt in range(CATCH_UP_ATTEMPTS):
        run.note("all_pause", sorted(run.started))
        with ExitStack() as stack:
            for node in run.started - run.gateways.paused:
                stack.enter_context(pause(run, node))
            late = late_nodes(run)

            # First the next writes may help, because they show a node what it lacks.
            if late and attempt % 2 == 1:
                node = min(range(len(server.addresses)), key=lambda one: (restarts[one], one not in late))
                restarts[node] += 1
                run.note("node_restarts", node)
                server.stop(node)
                server.start(node)
                run.wait(ELECTION_SECONDS)
                late = late_nodes(run)

        if not late:
            return
        run.wait(CATCH_UP_SECONDS)
    run.standing = PARTITIONS
    raise TimedOut(f"the nodes {late} of Iggy do not catch up")


@contextmanager
def node_is_away(run, node, leave, come_back):
    """The waits keep the test's own logins out of elections, where one can block Iggy 0.9 (tests/bridge/apache)."""
    is_fragile = has_fragile_nodes(run.kind)
    leave(node)
    if is_fragile:
        run.wait(ELECTION_SECONDS)
    yield

    come_back(node)
    if is_fragile:
        run.wait(ELECTION_SECONDS)
        let_nodes_catch_up(run)


def node_is_killed(run, node):
    return node_is_away(run, node, run.gateways.server.kill, run.gateways.server.start)


def node_is_stopped(run, node):
    return node_is_away(run, node, run.gateways.server.stop, run.gateways.server.start)


def node_is_paused(run, node):
    return node_is_away(run, node, run.gateways.server.pause, run.gateways.server.resume)


OF_IGGY = {
    "cluster": [
        node_stops, node_hangs, follower_is_late, outcomes_are_unknown, replies_are_lost, sessions_end, election
    ],
    "apache-cluster": [node_is_killed, node_is_stopped, node_is_paused],
    "0.11": [],
}
