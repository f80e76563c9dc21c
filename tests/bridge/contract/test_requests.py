"""What a single node accepts, and in which order it executes the requests of a session."""

import struct

import pytest

from tests.support import wire
from tests.support.wait import wait_until
from tests.support.wire import CREATE_STREAM, refusal


def at_once(session, *requests):
    """Sends the requests, as arguments of frame(), in one write. Returns index and error code in the order of the replies."""
    numbers = [request.setdefault("request", session.number()) for request in requests]
    session.send(b"".join(session.frame(**request) for request in requests))

    replies = [session.receive() for _ in requests]
    return [(numbers.index(struct.unpack_from("<Q", reply, 200)[0]), refusal(session.decode, reply)) for reply in replies]


def test_only_the_protocol_of_the_release_is_accepted_and_a_refusal_names_it(iggy):
    for version in (0x2C00, 0x3001, 0x3003):
        session = iggy.session()
        session.protocol = version
        assert refusal(session.log_in) == wire.INCOMPATIBLE_PROTOCOL
        assert struct.unpack_from("<II", session.last, 144) == (0x3002, 0x3002)


def test_a_body_that_does_not_decode_gets_3(iggy, topic):
    iggy.invalid = 2
    assert refusal(topic.fetch, {0: 0}, limits=(1000, 2000)) == 3
    assert refusal(topic.session.read, 404, topic.place) == 3


def test_every_request_to_a_partition_needs_its_context(iggy, topic):
    iggy.invalid = 7
    route = topic.route(0)
    assert topic.refusals(route) == {0}
    assert topic.refusals((route.incarnation, route.metadata_op + 1000)) == {58}

    for incarnation in (0, route.incarnation + 1000):
        assert topic.refusals((incarnation, 0)) == {87}
        assert topic.fetch({0: 0}, incarnation=incarnation) == {0: (87, [])}


def test_a_change_is_executed_once_and_in_the_order_of_its_number(iggy):
    session = iggy.session()
    first = session.call(CREATE_STREAM, wire.name("s"), number=100)
    assert session.call(CREATE_STREAM, wire.name("s"), number=100) == first
    assert refusal(session.call, CREATE_STREAM, wire.name("other"), number=99) == 85


def test_a_read_waits_for_an_earlier_change_on_its_connection(iggy):
    change = {"operation": CREATE_STREAM, "body": wire.name("s")}
    assert at_once(iggy.session(), change, {"operation": wire.BY_CODE, "code": wire.NODES}) == [(0, 0), (1, 0)]


def test_a_second_uncommitted_write_of_a_session_gets_58_and_is_not_executed(topic):
    send, results = {"operation": wire.SEND, "body": topic.send_body(0), "context": topic.route(0)}, []

    def overlaps():
        results.extend(code for _, code in sorted(at_once(topic.session, dict(send), dict(send))))
        return results[-2:] == [0, 58]

    wait_until(overlaps, "two writes that overlap")
    assert set(results) == {0, 58}
    assert topic.send(0) == results.count(0)


def test_the_repetition_of_an_uncommitted_write_gets_57_and_is_stored_once(topic):
    send, rounds = {"operation": wire.SEND, "body": topic.send_body(0), "context": topic.route(0)}, []

    def overlaps():
        same = send | {"request": topic.session.number()}
        rounds.append({code for _, code in at_once(topic.session, same, same)})
        return rounds[-1] == {0, 57}

    wait_until(overlaps, "two attempts that overlap")
    assert topic.send(0) == len(rounds)


def test_a_partition_keeps_the_reply_to_the_highest_number_and_a_window_of_numbers(topic):
    assert [topic.send(0, number=number) for number in (1000, 1001, 874, 1001)] == [0, 1, 2, 1]
    assert [refusal(topic.send, 0, number=number) for number in (1000, 874, 873)] == [85, 85, 85]
    assert topic.send(1, number=500) == 0


def test_a_paused_node_executes_what_has_arrived_when_it_continues(iggy, topic):
    route = topic.route(0)
    with iggy.paused():
        late = topic.session.begin(wire.SEND, topic.send_body(0), context=route)
        with pytest.raises(wire.Silence):
            topic.session.end(late, 0.1)

    topic.session.end(late)
    assert topic.poll(0) == [0]
