"""`restore` leaves the old or the new state, whichever of its file operations is the last one. strace ends it."""

import collections
import os
import re
import shutil
import signal
import subprocess

import pytest

from tests.operations.commands.inspection import fails, run, succeeds
from tests.storage.campaign.volumes import remount, shut_down
from tests.storage.durability.load import PATIENCE_S
from tests.storage.errors.disks import NOBODY, ext4
from tests.storage.restore.directories import EMPTY, LATEST, SAVED, as_user, contents, give, kept_in, owners, seen_on, served, server_on
from tests.support.gated import one_in
from tests.support.peers import need_packages

CALLS = "openat,pwritev,renameat,renameat2,unlinkat,mkdirat,mkdir,rmdir,fchown,fchmod,utimensat,fsync,fdatasync"
COMMIT = r'renameat2?\(.*"restore.partial", .*"unfinished-restore"'

Step = collections.namedtuple("Step", "call nth line is_committed")


def strace(*options):
    """A wrapper. LeakSanitizer does not work under strace."""
    need_packages("strace")
    return ["env", "ASAN_OPTIONS=detect_leaks=0", "strace", *options]


def ending_at(step, how="signal=KILL"):
    """The call of this step is not made."""
    return strace("-o", os.devnull, f"--inject={step.call}:{how}:when={step.nth}")


def renew(data, source):
    """source: None for a missing directory."""
    shutil.rmtree(data, ignore_errors=True)
    if source:
        subprocess.run(["cp", "-a", source, data], check=True)


def steps_of(data, backup):
    """Restores, and returns the calls that change or sync something."""
    trace = backup.with_name("trace")
    succeeds(data, "restore", backup, wrapper=strace("-y", "-o", trace, "-e", "trace=?" + CALLS.replace(",", ",?")))

    steps, counts, is_committed = [], collections.Counter(), False
    for line in trace.read_text().splitlines()[:-1]:
        call = line.partition("(")[0]
        counts[call] += 1
        if call != "openat" or "O_CREAT" in line:
            steps.append(Step(call, counts[call], line, is_committed))
        is_committed |= bool(re.match(COMMIT, line))
    return steps


def first(steps, pattern):
    return next(step for step in steps if re.search(pattern, step.line))


def one_of_each_phase(steps):
    """In the copy, at the commit, with no old file moved, with all of them moved, and amid the new ones."""
    moves_in = [step for step in steps if re.match(r"renameat2?\(\d+<[^>]*/unfinished-restore/new>", step.line)]
    return [first(steps, "^pwritev"), first(steps, COMMIT), first(steps, '/old>, "'), first(steps, '"replaced-'), moves_in[3]]


def kill_at(step, data, backup):
    code, out, errors = run(data, "restore", backup, wrapper=ending_at(step))
    assert code == -signal.SIGKILL, (step, out + errors)


def leftovers(data):
    return [path.name for pattern in ("*restore*", "*.incomplete") for path in data.glob(pattern)]


@pytest.mark.parametrize(
    ("old", "choose"),
    [
        pytest.param("killed", one_of_each_phase, id="each phase"),
        *(pytest.param(old, list, id=old, marks=pytest.mark.release("packages")) for old in ("killed", "missing")),
        pytest.param("stopped", list, id="stopped", marks=pytest.mark.release),
    ],
)
def test_after_a_kill_a_start_serves_one_state_and_the_restore_can_be_repeated(old, choose, states, backup, tmp_path):
    data, twin = tmp_path / "data", tmp_path / "twin"
    source, before = (None, {}) if old == "missing" else (states / old, contents(states / old))
    renew(data, source)
    steps = steps_of(data, backup)
    assert len(steps) > 80 and {step.is_committed for step in choose(steps)} == {False, True}

    for step in choose(steps):
        renew(data, source)
        kill_at(step, data, backup)
        renew(twin, data.exists() and data)

        assert served(data) == (SAVED if step.is_committed else LATEST if source else EMPTY), step
        assert [contents(kept) for kept in kept_in(data)] == [before] * bool(step.is_committed and source), step

        succeeds(twin, "restore", backup)
        assert served(twin) == SAVED, step
        assert not source or contents(kept_in(twin)[0]) == before, step
        assert not leftovers(data) + leftovers(twin), step


@pytest.mark.parametrize("count", one_in("all", 1, [1, 1000], others=pytest.mark.release("packages")))
def test_a_start_that_is_killed_while_it_completes_a_restore_loses_nothing(count, states, data, backup, tmp_path):
    step = first(steps_of(data, backup), '/old>, "')
    renew(data, states / "stopped")
    kill_at(step, data, backup)
    interrupted, twin = data.rename(tmp_path / "interrupted"), tmp_path / "twin"

    for call in "renameat", "unlinkat", "fsync":
        for nth in range(1, count + 1):
            renew(data, interrupted)
            with server_on(data).spawn(strace("-o", os.devnull, f"--inject=?{call},?{call}2:signal=KILL:when={nth}")) as server:
                server.process.expect_crash()
                assert server.process.wait(PATIENCE_S) == -signal.SIGKILL
            is_unfinished = bool(leftovers(data))
            renew(twin, data)

            succeeds(twin, "restore", backup)
            for each in data, twin:
                assert served(each) == SAVED and contents(kept_in(each)[0]) == contents(states / "stopped"), (call, nth)
            if not is_unfinished:
                assert nth > 2
                break


