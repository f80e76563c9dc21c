"""bench/run --import: the command `import` beside MirrorMaker, with ten times the records, and 5,000 partitions.

The source is Apache Kafka 4.4 with a heap of 1 GB. Its records have 200 bytes, no key and no compression, and are
in the page cache. Five groups stand at 20 to 100 % of each partition. The target is a new embedded log for each
copy. After each measurement the target must have the source's ends, and after an import also its positions, or
the command fails. CPU time and peak memory are those of the copying process alone. The mode needs about 5 minutes
and 7 GB of disk. --quick has a tenth of the records, and 500 partitions for 5,000.

The first row copies 1 million records in one topic of 6 partitions. Its time runs from the start of `import` to
its exit, so it includes the groups. A first copy is discarded, and --verify follows each other one. These rows
always run, because the others are compared with the first. --only adds one of these parts:

mirror  MirrorMaker takes turns with the import. It has the smallest configuration that keeps the names of topics
        and copies groups, and the heap of Kafka's script, but the serial collector. The time runs from its start
        until the target has all records; its positions of groups come later. "From the first record on" leaves
        out the start of both programs.
long    The same topic with 10 million records, copied once.
last    One topic of 100 partitions, and 50 groups with a position in each. All has been copied before.
wide    Five topics of 1,000 partitions, copied once with each number of records. The time until the target has
        the partitions includes the survey of the source.
"""

import argparse
import contextlib
import os
import subprocess
import time
from collections.abc import Iterator
from pathlib import Path

from compare import ROOT
from compare.method import Limit, ratios, take_turns
from compare.processes import cpu_seconds, peak_memory_mb, wait_until

from tests.support.builds import binary
from tests.support.kwire import Conn, pparts
from tests.support.migration import Side
from tests.support.server import Kafka, Server

from .kbench import KBENCH, client
from .rows import Figures, chosen, column, figure, median, show

PARTITIONS, RECORD_BYTES, GROUPS, WIDE_TOPICS = 6, 200, 5, 5
IDLE_PARTITIONS, IDLE_GROUPS = 100, 50
MEMORY_MB, LEVEL = Limit(100, share=1), Limit(1.5)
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
        count = topics_count * partitions
        wait_until(f"{name} is served", lambda: len(self.ends_at(source.bootstrap)) >= count, PATIENCE_SECONDS, 0.2)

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
            client(KBENCH, "produce", self.source.bootstrap, topic, self.partitions, count, RECORD_BYTES,
                   "all", "none", "enable.idempotence=true", "linger.ms=100", "log_level=3")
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


def watch(process: subprocess.Popen[bytes], load: Load, target: Server, is_endless: bool) -> Figures:
    """Until the process ends, or with is_endless until the target has all records. Times count from the start of
    the process: `created` until the target had all topics, and `first` until it had a record."""
    run, began = dict.fromkeys(("seconds", "created", "first", "peak_mb"), 0.0), time.monotonic()
    partitions = min(load.partitions, PARTITIONS)  # more would take CPU time from the copy
    assert partitions == load.partitions or not is_endless

    with contextlib.closing(Conn(target.bootstrap, timeout=PATIENCE_SECONDS)) as conn:
        found: Offsets = {}
        while not has_ended(process) and not (is_endless and sum(found.values()) >= load.records):
            time.sleep(POLL_SECONDS)
            if is_endless or not run["first"]:
                found = ends(conn, load.topics, partitions)

            # The peak of wait4 is of no use: it includes that of the Python process before the exec.
            with contextlib.suppress(RuntimeError):
                run["peak_mb"] = peak_memory_mb(process.pid)

            run["seconds"] = time.monotonic() - began
            if not run["created"] and len(found) == len(load.topics) * partitions:
                run["created"] = run["seconds"]
            if not run["first"] and any(found.values()):
                run["first"] = run["seconds"]
            if run["seconds"] > PATIENCE_SECONDS:
                raise RuntimeError(f"the copy of {load.name} does not end")

    return run | {"cpu": cpu_seconds(process.pid), "per_million": run["seconds"] * 1e6 / load.records}


def measure(command: list[str], load: Load, target: Server, is_endless: bool = False) -> Figures:
    output = Path(target.folder, "output")
    environment = {name: value for name, value in os.environ.items() if not name.startswith("IGGY_KAFKA_")}
    os.sync()

    with output.open("wb") as file, subprocess.Popen(command, env=environment, stdout=file, stderr=file) as process:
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


