"""Small disks. Those with a real file system need root and a loop device."""

import errno
import os
import subprocess
from pathlib import Path

import pytest

from tests import TESTS
from tests.storage.durability.test_disk import Mount

MIB = 1 << 20
ROOM_BYTES = 48 * MIB  # what a new disk has free, roughly
NOBODY = 65534


def run(*words):
    return subprocess.run([str(word) for word in words], check=True, stdout=subprocess.PIPE, text=True).stdout.strip()


def free_bytes(folder):
    found = os.statvfs(folder)
    return found.f_bavail * found.f_frsize


def take_space(folder, leave_bytes=0):
    """Another program's file takes all free space but leave_bytes, which root can make negative. Its path."""
    path = Path(folder, "other")
    left = free_bytes(folder) - leave_bytes
    with path.open("ab", buffering=0) as file:
        for size in (MIB, 4096):
            try:
                while left >= size:
                    left -= file.write(bytes(size))
            except OSError as error:
                assert error.errno == errno.ENOSPC
    return path


class Loop(Mount):
    """A file system in an image file. mkfs: the command that makes it, without the device."""

    def __init__(self, path, size_bytes, mkfs, sector_bytes=512):
        run(f"{TESTS}/../tools/setup", "file-systems")
        self.path, self.image = str(path), f"{path}.image"
        os.makedirs(path)
        run("truncate", "-s", size_bytes, self.image)

        device = run("losetup", "--find", "--show", "--sector-size", sector_bytes, self.image)
        try:
            run(*mkfs, device)
            run("mount", device, self.path)
        finally:
            run("losetup", "--detach", device)  # takes effect at the unmount

    def __exit__(self, *_):
        super().__exit__()
        os.unlink(self.image)


def ext4(path):
    return Loop(path, 64 * MIB, ["mkfs.ext4", "-q", "-b4096"])


def ext4_of_a_user(path):
    """The server can't use the blocks that are reserved for root. It may read the test's folders."""
    disk = ext4(path)
    os.chown(path, NOBODY, NOBODY)
    reading = ["--inh-caps=+dac_read_search", "--ambient-caps=+dac_read_search"]
    disk.wrapper = ["setpriv", f"--reuid={NOBODY}", f"--regid={NOBODY}", "--clear-groups", *reading]
    return disk


def mostly_used(path, *mkfs):
    """For file systems that can't be small."""
    disk = Loop(path, 320 * MIB, mkfs)
    run("fallocate", "-l", free_bytes(path) - ROOM_BYTES, path / "ballast")
    (path / "other").touch()  # for take_space, because a full XFS creates no file
    return disk


KINDS = {
    "tmpfs": lambda path: Mount(path, f"size={ROOM_BYTES}"),
    "no-inodes": lambda path: Mount(path, "size=200m,nr_inodes=100"),
    "ext4": ext4,
    "ext4-user": ext4_of_a_user,
    "xfs": lambda path: mostly_used(path, "mkfs.xfs", "-q"),
    "btrfs": lambda path: mostly_used(path, "mkfs.btrfs", "-q"),
    "xfs-large-sectors": lambda path: Loop(path, 320 * MIB, ["mkfs.xfs", "-q", "-bsize=16384", "-ssize=16384"], 16384),
}
REAL = [pytest.param(kind, marks=pytest.mark.release) for kind in ("ext4", "ext4-user", "xfs", "btrfs")]
