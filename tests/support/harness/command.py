"""Builds, installs and runs the tests of one tier. A tool that cannot be installed is a failure.

Without an option: the unit tests, and the main job on both backends. That needs only gcc and Python."""

import argparse
import collections
import contextlib
import io
import os
import re
import signal
import subprocess
import sys
import tempfile
import time
from pathlib import Path

import pytest

from tests import ROOT, TESTS
from tests.support import builds, effort
from tests.support.harness import inconclusive, schedule, tiers

WORKERS = len(os.sched_getaffinity(0)) + 1  # many tests wait most of the time
PACKAGES_OF_ALL = ("browser", "cppcheck", "format", "fuzz", "groff", "lint-c", "lint-shell", "network", "prometheus")
TIMEOUT_SECONDS = {"release": 7200, "apache": 2400, "idle": 7200}  # of one test; otherwise as in pytest.ini


def parse(arguments):
    parser = argparse.ArgumentParser("./test", description=__doc__, formatter_class=argparse.RawTextHelpFormatter)
    choice = parser.add_mutually_exclusive_group()
    for tier, text in {
        "quick": "unit tests, checks, and a short run of the real server",
        "all": "everything that a change must pass",
        "release": "the finite long tests; a NAME can be one of their parts",
        "long": f"[MINUTES]: fuzzers, campaigns and the soak test share this time ({effort.LONG_MINUTES})",
        "apache": "the bridge in front of Apache Iggy's server, whose program IGGY_SERVER names",
    }.items():
        choice.add_argument(f"--{tier}", dest="tier", action="store_const", const=tier, help=text)
    parser.add_argument("--list", action="store_true", help="print the names of the tests instead")
    parser.add_argument("--seed", type=int, help="repeats the choices of a test that has printed this seed")
    parser.add_argument("--minutes", type=float, help="the time of --long, or of apache.cluster.faults")
    parser.add_argument("names", metavar="NAME", nargs="*", help="a regular expression for names or paths of tests")

    # argparse knows no option whose value is present only if it is a number.
    words = list(arguments)
    for at in range(1, len(words)):
        if words[at - 1] == "--long" and re.fullmatch(r"-?[\d.]+", words[at]):
            words[at] = f"--minutes={words[at]}"
    options = parser.parse_intermixed_args(words)

    if options.minutes is not None and not 0 < options.minutes < 1e6:
        parser.error("the minutes must be a positive number")
    for name in options.names:
        try:
            re.compile(name)
        except re.error as error:
            parser.error(f"{name} is no regular expression: {error}")
    return options


def collect():
    """The tests of all tiers."""
    items = []

    class Collector:
        def pytest_itemcollected(self, item):
            items.append(item)

    with contextlib.redirect_stdout(io.StringIO()) as output:
        status = pytest.main(["--collect-only", "-qq", str(TESTS)], [Collector()])
    if status:
        sys.exit(output.getvalue())
    return items


def plan(items, options):
    """{(tier, part): (patterns, {test: run})}. Ends the program if a name selects nothing."""
    parts = {run.part for item in items for run in tiers.runs(item) if run.part}
    steps = collections.defaultdict(lambda: (set(), {}))

    for name in options.names or [""]:
        tier = options.tier or (tiers.tier_of(name) if name else "main")
        part, pattern = (name, "") if tier == "release" and name in parts else (None, name)
        found = [(item, run) for item in items for run in tiers.selected(item, tier, part, [pattern])]
        if not found:
            sys.exit(f"./test: no test of --{tier} is named {name}; ./test --{tier} --list prints the names")

        for item, run in found:
            patterns, tests = steps[tier, run.part]
            patterns.add(pattern)
            tests[item] = run
    return dict(sorted(steps.items()))


def prepare(tier, tests, is_whole):
    """Tests can do all this themselves. Here it shows its progress, and does not load the machine beside them."""
    if is_whole and tier in ("all", "release", "apache") and any(run.build for run in tests.values()):
        subprocess.run([ROOT / "tools/setup", *(PACKAGES_OF_ALL if tier == "all" else ["prometheus"])], check=True)
        subprocess.run([TESTS / "peers/setup.sh"], check=True)
    elif needs := {part for item in tests for marker in item.iter_markers("needs") for part in marker.args}:
        subprocess.run([TESTS / "peers/setup.sh", *sorted(needs)], check=True)

    for build in sorted({run.build for run in tests.values() if run.build}):
        builds.program(build)
    if any(item.path.name == "test_fuzz.py" for item in tests):
        builds.fuzzers(optimized=tier == "long")


