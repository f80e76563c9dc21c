"""A relay in front of one Kafka broker, in which a test holds, changes or drops responses."""

import socket
import struct
from collections.abc import Callable, Iterator
from typing import Any, NamedTuple

from tests.support import kwire
from tests.support.relay import Relay, delayed, port_of
from tests.support.wait import wait_until


class Request(NamedTuple):
    key: int
    version: int
    frame: bytes

    @property
    def tags_bytes(self) -> int:
        """The size of the empty list of tagged fields, in the headers of the request and of its response."""
        return int(self.version >= kwire.APIS[self.key].flex)

    def body(self) -> dict[str, Any]:
        client_id_bytes = max(struct.unpack_from(">h", self.frame, 8)[0], 0)
        return kwire.decode(self.key, self.version, self.frame[10 + client_id_bytes + self.tags_bytes :], req=True)

    def response_body(self, frame: bytes) -> dict[str, Any]:
        return kwire.decode(self.key, self.version, frame[4 + self.tags_bytes :])


def _frames(source: socket.socket) -> Iterator[bytes]:
    with source.makefile("rb") as stream:
        while len(head := stream.read(4)) == 4:
            size_bytes = int.from_bytes(head, "big")
            if len(frame := stream.read(size_bytes)) == size_bytes:
                yield frame


def _listed(address: str) -> bytes:
    return b"127.0.0.1" + struct.pack(">i", port_of(address))


class KafkaRelay(Relay):
    """Responses name the relay in place of the broker, so a client that begins here stays here.
    seconds: the round trip. relays: those of one cluster by their brokers, to which this one adds itself."""

    def __init__(self, broker: str, seconds: float = 0, relays: dict[str, KafkaRelay] | None = None) -> None:
        self.broker, self.seconds = broker, seconds
        self.relays = {} if relays is None else relays
        self.hooks: dict[int, tuple[Callable[[dict[str, Any]], object], bytes]] = {}
        self.waiting: dict[socket.socket, dict[bytes, Request]] = {}  # by the broker's socket and correlation id
        self.targets: dict[socket.socket, socket.socket] = {}  # by the client's socket
        super().__init__([broker], self._replies, self._requests)
        self.relays[broker] = self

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

    def _arrivals(self, source: socket.socket) -> Iterator[bytes]:
        return delayed(source, self.seconds / 2, split=_frames) if self.seconds else _frames(source)

    def _requests(self, client: socket.socket) -> Iterator[bytes]:
        for frame in self._arrivals(client):
            key, version = struct.unpack_from(">hh", frame)
            self.waiting[self.targets[client]][frame[4:8]] = Request(key, version, frame)
            yield struct.pack(">i", len(frame)) + frame

    def _replies(self, target: socket.socket) -> Iterator[bytes]:
        for frame in self._arrivals(target):
            response = self._changed(self.waiting[target][frame[:4]], frame)
            del self.waiting[target][frame[:4]]
            yield struct.pack(">i", len(response)) + response

    def _changed(self, request: Request, frame: bytes) -> bytes:
        for broker, relay in self.relays.copy().items():
            frame = frame.replace(_listed(broker), _listed(relay.address))

        hook, naming = self.hooks.get(request.key, (None, b""))
        if not hook or naming not in request.frame:
            return frame

        body = request.response_body(frame)
        hook(body)
        return frame[: 4 + request.tags_bytes] + bytes(kwire.encode(request.key, request.version, body, req=False))
