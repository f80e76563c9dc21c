"""./run, the image and the tests in a new Debian 12 with nothing installed but git."""

import subprocess

import pytest

from tests import ROOT

PARTS = {"run image test": "clean-debian", "all": "clean-debian-all"}


@pytest.mark.build(None)
@pytest.mark.parametrize("steps", [pytest.param(steps, marks=pytest.mark.release(part)) for steps, part in PARTS.items()])
def test_clean_debian(steps):
    assert subprocess.call([ROOT / "tools/clean_debian", *steps.split()]) == 0
