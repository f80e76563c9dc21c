"""The advice in a gateway's log and in refusals removes the cause, and harms nothing."""

import contextlib
import itertools
import socket
import socketserver
import ssl
import struct
import threading

import pytest

from tests.bridge.test_bridge_start import waits
from tests.bridge.test_other_streams import LOGIN, MISSING, ask, fill
from tests.operations.console.test_refusals import add_acl, granted
from tests.support.asks import commits, connect, try_commit, write
from tests.support.authority import files_of
from tests.support.bridge import gateway, iggy_server
from tests.support.deployment import deployment
from tests.support.kwire import Conn, fetch_all, mktopic
from tests.support.permissions import Root, error, log_in
from tests.support.server import ROOT_PASSWORD, ROOT_USER
from tests.support.wait import wait_until

pytestmark = pytest.mark.build("asan")

TOPIC_REFUSED, GROUP_REFUSED = 29, 30
FAILED = "a client's request failed"
HIDDEN = "the topic map hides a topic"
BACKENDS = ["embedded", "any"]


def mapped(iggy, folder, **streams):
    """A gateway with a map, in which each Kafka name leads to the topic receipts of its stream."""
    path = folder / "topics.toml"
    entries = (f'[topics.{name}]\nstream = "{stream}"\ntopic = "receipts"\n' for name, stream in streams.items())
    path.write_text('default_stream = "kafka"\n' + "".join(entries))
    return gateway(iggy.iggy_address, TOPIC_MAP_PATH=path, **LOGIN)


def test_a_corrected_map_and_the_removal_of_a_hidden_topic_keep_the_mapped_topic(tmp_path):
    with iggy_server("any", tmp_path) as iggy, contextlib.closing(fill(iggy).client):
        with mapped(iggy, tmp_path, receipts="sails") as broker:
            ask(broker, "receipts")
            line = broker.wait_for_line(MISSING)
            assert 'stream="sails" other_stream="sales"' in line and "correct its entry" in line

        with connect(iggy) as conn:
            assert mktopic(conn, "receipts") == 0
        with mapped(iggy, tmp_path, receipts="sales") as broker:
            line = broker.wait_for_line(HIDDEN)
            assert "another Kafka name in the map" in line and "deletes the other topic" in line

        with mapped(iggy, tmp_path, receipts="sales", twin="kafka") as broker, connect(broker) as conn:
            assert not broker.lines(HIDDEN)
            assert error(conn.rq("DeleteTopics", 3, {"names": ["twin"], "timeout": 30000})) == 0
            assert [record.val for record in fetch_all(conn, "receipts", t=60)] == [b"in sales"]


def test_a_size_limit_that_stops_the_trimming_is_named_with_its_prefix(tmp_path):
    long_group, busy_group = "x" * 12_000, "y" * 5_000
    with iggy_server("0.12", tmp_path) as iggy:
        with gateway(iggy.iggy_address, **LOGIN) as broker, connect(broker) as conn:
            assert mktopic(conn, "orders") == 0
            wait_until(lambda: try_commit(conn, long_group, "orders", 7)["err"] == 0)

        with gateway(iggy.iggy_address, IGGY_MAX_MESSAGE_SIZE="8KiB", **LOGIN) as broker, connect(broker) as conn:
            offsets = itertools.count()

            def warnings():
                try_commit(conn, busy_group, "orders", next(offsets))
                return broker.lines("cannot shorten")

            assert "IGGY_KAFKA_IGGY_MAX_MESSAGE_SIZE" in wait_until(warnings, pause=0.001)[0]
            assert commits(conn, long_group) == {("orders", 0): 7}


class Closing(socketserver.BaseRequestHandler):
    def handle(self):
        self.request.recv(1 << 16)


class Resetting(Closing):
    def finish(self):
        self.request.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, struct.pack("ii", 1, 0))
        self.request.close()


@pytest.mark.parametrize("handler", [Closing, Resetting])
def test_a_server_that_ends_the_handshake_is_named_as_the_side_without_tls(handler, tmp_path):
    reason = "no TLS: the server closed the connection; check that it uses TLS on this port"
    with socketserver.TCPServer(("127.0.0.1", 0), handler) as plain:
        threading.Thread(target=plain.serve_forever, args=(0.05,), daemon=True).start()
        try:
            waits(f"127.0.0.1:{plain.server_address[1]}", tmp_path, reason, IGGY_TLS_ENABLED="true")
        finally:
            plain.shutdown()


