"""Takes one rule at a time out of src/cluster, and fails unless the module's tests notice."""

import os
import re
import subprocess

import pytest

from tests import ROOT
from tests.support.gated import one_in

SRC = ROOT / "src"
SUPPORT = [SRC / "testing/test_main.c"] + [
    SRC / f"base/{name}.c" for name in ("base", "crash", "crc32c", "logging", "mem", "search", "sorted")
]

# rule: file, text, replacement
MUTANTS = {
    "fencing": ("fold.c", "mark_equal(r->previous, f->head)", "true"),
    "base at the oldest key": ("fold.c", "return oldest ?", "return false ?"),
    "copies": ("fold.c", "return entry &&", "return false &&"),
    "search for a base": ("fold.c", "if (find_mark(s, r->base))", "if (true)"),
    "overdue copies": ("writes.c", "return fold_is_old(", "return false && fold_is_old("),
    "limit of the table": ("writes.c", "growth += slot", "growth += 0 * slot"),
    "order of repeated writes": ("writes.c", "list_move_all(&w->chosen, &w->queued);", ""),
    "reading up to the own append": ("reader.c", "offset - 1 == reader", "offset > reader"),
    "reading back after a doubt": ("reader.c", "!reader->must_read_back &&", ""),
    "overlap of pages": ("reader.c", "!mark_equal(r.mark, known)", "false"),
    "reused offsets": ("reader.c", "is_reused ?", "false ?"),
    "records that stay missing": ("reader.c", "is_missing ?", "false ?"),
    "unknown versions": ("reader.c", "return LOG_UNREADABLE;", "continue;"),
    "repetitions carry no writes": ("holder.c", "r->serial == h->attempt", "true"),
    "a base must exist": ("holder.c", "!is_first ||", "true ||"),
    "no claim against a live owner": ("holder.c", "&& roster_may_hold(", "&& false && roster_may_hold("),
    "a round before the claim": ("holder.c", "h->presence->round >= h->round", "true"),
    "stuck slots": ("holder.c", "if (is_stuck(h))", "if (false)"),
    "proof after a lapse": ("cluster.c", "if (news.has_lapsed)", "if (false)"),
    "release above the share": ("cluster.c", "= is_settled(c)", "= false"),
    "the next gateway claims": ("cluster.c", "turn * x", "1000 * turn * x"),
    "lease from the sending": ("presence.c", "sent_ms + x->settings.lease", "x->now_ms + x->settings.lease"),
    "no silence in elections": ("presence.c", "was_stalled ?", "false ?"),
    "node id in use": ("presence.c", "r->twin == self->incarnation", "false"),
    "late HELLO after a crash": ("presence.c", "r->twin == self->incarnation", "true"),
    "node id taken": ("presence.c", "FORMAT_HELLO && is_later", "FORMAT_HELLO && false"),
    "late records in the list": ("presence.c", "r->serial <= row->serial", "false"),
    "silence during an election": ("presence.c", "? x->settings.grace_ms", "? x->settings.silence_ms"),
    "the first view of an epoch counts": ("agreement.c", "view.epoch > a->read.epoch", "view.epoch >= a->read.epoch"),
    "different views of one epoch": ("agreement.c", "agreement_raise(a, view.epoch + 1);", ""),
    "no return without a HELLO": ("agreement.c", "&& !live[i]->is_after_view", "&& false"),
    "a new epoch with each start": ("presence.c", "p->agreement.read.epoch + 1", "0"),
    "age of a late HELLO": ("roster.c", "if (row->state != ROSTER_LIVE || now_ms - row->read_ms", "if (true || now_ms - row->read_ms"),
    "standby": ("presence.c", "row->reach >= reach", "false"),
    "no standby for a common failure": ("presence.c", "p->surpassed_ms + x->settings.standby_ms", "0"),
    "one era": ("presence.c", "p->era = era;", ""),
}


def compile_text(text, target):
    """Without assertions, so that the checks of the tests must find the fault."""
    command = ["cc", "-c", "-O1", "-w", "-DNDEBUG", "-D_GNU_SOURCE", '-DKGW_VERSION=""', f"-I{SRC}"]
    subprocess.run([*command, "-xc", "-", "-o", target], input=text, text=True, check=True)
    return target


def failed_tests(objects, program):
    subprocess.run(["cc", *objects.values(), "-lcmocka", "-lcrypto", "-o", program], check=True)
    env = {**os.environ, "CLUSTER_HISTORIES": "300"}
    result = subprocess.run([program], env=env, capture_output=True, text=True, timeout=600, check=False)
    return re.findall(r"^FAILED: (.*)", result.stderr, re.MULTILINE)


@pytest.fixture(scope="module")
def objects(tmp_path_factory):
    folder = tmp_path_factory.mktemp("objects")
    sources = [*SRC.glob("cluster/*.c"), *SUPPORT]
    compiled = {path.name: compile_text(path.read_text(), folder / f"{path.name}.o") for path in sources}
    assert not failed_tests(compiled, folder / "tests")
    return compiled


@pytest.mark.build(None)
@pytest.mark.parametrize("rule", one_in("upgrades", "fencing", MUTANTS, pytest.mark.release("mutants")))
def test_a_unit_test_fails_without(rule, objects, tmp_path):
    name, old, new = MUTANTS[rule]
    text = (SRC / "cluster" / name).read_text()
    assert text.count(old) == 1, f"{name} has changed: update the mutant"

    mutant = compile_text(text.replace(old, new), tmp_path / "mutant.o")
    assert failed_tests({**objects, name: mutant}, tmp_path / "tests")
