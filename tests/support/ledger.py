"""The one verdict on numbered records: what clients were told, compared with what they read and the logs hold.

A suite keeps its own clients, and reports their events to a Ledger. test_ledger.py shows each fault.

    place    a partition: its number, or any other key, such as (topic, number)
    record   any hashable value that only this record has. The order is checked among Numbered records
    offset   None or negative if the client was not told the offset
"""

import itertools
import threading
from collections import Counter, defaultdict
from typing import NamedTuple

LOST = "lost"  # an acknowledged record is not in the log
MOVED = "moved"  # it is in the log, but not at the acknowledged offset
REPLACED = "replaced"  # clients were given two records for one offset
DOUBLED = "doubled"  # the log has a record twice
REORDERED = "reordered"  # the first copies of a writer's records are not in the order of their numbers
SKIPPED = "skipped"  # a reader has passed an acknowledged record without reading it
GAP = "gap"  # a reader was given an offset beyond the next one
REREAD = "read again"  # a reader was given an earlier offset, which it has not committed
RESET = "reset"  # a reader was given an offset below its acknowledged commit
COMMIT_BACK = "commit went back"
END_BACK = "end went back"

AT_LEAST_ONCE = (DOUBLED, REORDERED)  # what retries cause without idempotence, or with 0.11 after an unknown outcome
EXAMPLES = 3  # of each kind of fault in a verdict


class Numbered(NamedTuple):
    """The numbers of one writer rise within a place."""

    writer: str
    number: int


class Reader:
    """A consumer, or all members of a group. Only the Ledger changes it."""

    def __init__(self, name, places, ends):
        self.name, self.places = name, places
        self.ends = dict(ends)  # after the highest offset that was read, by place
        self.commits = {}  # the highest acknowledged one, by place
        self.seen = set()  # (place, offset, record), and each again with the offset None
        self.unread = {}  # the acknowledged offset, by what `seen` lacks


