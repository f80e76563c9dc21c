"""The order of the runs, their topics, and the quiet between them."""

import contextlib
import itertools
import os
import subprocess
import time
from collections.abc import Iterator

from confluent_kafka import KafkaException

from .loads import Job, Loads
from .method import in_turn
from .processes import cpu_seconds, disk_use
from .results import Result, Run
from .rows import START, WIDE, Row, Shape
from .servers import Subject

FAILURES = (RuntimeError, OSError, ValueError, ArithmeticError, subprocess.SubprocessError, KafkaException)

# The machine is quiet when the processes and the disk were busy for less than this share of a window.
QUIET_SHARE, QUIET_WINDOW_SECONDS, QUIET_WAIT_SECONDS = 0.2, 0.04, 2
WARM_UP_RUN_SECONDS = 0.7


class Rounds:
    def __init__(self, subjects: list[Subject], loads: Loads, pids: list[int], seconds: float) -> None:
        """pids: of all servers. seconds: the usual time of a run."""
        self.subjects = {subject.name: subject for subject in subjects}
        self.loads, self.pids, self.seconds = loads, pids, seconds
        self.backlogs: dict[tuple[str, Shape], list[str]] = {}  # topics by subject and shape

    def busy_seconds(self) -> float:
        total = disk_use(self.loads.folder).seconds
        for pid in self.pids + ([self.loads.jvm.pid] if self.loads.jvm else []):
            with contextlib.suppress(OSError):  # a process that has ended fails its own runs
                total += cpu_seconds(pid)
        return total

    def settle(self) -> None:
        """Lets the leftovers of earlier runs end: dirty pages, deletions, the JVM's compiler."""
        os.sync()

        deadline = time.monotonic() + QUIET_WAIT_SECONDS
        while time.monotonic() < deadline:
            before = self.busy_seconds()
            time.sleep(QUIET_WINDOW_SECONDS)
            if self.busy_seconds() - before < QUIET_SHARE * QUIET_WINDOW_SECONDS:
                return

    def create_topics(self, subject: Subject, shape: Shape) -> list[str]:
        topics = [subject.create_topic(shape.partitions) for _ in range(shape.topics)]
        for topic in topics:
            self.loads.fill(subject, topic, shape)
        return topics

    @contextlib.contextmanager
    def topics(self, subject: Subject, shape: Shape) -> Iterator[list[str]]:
        """New topics that are deleted before their dirty pages reach the disk, or those of a backlog."""
        if shape.backlog:
            if (subject.name, shape) not in self.backlogs:
                self.backlogs[subject.name, shape] = self.create_topics(subject, shape)
            yield self.backlogs[subject.name, shape]
            return

        topics = self.create_topics(subject, shape)
        yield topics
        for topic in topics:
            subject.delete_topic(topic)

    def delete_backlogs(self, keep: Shape | None = None) -> None:
        for name, shape in [key for key in self.backlogs if key[1] != keep]:
            for topic in self.backlogs.pop((name, shape)):
                with contextlib.suppress(*FAILURES):  # a server that has ended fails its own runs
                    self.subjects[name].delete_topic(topic)

    def run(self, row: Row, subject: Subject, share: float = 1) -> Run:
        with self.topics(subject, row.shape) as topics:
            self.settle()
            return self.loads.run(Job(row, subject, topics, self.seconds * row.length * share))

    def warm_up_kafka(self, rows: list[Row], seconds: float) -> None:
        """A JVM reaches its speed only after it has compiled the code that these rows use."""
        usable = [row for row in rows if "kafka" in row.servers and row.shape != WIDE and row != START]
        deadline = time.monotonic() + seconds

        for row in itertools.cycle(usable):
            with self.topics(self.subjects["kafka"], row.shape) as topics:
                self.loads.run(Job(row, self.subjects["kafka"], topics, WARM_UP_RUN_SECONDS))
            if time.monotonic() > deadline:
                break
        self.delete_backlogs()

    def play_round(self, row: Row, subjects: list[Subject], result: Result, share: float = 1) -> None:
        """A subject that fails loses its earlier runs too, so that all lists have the same rounds."""
        for subject in subjects:
            if subject.name not in result.failures:
                try:
                    result.runs.setdefault(subject.name, []).append(self.run(row, subject, share))
                except FAILURES as error:
                    result.failures[subject.name] = str(error)
                    del result.runs[subject.name]

    def measure(self, row: Row, repeats: int) -> Result:
        self.delete_backlogs(keep=row.shape)
        subjects = [subject for subject in self.subjects.values() if subject.name in row.servers]

        # The figures of the first round are discarded.
        first = Result(row.title, row.unit)
        self.play_round(row, subjects, first, share=0.5)
        subjects = [subject for subject in subjects if subject.name in first.runs]

        result = Result(row.title, row.unit, row.goals, {subject.name: [] for subject in subjects}, first.failures)
        for number in range(repeats if subjects else 0):
            self.play_round(row, in_turn(subjects, number + 1), result)

        assert all(len(runs) == repeats for runs in result.runs.values())
        return result
