"""./run and the tests in new roots of Debian, with nothing installed but git and the compilers."""

import subprocess

import pytest

from tests import ROOT

# The part of --release, and the arguments of tools/clean_debian.
SYSTEMS = {
    "12": ("packages", "run"),
    "13": ("clean-debian", "--debian=trixie no-apt sudo-test"),
    "testing": ("clean-debian", "--debian=testing sudo-run sudo-test"),
    "12-all": ("clean-debian-all", "all"),
}


@pytest.mark.build(None)
@pytest.mark.parametrize("system", [pytest.param(one, marks=pytest.mark.release(SYSTEMS[one][0])) for one in SYSTEMS])
def test_clean_debian(system):
    assert subprocess.call([ROOT / "tools/clean_debian", *SYSTEMS[system][1].split()]) == 0
