"""The volumes below the data folder: a simulated one, and real ext4 and XFS on a thin device.

Both kinds have the same methods. None of them depends on the names or formats of the server's files.
"""

import ctypes
import errno
import fcntl
import os
import re
import shutil
import struct
import subprocess
from contextlib import suppress

from tests.storage.campaign.disk import LOST, PAGE_BYTES, PENDING, list_folder, page_states, read, sync_names, synced_names, write_back

MIB = 1 << 20
SIZE_BYTES = 400 * MIB
INODES = 4096
MS_REMOUNT = 32
SHUTDOWN, WITHOUT_LOG_FLUSH = 0x8004587D, 2  # EXT4_IOC_SHUTDOWN and XFS_IOC_GOINGDOWN are the same call
LIBC = ctypes.CDLL(None, use_errno=True)


def run(*words):
    done = subprocess.run([str(word) for word in words], capture_output=True, text=True, check=False)
    assert done.returncode == 0, f"{words}: {done.stderr}"


def shut_down(path):
    """Stops the file system without a flush of its journal, as a power cut does."""
    folder = os.open(path, os.O_RDONLY)
    try:
        fcntl.ioctl(folder, SHUTDOWN, struct.pack("I", WITHOUT_LOG_FLUSH))
    finally:
        os.close(folder)


def remount(image, path):
    """Another test's mount namespace can have a copy of the mount, and `mount` would then reuse the file system as it is.
    Removing the mount point ends all copies."""
    run("umount", path)
    os.rmdir(path)
    os.mkdir(path)
    run("mount", "-o", "loop", image, path)


class Tmpfs:
    """The kernel keeps the account of its space and inodes. A smaller limit stands for another program's files."""

    def __init__(self, path, size_bytes):
        self.path = path
        self.limits = {"size": size_bytes, "nr_inodes": INODES}
        self.usual = dict(self.limits)
        path.mkdir()
        assert self._mount(0), os.strerror(ctypes.get_errno())

    def _mount(self, flags):
        options = ",".join(f"{name}={value}" for name, value in self.limits.items())
        return LIBC.mount(b"tmpfs", bytes(self.path), b"tmpfs", ctypes.c_ulong(flags), options.encode()) == 0

    def used(self, name):
        fs = os.statvfs(self.path)
        return (fs.f_blocks - fs.f_bfree) * fs.f_frsize if name == "size" else fs.f_files - fs.f_ffree

    def limit(self, name, value):
        """At least what is in use. The kernel refuses less, and the server may be writing."""
        for _ in range(1000):
            self.limits[name] = max(value, self.used(name), 1)
            if self._mount(MS_REMOUNT):
                return
        raise OSError(ctypes.get_errno(), "remount")

    def leave(self, name, free):
        self.limit(name, self.used(name) + free)

    def make_room(self):
        for name, value in self.usual.items():
            self.limit(name, value)

    def close(self):
        LIBC.umount2(bytes(self.path), 2)  # MNT_DETACH


class Flip:
    """One wrong bit in a file of the volume. The files of the server keep their times."""

    def __init__(self, volume, random):
        kinds = {}
        for path in sorted(volume.data.rglob("*")):
            if path.is_file() and path.stat().st_size > 0:
                kinds.setdefault(re.sub(r"[0-9a-f]{8,}|\d+", "", path.name), []).append(path)

        # Each kind of file has the same chance, and its ends have more than its middle.
        path = random.choice(kinds[random.choice(sorted(kinds))])
        content = path.read_bytes()
        used = len(content.rstrip(b"\0")) or len(content)
        distance = random.randrange(min(used, random.choice((64, 4096, 20_000, used, used))))
        self.position = distance if random.random() < 0.35 else used - 1 - distance

        self.volume, self.name, self.inode = volume, path.name, path.stat().st_ino
        self.text = f"byte {self.position} of {len(content)} in {path.relative_to(volume.data)}"
        self.right = content[max(0, self.position - 15) : self.position + 1]
        self.wrong = self.right[:-1] + bytes([self.right[-1] ^ 1 << random.randrange(8)])
        assert self._replace(self.right, self.wrong)

    def repair(self):
        """False: the server has deleted or overwritten that byte."""
        return self._replace(self.wrong, self.right)

    def _replace(self, old, new):
        files = [path for path in self.volume.data.rglob("*") if path.stat().st_ino == self.inode]
        for path in self.volume.copies(self.inode):
            self._replace_in(path, old, new)
        return any(self._replace_in(path, old, new) for path in files)

    def _replace_in(self, path, old, new):
        if not path.is_file():
            return False

        before = path.stat()
        with open(path, "r+b", buffering=0) as file:
            if os.pread(file.fileno(), len(old), self.position + 1 - len(old)) != old:
                return False
            os.pwrite(file.fileno(), new[-1:], self.position)
            os.fsync(file.fileno())

        os.utime(path, ns=(before.st_atime_ns, before.st_mtime_ns))
        return True


