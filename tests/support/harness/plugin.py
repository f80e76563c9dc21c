"""The pytest plugin that selects the tests of a tier, and gives each its build."""

import gc
import os
import random
from collections.abc import Generator

import pytest

from tests.support import apache, builds, effort, peers
from tests.support.harness import schedule, tiers, versions, wheels

GIVEN_PROGRAM = os.environ.get("IGGY_KAFKA_BIN")
RUN = pytest.StashKey[tiers.Run]()
BUDGET = pytest.StashKey[schedule.Budget]()


def pytest_addoption(parser):
    add = parser.getgroup("tiers").addoption
    add("--tier", type=lambda name: "main" if name == "quick" else name, choices=tiers.TIERS, default="all", help="default: all")
    add("--part", help="only this part of the tier release")
    add("--name", action="append", default=[], help="only tests whose name or path has this regular expression")
    add("--one-node", action="store_true", help="only the tests of the tier apache that have one node of Iggy")
    add("--phase", choices=schedule.PHASES, help="only the tests that ./test runs in this phase")
    add("--workers", type=int, default=1, help="the number of workers that share the time budget")
    add("--seed", type=int, help="repeats the choices of a test that has printed this seed")
    add("--minutes", type=float, help="the time budget of the tier long, or of apache.cluster.faults")


def pytest_configure(config):
    if config.option.tier == "release" and not config.option.part:
        raise pytest.UsageError("--tier=release needs --part, which decides the build; see ./test --release --list")

    if not hasattr(config, "workerinput"):  # a worker inherits the variables
        effort.choose(config.option.tier, config.option.seed, random.randrange(1_000_000))
    os.environ["ASAN_OPTIONS"] = builds.ASAN_OPTIONS
    os.environ["TSAN_OPTIONS"] = "halt_on_error=1"


@pytest.hookimpl(tryfirst=True)
def pytest_sessionstart(session):
    if session.config.option.tier == "apache" and apache.is_given():
        versions.headline()  # asks the server, so that the workers inherit its version


@pytest.hookimpl(wrapper=True)
def pytest_collection() -> Generator[None, object, object]:
    """Modules and tests live until the end, so the garbage collector need not visit them after each file."""
    gc.disable()
    try:
        return (yield)
    finally:
        gc.freeze()
        gc.enable()


def share_time(config, items):
    def weights(phase):
        return {one: one.get_closest_marker("long").args[0] for one in items if schedule.phase(one) == phase}

    seconds = 60 * (config.option.minutes or effort.LONG_MINUTES)
    budget = schedule.Budget(seconds, weights("parallel"), weights("alone"), config.option.workers)
    config.stash[BUDGET] = budget
    return {item: f"queue-{number}" for number, queue in enumerate(budget.queues) for item in queue}


@pytest.hookimpl(trylast=True)
def pytest_collection_modifyitems(config, items):
    options = config.option
    for item in items:
        found = tiers.selected(item, options.tier, options.part, options.name)
        if found and options.tier == "apache" and versions.reason_against(item, options.one_node):
            continue
        if found and not wheels.is_left_out(item, options.tier):
            item.stash[RUN] = found[0]

    groups = schedule.groups([item for item in items if RUN in item.stash])
    if groups and options.tier == "long":
        groups = share_time(config, groups)
    else:
        groups = dict(sorted(groups.items(), key=lambda pair: schedule.position(*pair)))

    groups = {item: group for item, group in groups.items() if options.phase in (None, schedule.phase(item))}
    for item, group in groups.items():
        if group:
            item.add_marker(pytest.mark.xdist_group(group))

    config.hook.pytest_deselected(items=[item for item in items if item not in groups])
    items[:] = groups


@pytest.hookimpl(tryfirst=True)
def pytest_runtest_setup(item):
    peers.python_only = tiers.runs(item)[0].tier == "main"
    peers.has_sdk_marker = wheels.needs_sdk(item)
    if item.get_closest_marker("root"):
        assert not peers.python_only, "a test with the marker main needs root"
        if os.geteuid() != 0:
            pytest.fail("this test needs root; tests/pytest -m 'not root' leaves it out", pytrace=False)

    for marker in item.iter_markers("needs"):
        peers.need(*marker.args)

    if build := item.stash[RUN].build:
        os.environ["IGGY_KAFKA_BIN"] = GIVEN_PROGRAM or builds.program(build)


@pytest.hookimpl(wrapper=True)
def pytest_runtest_protocol(item, nextitem):
    """A client that nobody has closed must not connect to the servers of the next file."""
    result = yield
    if nextitem and nextitem.path != item.path:
        gc.collect()
    return result


def forbid_skip(report):
    if report.skipped:
        report.outcome, report.longrepr = "failed", f"no test may be skipped: {report.longrepr}"
        vars(report).pop("wasxfail", None)
    return report


@pytest.hookimpl(wrapper=True, tryfirst=True)
def pytest_runtest_makereport():
    return forbid_skip((yield))


@pytest.hookimpl(wrapper=True, tryfirst=True)
def pytest_make_collect_report():
    return forbid_skip((yield))


def pytest_terminal_summary(terminalreporter, exitstatus):
    options = terminalreporter.config.option
    if options.tier == "apache" and apache.is_given() and not options.phase:  # ./test prints it itself
        terminalreporter.write_line(versions.headline())
    if exitstatus == pytest.ExitCode.TESTS_FAILED:
        terminalreporter.write_line(f"Tests that draw a seed had --seed={effort.seed()}")


@pytest.fixture
def seconds(request):
    """How long a test with the marker `long` may go on."""
    if BUDGET in request.config.stash:
        return request.config.stash[BUDGET].take(request.node)
    return request.node.get_closest_marker("long").kwargs["short"]
