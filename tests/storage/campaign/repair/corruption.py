"""Corrupts the files of a server that is down. This file does not depend on their formats."""

import os
import re
import shutil
from typing import NamedTuple

from tests.storage.campaign.history import draw
from tests.storage.campaign.volumes import PAGE_BYTES

CORRUPTIONS = {"unreadable": 4, "zeros": 4, "bit": 3, "cut": 2, "missing": 3, "directory": 0.7}
FILE_WEIGHTS = {".log": 12, "offsets.log": 3, "journal-": 3, "catalog.db": 2, "catalog.db-wal": 2, "reserve-": 0.2}


class Corruption(NamedTuple):
    kind: str
    name: str  # relative to the data directory
    start: int = 0
    end: int = 0

    def __str__(self):
        return self.name + (f", bytes {self.start} to {self.end - 1}" if self.end else "")


def own_files(data):
    """The sorted names of all files, but not of the originals that repair keeps."""
    paths = (f"{folder}/{name}" for folder, _, names in os.walk(data) for name in names)
    return sorted(path.removeprefix(f"{data}/") for path in paths if not path.startswith(f"{data}/repair-"))


def draw_file(random, files, earlier):
    """Half of the further faults are in the directory of the last one, so that they meet."""
    if earlier and random.random() < 0.5:
        files = [path for path in files if path.parent == earlier.parent] or files

    kinds = {}
    for path in files:
        kinds.setdefault(re.sub(r"[0-9a-f]{8,}|\d+", "", path.name), []).append(path)
    return random.choice(kinds[draw(random, {kind: FILE_WEIGHTS.get(kind, 1) for kind in sorted(kinds)})])


def draw_position(random, content):
    """The ends of a file have a larger chance than its middle."""
    used = len(content.rstrip(b"\0")) or len(content)
    distance = random.randrange(min(used, random.choice((64, 4096, used, used, used))))
    return distance if random.random() < 0.5 else used - 1 - distance


def overwrite(volume, path, position, data):
    """In the page cache and on the disk. data None: the file ends at the position. The file keeps its times."""
    before = path.stat()
    for one in (path, *volume.copies(before.st_ino)):
        if one.exists() and (room := one.stat().st_size - position) > 0:
            with open(one, "r+b", buffering=0) as file:
                if data is None:
                    file.truncate(position)
                else:
                    os.pwrite(file.fileno(), data[:room], position)
                os.fsync(file.fileno())

    os.utime(path, ns=(before.st_atime_ns, before.st_mtime_ns))


def change_bytes(random, volume, bad_reads, kind, path):
    """Returns the range of the bytes."""
    content = path.read_bytes()
    start = draw_position(random, content)

    if kind == "bit":
        overwrite(volume, path, start, bytes([content[start] ^ 1 << random.randrange(8)]))
        return start, start + 1

    if kind == "cut":  # also exactly before a batch, which begins like the file
        start = random.choice((start, start, start - start % PAGE_BYTES, max(0, content.rfind(content[:4], 0, start))))
        overwrite(volume, path, start, None)
        return start, len(content)

    unit = PAGE_BYTES if kind == "unreadable" else random.choice((512, PAGE_BYTES))
    start -= start % unit
    end = min(len(content), start + unit * random.choice((1, 1, 1, 2, 16)))
    if kind == "zeros":
        overwrite(volume, path, start, bytes(end - start))
        return start, end

    # The bytes change too, so a call that bad_reads.c does not have cannot read them either.
    overwrite(volume, path, start, random.randbytes(end - start))
    for sector in range(start, end, PAGE_BYTES):
        bad_reads.add_sector(path, sector)
    return start, end + -end % PAGE_BYTES


def corrupt(random, volume, bad_reads, kinds):
    """One to three faults of these kinds. Returns the list of Corruption."""
    done, path = [], None
    for _ in range(random.choice((1, 1, 2, 3))):
        kind = draw(random, {kind: CORRUPTIONS[kind] for kind in kinds})
        files = [volume.data / name for name in own_files(volume.data)]
        place = ()

        if kind == "directory":
            if not (partitions := sorted(volume.data.glob("topics/*/*/[0-9]*"))):
                continue
            shutil.rmtree(path := random.choice(partitions))
        elif kind == "missing":
            (path := draw_file(random, files, path)).unlink()
        else:
            path = draw_file(random, [one for one in files if one.stat().st_size > 0], path)
            place = change_bytes(random, volume, bad_reads, kind, path)

        if not place:
            volume.sync_removal(path)
        done.append(Corruption(kind, str(path.relative_to(volume.data)), *place))
    return done
