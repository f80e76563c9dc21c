"""Where the cores and the disk were used during a run. These figures show the cause of a delay."""

import os
import re
import time
from pathlib import Path

from compare.processes import cpu_seconds, disk_use

from .sites import Site

# Labels of Run.more. Shares of all cores, in percent, and then figures of the whole machine.
SHARES = ("broker", "Iggy", "clients", "idle")
PRESSURES = {"CPU pressure": "cpu", "I/O pressure": "io"}  # percent of the time in which some task has waited
DISK_READ, DISK_WRITTEN = "disk MB/s read", "disk MB/s written"


def idle_seconds() -> float:
    """Of the cores that this process may use. It includes their waits for the disk."""
    cores = {f"cpu{number}" for number in os.sched_getaffinity(0)}
    lines = (line.split() for line in Path("/proc/stat").read_text().splitlines())
    return sum(int(words[4]) + int(words[5]) for words in lines if words[0] in cores) / os.sysconf("SC_CLK_TCK")


def pressure_seconds(resource: str) -> float | None:
    """None if Linux does not count it."""
    try:
        found = re.search(r"^some .*total=(\d+)", Path("/proc/pressure", resource).read_text())
    except OSError:
        return None
    return int(found[1]) / 1e6 if found else None


class Usage:
    """From now until finish()."""

    def __init__(self, site: Site, bystander_pids: list[int]) -> None:
        self.site, self.bystander_pids = site, bystander_pids
        self.start, self.before = time.monotonic(), self.totals()

    def totals(self, neighbour_seconds: float = 0) -> dict[str, float]:
        """Scaled so that the rise in a second is the figure."""
        broker = cpu_seconds(self.site.subject.pid)
        iggy = cpu_seconds(self.site.iggy_pid) if self.site.iggy_pid else 0
        clients = sum(map(cpu_seconds, self.bystander_pids)) + neighbour_seconds

        cores, disk = len(os.sched_getaffinity(0)), disk_use(self.site.folder)
        seconds = zip(SHARES, (broker, iggy, clients, idle_seconds()), strict=True)
        totals = {label: 100 * value / cores for label, value in seconds}
        totals |= {label: 100 * value for label, name in PRESSURES.items() if (value := pressure_seconds(name)) is not None}
        return totals | {DISK_READ: disk.read_bytes / 1e6, DISK_WRITTEN: disk.written_bytes / 1e6}

    def finish(self, neighbour_seconds: float) -> dict[str, float]:
        """neighbour_seconds: its CPU time."""
        after, seconds = self.totals(neighbour_seconds), time.monotonic() - self.start
        return {label: round((value - self.before[label]) / seconds, 1) for label, value in after.items()}
