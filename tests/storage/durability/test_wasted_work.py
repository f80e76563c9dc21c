"""The log reads what it delivers, writes bulk data once, and keeps slow system calls away from appends."""

import os
import re
from pathlib import Path

import pytest
from confluent_kafka import Consumer, TopicPartition

from tests.storage.durability.load import PATIENCE_S
from tests.support.authority import files_of
from tests.support.deployment import deployment
from tests.support.kwire import Conn, batch, fetch, mktopic, perr, pparts, produce
from tests.support.wait import wait_until

PARTITIONS = 6
KIB, MIB = 1 << 10, 1 << 20


def io_count(server, name):
    return int(re.search(rf"{name}: (\d+)", Path(f"/proc/{server.pid}/io").read_text(encoding="ascii"))[1])


def batch_of(size_bytes, **fields):
    return batch([(None, os.urandom(size_bytes))], **fields)


def store(conn, data, partitions=PARTITIONS, acks=-1):
    """One request, with the batch for each partition."""
    answer = produce(conn, [("t", partition, data) for partition in range(partitions)], acks=acks, timeout=600_000)
    assert [part["err"] for part in pparts(answer).values()] == [0] * partitions


def send(conn, data, partition, acks):
    topics = [{"name": "t", "parts": [{"p": partition, "rec": data}]}]
    conn.send("Produce", 7, {"acks": acks, "timeout": 600_000, "topics": topics})


def connect(server, partitions=PARTITIONS):
    conn = Conn(server.bootstrap, timeout=PATIENCE_S)
    mktopic(conn, "t", partitions)
    return conn


# ---- reads ----


def consume(server, count, settings):
    consumer = Consumer({"bootstrap.servers": server.bootstrap, "group.id": "g", "check.crcs": True} | settings)
    try:
        consumer.assign([TopicPartition("t", partition, 0) for partition in range(PARTITIONS)])
        for _ in range(count):
            message = consumer.poll(PATIENCE_S)
            assert message is not None and not message.error()
    finally:
        consumer.close()


