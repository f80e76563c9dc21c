"""What Kafka and Iggy consumers get after a crash has removed records that they had read, as FSYNC=never allows."""

import os
import struct
from pathlib import Path

import pytest

from tests.storage.durability.load import PATIENCE_S, create, stored
from tests.storage.durability.test_disk import produce
from tests.storage.durability.test_offsets import fetch_all
from tests.support import wire
from tests.support.deployment import deployment
from tests.support.kwire import Conn, batch
from tests.support.server import ROOT_PASSWORD, ROOT_USER

OUT_OF_RANGE, FENCED, UNKNOWN_EPOCH = 1, 74, 75
FROM_NEXT = 5


def ask(server, api, version, part, **fields):
    conn = Conn(server.bootstrap, timeout=PATIENCE_S)
    answer = conn.rq(api, version, {"topics": [{"name": "t", "parts": [{"p": 0} | part]}]} | fields)
    conn.close()
    return answer["topics"][0]["parts"][0]


def write(server, count, acks):
    conn = Conn(server.bootstrap, timeout=PATIENCE_S)
    assert produce(conn, "t", 0, batch([(None, b"v")] * count), acks)[0] == 0
    conn.close()


def iggy(server):
    client = wire.Connection(server.iggy_address, PATIENCE_S)
    client.login(ROOT_USER, ROOT_PASSWORD)
    return client


def segment(server):
    (path,) = Path(server.data).glob("topics/*/*/0/*.log")
    return path


def restart(server, segment_bytes):
    server.kill()
    os.truncate(segment(server), segment_bytes)
    server.start()


@pytest.fixture
def server():
    with deployment("embedded", iggy=True, FSYNC="never") as started:
        create(started.bootstrap, "t", 1)
        yield started


@pytest.mark.parametrize("kept", [0, 5])
def test_commits_of_lost_records_move_back_for_good(server, kept):
    if kept:
        write(server, kept, -1)
    synced = segment(server).stat().st_size if kept else 0
    write(server, 20 - kept, 1)

    for group, offset in (("read", 20), ("behind", 0), ("ahead", 1000)):
        part = {"off": offset, "epoch": -1, "meta": "m"}
        assert ask(server, "OffsetCommit", 7, part, group=group, gen=-1, member="")["err"] == 0
    client = iggy(server)
    assert client.poll("kafka", "t", 0, FROM_NEXT, count=99, commit=1, who=wire.consumer(1))[2] == 20
    client.store_offset("kafka", "t", 0, 19, who=wire.consumer(2))

    restart(server, synced)
    write(server, 30, -1)
    server.kill()
    server.start()

    for group, offset in (("read", kept), ("behind", 0), ("ahead", 1000)):
        assert fetch_all(server.bootstrap, group) == {0: (offset, "m")}
    client = iggy(server)
    for number in (1, 2):
        assert client.poll("kafka", "t", 0, FROM_NEXT, count=99, who=wire.consumer(number))[2] == 30


def test_every_answer_has_the_new_leader_epoch(server):
    write(server, 5, -1)
    synced = segment(server).stat().st_size
    write(server, 15, 1)
    restart(server, synced)
    write(server, 2, -1)
    iggy(server).send_messages("kafka", "t", wire.to_partition(0), [(1, 1_700_000_000_000_000, b"v", b"")])

    assert ask(server, "Metadata", 9, {}, topics=[{"name": "t"}])["epoch"] == 1
    ends = [ask(server, "OffsetForLeaderEpoch", 4, {"cle": 1, "epoch": epoch}) for epoch in range(3)]
    assert [(end["epoch"], end["end"]) for end in ends] == [(0, 5), (1, 8), (-1, -1)]
    assert [ask(server, "ListOffsets", 6, {"ts": which})["epoch"] for which in (-2, -1)] == [0, 1]
    conn = Conn(server.bootstrap, timeout=PATIENCE_S)
    assert [struct.unpack_from(">i", data, 12)[0] for _, _, data in stored(conn, "t", 0)] == [0, 1, 1]

    for api, version, part in (("Fetch", 11, {"off": 6}), ("ListOffsets", 6, {"ts": -1}), ("OffsetForLeaderEpoch", 4, {})):
        errors = [ask(server, api, version, part | {"cle": epoch})["err"] for epoch in (-1, 0, 1, 2)]
        assert errors == [0, FENCED, 0, UNKNOWN_EPOCH], api
    assert [ask(server, "Fetch", 11, {"off": 20, "cle": epoch})["err"] for epoch in (0, 1)] == [FENCED, OUT_OF_RANGE]
