"""What a power cut leaves of a folder.

POSIX promises only this: after a successful fsync or fdatasync, the content of that file is on the disk, and after an fsync of a folder, the names in
that folder are. Everything newer may be on the disk, or missing, or there in part. The journal (journal.c) says what was written and synced, in which
order. Disk replays it and then chooses, with a seeded random generator, what happened to everything that was not synced.
"""

import itertools
import os
import struct

WRITE, RESIZE, SYNC_FILE, SYNC_FOLDER = 1, 2, 3, 4  # as in journal.c
HEADER = struct.Struct("=QQQQ")  # kind, inode, position, length of the bytes that follow
PAGE_BYTES = 4096


class File:
    """The content that is on the disk for certain, and the later changes in their order."""

    def __init__(self, content=b""):
        self.synced = bytearray(content)
        self.changes = []  # (position in the journal, WRITE or RESIZE, position in the file, bytes)

    def sync(self, before):
        """Every change that the journal has before this position is on the disk."""
        while self.changes and self.changes[0][0] < before:
            apply(self.synced, *self.changes.pop(0)[1:])

    def latest(self):
        """The content as a running system shows it."""
        content = bytearray(self.synced)
        for _, *change in self.changes:
            apply(content, *change)
        return content

    def after_power_cut(self, random):
        """One of the contents that the disk may have now."""
        outcome = random.choice(("only what was synced", "everything", "the first changes", "some pages"))
        if outcome == "everything":
            return self.latest()
        content = bytearray(self.synced)
        if outcome == "the first changes" and self.changes:
            last = random.randrange(len(self.changes))
            for _, *change in self.changes[:last]:
                apply(content, *change)
            _, kind, position, data = self.changes[last]
            if kind == WRITE:
                apply(content, WRITE, position, data[: random.randrange(len(data))])
        elif outcome == "some pages":
            for _, kind, position, data in self.changes:
                for start, piece in pages(position, data) if kind == WRITE else [(position, b"")]:
                    if random.random() < 0.5:
                        apply(content, kind, start, piece)
        return content


def apply(content, kind, position, data):
    """One change to a bytearray. What lies between the old end and the change is zeros."""
    if kind == RESIZE:
        del content[position:]
    content.extend(bytes(max(0, position - len(content))))
    content[position : position + len(data)] = data


def pages(position, data):
    """The write in pieces that end at page boundaries: a disk writes whole pages, in any order."""
    start = 0
    while start < len(data):
        end = start + PAGE_BYTES - (position + start) % PAGE_BYTES
        yield position + start, data[start:end]
        start = end


def list_folder(path):
    """name -> (inode, whether it is a folder)"""
    with os.scandir(path) as entries:
        return {entry.name: (entry.inode(), entry.is_dir()) for entry in entries}


class Disk:
    """The disk below one folder, from the start of a server to a power cut. What the folder has at the start counts as synced."""

    def __init__(self, folder):
        self.folder = folder
        self.files = {}  # inode -> File
        self.folders = self._current_folders()  # inode -> names as they were when the folder was last synced
        for path, _, names in os.walk(folder):
            for name in names:
                with open(os.path.join(path, name), "rb") as file:
                    self.files[os.fstat(file.fileno()).st_ino] = File(file.read())

    def _current_folders(self):
        return {os.stat(path).st_ino: list_folder(path) for path, _, _ in os.walk(self.folder)}

    def replay(self, journal):
        with open(journal, "rb") as file:
            data = file.read()
        position = 0
        while position + HEADER.size <= len(data):
            kind, inode, argument, length = HEADER.unpack_from(data, position)
            start, end = position + HEADER.size, position + HEADER.size + length
            if end > len(data):
                return  # the server was killed in the middle of this entry
            if kind == SYNC_FOLDER:
                entries = [entry.split(" ", 2) for entry in data[start:end].decode().split("\0")[:-1]]
                self.folders[inode] = {name: (int(number), sort == "d") for number, sort, name in entries}
            elif kind == SYNC_FILE:
                self.files.setdefault(inode, File()).sync(argument)
            else:
                self.files.setdefault(inode, File()).changes.append((position, kind, argument, data[start:end]))
            position = end

    def each_after_power_cut(self, folder):
        """{name: content} of a folder of files, for each subset of the unsynced changes of its names.
        The files have only what was synced, or everything."""
        synced, current = self.folders[os.stat(folder).st_ino], list_folder(folder)
        names = sorted(synced | current)
        for entries in itertools.product(*({synced.get(name), current.get(name)} for name in names)):
            files = {name: self.files.get(entry[0], File()) for name, entry in zip(names, entries) if entry}
            yield {name: bytes(file.synced) for name, file in files.items()}
            yield {name: bytes(file.latest()) for name, file in files.items()}

    def write_after_power_cut(self, target, random):
        """Makes `target` a folder as the disk may have it now."""
        current = self._current_folders()

        def write(inode, path):
            os.mkdir(path)
            synced = self.folders.get(inode, {})
            names = random.choice((synced, current.get(inode, synced)))
            for name, (child, is_folder) in sorted(names.items()):
                if is_folder:
                    write(child, os.path.join(path, name))
                else:
                    with open(os.path.join(path, name), "wb") as file:
                        file.write(self.files.get(child, File()).after_power_cut(random))

        write(os.stat(self.folder).st_ino, target)
