"""What a run costs the server, and the Iggy server behind a gateway."""

import contextlib
import os
import re
import subprocess
import time
from dataclasses import replace
from pathlib import Path

from . import processes
from .results import Run
from .servers import Gateway, Subject

REQUEST_COUNTS = re.compile(r"^\w+_iggy_request_duration_seconds_count\{(.*)\} (\d+)$", re.M)


class Meter:
    """The server's CPU time and peak memory from now on, and the CPU time of the Iggy server behind it."""

    def __init__(self, subject: Subject) -> None:
        self.pid, self.gateway = subject.pid, subject.gateway
        self.iggy_before = self.iggy_seconds()
        processes.reset_peak_memory(self.pid)
        self.cpu_before = processes.cpu_seconds(self.pid)

    def iggy_seconds(self) -> float:
        return processes.cpu_seconds(self.gateway.iggy_pid) if self.gateway else 0

    def finish(self, value: float, records: float) -> Run:
        if records == 0:
            raise RuntimeError("no record has arrived")

        cpu_seconds = processes.cpu_seconds(self.pid) - self.cpu_before
        iggy_cpu_us = (self.iggy_seconds() - self.iggy_before) / records * 1e6
        return Run(value, cpu_seconds / records * 1e6, processes.peak_memory_mb(self.pid), iggy_cpu_us=iggy_cpu_us)


def requests_to_iggy(gateway: Gateway, command: str = "") -> int:
    """command: as in the metrics; empty: all."""
    counts = REQUEST_COUNTS.findall(gateway.metrics())
    if not counts:
        raise RuntimeError("the gateway's metrics do not count its requests to Iggy")
    return sum(int(count) for labels, count in counts if command in labels)


def bytes_from_iggy(gateway: Gateway) -> dict[str, int]:
    """The kernel's count for each open connection of the gateway to Iggy, by the socket's inode."""
    own = set()
    for descriptor in Path(f"/proc/{gateway.pid}/fd").iterdir():
        with contextlib.suppress(FileNotFoundError):
            own.add(os.readlink(descriptor))

    command = ["ss", "--tcp", "--info", "--extended", "--numeric", "--oneline", "dst", gateway.iggy_address]
    sockets = re.findall(r"\bino:(\d+).*\bbytes_received:(\d+)", subprocess.check_output(command, text=True))
    return {inode: int(count) for inode, count in sockets if f"socket:[{inode}]" in own}


class Traffic:
    """Between a gateway and Iggy, from now until stop(). Nothing is in the path of the records: the counters are
    read before and after. They miss the bytes of a connection that closes meanwhile. For a subject that is no
    gateway, all figures are 0."""

    def __init__(self, subject: Subject) -> None:
        self.gateway = subject.gateway
        self.requests, self.bytes = 0, 0
        if self.gateway:
            # After its counters, a page of metrics can ask Iggy about the topics. The next page reuses that.
            self.gateway.metrics()
            self.requests_before, self.bytes_before = requests_to_iggy(self.gateway), bytes_from_iggy(self.gateway)
        self.start = time.monotonic()

    def stop(self) -> None:
        self.seconds = time.monotonic() - self.start
        if self.gateway:
            sockets = bytes_from_iggy(self.gateway)
            self.bytes = sum(count - self.bytes_before.get(inode, 0) for inode, count in sockets.items())
            self.requests = requests_to_iggy(self.gateway) - self.requests_before

    def add_to(self, run: Run, seconds: float = 0) -> Run:
        """seconds: the time of the load, if it is shorter than that between the two readings."""
        seconds = seconds or self.seconds
        return replace(run, iggy_requests=self.requests / seconds, iggy_mb=self.bytes / seconds / 1e6)
