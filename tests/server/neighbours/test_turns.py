"""Much work for one client takes turns with that of others (B-74, B-75)."""

import contextlib
import socket
import ssl
import subprocess
import threading

import pytest

from tests.bridge.kinds import APACHE
from tests.server.hostile.conftest import sockets
from tests.server.neighbours.arrivals import arrival, note_arrivals
from tests.support.asks import connect, done, write
from tests.support.authority import files_of
from tests.support.builds import binary
from tests.support.faults import Faults, Link
from tests.support.kwire import batch, fetch_body, mktopic, perr, pparts
from tests.support.server import environment
from tests.support.wait import wait_until
from tests.support.wire import HEADER, ident, maybe_partition, to_partition

pytestmark = pytest.mark.spread

WIDE = 999  # partitions; a session with Iggy has at most 128 requests in flight


def client_hello():
    sent = ssl.MemoryBIO()
    client = ssl.create_default_context().wrap_bio(ssl.MemoryBIO(), sent, server_hostname="localhost")
    with pytest.raises(ssl.SSLWantReadError):
        client.do_handshake()
    return sent.read()


def test_a_connected_client_does_not_wait_for_a_crowd_of_tls_handshakes(deploy, authority):
    listeners = "PLAINTEXT://127.0.0.1:0,SSL://127.0.0.1:0"
    server = deploy("embedded", THREADS=1, LISTENERS=listeners, **files_of(authority.issue()))
    host, port = server.listeners()["SSL"].rsplit(":", 1)

    with connect(server) as conn, contextlib.ExitStack() as stack:
        hello = client_hello()
        crowd = [stack.enter_context(socket.create_connection((host, int(port)), 60)) for _ in range(200)]
        note_arrivals(conn.s, *crowd)
        wait_until(lambda: sockets(server) > len(crowd), "the crowd is accepted")
        done(conn.rq("ApiVersions", 0, {}))

        server.pause()
        for one in crowd:
            one.sendall(hello)
        conn.send("ApiVersions", 0, {})
        server.resume()

        answered = arrival(conn.s)
        assert sum(arrival(one) < answered for one in crowd) < 50


def send_produce(conn, partitions):
    parts = [{"p": partition, "rec": batch([(None, b"x")])} for partition in partitions]
    conn.send("Produce", 7, {"acks": 1, "timeout": 60_000, "topics": [{"name": "t", "parts": parts}]})


def send_fetch(conn, partitions):
    conn.send("Fetch", 11, fetch_body(11, [("t", partition, 0) for partition in partitions], max=1 << 20))


class Recorder(Faults):
    """Notes each request. It forwards nothing from the first one with `held_at` on, until `may_pass` is set."""

    def __init__(self, upstream):
        super().__init__(upstream)
        self.bodies, self.held_at, self.may_pass = [], None, threading.Event()

    def _link(self, number, client, server):
        return RecordedLink(self, number, client, server)


class RecordedLink(Link):
    def on_request(self, frame, plan, draws):
        recorder = self.faults
        recorder.bodies.append(bytes(frame[HEADER:]))
        if recorder.held_at and recorder.held_at in frame:
            assert recorder.may_pass.wait(60)
        return super().on_request(frame, plan, draws)


@pytest.mark.parametrize("kind", ["0.11", APACHE[0]])
@pytest.mark.parametrize(("send", "place_of"), [(send_produce, to_partition), (send_fetch, maybe_partition)], ids=["writes", "polls"])
@pytest.mark.protocol_0_11("polls")  # with 0.12, one request has all partitions of a topic
def test_a_request_for_one_partition_overtakes_one_for_hundreds_in_a_session_with_iggy(kind, send, place_of, deploy):
    bridge = deploy(kind, THREADS=1, between=Recorder)
    recorder = bridge.proxy

    # Both use one topic, so that their polls share a session too.
    with connect(bridge) as wide, connect(bridge) as narrow, connect(bridge) as witness:
        assert mktopic(wide, "t", WIDE + 1) == 0
        send_produce(wide, range(WIDE + 1))
        assert not any(part["err"] for part in pparts(wide.recv()).values())

        recorder.bodies.clear()
        recorder.held_at = ident("t") + place_of(0)
        send(wide, range(WIDE))
        wait_until(lambda: any(recorder.held_at in body for body in recorder.bodies))
        send(narrow, [WIDE])
        done(witness.rq("ApiVersions", 0, {}))
        recorder.may_pass.set()

        done(perr(narrow.recv()))
        assert [part["err"] for part in pparts(wide.recv()).values()] == [0] * WIDE
        places = [ident("t") + place_of(WIDE) in body for body in recorder.bodies]
        assert len(places) > WIDE and places.index(True) < WIDE - 100


def test_a_backup_syncs_its_copy_as_it_goes(deploy, preload, tmp_path):
    server = deploy("embedded", FSYNC="never")
    with connect(server) as conn:
        assert mktopic(conn, "t", 10) == 0
        for number in range(40):
            write(conn, "t", [b"x" * 1_000_000], number % 10)

    wrapper = preload("storage/durability/counted_calls", CALLS=tmp_path)
    subprocess.run([*wrapper, binary(), "backup", tmp_path / "copy"], env=environment({"DATA_DIR": server.data}), check=True)
    assert len((tmp_path / "segment-sync").read_text().split()) >= 4