@contextlib.contextmanager
def with_orders(kind, **settings):
    """A broker with passwords and the topic orders, and its superuser."""
    with (
        deployment(kind, iggy=True, SASL_ENABLED="true", **settings) as site,
        contextlib.closing((root := Root(site.iggy_server.iggy_address)).client),
    ):
        with log_in(site.bootstrap, ROOT_USER, ROOT_PASSWORD) as conn:
            assert mktopic(conn, "orders") == 0
        yield site.brokers[0], root


def describe_error(conn):
    return error(conn.rq("Metadata", 9, {"topics": [{"name": "orders"}]}))


@pytest.mark.parametrize("kind", BACKENDS)
def test_the_first_refusal_of_a_producer_names_the_right_to_write(kind):
    with with_orders(kind) as (broker, root):
        root.create("shop")
        with log_in(broker.bootstrap, "shop") as conn:
            assert describe_error(conn) == TOPIC_REFUSED
            line = broker.wait_for_line(FAILED)
            assert "A producer needs send_messages, and a consumer poll_messages." in line
            assert ("In an ACL, a producer needs Write" in line) == (kind == "embedded")

            if kind == "embedded":
                add_acl(broker, "TOPIC", "orders", "LITERAL", "User:shop", "*", "WRITE", "ALLOW")
            else:
                root.permit("shop", granted("send_messages"))
            wait_until(lambda: describe_error(conn) == 0)
            write(conn, "orders", [b"one"])


@pytest.mark.parametrize("kind", BACKENDS)
def test_the_refusals_of_group_owners_and_of_authorization_by_the_gateway(kind):
    with with_orders(kind, GROUP_OWNERS="prefix", AUTHORIZATION="gateway") as (broker, root):
        root.create("shop")
        with log_in(broker.bootstrap, "shop") as conn:
            assert try_commit(conn, "billing", "orders", 0)["err"] == GROUP_REFUSED
            line = broker.wait_for_line(FAILED)
            assert "GROUP_OWNERS=prefix the group is not this user's: begin its id with the user's name and a dot" in line
            wait_until(lambda: try_commit(conn, "shop.billing", "orders", 0)["err"] == 0)

            deletion = ("DeleteTopics", 3, {"names": ["orders"], "timeout": 30000})
            assert error(conn.rq(*deletion)) == TOPIC_REFUSED
            line = broker.wait_for_line("api=delete_topics")
            assert "AUTHORIZATION=gateway, only the global Iggy permission manage_topics allows it" in line

            root.permit("shop", granted("manage_topics"))
            wait_until(lambda: error(conn.rq(*deletion)) == 0)


@pytest.mark.parametrize("kind", BACKENDS)
def test_the_refusals_of_a_client_that_may_only_produce_and_consume(kind):
    settings = {"ANONYMOUS_RIGHTS": "read-write", "GROUP_OWNERS": "prefix"}
    with deployment(kind, iggy=True, **settings) as site, connect(site) as conn:
        assert mktopic(conn, "orders") == TOPIC_REFUSED
        line = site.brokers[0].wait_for_line("api=create_topics")
        assert "read-write, a client may only produce and consume. Use a listener with authentication." in line

        def find_error(group):
            return error(conn.rq("FindCoordinator", 3, {"key": group, "type": 0}))

        assert find_error("billing") == GROUP_REFUSED
        assert "begin its id with ANONYMOUS and a dot" in site.brokers[0].wait_for_line("api=find_coordinator")
        assert find_error("ANONYMOUS.billing") == 0


def test_a_client_without_a_certificate_is_told_to_show_one(authority):
    settings = {"TLS_PRINCIPAL_MAPPING_RULES": "RULE:^CN=(.*)$/$1/", "TLS_CLIENT_AUTH": "requested"}
    context = ssl.create_default_context(cafile=authority.ca)

    with deployment("embedded", iggy=True, **files_of(authority.issue(), authority.ca), **settings) as broker:

        def creation_error():
            with Conn(broker.bootstrap) as conn:
                conn.s = context.wrap_socket(conn.s, server_hostname="localhost")
                return mktopic(conn, "orders")

        assert creation_error() == TOPIC_REFUSED
        assert "has not authenticated. Give it a certificate that names a user." in broker.wait_for_line(FAILED)

        context.load_cert_chain(authority.issue(subject=f"/CN={ROOT_USER}").both)
        assert creation_error() == 0
