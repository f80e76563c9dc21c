"""Which answers to a Fetch are right, by what a direct read of Iggy has found. No I/O, and no clock.

A Fetch sees every change that was made before it was sent, with two exceptions of 100 ms each:

- Topic metadata may be that old (D2-50). So may be the start, the end, and the errors that follow from them.
- A consumer that continues where a response has ended may get a page that was read that long before.

A test cannot know that less than 100 ms have passed. So the exceptions hold from a change until the test
calls settle(), and the test waits for 100 ms before that call.
"""

import dataclasses
import math

from tests.support.direct import Record
from tests.support.kwire import batches

OUT_OF_RANGE, UNKNOWN_TOPIC, NOT_LEADER, DENIED, UNKNOWN_ID = 1, 3, 6, 29, 100


@dataclasses.dataclass
class Read:
    """One partition of a Fetch, and its answer."""

    consumer: int
    offset: int
    end_shown: int  # of the partition, when the Fetch was sent
    is_decisive: bool  # neither another partition nor a short wait can end the Fetch before Iggy answers
    overlaps: bool  # a change was made while the Fetch was running
    answer: dict

    def __post_init__(self):
        found = [record for batch in batches(self.answer["rec"]) for record in batch["recs"]]
        self.records = [Record(one.off, one.ts, one.key, one.val, one.hdrs) for one in found]

    def __str__(self):
        shown = {field: self.answer[field] for field in ("err", "lso", "hw")}
        got = [(one.offset, (one.value or b"")[:12]) for one in self.records[:1] + self.records[-1:]]
        return f"consumer {self.consumer} at {self.offset} got {shown}, first and last {got}"


def holds(log, offset, records):
    """Whether the records are those of the log from this offset on."""
    at = offset - log[0].offset if log else -1
    return at >= 0 and log[at : at + len(records)] == records


class Partition:
    def __init__(self, topic, number, moves_to_start=False):
        self.topic, self.number = topic, number
        self.moves_to_start = moves_to_start  # an offset below the start gets the first record (D2-79)
        self.log = []  # what a consumer may read now, without gaps
        self.older = []  # the logs that were replaced since settle()
        self.end_settled = 0  # the end at settle()
        self.end_shown = 0  # the highest that the gateway has returned or acknowledged (D2-28)
        self.is_shaken = False  # records were removed since settle()
        self.is_troubled = False  # a connection to Iggy broke, and not every consumer has read since
        self.positions = {}  # by consumer: where its last response has ended
        self.stops = set()  # where responses have ended since settle()
        self.ahead_from = math.inf  # a consumer has continued here since settle(), so later pages may be read
        self.beyond = set()  # consumers that have read while records were missing (D2-28)
        self.held = {}  # by consumer: where it would continue, also after a response without records
        self.outdated = {}  # the same, if the records before it were replaced, or it was just reset (D2-28)

    def __str__(self):
        return f"{self.topic}/{self.number} with offsets {self.start} to {self.end}"

    @property
    def start(self):
        return self.log[0].offset if self.log else 0

    @property
    def end(self):
        return self.log[-1].offset + 1 if self.log else 0

    def replace(self, log):
        self.older.append(self.log)
        self.log, self.is_shaken, self.end_shown = log, True, 0
        self.outdated |= {consumer: offset for consumer, offset in self.held.items() if offset > self.end}

    def settle(self):
        self.older, self.end_settled, self.is_shaken = [], self.end, not self.log
        self.stops, self.ahead_from = set(self.positions.values()), math.inf

    def check(self, reads):
        """The reads have run at the same time."""
        self.stops |= {read.records[-1].offset + 1 for read in reads if read.records}
        continued = [read.offset for read in reads if read.offset in self.stops]
        self.ahead_from = min([self.ahead_from, *continued])

        for read in reads:
            if read.answer["err"]:
                self._check_error(read)
            else:
                self._check_records(read)
                self._check_offsets(read)
                if read.records:
                    self.outdated.pop(read.consumer, None)
            self.held[read.consumer] = read.records[-1].offset + 1 if read.records else read.offset

            if self.is_shaken:
                self.beyond.add(read.consumer)
            else:
                self.end_shown = max(self.end_shown, read.answer["hw"])
            if read.records:
                self.positions[read.consumer] = read.records[-1].offset + 1

    def _end_min(self, read):
        """Without an answer of Iggy, a partition has the end that the gateway has seen last (D2-29)."""
        return max(read.end_shown, self.end_settled if read.is_decisive or read.records else 0)

    def _check_error(self, read):
        allowed = {NOT_LEADER} if self.is_troubled else set()
        if self.is_shaken:
            allowed |= {OUT_OF_RANGE, UNKNOWN_TOPIC, NOT_LEADER, UNKNOWN_ID, DENIED}
        if read.offset < self.start and not self.moves_to_start:
            allowed.add(OUT_OF_RANGE)
        if read.offset > self.end:
            allowed.add(OUT_OF_RANGE)
        if read.offset > self._end_min(read) or (read.offset == read.end_shown and not read.is_decisive):
            allowed.add(NOT_LEADER)  # D2-26, D2-29
        if read.consumer in self.beyond or self.outdated.get(read.consumer) == read.offset:
            allowed.add(OUT_OF_RANGE)

        assert read.answer["err"] in allowed and not read.records, f"wrong error: {self}: {read}"
        if read.answer["err"] == OUT_OF_RANGE:
            self.beyond.discard(read.consumer)
            self.outdated[read.consumer] = read.offset

    def _comes_from(self, log, read):
        first = max(read.offset, log[0].offset) if log and self.moves_to_start else read.offset
        return holds(log, first, read.records)

    def _check_records(self, read):
        if read.records:
            may_be_old = read.overlaps or read.offset >= self.ahead_from
            logs = [self.log, *self.older] if may_be_old else [self.log]
            is_old = any(self._comes_from(log, read) for log in self.older)
            verdict = "records that Iggy no longer returns" if is_old else "wrong records"
            assert any(self._comes_from(log, read) for log in logs), f"{verdict}: {self}: {read}"
        elif read.is_decisive and not (self.is_shaken or self.is_troubled):
            assert self._end_min(read) <= read.offset <= self.end, f"no records and no error: {self}: {read}"

    def _check_offsets(self, read):
        start, end = read.answer["lso"], read.answer["hw"]
        assert read.answer["lstable"] == end, f"{self}: {read}"
        assert not read.records or read.records[-1].offset < end, f"records beyond the end: {self}: {read}"

        if not self.is_shaken:
            assert self._end_min(read) <= end <= self.end, f"wrong end: {self}: {read}"
            assert start in (self.start, -1), f"wrong start: {self}: {read}"  # -1: unknown


def check_limits(reads, bytes_max, partition_bytes_max):
    """Only one record of a response may exceed a limit (D2-3, D2-33, D2-34)."""
    sizes = [len(read.answer["rec"]) for read in reads]
    over = [read for read, size in zip(reads, sizes, strict=True) if size > partition_bytes_max]
    shown = f"{sizes} bytes for limits of {bytes_max} and {partition_bytes_max}"

    assert sum(len(read.records) for read in over) <= 1, shown
    assert sum(sizes) <= bytes_max or sum(len(read.records) for read in reads) == 1, shown