def import_command(program: str, load: Load, target: Server) -> list[str]:
    sides = [f"--from={load.source.bootstrap}", f"--to={target.bootstrap}", f"--state={target.folder}/state"]
    selection = [f"--topics={load.name}-.*", f"--groups={load.name}-.*"]
    return [program, "import", *sides, *selection]


def run_import(load: Load, target: Server, *options: str) -> Figures:
    run = measure([*import_command(binary(), load, target), *options], load, target)

    load.check_groups(target)
    return run


def run_mirror_maker(load: Load, target: Server) -> Figures:
    assert all(topic in load.topics or topic.startswith("__") for topic in load.source.topics())
    properties = Path(target.folder, "mirror.properties")
    properties.write_text(MIRROR_PROPERTIES.format(source=load.source.bootstrap, target=target.bootstrap))
    run = measure([*MIRROR_COMMAND, "connect-mirror-maker", str(properties)], load, target, is_endless=True)

    # MirrorMaker also keeps topics on the source.
    for topic in load.source.topics():
        if topic not in load.topics and not topic.startswith("__"):
            load.source.delete(topic)
    return run


# ---- the rows ----


def show_copy(title: str, runs: list[Figures], memory: Limit | None = MEMORY_MB, goal: Limit | None = None) -> None:
    show(title, column(runs, "seconds"), "s", f"CPU {figure(column(runs, 'cpu'))} s", goal=goal)
    show("  peak memory", column(runs, "peak_mb"), "MB", goal=memory)


def show_speedups(imports: list[Figures], mirrors: list[Figures]) -> None:
    speedups = ratios(column(mirrors, "seconds"), column(imports, "seconds"))
    show("  the import", speedups, "times as fast", goal=Limit(5, at_least=True))

    ours, theirs = ([run["seconds"] - run["first"] for run in runs] for runs in (imports, mirrors))
    times = f"{figure(ours)} s, MirrorMaker {figure(theirs)} s"
    show("  the import from the first record on", ratios(theirs, ours), "times as fast", times)


def first_rows(load: Load, has_mirror_maker: bool, rounds: int) -> list[Figures]:
    with fresh_target() as target:
        run_import(load, target)  # Kafka compiles its code for fetches

    def copy(program: str) -> Figures:
        with fresh_target() as target:
            if program == "mirror":
                return run_mirror_maker(load, target)
            found = run_import(load, target)
            verifications.append(run_import(load, target, "--verify"))
            return found

    verifications: list[Figures] = []
    runs = take_turns(["import", *["mirror"] * has_mirror_maker], copy, range(rounds))

    show_copy(f"{load.records:,} records, {PARTITIONS} partitions", runs["import"])
    show_copy("--verify of these records", verifications)
    if has_mirror_maker:
        show_copy("MirrorMaker, the same records", runs["mirror"], memory=None)
        show_speedups(runs["import"], runs["mirror"])
    return runs["import"]


def larger_row(load: Load, records: int, first_row: list[Figures]) -> Figures:
    load.fill(records, GROUPS)
    with fresh_target() as target:
        found = run_import(load, target)

    show_copy(f"{records:,} records, {len(load.ends):,} partitions", [found])
    for title, key in (("time for a record", "per_million"), ("memory", "peak_mb")):
        show(f"  {title}", [found[key] / median(first_row, key)], "of the first row's", goal=LEVEL)
    return found


def last_run_row(source: Side, records: int, rounds: int) -> None:
    load = Load(source, "idle", 1, IDLE_PARTITIONS)
    load.fill(records, IDLE_GROUPS)
    with fresh_target() as target:
        run_import(load, target)
        runs = [run_import(load, target) for _ in range(rounds)]
    show_copy(f"the last run, {IDLE_PARTITIONS} partitions, {IDLE_GROUPS} groups", runs, None, Limit(3, share=1))


def run(options: argparse.Namespace) -> None:
    parts = chosen(["mirror", "long", "last", "wide"], options.only)
    records, wide_partitions = (100_000, 100) if options.quick else (1_000_000, 1000)

    with Kafka() as kafka:
        source = Side(kafka.bootstrap)
        load = Load(source, "plain", 1, PARTITIONS)
        load.fill(records, GROUPS)
        first_row = first_rows(load, "mirror" in parts, options.repeats)

        if "long" in parts:
            larger_row(load, 10 * records, first_row)
        if "last" in parts:
            last_run_row(source, records // 10, options.repeats)
        if "wide" in parts:
            load = Load(source, "wide", WIDE_TOPICS, wide_partitions)
            for total in (records, 10 * records):
                show("  until the partitions exist", [larger_row(load, total, first_row)["created"]], "s")
