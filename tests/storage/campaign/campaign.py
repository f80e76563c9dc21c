"""Runs histories of faults against the server, and prints each finding with its seed. README.md has the rules."""

import argparse
import itertools
import os
import random
import signal
import sys
import tempfile
import time
from collections import Counter
from pathlib import Path

from tests.storage.campaign.history import FAULTS, History
from tests.storage.campaign.model import Finding
from tests.storage.campaign.repair.corruption import CORRUPTIONS
from tests.storage.campaign.repair.history import RepairHistory
from tests.storage.campaign.volumes import new_volume
from tests.storage.errors import bad_reads
from tests.support.builds import binary
from tests.support.preload import compile_library


def parse_seeds(text):
    ranges = [part.split("-") for part in text.split(",")]
    return [seed for ends in ranges for seed in range(int(ends[0]), int(ends[-1]) + 1)]


def parse_arguments():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--seeds", type=parse_seeds, help="for example 7 or 1-20,35; default: random ones")
    parser.add_argument("--seconds", type=float, help="begin no history after this time")
    parser.add_argument("--repair", action="store_true", help="histories of corruption and the command repair")
    parser.add_argument("--faults", help=f"default: {','.join(FAULTS)}; with --repair: {','.join(CORRUPTIONS)}")
    parser.add_argument("--volume", choices=("simulated", "ext4", "xfs"), default="simulated")
    parser.add_argument("--program", default=binary())
    parser.add_argument("--all", action="store_true", help="go on after a finding")
    parser.add_argument("--steps", action="store_true", help="print the steps of every history")

    arguments = parser.parse_args()
    if not arguments.seeds and not arguments.seconds:
        parser.error("give --seeds or --seconds")

    known = CORRUPTIONS if arguments.repair else FAULTS
    chosen = set(known if arguments.faults is None else arguments.faults.split(","))
    arguments.faults = [fault for fault in known if fault in chosen]
    if unknown := chosen - {*known, ""}:
        parser.error(f"unknown faults: {unknown}")
    if arguments.repair and not arguments.faults:
        parser.error("--repair needs a fault")
    return arguments


def enter_own_mounts():
    """No mount outlives the campaign."""
    if "CAMPAIGN_UNSHARED" not in os.environ:
        os.environ["CAMPAIGN_UNSHARED"] = "1"
        os.execvp("unshare", ["unshare", "-m" if os.geteuid() == 0 else "-rm", sys.executable, "-B", *sys.argv])


def usable_volume(folder, kind):
    try:
        new_volume(Path(tempfile.mkdtemp(dir=folder)), kind).close()
    except (AssertionError, OSError) as error:
        print(f"{kind} on a loop device is not available, so the simulated volume is used: {error}")
        return "simulated"
    return kind


def run_seed(seed, folder, library, arguments):
    """(history, finding or None)"""
    with tempfile.TemporaryDirectory(dir=folder) as name:
        volume = new_volume(Path(name), arguments.volume)
        kind = RepairHistory if arguments.repair else History
        history = kind(seed, Path(name), volume, library, arguments.program, arguments.faults)
        try:
            history.run()
        except Finding as finding:
            history.lines += [f"    log: {line:.260}" for line in history.machine.complaints("error|warn")[:6]]
            return history, finding
        except Exception:
            print(*history.lines, f"the campaign itself has failed with seed {seed}", sep="\n", flush=True)
            raise
        finally:
            volume.close()
        return history, None


def main(folder, arguments):
    library = compile_library("storage/campaign/preload", folder)
    if arguments.repair:
        library = f"{compile_library(bad_reads.LIBRARY, folder)}:{library}"
    if arguments.volume != "simulated":
        arguments.volume = usable_volume(folder, arguments.volume)

    deadline = time.monotonic() + (arguments.seconds or float("inf"))
    findings, counts = {}, Counter()
    for seed in arguments.seeds or itertools.count(random.randrange(10**9)):
        history, finding = run_seed(seed, folder, library, arguments)
        counts += history.counts + Counter(histories=1)
        if arguments.steps or (finding and finding.args[0] not in findings):
            print(f"==== seed {seed}", *history.lines, sep="\n", flush=True)
        if finding:
            findings.setdefault(finding.args[0], []).append(seed)
            print(f"FINDING with seed {seed}: {finding}", flush=True)
        if (finding and not arguments.all) or time.monotonic() > deadline:
            break

    print(f"{arguments.volume} volume:", ", ".join(f"{count} {name}" for name, count in sorted(counts.items())))
    for kind, seeds in findings.items():
        options = f"--volume {arguments.volume} --faults {','.join(arguments.faults)} --seeds {','.join(map(str, seeds))}"
        print(f"{kind}: {'--repair ' * arguments.repair}{options}")
    return 1 if findings else 0


if __name__ == "__main__":
    parsed = parse_arguments()
    enter_own_mounts()
    signal.signal(signal.SIGTERM, signal.default_int_handler)  # so that the server ends too
    with tempfile.TemporaryDirectory(prefix="campaign-") as temporary:
        sys.exit(main(Path(temporary), parsed))
