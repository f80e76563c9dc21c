"""Topics, their options and counters, and the feed of changes."""

import struct

from tests.bridge.contract.rig import PERSISTED, SMALL_SEGMENTS, STRING, U32, U64
from tests.support import wire
from tests.support.wait import wait_until
from tests.support.wire import refusal

TOPIC_SCOPE, GET_CHANGES = 1, 17
NEWEST, AFTER = 1, 2  # where a request of the feed starts


def update(topic, key, kind, value):
    topic.session.call(wire.UPDATE_RESOURCE, bytes([TOPIC_SCOPE]) + topic.place + b"\0" + wire.tlv([((STRING, key), (kind, value))]))


def changes(session, cursor=None):
    """The status, the number of records about streams, topics and partitions, and the next cursor."""
    start = bytes([AFTER]) + cursor if cursor else bytes([NEWEST]) + bytes(44)
    reply = session.read(GET_CHANGES, start + struct.pack("<2xI", 100) + wire.name(b"\1\2\3") + bytes(2))
    at = 3 + 16 * reply[2] + 24
    if not reply[at]:
        return reply[0], 0, None
    return reply[0], struct.unpack_from("<I", reply, at + 46)[0], reply[at + 1 : at + 45]


def test_a_deletion_gets_57_and_its_repetition_gets_the_result(topic):
    number = topic.session.number()
    delete = (topic.session.call, wire.DELETE_TOPIC, topic.place)
    assert refusal(*delete, number=number) == 57

    wait_until(lambda: refusal(*delete, number=number) == 0, "the result")
    assert topic.described() is None


def test_a_recreated_topic_has_another_incarnation(topic):
    old = topic.route(0)
    topic.delete()
    topic.create_loaded(1)
    assert topic.refusals(old) == {87}


def test_new_partitions_share_the_size_of_their_topic(iggy):
    topic = iggy.topic().create_loaded(2, [(b"max_topic_size", U64, struct.pack("<Q", 16 << 30))])
    topic.session.call(wire.CREATE_PARTITIONS, topic.place + struct.pack("<I", 6))
    assert (topic.described()["partitions"], topic.described()["max"]) == (8, 16 << 30)


def test_durability_and_segment_size_are_fixed_and_an_unknown_option_is_refused(iggy):
    topic, options = iggy.topic(), [*PERSISTED, SMALL_SEGMENTS]
    assert refusal(topic.create, 1, [(b"no_such_option", STRING, b"1")]) == 4041

    topic.create(1, options)
    assert topic.described()["options"].items() >= {key.decode(): value for key, _, value in options}.items()
    assert [refusal(update, topic, *option) for option in options] == [4103] * 3


def test_a_single_node_has_one_copy_of_a_topic(iggy):
    topic = iggy.topic()
    assert refusal(topic.create, 1, [(b"replication_factor", U32, struct.pack("<I", 2))]) == 2018
    topic.create(1)
    assert topic.described()["options"]["replication_factor"] == struct.pack("<I", 1)


def test_the_counters_and_sums_of_a_single_node_have_each_acknowledged_message(iggy, topic):
    reader, size = iggy.topic(), 0
    for count in range(1, 21):
        offset = topic.send(count % 2)
        listed = reader.listed()
        assert (listed["messages"], reader.counters(count % 2)) == (count, (offset, offset + 1))
        assert listed["size"] > size
        size = listed["size"]


def test_the_feed_has_each_change_of_a_topic(iggy):
    topic = iggy.topic()
    steps = [
        lambda: topic.create_loaded(1),
        lambda: topic.session.call(wire.CREATE_PARTITIONS, topic.place + struct.pack("<I", 1)),
        lambda: update(topic, b"message_expiry", U64, struct.pack("<Q", 10**9)),
        topic.delete,
    ]
    for step in steps:
        cursor = changes(topic.session)[2]
        assert changes(topic.session, cursor)[:2] == (0, 0)
        step()
        assert changes(topic.session, cursor)[1] > 0


def test_the_feed_refuses_a_cursor_of_a_lost_history(iggy, topic):
    backup = iggy.back_up_iggy()
    lost = iggy.topic("lost").create_loaded(1)
    cursor = changes(lost.session)[2]

    for data in (backup, None):
        iggy.restore_iggy(data)
        session = iggy.session()
        assert changes(session, cursor)[0] != 0

        # The new history grows past the cursor's operation.
        for number in range(20):
            session.call(wire.CREATE_STREAM, wire.name(f"s{number}"))
        assert changes(session, cursor)[0] != 0
