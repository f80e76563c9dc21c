"""Our Iggy port accepts what Apache's server accepts. That server is the control."""

import contextlib
import struct

import pytest

from tests.support.kwire import Conn, mktopic
from tests.support.permissions import Root
from tests.support.wire import ident, name

pytestmark = pytest.mark.build("asan")

CREATE_TOPIC, DELETE_TOPIC, GET_TOPIC = 132, 134, 300


@pytest.fixture(params=["0.11", pytest.param("apache", marks=pytest.mark.apache)])
def bridge(request, deploy):
    return deploy(request.param)


@pytest.fixture
def client(bridge):
    with contextlib.closing(Root(bridge.server.iggy_address).client) as made:
        yield made


@pytest.mark.protocol_0_11
def test_bytes_after_a_body_are_ignored(bridge, client):
    """Iggy's Node SDK appends a number of partitions."""
    with Conn(bridge.bootstrap) as conn:
        assert mktopic(conn, "orders") == 0

    client.call(DELETE_TOPIC, ident("kafka") + ident("orders") + struct.pack("<I", 1))
    assert not client.read(GET_TOPIC, ident("kafka") + ident("orders"))


@pytest.mark.protocol_0_11
def test_the_segment_size_0_is_the_default(client):
    option = b"\2" + struct.pack("<I", 12) + b"segment_size" + b"\x0c" + struct.pack("<IQ", 8, 0)
    client.call(CREATE_TOPIC, ident("kafka") + struct.pack("<I", 1) + name("orders") + option)
    assert client.read(GET_TOPIC, ident("kafka") + ident("orders"))