class Simulated:
    """A tmpfs is the page cache, and preload.c keeps in a second folder what is on the disk."""

    is_real = False

    def __init__(self, folder):
        self.cache = Tmpfs(folder / "volume", SIZE_BYTES)
        self.backing = Tmpfs(folder / "disk", 8 * SIZE_BYTES)
        self.backing.limit("nr_inodes", 100 * INODES)
        self.path, self.disk = self.cache.path, self.backing.path
        self.data = self.path / "data"
        self.data.mkdir()
        self.environment = {"CAMPAIGN_DISK": self.disk}
        self.restored = {}  # during _restore: the inode of a file -> its first path

    def close(self):
        self.cache.close()
        self.backing.close()

    def copies(self, inode):
        return [self.disk / str(inode)]

    def sync_removal(self, path):
        """No power cut brings this name back. Other changes of its folder stay unsynced."""
        names = self.disk / f"{path.parent.stat().st_ino}.names"
        entries = read(names).decode().split("\0")[:-1]
        names.write_text("".join(f"{entry}\0" for entry in entries if entry.split(" ", 2)[2] != path.name))

    def leave_bytes(self, free):
        self.cache.leave("size", free)

    def leave_inodes(self, free):
        self.cache.leave("nr_inodes", free)

    def make_room(self):
        self.cache.make_room()

    def remount(self):
        """Dirty pages are written, and the cache is emptied. So only the pages of failed syncs are lost."""
        self._restore(None)

    def cut_power(self, random):
        self._restore(random)

    def _restore(self, random):
        """Makes the files what the disk has. They keep their inodes, and so their times and reserved space."""
        limits = dict(self.cache.limits)
        self.cache.make_room()
        aside = self.path / "aside"
        aside.mkdir()

        current = {}
        for folder, _, _ in os.walk(self.data, topdown=False):
            current[os.stat(folder).st_ino] = names = list_folder(folder)
            for name, (inode, _) in names.items():
                os.rename(os.path.join(folder, name), aside / str(inode))
                with suppress(FileNotFoundError):  # a rename between two links of one file does nothing
                    os.unlink(os.path.join(folder, name))

        kept, self.restored = {}, {}
        self._restore_folder(self.data.stat().st_ino, self.data, current, kept, random)
        shutil.rmtree(aside)
        for path in set(self.disk.iterdir()) - set(kept.values()):
            path.unlink()

        for name, value in limits.items():
            self.cache.limit(name, value)

    def _restore_folder(self, inode, path, current, kept, random):
        """A folder has its synced names or its current ones. kept: a path -> its file on the disk."""
        synced = synced_names(self.disk, inode)
        names = synced if random and random.random() < 0.5 else current.get(inode, synced)

        for name, (child, is_folder) in sorted(names.items()):
            with suppress(FileNotFoundError):
                os.rename(self.path / "aside" / str(child), path / name)
            if is_folder:
                (path / name).mkdir(exist_ok=True)
                self._restore_folder(child, path / name, current, kept, random)
            elif child in self.restored:
                os.link(self.restored[child], path / name)
            else:
                self.restored[child] = path / name
                self._restore_file(child, path / name, random)
                kept[path / name] = self.disk / str((path / name).stat().st_ino)

        kept[path] = sync_names(self.disk, path)

    def _restore_file(self, inode, path, random):
        stored, state = self.disk / str(inode), page_states(self.disk, inode)
        is_settled = path.exists() and stored.exists() and stored.stat().st_size == path.stat().st_size
        if random and is_settled and not any(state):
            return

        cached, content = read(path), bytearray(read(stored))
        if path.exists():
            write_back(cached, content, state, random)
        if not random and LOST not in state[PENDING.size :]:
            assert content == cached, f"{path} was written with a call that preload.c does not have"

        if content != cached or not path.exists():
            before = path.stat() if path.exists() else None
            path.write_bytes(content)
            if before:
                os.utime(path, ns=(before.st_atime_ns, before.st_mtime_ns))
        (self.disk / str(path.stat().st_ino)).write_bytes(content)


