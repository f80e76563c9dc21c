"""The tests of --apache that can run on the server in IGGY_SERVER.

A test runs on any version unless it has the marker `protocol_0_11`. Without that marker, the tests' own Iggy
clients fail it on every server, so a missing marker also shows on a server with protocol 0.11."""

import contextlib
import subprocess
import sys
from collections import Counter, defaultdict
from collections.abc import Iterator
from typing import Any, NoReturn

import pytest

from tests.support import apache, sdk, wire
from tests.support.harness import tiers
from tests.support.wait import TimedOut

OTHER_PROTOCOL = "they need an Iggy client or the rules of protocol 0.11, and {}"
NOT_REAL = "the stand-in lacks the separate nodes, storage, TLS and variables of Apache's server"


def _has(item: pytest.Item, marker: str) -> bool:
    return any(not one.args or one.args[0] in item.name for one in item.iter_markers(marker))


def reason_against(item: pytest.Item, any_version: bool) -> str | None:
    """Why this test of --apache does not run, or None. Without IGGY_SERVER, only the option decides."""
    if _has(item, "protocol_0_11"):
        if any_version:
            return OTHER_PROTOCOL.format("--any-version was given")
        if apache.is_given() and apache.version().generation != "0.11":
            return OTHER_PROTOCOL.format(f"the server has {apache.version().protocol}")

    return NOT_REAL if _has(item, "real_iggy") and apache.is_standin() else None


def headline() -> str:
    """Raises pytest.UsageError if the server does not name its protocol."""
    try:
        version = apache.version()
    except (RuntimeError, OSError, TimedOut, wire.Silence) as error:
        raise pytest.UsageError(f"the version of IGGY_SERVER is unknown: {str(error) or 'no reply'}") from None

    server = "the stand-in" if apache.is_standin() else f"Iggy {version.release}".strip()
    return f"IGGY_SERVER is {server} with protocol {version.protocol}"


def leave_out(tests: dict[pytest.Item, tiers.Run], any_version: bool) -> str:
    """Removes the tests that do not run. Returns the lines that name the server and those tests."""
    files: dict[str, Counter[str]] = defaultdict(Counter)
    for item in list(tests):
        if reason := reason_against(item, any_version):
            files[reason][tiers.file_of(item)] += 1
            del tests[item]

    report = ""
    for reason, counts in files.items():
        report += f"NOT RUN, because {reason}:\n"
        report += "".join(f"  {count} of tests/{file}\n" for file, count in counts.items())
    report += f"{headline()}\n"

    if not tests:
        sys.exit(f"{report}./test: FAILED: no test is left")
    return report


def _refuse(*_arguments: Any, **_named: Any) -> NoReturn:
    pytest.fail("a test of --apache that uses an Iggy client needs the marker protocol_0_11")


@contextlib.contextmanager
def guarded(item: pytest.Item) -> Iterator[None]:
    """Surrounds a test and its fixtures."""
    spawn = subprocess.Popen.__init__

    def spawn_without_sdk(process: Any, args: Any, *more: Any, **options: Any) -> None:
        if any(command[0] in str(args) for command in sdk.SDKS.values()):
            _refuse()
        spawn(process, args, *more, **options)

    with pytest.MonkeyPatch.context() as patch:
        if item.get_closest_marker("apache") and not _has(item, "protocol_0_11"):
            patch.setattr(wire.Connection, "__init__", _refuse)
            patch.setattr(subprocess.Popen, "__init__", spawn_without_sdk)
        yield
