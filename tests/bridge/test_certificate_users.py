"""In front of an Iggy server, the certificate of a client names a user of that server. D13-28."""

import contextlib
import ssl

import pytest
from confluent_kafka import Producer

from tests.bridge.kinds import APACHE
from tests.support.authority import files_of
from tests.support.bridge import gateway
from tests.support.deployment import deployment
from tests.support.kwire import CLOSED, Conn, batch, fetch_all, mktopic, perr, produce
from tests.support.permissions import PASSWORD, Root
from tests.support.server import ROOT_USER
from tests.support.wait import wait_until
from tests.support.wire import name

pytestmark = pytest.mark.build("asan")

TOPIC_AUTHORIZATION_FAILED = 29


@pytest.fixture(scope="module")
def settings(authority):
    names = {"TLS_PRINCIPAL_MAPPING_RULES": "RULE:^CN=(.*)$/$1/", "TLS_CLIENT_AUTH": "requested"}
    return files_of(authority.issue(), authority.ca) | names


@pytest.fixture(scope="module", params=["any", *APACHE[:1]])
def bridge(request, settings):
    with deployment(request.param, **settings) as both:
        yield both


@pytest.fixture
def connect(authority):
    """connect(server, user); user None: without a certificate."""

    def one(server, user):
        context = ssl.create_default_context(cafile=authority.ca)
        if user:
            context.load_cert_chain(authority.issue(subject=f"/CN={user}").both)
        conn = opened.enter_context(contextlib.closing(Conn(server.bootstrap, timeout=60)))
        conn.s = context.wrap_socket(conn.s, server_hostname="localhost")
        return conn

    with contextlib.ExitStack() as opened:
        yield one


def test_a_client_has_the_permissions_of_its_user_until_that_is_deleted(bridge, connect, authority):
    root = Root(bridge.server.iggy_address)
    assert mktopic(connect(bridge, ROOT_USER), "orders") == 0
    root.create("reader", root.rights_on("orders", (0, 0, 1, 0)))
    root.create("writer", root.rights_on("orders", (0, 0, 0, 1)))

    own = authority.issue(subject="/CN=writer")
    files = {"ssl.ca.location": authority.ca, "ssl.certificate.location": own.cert, "ssl.key.location": own.key}
    producer = Producer(files | {"bootstrap.servers": bridge.bootstrap, "security.protocol": "ssl"})
    producer.produce("orders", b"tea")
    assert producer.flush(60) == 0

    reader = connect(bridge, "reader")
    for conn in (reader, connect(bridge, None)):
        assert perr(produce(conn, [("orders", 0, batch([(None, b"no")]))]))["err"] == TOPIC_AUTHORIZATION_FAILED
    assert [one.val for one in fetch_all(reader, "orders", t=60)] == [b"tea"]

    root.delete("reader")
    wait_until(lambda: reader.rq_or_closed("ApiVersions", 0, {}) == CLOSED)


def test_a_name_without_an_active_user_is_refused_and_blocks_nothing(bridge, connect):
    root = Root(bridge.server.iggy_address)
    root.client.call(141, name("inactive") + name(PASSWORD) + b"\2\0")  # create_user
    for user in ("inactive", "0", "n" * 60, "newcomer"):  # 0 is the id of the root user
        assert connect(bridge, user).rq_or_closed("ApiVersions", 0, {}) == CLOSED
    assert "there is no active user with this name" in bridge.gateway.log()

    root.create("newcomer")
    assert connect(bridge, "newcomer").rq("ApiVersions", 0, {})["err"] == 0


def test_a_gateway_that_may_not_read_users_admits_nobody_and_says_why(bridge, connect, settings):
    address = bridge.server.iggy_address
    Root(address).create("limited", bytes(4) + b"\1" * 6 + b"\0")  # all global permissions about streams
    with gateway(address, IGGY_USERNAME="limited", IGGY_PASSWORD=PASSWORD, **settings) as limited:
        assert connect(limited, ROOT_USER).rq_or_closed("ApiVersions", 0, {}) == CLOSED
        assert "lacks the permission read_users" in limited.log()


def test_requests_wait_for_the_lookup_and_a_client_may_leave_meanwhile(connect, settings):
    with deployment("cluster", **settings) as both:
        leaving, staying = connect(both, ROOT_USER), connect(both, ROOT_USER)
        both.server.pause()
        for conn in [leaving, staying] * 3:
            conn.send("ApiVersions", 0, {})
        leaving.close()
        both.server.resume()

        assert [staying.recv()["err"] for _ in range(3)] == [0] * 3
        assert "no effect" not in both.gateway.log()
