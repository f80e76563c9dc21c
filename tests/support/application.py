"""What steady.py and verifiable.py share: programs that write one topic, read it in groups, and print events."""

import collections
import contextlib
import itertools
import os
import threading
import time
from datetime import datetime

from tests.support.kwire import Conn, batches, fetch, perr
from tests.support.ledger import Numbered

PROTOCOLS = ("classic", "consumer")
PATIENCE = int(os.environ.get("TEST_PATIENCE", "240"))  # seconds for anything that must happen
RETRIED = (5, 6, 7)  # no leader, not the leader, timed out


def time_of_day() -> str:
    return datetime.now().time().isoformat("milliseconds")


def read_log(address, topic, partition, end=0):
    """(offset, value) of all records, through one gateway. Its end may be late, so it is asked again until
    it has reached `end`."""
    deadline, offset = time.monotonic() + PATIENCE, 0
    with contextlib.closing(Conn(address, timeout=PATIENCE)) as conn:
        while time.monotonic() < deadline:
            part = perr(fetch(conn, [(topic, partition, offset)], wait=100))
            assert part["err"] in (0, *RETRIED), f"{topic}-{partition} at {offset}: {part}"
            if part["err"]:
                time.sleep(0.1)
                continue

            for record in (one for batch in batches(part["rec"]) for one in batch["recs"] if one.off >= offset):
                yield record.off, record.val
                offset = record.off + 1
            if offset >= max(end, part["hw"]):
                return


class Group:
    def __init__(self, name, protocol):
        self.name, self.protocol = name, protocol
        self.members = []
        self.commit_times = []  # monotonic
        self.assignments = 0


class Application:
    """One producer writes the numbers 0, 1, 2... to the topic. The ledger's places are its partitions.
    `errors` counts what the library reported, by who and text."""

    def __init__(self, topic, partitions, ledger):
        self.topic, self.partitions, self.ledger = topic, range(partitions), ledger
        self.groups, self.errors = {}, collections.Counter()
        self.ack_times = []  # monotonic
        self.listeners = []
        self.old_ends = {}  # by partition: the records before are not the producer's, and groups begin behind them

    def _group(self, name, protocol):
        if name not in self.groups:
            self.ledger.add_reader(name, ends=self.old_ends)
            self.groups = self.groups | {name: Group(name, protocol)}  # other threads iterate
        return self.groups[name]

    def _listen(self, process, path, note):
        """Passes each line of the process to note(), and keeps it in the file."""

        def work():
            with path.open("w", buffering=1) as events:
                for line in map(bytes.decode, process.stdout):
                    events.write(f"{time_of_day()} {line}")
                    if not line.endswith("\n"):
                        break  # the client was killed while it wrote
                    try:
                        note(line)
                    except (KeyError, ValueError) as error:
                        self.ledger.fault("unknown event", f"{line.strip()}: {error!r}")
            self.ledger.fault("a client has ended", f"{path.stem}, with {process.wait()}")

        self.listeners.append(threading.Thread(target=work))
        self.listeners[-1].start()

    # ---- events ----

    def _record(self, value):
        return Numbered(self.topic, int(value))

    def _acked(self, partition, offset, value):
        self.ledger.acknowledge(partition, offset, self._record(value))
        self.ack_times.append(time.monotonic())

    def _read(self, group, partition, offset, value):
        self.ledger.read(group, partition, offset, self._record(value))

    def _committed(self, group, partition, end):
        self.ledger.commit(group, partition, end)
        self.groups[group].commit_times.append(time.monotonic())

    def _failed(self, who, text):
        self.errors[f"{who}: {text[:100]}"] += 1

    # ---- checks ----

    def verdict(self):
        return [f"{self.topic}: {line}" for line in self.ledger.verdict()]

    def undelivered(self):
        return [error for error in list(self.errors) if error.startswith("producer: ")]

    def behind(self, ends):
        """(group, partition) wherever no record after `ends`, an earlier copy of the ledger's, is committed."""
        pairs = itertools.product(self.groups, self.partitions)
        return [(name, p) for name, p in pairs if self.ledger.readers[name].commits.get(p, 0) <= ends.get(p, 0)]

    def check_logs(self, address):
        def records(partition):
            log = read_log(address, self.topic, partition, self.ledger.ends.get(partition, 0))
            return [(offset, self._record(value)) for offset, value in log if offset >= self.old_ends.get(partition, 0)]

        self.ledger.check_logs(records)

    def __str__(self):
        lines = [f"{self.topic}: {self.ledger}; errors: {dict(self.errors)}"]
        for group in self.groups.values():
            lines.append(f"  {group.name}: {len(group.commit_times)} commits, {group.assignments} assignments")
        return "\n".join(lines)

    def __enter__(self):
        return self


def flow(applications, when):
    """Waits until every group has read and committed a new record of each partition, and so all earlier ones.
    Fails at the first fault in a ledger, or record that a producer gives up."""
    deadline = time.monotonic() + PATIENCE
    marks = [(one, one.ledger.question().ends) for one in applications]
    while True:
        behind = [pair for one, ends in marks for pair in one.behind(ends)]
        faults = [line for one in applications for line in one.verdict() + one.undelivered()]
        assert not faults, f"{when}: {faults}"
        if not behind:
            return

        assert time.monotonic() < deadline, f"{when}: no new commit of these groups and partitions: {behind}"
        time.sleep(0.1)
