"""The source's data for the mode cutover, and the measurement of one copy."""

import contextlib
import os
import subprocess
import time
from collections.abc import Iterator
from pathlib import Path

from compare.method import Limit
from compare.processes import cpu_seconds, peak_memory_mb, wait_until
from confluent_kafka import Producer

from tests.support.kwire import Conn, pparts
from tests.support.migration import Side
from tests.support.server import Server

from .rows import Figures, column, figure, show

PARTITIONS, RECORD_BYTES, GROUPS = 6, 200, 5
PATIENCE_SECONDS, POLL_SECONDS = 600, 0.01
FLUSH_RECORDS = 100_000

Offsets = dict[tuple[str, int], int]


def ends(conn: Conn, topic: str) -> Offsets:
    """Partitions that do not exist are left out."""
    parts = [{"p": number, "ts": -1} for number in range(PARTITIONS)]
    answer = conn.rq("ListOffsets", 1, {"topics": [{"name": topic, "parts": parts}]})
    if isinstance(answer, str):
        raise RuntimeError(f"ListOffsets has failed: {answer}")
    return {place: part["off"] for place, part in pparts(answer).items() if not part["err"]}


class Load:
    """A topic and its groups on the source. Their names begin with `name`."""

    def __init__(self, source: Side, name: str) -> None:
        self.source, self.name, self.topic = source, name, f"{name}-0"
        self.ends: Offsets = {}
        self.groups: dict[str, Offsets] = {}

        # Kafka lists partitions before it has their logs.
        source.create(self.topic, PARTITIONS)
        wait_until(f"{name} is served", lambda: len(self.ends_at(source.bootstrap)) == PARTITIONS, PATIENCE_SECONDS, 0.2)

    @property
    def records(self) -> int:
        return sum(self.ends.values())

    def ends_at(self, bootstrap: str) -> Offsets:
        with contextlib.closing(Conn(bootstrap, timeout=PATIENCE_SECONDS)) as conn:
            return ends(conn, self.topic)

    def _produce(self, count: int) -> None:
        producer = Producer({"bootstrap.servers": self.source.bootstrap, "enable.idempotence": True, "linger.ms": 100,
                             "queue.buffering.max.messages": 2 * FLUSH_RECORDS, "log_level": 3})
        for number in range(count):
            producer.produce(self.topic, os.urandom(RECORD_BYTES), partition=number % PARTITIONS)
            if number % FLUSH_RECORDS == 0:
                producer.flush()
        producer.flush()

    def fill(self, records: int, groups_count: int) -> None:
        """Adds records up to this total, and spreads the groups evenly up to the ends."""
        self._produce(records - self.records)
        self.ends = self.ends_at(self.source.bootstrap)
        assert self.records == records

        for number in range(1, groups_count + 1):
            group = f"{self.name}-group-{number}"
            self.groups[group] = {place: end * number // groups_count for place, end in self.ends.items()}
            self.source.commit(group, *((*place, offset) for place, offset in self.groups[group].items()))

    def check_ends(self, target: Server) -> None:
        """The source's offsets have no gaps, so the target must have the same ones."""
        if (found := self.ends_at(target.bootstrap)) != self.ends:
            raise RuntimeError(f"other ends on the target: {sum(found.values())} of {self.records} records")

    def check_groups(self, target: Server) -> None:
        side = Side(target.bootstrap)
        for group, positions in self.groups.items():
            if side.positions(group) != positions:
                raise RuntimeError(f"the group {group} has other positions on the target")


# ---- one measurement ----


@contextlib.contextmanager
def fresh_target() -> Iterator[Server]:
    with Server() as target:
        yield target
        target.kill()  # an orderly stop would sync every partition


def has_ended(process: subprocess.Popen[bytes]) -> bool:
    """Does not reap the process, so that its CPU clock can still be read."""
    return os.waitid(os.P_PID, process.pid, os.WEXITED | os.WNOHANG | os.WNOWAIT) is not None


def watch(process: subprocess.Popen[bytes], load: Load) -> Figures:
    """Until the process ends."""
    run, began = {"seconds": 0.0, "peak_mb": 0.0}, time.monotonic()
    while not has_ended(process):
        time.sleep(POLL_SECONDS)

        # The peak of wait4 is of no use: it includes that of the Python process before the exec.
        with contextlib.suppress(RuntimeError):
            run["peak_mb"] = peak_memory_mb(process.pid)

        run["seconds"] = time.monotonic() - began
        if run["seconds"] > PATIENCE_SECONDS:
            raise RuntimeError(f"the copy of {load.name} does not end")

    return run | {"cpu": cpu_seconds(process.pid)}


def measure(command: list[str], load: Load, target: Server) -> Figures:
    output = Path(target.folder, "output")
    environment = {name: value for name, value in os.environ.items() if not name.startswith("IGGY_KAFKA_")}
    os.sync()

    with output.open("wb") as file, subprocess.Popen(command, env=environment, stdout=file, stderr=file) as process:
        try:
            run = watch(process, load)
        finally:
            process.kill()

    if process.returncode:
        raise RuntimeError(f"{' '.join(command)}: {output.read_text(errors='replace')[-2000:]}")
    load.check_ends(target)
    return run


def import_command(program: str, load: Load, target: Server) -> list[str]:
    sides = [f"--from={load.source.bootstrap}", f"--to={target.bootstrap}", f"--state={target.folder}/state"]
    selection = [f"--topics={load.name}-.*", f"--groups={load.name}-.*"]
    return [program, "import", *sides, *selection]


def show_copy(title: str, runs: list[Figures], memory: Limit) -> None:
    show(title, column(runs, "seconds"), "s", f"CPU {figure(column(runs, 'cpu'))} s")
    show("  peak memory", column(runs, "peak_mb"), "MB", goal=memory)
