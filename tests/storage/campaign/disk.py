"""What a power cut leaves of a folder, by the records of preload.c.

POSIX promises only this: after a successful sync of a file, its content is on the disk, and after one of a folder,
its names are. Everything newer may be on the disk, or missing, or there in part.
"""

import itertools
import os
import shutil
import struct
from pathlib import Path

LIBRARY = "storage/campaign/preload"
PAGE_BYTES = 4096
DIRTY, LOST = 1, 2  # enum page of preload.c
PENDING = struct.Struct("qq")  # struct pending of preload.c


def read(path):
    return path.read_bytes() if path.exists() else b""


def list_folder(folder):
    """{name: (inode, whether it is a folder)}"""
    with os.scandir(folder) as entries:
        return {entry.name: (entry.inode(), entry.is_dir()) for entry in entries}


def synced_names(records, inode):
    """As list_folder."""
    entries = [entry.split(" ", 2) for entry in read(records / f"{inode}.names").decode().split("\0")[:-1]]
    return {name: (int(number), kind == "d") for number, kind, name in entries}


def sync_names(records, folder):
    """Records the folder's current names as synced, and returns that record's path."""
    lines = (f"{child} {'fd'[is_folder]} {name}\0" for name, (child, is_folder) in list_folder(folder).items())
    path = records / f"{folder.stat().st_ino}.names"
    path.write_text("".join(lines))
    return path


def page_states(records, inode):
    return read(records / f"{inode}.pages").ljust(PENDING.size, b"\0")


def write_back(cached, content, state, random, tears=False):
    """Adds to the content what has reached the disk without a sync: the new size or not, and dirty pages.
    random None: all of it. tears: the writing may instead stop at any byte of a dirty page."""
    cut = PENDING.unpack_from(state)[0] - 1
    dirty = [page * PAGE_BYTES for page, kind in enumerate(state[PENDING.size :]) if kind == DIRTY]
    dirty = [first for first in dirty if first < len(cached)]
    share = random.choice((0, 0.5, 0.9, 1)) if random else 1
    if tears and dirty and share == 0.9:
        cached, share = torn(cached, content if cut < 0 else content[:cut], random.choice(dirty), random), 1

    end = min(len(cached), len(content), len(content) if cut < 0 else cut)
    if share == 1 or (share > 0 and random.random() < 0.7):
        del content[end:]
        content.extend(bytes(len(cached) - end))
        end = len(cached)

    for first in dirty:
        last = min(end, first + PAGE_BYTES)
        if first < last and (share == 1 or random.random() < share):
            content[first:last] = cached[first:last]


def torn(cached, content, page_at, random):
    """The new bytes up to a changed one of this page, and the old ones from there."""
    page = range(page_at, min(page_at + PAGE_BYTES, len(cached)))
    changed = [at for at in page if at >= len(content) or cached[at] != content[at]]
    at = random.choice(changed or [page_at])
    return cached[:at] + content[at:]


class Disk:
    """The disk below an ordinary folder, for one run of a server with `environment`. What the folder has now counts
    as synced, except that its names stay those of the Disk `names_of`. `records` becomes a new folder."""

    def __init__(self, folder, records, names_of=None):
        self.folder, self.records = Path(folder), Path(records)
        self.environment = {"CAMPAIGN_VOLUME": folder, "CAMPAIGN_DISK": records}
        self.records.mkdir()

        for path, _, names in self.folder.walk():
            if not names_of:
                sync_names(self.records, path)
            for name in names:
                shutil.copyfile(path / name, self.synced(path / name))
        for path in names_of.records.glob("*.names") if names_of else ():
            shutil.copy(path, self.records)

    def synced(self, path):
        """The file with what is on the disk for certain."""
        return self.records / str(path.stat().st_ino)

    def _content(self, inode, path, random):
        """path: the file's current name; None: it is deleted. random: as for write_back."""
        content = bytearray(read(self.records / str(inode)))
        if path:
            write_back(path.read_bytes(), content, page_states(self.records, inode), random, tears=True)
        return bytes(content)

    def latest(self, path):
        """The content after all dirty pages have been written."""
        return self._content(path.stat().st_ino, path, None)

    def each_after_power_cut(self, folder):
        """{name: content} of a folder of files, for each subset of the unsynced changes of its names.
        The files have only what was synced, or everything."""
        synced, current = synced_names(self.records, folder.stat().st_ino), list_folder(folder)
        names, paths = sorted(synced | current), {inode: folder / name for name, (inode, _) in current.items()}
        for entries in itertools.product(*({synced.get(name), current.get(name)} for name in names)):
            inodes = {name: entry[0] for name, entry in zip(names, entries, strict=True) if entry}
            yield {name: self._content(inode, None, None) for name, inode in inodes.items()}
            yield {name: self._content(inode, paths.get(inode), None) for name, inode in inodes.items()}

    def write_after_power_cut(self, target, random):
        """Makes `target` a folder as the disk may have it now."""
        paths = {path.stat().st_ino: path for path in (self.folder, *self.folder.rglob("*"))}

        def write(inode, path):
            path.mkdir()
            synced = synced_names(self.records, inode)
            names = random.choice((synced, list_folder(paths[inode]) if inode in paths else synced))
            for name, (child, is_folder) in sorted(names.items()):
                if is_folder:
                    write(child, path / name)
                else:
                    (path / name).write_bytes(self._content(child, paths.get(child), random))

        write(self.folder.stat().st_ino, Path(target))
