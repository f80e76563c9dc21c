"""TCP relays on 127.0.0.1: the link of one gateway to all Iggy nodes, and a load balancer."""

import contextlib
import functools
import itertools
import queue
import socket
import struct
import threading
import time
from collections.abc import Callable, Iterator

from tests.support.faults import HEADER


def port_of(address):
    return int(address.rpartition(":")[2])


def _shut(*sockets, how=socket.SHUT_RDWR):
    for one in sockets:
        with contextlib.suppress(OSError):
            one.shutdown(how)


def _pieces(source):
    return iter(lambda: source.recv(1 << 18), b"")


def _frames(source):
    with source.makefile("rb") as stream:
        while len(head := stream.read(HEADER)) == HEADER:
            yield head + stream.read(struct.unpack_from("<I", head, 48)[0] - HEADER)


def naming_nodes(name: str) -> Callable[[socket.socket], Iterator[bytes]]:
    """For the replies of a Relay: Iggy's list of nodes has this host name instead of 127.0.0.1."""
    assert len(name) == len("127.0.0.1")
    return lambda source: (frame.replace(b"127.0.0.1", name.encode()) for frame in _frames(source))


def delayed(
    source: socket.socket,
    seconds: float,
    extra: Callable[[], float] = lambda: 0,
    split: Callable[[socket.socket], Iterator[bytes]] = _pieces,
) -> Iterator[bytes]:
    """For Relay: yields each piece so long after its arrival, so the delays of several pieces overlap.
    extra: returns further seconds for a piece that arrives now. split: reads the pieces."""
    arrivals: queue.SimpleQueue[tuple[float, bytes] | None] = queue.SimpleQueue()

    def receive() -> None:
        with contextlib.suppress(OSError):
            for piece in split(source):
                arrivals.put((time.monotonic() + extra(), piece))
        arrivals.put(None)

    threading.Thread(target=receive, daemon=True).start()
    while arrival := arrivals.get():
        time.sleep(max(0, arrival[0] + seconds - time.monotonic()))
        yield arrival[1]


class Relay:
    """Listens on `address` at once. Each connection goes to the next of the targets that accepts it.
    replies: yields the bytes for the client from the target's socket. requests: the other direction.
    address: where it listens, instead of a free port."""

    # How the client's socket is shut down after the last reply. With both directions, the client's next request
    # causes a reset, which destroys the replies that it has not read.
    client_shutdown = socket.SHUT_RDWR

    def __init__(self, targets, replies=_pieces, requests=_pieces, address="127.0.0.1:0"):
        self.ports, self.replies, self.requests = [port_of(target) for target in targets], replies, requests
        ip = address.rpartition(":")[0]
        self.listener = socket.create_server((ip, port_of(address)), backlog=256)
        self.address = f"{ip}:{self.listener.getsockname()[1]}"
        self.sockets, self.refuses = set(), False
        self.flows = threading.Event()
        self.flows.set()
        threading.Thread(target=self._accept, daemon=True).start()

    def _accept(self):
        with self.listener, contextlib.suppress(OSError):
            for turn in itertools.cycle(range(len(self.ports))):
                client, _ = self.listener.accept()
                threading.Thread(target=self._serve, args=(client, turn), daemon=True).start()

    def _serve(self, client, turn):
        with client:
            for port in self.ports[turn:] + self.ports[:turn]:
                with socket.socket() as target:
                    if target.connect_ex(("127.0.0.1", port)) == 0:
                        self._join(client, target)
                        return

    def _streams(self, client, target):
        """The requests and the replies of one connection."""
        return self.requests(client), self.replies(target)

    def _join(self, client, target):
        self.sockets.update((client, target))
        if not self.refuses:
            requests, replies = self._streams(client, target)
            back = threading.Thread(target=self._pump, args=(replies, client, self.client_shutdown), daemon=True)
            back.start()
            self._pump(requests, target)
            back.join()
            _shut(client)
        self.sockets.difference_update((client, target))

    def _pump(self, pieces, sink, how=socket.SHUT_RDWR):
        with contextlib.suppress(OSError):
            sink.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
            for piece in pieces:
                self.flows.wait()
                sink.sendall(piece)
        self.flows.wait()
        _shut(sink, how=how)

    def cut(self, silent=True):
        """silent: bytes are held, and arrive after mend(). Otherwise old and new connections are closed."""
        if silent:
            self.flows.clear()
        else:
            self.refuses = True
            _shut(*self.sockets.copy())

    def mend(self):
        self.refuses = False
        self.flows.set()

    def close(self):
        _shut(self.listener)
        self.cut(silent=False)
        self.flows.set()


class Distance(Relay):
    """A relay with this round trip. Responses take `extra_seconds` longer, which a test can change."""

    def __init__(self, target: str, seconds: float) -> None:
        one_way = functools.partial(delayed, seconds=seconds / 2)
        self.extra_seconds = 0.0
        super().__init__([target], functools.partial(one_way, extra=lambda: self.extra_seconds), one_way)


class Link:
    """A relay for each Iggy node. Replies that list the nodes name the relays, so no connection of the
    gateway goes around them."""

    def __init__(self, nodes):
        self.marker = None  # bytes: a silent cut begins just before the request that has them, and resets this
        self.relays = {node: Relay([node], self._replies, self._requests) for node in nodes}
        self.addresses = [relay.address for relay in self.relays.values()]

    def _replies(self, source):
        def listed(address):
            return struct.pack("<I9sH", 9, b"127.0.0.1", port_of(address))

        for frame in _frames(source):
            for node, relay in self.relays.items():
                frame = frame.replace(listed(node), listed(relay.address))
            yield frame

    def _requests(self, source):
        for frame in _frames(source):
            if (marker := self.marker) and marker in frame:
                self.cut()
                self.marker = None
            yield frame

    def cut(self, silent=True):
        for relay in self.relays.values():
            relay.cut(silent)

    def mend(self):
        for relay in self.relays.values():
            relay.mend()

    def close(self):
        for relay in self.relays.values():
            relay.close()
