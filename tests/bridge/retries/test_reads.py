"""The reads that producer state costs, counted between the gateways and Iggy (docs/internals/RETRIES.md)."""

import itertools
import time

import pytest

from tests.bridge.retries.rig import Producer, Rig, filler, started
from tests.support.wait import wait_until

pytestmark = [pytest.mark.build("asan"), pytest.mark.repeated("tsan"), pytest.mark.protocol_0_11]

POLLS_OF_A_READ = 15  # the end, the gaps between eight known ranges, and a few pages
BOTH_MODES = pytest.mark.parametrize("cluster", ["off", "on"], scope="module")


@BOTH_MODES
def test_steady_writes_read_nothing_beside_other_writers(rig):
    leader, _ = rig.roles()
    rig.write_natively(filler(1))
    producers = [Producer(rig, leader) for _ in range(4)]
    for producer in producers:
        producer.deliver(0)

    polls = rig.tap.polls
    for first in range(1, 101, 5):
        rig.write_natively(filler(1))
        for producer in producers:
            producer.deliver_all(range(first, first + 5))
    assert rig.tap.polls == polls

    producers[0].deliver(100)
    assert rig.tap.polls > polls, "a retry needs a read, which the relay must count"


@BOTH_MODES
def test_short_lived_producers_on_a_busy_partition_cause_no_read_each(rig):
    """In the second half the busy producer uses another gateway. The new ones then share a read each second."""
    leader, other = rig.roles()
    for node, polls_per_second in (leader, 0), (other, POLLS_OF_A_READ):
        busy = Producer(rig, node)
        busy.deliver(0, filler(10, 100))
        polls, start = rig.tap.polls, time.monotonic()

        for number in range(1, 501):
            busy.send(10 * number, filler(10, 100))
            producer = Producer(rig, leader)
            with producer.conn:
                producer.deliver(0)
            assert busy.result()

        print(rig.tap.polls - polls, "polls")
        assert rig.tap.polls - polls <= 10 + polls_per_second * (time.monotonic() - start)

    assert rig.stored() == [b"0"] * 1000


def resume(producers, sequence):
    """All producers send at once. Returns the offsets."""
    for producer in producers:
        producer.send(sequence)
    return [(producer.result() or producer.deliver(sequence))["base"] for producer in producers]


def test_producers_share_the_read_of_the_tail_after_the_kill_of_their_gateway(kind):
    count, tail_bytes = 200, 4_000_000
    with started(kind, 1) as gateways, Rig(gateways) as rig:
        producers = [Producer(rig, 1) for _ in range(count)]
        resume(producers, 0)
        offsets = resume(producers, 1)
        rig.write_natively(filler(tail_bytes // 1000))

        rig.crash(1)
        rig.tap.polls = rig.tap.polled_bytes = 0

        # The sockets hold all retries before the gateway reads the first one.
        for producer in producers:
            producer.move(1).conn.rq("ApiVersions", 0)
        gateways.pause(1)
        for producer in producers:
            producer.send(1)
        gateways.resume(1)

        assert [(one.result() or one.deliver(1))["base"] for one in producers] == offsets
        resume(producers, 2)
        print(rig.tap.polls, "polls,", rig.tap.polled_bytes, "bytes")
        assert rig.tap.polls < count / 4
        assert tail_bytes < rig.tap.polled_bytes < 3 * tail_bytes
        assert len(rig.stored()) == 3 * count


def test_writes_without_a_result_share_their_reads_after_a_restart_of_iggy(kind):
    """After its restart, Apache's server walks the open segment from its start for each poll."""
    count, backlog_bytes = 16, 10_000_000
    with started(kind, 1) as gateways, Rig(gateways) as rig:
        rig.write_natively(filler(backlog_bytes // 1000))
        producers = [Producer(rig, 1) for _ in range(count)]

        # Producers that wait for each other open their own sessions (G-1), so each has a write in flight.
        sequences = itertools.count()
        wait_until(lambda: resume(producers, next(sequences)) and len(rig.tap.writers) >= count, "the sessions")

        sequence, rig.tap.hides = next(sequences), True
        for producer in producers:
            producer.send(sequence)
        wait_until(lambda: rig.tap.hidden >= count * 3 // 4, lambda: f"only {rig.tap.hidden} writes")

        gateways.server.stop()
        rig.tap.polls = rig.tap.polled_bytes = 0
        rig.tap.drop()
        gateways.server.start()

        offsets = [(one.result() or one.deliver(sequence))["base"] for one in producers]
        print(rig.tap.polls, "polls,", rig.tap.polled_bytes, "bytes")
        assert sorted(offsets) == [one["offset"] for one in rig.messages() if one["payload"] == b"%d" % sequence]
        assert 0 < rig.tap.polls <= count / 2
        assert rig.tap.polled_bytes < backlog_bytes / 10
