"""A search for a producer's batch is cheap, disturbs nobody, and outlasts a fault of Iggy's disk.

docs/internals/RETRIES.md has the rules. With protocol 0.11 a restart causes the search, and on the stand-in
Iggy's refusal of a forgotten producer."""

import contextlib
import time

import pytest

from tests.bridge.retries.meter import Meter
from tests.bridge.retries.rig import RETRIABLE, Producer, StandinRig, numbered, started
from tests.support.asks import connect, done, write
from tests.support.deployment import deployment
from tests.support.kwire import batch, mktopic, perr, pparts, produce
from tests.support.wait import wait_until

pytestmark = pytest.mark.build("asan")

MIB = 1 << 20
LARGE_PAGES_MAX = 8  # in flight, for each thread
OUT_OF_ORDER, IGGYS_NOT_ACCEPTED = 45, 58
BOTH_CAUSES = pytest.mark.parametrize("kind", ["0.11", "node"])


class Scene(contextlib.ExitStack):
    """One gateway with one thread behind a Meter, and the topic "t"."""

    def __init__(self, kind, partitions):
        super().__init__()
        servers = deployment(kind, front=Meter, THREADS=1, server_settings={"FSYNC": "never"})
        self.bridge = self.enter_context(servers)
        self.gateway, self.meter, self.partitions = self.bridge.gateway, self.bridge.proxy, range(partitions)
        self.conn = self.connect()
        assert mktopic(self.conn, "t", partitions) == 0

    def connect(self):
        return self.enter_context(connect(self.gateway))

    def producer_id(self):
        return done(self.conn.rq("InitProducerId", 4, {}))["pid"]

    def deliver(self, records, partitions=None):
        """One batch to each partition, repeated after a retriable error. Returns the offsets."""
        offsets, partitions = {}, partitions or self.partitions

        def attempt():
            parts = [("t", one, records) for one in partitions if one not in offsets]
            for (_, partition), part in pparts(produce(self.conn, parts, timeout=50_000)).items():
                if part["err"] not in RETRIABLE:
                    offsets[partition] = done(part)["base"]
            return len(offsets) == len(partitions)

        wait_until(attempt, "the acknowledgements", 180)
        return [offsets[one] for one in partitions]

    def result(self, records):
        """For partition 0: the first one that a client does not retry."""

        def attempt():
            part = perr(produce(self.conn, [("t", 0, records)], timeout=50_000))
            return part["err"] not in RETRIABLE and part

        return wait_until(attempt, "a result")

    def fill(self, mib):
        """Of each partition, without idempotence."""
        records = batch([(None, bytes(MIB // 128))] * 64)
        for _ in range(2 * mib):
            for partition in self.partitions:
                done(perr(produce(self.conn, [("t", partition, records)], timeout=50_000)))

    def lose_producers(self, wrapper=()):
        """The gateway restarts gracefully, and Iggy 0.10 forgets its producers."""
        assert self.gateway.stop() == 0
        if self.bridge.cluster:
            self.bridge.cluster.forget_producers()
        self.gateway.start(wrapper)
        self.conn = self.connect()


def now_ms():
    return int(time.time() * 1000)


def one_record(producer, sequence, time_ms=None):
    return batch([(None, b"%d" % sequence)], pid=producer, epoch=0, seq=sequence, ts=time_ms or now_ms())


@pytest.fixture
def a_minute_later(preload, tmp_path, monkeypatch):
    """For the start of a gateway, to which all stored messages are then a minute older."""
    (tmp_path / "minutes").write_bytes(b"1")
    monkeypatch.setenv("ASAN_OPTIONS", "verify_asan_link_order=0", prepend=":")
    return preload("support/later_date", LATER_DATE=tmp_path / "minutes")


@BOTH_CAUSES
def test_searches_share_no_session_with_writes_and_have_few_pages_in_flight(kind):
    with Scene(kind, 2 * LARGE_PAGES_MAX) as scene:
        assert mktopic(scene.conn, "other") == 0
        producer, meter = scene.producer_id(), scene.meter
        scene.deliver(one_record(producer, 0))
        scene.fill(3)
        scene.lose_producers()

        meter.pages_flow.clear()
        records = one_record(producer, 1, now_ms() - 600_000)  # so old that all messages are searched
        topics = [{"name": "t", "parts": [{"p": one, "rec": records} for one in scene.partitions]}]
        scene.conn.send("Produce", 7, {"acks": -1, "timeout": 50_000, "topics": topics})
        wait_until(lambda: meter.held_count, "the first page")
        assert write(scene.connect(), "other", [b"while the searches wait"]) == 0
        assert not meter.readers & meter.writers

        meter.pages_flow.set()
        assert {part["err"] for part in pparts(scene.conn.response()).values()} <= {0, *RETRIABLE}
        assert scene.deliver(records) == [1 + 3 * 128] * len(scene.partitions)
        assert not meter.readers & meter.writers
        assert meter.read_bytes() >= 3 * MIB * len(scene.partitions)
        assert 0 < meter.most_in_flight(MIB) <= LARGE_PAGES_MAX


@BOTH_CAUSES
@pytest.mark.parametrize(("partitions", "mib"), [(1, 34), (4, 3), pytest.param(100, 4, marks=pytest.mark.release)])
def test_a_new_batch_is_not_sought_among_old_messages_and_an_old_retry_is_found(kind, partitions, mib, a_minute_later):
    with Scene(kind, partitions) as scene:
        idle, retrying = scene.producer_id(), scene.producer_id()
        scene.deliver(one_record(idle, 0))
        scene.fill(mib - 3)
        scene.deliver(one_record(retrying, 0), [0])
        offsets = scene.deliver(repeated := one_record(retrying, 1), [0])
        scene.fill(3)
        scene.lose_producers(a_minute_later)

        before = scene.meter.read_bytes()
        scene.deliver(one_record(idle, 1, now_ms() + 60_000))
        assert scene.meter.read_bytes() - before <= 2 * MIB * partitions
        assert scene.gateway.lines("WARN") == []

        assert scene.deliver(repeated, [0]) == offsets


@BOTH_CAUSES
def test_a_retry_with_a_timestamp_in_the_future_is_found(kind):
    with Scene(kind, 1) as scene:
        producer = scene.producer_id()
        scene.deliver(one_record(producer, 0))
        offsets = scene.deliver(repeated := one_record(producer, 1, now_ms() + 3_600_000))
        scene.fill(3)
        scene.lose_producers()

        assert scene.deliver(repeated) == offsets


def test_five_batches_behind_one_gap_cause_one_search():
    mib = 6
    with Scene("0.12", 1) as scene:
        producer = scene.producer_id()
        scene.deliver(one_record(producer, 0))
        scene.fill(mib)

        for sequence in range(2, 7):
            assert scene.result(one_record(producer, sequence))["err"] == OUT_OF_ORDER
        assert scene.meter.read_bytes() < 1.5 * mib * MIB


# ---- faults of Iggy's disk ----


@pytest.fixture(scope="module")
def gateways():
    with started("node", 1, between=None) as running:
        yield running


@pytest.fixture
def rig(gateways):
    with StandinRig(gateways) as made:
        yield made


def deliver_joined(rig, producer):
    """Returns the number of stored batches. The last two of them have shared a write."""
    for first in range(0, 500, 5):
        sends = rig.standin.counters().requests["message.send"]
        producer.deliver_all(range(first, first + 5))
        if first and rig.standin.counters().requests["message.send"] - sends == 1:
            return first + 5
    raise AssertionError("no batches were joined")


@pytest.mark.parametrize("refusal", [92, 94])
def test_a_search_outlasts_a_passing_fault_of_the_disk(rig, refusal):
    producer = Producer(rig, 1)
    count = deliver_joined(rig, producer)
    rig.crash(1)
    if refusal == 94:
        rig.standin.forget_producers()
    rig.standin.disk_fault(rig.topic, 0)
    before, results = rig.standin.counters().refusals, []

    def has_met_the_fault_twice():
        producer.send(count - 1, timeout=2500)
        results.append(producer.result())
        return len(results) >= 2 and rig.standin.counters().refusals[IGGYS_NOT_ACCEPTED] > before[IGGYS_NOT_ACCEPTED]

    producer.move(1)
    wait_until(has_met_the_fault_twice, "a poll that reports the fault")
    assert not any(results)
    assert rig.standin.counters().refusals[refusal] > before[refusal]

    rig.standin.mend_disks()
    assert producer.deliver_all([count - 1, count]) == [count - 1, count]
    assert rig.stored() == numbered(count + 1)


def test_a_forgotten_producer_continues_behind_a_corrupt_batch(rig):
    producer = Producer(rig, 1)
    producer.deliver_all(range(3))
    rig.crash(1)
    rig.standin.forget_producers()
    rig.standin.disk_fault(rig.topic, 0, corrupt=True, offsets=range(2, 3))

    assert producer.move(1).deliver_all([3, 4]) == [3, 4]
    assert rig.stored() == numbered(5)
