"""With protocol 0.11, the gateway stores a retry of an idempotent producer once (G-22)."""

import collections
import contextlib
import itertools
import random
import struct

import pytest

from tests.bridge.kinds import APACHE, protocol_of
from tests.bridge.load import Writer, create
from tests.support import effort
from tests.support.application import PATIENCE, read_log
from tests.support.asks import connect, done
from tests.support.deployment import deployment
from tests.support.direct import Direct
from tests.support.faults import Faults, Plan
from tests.support.kwire import NOW, batch, mktopic, perr, produce
from tests.support.ledger import Ledger, Numbered
from tests.support.relay import Relay, port_of
from tests.support.steady import Steady
from tests.support.wait import wait_until

pytestmark = [pytest.mark.build("asan"), pytest.mark.repeated("tsan")]

SEED = effort.seed(1)
PARTITIONS = 3
PRODUCE = 0
VALUES = [b"debit 10", b"debit 20"]


@pytest.fixture(scope="module", params=["0.11", *APACHE])
def bridge(request):
    with deployment(request.param, THREADS=2) as started:
        started.kind = request.param
        yield started


def send(bridge, topic, values=VALUES, epoch=0, seq=0, **fields):
    """The answer to one batch, on a new connection."""
    records = batch([(None, value) for value in values], pid=7, epoch=epoch, seq=seq, **fields)
    with connect(bridge) as conn:
        return done(perr(produce(conn, [(topic, 0, records)], timeout=20000)))


def stored(bridge, topic):
    return [value for _, value in read_log(bridge.bootstrap, topic, 0)]


@pytest.mark.protocol_0_11
def test_a_retry_of_the_last_five_batches_gets_the_first_offset_and_time(bridge):
    with connect(bridge) as conn:
        mktopic(conn, "five", cfg={"message.timestamp.type": "LogAppendTime"})
    first, again = ([send(bridge, "five", seq=seq) for seq in range(0, 10, 2)] for _ in range(2))

    assert again == first and first[0]["lat"] > 0
    assert stored(bridge, "five") == VALUES * 5
    assert not [line for line in bridge.gateway.lines("has lost records") if "five" in str(line)]


def test_a_retry_may_have_new_timestamps_and_another_codec(bridge):
    create(bridge.bootstrap, "rebuilt", 1)
    values = [b"%d" % number for number in range(300)]

    assert send(bridge, "rebuilt", values) == send(bridge, "rebuilt", values, ts=NOW + 1, codec="gzip")
    assert stored(bridge, "rebuilt") == values


@pytest.mark.protocol_0_11
def test_other_records_or_another_epoch_with_the_same_sequence_are_stored(bridge):
    create(bridge.bootstrap, "other", 1)
    others = [VALUES[0], b"debit 30"]
    for values, epoch in (VALUES, 0), (others, 0), (others, 1):
        send(bridge, "other", values, epoch)

    assert stored(bridge, "other") == VALUES + others + others


def test_a_batch_that_is_read_late_from_an_old_connection_is_not_stored_again(bridge):
    create(bridge.bootstrap, "late", 1)
    with connect(bridge) as old:
        done(old.rq("ApiVersions", 0))
        for seq in range(0, 12, 2):
            send(bridge, "late", seq=seq)
        records = batch([(None, value) for value in VALUES], pid=7, epoch=0, seq=0)
        assert perr(produce(old, [("late", 0, records)]))["err"] == (7 if protocol_of(bridge.kind) == "0.11" else 45)

    assert stored(bridge, "late") == VALUES * 6


@pytest.mark.parametrize("kind", ["0.11", APACHE[0]])
@pytest.mark.protocol_0_11
def test_a_retry_is_stored_after_an_iggy_client_has_purged_or_recreated_the_topic(kind):
    with deployment(kind) as bridge:
        iggy = Direct(bridge.server.iggy_address)
        create(bridge.bootstrap, "t", 1)
        send(bridge, "t")

        iggy.purge("t")
        wait_until(lambda: not iggy.read("t", 0), "the purge")
        assert send(bridge, "t") == send(bridge, "t")
        assert [record.value for record in iggy.read("t", 0)] == VALUES
        assert 'cause="Iggy does not have it"' in bridge.gateway.wait_for_line("the batch is written again")

        iggy.delete_topic("t")
        iggy.create_topic("t", 1)
        assert send(bridge, "t") == send(bridge, "t")
        assert [record.value for record in iggy.read("t", 0)] == VALUES
        iggy.client.close()


