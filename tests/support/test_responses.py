"""A response that is missing or malformed fails the request, unless the caller has asked for that."""

import socket
import struct

import pytest

from tests.support.kwire import CLOSED, SILENT, Closed, Conn, NoResponse, Probe, mktopic

pytestmark = pytest.mark.build(None)

HEARTBEAT = "Heartbeat", 0
GOOD = struct.pack(">iih", 6, 1, 0)
MALFORMED = {
    "correlation id": struct.pack(">iih", 6, 2, 0),
    "too many": struct.pack(">iihb", 7, 1, 0, 0),
    "frame length": struct.pack(">i", -1),
}


@pytest.fixture
def ends(request):
    """A client, which is a Conn unless the test names a class, and the server's socket."""
    kind = getattr(request, "param", Conn)
    with socket.create_server(("127.0.0.1", 0)) as listener:
        with kind(f"127.0.0.1:{listener.getsockname()[1]}") as conn, listener.accept()[0] as server:
            yield conn, server


def test_a_response_is_returned_and_may_take_a_minute(ends):
    conn, server = ends
    server.sendall(GOOD)
    assert conn.rq(*HEARTBEAT) == {"err": 0} and conn.limit == 60


@pytest.mark.parametrize("method", [Conn.rq, Conn.rq_or_closed])
def test_silence_raises(ends, method):
    with pytest.raises(NoResponse, match=f"Heartbeat v0 .*{SILENT}"):
        method(ends[0], *HEARTBEAT, t=0.01)


@pytest.mark.parametrize("flaw", MALFORMED)
def test_a_malformed_response_raises(ends, flaw):
    conn, server = ends
    server.sendall(MALFORMED[flaw])
    with pytest.raises(NoResponse, match=flaw):
        conn.rq_or_closed(*HEARTBEAT)


def test_a_close_raises_unless_the_caller_accepts_it(ends):
    conn, server = ends
    server.close()
    with pytest.raises(Closed):
        mktopic(conn, "t")
    assert conn.rq_or_closed(*HEARTBEAT) == CLOSED


@pytest.mark.parametrize("ends", [Probe], indirect=True)
def test_a_probe_returns_silence_and_a_close(ends):
    probe, server = ends
    assert probe.rq(*HEARTBEAT, t=0.01) == SILENT
    server.close()
    assert probe.rq(*HEARTBEAT) == CLOSED