class Ledger:
    """Every fault is counted, and all but the tolerated kinds are in the verdict. Any thread may call."""

    def __init__(self, *tolerated):
        self.lock = threading.RLock()
        self.tolerated = {(kind, None) for kind in tolerated}
        self.counts, self.faults = Counter(), defaultdict(list)  # by kind

        self.acknowledged = defaultdict(list)  # (offset, record), by place
        self.ends = {}  # after the highest acknowledged offset, by place
        self.records = {}  # by (place, offset)
        self.readers = {}  # by name

    def tolerate(self, kinds, writer):
        """For the records of one writer."""
        self.tolerated |= {(kind, writer) for kind in kinds}

    def add_reader(self, name, places=None, ends=()):
        """It must read these places, or all. ends: where it begins, by place, if not at 0."""
        with self.lock:
            reader = self.readers[name] = Reader(name, places, ends)
            for place, entries in self.acknowledged.items():
                for offset, record in entries:
                    self._expect(reader, place, offset, record)
            return reader

    # ---- events ----

    def fault(self, kind, detail, writer=None):
        """A suite can have further kinds."""
        with self.lock:
            self.counts[kind] += 1
            if not self.tolerated & {(kind, None), (kind, writer)}:
                self.faults[kind].append(detail)

    def _given(self, place, offset, record):
        """The offset, or None if it is not known."""
        if offset is None or offset < 0:
            return None

        if (known := self.records.setdefault((place, offset), record)) != record:
            self.fault(REPLACED, f"offset {offset} of partition {place} had {known}, and now {record}")
        return offset

    def _expect(self, reader, place, offset, record):
        key = place, None if (MOVED, None) in self.tolerated else offset, record
        if key not in reader.seen and (reader.places is None or place in reader.places):
            reader.unread[key] = offset
            if offset is not None and offset < reader.commits.get(place, 0):
                self.passed(reader.name, [key])

    def acknowledge(self, place, offset, record):
        with self.lock:
            offset = self._given(place, offset, record)
            self.acknowledged[place].append((offset, record))
            if offset is not None:
                self.ends[place] = max(offset + 1, self.ends.get(place, 0))

            for reader in self.readers.values():
                self._expect(reader, place, offset, record)

    def read(self, name, place, offset, record):
        with self.lock:
            reader, offset = self.readers[name], self._given(place, offset, record)
            for key in (place, offset, record), (place, None, record):
                reader.seen.add(key)
                reader.unread.pop(key, None)
            if offset is None:
                return

            end = reader.ends.get(place, 0)
            reader.ends[place] = max(end, offset + 1)
            if offset != end:
                kind = GAP if offset > end else RESET if offset < reader.commits.get(place, 0) else REREAD
                self.fault(kind, f"{name} got offset {offset} of partition {place}, where {end} was next")

    def commit(self, name, place, end):
        """The commit was acknowledged. The reads before it must have been reported."""
        with self.lock:
            reader = self.readers[name]
            reader.commits[place] = max(end, reader.commits.get(place, 0))
            below = [key for key, at in reader.unread.items() if key[0] == place and at is not None and at < end]
            self.passed(name, below)

    def passed(self, name, due=None):
        """The reader should have read `due`, an earlier result of unread(), or all records."""
        with self.lock:
            unread = self.readers[name].unread
            for key in self.unread(name) if due is None else due:
                if key in unread:
                    place, _, record = key
                    self.fault(SKIPPED, f"{name} has not read {record}, offset {unread.pop(key)} of partition {place}")

    # ---- what the server says ----

    def question(self):
        """Call this before a request for commits or ends is sent."""
        with self.lock:
            return Question(self)

    def check_logs(self, read_log, starts=None):
        """read_log(place) gives (offset, record) of the whole log; writers may go on meanwhile. starts: the
        first offset of each place whose earlier records were deleted."""
        with self.lock:
            acknowledged = {place: list(entries) for place, entries in self.acknowledged.items()}

        for place, entries in acknowledged.items():
            copies = defaultdict(list)  # offsets, by record in the order of the first copies
            for offset, record in read_log(place):
                copies[record].append(offset)

            start = (starts or {}).get(place, 0)
            self._check_kept(place, [one for one in entries if one[0] is None or one[0] >= start], copies)
            self._check_order(place, copies)

    def _check_kept(self, place, entries, copies):
        for offset, record in entries:
            if record not in copies:
                self.fault(LOST, f"{record}, offset {offset} of partition {place}")
            elif offset is not None and offset not in copies[record]:
                self.fault(MOVED, f"{record} is at {copies[record]} of partition {place}, not at {offset}")

    def _check_order(self, place, copies):
        last = {}  # the number of the previous record, by writer
        for record, offsets in copies.items():
            writer = record.writer if isinstance(record, Numbered) else None
            if len(offsets) > 1:
                self.fault(DOUBLED, f"{record} is at {offsets} of partition {place}", writer)
            if writer is None:
                continue

            if record.number < last.get(writer, record.number):
                self.fault(REORDERED, f"{record} follows {last[writer]} in partition {place}", writer)
            last[writer] = record.number

    # ---- results ----

    def count(self):
        """Of the acknowledged records."""
        with self.lock:
            return sum(map(len, self.acknowledged.values()))

    def unread(self, name):
        """The acknowledged records that the reader still lacks, as keys for passed()."""
        with self.lock:
            return list(self.readers[name].unread)

    def verdict(self):
        """One line for each kind of fault so far; an empty list if all is well."""
        with self.lock:
            return [f"{kind} ({len(all)}): {'; '.join(all[:EXAMPLES])}" for kind, all in self.faults.items()]

    def __str__(self):
        with self.lock:
            counts = (f"{kind}: {count}" for kind, count in self.counts.items())
            return ", ".join(itertools.chain([f"{self.count()} records"], counts))


class Question:
    """No answer may be below what was acknowledged before the question. `source` names who answered."""

    def __init__(self, ledger):
        self.ledger, self.ends = ledger, dict(ledger.ends)
        self.commits = {name: dict(reader.commits) for name, reader in ledger.readers.items()}

    def answer_end(self, source, place, offset):
        if offset < (floor := self.ends.get(place, offset)):
            self.ledger.fault(END_BACK, f"from {floor} to {offset}: {source}, partition {place}")

    def answer_commit(self, source, name, place, offset):
        """offset: negative if the group has none."""
        if offset < (floor := self.commits[name].get(place, offset)):
            self.ledger.fault(COMMIT_BACK, f"from {floor} to {offset}: {source}, group {name}, partition {place}")
