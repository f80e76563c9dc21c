"""The two servers. A side performs a call, and returns when its effect is complete."""

import contextlib
import itertools
import os
import random
from collections.abc import Iterator
from typing import Any

from tests.server.iggy.differential.calls import KAFKA, LONG_AGO_US, MEMBERS, MIB, NEVER, OWN_TOKEN, ROOT, Call, Messages, Target, is_refusal
from tests.server.iggy.differential.client import Client
from tests.server.iggy.differential.translation import SECONDS, Translation
from tests.support import kwire, wire
from tests.support.apache import Apache
from tests.support.bridge import gateway
from tests.support.deployment import deployment
from tests.support.server import ROOT_PASSWORD, ROOT_USER, Server
from tests.support.wait import TimedOut, wait_until

RETENTION_CHECK_MS = 100
OWN_STREAM = Target("__differential")


class Side:
    """Besides those of Client, a call can have a command that is a method of this class."""

    def __init__(self, server: Any, is_log: bool) -> None:
        self.server = server
        self.known = Translation(server.iggy_address, is_log)
        self.clients: dict[str, Client] = {}
        self.numbers = itertools.count()
        self._connect()

    def _connect(self) -> None:
        self.root = self.clients[ROOT] = Client(self.known)
        self.known.root = self.root.connection
        self.root.connection.login(ROOT_USER, ROOT_PASSWORD)
        if OWN_TOKEN not in self.known.tokens:
            self.root.create_token(OWN_TOKEN, NEVER)

    def _client(self, connection: str) -> Client:
        if connection not in self.clients:
            self.clients[connection] = Client(self.known)
            if connection in MEMBERS:
                self.clients[connection].login_with_token(OWN_TOKEN, ROOT_USER)
        return self.clients[connection]

    def _own_topic(self, options: tuple[Any, ...] = ()) -> Target:
        if not self.root.get_stream(OWN_STREAM):
            self.root.create_stream(OWN_STREAM)

        target = Target(OWN_STREAM.stream, f"topic-{next(self.numbers)}", 0)
        self.root.create_topic(target, 1, options)
        return target

    def close(self) -> None:
        while self.clients:
            self.clients.popitem()[1].connection.close()

    def perform(self, call: Call) -> Any:
        try:
            if hasattr(Client, call.command):
                return getattr(self._client(call.connection), call.command)(*call.arguments)
            return getattr(self, call.command)(*call.arguments)
        except wire.Refusal as refusal:
            return f"{'eviction' if refusal.how == 'eviction' else 'error'} {refusal.code}"
        except TimedOut:
            return "no effect"
        except (wire.Silence, ConnectionError) as failure:
            if call.connection == ROOT:
                raise
            self.disconnect(call.connection)
            return "silence" if isinstance(failure, wire.Silence) else "closed"

    def kafka_address(self, target: Target) -> str:
        return self.server.bootstrap

    # ---- commands ----

    def disconnect(self, connection: str) -> None:
        if connection in self.clients:
            self.clients.pop(connection).connection.close()

    def discard(self, kind: str, name: Any) -> None:
        """Deletes a stream, topic, user or token that perhaps only one server has."""
        with contextlib.suppress(wire.Refusal):
            getattr(self.root, f"delete_{kind}")(name)

    def lose_member(self, connection: str, target: Target, group: str) -> None:
        """Closes the connection of a member, and waits until the group is without it."""
        before = self.root.get_group(target, group)["members"]
        self.disconnect(connection)
        wait_until(lambda: self.root.get_group(target, group)["members"] < before, seconds=SECONDS)

    def restart(self) -> None:
        self.close()
        status = self.server.stop()
        assert not status, f"the server has ended with {status}"
        self.server.start()
        self._connect()

    def apply_retention(self) -> None:
        """Returns after a whole check of the retention, which lies between the expiry of two topics."""
        for _ in range(2):
            target = self._own_topic((("segment_size", MIB), ("messages_required_to_save", "1"), ("message_expiry", 1000)))
            for size in (MIB, 1):
                self.root.send(target, Messages(size=size))
            wait_until(lambda target=target: not self.root.has_first_message(target), seconds=SECONDS)
            self.root.delete_topic(target)

    def produce(self, target: Target, seed: int, count: int, codec: str) -> Any:
        """One batch of a Kafka client. Its timestamps are in no order."""
        dice = random.Random(seed)
        keys, headers = [None, b"", b"k", b"k" * 300], [[], [(b"b", b"1"), (b"a", b"2")], [(b"a", None)]]
        records = [(dice.choice(keys), dice.choice([None, b"", dice.randbytes(10) * 5]), dice.choice(headers)) for _ in range(count)]
        first_ms = LONG_AGO_US // 1000 + dice.randrange(10**7)
        batch = kwire.batch(records, ts=first_ms, deltas=[0] + [dice.randrange(10**6) for _ in records[1:]], codec=codec)

        with kwire.Conn(self.kafka_address(target)) as connection:
            found = kwire.perr(kwire.produce(connection, [(target.topic, target.partition, batch)], timeout=SECONDS * 1000))
        if found["err"]:
            return f"error {found['err']}"
        return {"partition": target.partition, "offset": self.known.note_write(target, found["base"], count)}


