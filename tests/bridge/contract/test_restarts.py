"""A single node after a restart, a kill, or the return to an older history."""

import struct

import pytest

from tests.bridge.contract.rig import NO_OFFSET, PERSISTED, U32, Topic, settled
from tests.support import wire
from tests.support.losses import FIRST, LEASE
from tests.support.wait import wait_until
from tests.support.wire import refusal

SAVE_EACH = (b"messages_required_to_save", U32, struct.pack("<I", 1))
COUNT = 1500  # messages, and as many commits: the real server replays them in several steps


def reads(topic):
    """The end of partition 0 as each kind of read shows it, and the group's offset."""
    return {
        "poll": topic.session.poll(*topic.names, 0, count=1)[1] + 1,
        "fetch": COUNT if topic.fetch({0: COUNT - 1}) == {0: (0, [COUNT - 1])} else 0,
        "topic": topic.counters(0)[0] + 1,
        "topics": topic.listed()["messages"],
        "offset": topic.committed(0),
    }


def test_during_a_replay_reads_are_old_and_writes_get_58(iggy):
    topic = iggy.topic().create_loaded(1)
    topic.create_group()
    iggy.fill_log(topic, COUNT)

    def meets_the_replay():
        with iggy.replaying():
            again = Topic(iggy.session(like=topic.session))
            found = settled(lambda: reads(again))
            writes = {again.probe(0), refusal(again.send, 0, sequence=1), refusal(again.commit, 0, COUNT)}

        # A partition that takes writes has finished.
        assert set(reads(again.loaded()).values()) == {COUNT}
        return writes == {58} and COUNT not in found.values()

    wait_until(meets_the_replay, "old reads and refused writes after a restart")
    assert iggy.topic().probe(0) == NO_OFFSET


@pytest.mark.parametrize("has_backup", [True, False], ids=["backup", "empty"])
def test_after_a_return_to_an_older_history_its_future_gets_58(iggy, topic, has_backup):
    topic.send(0)
    backup = iggy.back_up_iggy() if has_backup else None
    session = iggy.session()
    for number in range(20):
        session.call(wire.CREATE_STREAM, wire.name(f"s{number}"))
    old = iggy.session()
    iggy.restore_iggy(backup)

    session = iggy.session()
    assert session.session <= struct.unpack_from("<Q", session.last, 184)[0] < old.session
    topic = iggy.topic().loaded() if has_backup else iggy.topic().create_loaded(1)
    assert topic.poll(0) == ([0] if has_backup else [])

    future = (topic.route(0).incarnation, old.session)
    assert topic.refusals(future) == {58}
    read = topic.session.begin(wire.BY_CODE, topic.place, wire.GET_TOPIC, context=future)
    assert refusal(iggy.attempt, like=old) == refusal(topic.session.end, read) == 58

    # These requests ignore the operation.
    assert refusal(session.read, wire.PING, context=future) == refusal(session.read, wire.NODES, context=future) == 0
    assert refusal(session.call, wire.CREATE_STREAM, wire.name("new"), context=future) == 0


def test_a_persisted_topic_keeps_its_messages_and_offsets_in_a_kill_and_gets_no_gap(iggy, topic):
    topic.create_group()
    topic.commit(0, topic.send(0, count=2) + 2)
    iggy.kill_iggy()

    topic = iggy.topic().loaded()
    assert (topic.poll(0), topic.committed(0)) == ([0, 1], 2)
    assert (topic.send(0), topic.send(1)) == (2, 0)


@pytest.mark.parametrize("options", [[], [SAVE_EACH]], ids=["default", "save-each"])
def test_another_topic_loses_its_last_messages_in_a_kill_but_not_its_offsets(iggy, options):
    topic = iggy.topic().create_loaded(1, options)
    topic.create_group()
    topic.commit(0, topic.send(0, count=2) + 2)
    iggy.kill_iggy(has_power=True)

    topic = iggy.topic().loaded()
    assert (topic.poll(0), topic.counters(0), topic.committed(0)) == ([], (0, 0), 2)


def test_after_each_kill_such_a_topic_continues_behind_its_reserved_offsets(iggy):
    iggy.topic().create_loaded(2, []).send(0, count=2)

    # Partition 1 stays empty. Its end excludes the newest reservation, but not an earlier one.
    for first, last_offset in (FIRST, 0), (FIRST + LEASE, FIRST - 1):
        iggy.kill_iggy()
        topic = iggy.topic().loaded()
        assert (topic.counters(1), topic.poll(1)) == ((last_offset, 0), [])
        assert topic.send(0) == first
        assert (topic.poll(0, first - 100), topic.fetch({0: first - 100})) == ([first], {0: (0, [first])})
    assert topic.send(1) == FIRST + LEASE


def test_a_graceful_restart_loses_nothing_and_leaves_no_gap(iggy):
    iggy.topic().create_loaded(1, []).send(0, count=2)
    iggy.restart()

    topic = iggy.topic().loaded()
    assert (topic.send(0), topic.poll(0)) == (2, [0, 1, 2])


def test_persisted_messages_do_not_imply_persisted_offsets(iggy):
    topic = iggy.topic().create_loaded(1, PERSISTED[:1])
    assert topic.described()["options"]["consumer_offset_durability"] == b"replicated"
