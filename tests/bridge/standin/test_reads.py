"""Fetches with several primaries, and with slow reads. Node 1 is the primary of partitions 0 and 3."""

import itertools
import time
from concurrent.futures import ThreadPoolExecutor

import pytest

from tests.bridge.quiet import BEYOND_WAITS, create, fetch_topics
from tests.bridge.standin.rig import Rig, offsets_of
from tests.support import kwire
from tests.support.metrics import metrics
from tests.support.wait import wait_until

pytestmark = pytest.mark.build("asan")

PARTITIONS = range(6)
OUT_OF_RANGE, NOT_LEADER = 1, 6


class Reader:
    """Reads all partitions with one Fetch, and changes their order as clients do."""

    def __init__(self, rig):
        self.conn, self.order, self.offsets = kwire.Conn(rig.bootstrap, timeout=120), list(PARTITIONS), [0] * 6

    def fetch(self, wait_ms=50):
        self.order.append(self.order.pop(0))
        answer = kwire.fetch(self.conn, [("t", p, self.offsets[p]) for p in self.order], wait=wait_ms)
        parts = {part["p"]: part for topic in answer["topics"] for part in topic["parts"]}
        for partition, part in parts.items():
            assert part["err"] in (0, NOT_LEADER), part
            for offset in offsets_of(part):
                assert offset == self.offsets[partition]
                self.offsets[partition] += 1
        return parts

    def reach(self, offsets):
        wait_until(lambda: self.fetch() and self.offsets == offsets, f"the offsets {offsets}")


def reads(cluster):
    requests = cluster.counters().requests
    return sum(count for name, count in requests.items() if name.startswith(("message.", "partition.")))


def test_an_idle_consumer_costs_nothing_also_after_its_primaries_have_moved(cluster, rig):
    def is_quiet():
        before = reads(cluster)
        errors = {part["err"] for _ in range(5) for part in reader.fetch().values()}
        return before > 0 and reads(cluster) == before and errors == {0}

    reader = Reader(rig)
    for count in (1, 2):
        wait_until(is_quiet, "five fetches without a request", pause=0.05)
        cluster.move("t", count, count)
        for partition in PARTITIONS:
            rig.fill(partition)
        reader.reach([count] * 6)


@pytest.mark.parametrize("written", ["single", pytest.param(BEYOND_WAITS[-1], marks=pytest.mark.release)])
def test_counters_replace_the_reads_of_quiet_topics_and_hide_no_record_if_they_lag(cluster, rig, tmp_path, written):
    """D2-97, D2-99. A "single" topic has one replica, so each Fetch asks its primary."""
    create(rig.conn, BEYOND_WAITS)
    singles = (f"single-{number}" for number in itertools.count())

    def cost(names):
        before = reads(cluster)
        assert not any(fetch_topics(rig.conn, names) for _ in range(3))
        return reads(cluster) - before

    def single_without_a_wait():
        """While the other topics are being read, a topic can win a wait and keep it. So each attempt has a new one."""
        if cost(BEYOND_WAITS) >= 20:
            return None

        name = next(singles)
        rig.create(name, factor=1)
        return name if 3 <= cost([*BEYOND_WAITS, name]) < 20 else None

    single = wait_until(single_without_a_wait, "three Fetches that read one topic")
    written = single if written == "single" else written

    with Rig(cluster, tmp_path) as other:
        cluster.lag(cluster.leader())
        other.fill(0, topic=written)
    wait_until(lambda: fetch_topics(rig.conn, [*BEYOND_WAITS, single]) == {written}, "the record")


@pytest.mark.parametrize("how", ["stop", "hang"])
def test_the_partitions_of_a_silent_node_show_no_false_end_and_cause_no_busy_loop(cluster, rig, how):
    for partition in PARTITIONS:
        rig.fill(partition)
    getattr(cluster, how)(1, failover=False)
    reader = Reader(rig)
    reader.reach([0, 1, 1, 0, 1, 1])

    began, before = time.monotonic(), reads(cluster)
    for _ in range(4):
        part = reader.fetch(250)[0]
        assert (part["err"], part["hw"]) == (NOT_LEADER, -1)
    seconds = time.monotonic() - began
    assert seconds > 0.9, "each Fetch waits"
    assert reads(cluster) - before < 100 * seconds

    cluster.start(1)
    reader.reach([1] * 6)


