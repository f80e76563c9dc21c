"""The checks of tools/check pass on this checkout."""

import subprocess

import pytest

from tests import ROOT

NO_BUILD = pytest.mark.build(None)
MARKS = {
    "cppcheck": [NO_BUILD, pytest.mark.idle],
    "format": [NO_BUILD],
    "lint": [NO_BUILD, pytest.mark.idle, pytest.mark.needs("librdkafka", "standin")],
    "manifests": [NO_BUILD, pytest.mark.needs("helm")],
    "settings": [pytest.mark.build("asan"), pytest.mark.quick],
}
NAMES = sorted(path.name.removeprefix("check_") for path in ROOT.glob("tools/check_*"))


@pytest.mark.parametrize("name", [pytest.param(one, marks=MARKS.get(one, [NO_BUILD, pytest.mark.quick])) for one in NAMES])
def test_check(name):
    assert subprocess.call([ROOT / "tools/check", name]) == 0
