"""What Iggy itself says about its replicas and its leader, asked in one session that lasts as long as the run.

Iggy syncs all partitions soon after a session ends. A check that logged in for each question would so save the
records that a kill should find in memory.
"""

import contextlib
import itertools
import threading
import time
from typing import NamedTuple, Self

from tests.support import wire
from tests.support.apache import TRANSIENT, Apache

PAUSE_SECONDS, REPLY_SECONDS = 0.5, 3


class Report(NamedTuple):
    asked: float  # monotonic
    leader: int | None  # of the metadata
    lagging: list[tuple[str, int, set[int]]]  # topic, partition, and the members that are not in sync


class Replicas:
    """topics: (stream, topic) of each. `report` is the latest answer of any node."""

    def __init__(self, server: Apache, topics: list[tuple[str, str]]) -> None:
        self.server, self.topics = server, topics
        self.report, self.logins = Report(0, None, []), 0
        self.session: wire.Session | None = None
        self.closing, self.thread = threading.Event(), threading.Thread(target=self._watch)

    def __enter__(self) -> Self:
        self.thread.start()
        return self

    def __exit__(self, *_: object) -> None:
        self.closing.set()
        self.thread.join()

    def _ask(self, iggy: wire.Session) -> Report:
        asked, lagging = time.monotonic(), []
        for stream, topic in self.topics:
            parts = enumerate(iggy.in_sync(stream, topic))
            lagging += [(topic, number, members - in_sync) for number, (members, in_sync) in parts if members - in_sync]
        return Report(asked, next((one.replica for one in iggy.nodes() if one.is_leader), None), lagging)

    def _follow(self, address: str) -> None:
        try:
            with wire.Session(address, REPLY_SECONDS, self.server.ca, like=self.session) as iggy:
                self.logins += self.session is None
                self.session = iggy
                while not self.closing.wait(PAUSE_SECONDS):
                    self.report = self._ask(iggy)
        except wire.Refusal as refused:
            if refused.code not in TRANSIENT:
                self.session = None  # it has expired in an outage

    def _watch(self) -> None:
        for address in itertools.cycle(self.server.addresses):
            if self.closing.wait(PAUSE_SECONDS):
                return
            with contextlib.suppress(OSError, wire.Silence):
                self._follow(address)

    def are_in_sync(self, since: float) -> bool:
        report = self.report
        return report.asked > since and report.leader is not None and not report.lagging