def pytest_command(tier, part, patterns, tests, phase, options):
    command = [TESTS / "pytest", f"--tier={tier}", f"--phase={phase}", f"--workers={WORKERS}"]
    command += [f"--name={pattern}" for pattern in sorted(patterns)]

    values = {"part": part, "seed": options.seed, "minutes": options.minutes}
    command += [f"--{key}={value}" for key, value in values.items() if value is not None]

    timeout = TIMEOUT_SECONDS.get(phase) or TIMEOUT_SECONDS.get(tier)
    if tier == "long" or (tier == "apache" and options.minutes):
        timeout = 60 * (options.minutes or effort.LONG_MINUTES) + 1200
    if timeout:
        command += [f"--timeout={timeout}", "-o", f"faulthandler_timeout={timeout + 120}"]

    if phase == "parallel" and len(tests) > 1:
        command += [f"--numprocesses={min(WORKERS, len(tests))}"]
    if tier in tiers.ON_REQUEST:
        command += ["-vv"]
    return [*command, *sorted({item.path for item in tests})]


def run_phases(commands):
    """Returns their exit statuses. The idle phase gets the CPU time that the other two leave."""
    with tempfile.TemporaryFile("w+") as output:
        idle = commands.get("idle") and subprocess.Popen(["nice", "-n19", *commands["idle"]], stdout=output)
        statuses = [subprocess.call(commands[phase]) for phase in ("parallel", "alone") if phase in commands]

        if idle:
            print("the linters", flush=True)
            statuses.append(idle.wait())
            output.seek(0)
            print(output.read(), end="", flush=True)
    return set(statuses)


def left_to_all(items, tests):
    left = [item for item in items if item not in tests and tiers.selected(item, "all")]
    counts = collections.Counter(re.match(r"(?:test_)?(\w+)", item.nodeid)[1] for item in left)
    return (
        f"Left to ./test --all: {len(left)} tests ({', '.join(f'{key} {count}' for key, count in counts.items())}).\n"
        "They add the clients of other languages, Apache Kafka, clusters, disk faults, the browser, the release\n"
        "build, the thread sanitizer, the fuzzers' corpus, promtool, the linters and the type checker."
    )


def find_iggy_server():
    program = Path(os.environ.get("IGGY_SERVER", "")).resolve()
    if not program.is_file():
        sys.exit("IGGY_SERVER must be the path of Apache Iggy's program iggy-server (tests/bridge/apache/README.md)")
    os.environ["IGGY_SERVER"] = str(program)


def main():
    options, began = parse(sys.argv[1:]), time.monotonic()
    items = collect()
    steps = plan(items, options)
    if options.list:
        signal.signal(signal.SIGPIPE, signal.SIG_DFL)  # the reader may stop early
        for (_, part), (_, tests) in steps.items():
            print("\n".join(f"{part + ': ' if part else ''}{tiers.name(*test)}" for test in tests.items()))
        return 0

    if ("apache", None) in steps:
        find_iggy_server()

    failed, undecided = [], []
    for (tier, part), (patterns, tests) in steps.items():
        title = f"{tier} {part}" if part else tier
        prepare(tier, tests, "" in patterns)
        print(f"== {title}: {len(tests)} tests", flush=True)

        phases = {schedule.phase(item) for item in tests}
        statuses = run_phases({one: pytest_command(tier, part, patterns, tests, one, options) for one in phases})
        if statuses - {0, inconclusive.STATUS}:
            failed.append(title)
        elif any(statuses):
            undecided.append(title)
        if tier in tiers.PYTHON_ONLY:
            print(left_to_all(items, tests))

    results = {"FAILED": failed, "INCONCLUSIVE": undecided}
    verdict = ", ".join(f"{word} ({', '.join(titles)})" for word, titles in results.items() if titles) or "passed"
    print(f"./test: {verdict} after {(time.monotonic() - began) / 60:.1f} minutes")
    return 1 if failed else inconclusive.STATUS if undecided else 0


if __name__ == "__main__":
    try:
        sys.exit(main())
    except subprocess.CalledProcessError as error:
        sys.exit(f"./test: FAILED: {' '.join(map(str, error.cmd))}")
    except KeyboardInterrupt:
        sys.exit(130)
