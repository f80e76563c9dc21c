"""A crash, a sanitizer's report, a failed assertion or an unexpected end of our program fails the test.

Each start of a Server is a ServerProcess. While pytest runs, each other subprocess that names our program is
a Process. conftest.py calls check() after every test, and again after its fixtures have ended.
"""

import os
import signal
import subprocess
import threading
from collections.abc import Iterable, Mapping
from typing import Any

from tests.support.builds import PROGRAM, binary

SANITIZER_STATUS = 66  # ThreadSanitizer's. The default of the others is 1, as for a refusal.

# AddressSanitizer also reads LSAN_OPTIONS, so a test is free to replace ASAN_OPTIONS.
STATUS_VARIABLES = ("LSAN_OPTIONS", "UBSAN_OPTIONS")

FATAL_SIGNALS = {signal.SIGSEGV, signal.SIGBUS, signal.SIGILL, signal.SIGFPE, signal.SIGABRT}
ENDING_SIGNALS = {signal.SIGKILL, signal.SIGTERM, signal.SIGINT}

# The sanitizers, src/base/crash.c, ASSERT_ALWAYS and assert write these texts.
REPORTS = (b"Sanitizer:", b": runtime error: ", b" crashed: SIG", b'"assertion failed"', b": Assertion `")
EXCERPT_BYTES = 6000

_lock = threading.RLock()
_watched: list[Process] = []
_faults: list[str] = []


def _with_sanitizer_status(variables: Mapping[str, str]) -> dict[str, str]:
    own = {name: f"{variables.get(name, '')}:exitcode={SANITIZER_STATUS}" for name in STATUS_VARIABLES}
    return {**variables, **own}


def _words(command: Any) -> list[str]:
    return [os.fsdecode(word) for word in (command if isinstance(command, list) else [command])]


class Process(subprocess.Popen):
    """Replaces subprocess.Popen in tests. A command of ours is judged by its status, because the test owns its
    output. A command that does not name our program is left alone."""

    def __init__(self, args: Any, *more: Any, **options: Any) -> None:
        self.may_crash, self.fault = False, None

        args = args if isinstance(args, str | bytes | os.PathLike) else list(args)
        is_ours = self._is_ours(_words(args))
        if is_ours:
            given = options.get("env")
            options["env"] = _with_sanitizer_status(os.environ if given is None else given)
        super().__init__(args, *more, **options)

        if is_ours:
            with _lock:
                _watched.append(self)

    def expect_crash(self) -> None:
        """This process may end in any way and with any report. A restart is another process."""
        self.may_crash = True

    def judge(self) -> None:
        """Sets `fault`, and notes it for check(). The watch ends with the process."""
        with _lock:
            if self not in _watched:
                return

            status = self.poll()
            if not self.fault and not self.may_crash and (fault := self._find_fault(status)):
                self.fault = f"{' '.join(_words(self.args))[-500:]} (pid {self.pid}) {fault}"
                _faults.append(self.fault)
            if status is not None:
                self._end_watch()

    def _is_ours(self, words: Iterable[str]) -> bool:
        return any(binary() in word or os.path.basename(word) == PROGRAM for word in words)

    def _end_watch(self) -> None:
        _watched.remove(self)

    def _find_fault(self, status: int | None) -> str | None:
        if status is None:
            return None
        if status == SANITIZER_STATUS:
            return f"has ended with {status}: a sanitizer has written a report to its stderr"

        # Tests also end commands through their process group, terminal or pipe.
        is_signalled = status < 0 and -status not in {*ENDING_SIGNALS, signal.SIGHUP, signal.SIGPIPE}
        is_reported_by_a_shell = status - 128 in FATAL_SIGNALS
        return f"has crashed with {status}" if is_signalled or is_reported_by_a_shell else None


class ServerProcess(Process):
    """One start of a server, whose output is appended to the file `log_path`.

    It may end with 0, or by the signal itself, after a signal from this object. It may end with any exit code
    after wait() without such a signal, or after expect_exit()."""

    def __init__(self, command: list[Any], log_path: str, variables: Mapping[str, str]) -> None:
        self.may_exit = self.is_ended_by_test = False
        self.signals: set[int] = set()  # of ENDING_SIGNALS, which were sent while it ran

        # The open file outlasts a temporary folder.
        self.log = open(log_path, "a+b", buffering=0)
        self.log_start = self.searched = self.log.tell()
        super().__init__(command, env=variables, stdin=subprocess.DEVNULL, stdout=self.log, stderr=self.log)

    def expect_exit(self) -> None:
        """This process may end by itself, but without a crash or a report."""
        self.may_exit = True

    def send_signal(self, sig: int) -> None:
        if sig in ENDING_SIGNALS:
            self.is_ended_by_test = True
            if self.poll() is None:
                self.signals.add(sig)
        super().send_signal(sig)

    def wait(self, timeout: float | None = None) -> int:
        self.may_exit |= not self.is_ended_by_test
        status = super().wait(timeout)
        self.judge()
        return status

    def _is_ours(self, words: Iterable[str]) -> bool:
        return True

    def _end_watch(self) -> None:
        super()._end_watch()
        self.log.close()

    def _read(self, start: int, size_bytes: int) -> bytes:
        return os.pread(self.log.fileno(), size_bytes, start)

    def _find_report(self) -> bytes | None:
        """Searches the part of the log that is new, and returns it from the line of the first report."""
        overlap = max(map(len, REPORTS))
        while len(text := self._read(self.searched, 1 << 24)) > 0:
            if places := [text.index(report) for report in REPORTS if report in text]:
                return self._read(self.searched + text.rfind(b"\n", 0, min(places)) + 1, EXCERPT_BYTES)
            if len(text) <= overlap:
                break
            self.searched += len(text) - overlap
        return None

    def _is_expected(self, status: int) -> bool:
        if status < 0:
            return -status in self.signals
        if self.may_exit:
            return not super()._find_fault(status)
        return status == 0 and bool(self.signals - {signal.SIGKILL})

    def _find_fault(self, status: int | None) -> str | None:
        if report := self._find_report():
            return f"has reported:\n{report.decode(errors='replace')}"
        if status is None or self._is_expected(status):
            return None

        start = max(self.log_start, os.fstat(self.log.fileno()).st_size - EXCERPT_BYTES)
        return f"has ended unexpectedly with {status}:\n{self._read(start, EXCERPT_BYTES).decode(errors='replace')}"


def check() -> None:
    """Fails with each fault since the last call. The logs of servers that still run are searched too."""
    __tracebackhide__ = True
    with _lock:
        for process in list(_watched):
            process.judge()
        found, _faults[:] = list(_faults), []

    if found:
        raise AssertionError("\n\n".join(found[:5]))
