"""Drives a program of tests/clients/steady, and compares what its producer and its groups report."""

import collections
import itertools
import subprocess
import threading
import time
from pathlib import Path

from java import HOME, OPTIONS, TESTS

LOG4J = ["-Dkll=INFO", f"-Dlog4j2.configurationFile={TESTS}/peers/kafka/log4j2.properties"]
LIBRARIES = {
    "java": ["java", *OPTIONS, *LOG4J, "-cp", f"{HOME}/steady:{HOME}/kafka/libs/*", "Steady"],
    "librdkafka": [f"{HOME}/py/bin/python", f"{TESTS}/clients/steady/librdkafka.py"],
    "franz-go": [f"{HOME}/bin/steady-franz"],
}
PROTOCOLS = ("classic", "consumer")


class Group:
    def __init__(self, name, protocol):
        self.name, self.protocol = name, protocol
        self.members = []
        self.read = set()  # (partition, value)
        self.unread = {}  # the offsets of acknowledged records, by (partition, value)
        self.commits = {}  # the highest acknowledged offset, by partition
        self.commit_times = []  # monotonic
        self.assignments = self.repeats = 0


class Steady:
    """The topic has the library's name. Its partitions get a record in turn, one every `pause` seconds.
    `complaints` lists broken promises. The folder gets the program's events and its log."""

    def __init__(self, library, bootstrap, folder, partitions, pause):
        self.topic, self.partitions = library, range(partitions)
        self.groups, self.complaints, self.errors = {}, [], collections.Counter()
        self.values = {}  # by (partition, offset)
        self.ends = {}  # after the highest acknowledged offset, by partition
        self.acknowledged = 0
        self.numbers, self.closing = itertools.count(), threading.Event()

        with Path(folder, f"{library}.log").open("wb") as log:
            pipes = {"stdin": subprocess.PIPE, "stdout": subprocess.PIPE, "stderr": log}
            self.process = subprocess.Popen([*LIBRARIES[library], bootstrap, self.topic], **pipes)
        self.listener = threading.Thread(target=self._listen, args=[Path(folder, f"{library}.events")])
        self.sender = threading.Thread(target=self._send, args=[pause])
        self.listener.start()
        self.sender.start()

    def _command(self, line):
        self.process.stdin.write(f"{line}\n".encode())
        self.process.stdin.flush()

    def join(self, name, protocol):
        group = self.groups.setdefault(name, Group(name, protocol))
        group.members.append(next(self.numbers))
        self._command(f"join {group.members[-1]} {name} {protocol}")
        return group

    def leave(self, name):
        """The oldest member leaves."""
        self._command(f"leave {self.groups[name].members.pop(0)}")

    def _send(self, pause):
        for value, partition in enumerate(itertools.cycle(self.partitions)):
            if self.closing.wait(pause):
                return
            self._command(f"send {partition} {value}")

    def _listen(self, path):
        with path.open("w", buffering=1) as events:
            for line in map(bytes.decode, self.process.stdout):
                events.write(f"{time.strftime('%T')} {line}")
                try:
                    self._note(line.split())
                except (AssertionError, ValueError) as error:
                    self.complaints.append(f"{self.topic}: {line.strip()}: {error}")
        self.complaints.append(f"{self.topic} ended with {self.process.wait()}")

    def _note(self, words):
        match words:
            case "acked", *numbers:
                self._acked(*map(int, numbers))
            case "read", group, *numbers:
                self._read(self.groups[group], *map(int, numbers))
            case "committed", group, *numbers:
                self._committed(self.groups[group], *map(int, numbers))
            case "assigned", group:
                self.groups[group].assignments += 1
            case "error", who, *text:
                self.errors[f"{who}: {' '.join(text)[:100]}"] += 1
            case _:
                raise ValueError("unknown event")

    def _stored(self, partition, offset, value):
        known = self.values.setdefault((partition, offset), value)
        assert known == value, f"this offset had the record {known}"

    def _acked(self, partition, offset, value):
        self._stored(partition, offset, value)
        for group in list(self.groups.values()):
            if (partition, value) not in group.read:
                group.unread[partition, value] = offset
        self.ends[partition] = max(offset + 1, self.ends.get(partition, 0))
        self.acknowledged += 1

    def _read(self, group, partition, offset, value):
        self._stored(partition, offset, value)
        group.repeats += (partition, value) in group.read
        group.read.add((partition, value))
        group.unread.pop((partition, value), None)

    def _committed(self, group, partition, end):
        skipped = [offset for (place, _), offset in group.unread.items() if place == partition and offset < end]
        assert not skipped, f"acknowledged records were not read: offsets {skipped}"
        group.commits[partition] = max(end, group.commits.get(partition, 0))
        group.commit_times.append(time.monotonic())

    def behind(self, ends):
        """(group, partition) wherever no record after `ends`, an earlier copy of self.ends, is committed."""
        pairs = itertools.product(self.groups.values(), self.partitions)
        return [(group.name, p) for group, p in pairs if group.commits.get(p, 0) <= ends.get(p, 0)]

    def __enter__(self):
        return self

    def __exit__(self, *_):
        self.closing.set()
        self.sender.join(10)
        self.process.kill()
        self.listener.join()
