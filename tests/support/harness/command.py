"""Builds, installs and runs the tests of one tier. A tool that cannot be installed is a failure."""

import collections
import contextlib
import io
import os
import signal
import subprocess
import sys
import tempfile
import time
from pathlib import Path

import pytest

from tests import ROOT, TESTS
from tests.support import builds, effort
from tests.support.harness import gates, inconclusive, rotation, schedule, tiers, versions, wheels
from tests.support.harness.arguments import parse
from tests.support.harness.costs import Costs

WORKERS = len(os.sched_getaffinity(0)) + 2  # many tests wait most of the time
PACKAGES_OF_ALL = ("browser", "cppcheck", "format", "groff", "lint-c", "lint-shell", "network", "prometheus", "rsync")
TIMEOUT_SECONDS = {"release": 7200, "apache": 2400, "idle": 7200}  # of one test; otherwise as in pytest.ini
PART_ALIASES = {"services": "systems"}  # the name of this part selects its whole group
LEFT_TO_ALL = """\
Left to ./test --all: the long unit tests, most tests of settings, permissions and metrics, the stub backend,
the clients of other languages, Apache Kafka, clusters, most disk faults, the browser,
the release build, the thread sanitizer, the fuzzers' corpus, promtool, the linters and the type checker."""


def collect(tier):
    """The tests of all tiers. For the tier main, only the files with that marker are imported."""
    early = tiers.files_of_main()
    items = []

    class Collector:
        def pytest_itemcollected(self, item):
            items.append(item)

    with contextlib.redirect_stdout(io.StringIO()) as output:
        paths = early if tier == "main" else [TESTS]
        status = pytest.main(["--collect-only", "-qq", *map(str, paths)], [Collector()])
    if status not in (pytest.ExitCode.OK, pytest.ExitCode.NO_TESTS_COLLECTED):  # in the default tier
        sys.exit(output.getvalue())

    if missed := {str(item.path) for item in items if tiers.selected(item, "main") and item.path not in early}:
        sys.exit(f"./test finds the marker main only in a test's own file: {sorted(missed)}")
    return items


def find(items: list[pytest.Item], tier: str, name: str) -> tuple[str, list[tuple[pytest.Item, tiers.Run]]]:
    """The pattern for pytest, and the runs of a NAME. In --release that can be a group or a part."""
    runs = [(item, run) for item in items for run in tiers.runs(item)]
    if tier == "release":
        if name in gates.GROUPS:
            return "", [(item, run) for item, run in runs if gates.group_of(run) == name]
        if found := [(item, run) for item, run in runs if run.part == PART_ALIASES.get(name, name)]:
            return "", found

    runs = [(item, run) for item, run in runs if run.tier == tier and (name or run.part not in tiers.BY_NAME)]
    return name, [(item, run) for item, run in runs if tiers.matches(item, run, name)]


def plan(items, options):
    """{(tier, part): (patterns, {test: run})}. Ends the program if a name selects nothing."""
    steps = collections.defaultdict(lambda: (set(), {}))

    for name in options.names or [""]:
        tier = options.tier or (tiers.tier_of(name) if name else "main")
        pattern, found = find(items, tier, name)
        if not found:
            command = "./test" if tier == "main" else f"./test --{tier}"
            sys.exit(f"./test: no test of {command} is named {name}; {command} --list prints the names")
        if pattern in (*gates.GATES, *gates.GROUPS, "long") and pattern != tier:
            print(f"Here {name} is only a pattern for names. The whole of it is: {gates.command(name)}", file=sys.stderr)

        for item, run in found:
            patterns, tests = steps[run.tier, run.part]
            patterns.add(pattern)
            tests[item] = run
    return dict(sorted(steps.items()))


def install(tier, tests, is_whole):
    if is_whole and tier in ("all", "release", "apache") and any(run.build for run in tests.values()):
        subprocess.run([ROOT / "tools/setup", *(PACKAGES_OF_ALL if tier == "all" else ["prometheus"])], check=True)
        subprocess.run([TESTS / "peers/setup.sh"], check=True)
    if needs := {part for item in tests for marker in item.iter_markers("needs") for part in marker.args}:
        subprocess.run([TESTS / "peers/setup.sh", *sorted(needs)], check=True)


def prepare(tier, tests, is_whole, costs):
    """Tests can do all this themselves. Here it shows its progress, and does not load the machine beside them."""
    with costs.phase("installation"):
        install(tier, tests, is_whole)

    for build in sorted({run.build for run in tests.values() if run.build}):
        with costs.phase(f"build {build}"):
            builds.program(build)
    if any(item.path.name == "test_fuzz.py" for item in tests):
        with costs.phase("build fuzzers"):
            builds.fuzzers(searching=tier == "long")


