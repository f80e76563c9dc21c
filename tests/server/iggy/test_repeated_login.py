"""A login that repeats a client id gets the same answers from our listener as from Iggy 0.10.0 (G-3)."""

import os

import pytest

from tests.bridge.kinds import APACHE
from tests.support.bridge import iggy_server
from tests.support.permissions import PASSWORD, Root
from tests.support.server import ROOT_USER
from tests.support.wire import Refusal, Session

pytestmark = pytest.mark.protocol_0_12

INVALID_CREDENTIALS, SESSION_ERROR = 9, 12  # reasons of an eviction


@pytest.fixture(scope="module", params=["any", APACHE[0]])
def address(request, tmp_path_factory):
    with iggy_server(request.param, tmp_path_factory.mktemp("server")) as server:
        root = Root(server.iggy_address)
        root.create("other")
        root.client.close()
        yield server.iggy_address


class Repetition(Session):
    """A new connection that logs in with the client id of `first`."""

    def __init__(self, first, secret=None, **credentials):
        self.first, self.offered = first, secret or first.secret
        super().__init__(first.address, version=first.protocol, **credentials)

    def log_in(self):
        self.client, self.secret = self.first.client, self.offered
        return super().log_in()


def refusal_of(first, **changes):
    with pytest.raises(Refusal) as refused:
        Repetition(first, **changes)
    return refused.value.how, refused.value.code


def test_the_same_user_and_secret_get_the_same_session(address):
    with Session(address) as first, Repetition(first) as second:
        assert second.session == first.session
        assert second.nodes()


def test_a_wrong_password_another_secret_or_another_user_is_refused_and_ends_nothing(address):
    with Session(address) as first:
        assert refusal_of(first, user=ROOT_USER, password="a-wrong-password") == ("eviction", INVALID_CREDENTIALS)
        assert refusal_of(first, secret=os.urandom(32)) == ("eviction", SESSION_ERROR)
        assert refusal_of(first, user="other", password=PASSWORD) == ("eviction", SESSION_ERROR)
        assert first.nodes()