def frames(source):
    with source.makefile("rb") as stream:
        while len(head := stream.read(4)) == 4:
            yield head + stream.read(int.from_bytes(head))


class Cutter:
    """A relay for one producer. It cuts `count` connections that carry batches, at any byte of a request or,
    in turn, of a response."""

    def __init__(self, gateway, count):
        self.gateway, self.left, self.random = gateway, count, random.Random(SEED)
        self.produces = set()  # correlation ids
        self.cuts = collections.Counter()
        self.relay = Relay([gateway], self._responses, self._requests)

    def _pass(self, pieces, is_produce, direction):
        numbers, last = itertools.count(), self.random.randrange(1, 16)
        for frame in pieces:
            is_its_turn = self.left > 0 and direction == ("request", "response")[self.left % 2]
            if is_produce(frame) and is_its_turn and next(numbers) == last:
                yield frame[: self.random.randrange(len(frame) + (direction == "request"))]
                self.left -= 1
                self.cuts[direction] += 1
                return
            yield frame

    def _requests(self, source):
        def is_produce(frame):
            if found := int.from_bytes(frame[4:6]) == PRODUCE:
                self.produces.add(frame[8:12])
            return found

        return self._pass(frames(source), is_produce, "request")

    def _responses(self, source):
        old, new = (b"127.0.0.1" + struct.pack(">i", port_of(one)) for one in (self.gateway, self.relay.address))
        redirected = (frame.replace(old, new) for frame in frames(source))
        return self._pass(redirected, lambda frame: frame[4:8] in self.produces, "response")


@contextlib.contextmanager
def librdkafka(address, ledger, _):
    writer = Writer(address, "t", "t", PARTITIONS, ledger, SEED, True, 100, **{"reconnect.backoff.ms": 10})
    writer.start()
    try:
        yield lambda value: int(value.split(b"/")[2])
    finally:
        writer.stopping = True
        writer.join()
    assert not writer.fatal and not writer.left


@contextlib.contextmanager
def java(address, ledger, folder):
    with Steady("java", address, folder, PARTITIONS, 0.004, ledger, "t") as client:
        yield int
        assert not client.undelivered()


@pytest.mark.parametrize("producer", [java, librdkafka])
@pytest.mark.parametrize("kind", ["0.11", *APACHE])
def test_a_producer_whose_connections_are_cut_stores_each_record_once_and_in_order(kind, producer, tmp_path):
    def delays(address):
        return Faults(address, SEED, Plan(delay=0.1, delay_max=0.15))

    # The nodes of a cluster announce their own addresses, so no proxy can stand before them.
    with deployment(kind, between=None if kind == "apache-cluster" else delays, THREADS=3) as bridge:
        create(bridge.bootstrap, "t", PARTITIONS)
        ledger, cutter = Ledger(), Cutter(bridge.bootstrap, effort.size(6, 100) if kind == "0.11" else 100)

        with contextlib.closing(cutter.relay), producer(cutter.relay.address, ledger, tmp_path) as number_of:
            wait_until(lambda: cutter.left <= 0, "all cuts", PATIENCE)
            count = ledger.count()
            wait_until(lambda: ledger.count() > count + 50, "records after the last cut")

            def records(partition):
                log = read_log(bridge.bootstrap, "t", partition, ledger.ends[partition])
                return [(offset, Numbered("t", number_of(value))) for offset, value in log]

            ledger.check_logs(records)
            print(f"{ledger}; cuts: {dict(cutter.cuts)}")
            assert not ledger.verdict(), f"--seed={SEED}"
