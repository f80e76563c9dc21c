"""import_speed.py quick|full ROUNDS [PART]: `run --import`. Needs the Python of tests/peers/setup.sh."""

import contextlib
import os
import statistics
import subprocess
import sys
import time
from collections.abc import Iterator
from dataclasses import dataclass, replace
from pathlib import Path

from bridge import HOME, ROOT, client
from compare.processes import cpu_seconds, peak_memory_mb
from kwire import Conn, pparts  # tests/support, which bridge adds to the path
from migration import Side
from server import BINARY, Kafka, Server

KBENCH = f"{HOME}/bin/kbench"
QUICK, ROUNDS = sys.argv[1] == "quick", int(sys.argv[2])
RECORDS, WIDE_PARTITIONS = (100_000, 100) if QUICK else (1_000_000, 1000)
PARTITIONS, RECORD_BYTES, GROUPS, WIDE_TOPICS = 6, 200, 5, 5
IDLE_PARTITIONS, IDLE_GROUPS = 100, 50
SPEEDUP_MIN, MEMORY_MB_MAX, IDLE_SECONDS_MAX = 5, 100, 3  # the goals
LEVEL = 1.5  # the highest ratio that counts as level
PATIENCE_SECONDS, POLL_SECONDS = 600, 0.01

# The heap and the compilers of Kafka's connect-mirror-maker.sh.
MIRROR_COMMAND = ["env", "KHEAP=-Xms256M -Xmx2G", "JTIER=4", f"{ROOT}/tests/peers/kafka-tool.sh"]
MIRROR_PROPERTIES = """
clusters = old, new
old.bootstrap.servers = {source}
new.bootstrap.servers = {target}

old->new.enabled = true
topics = .*
groups = .*
sync.group.offsets.enabled = true
replication.policy.class = org.apache.kafka.connect.mirror.IdentityReplicationPolicy

replication.factor = 1
heartbeats.topic.replication.factor = 1
checkpoints.topic.replication.factor = 1
offset-syncs.topic.replication.factor = 1
config.storage.replication.factor = 1
offset.storage.replication.factor = 1
status.storage.replication.factor = 1
"""

Offsets = dict[tuple[str, int], int]


def ends(conn: Conn, topics: list[str], partitions: int) -> Offsets:
    """Of the first partitions of each topic. Those that do not exist are left out."""
    parts = [{"p": number, "ts": -1} for number in range(partitions)]
    answer = conn.rq("ListOffsets", 1, {"topics": [{"name": topic, "parts": parts} for topic in topics]})
    if isinstance(answer, str):
        raise RuntimeError(f"ListOffsets has failed: {answer}")
    return {place: part["off"] for place, part in pparts(answer).items() if not part["err"]}


class Load:
    """Topics and groups on the source. Their names begin with `name`."""

    def __init__(self, source: Side, name: str, topics_count: int, partitions: int) -> None:
        self.source, self.name, self.partitions = source, name, partitions
        self.topics = [f"{name}-{number}" for number in range(topics_count)]
        self.ends: Offsets = {}
        self.groups: dict[str, Offsets] = {}

        for topic in self.topics:
            source.create(topic, partitions)

        # Kafka lists partitions long before it has their logs.
        deadline = time.monotonic() + PATIENCE_SECONDS
        while len(self.ends_at(source.bootstrap)) < topics_count * partitions:
            if time.monotonic() > deadline:
                raise RuntimeError(f"the source does not serve the partitions of {name}")
            time.sleep(0.2)

    @property
    def records(self) -> int:
        return sum(self.ends.values())

    def ends_at(self, bootstrap: str) -> Offsets:
        with contextlib.closing(Conn(bootstrap, timeout=PATIENCE_SECONDS)) as conn:
            return ends(conn, self.topics, self.partitions)

    def fill(self, records: int, groups_count: int) -> None:
        """Adds records up to this total, and spreads the groups evenly up to the ends."""
        count = (records - self.records) // len(self.topics)
        for topic in self.topics:
            client([KBENCH, "produce", self.source.bootstrap, topic, self.partitions, count, RECORD_BYTES,
                    "all", "none", "enable.idempotence=true", "linger.ms=100", "log_level=3"])  # fmt: skip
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


@dataclass
class Run:
    """Times count from the start of the process."""

    records: int
    seconds: float = 0
    created_seconds: float = 0  # until the target had all topics
    first_seconds: float = 0  # until it had a record
    cpu_seconds: float = 0
    peak_mb: float = 0

    def after(self, seconds: float) -> "Run":
        return replace(self, seconds=self.seconds - seconds)

    @property
    def million_seconds(self) -> float:
        return self.seconds * 1e6 / self.records


