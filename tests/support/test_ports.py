"""The ports of a Server are its own, also while it is down."""

import socket

import pytest

from tests.support.deployment import deployment

pytestmark = pytest.mark.build("asan")


@pytest.mark.parametrize("end", ["stop", "kill"])
def test_no_other_socket_gets_a_port_of_a_server_that_is_down(end):
    with deployment("embedded", iggy=True) as server:
        ports = server.port, server.iggy_port
        getattr(server, end)()

        for port in ports:
            with socket.socket() as other, pytest.raises(OSError, match="in use"):
                other.bind((server.ip, port))
            with pytest.raises(ConnectionRefusedError):
                socket.create_connection((server.ip, port))

        server.start()
        assert (server.port, server.iggy_port) == ports
