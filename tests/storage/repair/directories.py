"""Fills, corrupts and repairs data directories. A record's value begins with its offset."""

import re

from tests.operations.commands.inspection import consumer_of, read_all, run, succeeds, tree
from tests.operations.commands.test_verify import batches_of
from tests.storage.durability.test_disk import ends_badly
from tests.support.asks import done, write
from tests.support.deployment import deployment
from tests.support.kwire import perr

BATCHES, RECORDS = 25, 250
FIRST_MS = 1_700_000_000_000  # 2023-11-14T22:13:20Z; each offset adds a second
NEEDS_REPAIR = 3


def server_on(data, **settings):
    return deployment("embedded", data=str(data), iggy=True, SEGMENT_BYTES=2**20, AUTO_CREATE_TOPICS="false", **settings)


def refusal(data):
    text = ends_badly(server_on(data))
    assert "iggy-gateway-kafka repair" in text
    return text


def value(offset, filler=b"."):
    return (b"%d " % offset).ljust(10_000, filler)


def write_batches(conn, first, count, topic="t", filler=b"."):
    for at in range(first, first + 10 * count, 10):
        assert write(conn, topic, [value(at + i, filler) for i in range(10)], ts=FIRST_MS + 1000 * at) == at


def delete_records(conn, offset):
    done(perr(conn.rq("DeleteRecords", 1, {"topics": [{"name": "t", "parts": [{"p": 0, "off": offset}]}]})))


def segment(data, base, suffix="log"):
    return data / f"topics/1/1/0/{base:020}.{suffix}"


def place(data, offset):
    """(file, position) of the batch that begins at the offset."""
    path = segment(data, offset // 100 * 100)
    return path, next(at for at, _, first in batches_of(path) if first == offset)


def overwrite(path, position, content):
    with path.open("r+b") as file:
        file.seek(position)
        file.write(content)


def flip(path, position):
    overwrite(path, position, bytes([path.read_bytes()[position] ^ 1]))


def flip_batch(data, offset, within=5000):
    path, at = place(data, offset)
    flip(path, at + within)


def offsets_in(report, what="lost"):
    ranges = re.findall(rf"^  {what}[\w ]*: offsets (\d+) to (\d+)", report, re.MULTILINE)
    return {offset for first, last in ranges for offset in range(int(first), int(last) + 1)}


def repair(data, *options, wrapper=()):
    """The report. The plan must change nothing and say the same, and afterwards nothing must be left to do."""
    before = tree(data)
    code, plan, errors = run(data, "repair", *options, wrapper=wrapper)
    assert (code, errors) == (NEEDS_REPAIR, ""), plan + errors
    assert tree(data) == before

    report = succeeds(data, "repair", "--apply", *options, wrapper=wrapper)
    assert report.split("\n\n")[0] == plan.split("\n\n")[0]
    assert "Nothing to repair" in succeeds(data, "repair", *options, wrapper=wrapper)
    succeeds(data, "verify", wrapper=wrapper)
    return report


def served(server, topic="t"):
    """(offsets, end), as librdkafka reads them."""
    with consumer_of(server) as consumer:
        records, end = read_all(consumer, topic)
    assert all(found == value(offset) for offset, (_, found) in records.items())
    return set(records), end


def missing(data):
    """The offsets of the sample that a server on the directory lacks."""
    with server_on(data) as server:
        offsets, end = served(server)
        assert end == RECORDS and " error " not in server.log()
    return set(range(RECORDS)) - offsets
