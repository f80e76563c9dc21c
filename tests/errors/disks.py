"""Small disks. Those with a real file system need root and a loop device."""

import errno
import os
import subprocess
from pathlib import Path

import pytest
from server import TESTS
from test_disk import Mount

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


class Tmpfs(Mount):
    wrapper = ()  # the command that runs a server on this disk

    def __init__(self, path, options=f"size={ROOM_BYTES}"):
        super().__init__(path, options)


class Loop(Mount):
    """A file system in an image file. mkfs: the command that makes it, without the device."""

    wrapper = ()

    def __init__(self, path, size_bytes, mkfs, sector_bytes=512, image=None):
        run(f"{TESTS}/../tools/setup", "file-systems")
        self.path, self.image, self.sector_bytes = str(path), image or f"{path}.image", sector_bytes
        os.makedirs(path)
        run("truncate", "-s", size_bytes, self.image)
        self.attach(mkfs)

    def attach(self, mkfs=()):
        device = run("losetup", "--find", "--show", "--sector-size", self.sector_bytes, self.image)
        try:
            if mkfs:
                run(*mkfs, device)
            run("mount", device, self.path)
        finally:
            run("losetup", "--detach", device)  # takes effect at the unmount

    def mount_again(self):
        """The page cache is empty afterwards, as after a reboot."""
        run("umount", self.path)
        self.attach()

    def __exit__(self, *_):
        super().__exit__()
        os.unlink(self.image)


class ThinDisk(Loop):
    """ext4 on a thinly provisioned device. While its pool is full, the device refuses writes to new blocks."""

    def __init__(self, path):
        self.pool = Tmpfs(f"{path}.pool", "size=160m")
        options = "nodiscard,lazy_itable_init=0,lazy_journal_init=0"
        super().__init__(path, 128 * MIB, ["mkfs.ext4", "-q", "-b4096", "-E", options], image=f"{self.pool.path}/image")
        run("fallocate", "-l", 128 * MIB, self.image)

    def fail(self):
        run("sync", "-f", self.path)
        run("fstrim", self.path)
        self.filler = take_space(self.pool.path)

    def mend(self):
        self.filler.unlink()

    def __exit__(self, *_):
        super().__exit__()
        self.pool.__exit__()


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
    "tmpfs": Tmpfs,
    "no-inodes": lambda path: Tmpfs(path, "size=200m,nr_inodes=100"),
    "ext4": ext4,
    "ext4-user": ext4_of_a_user,
    "xfs": lambda path: mostly_used(path, "mkfs.xfs", "-q"),
    "btrfs": lambda path: mostly_used(path, "mkfs.btrfs", "-q"),
    "thin-ext4": ThinDisk,
    "xfs-large-sectors": lambda path: Loop(path, 320 * MIB, ["mkfs.xfs", "-q", "-bsize=16384", "-ssize=16384"], 16384),
}
REAL = [pytest.param(kind, marks=pytest.mark.long) for kind in ("ext4", "ext4-user", "xfs", "btrfs")]
