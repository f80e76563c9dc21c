"""A gateway finds the first attempt of a retry in the log (docs/internals/RETRIES.md)."""

import socket
import struct

import pytest

from tests.bridge.kinds import APACHE
from tests.bridge.retries.rig import RETRIABLE, Producer, Rig, filler, numbered, started
from tests.support import kwire
from tests.support.losses import FIRST
from tests.support.wait import wait_until
from tests.support.wire import xxh3

pytestmark = pytest.mark.build("asan")

HOUR_MS = 3_600_000


@pytest.mark.main("0.11")
def test_the_ids_of_messages_have_the_documented_bits(rig):
    """Later releases read these ids (docs/internals/MAPPING.md)."""
    topic, partition, producer_id, epoch = "ids", 2, 0x1234_5678_9ABC_DEF0, 3
    records = kwire.batch(n=3, pid=producer_id, epoch=epoch, seq=0)
    with rig.gateways.connect(1) as conn, rig.iggy() as iggy:
        assert kwire.mktopic(conn, topic, partition + 1) == 0
        assert kwire.perr(kwire.produce(conn, [(topic, partition, records)], timeout=30_000))["err"] == 0
        ids = [one["id"] for one in iggy.client.poll("kafka", topic, partition)[-1]]

    hashed = xxh3(struct.pack("<QQQI", xxh3(topic.encode()) + partition, xxh3(b""), producer_id, epoch))
    attempt = ids[0] & (0x7FF << 111 | 0xFFFF_FFFF << 32)
    common = 0x12 << 122 | (hashed % 2**47) << 64 | attempt
    assert ids == [common, common | 1, common | 1 << 31 | 2]


@pytest.mark.main("0.11")
@pytest.mark.parametrize("acknowledged", [0, 3])
def test_a_gateway_that_is_killed_before_the_response_stores_the_retry_once(rig, acknowledged):
    producer, in_flight = Producer(rig, 1), range(acknowledged, acknowledged + 5)
    producer.deliver_all(range(acknowledged))

    rig.tap.hides = True
    for sequence in in_flight:
        producer.send(sequence)
    wait_until(lambda: rig.tap.hidden, "the write")
    rig.crash(1)

    assert producer.move(1).deliver_all(in_flight) == list(in_flight)
    assert rig.stored() == numbered(in_flight.stop)


@pytest.mark.parametrize(("count", "size"), [(20_000, 10), (12, 500_000)], ids=["small", "large"])
def test_a_first_attempt_is_found_among_the_messages_of_iggy_clients(rig, count, size):
    producer = Producer(rig, 1)
    producer.deliver(0)
    rig.write_natively([b"1"])
    first = producer.deliver(1)
    rig.write_natively([*filler(count, size), b"1", b"2"])

    assert producer.move(2).deliver(1) == first
    producer.deliver(2)
    assert rig.stored() == [b"0", b"1", b"1", b"1", b"2", b"2"]


def test_a_first_attempt_of_many_pages_is_found(rig):
    producer, values = Producer(rig, 1), numbered(12_000)
    producer.deliver(0)
    first = producer.deliver(1, values)

    assert producer.move(2).deliver(1, values) == first
    assert rig.stored() == [b"0", *values]


@pytest.mark.parametrize("shift_ms", [-24 * HOUR_MS, HOUR_MS // 2], ids=["past", "future"])
def test_the_timestamps_of_records_do_not_limit_the_search(rig, shift_ms):
    producer, time_ms = Producer(rig, 1), kwire.NOW + shift_ms
    producer.deliver(0)
    first = producer.deliver(1, ts=time_ms)
    Producer(rig, 1).deliver(0, filler(5000, 10), ts=time_ms)
    rig.write_natively(filler(1))

    assert producer.move(2).deliver(1, ts=time_ms) == first
    assert rig.stored() == numbered(2)


@pytest.mark.parametrize("loss", [Rig.purge, Rig.recreate])
@pytest.mark.protocol_0_11("purge")
def test_a_first_attempt_is_found_at_an_offset_that_iggy_has_used_before(rig, loss):
    Producer(rig, 2).deliver(0, filler(10))
    loss(rig)
    producer = Producer(rig, 1)
    offsets = producer.deliver_all(range(3))

    assert producer.move(2).deliver_all([1, 2]) == offsets[1:]
    assert rig.stored() == numbered(3)


def test_first_attempts_are_found_on_both_sides_of_an_offset_gap():
    with started("0.11", 1, crash_rules=True) as gateways, Rig(gateways) as rig:
        producer = Producer(rig, 1)
        producer.deliver_all(range(2))
        gateways.kill_iggy()
        assert producer.deliver(2)["base"] == FIRST

        rig.crash(1)
        assert producer.move(1).deliver_all([1, 2, 3]) == [1, FIRST, FIRST + 1]
        assert rig.stored() == numbered(4)


@pytest.mark.protocol_0_11
def test_a_batch_is_not_written_after_its_client_has_closed_the_connection(rig):
    """The first gateway's read shows the partition as it was before the retry."""
    producer = Producer(rig, 2)
    producer.deliver(0)

    rig.tap.holds_poll = True
    producer.move(1).send(1)
    wait_until(lambda: rig.tap.has_held_poll, "the read")
    abandoned = producer.conn
    abandoned.s.shutdown(socket.SHUT_WR)
    producer.move(2).deliver(1)

    rig.tap.has_held_poll = False
    error = kwire.perr(abandoned.response())["err"]
    assert rig.stored() == numbered(2)
    assert error in RETRIABLE


@pytest.mark.parametrize("server", [pytest.param("0.11", marks=pytest.mark.release), APACHE[0]])
def test_a_leader_that_wakes_after_a_takeover_does_not_write_the_batch_in_its_socket(server):
    with started(server, 2, "on") as gateways, Rig(gateways) as rig:
        old, new = rig.roles()
        producer = Producer(rig, old)
        producer.deliver_all(range(2))

        gateways.pause(old)
        producer.send(2)
        abandoned = producer.conn
        rig.settle()
        producer.move(new).deliver_all([2, 3, 4])

        gateways.resume(old)
        abandoned.response()
        rig.settle()
        assert producer.move(old).deliver_all([3, 4, 5]) == [3, 4, 5]
        assert rig.stored() == numbered(6)


@pytest.mark.apache(build="asan")
def test_a_retry_at_the_leader_that_is_named_during_a_pause_of_iggy_is_stored_once():
    """Apache's server executes the first attempt when it wakes, although that connection is closed."""
    with started("apache", 3, "on", between=None) as gateways, Rig(gateways) as rig:
        old = rig.leader()
        producer, returning = Producer(rig, old), Producer(rig, old)
        returning.deliver(0, [b"a"])
        producer.deliver(0)

        gateways.server.pause()
        producer.send(1, timeout=12_000)
        assert not producer.result()
        new = wait_until(lambda: (named := rig.leader(old)) not in (old, -1) and named, "another leader")

        producer.move(new).send(1)
        gateways.server.resume()
        assert (producer.result() or producer.deliver(1))["base"] == 2

        # The other producer follows too, and then retries on the connection that it has kept.
        kept = returning.conn
        first = returning.move(new).deliver(1, [b"b"])
        rig.settle()
        returning.conn = kept
        assert returning.deliver(1, [b"b"]) == first

        producer.move(rig.leader()).deliver(2)
        assert rig.stored() == [b"a", b"0", b"1", b"b", b"2"]
