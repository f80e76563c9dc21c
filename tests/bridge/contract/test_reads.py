"""Fetches, their waits, retention, and a corrupt batch."""

import struct

from tests.bridge.contract.rig import MIB, PERSISTED, SMALL_SEGMENTS, U64
from tests.support import wire
from tests.support.wait import wait_until
from tests.support.wire import refusal

NEXT_OFFSET_AT = 48  # in a reply with one section


def test_a_partition_without_new_messages_has_no_section(topic):
    topic.send(0)
    assert topic.fetch({0: 0, 1: 0}) == {0: (0, [0])}
    assert topic.fetch({0: 1, 1: 99}) == {}


def test_a_fetch_without_a_wait_has_each_acknowledged_message(iggy, topic):
    reader = iggy.topic()
    for offset in range(50):
        assert (topic.send(0), topic.send(1)) == (offset, offset)
        assert reader.fetch({0: offset, 1: offset}) == {0: (0, [offset]), 1: (0, [offset])}


def test_a_waiting_fetch_does_not_wait_for_a_second_partition(topic):
    topic.send(0)
    assert topic.fetch({0: 0, 1: 0}, wait_s=30) == {0: (0, [0])}


def test_the_first_partitions_of_a_fetch_use_up_its_limits(topic):
    for partition in (0, 1) * 3:
        topic.send(partition, payload=bytes(1000))
    assert topic.fetch({0: 0, 1: 0}, count=3) == {0: (0, [0, 1, 2])}
    assert topic.fetch({1: 0, 0: 0}, count=4) == {1: (0, [0, 1, 2]), 0: (0, [0])}
    assert topic.fetch({0: 0, 1: 0}, limits=(3000, 3000)) == {0: (0, [0]), 1: (0, [0])}


def test_a_message_above_the_limit_comes_only_first_and_alone(topic):
    topic.send(0)
    topic.send(1, payload=bytes(5000))
    assert topic.fetch({0: 0, 1: 0}, limits=(9000, 1000)) == {0: (0, [0])}
    assert topic.fetch({1: 0, 0: 0}, limits=(9000, 1000)) == {1: (0, [0])}


def test_a_fetch_reads_at_most_64_partitions_of_a_shard(iggy):
    topic = iggy.topic().create_loaded(140, [])
    starts = {partition: topic.send(partition) for partition in range(140)}
    read = list(topic.fetch(starts))
    assert read[:64] == list(range(64))
    assert len(read) <= 64 * iggy.shards


def test_a_wait_ends_with_a_message(topic):
    number = topic.begin_fetch({0: 0, 1: 0}, wait_s=30)
    topic.send(1)
    assert wire.sections_in(topic.session.end(number)) == {1: (0, [0])}


def test_a_session_has_64_waits_and_a_cancelled_one_gets_no_reply(topic):
    topic.send(0)
    waits = [topic.begin_fetch({0: 1}, wait_s=30) for _ in range(64)]
    wait_until(lambda: refusal(topic.fetch, {0: 1}, wait_s=1) == 90, "no free place")

    # A read needs a place too.
    assert (refusal(topic.fetch, {0: 0}), refusal(topic.deferred_poll, 0)) == (90, 90)
    assert (topic.fetch({0: 1}), topic.poll(0)) == ({}, [0])

    topic.session.begin(wire.BY_CODE, code=wire.CANCEL, number=waits[0])
    wait_until(lambda: refusal(topic.fetch, {0: 0}) == 0, "a free place")
    assert topic.session.replies == {}


def test_the_waits_of_a_closed_connection_end(iggy, topic):
    for _ in range(64):
        topic.begin_fetch({0: 1}, wait_s=30)
    wait_until(lambda: refusal(topic.deferred_poll, 0) == 90, "no free place")
    topic.session.close()

    again = iggy.topic(like=topic.session)
    wait_until(lambda: refusal(again.deferred_poll, 0) == 0, "a free place", 20)


def test_a_shard_has_1024_waits(iggy, topic):
    """A wait stays at the shard of its connection, so each shard gets 16 sessions."""
    incarnation = topic.route(0).incarnation
    for other in [iggy.topic() for _ in range(16 * iggy.shards)] * 64:
        other.begin_fetch({0: 0}, wait_s=30, incarnation=incarnation)
    wait_until(lambda: refusal(topic.deferred_poll, 0) == 90, "no free place", 20)


def test_after_its_only_message_has_expired_a_partition_has_the_counters_of_a_new_one(iggy):
    topic = iggy.topic().create_loaded(2, [*PERSISTED, SMALL_SEGMENTS, (b"message_expiry", U64, struct.pack("<Q", 10**6))])
    topic.create_group()
    topic.commit(0, 0)  # an external group does not delay retention
    topic.send(0, payload=bytes(MIB + 1))
    iggy.let_expire()

    wait_until(lambda: topic.counters(0) == topic.counters(1) == (0, 0), "the expiry")
    assert topic.session.poll(*topic.names, 0) == (0, 0, 0, [])
    reply = topic.session.end(topic.begin_fetch({0: 0, 1: 0}))
    assert wire.sections_in(reply) == {0: (0, [])}
    assert struct.unpack_from("<Q", reply, NEXT_OFFSET_AT) == (1,)
    assert (topic.send(0), topic.poll(0)) == (1, [1])


def test_delete_segments_deletes_the_oldest_closed_segments(iggy):
    topic = iggy.topic().create_loaded(1, [*PERSISTED, SMALL_SEGMENTS])
    for payload in (bytes(MIB // 2), bytes(MIB // 2), b"open"):
        topic.send(0, payload=payload, count=2)

    for count, kept in (1, [2, 3, 4, 5]), (99, [4, 5]):
        topic.session.call(wire.DELETE_SEGMENTS, topic.place + struct.pack("<II", 0, count))
        wait_until(lambda kept=kept: topic.poll(0) == kept, f"the messages {kept}", 20)


def test_only_a_plain_poll_hides_a_corrupt_batch(iggy, topic):
    for partition in (0, 0, 0, 0, 1):
        topic.send(partition)
    iggy.restart()
    topic = iggy.topic().loaded()
    iggy.corrupt(2)

    assert (topic.poll(0, 2), refusal(topic.deferred_poll, 0, 2)) == ([], 4011)
    assert topic.fetch({0: 2, 1: 0}) == {0: (4011, []), 1: (0, [0])}
    for read in (topic.poll, topic.deferred_poll):
        assert [read(0, offset) for offset in (0, 4)] == [[0, 1], []]
