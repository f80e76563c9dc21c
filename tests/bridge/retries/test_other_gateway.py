"""A retry at another gateway is stored once, with and without CLUSTER (docs/internals/RETRIES.md)."""

import itertools
import time

import pytest

from tests.bridge.retries.rig import Producer, Rig, filler, numbered
from tests.support.wait import wait_until

pytestmark = [pytest.mark.build("asan"), pytest.mark.repeated("tsan")]

UNREAD_SECONDS = 2


@pytest.fixture(scope="module", params=["off", "on"])
def cluster(request):
    return request.param


@pytest.mark.protocol_0_11
def test_a_retry_gets_the_first_offset_and_append_time(gateways):
    with Rig(gateways, {"message.timestamp.type": "LogAppendTime"}) as rig:
        old, new = rig.roles()
        producer, values = Producer(rig, old), numbered(3)
        first = [producer.deliver(sequence, values) for sequence in range(0, 18, 3)]

        producer.move(new)
        assert [producer.deliver(sequence, values) for sequence in range(3, 18, 3)] == first[1:]
        assert first[1]["lat"] > 0
        assert rig.stored() == values * 6


def keep_writing(rig, nodes, seconds):
    """Other producers write through these gateways."""
    others, end = [Producer(rig, node) for node in nodes], time.monotonic() + seconds
    for sequence in itertools.takewhile(lambda _: time.monotonic() < end, itertools.count(0, 20)):
        for other in others:
            other.deliver(sequence, filler(20, 100))
        time.sleep(0.02)


def test_responses_that_were_unread_for_two_seconds_at_a_stop_cause_no_duplicate(rig, cluster):
    """The new gateway has never seen the first producer, has issued the id of the second, and has served the
    others. The last one keeps its connection to it, which only a gateway with CLUSTER can handle."""
    old, new = rig.roles()
    producers = [Producer(rig, old), Producer(rig, new).move(old), Producer(rig, new), Producer(rig, new)]
    kept, in_flight = producers[-1].conn, range(1, 6)
    for producer in producers:
        producer.deliver(0)
        producer.move(old)

    # The batches of one producer lie several pages apart.
    for sequence in in_flight:
        for producer in producers:
            producer.send(sequence)
        rig.write_natively(filler(600))

    wait_until(lambda: rig.stored().count(b"5") == len(producers), "the first attempts", pause=0.2)
    first_offsets = [one["offset"] for one in rig.messages() if one["payload"] in numbered(6)[1:]]
    keep_writing(rig, [old, new], UNREAD_SECONDS)
    rig.gateways.stop(old)
    rig.settle()

    for producer in producers:
        producer.move(new)
    if cluster == "on":
        producers[-1].conn = kept

    assert sorted(offset for one in producers for offset in one.deliver_all(in_flight)) == first_offsets
    for producer in producers:
        producer.deliver(6)
    assert sorted(rig.stored()) == sorted(numbered(7) * len(producers))


def test_the_very_first_batch_is_found_after_a_second_by_a_busy_gateway_that_has_noticed_no_takeover(rig):
    old, new = rig.roles()
    Producer(rig, new).deliver(0, filler(1))
    producer = Producer(rig, old)
    first = producer.deliver(0)

    keep_writing(rig, [new], 1.1)
    assert producer.move(new).deliver(0) == first
    assert rig.stored() == numbered(1)


def test_batches_that_iggy_has_not_got_follow_the_retries_in_order(rig):
    old, new = rig.roles()
    producer = Producer(rig, old)
    producer.deliver_all(range(3))

    assert producer.move(new).deliver_all(range(1, 6)) == [1, 2, 3, 4, 5]
    assert producer.move(old).deliver_all(range(3, 8)) == [3, 4, 5, 6, 7]
    assert rig.stored() == numbered(8)


def test_the_late_result_of_a_write_does_not_hide_the_batches_that_another_gateway_has_written_since(rig):
    old, new = rig.roles()
    producer = Producer(rig, old)
    producer.deliver(0)

    rig.tap.hides = True
    producer.send(1)
    wait_until(lambda: rig.tap.hidden, "the write")
    rig.tap.hides, abandoned = False, producer.conn
    producer.move(new).deliver_all([1, 2, 3])

    rig.tap.drop()
    abandoned.response()
    assert producer.move(old).deliver_all([2, 3, 4]) == [2, 3, 4]
    assert rig.stored() == numbered(5)