@contextlib.contextmanager
def fresh_target() -> Iterator[Server]:
    with Server() as target:
        yield target
        target.kill()  # an orderly stop would sync every partition


def has_ended(process: subprocess.Popen[bytes]) -> bool:
    """Does not reap the process, so that its CPU clock can still be read."""
    return os.waitid(os.P_PID, process.pid, os.WEXITED | os.WNOHANG | os.WNOWAIT) is not None


def watch(process: subprocess.Popen[bytes], load: Load, target: Server, is_endless: bool) -> Run:
    """Until the process ends, or with is_endless until the target has all records."""
    run, began = Run(load.records), time.monotonic()
    partitions = min(load.partitions, PARTITIONS)  # more would take CPU time from the copy
    assert partitions == load.partitions or not is_endless

    with contextlib.closing(Conn(target.bootstrap, timeout=PATIENCE_SECONDS)) as conn:
        found: Offsets = {}
        while not has_ended(process) and not (is_endless and sum(found.values()) >= load.records):
            time.sleep(POLL_SECONDS)
            if is_endless or not run.first_seconds:
                found = ends(conn, load.topics, partitions)

            # The peak of wait4 is of no use: it includes that of the Python process before the exec.
            with contextlib.suppress(RuntimeError):
                run.peak_mb = peak_memory_mb(process.pid)

            run.seconds = time.monotonic() - began
            if not run.created_seconds and len(found) == len(load.topics) * partitions:
                run.created_seconds = run.seconds
            if not run.first_seconds and any(found.values()):
                run.first_seconds = run.seconds
            if run.seconds > PATIENCE_SECONDS:
                raise RuntimeError(f"the copy of {load.name} does not end")

    run.cpu_seconds = cpu_seconds(process.pid)
    return run


def measure(command: list[str], load: Load, target: Server, is_endless: bool = False) -> Run:
    output = Path(target.folder, "output")
    os.sync()

    with output.open("wb") as file, subprocess.Popen(command, stdout=file, stderr=file) as process:
        try:
            run = watch(process, load, target, is_endless)
            has_failed = has_ended(process) if is_endless else process.wait() != 0

            # After a kill, the next MirrorMaker would wait for this one's sessions on the source to expire.
            process.terminate()
            process.wait(PATIENCE_SECONDS)
        finally:
            process.kill()

    if has_failed:
        raise RuntimeError(f"{' '.join(command)}: {output.read_text(errors='replace')[-2000:]}")
    load.check_ends(target)
    return run


def run_import(load: Load, target: Server, *options: str) -> Run:
    sides = [f"--from={load.source.bootstrap}", f"--to={target.bootstrap}", f"--state={target.folder}/state"]
    selection = [f"--topics={load.name}-.*", f"--groups={load.name}-.*"]
    run = measure([BINARY, "import", *sides, *selection, *options], load, target)

    load.check_groups(target)
    return run


def run_mirror_maker(load: Load, target: Server) -> Run:
    assert all(topic in load.topics or topic.startswith("__") for topic in load.source.topics())
    properties = Path(target.folder, "mirror.properties")
    properties.write_text(MIRROR_PROPERTIES.format(source=load.source.bootstrap, target=target.bootstrap))
    run = measure([*MIRROR_COMMAND, "connect-mirror-maker", str(properties)], load, target, is_endless=True)

    # MirrorMaker also keeps topics on the source.
    for topic in load.source.topics():
        if topic not in load.topics and not topic.startswith("__"):
            load.source.delete(topic)
    return run


# ---- the table ----


def spread(values: list[float], digits: int) -> str:
    median, low, high = (f"{pick(values):,.{digits}f}" for pick in (statistics.median, min, max))
    return median if len(values) == 1 else f"{median} ({low} to {high})"


def verdict(goal: str, is_met: bool) -> str:
    return f"{goal}: {'met' if is_met else '**MISSED**'}"


def print_row(*cells: str) -> None:
    print(f"| {' | '.join(cells)} |".replace("|  ", "| "), flush=True)


def show(title: str, runs: list[Run], *goals: str, has_rate: bool = True, is_part: bool = False) -> None:
    """A part of a run has no CPU time and no memory of its own."""
    rate = spread([run.million_seconds for run in runs], 2) if has_rate else ""
    cpu = "" if is_part else spread([run.cpu_seconds for run in runs], 1)
    memory = "" if is_part else spread([run.peak_mb for run in runs], 0)
    print_row(title, spread([run.seconds for run in runs], 2), rate, cpu, memory, "; ".join(goals))


def memory_goal(runs: list[Run]) -> str:
    return verdict(f"at most {MEMORY_MB_MAX} MB", max(run.peak_mb for run in runs) <= MEMORY_MB_MAX)


