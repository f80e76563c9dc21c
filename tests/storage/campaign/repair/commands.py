"""Runs repair, verify and backup on the machine, and checks what needs no model."""

import os
import signal
import subprocess

from tests.storage.campaign.machine import PATIENCE_S
from tests.storage.campaign.model import Finding
from tests.storage.campaign.repair.report import Report
from tests.support.server import environment

DONE, FAILED, HAS_FINDINGS, KILLED = 0, 1, 3, -signal.SIGKILL


def file_states(data):
    """{path: a value that every write changes}, without the lock."""
    states = {}
    for folder, _, names in os.walk(data):
        states[folder] = "directory"
        for path in (f"{folder}/{name}" for name in names if name != "lock"):
            status = os.stat(path)
            states[path] = status.st_ino, status.st_size, status.st_ctime_ns
    return states


class Commands:
    def __init__(self, machine, lines):
        self.machine, self.data, self.lines = machine, machine.volume.data, lines

    def run(self, words, statuses, kind):
        """kind: of the finding for any other exit status."""
        command = [*self.machine.wrapper, self.machine.server.program, *words, f"--data-dir={self.data}"]
        try:
            done = subprocess.run(
                command, env=environment({}), capture_output=True, errors="replace", timeout=PATIENCE_S, check=False
            )
        except subprocess.TimeoutExpired:
            raise Finding("a command hangs", words[0]) from None

        output = (done.stdout + done.stderr).splitlines()
        self.lines += [f"$ {' '.join(words)} -> {done.returncode}", *(f"    | {line:.260}" for line in output)]
        assert done.returncode != 99, done.stderr
        if done.returncode not in statuses:
            raise Finding(kind, f"status {done.returncode}", *(done.stderr.splitlines() + output)[:1])
        return done

    def run_without_changes(self, words, statuses, kind):
        before = file_states(self.data)
        done = self.run(words, statuses, kind)

        after = file_states(self.data)
        if changed := sorted(name for name in before | after if before.get(name) != after.get(name)):
            raise Finding(kind, "files have changed", ", ".join(changed[:5]))
        return done

    def check_sound(self, kind, options=()):
        self.run_without_changes(["repair", "--apply", *options], [DONE], kind)

    def plan(self, options):
        """The Report, or None if there is nothing to repair."""
        is_corrupt = self.run(["verify"], [DONE, FAILED], "verify crashes").returncode == FAILED
        done = self.run_without_changes(["repair", *options], [DONE, HAS_FINDINGS], "the plan fails")
        if is_corrupt and done.returncode == DONE:
            raise Finding("the plan is empty although verify fails")
        return Report(done.stdout) if done.returncode == HAS_FINDINGS else None

    def apply(self, options, *other_statuses):
        return self.run(["repair", "--apply", *options], [DONE, *other_statuses], "repair fails")

    def backup(self, target, kind):
        self.run(["backup", str(target)], [DONE], kind)

    def reports(self):
        """{path: its whole lines}"""
        paths = sorted(self.data.glob("repair-*/report.txt"))
        return {path: path.read_text(errors="replace").partition("\0")[0].rpartition("\n")[0] + "\n" for path in paths}

    def report_since(self, earlier):
        """earlier: a result of reports()."""
        return Report("".join(text.removeprefix(earlier.get(path, "")) for path, text in self.reports().items()))
