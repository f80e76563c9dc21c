"""Takes one rule at a time out of the release build, and fails unless the campaign finds what the rule prevents."""

import os
import re
import shlex
import subprocess
import sys
from typing import NamedTuple

import pytest

from tests import ROOT
from tests.support.gated import one_in

SRC, BUILD = ROOT / "src", ROOT / "build/release"
PROGRAM = "iggy-gateway-kafka"
SEEDS = "1-400"


class Mutant(NamedTuple):
    file: str
    text: str
    replacement: str
    faults: str  # only these are drawn, which makes the search short
    finding: str  # a regular expression for the campaign's line


MUTANTS = {
    "no batch passes a refused one": Mutant(
        "backend/embedded/append.c",
        "return refused_batches_exist(refused) &&",
        "return false &&",
        "space",
        "never stored|out of order",
    ),
    "unsynced bytes of a segment are written again": Mutant(
        "store/segment.c",
        "file_write_again(s->fd, synced->position, s->closed_bytes)",
        "ST_OK",
        "syncs,power",
        "a read fails|records are lost|deleted records are back",
    ),
    "unsynced commits are written again": Mutant(
        "store/store_offsets.c",
        "file_write_again(o->file.fd, atomic_load(&o->synced_end), o->file.end)",
        "ST_OK",
        "syncs,power",
        "no start.*offsets.log|commit is lost",
    ),
    "the start checks the catalog": Mutant(
        "store/store_catalog.c",
        "if (catalog.is_new)",
        "if (true)",
        "bits",
        "damage.*catalog is undone",
    ),
    "producer states reach beyond 32 MiB": Mutant(
        "backend/embedded/producers.c",
        "enum status st = load_saved(p, producers, &offset);",
        "enum status st = load_saved(p, producers, &offset);"
        "while (offset < end && partition_bytes_after(p, offset) > 32 << 20) offset++;",
        "power",
        "stored twice",
    ),
    "producer states are saved": Mutant(
        "backend/embedded/producers.c",
        "enum status st = load_saved(p, producers, &offset);",
        "enum status st = ST_OK; offset = partition_stored_start(p);",
        "power",
        "stored twice",
    ),
}


def build(mutant, folder):
    """The release's own commands. The changed object comes first, so the linker leaves out the one in its library."""
    commands = subprocess.check_output(["ninja", "-t", "commands", PROGRAM], cwd=BUILD, text=True).splitlines()
    compile_words = shlex.split(next(line for line in commands if line.endswith(f" -c {SRC / mutant.file}")))
    link_words = shlex.split(commands[-1].removeprefix(": && ").partition(" && ")[0])

    (folder / "mutant.c").write_text((SRC / mutant.file).read_text().replace(mutant.text, mutant.replacement))
    compile_words = compile_words[: compile_words.index("-MD")]
    subprocess.run([*compile_words, "-w", "-c", folder / "mutant.c", "-o", folder / "mutant.o"], check=True)

    at = link_words.index("-o")
    link_words[at : at + 2] = [folder / "mutant.o", "-o", folder / PROGRAM]
    subprocess.run(link_words, cwd=BUILD, check=True)
    return folder / PROGRAM


def search(mutant, program):
    """The first finding, or None."""
    command = [sys.executable, "-m", "tests.storage.campaign.campaign", "--program", program, "--faults", mutant.faults, "--seeds", SEEDS]
    environment = os.environ | {"CAMPAIGN_PATIENCE_S": "20"}
    done = subprocess.run(command, env=environment, stdout=subprocess.PIPE, text=True, check=False)
    return next((line for line in done.stdout.splitlines() if line.startswith("FINDING")), None)


@pytest.mark.parametrize(
    "rule", one_in("upgrades", "no batch passes a refused one", MUTANTS, pytest.mark.release("mutants"))
)
def test_the_campaign_fails_without(rule, tmp_path):
    mutant = MUTANTS[rule]
    assert (SRC / mutant.file).read_text().count(mutant.text) == 1, f"{mutant.file} has changed: update the mutant"

    assert re.search(mutant.finding, search(mutant, build(mutant, tmp_path)) or "")
