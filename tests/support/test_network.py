"""The test hosts and their faults."""

import os
import re
import select
import socket
import subprocess
import sys

import pytest

from tests import ROOT
from tests.support.namespaces import CURRENT
from tests.support.network import Network, on
from tests.support.wait import wait_until

pytestmark = [pytest.mark.root, pytest.mark.build(None)]

KILLED_TEST = """
import subprocess, sys
from tests.support.network import Network, on
with Network() as network, on(network.host("server")):
    print(subprocess.Popen(["sleep", "600"]).pid, flush=True)
    sys.stdin.read()
"""


@pytest.fixture
def ends(network):
    """Both ends of a connection from the clients to the host `server`."""
    with on(network.host("server")):
        listener = socket.create_server((network.host("server").ip, 0))
    with listener, socket.create_connection(listener.getsockname(), 60) as near, listener.accept()[0] as far:
        far.settimeout(60)
        yield near, far


def test_a_partition_in_one_direction_is_silent_and_the_bytes_arrive_afterwards(network, ends):
    (near, far), server = ends, network.host("server")
    network.drop(network.clients, server)
    near.sendall(b"late")
    far.sendall(b"passes")

    assert near.recv(9) == b"passes"
    wait_until(lambda: network.clients.retransmits([server]), "a retransmission")
    assert not select.select(ends, [], [], 0)[0]

    network.heal()
    assert far.recv(9) == b"late"


@pytest.mark.parametrize(("first", "arrives"), [(b"kept", b"late"), (b"lost", b"")])
def test_a_host_discards_the_data_of_a_closed_connection_only_if_that_was_selected(network, ends, first, arrives):
    (near, far), server = ends, network.host("server")
    network.clients.discard_after_close("-m string --algo kmp --string lost")
    near.sendall(first)
    assert far.recv(9) == first

    network.drop(network.clients, server)
    near.sendall(b"late")
    near.close()
    network.heal()

    def is_discarded():
        return re.search(r"^\[[1-9].* DROP$", network.clients.run(["iptables-save", "--counters"]), re.M)

    wait_until(lambda: select.select([far], [], [], 0)[0] or is_discarded(), "a retransmission")
    assert (far.recv(9) if select.select([far], [], [], 0)[0] else b"") == arrives


def test_a_new_connection_passes_while_the_old_ones_are_dropped(network, ends):
    near, server = ends[0], network.host("server")
    network.drop_connections(network.clients, server)
    near.sendall(b"late")

    wait_until(lambda: network.clients.retransmits([server]), "a retransmission")
    socket.create_connection(near.getpeername(), 60).close()


def test_a_connection_survives_packet_loss(network, ends):
    (near, far), server = ends, network.host("server")
    network.lose(network.clients, server, 0.05)

    wait_until(lambda: near.send(b"x") and far.recv(1) and network.dropped(server), "a lost packet")


def test_a_refused_connection_is_reset(network, ends):
    network.refuse(network.clients, network.host("server"))
    ends[0].sendall(b"x")

    with pytest.raises(ConnectionResetError):
        ends[0].recv(1)


def test_a_host_has_no_route_out_and_the_test_returns_from_it():
    before = os.readlink(CURRENT)
    with Network():
        routes = subprocess.check_output(["ip", "route"], text=True).splitlines()

    assert [route.split()[0] for route in routes] == ["10.77.0.0/24"]
    assert os.readlink(CURRENT) == before


def test_the_processes_of_a_killed_test_end():
    pipes = {"stdin": subprocess.PIPE, "stdout": subprocess.PIPE}
    with subprocess.Popen([sys.executable, "-c", KILLED_TEST], cwd=ROOT, **pipes) as test:
        pid = int(test.stdout.readline())
        test.kill()

    wait_until(lambda: not os.path.exists(f"/proc/{pid}/ns/net"), "the end of the process")
