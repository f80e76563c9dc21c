"""A gateway that finds Iggy by a name, while the resolver is slow or fails, or the name moves (G-60)."""

import contextlib
import socket

import pytest

from tests.support.asks import LATEST, connect
from tests.support.authority import Authority, files_of
from tests.support.bridge import gateway, iggy_server
from tests.support.kwire import batch, list_offset, mktopic, perr, produce
from tests.support.relay import Relay, naming_nodes, port_of
from tests.support.server import ROOT_PASSWORD
from tests.support.standin import Standin
from tests.support.wait import wait_until

pytestmark = pytest.mark.build("asan")

NAME = "iggy.test"  # as long as 127.0.0.1, which it replaces in a list of nodes
THREADS = PARTITIONS = 3

# A server's port is reserved only on 127.0.0.1, so no other test may bind a socket to these addresses.
OLD_IP, NEW_IP, SILENT_IP = "127.0.60.2", "127.0.60.3", "127.0.60.4"


class Resolver:
    def __init__(self, folder, preload):
        self.file, self.counter = folder / "answer", folder / "lookups"
        self.wrapper = preload("support/other_host", HOST_ANSWER=self.file, HOST_LOOKUPS=self.counter)

    def answer(self, text):
        self.file.with_suffix(".new").write_text(text)
        self.file.with_suffix(".new").replace(self.file)

    def lookups(self):
        return self.counter.stat().st_size

    def gateway(self, answer, port, **settings):
        self.answer(answer)
        return gateway(f"{NAME}:{port}", IGGY_PASSWORD=ROOT_PASSWORD, THREADS=THREADS, **settings).spawn(self.wrapper)


@pytest.fixture
def resolver(tmp_path, preload):
    return Resolver(tmp_path, preload)


@pytest.fixture(scope="module")
def server(tmp_path_factory):
    with iggy_server("0.12", tmp_path_factory.mktemp("server"), FSYNC="never") as running:
        yield running


def expect_service(one):
    """With as many connections as threads, each of which needs its own sessions."""
    one.wait_for_line("listening for Kafka clients")
    conns = [connect(one) for _ in range(THREADS)]
    wait_until(lambda: mktopic(conns[0], "t", PARTITIONS) in (0, 36))

    def serves(conn, partition):
        written = perr(produce(conn, [("t", partition, batch([(None, b"v")]))]))
        return written["err"] == list_offset(conn, "t", partition, LATEST)["err"] == 0

    wait_until(lambda: all(map(serves, conns, range(PARTITIONS), strict=True)), one.log)


def relay_at(ip, target, *replies):
    """On the target's port."""
    return contextlib.closing(Relay([target], *replies, address=f"{ip}:{port_of(target)}"))


def test_a_lookup_that_outlasts_its_attempt_counts(server, resolver):
    with resolver.gateway("hang", server.iggy_port) as one:
        one.wait_for_line("the DNS lookup has timed out")
        resolver.answer("127.0.0.1")
        expect_service(one)
        assert resolver.lookups() == 1


def test_a_start_names_a_failed_lookup_and_repeats_it(server, resolver):
    with resolver.gateway("fail", server.iggy_port) as one:
        one.wait_for_line("the DNS lookup has failed")
        resolver.answer("127.0.0.1")
        expect_service(one)


@pytest.mark.parametrize("outage", ["fail", "hang"])
def test_new_and_lost_sessions_need_no_resolver(server, resolver, outage):
    with relay_at(OLD_IP, server.iggy_address) as relay, resolver.gateway(OLD_IP, server.iggy_port) as one:
        one.wait_for_line("listening for Kafka clients")
        resolver.answer(outage)
        expect_service(one)

        relay.cut(silent=False)
        relay.mend()
        expect_service(one)

        resolver.answer("fail")
        one.wait_for_line("the previous addresses stay in use")


def test_a_silent_address_is_not_tried_again_while_another_one_works(server, resolver):
    address = (SILENT_IP, server.iggy_port)

    # With a full queue, the kernel ignores further connections.
    with socket.create_server(address, backlog=0) as silent, socket.create_connection(address), resolver.gateway(f"{SILENT_IP} 127.0.0.1", server.iggy_port) as one:
        one.wait_for_line("listening for Kafka clients")
        silent.accept()[0].close()
        expect_service(one)

        silent.setblocking(False)
        with pytest.raises(BlockingIOError):
            silent.accept()


def expect_move(resolver, nodes, *replies, **settings):
    with contextlib.ExitStack() as stack:
        old = [stack.enter_context(relay_at(OLD_IP, node, *replies)) for node in nodes]
        for node in nodes:
            stack.enter_context(relay_at(NEW_IP, node, *replies))
        one = stack.enter_context(resolver.gateway(OLD_IP, port_of(nodes[0]), **settings))
        expect_service(one)
        wait_until(lambda: all(relay.sockets for relay in old), "a connection to each node")

        resolver.answer(NEW_IP)
        for relay in old:
            relay.cut(silent=False)  # it still accepts connections, like a proxy without a server
        expect_service(one)


def test_a_moved_name_is_followed_and_tls_checks_the_name(resolver, tmp_path):
    authority = Authority(tmp_path, "ca")
    with iggy_server("0.12", tmp_path, FSYNC="never", IGGY_LISTEN_TLS="true", **files_of(authority.issue(f"DNS:{NAME}"))) as server:
        expect_move(resolver, [server.iggy_address], IGGY_TLS_ENABLED="true", IGGY_TLS_CA_FILE=authority.ca)


def test_the_moved_names_of_a_cluster_are_followed(server, resolver):
    with Standin(server.iggy_address) as cluster:
        expect_move(resolver, cluster.addresses, naming_nodes(NAME))
