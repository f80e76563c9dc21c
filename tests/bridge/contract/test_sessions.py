"""Logins, and the life of a session."""

import copy
import os

import pytest

from tests.support import wire
from tests.support.wait import wait_until
from tests.support.wire import refusal

INVALID_CREDENTIALS, SESSION_ERROR = 9, 12  # reasons of an eviction


def log_in_again(iggy, session, **changed):
    """On a new connection, with the identity of `session`. Returns the number of the session."""
    with wire.Connection(iggy.addresses[0], 60) as connection:
        again = copy.copy(session)
        vars(again).update(changed, socket=connection.socket)
        return again.log_in()


def test_a_login_that_repeats_the_identity_gets_the_same_session_if_the_password_is_right(iggy):
    session = iggy.session()
    assert session.log_in() == log_in_again(iggy, session) == session.session
    assert refusal(log_in_again, iggy, session, credentials=(session.credentials[0], "wrong")) == INVALID_CREDENTIALS
    assert refusal(log_in_again, iggy, session, secret=os.urandom(32)) == SESSION_ERROR

    assert log_in_again(iggy, session) == session.session
    assert session.nodes()


def test_a_repeated_login_needs_no_place_in_a_full_table(start):
    iggy = start(places=4)
    first, second, *_ = (iggy.session() for _ in range(4))
    assert refusal(iggy.attempt) == 58
    assert log_in_again(iggy, first) == first.session

    second.call(wire.LOGOUT)
    assert iggy.session().nodes()


def test_an_ended_session_keeps_its_client_id_until_it_is_retired(iggy):
    iggy.topic().create_loaded(140, [])

    def is_refused_after_a_logout():
        session = iggy.session()
        session.call(wire.LOGOUT)
        return refusal(log_in_again, iggy, session) == SESSION_ERROR and session

    with iggy.slow_retirement():
        ended = wait_until(is_refused_after_a_logout, "a login before the retirement", 20)
    wait_until(lambda: refusal(log_in_again, iggy, ended) == 0, "the retirement")
    assert log_in_again(iggy, ended) > ended.session


def test_a_logout_ends_the_session_on_all_its_connections(iggy, topic):
    route, other = topic.route(0), iggy.session(like=topic.session)
    other.call(wire.LOGOUT)

    assert refusal(topic.route, 0) == 40
    assert refusal(iggy.attempt, like=other) == 40
    with pytest.raises(wire.Refusal, match="eviction 1"):
        topic.session.call(wire.SEND, topic.send_body(0), context=route)


def test_a_silent_session_ends_and_a_request_or_a_repeated_login_keeps_it(start):
    iggy = start(places=3, has_short_lease=True)
    active, checked, silent = (iggy.session() for _ in range(3))

    def has_room():
        assert active.nodes()
        assert log_in_again(iggy, checked) == checked.session
        return refusal(iggy.attempt) == 0

    wait_until(has_room, "a free place", pause=0.2)
    assert refusal(iggy.attempt, like=silent) == 40
    assert log_in_again(iggy, checked) == checked.session


def test_a_session_outlives_its_connection_and_a_restart_with_the_reply_to_its_last_write(iggy, topic):
    assert topic.send(0, number=100) == 0
    topic.session.close()
    assert iggy.topic(like=topic.session).send(0, number=100) == 0

    iggy.restart()
    again = iggy.topic(like=topic.session).loaded()
    assert (again.send(0, number=100), again.poll(0)) == (0, [0])
