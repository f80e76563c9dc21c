"""A relay in front of one Kafka broker, in which a test holds, changes or drops responses."""

import socket
import struct
from collections.abc import Callable, Iterator
from typing import Any, NamedTuple

from tests.support import kwire
from tests.support.relay import Relay, port_of
from tests.support.wait import wait_until


class Request(NamedTuple):
    key: int
    version: int
    frame: bytes


def _frames(source: socket.socket) -> Iterator[bytes]:
    with source.makefile("rb") as stream:
        while len(head := stream.read(4)) == 4:
            size_bytes = int.from_bytes(head, "big")
            if len(frame := stream.read(size_bytes)) == size_bytes:
                yield frame


def _listed(address: str) -> bytes:
    return b"127.0.0.1" + struct.pack(">i", port_of(address))


class KafkaRelay(Relay):
    """Responses name the relay in place of the broker, so a client that begins here stays here."""

    def __init__(self, broker: str) -> None:
        self.broker = broker
        self.hooks: dict[int, tuple[Callable[[dict[str, Any]], object], bytes]] = {}
        self.waiting: dict[socket.socket, dict[bytes, Request]] = {}  # by the broker's socket and correlation id
        self.targets: dict[socket.socket, socket.socket] = {}  # by the client's socket
        super().__init__([broker], self._replies, self._requests)

    def on(self, api: str, hook: Callable[[dict[str, Any]], object], naming: str = "") -> None:
        """The hook gets each response of the API, in kwire's form, whose request contains the text `naming`.
        It may wait, change the response, or close the connection by raising OSError."""
        self.hooks[kwire.APIS[api].key] = hook, naming.encode()

    def in_flight(self, api: str) -> int:
        """The number of requests whose response has not been passed on."""
        requests = [one for waiting in self.waiting.copy().values() for one in waiting.copy().values()]
        return sum(one.key == kwire.APIS[api].key for one in requests)

    def close(self) -> None:
        """Returns when no hook runs, because a hook may use servers that end next."""
        self.hooks.clear()
        super().close()
        wait_until(lambda: not self.waiting, "the end of the relay's connections", 180)

    def _join(self, client: socket.socket, target: socket.socket) -> None:
        self.targets[client], self.waiting[target] = target, {}
        super()._join(client, target)
        del self.targets[client], self.waiting[target]

    def _requests(self, client: socket.socket) -> Iterator[bytes]:
        for frame in _frames(client):
            key, version = struct.unpack_from(">hh", frame)
            self.waiting[self.targets[client]][frame[4:8]] = Request(key, version, frame)
            yield struct.pack(">i", len(frame)) + frame

    def _replies(self, target: socket.socket) -> Iterator[bytes]:
        for frame in _frames(target):
            response = self._changed(self.waiting[target][frame[:4]], frame)
            del self.waiting[target][frame[:4]]
            yield struct.pack(">i", len(response)) + response

    def _changed(self, request: Request, frame: bytes) -> bytes:
        frame = frame.replace(_listed(self.broker), _listed(self.address))
        hook, naming = self.hooks.get(request.key, (None, b""))
        if not hook or naming not in request.frame:
            return frame

        header_bytes = 5 if request.version >= kwire.APIS[request.key].flex else 4
        body = kwire.decode(request.key, request.version, frame[header_bytes:])
        hook(body)
        return frame[:header_bytes] + bytes(kwire.encode(request.key, request.version, body, req=False))
