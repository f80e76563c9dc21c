"""Building, starting and ending programs, waiting for them, and what Linux counts for a process and a disk."""

import contextlib
import os
import re
import signal
import subprocess
import sys
import time
from collections.abc import Callable, Iterator
from pathlib import Path
from typing import NamedTuple

from . import HOME, ROOT

SOURCES = Path(__file__).resolve().parent
ENDING_SIGNALS = (signal.SIGINT, signal.SIGTERM, signal.SIGHUP)

KAFKA_CLASSES = f"{HOME}/kafka/libs/*"
JAVA_LOGGING = ("-Dkll=OFF", f"-Dlog4j2.configurationFile={ROOT}/tests/peers/kafka/log4j2.properties")


def compile_c(name: str, folder: Path, sources: Path = SOURCES) -> Path:
    """NAME.c of the sources, as a program in the folder."""
    program = folder / f"{name}-program"
    options = ["-O2", "-Wall", "-Wextra", "-pthread", "-Wl,--as-needed"]
    libraries = ["-lssl", "-lcrypto", "-lrdkafka"]
    subprocess.run(["gcc", *options, "-o", program, sources / f"{name}.c", *libraries], check=True)
    return program


def java_command(source: Path, *options: str) -> list[object]:
    """For a program with Kafka's clients."""
    return ["java", "-Xms1g", "-Xmx1g", "-XX:+UseSerialGC", *options, *JAVA_LOGGING, "-cp", KAFKA_CLASSES, source]


def spawn(stack: contextlib.ExitStack, *command: object, new_session: bool = False) -> subprocess.Popen[str]:
    """A process with pipes for its input and output. The stack kills it."""
    words = [str(word) for word in command]
    process = subprocess.Popen(words, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True, start_new_session=new_session)
    stack.enter_context(process)
    stack.callback(process.kill)
    return process


def read_line(process: subprocess.Popen[str]) -> str:
    assert process.stdout
    if line := process.stdout.readline():
        return line.strip()

    assert isinstance(process.args, list)
    raise RuntimeError(f"{Path(process.args[0]).name} has ended with status {process.wait()}")


def figures_of(client: subprocess.Popen[str]) -> dict[str, float]:
    """Reads a line of key=value."""
    return {key: float(value) for key, value in (word.split("=") for word in read_line(client).split())}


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


def drop_from_cache(files: list[Path]) -> None:
    for path in files:
        with contextlib.suppress(FileNotFoundError), path.open("rb") as file:
            os.fdatasync(file.fileno())  # a dirty page would stay
            os.posix_fadvise(file.fileno(), 0, 0, os.POSIX_FADV_DONTNEED)


class DiskUse(NamedTuple):
    """Since the machine's start, by all processes."""

    read_bytes: int = 0
    written_bytes: int = 0
    seconds: float = 0  # for which the disk has had requests


def disk_use(folder: Path) -> DiskUse:
    """Of the folder's disk. All is 0 if Linux does not count it."""
    device = folder.stat().st_dev
    path = Path(f"/sys/dev/block/{os.major(device)}:{os.minor(device)}/stat")
    if not path.exists():
        return DiskUse()

    counters = [int(word) for word in path.read_text().split()]
    return DiskUse(counters[2] * 512, counters[6] * 512, counters[9] / 1000)
