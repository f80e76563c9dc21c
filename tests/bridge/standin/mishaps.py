"""What happens to the cluster while writes are uncommitted. Apache's SDK and the gateway get the same."""

import contextlib
import time

from tests.support.wait import wait_until


def primaries_move(cluster, _node):
    """Several times in the course of a backlog. The pause only spreads the moves."""
    for _ in range(10):
        cluster.move_all()
        cluster.step()
        time.sleep(0.02)


def node_stops(cluster, node):
    cluster.stop(node)


def leader_stops(cluster, _node):
    cluster.stop(cluster.leader())


def node_hangs(cluster, node):
    cluster.hang(node)


def follower_is_late(cluster, node):
    cluster.set_leader((node + 1) % 3)
    cluster.lag(node)
    cluster.move_all()


def replies_are_lost(cluster, _node):
    cluster.cut()
    cluster.fault("message.send", "lost")
    cluster.fault("consumer_offset.store", "lost")


def outcomes_are_unknown(cluster, _node):
    cluster.fault("message.send", "unknown", 3)
    cluster.fault("consumer_offset.store", "unknown")
    cluster.move_all()


def election(cluster, node):
    cluster.election()
    before = cluster.counters().refusals[58]
    cluster.cut()
    wait_until(lambda: cluster.counters().refusals[58] > before, "a refusal")
    cluster.set_leader(node)
    cluster.move_all()
    cluster.election(False)


def sessions_end(cluster, _node):
    """Only idempotent producers can avoid duplicates after this."""
    cluster.cut()
    cluster.end_sessions()


def producer_is_forgotten(cluster, _node):
    """For an idempotent producer that sends many batches to each partition."""
    before = cluster.counters().refusals[94]

    def is_refused():
        cluster.forget_producers()
        cluster.step()
        return cluster.counters().refusals[94] > before

    wait_until(is_refused, "an unknown producer")


# A client notices each of these without a timeout.
QUICK = [primaries_move, node_stops, leader_stops, follower_is_late, replies_are_lost, outcomes_are_unknown, election]


@contextlib.contextmanager
def during_a_send(cluster, mishap, node, begin):
    """Calls begin(), which starts to send, and yields its result after the mishap. Then all nodes recover."""
    cluster.hold_commits()
    try:
        sending = begin()
        wait_until(lambda: cluster.counters().uncommitted, "an uncommitted write")
        mishap(cluster, node)
    finally:
        cluster.hold_commits(False)
    yield sending

    for place in range(len(cluster.addresses)):
        cluster.start(place)
        cluster.lag(place, False)
