"""The campaign finds nothing in the server, and it does find a server that breaks its promise."""

import os
import re
import subprocess
from pathlib import Path

import pytest
from server import BINARY, TESTS

SEEDS = "1-24"
SECONDS = int(os.environ.get("CAMPAIGN_SECONDS", "3600"))


def campaign(*options):
    """(exit status, output)"""
    command = [Path(__file__).with_name("run"), *map(str, options)]
    done = subprocess.run(command, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True, check=False)
    print(done.stdout)
    return done.returncode, done.stdout


def finds_nothing(*options):
    status, output = campaign(*options)
    assert status == 0, [line for line in output.splitlines() if line.startswith("FINDING")] or output[-500:]


def test_fixed_seeds_find_nothing():
    finds_nothing("--seeds", SEEDS)


def test_a_server_that_does_not_sync_records_is_found(tmp_path):
    program = tmp_path / "server"
    program.write_text(f"#!/bin/sh\nIGGY_KAFKA_FSYNC=never exec '{BINARY}'\n")
    program.chmod(0o755)

    status, output = campaign("--seeds", SEEDS, "--faults", "power", "--program", program)
    assert status == 1 and re.search("FINDING.*(is lost|are lost|never stored)", output), output[-500:]


@pytest.mark.long
def test_an_hour_of_random_seeds_finds_nothing():
    finds_nothing("--seconds", SECONDS, "--all")


@pytest.mark.long
@pytest.mark.parametrize("volume", ["ext4", "xfs"])
def test_random_seeds_find_nothing_on_a_real_file_system(volume):
    subprocess.run([f"{TESTS}/../tools/setup", "file-systems"], check=False)
    finds_nothing("--seconds", SECONDS / 6, "--all", "--volume", volume)
