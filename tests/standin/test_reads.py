"""Fetches whose partitions have different primaries. Node 1 is the primary of partitions 0 and 3."""

import time

import kwire
import pytest
from metrics import metrics
from report import eventually
from rig import Rig, offsets_of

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
        eventually(f"the offsets {offsets}", lambda: self.fetch() and self.offsets == offsets)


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
        eventually("five fetches without a request", is_quiet)
        cluster.move("t", count, count)
        for partition in PARTITIONS:
            rig.fill(partition)
        reader.reach([count] * 6)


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
        assert (part["err"], part["hw"]) in ((NOT_LEADER, -1), (0, 1))
    seconds = time.monotonic() - began
    assert seconds > 0.9, "each Fetch waits"
    assert reads(cluster) - before < 100 * seconds

    cluster.start(1)
    reader.reach([1] * 6)


def test_an_offset_beyond_the_end_is_retried_first_and_is_reported(cluster, tmp_path):
    """D2-26"""
    with Rig(cluster, tmp_path, FETCH_BEYOND_END_WAIT_MS=300) as rig:
        rig.create("t", 2)
        rig.fill(1, 3)
        assert [rig.fetch(partition, 9, 0)["err"] for partition in (0, 1)] == [NOT_LEADER] * 2
        eventually("the final error", lambda: rig.fetch(1, 9)["err"] == OUT_OF_RANGE)
        assert rig.fetch(0, 9)["err"] == NOT_LEADER

        assert metrics(rig.gateway)["fetches_beyond_end_total"][("topic", "t"), ("partition", "1")] >= 2
        eventually("the warning", lambda: 'topic="t" partition=1 offset=9 end=3' in rig.gateway.log())
