"""Stored offsets."""

import struct

from tests.bridge.contract.rig import NO_OFFSET


def test_an_external_group_needs_no_member_and_may_be_beyond_the_end(topic):
    topic.create_group()
    assert topic.committed(0) is None
    topic.commit(0, 1000)
    assert (topic.committed(0), topic.committed(1)) == (1000, None)


def test_each_commit_is_a_write_even_if_it_changes_nothing_and_a_refused_deletion_is_none(topic):
    def place_in_log():
        topic.commit(0, 5)
        return struct.unpack_from("<Q", topic.session.last, 176)[0]

    topic.create_group()
    first = place_in_log()
    assert topic.probe(0) == NO_OFFSET
    assert [place_in_log(), place_in_log()] == [first + 1, first + 2]
