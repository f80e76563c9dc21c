"""Asks for ends and commits throughout a history, and counts Iggy's replays (README.md)."""

import collections
import contextlib
import itertools
import struct
import threading
import time
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from typing import Self

from tests.bridge.routine import old_data
from tests.support import wire
from tests.support.application import PATIENCE
from tests.support.asks import LATEST
from tests.support.bridge import Bridge
from tests.support.kwire import Conn, list_offset, pparts
from tests.support.server import Server
from tests.support.standin import Standin
from tests.support.steady import Steady
from tests.support.wait import wait_until

PAUSE_SECONDS = 0.05  # between two requests of a thread
EXTRA_COMMITS = 2000  # in each partition with records. They are the slow part of a replay
RECONNECT_SECONDS = 2  # longer than a gateway's pause between two attempts
STANDIN_REPLAY_SECONDS = 2
IDLE_PARTITION = 5  # without records, so its replay ends at once


def lengthen_logs(address: str, places: list[tuple[str, int]]) -> None:
    """With the clients' writes alone, the real server replays for less than a second."""

    def commit_often(place: tuple[str, int]) -> None:
        with wire.Session(address, PATIENCE) as iggy:
            route, body = iggy.route("kafka", *place), wire.Topic(iggy, place[0]).offset_body(place[1])
            for offset in range(EXTRA_COMMITS):
                iggy.call(wire.STORE_OFFSET, body + struct.pack("<QB", offset, 1), context=route)

    with ThreadPoolExecutor(len(places)) as pool:
        list(pool.map(commit_often, places))


class Observer:
    """Each gateway, kind of request and topic has a thread, so a request that waits for a replay delays no other."""

    def __init__(self, servers: Bridge, clients: list[Steady], note: Callable[[str], None], pause_seconds: float = PAUSE_SECONDS) -> None:
        assert all(IDLE_PARTITION not in client.partitions for client in clients)
        self.servers, self.clients, self.note, self.pause_seconds = servers, clients, note, pause_seconds
        self.standin = servers.cluster if isinstance(servers.cluster, Standin) else None
        self.counts: collections.Counter[str] = collections.Counter()
        self.closing = threading.Event()

        tasks = itertools.product(servers.brokers, clients, (self._check_ends, self._check_commits))
        self.threads = [threading.Thread(target=self._repeat, args=task) for task in tasks]

    def __enter__(self) -> Self:
        for thread in self.threads:
            thread.start()
        return self

    def __exit__(self, *_: object) -> None:
        self.closing.set()
        for thread in self.threads:
            thread.join()
        self.note(f"observed: {dict(self.counts)}")

    # ---- ends and commits ----

    def _repeat(self, gateway: Server, client: Steady, check: Callable[[Conn, str, Steady], None]) -> None:
        while not self.closing.wait(self.pause_seconds):
            with contextlib.suppress(ConnectionError), Conn(gateway.bootstrap, timeout=PATIENCE) as conn:
                while not self.closing.wait(self.pause_seconds):
                    check(conn, gateway.bootstrap, client)

    def _check_ends(self, conn: Conn, source: str, client: Steady) -> None:
        question, parts = client.ledger.question(), [{"p": partition, "ts": LATEST} for partition in client.partitions]
        response = conn.rq("ListOffsets", 5, {"topics": [{"name": client.topic, "parts": parts}]})

        for (_, partition), part in pparts(response).items():
            if not part["err"]:
                question.answer_end(source, partition, part["off"])
                self.counts["ends"] += 1

    def _check_commits(self, conn: Conn, source: str, client: Steady) -> None:
        question, topics = client.ledger.question(), [{"name": client.topic, "parts": list(client.partitions)}]
        for group in question.commits:
            response = conn.rq("OffsetFetch", 7, {"group": group, "topics": topics})

            for (_, partition), part in pparts(response).items():
                if not (response["err"] or part["err"]):
                    question.answer_commit(source, group, partition, part["off"])
                    self.counts["commits"] += 1

    # ---- replays ----

    def prepare_replay(self) -> None:
        """Before Iggy ends. The stand-in stops, and returns to the old records and their commits."""
        if not self.standin:
            return

        self.standin.stop(0, failover=False)
        for client in self.clients:
            self.standin.replay(client.topic, list(client.partitions), end=old_data.RECORDS, offset=old_data.RECORDS)

    def _log_in(self) -> wire.Session | None:
        with contextlib.suppress(OSError, wire.Refusal):
            return wire.Session(self.standin.address if self.standin else self.servers.server.iggy_address, PATIENCE)
        return None

    def _hidden(self, iggy: wire.Session) -> int:
        """How many acknowledged records Iggy's counters lack."""
        count = 0
        for client in self.clients:
            ends = client.ledger.question().ends
            parts = iggy.topic("kafka", client.topic)["parts"]
            count += sum(max(0, end - parts[partition].messages) for partition, end in ends.items())
        return count

    def _is_iggy_reached(self) -> bool:
        with Conn(self.servers.brokers[0].bootstrap, timeout=PATIENCE) as conn:
            return not list_offset(conn, self.clients[0].topic, IDLE_PARTITION, LATEST)["err"]

    @contextlib.contextmanager
    def replay(self) -> Iterator[None]:
        """Iggy has just started, and all gateways run after the block. Returns when the replay has ended."""
        with wait_until(self._log_in, "a login at Iggy", PATIENCE) as iggy:
            at_first = self._hidden(iggy)
            if not self.standin:  # so the gateways are connected when the replay continues
                self.servers.server.pause()
                time.sleep(RECONNECT_SECONDS)
                self.servers.server.resume()

            began = time.monotonic()
            yield
            wait_until(self._is_iggy_reached, "a gateway that reaches Iggy", PATIENCE)
            later = self._hidden(iggy)

            if self.standin:
                time.sleep(STANDIN_REPLAY_SECONDS)
                for client in self.clients:
                    self.standin.end_replay(client.topic, list(client.partitions))
            wait_until(lambda: not self._hidden(iggy), "the end of the replay", PATIENCE, pause=0.1)

        self.counts.update({"starts of Iggy": 1, "replays": int(at_first > 0), "replays met": int(later > 0)})
        self.note(f"  a replay of {time.monotonic() - began:.1f} s hid {at_first} records, {later} when a gateway served")
