"""Makes the same seeded calls on Apache's server, whose program IGGY_SERVER names, and on the embedded log.
Prints each kind of difference that is not accepted, with an example. The exit status is then 1."""

import argparse
import os
import sys
import tempfile
import traceback
from pathlib import Path

from tests.server.iggy.differential import recording
from tests.server.iggy.differential.compare import Findings, compare


def seed_range(text: str) -> range:
    first, _, last = text.partition("-")
    return range(int(first), int(last or first) + 1)


def run_seed(seed: int, options: argparse.Namespace, findings: Findings) -> None:
    kept = options.keep and recording.path_of(options.keep, seed)

    with tempfile.TemporaryDirectory(prefix="differential-") as folder:
        if kept and kept.exists():
            results = recording.read(kept, seed, options.calls)
        else:
            results = recording.record(seed, options.calls, f"{folder}/apache", options.program)
        if kept and not kept.exists():
            recording.write(kept, results)

        if options.trace:
            print(*(f"{number} {call} -> {result}" for number, (call, result) in enumerate(results, 1)), sep="\n")
        compare(seed, results, f"{folder}/log", findings, options.program)


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("program", type=os.path.abspath, help="a build of iggy-gateway-kafka")
    parser.add_argument("seeds", type=seed_range, help="such as 7 or 1-20; seed 0 tries every edge case")
    parser.add_argument("calls", type=int, nargs="?", default=recording.CALLS, help="for each seed, at least (%(default)s)")
    parser.add_argument("--keep", type=Path, metavar="FOLDER", help="saves the results of Apache's server there, and uses those that exist")
    parser.add_argument("--trace", action="store_true", help="prints each call with the result of Apache's server")
    options = parser.parse_args()

    findings = Findings()
    for seed in options.seeds:
        try:
            run_seed(seed, options, findings)
        except Exception:  # the other seeds still run
            findings.add(f"seed {seed} has failed", "\n" + traceback.format_exc())

    print(findings.report(), findings.summary(), sep="\n")
    return int(bool(findings.kinds))


if __name__ == "__main__":
    sys.exit(main())