def level_goal(what: str, value: float, first_row: list[float]) -> str:
    ratio = value / statistics.median(first_row)
    return verdict(f"{what} {ratio:.2f} of the first row's, at most {LEVEL}", ratio <= LEVEL)


def time_level(run: Run, first_row: list[Run]) -> str:
    return level_goal("time for a record", run.million_seconds, [one.million_seconds for one in first_row])


def memory_level(run: Run, first_row: list[Run]) -> str:
    return level_goal("memory", run.peak_mb, [one.peak_mb for one in first_row])


def speedups(imports: list[Run], mirrors: list[Run]) -> list[float]:
    return [mirror.seconds / ours.seconds for ours, mirror in zip(imports, mirrors, strict=True)]


def show_mirror_maker(imports: list[Run], mirrors: list[Run]) -> None:
    ratios = speedups(imports, mirrors)
    goal = f"the import is {spread(ratios, 1)} times as fast, at least {SPEEDUP_MIN}"
    show("MirrorMaker, the same records", mirrors, verdict(goal, statistics.median(ratios) >= SPEEDUP_MIN))

    imports, mirrors = ([run.after(run.first_seconds) for run in runs] for runs in (imports, mirrors))
    remark = f"none; the import is {spread(speedups(imports, mirrors), 1)} times as fast"
    show("the import from its first record on", imports, is_part=True)
    show("MirrorMaker from its first record on", mirrors, remark, is_part=True)


# ---- the rows ----


def first_rows(load: Load, has_mirror_maker: bool) -> list[Run]:
    load.fill(RECORDS, GROUPS)
    with fresh_target() as target:
        run_import(load, target)  # Kafka compiles its code for fetches

    imports, verifications, mirrors = [], [], []
    for _ in range(ROUNDS):
        with fresh_target() as target:
            imports.append(run_import(load, target))
            verifications.append(run_import(load, target, "--verify"))
        if has_mirror_maker:
            with fresh_target() as target:
                mirrors.append(run_mirror_maker(load, target))

    show(f"{RECORDS:,} records, {PARTITIONS} partitions", imports, memory_goal(imports))
    if mirrors:
        show_mirror_maker(imports, mirrors)
    show("`--verify` of these records", verifications, memory_goal(verifications))
    return imports


def long_row(load: Load, first_row: list[Run]) -> None:
    load.fill(10 * RECORDS, GROUPS)
    with fresh_target() as target:
        run = run_import(load, target)

    goals = time_level(run, first_row), memory_level(run, first_row), memory_goal([run])
    show(f"{load.records:,} records, {PARTITIONS} partitions", [run], *goals)


def last_run_row(source: Side) -> None:
    load = Load(source, "idle", 1, IDLE_PARTITIONS)
    load.fill(RECORDS // 10, IDLE_GROUPS)
    with fresh_target() as target:
        run_import(load, target)
        runs = [run_import(load, target) for _ in range(ROUNDS)]

    goal = verdict(f"at most {IDLE_SECONDS_MAX} s", max(run.seconds for run in runs) <= IDLE_SECONDS_MAX)
    show(f"the last run, {IDLE_PARTITIONS} partitions, {IDLE_GROUPS} groups", runs, goal, has_rate=False)


def wide_rows(source: Side, first_row: list[Run]) -> None:
    load = Load(source, "wide", WIDE_TOPICS, WIDE_PARTITIONS)
    for records in (RECORDS, 10 * RECORDS):
        load.fill(records, GROUPS)
        with fresh_target() as target:
            run = run_import(load, target)

        title = f"{records:,} records, {WIDE_TOPICS * WIDE_PARTITIONS:,} partitions"
        creation = replace(run, seconds=run.created_seconds)
        show(title, [run], time_level(run, first_row), memory_level(run, first_row), memory_goal([run]))
        show("of that, until the partitions exist", [creation], has_rate=False, is_part=True)


def main() -> None:
    parts = [part for part in ("mirror", "long", "last", "wide") if "".join(sys.argv[3:]) in part]
    if not parts or ROUNDS < 1:
        sys.exit("--only takes mirror, long, last or wide, and --repeats at least 1")

    print_row("row", "seconds", "for a million records", "CPU seconds", "peak MB", "goal")
    print("|---" * 6 + "|", flush=True)
    with Kafka() as kafka:
        source = Side(kafka.bootstrap)
        load = Load(source, "plain", 1, PARTITIONS)
        first_row = first_rows(load, "mirror" in parts)

        if "long" in parts:
            long_row(load, first_row)
        if "last" in parts:
            last_run_row(source)
        if "wide" in parts:
            wide_rows(source, first_row)


if __name__ == "__main__":
    main()
