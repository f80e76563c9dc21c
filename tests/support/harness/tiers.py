"""The tiers in which a test runs, on which build, and under which name. pytest.ini explains the markers."""

import itertools
import re
from pathlib import Path
from typing import NamedTuple

import pytest

from tests import TESTS

TIERS = ("main", "all", "release", "long", "apache")
ON_REQUEST = ("release", "long", "apache")  # ./test --all leaves these out
BY_NAME = ("clean-debian-all",)  # ./test --release without a name leaves these parts out
UNNAMED_FOLDERS = ("bridge", "operations", "storage")  # the names in their subfolders begin with the subfolder

# In --all, a test without the marker `build` uses the build asan, except here. The closest folder decides.
FOLDER_BUILDS = {
    # The time of --all allows no more. Many files of these three have the marker build("asan").
    "bridge": "release",
    "clients": "release",
    "operations": "release",
    "clients/tls": "asan",
    "operations/commands": "asan",
    # These tests judge the broker's memory, to which a sanitizer adds its own.
    "server/hostile": "release",
}


class Run(NamedTuple):
    tier: str
    build: str | None  # None: the test starts no server
    part: str | None = None  # of --release


def file_of(item):
    return item.nodeid.partition("::")[0]


def _path(item):
    return file_of(item).removesuffix(".py").split("/")


def _release_runs(item, builds, part=None):
    """A part has one build, because the fixtures of a file can keep a server for all its tests."""
    return [Run("release", one, one if one in ("asan", "tsan") else part or _path(item)[0]) for one in builds]


def _build(item: pytest.Item, default: str) -> str | None:
    """That of the marker `build`, if the test has one."""
    marker = item.get_closest_marker("build")
    if marker and marker.args[0] == "release" and not marker.kwargs.get("reason"):
        raise pytest.UsageError(f'{item.nodeid}: build("release") needs a reason, because it has no assertions')
    return marker.args[0] if marker else default


def _folder_build(item: pytest.Item) -> str:
    folders = map(str, Path(file_of(item)).parents)
    return next((FOLDER_BUILDS[one] for one in folders if one in FOLDER_BUILDS), "asan")


def runs(item):
    """Never empty, so no test can be left out by mistake."""
    marker = item.get_closest_marker
    is_main = any(not one.args or one.args[0] in item.name for one in item.iter_markers("main"))
    is_main = is_main and not marker("costly")
    build = _build(item, "asan" if is_main else _folder_build(item))

    if apache := marker("apache"):
        return [Run("apache", apache.kwargs.get("build", "release"))]
    if release := marker("release"):
        return _release_runs(item, release.kwargs.get("builds") or [build and "release"], *release.args)
    if long := marker("long"):
        short = [Run("all", build)] if "short" in long.kwargs else []
        return [*short, Run("long", _build(item, "release"))]

    repeats = _release_runs(item, marker("repeated").args) if marker("repeated") else []
    main = [Run("main", build and "asan")] if is_main else []
    return [*main, Run("all", build), *repeats]


def files_of_main():
    """The test files whose text has the marker `main`. This needs no import."""
    files = sorted({*TESTS.rglob("test_*.py"), *TESTS.rglob("*_test.py")})
    return [file for file in files if re.search(r"\bmark\.main\b", file.read_text())]


def name(item, run):
    """Such as unit.wire, clients.tls.reload.a-new-certificate, or asan.apache.bridge.topics.a-claim.apache."""
    path = _path(item)
    if path[0] in UNNAMED_FOLDERS and len(path) > 2:
        del path[0]

    function, _, parameters = item.name.removesuffix("]").partition("[")
    prefixes = [run.build != "release" and run.build, run.tier in ON_REQUEST and run.tier]
    words = [word.removeprefix("test_") for word in [*prefixes, *path, function, parameters] if word]
    return ".".join(word for word, _ in itertools.groupby(words)).replace("_", "-")


def tier_of(pattern):
    """Where ./test looks for a name that comes without an option for the tier."""
    found = re.match(rf"\^?(?:[at]san\W+)?({'|'.join(ON_REQUEST)})\b", pattern)
    return found[1] if found else "all"


def matches(item, run, pattern):
    """Searches the name and the path. Outside square brackets, - and _ match any separator."""
    loose = re.sub(r"(\[.*?\]|\\.)|[-_]", lambda found: found[1] or ".", pattern)
    return any(re.search(loose, text) for text in (name(item, run), f"tests/{item.nodeid}"))


def selected(item, tier, part=None, patterns=()):
    """The runs of a test that belong to this selection."""
    found = [run for run in runs(item) if run.tier == tier and part in (None, run.part)]
    return [run for run in found if not patterns or any(matches(item, run, one) for one in patterns)]