class Real:
    """A file system on a loop device. While the pool of the device is full, writes to new blocks fail."""

    is_real = True
    MAKE = {
        "ext4": f"mkfs.ext4 -q -b 4096 -m 0 -N {INODES // 4} -E nodiscard,lazy_itable_init=0,lazy_journal_init=0",
        "xfs": "mkfs.xfs -q -K",
    }

    def __init__(self, folder, kind):
        self.pool = Tmpfs(folder / "pool", 2 * SIZE_BYTES)
        self.path, self.image, self.kind = folder / "volume", folder / "pool/image", kind
        self.data, self.others = self.path / "data", self.path / "others"
        self.environment = {}

        try:
            run("truncate", "-s", SIZE_BYTES, self.image)
            run(*self.MAKE[kind].split(), self.image)
            self.path.mkdir()
            run("mount", "-o", "loop", self.image, self.path)
        except (AssertionError, OSError):
            self.pool.close()
            raise

        self.data.mkdir()
        self.others.mkdir()
        run("sync", "-f", self.path)

    def close(self):
        self.pool.make_room()
        run("umount", "-l", self.path)
        self.pool.close()

    def copies(self, _inode):
        return []

    def sync_removal(self, path):
        run("sync", path.parent)

    def leave_bytes(self, free):
        with open(self.others / "large", "ab", buffering=0) as file:
            size = file.tell()
            for step in (16 * MIB, MIB, 16 * PAGE_BYTES, PAGE_BYTES):
                with suppress(OSError):
                    while True:
                        os.posix_fallocate(file.fileno(), size, step)
                        size += step
            with suppress(OSError):
                file.truncate(max(0, size - free))
                os.fsync(file.fileno())

    def leave_inodes(self, free):
        """XFS makes inodes as long as it has space."""
        if self.kind == "xfs":
            self.leave_bytes(0)

        made = []
        try:
            while True:
                (path := self.others / f"empty-{len(made)}").touch()
                made.append(path)
        except OSError as error:
            assert error.errno == errno.ENOSPC, error

        for path in made[:free]:
            path.unlink()

    def make_room(self):
        for path in self.others.iterdir():
            path.unlink()
        subprocess.run(["sync", "-f", self.path], capture_output=True, check=False)  # it reports old errors too

    def fail_device(self):
        """Only the free blocks leave the pool, so the file system can still write its own journal."""
        run("fallocate", "-l", SIZE_BYTES, self.image)
        run("fstrim", self.path)
        self.pool.leave("size", 0)

    def mend_device(self):
        """False: the file system has shut itself down, which is like a power cut."""
        self.pool.make_room()
        try:
            with open(self.others / "probe", "wb") as file:
                os.fsync(file.fileno())
        except OSError as error:
            return error.errno == errno.ENOSPC
        return True

    def remount(self):
        remount(self.image, self.path)

    def cut_power(self, _random):
        with suppress(OSError):  # it may have shut itself down
            shut_down(self.path)
        self.remount()


def new_volume(folder, kind):
    return Simulated(folder) if kind == "simulated" else Real(folder, kind)
