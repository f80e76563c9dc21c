"""What a run costs all processes and the disk."""

import subprocess
from dataclasses import replace

from compare import processes
from compare.meter import Meter
from compare.results import Run

from .rows import VALUE_BYTES
from .sites import Site

# So many records must have passed a link. A gateway may keep the rest of a small backlog in its cache.
LINK_RECORDS_MIN = 1000

Figures = dict[str, float]


class Costs:
    """From now on."""

    def __init__(self, site: Site, clients: subprocess.Popen[str], value_bytes: int = VALUE_BYTES) -> None:
        self.site, self.clients, self.value_bytes = site, clients, value_bytes
        self.meter = Meter(site.subject)
        self.before = self.totals()

    def totals(self) -> Figures:
        disk = processes.disk_use(self.site.folder)
        totals = {"clients": processes.cpu_seconds(self.clients.pid), "read": disk.read_bytes, "written": disk.written_bytes}
        if link := self.site.link:
            totals["relay"] = processes.cpu_seconds(link.process.pid)
        return totals

    def finish(self, value: float, records: float, more: Figures | None = None, disk: str = "") -> Run:
        """disk: "read" or "written", to show those bytes of the disk as a ratio to the values."""
        run = self.meter.finish(value, records)
        spent = {key: total - self.before[key] for key, total in self.totals().items()}

        if self.site.link and self.site.link.carried_bytes() < min(records, LINK_RECORDS_MIN) * self.value_bytes:
            raise RuntimeError("the records have gone around the link")

        more = (more or {}) | {f"{key} CPU": spent[key] / records * 1e6 for key in ("clients", "relay") if key in spent}
        if self.before.get(disk):  # 0 if Linux has no counters for this disk
            more[f"disk bytes {disk}"] = spent[disk] / records / self.value_bytes
        return replace(run, more=more)
