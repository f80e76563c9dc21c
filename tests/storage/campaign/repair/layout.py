"""Where batches and commits are in a data directory, by the formats of STORE.md. It shares no code with the server."""

import re
import sqlite3
import struct
import tempfile
from contextlib import closing
from pathlib import Path
from typing import NamedTuple

from tests.storage.campaign.repair.corruption import own_files
from tests.storage.campaign.volumes import PAGE_BYTES
from tests.support import kwire

BATCH_HEADER = struct.Struct("<8xI28xI4x")  # length of the payload, synced position
INDEX_HEADER = struct.Struct("<64xq56x")  # synced position
BLOCK_HEADER = struct.Struct("<4s12xII")  # magic, used bytes, low bits of the seed
BLOCK_ENTRY = struct.Struct("<16sIIqI")  # topic, partition, position, first offset of the segment, length
OFFSETS_HEADER = struct.Struct("<16xq8x")  # synced position
OFFSETS_ENTRY = struct.Struct("<IIq16x")  # length, number of records, synced position
OFFSETS = "offsets.log"


class Span(NamedTuple):
    name: str  # of a file, relative to the data directory
    start: int
    end: int

    def of(self, files):
        return files.get(self.name, b"")[self.start : self.end]


class StoredBatch(NamedTuple):
    span: Span
    synced: int  # the position up to which its file was synced when it was written
    number: int | None  # in the model; None: it has no records
    base: int  # its first offset before any compaction
    offsets: frozenset  # of its records


class JournalEntry(NamedTuple):
    block: Span
    target: Span
    data: bytes


class CommitEntry(NamedTuple):
    span: Span
    synced: int
    notes: set  # the metadata of its commits


def read_files(data):
    """{name: content}"""
    return {name: (data / name).read_bytes() for name in own_files(data) if not name.startswith("reserve")}


def read_topics(files):
    """{name: (uuid, directory)}"""
    with tempfile.TemporaryDirectory() as folder:
        for name in ("catalog.db", "catalog.db-wal"):
            Path(folder, name).write_bytes(files.get(name, b""))
        with closing(sqlite3.connect(f"{folder}/catalog.db")) as catalog:
            rows = catalog.execute("SELECT name, uuid, stream_id, topic_id FROM topics").fetchall()
    return {name: (uuid, f"topics/{stream}/{topic}") for name, uuid, stream, topic in rows}


def journal_blocks(name, content):
    for start in range(0, len(content) - PAGE_BYTES + 1, PAGE_BYTES):
        magic, used, seed = BLOCK_HEADER.unpack_from(content, start)
        if magic == b"IGKJ" and seed == (int(name.removeprefix("journal-"), 16) + start) % 2**32:
            yield Span(name, start, start + used)


def journal_entries(files, directories):
    """directories: of the topics, by their uuid."""
    names = [name for name in files if re.fullmatch("journal-[0-9a-f]{16}", name)]
    for block in (block for name in names for block in journal_blocks(name, files[name])):
        content, at = block.of(files), BLOCK_HEADER.size
        while at + BLOCK_ENTRY.size <= len(content):
            uuid, partition, position, base, size = BLOCK_ENTRY.unpack_from(content, at)
            at += BLOCK_ENTRY.size + size
            if uuid in directories:
                target = Span(f"{directories[uuid]}/{partition}/{base:020}.log", position, position + size)
                yield JournalEntry(block, target, content[at - size : at])


def replay(files, entries):
    """The files with these entries of the journal written into them."""
    files = dict(files)
    for _, (name, start, end), data in entries:
        if name in files and files[name][start:end] != data:
            files[name] = files[name][:start].ljust(start, b"\0") + data + files[name][end:]
    return files


def stored_batches(name, content):
    """Those with a valid Kafka checksum."""
    for found in re.finditer(b"IGKB\x01\x02", content[: -BATCH_HEADER.size]):
        size, synced = BATCH_HEADER.unpack_from(content, found.start())
        span = Span(name, found.start(), found.start() + BATCH_HEADER.size + size)
        try:
            (batch,) = kwire.batches(content[span.end - size : span.end])
        except ValueError:
            continue

        number = struct.unpack(">ii", batch["recs"][0].hdrs[0][1])[0] if batch["recs"] else None
        yield StoredBatch(span, synced, number, batch["base"], frozenset(record.off for record in batch["recs"]))


def commit_entries(content):
    start = OFFSETS_HEADER.size
    while start + OFFSETS_ENTRY.size <= len(content):
        size, count, synced = OFFSETS_ENTRY.unpack_from(content, start)
        at, notes = start + OFFSETS_ENTRY.size, set()
        span = Span(OFFSETS, start, at + size)
        if span.end > len(content):
            return

        for _ in range(count):
            is_set, owner_size, note_size = content[at] == 1, *struct.unpack_from("<HH", content, at + 2)
            at += 48 + owner_size + note_size if is_set else 32 + owner_size
            if is_set:
                notes.add(content[at - note_size : at].decode(errors="replace"))
        yield CommitEntry(span, synced, notes)
        start = span.end


class Layout:
    """Of a sound directory or a backup."""

    def __init__(self, data):
        self.files = read_files(data)
        self.topics = read_topics(self.files)

        # Entries of sealed segments are outdated: compaction may have replaced those files.
        active = {name.rpartition("/")[0]: name for name in self.files if name.endswith(".log")}.values()
        self.journal = [one for one in journal_entries(self.files, dict(self.topics.values())) if one.target.name in active]
        self.replayed = replay(self.files, self.journal)

    def directory(self, partition):
        return f"{self.topics.get(partition.topic.name, (None, 'none'))[1]}/{partition.index}"

    def segments(self, partition):
        prefix = self.directory(partition) + "/"
        return [name for name in self.files if name.startswith(prefix) and name.endswith(".log")]

    def batches(self, partition):
        return [one for name in self.segments(partition) for one in stored_batches(name, self.replayed[name])]