def pytest_command(tier, part, patterns, tests, phase, options):
    command = [TESTS / "pytest", f"--tier={tier}", f"--phase={phase}", f"--workers={WORKERS}"]
    command += [f"--name={pattern}" for pattern in sorted(patterns)]

    values = {"part": part, "seed": options.seed, "minutes": options.minutes}
    command += [f"--{key}={value}" for key, value in values.items() if value is not None]
    if options.one_node:
        command += ["--one-node"]

    timeout = TIMEOUT_SECONDS.get(phase) or TIMEOUT_SECONDS.get(tier)
    if tier == "long" or (tier == "apache" and options.minutes):
        timeout = 60 * (options.minutes or effort.LONG_MINUTES) + 1200
    if timeout:
        command += [f"--timeout={timeout}", "-o", f"faulthandler_timeout={timeout + 120}"]

    if phase == "parallel" and len(tests) > 1:
        command += [f"--numprocesses={min(WORKERS, len(tests))}"]
    if tier in tiers.ON_REQUEST:
        command += ["-vv"]

    # The time budget of the tier long depends on the tests of all phases.
    return [*command, *sorted({item.path for item in tests if tier == "long" or schedule.phase(item) == phase})]


def run_phases(title, commands, costs):
    """Returns their exit statuses. The idle phase gets the CPU time that the other two leave."""
    commands = {one: [*command, f"--costs={costs.file_of(f'{title} {one}')}"] for one, command in commands.items()}
    statuses = set()

    with tempfile.TemporaryFile("w+") as output:
        idle = commands.get("idle") and subprocess.Popen(["nice", "-n19", *commands["idle"]], stdout=output)
        for phase in ("parallel", "alone"):
            if phase in commands:
                with costs.phase(f"{title} {phase}"):
                    statuses.add(subprocess.call(commands[phase]))

        if idle:
            print("the linters", flush=True)
            with costs.phase(f"{title} idle"):  # all its CPU time, but only the time that it adds to the run
                statuses.add(idle.wait())
            output.seek(0)
            print(output.read(), end="", flush=True)
    return statuses


def run_step(tier, part, patterns, tests, options, costs):
    """Runs the tests of one tier, or of one part of --release. Returns "passed", "FAILED" or "INCONCLUSIVE"."""
    title = f"{tier} {part}" if part else tier
    prepare(tier, tests, "" in patterns, costs)
    print(f"== {title}: {len(tests)} tests", flush=True)

    with tempfile.NamedTemporaryFile("r") as undecided:
        phases = {schedule.phase(item) for item in tests}
        commands = {one: pytest_command(tier, part, patterns, tests, one, options) for one in phases}
        commands = {one: [*command, f"--inconclusive={undecided.name}"] for one, command in commands.items()}
        statuses = run_phases(title, commands, costs)
        if statuses - {0, inconclusive.STATUS}:
            return "FAILED"

        histories = {item.nodeid for item in tests if item.get_closest_marker("history")}
        names = set(undecided.read().splitlines())

    if names and histories:
        print(f"Conclusive: {len(histories - names)} of {len(histories)} histories.")
    return "INCONCLUSIVE" if any(statuses) and not inconclusive.is_minority(names, histories) else "passed"


def find_iggy_server():
    program = Path(os.environ.get("IGGY_SERVER", "")).resolve()
    if not program.is_file():
        sys.exit("IGGY_SERVER must be the path of Apache Iggy's program iggy-server (tests/bridge/apache/README.md)")
    os.environ["IGGY_SERVER"] = str(program)
    print(versions.headline(), flush=True)


def main(scratch):
    options, costs = parse(sys.argv[1:]), Costs(scratch)
    if options.oldest:
        print(rotation.report())
        return 0

    with costs.phase("collection"):
        items = collect(options.tier or (None if options.names else "main"))
        if options.tier == "all" and not options.names:
            gates.check(items)
        steps = plan(items, options)

    if options.list:
        signal.signal(signal.SIGPIPE, signal.SIG_DFL)  # the reader may stop early
        for (_, part), (_, tests) in steps.items():
            listed = [one for one in tests.items() if not (options.one_node and versions.has_three_nodes(one[0]))]
            print("\n".join(f"{part + ': ' if part else ''}{tiers.name(*test)}" for test in listed))
        return 0

    not_run = ""
    if ("apache", None) in steps:
        find_iggy_server()
        not_run = versions.leave_out(steps["apache", None][1], options.one_node)

    with costs.phase("installation"):
        not_run += wheels.leave_out(steps)

    results = {"FAILED": [], "INCONCLUSIVE": [], "passed": []}
    for (tier, part), (patterns, tests) in steps.items():
        results[run_step(tier, part, patterns, tests, options, costs)].append(f"{tier} {part}" if part else tier)

    print(costs.report())
    costs.save(ROOT / "build/test-times.tsv")
    if ("main", None) in steps:
        print(LEFT_TO_ALL)
    print(not_run, end="")

    words = [f"{word} ({', '.join(results[word])})" for word in ("FAILED", "INCONCLUSIVE") if results[word]]
    print(f"./test: {', '.join(words) or 'passed'} after {(time.monotonic() - costs.began) / 60:.1f} minutes")
    return 1 if results["FAILED"] else inconclusive.STATUS if results["INCONCLUSIVE"] else 0


if __name__ == "__main__":
    try:
        with tempfile.TemporaryDirectory(prefix="test-costs-") as folder:
            sys.exit(main(Path(folder)))
    except subprocess.CalledProcessError as error:
        sys.exit(f"./test: FAILED: {' '.join(map(str, error.cmd))}")
    except pytest.UsageError as error:
        sys.exit(f"./test: FAILED: {error}")
    except KeyboardInterrupt:
        sys.exit(130)
