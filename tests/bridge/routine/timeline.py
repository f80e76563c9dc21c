"""The files timeline.log and harm.log, which explain a failed history (README.md)."""

import collections
from collections.abc import Iterator
from pathlib import Path

from tests.support.application import time_of_day
from tests.support.ledger import DOUBLED, REORDERED, Ledger
from tests.support.steady import Steady


def harmed(ledger: Ledger) -> Iterator[tuple[str, int, int, list[int]]]:
    """(fault, partition, value, offsets), from what clients saw. After a failure the servers may be down."""
    copies = collections.defaultdict(list)
    with ledger.lock:
        for (partition, offset), record in sorted(ledger.records.items()):
            copies[partition, record.number].append(offset)

    highest: dict[int, int] = {}
    for (partition, value), offsets in copies.items():
        highest[partition] = max(value, highest.get(partition, value))
        if len(offsets) > 1:
            yield DOUBLED, partition, value, offsets
        if value < highest[partition]:
            yield REORDERED, partition, value, offsets


class Timeline:
    def __init__(self, folder: Path) -> None:
        self.folder = folder
        self.events: list[tuple[str, dict[str, dict[int, int]]]] = []  # each with the topics' ends before it

    def _append(self, name: str, line: str) -> None:
        with (self.folder / name).open("a") as file:
            print(line, file=file)

    def note(self, text: str) -> None:
        line = f"{time_of_day()} {text}"
        print(line, flush=True)
        self._append("timeline.log", line)

    def begin(self, name: str, clients: list[Steady]) -> None:
        title = f"event {len(self.events) + 1} {name}"
        self.events.append((title, {client.topic: client.ledger.question().ends for client in clients}))
        self.note(title)

    def _event_at(self, topic: str, partition: int, offset: int) -> str:
        begun = [title for title, ends in self.events if ends[topic].get(partition, 0) <= offset]
        return begun[-1] if begun else "before the events"

    def _sightings(self, topic: str, values: set[int]) -> dict[int, list[str]]:
        """The acknowledgement and the reads of each of these values."""
        found = collections.defaultdict(list)
        for line in (self.folder / f"{topic}.events").read_text().split("\n")[:-1]:
            match line.split():
                case time, ("acked" | "read") as what, *_, offset, value if int(value) in values:
                    found[int(value)].append(f"{time} {what} at {offset}")
        return found

    def explain(self, clients: list[Steady]) -> None:
        """Writes a line for each record with a fault that its ledger does not tolerate, and notes the sums."""
        sums: collections.Counter[str] = collections.Counter()
        for client in clients:
            faults = [one for one in harmed(client.ledger) if (one[0], None) not in client.ledger.tolerated]
            sightings = self._sightings(client.topic, {one[2] for one in faults})

            for fault, partition, value, offsets in faults:
                title = f"{self._event_at(client.topic, partition, offsets[-1])}: {client.topic} {fault}"
                times = ", ".join([f"{client.send_times[value]} sent", *sightings[value]])
                self._append("harm.log", f"{title}: {value} at {offsets} of partition {partition}; {times}")
                sums[title] += 1

        for title, count in sums.items():
            self.note(f"{title}: {count} records, see harm.log")