class ApacheSide(Side):
    """Kafka's records reach this server through a gateway, which starts when a call needs it."""

    # Apache's server confirms these commands before its partitions have changed.
    DEFERRED = {"create_topic", "delete_topic", "delete_stream", "create_partitions", "delete_partitions", "purge_topic", "purge_stream"}
    DEFERRED |= {"discard", "delete_segments", "delete_group", "restart"}

    def __init__(self, server: Apache, program: str | None) -> None:
        super().__init__(server, is_log=False)
        self.program = program
        self.gateway: Server | None = None
        self.changed: set[tuple[str, str | None]] = set()  # streams and topics, since the gateway's start
        self.marker: Target | None = None

    def _stop_gateway(self) -> None:
        if self.gateway:
            self.gateway.__exit__(None)
        self.gateway = None

    def _settle(self) -> None:
        """One task applies all deferred changes, and purges last. The second purge needs a whole pass of it."""
        self.marker = self.marker or self._own_topic()
        for _ in range(2):
            self.root.send(self.marker, Messages())
            self.root.purge_topic(self.marker)
            wait_until(lambda: not self.root.has_first_message(self.marker), "a purge", SECONDS)

    def close(self) -> None:
        self._stop_gateway()
        super().close()

    def kafka_address(self, target: Target) -> str:
        if self.changed & {target.names, (KAFKA, None)}:
            self._stop_gateway()  # it would need time to notice the change

        if not self.gateway:
            login = {"IGGY_USERNAME": ROOT_USER, "IGGY_PASSWORD": ROOT_PASSWORD}
            self.gateway = gateway(self.known.address, program=self.program, THREADS=1, **login).start()
            self.changed.clear()
        return self.gateway.bootstrap

    def perform(self, call: Call) -> Any:
        result = super().perform(call)

        # A group's commit can complete the move of a partition to another member.
        is_deferred = call.command in self.DEFERRED
        if (is_deferred or (call.consumer and call.consumer.is_group)) and not is_refusal(result):
            self._settle()
        if is_deferred and call.target and not is_refusal(result):
            self.changed.add(call.target.names)
        return result


@contextlib.contextmanager
def apache_side(folder: str, program: str | None) -> Iterator[Side]:
    """program: ours, for the gateway. None: that of the test."""
    os.makedirs(folder)
    with Apache(folder, cleaner=f"{RETENTION_CHECK_MS} ms") as server, contextlib.closing(ApacheSide(server, program)) as side:
        yield side


@contextlib.contextmanager
def log_side(folder: str, program: str | None) -> Iterator[Side]:
    os.makedirs(folder)
    log = deployment("embedded", folder, iggy=True, program=program, RETENTION_CHECK_MS=RETENTION_CHECK_MS)
    with log as server, contextlib.closing(Side(server, is_log=True)) as side:
        yield side
