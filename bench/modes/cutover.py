"""bench/run --cutover: how long applications are stopped for the last `import` and its --verify-new.

The source is Apache Kafka 4.4, with records of 200 bytes in one topic of 6 partitions. The target is the embedded
log, or one gateway in front of Iggy: Apache's server if IGGY_SERVER names it, otherwise our own listener without
syncs. --only chooses `log` or `bridge`. The mode needs about 6 GB of disk. --quick has a hundredth of the 10 million
records, and a tenth of the groups. CPU time and peak memory are those of the import alone.

With --old PROGRAM, that program and the present one first take turns in a first copy of 1 million records and
5 groups, without a delay. Each copy has a new target of the present program, and a first round is discarded.

Then 10 million records and 1,500 groups are copied, and compared by --verify-new, also without a delay. Before each
round the source gets 10,000 further records, and each group commits a new offset in each partition. A round is one
copy and one --verify-new, each from its start to its exit. They reach the source through a relay that delays all
responses by 20 ms. Requests that are in flight together wait together; TCP's handshake and window have no delay.
The command fails unless --verify-new says "Equal", and the target has the source's ends and positions.
"""

import argparse
import contextlib
import functools
import os
import tempfile
from collections.abc import Iterator
from pathlib import Path

from compare.method import Limit, ratios, take_turns
from compare.servers import iggy_description, start_kafka

from tests.support.bridge import Bridge
from tests.support.builds import binary
from tests.support.migration import Side
from tests.support.relay import Relay, delayed
from tests.support.server import Server, free_ports

from .copies import GROUPS, Load, fresh_target, import_command, measure, show_copy
from .rows import Figures, chosen, column, figure, need_program, show

NEW_RECORDS, DELAY_SECONDS = 10_000, 0.02
SECONDS, MEMORY_MB = Limit(15, share=1), Limit(200, share=1)

# The listener FAR advertises the relay, so that no connection goes around it.
KAFKA_SETTINGS = """\
listeners=PLAINTEXT://127.0.0.1:{port},CONTROLLER://127.0.0.1:{controller_port},FAR://{far}
advertised.listeners=PLAINTEXT://127.0.0.1:{port},FAR://{relay}
listener.security.protocol.map=CONTROLLER:PLAINTEXT,PLAINTEXT:PLAINTEXT,FAR:PLAINTEXT"""


def start_source(stack: contextlib.ExitStack) -> tuple[Side, str]:
    """Kafka, and its address with the delay."""
    port, far = free_ports(), f"127.0.0.1:{free_ports()}"
    relay = Relay([far], replies=functools.partial(delayed, seconds=DELAY_SECONDS))
    stack.callback(relay.close)

    folder = Path(stack.enter_context(tempfile.TemporaryDirectory(prefix="kafka-")))
    settings = KAFKA_SETTINGS.format(port=port, controller_port=port + 1, far=far, relay=relay.address)
    start_kafka(stack, folder, port, settings)
    return Side(f"127.0.0.1:{port}"), relay.address


@contextlib.contextmanager
def fresh_bridge() -> Iterator[Server]:
    kind, settings = ("apache", {}) if os.environ.get("IGGY_SERVER") else ("0.12", {"FSYNC": "never"})
    with Bridge(kind, server_settings=settings) as bridge:
        yield bridge.gateway
        bridge.gateway.kill()
        bridge.server.kill()


TARGETS = {"log": fresh_target, "bridge": fresh_bridge}


def first_copy_rows(load: Load, kind: str, old_program: str, rounds: int) -> None:
    programs = {"present": binary(), "old": old_program}

    def copy(name: str) -> Figures:
        with TARGETS[kind]() as target:
            found = measure(import_command(programs[name], load, target), load, target)
            load.check_groups(target)
            return found

    present, old = (runs[1:] for runs in take_turns(list(programs), copy, range(1 + rounds)).values())

    show_copy(f"{kind}: the first copy of {load.records:,} records", present, MEMORY_MB)
    for title, key, goal in (("time", "seconds", Limit(1)), ("CPU time", "cpu", None)):
        found = ratios(column(present, key), column(old, key))
        show(f"  {title}", found, f"of the old program's {figure(column(old, key))} s", goal=goal)


def copy_and_verify(load: Load, target: Server, source_address: str) -> tuple[Figures, Figures]:
    command = [*import_command(binary(), load, target), f"--from={source_address}"]
    runs = measure(command, load, target), measure([*command, "--verify-new"], load, target)

    last_line = Path(target.folder, "output").read_text().splitlines()[-1]
    if not last_line.startswith("Equal"):
        raise RuntimeError(f"--verify-new says: {last_line}")
    return runs


def cutover_rows(load: Load, kind: str, far_address: str, rounds: int) -> None:
    with TARGETS[kind]() as target:
        copy, verification = copy_and_verify(load, target, load.source.bootstrap)
        show_copy(f"{kind}: {load.records:,} records, {len(load.groups):,} groups", [copy], MEMORY_MB)
        show_copy(f"{kind}: --verify-new of these", [verification], MEMORY_MB)

        pairs = []
        for _ in range(rounds):
            before = dict(load.groups)
            load.fill(load.records + NEW_RECORDS, len(before))
            assert not any(before[group].items() & load.groups[group].items() for group in before)

            pairs.append(copy_and_verify(load, target, far_address))
            load.check_groups(target)

    copies, verifications = (figure(column(runs, "seconds")) for runs in zip(*pairs, strict=True))
    seconds = [sum(column(pair, "seconds")) for pair in pairs]
    parts = f"copy {copies} s, --verify-new {verifications} s"
    show(f"{kind}: the last copy and --verify-new", seconds, "s", parts, goal=SECONDS)
    show("  peak memory", [max(column(pair, "peak_mb")) for pair in pairs], "MB", goal=MEMORY_MB)


def run(options: argparse.Namespace) -> None:
    kinds = chosen(list(TARGETS), options.only)
    records, groups_count = (100_000, 150) if options.quick else (10_000_000, 1500)
    if options.old:
        need_program(options.old)
    if "bridge" in kinds:
        print(f"The bridge is {iggy_description()}.", flush=True)

    with contextlib.ExitStack() as stack:
        source, far_address = start_source(stack)
        load = Load(source, "cutover")

        if options.old:
            load.fill(records // 10, GROUPS)
            for kind in kinds:
                first_copy_rows(load, kind, os.path.abspath(options.old), options.repeats)

        load.fill(records, groups_count)
        for kind in kinds:
            cutover_rows(load, kind, far_address, options.repeats)