@pytest.mark.parametrize("choose", one_in("all", one_of_each_phase, [one_of_each_phase, list], others=pytest.mark.release("packages")))
def test_after_a_failed_call_the_message_says_which_state_a_start_serves(choose, states, data, backup):
    for step in choose(steps_of(data, backup)):
        renew(data, states / "stopped")
        code, _, errors = run(data, "restore", backup, wrapper=ending_at(step, "error=EIO"))
        is_undone = "Nothing was restored" in errors

        assert (code, errors) == (0, "") or (code == 1 and (is_undone or "start the broker, which completes it" in errors)), (step, errors)
        assert code == 1 or "sync" not in step.call, step
        assert not is_undone or not leftovers(data), step
        assert served(data) == (LATEST if is_undone else SAVED), step


def test_the_other_commands_do_not_use_a_mixture(states, data, backup, tmp_path):
    for step in one_of_each_phase(steps_of(data, backup))[1:]:
        renew(data, states / "stopped")
        kill_at(step, data, backup)

        before = contents(data)
        for words in ["verify"], ["backup", tmp_path / "copy"], ["repair", "--apply"]:
            assert "Start the broker, which ends an interrupted one" in fails(data, *words)
        assert "a restore is running, or was interrupted" in fails(tmp_path / "other", "restore", data)
        assert "unfinished restore" in fails(backup, "repair", f"--from={data}")
        assert contents(data) == before

        # Without a log, a leftover setting for Iggy would choose another backend.
        code, out, _ = run(data, "--check-config", wrapper=["env", "IGGY_KAFKA_IGGY_PASSWORD=leftover"])
        assert code == 0 and "IGGY_KAFKA_BACKEND=embedded " in out, step

        with server_on(data) as server:
            assert ("completed an interrupted restore" if step.is_committed else "has restored nothing") in server.log()


def test_a_failed_repetition_says_that_a_start_completes_the_earlier_restore(states, data, backup, tmp_path):
    step = first(steps_of(data, backup), '"replaced-')
    renew(data, states / "stopped")
    kill_at(step, data, backup)

    for source, wrapper in (tmp_path / "mistyped", ()), (states / "stopped", strace("-o", os.devnull, "--inject=fsync:error=EIO")):
        text = fails(data, "restore", source, wrapper=wrapper)
        assert text.count("\n") == 1 and text.endswith("an earlier restore is unfinished. The next start completes that one\n")
    assert served(data) == SAVED


def test_a_new_password_completes_the_restore_first(data, tmp_path):
    with server_on(tmp_path / "source", iggy=True) as server:
        succeeds(server.data, "backup", tmp_path / "backup")
    step = first(steps_of(shutil.copytree(data, tmp_path / "trial"), tmp_path / "backup"), '"replaced-')
    kill_at(step, data, tmp_path / "backup")

    (tmp_path / "password").write_text("a new password")
    code, _, errors = run(data, "users", "passwd", "iggy", f"--password-file={tmp_path / 'password'}")
    assert code == 0 and "It is complete now" in errors, errors
    assert served(data) == EMPTY


def test_each_phase_is_on_the_disk_before_the_next_begins(data, backup):
    """A power cut may keep any of the renames since the last sync, and ext4 would hide a missing one."""
    work = f"{data}/unfinished-restore"
    letters = {
        rf"fsync\(\d+<{data}>": "D",
        rf"fsync\(\d+<({work}|{data}/restore.partial)>": "W",
        rf"fsync\(\d+<{work}/old>": "O",
        rf"fsync\(\d+<({work}|{data}/restore.partial)/new>": "N",
        r'openat.*"epoch-2147483646': "g",
        COMMIT: "c",
        r'rename.*/old>, "': "o",
        r'rename.*"replaced-': "k",
        rf"renameat2?\(\d+<{work}/new>": "n",
        r'unlinkat.*"epoch-2147483646': "u",
    }
    order = "".join(letter for step in steps_of(data, backup) for pattern, letter in letters.items() if re.match(pattern, step.line))
    assert re.fullmatch("W.*NWDNgDcDo+ODkDWn+DNuDD", order), order


@pytest.mark.root
@pytest.mark.release("packages")
def test_after_a_power_cut_on_ext4_a_start_serves_one_state(states, backup, tmp_path):
    """The file system is shut down without a flush of its journal. The old state was synced before."""
    with ext4(tmp_path / "disk") as disk:
        data, seen = tmp_path / "disk/data", []
        renew(data, states / "killed")

        for step in [*steps_of(data, backup), None]:
            renew(data, states / "killed")
            subprocess.run(["sync", "-f", data], check=True)
            if step:
                kill_at(step, data, backup)
            else:
                succeeds(data, "restore", backup)

            shut_down(disk.path)
            remount(disk.image, disk.path)

            seen.append(served(data))
            assert seen[-1] in (LATEST, SAVED), step
            assert [contents(kept) for kept in kept_in(data)] == [contents(states / "killed")] * (seen[-1] == SAVED), step
        assert (seen[0], seen[-1]) == (LATEST, SAVED)


@pytest.mark.root
def test_the_brokers_user_can_start_after_root_was_killed(states, data, backup, tmp_path):
    give(data, NOBODY)
    source = shutil.copytree(data, tmp_path / "source")
    give(source, NOBODY)
    copying, _, *committed = one_of_each_phase(steps_of(data, backup))

    renew(data, source)
    kill_at(copying, data, backup)
    with server_on(data).start(as_user(NOBODY)) as server:
        assert seen_on(server) == LATEST and "delete restore.partial in that folder as root" in server.log()
    assert "Delete it as root" in fails(data, "restore", backup, wrapper=as_user(NOBODY))

    renew(data, source)
    kill_at(committed[0], data, backup)
    assert served(data, as_user(NOBODY)) == SAVED and owners(data) == {(NOBODY, NOBODY)}
