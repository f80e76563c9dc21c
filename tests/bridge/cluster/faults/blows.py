"""The faults. Each is a context manager that takes the Ordeal and a node, and mends the fault at its end."""

import time
from contextlib import contextmanager

from tests.bridge.cluster.faults.witness import GROUPS, LATE, mark
from tests.support.steady import LIBRARIES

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


@contextmanager
def node_is_away(node, leave, come_back):
    leave(node)
    yield
    come_back(node)


def node_is_killed(run, node):
    return node_is_away(node, run.gateways.server.kill, run.gateways.server.start)


def node_is_stopped(run, node):
    return node_is_away(node, run.gateways.server.stop, run.gateways.server.start)


def node_is_paused(run, node):
    return node_is_away(node, run.gateways.server.pause, run.gateways.server.resume)


OF_IGGY = {
    "cluster": [
        node_stops, node_hangs, follower_is_late, outcomes_are_unknown, replies_are_lost, sessions_end, election
    ],
    "apache-cluster": [node_is_killed, node_is_stopped, node_is_paused],
    "0.11": [],
}
