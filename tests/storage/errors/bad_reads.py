"""Unreadable sectors for the programs that have bad_reads.c loaded. The test itself can still read them.

bad = BadReads(tmp_path)
server = start(libraries=bad.libraries)    # or a command prefix: preload(LIBRARY, **bad.variables)
bad.add_sector(server.segments()[0], 900_000)    # takes effect at once
"""

import ctypes
import mmap
import subprocess
from pathlib import Path

LIBRARY = "storage/errors/bad_reads"
SECTOR_BYTES = 4096
RANGES_MAX = 256
ALWAYS = 2**62


class Range(ctypes.Structure):
    _fields_ = [(name, ctypes.c_int64) for name in ("inode", "birth_ns", "start", "end", "failures_left")]


class Control(ctypes.Structure):
    _fields_ = [("ranges_count", ctypes.c_int64), ("failures_count", ctypes.c_int64), ("ranges", Range * RANGES_MAX)]


class BadReads:
    def __init__(self, folder):
        """folder: for the control file."""
        path = Path(folder, "bad_reads")
        path.write_bytes(bytes(ctypes.sizeof(Control)))
        with open(path, "r+b") as file:
            self.control = Control.from_buffer(mmap.mmap(file.fileno(), 0))

        self.variables = {"BAD_READS": str(path)}
        self.libraries = {LIBRARY: self.variables}

    def add(self, path, start=0, end=ALWAYS, times=ALWAYS):
        """Reads of the bytes start <= position < end fail so many times, also after a rename or through a hard link."""
        inode, birth = subprocess.check_output(["stat", "-c", "%i %.9W", path], env={"LC_ALL": "C"}, text=True).split()

        self.control.ranges[self.control.ranges_count] = Range(int(inode), int(birth.replace(".", "")), start, end, times)
        self.control.ranges_count += 1

    def add_sector(self, path, position, times=ALWAYS):
        """The same for the sector that has this byte. Returns the position of its first byte."""
        start = position - position % SECTOR_BYTES
        self.add(path, start, start + SECTOR_BYTES, times)
        return start

    def clear(self):
        self.control.ranges_count = 0

    def failures(self):
        """How many reads have got EIO."""
        return self.control.failures_count