@pytest.mark.parametrize(
    ("batch_bytes", "partition_limit", "response_limit", "tls"),
    [
        (600_000, MIB, 50 * MIB, False),
        (600_000, MIB, 50 * MIB, True),
        (600_000, 64 * KIB, MIB, False),
        (40_000, 64 * KIB, 50 * MIB, False),
        (17_000, 64 * KIB, 50 * MIB, True),
        (5_000, 8 * KIB, 50 * MIB, False),
    ],
)
def test_a_consumer_makes_the_log_read_little_more_than_it_gets(
    tmp_path, authority, batch_bytes, partition_limit, response_limit, tls
):
    data, count = batch_of(batch_bytes), min(3_000_000 // batch_bytes, 100)
    settings = {"max.partition.fetch.bytes": partition_limit, "fetch.max.bytes": response_limit}
    with deployment("embedded", tmp_path) as server, connect(server) as conn:
        for _ in range(count):
            store(conn, data, acks=1)

    if tls:
        settings |= {"security.protocol": "ssl", "ssl.ca.location": authority.ca}
    with deployment("embedded", tmp_path, **files_of(authority.issue()) if tls else {}) as server:
        consume(server, PARTITIONS * count, settings)  # this one opens the partitions
        before = io_count(server, "rchar")
        consume(server, PARTITIONS * count, settings)
        assert 1 <= (io_count(server, "rchar") - before) / (PARTITIONS * count * len(data)) <= 1.1


# ---- writes ----


class Counted:
    """A server with counted_calls.c."""

    def __init__(self, server, controls):
        self.server, self.controls = server, controls

    def calls(self, name):
        """The threads that have made this call."""
        path = self.controls / name
        return path.read_text().split() if path.exists() else []

    def segment_syncs(self, conn, data, partitions):
        """Those that end between a request with acks=all and its response."""
        before = len(self.calls("segment-sync"))
        store(conn, data, partitions)
        return len(self.calls("segment-sync")) - before

    def create_journal(self, conn, partitions):
        def has_journal():
            store(conn, batch_of(10), partitions)
            return [path.stat().st_size for path in Path(self.server.data).glob("journal-*")] == [MIB, MIB]

        wait_until(has_journal, "there is no journal", PATIENCE_S, pause=0.005)


@pytest.fixture
def counted(preload, tmp_path):
    wrapper = preload("storage/durability/counted_calls", CALLS=tmp_path)
    with deployment("embedded", tmp_path).start(wrapper) as server:
        yield Counted(server, tmp_path)


@pytest.mark.parametrize("partitions", [1, 6])
def test_bulk_data_with_acks_all_is_written_once_and_synced(counted, partitions):
    data, rounds = batch_of(128 * KIB), 40
    with connect(counted.server, partitions) as conn:
        counted.create_journal(conn, partitions)
        before = io_count(counted.server, "wchar")
        for _ in range(rounds):
            assert counted.segment_syncs(conn, data, partitions) == partitions
        assert 1 <= (io_count(counted.server, "wchar") - before) / (rounds * partitions * len(data)) <= 1.2


def test_a_medium_batch_is_written_once_while_another_partition_waits(counted):
    data, held = batch_of(64 * KIB), counted.controls / "held-sync"
    with connect(counted.server, 2) as conn, Conn(counted.server.bootstrap, timeout=PATIENCE_S) as other:
        counted.create_journal(conn, 1)
        wait_until(lambda: counted.segment_syncs(conn, data, 1) == 0, "no journal is used", PATIENCE_S, pause=0.005)

        held.touch()
        send(other, data, 1, acks=-1)
        wait_until(lambda: counted.calls("waiting-sync"), "no sync begins", PATIENCE_S, pause=0.005)
        assert [counted.segment_syncs(conn, data, 1) for _ in range(5)] == [1] * 5
        assert counted.segment_syncs(conn, batch_of(16 * KIB), 1) == 0

        held.unlink()
        assert perr(other.recv())["err"] == 0


def test_small_writes_to_many_partitions_need_no_sync_of_their_segments(counted):
    partitions, data = 48, batch_of(KIB)
    with connect(counted.server, partitions) as conn:
        counted.create_journal(conn, partitions)
        wait_until(lambda: counted.segment_syncs(conn, data, partitions) == 0, "no journal is used", PATIENCE_S, pause=0.005)


def test_no_append_waits_for_the_start_of_writeback_until_much_is_dirty(counted):
    data, held = batch_of(1_000_000), counted.controls / "held-writeback"
    held.touch()
    with connect(counted.server, 1) as conn:
        for _ in range(9):
            store(conn, data, 1, acks=1)
        wait_until(lambda: counted.calls("writeback"), "nothing is written back", PATIENCE_S, pause=0.005)
        assert counted.calls("writeback") == ["syncs"]

        for _ in range(33):
            store(conn, data, 1, acks=1)
        assert counted.calls("writeback") == ["syncs"]

        send(conn, data, 0, acks=1)
        wait_until(lambda: len(counted.calls("writeback")) == 2, "dirty pages have no limit", PATIENCE_S, pause=0.005)
        assert counted.calls("writeback") == ["syncs", "records"]
        held.unlink()
        assert perr(conn.recv())["err"] == 0
        assert pparts(fetch(conn, [("t", 0, 42)]))["t", 0]["rec"][16:] == data[16:]


def test_the_work_pool_wakes_its_threads_without_its_lock(counted):
    with connect(counted.server) as conn:
        before = len(counted.calls("signal")), len(counted.calls("locked-signal"))
        for _ in range(20):
            store(conn, batch_of(40 * KIB, codec="gzip"), acks=1)  # too large for a loop

        assert len(counted.calls("signal")) > before[0]
        assert len(counted.calls("locked-signal")) == before[1]
