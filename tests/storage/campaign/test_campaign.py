"""The campaign finds nothing in the server, and it does find a server that breaks its promise."""

import re
import subprocess
import sys
import warnings

import pytest

from tests import TESTS
from tests.support import effort
from tests.support.builds import binary
from tests.support.gated import in_packages_for, one_in

pytestmark = pytest.mark.slow

SEEDS = "1-24"
REPAIR_SEEDS = "206,221"


def campaign(*options):
    """(exit status, output)"""
    command = [sys.executable, "-m", "tests.storage.campaign.campaign", *map(str, options)]
    done = subprocess.run(command, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True, check=False)
    print(done.stdout)
    return done.returncode, done.stdout


def finds_nothing(*options):
    status, output = campaign(*options)
    assert status == 0, [line for line in output.splitlines() if line.startswith("FINDING")] or output[-500:]
    return output


@pytest.mark.parametrize(
    "seeds",
    [
        "1-3",
        pytest.param("4-12", marks=pytest.mark.release(builds=["asan"])),
        pytest.param("13-18", marks=pytest.mark.release("packages")),
        pytest.param("19-24", marks=pytest.mark.release),
    ],
)
def test_fixed_seeds_find_nothing(seeds):
    finds_nothing("--seeds", seeds)


def test_a_server_that_does_not_sync_records_is_found(tmp_path):
    program = tmp_path / "server"
    program.write_text(f"#!/bin/sh\nIGGY_KAFKA_FSYNC=never exec '{binary()}'\n")
    program.chmod(0o755)

    status, output = campaign("--seeds", SEEDS, "--faults", "power", "--program", program)
    assert status == 1 and re.search("FINDING.*(is lost|are lost|never stored)", output), output[-500:]


def test_fixed_seeds_find_nothing_in_repair():
    finds_nothing("--repair", "--seeds", REPAIR_SEEDS)


WRONG_REPAIRS = {  # the script, and the finding
    "hides its loss": (
        '"$program" "$@" | grep -v lost:; status=$PIPESTATUS; rm -f "$data"/repair-*/report.txt',
        "are lost",
    ),
    "ignores the backup": (
        'for word; do [[ $word == --from=* ]] || words+=("$word"); done; "$program" "${words[@]}"; status=$?',
        "not restored",
    ),
    "always writes": ('"$program" "$@"; status=$?; touch "$data/offsets.log"', "changes a sound directory"),
}


@pytest.mark.parametrize("fault", one_in("upgrades", "hides its loss", WRONG_REPAIRS))
def test_a_wrong_repair_is_found(tmp_path, fault):
    script, finding = WRONG_REPAIRS[fault]
    program = tmp_path / "server"
    others = f"program='{binary()}'; [[ $1 == repair ]] || exec \"$program\" \"$@\""
    program.write_text(f"#!/bin/bash\n{others}\nlast=${{!#}}; data=${{last#--data-dir=}}\n{script}\nexit $status\n")
    program.chmod(0o755)

    status, output = campaign("--repair", "--seeds", "1-15", "--all", "--faults", "bit", "--program", program)
    assert status == 1 and re.search(f"FINDING.*{finding}", output), output[-500:]


@pytest.mark.parametrize(
    "options",
    [
        pytest.param([], id="simulated", marks=pytest.mark.long(20)),
        pytest.param(["--repair"], id="in-repair", marks=pytest.mark.long(8)),
        *(pytest.param(["--volume", one], id=one, marks=pytest.mark.long(4)) for one in ("ext4", "xfs")),
        pytest.param(["--volume", "ext4"], id="ext4-briefly", marks=in_packages_for(30)),
    ],
)
def test_random_seeds_find_nothing(options, seconds):
    if "--volume" in options:
        subprocess.run([f"{TESTS}/../tools/setup", "file-systems"], check=False)

    for line in finds_nothing("--seconds", seconds, "--all", *options).splitlines():
        if "the simulated volume is used" in line:
            assert effort.tier() == "long", line  # a gate must have the real file system
            warnings.warn(line, stacklevel=1)
