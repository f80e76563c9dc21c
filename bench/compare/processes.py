"""Building, starting and ending programs, waiting for them, and what Linux counts for a process."""

import contextlib
import re
import signal
import subprocess
import sys
import time
from collections.abc import Callable, Iterator
from pathlib import Path

SOURCES = Path(__file__).resolve().parent
ENDING_SIGNALS = (signal.SIGINT, signal.SIGTERM, signal.SIGHUP)


def compile_c(name: str, folder: Path) -> Path:
    """NAME.c of this package, as a program in the folder."""
    program = folder / f"{name}-program"
    options = ["-O2", "-Wall", "-Wextra", "-pthread", "-Wl,--as-needed"]
    libraries = ["-lssl", "-lcrypto", "-lrdkafka"]
    subprocess.run(["gcc", *options, "-o", program, SOURCES / f"{name}.c", *libraries], check=True)
    return program


def spawn(stack: contextlib.ExitStack, *command: object) -> subprocess.Popen[str]:
    """A process with pipes for its input and output. The stack kills it."""
    words = [str(word) for word in command]
    process = stack.enter_context(subprocess.Popen(words, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True))
    stack.callback(process.kill)
    return process


def read_line(process: subprocess.Popen[str]) -> str:
    assert process.stdout
    if line := process.stdout.readline():
        return line.strip()

    assert isinstance(process.args, list)
    raise RuntimeError(f"{Path(process.args[0]).name} has ended with status {process.wait()}")


@contextlib.contextmanager
def clean_end() -> Iterator[contextlib.ExitStack]:
    """A stack that is also unwound after a signal. A further signal cannot interrupt that."""

    def handle_signals(handler: Callable[[int, object], None] | signal.Handlers) -> None:
        for number in ENDING_SIGNALS:
            signal.signal(number, handler)

    def end(number: int, _: object) -> None:
        handle_signals(signal.SIG_IGN)
        sys.exit(128 + number)

    handle_signals(end)
    with contextlib.ExitStack() as stack:
        try:
            yield stack
        finally:
            handle_signals(signal.SIG_IGN)


def wait_until(what: str, condition: Callable[[], object], seconds: float = 120, pause: float = 0.03) -> None:
    """pause: the seconds between two checks."""
    deadline = time.monotonic() + seconds
    while not condition():
        if time.monotonic() > deadline:
            raise RuntimeError(f"not within {seconds:g} s: {what}")
        time.sleep(pause)


def cpu_seconds(pid: int) -> float:
    """From the CPU clock of the process, which counts nanoseconds and includes threads that have ended."""
    return time.clock_gettime(~pid << 3 | 2)  # the clock id that clock_getcpuclockid(3) returns


def reset_peak_memory(pid: int) -> None:
    Path(f"/proc/{pid}/clear_refs").write_text("5")


def peak_memory_mb(pid: int) -> float:
    return memory_mb(pid, "VmHWM")


def memory_mb(pid: int, field: str = "VmRSS") -> float:
    found = re.search(rf"{field}:\s+(\d+) kB", Path(f"/proc/{pid}/status").read_text())
    if not found:
        raise RuntimeError("the server has ended")
    return int(found[1]) * 1024 / 1e6