def test_a_late_answer_serves_the_next_fetch_although_the_end_has_moved(cluster, rig):
    """D2-29. The answer is kept for four seconds, so a slow machine gets more attempts."""

    def fetch_while_node_1_hangs():
        cluster.hang(1, failover=False)
        rig.fill(1)
        reader.fetch()
        before = reads(cluster)
        cluster.start(1)
        return before

    def is_served():
        ends[1] += 2
        ends[0] += 2
        rig.fill(0)
        before = fetch_while_node_1_hangs()
        wait_until(lambda: reads(cluster) > before, "the late read")
        rig.fill(0)
        fetch_while_node_1_hangs()
        has_only_the_late_record = reader.offsets[0] == ends[0] - 1
        reader.reach(ends)
        return has_only_the_late_record

    reader, ends = Reader(rig), [1] * 6
    for partition in PARTITIONS:
        rig.fill(partition)
    reader.reach(ends)
    assert any(is_served() for _ in range(8))


def test_an_offset_beyond_the_end_is_retried_first_and_is_reported(cluster, tmp_path):
    """D2-26"""
    with Rig(cluster, tmp_path, FETCH_BEYOND_END_WAIT_MS=300) as rig:
        rig.create("t", 2)
        rig.fill(1, 3)
        assert [rig.fetch(partition, 9, 0)["err"] for partition in (0, 1)] == [NOT_LEADER] * 2
        wait_until(lambda: rig.fetch(1, 9)["err"] == OUT_OF_RANGE, "the final error")
        assert rig.fetch(0, 9)["err"] == NOT_LEADER

        assert metrics(rig.gateway)["fetches_beyond_end_total"][("topic", "t"), ("partition", "1")] >= 2
        wait_until(lambda: 'topic="t" partition=1 offset=9 end=3' in rig.gateway.log(), "the warning")


def test_consumers_that_exceed_the_read_budget_of_the_session_all_get_their_records(cluster, tmp_path):
    """A nearby client gets 1 MiB for each Fetch (D2-3), so the limit of 64 reads is reached first."""
    partitions = (0, 3, 6)

    def consume() -> None:
        def has_all_records() -> bool:
            wanted = [("t", p, len(offsets), {"max": 16 << 20}) for p, offsets in got.items()]
            for part in kwire.fetch(conn, wanted, max=50 << 20)["topics"][0]["parts"]:
                assert part["err"] in (0, NOT_LEADER), part
                got[part["p"]] += offsets_of(part)
            return all(offsets == [0, 1, 2] for offsets in got.values())

        conn, got = kwire.Conn(rig.bootstrap, timeout=120), {p: [] for p in partitions}
        wait_until(has_all_records, "the records")
        conn.close()

    with Rig(cluster, tmp_path, THREADS=1) as rig, ThreadPoolExecutor(32) as pool:
        rig.create("t", 7)
        for partition in partitions:
            rig.fill(partition, 3)

        cluster.hold_reads()
        consumers = [pool.submit(consume) for _ in range(32)]
        wait_until(lambda: cluster.counters().refusals[90] > 0, "a full budget")

        cluster.hold_reads(False)
        for consumer in consumers:
            consumer.result()


@pytest.mark.parametrize(("read_ms", "error", "offsets"), [(2_000, 0, [0]), (11_000, NOT_LEADER, [])])
def test_a_slow_read_gives_its_records_or_an_error_that_clients_retry(cluster, rig, read_ms, error, offsets):
    rig.fill(0)
    cluster.hold_reads()
    with ThreadPoolExecutor(1) as pool:
        fetch = pool.submit(rig.fetch, 0, 0, 0)
        wait_until(lambda: cluster.counters().reading == 1, "the read")
        cluster.age_reads(read_ms)
        cluster.hold_reads(False)
        assert (fetch.result()["err"], offsets_of(fetch.result())) == (error, offsets)

    assert offsets_of(rig.fetch(0, 0)) == [0]
