"""No reader sees a record or an end that a power cut takes back, and acks=all pays nothing for that (D2-120)."""

import errno
import itertools
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing
from pathlib import Path

import pytest
from confluent_kafka import Consumer, TopicPartition

from tests.server.iggy.plain import BY_TIME, LAST, Topic, connected, now_us
from tests.storage.campaign.disk import Disk
from tests.storage.durability.load import PATIENCE_S, create
from tests.storage.durability.test_disk import Mount
from tests.storage.power.test_power_cuts import SEED, Machine, OnlyWhatWasSynced
from tests.support.asks import LATEST, connect, offset_at
from tests.support.deployment import deployment
from tests.support.kwire import batch, batches, fetch, fetch_body, perr, pparts, produce
from tests.support.metrics import metrics
from tests.support.wait import wait_until

MAX_TIME, STORAGE_ERROR = -3, 56


def store(conn, acks, partitions=1, **fields):
    answer = produce(conn, [("t", p, batch([(None, b"v")], **fields)) for p in range(partitions)], acks=acks, timeout=600_000)
    assert [part["err"] for part in pparts(answer).values()] == [0] * partitions


def fetched(conn, offset=0):
    """(error, number of batches, high watermark), without a wait."""
    part = perr(fetch(conn, [("t", 0, offset)], wait=0))
    return part["err"], len(batches(part["rec"] or b"")), part["hw"]


def syncs_count(server):
    return metrics(server).get("sync_duration_seconds_count", {(): 0})[()]


# Each has the end that it has seen as its result.
READERS = {
    "Fetch": lambda conn, _: min(fetched(conn)[1:]),
    "the latest offset": lambda conn, _: offset_at(conn, "t", LATEST),
    "a search": lambda conn, _: perr(conn.rq("ListOffsets", 7, {"topics": [{"name": "t", "parts": [{"p": 0, "ts": MAX_TIME}]}]}))["off"] + 1,
    "a poll": lambda _, topic: len(topic.offsets()),
    "a poll of the last": lambda _, topic: topic.offsets(LAST, count=1)[0] + 1,
    "a poll without a match": lambda _, topic: topic.client.poll(*topic.names, 0, BY_TIME, 2 * now_us())[1] + 1,
    "a poll of none": lambda _, topic: topic.client.poll(*topic.names, 0, count=0)[1] + 1,
    "GetTopic": lambda _, topic: topic.described()["parts"][0].last_offset + 1,
    "GetConsumerOffset": lambda _, topic: topic.client.get_offset(*topic.names, 0)[1] + 1,
}


@pytest.mark.parametrize("killed_before", [False, True])
def test_what_each_reader_has_seen_survives(preload, tmp_path, killed_before):
    """Each reader has a round of its own, so no other one has caused the sync."""
    machine, end = Machine(preload, tmp_path, SEED, iggy=True), 0
    machine.boot()
    with machine.server as server:
        create(server.bootstrap, "t", 1)
        for name, read in list(READERS.items())[: 2 if killed_before else None]:
            with connect(server) as conn, connected(server) as client:
                store(conn, 1, ts=1_700_000_000_000 + end)
                Topic(client, "kafka", "t", exists=True).send([b"v"], origin_us=(1_700_000_000_001 + end) * 1000)
                client.store_offset("kafka", "t", 0, 0)
            end += 2
            if killed_before:
                server.kill()
                machine.boot(Disk(server.data, tmp_path / f"killed-{end}", names_of=machine.disk))

            with connect(server) as conn, connected(server) as client:
                assert read(conn, Topic(client, "kafka", "t", exists=True)) == end, name
            server.kill()
            machine.cut_power(OnlyWhatWasSynced())
            machine.boot()
            with connect(server) as conn:
                assert fetched(conn) == (0, end, end), name


def test_what_a_stock_consumer_has_read_under_load_survives(preload, tmp_path):
    machine, partitions = Machine(preload, tmp_path, SEED), 20
    machine.boot()
    with machine.server as server, ThreadPoolExecutor() as pool:
        create(server.bootstrap, "t", partitions)

        def write_until_the_cut(acks):
            body = {"acks": acks, "timeout": 600_000}
            body["topics"] = [{"name": "t", "parts": [{"p": p, "rec": batch(n=1)} for p in range(acks == 1, partitions, 2)]}]
            with connect(server) as conn:
                while not isinstance(conn.rq_or_closed("Produce", 7, body), str):
                    pass

        writers, ends = [pool.submit(write_until_the_cut, acks) for acks in (1, -1)], {}
        try:
            with closing(Consumer({"bootstrap.servers": server.bootstrap, "group.id": "g", "enable.auto.commit": False})) as consumer:
                consumer.assign([TopicPartition("t", p, 0) for p in range(partitions)])
                for _ in range(2000):
                    record = consumer.poll(PATIENCE_S)
                    assert record is not None and not record.error()
                    ends[record.partition()] = record.offset() + 1
        finally:
            server.kill()
        for writer in writers:
            writer.result()

        machine.cut_power(OnlyWhatWasSynced())
        machine.boot()
        with connect(server) as conn:
            assert not {p: end for p, end in ends.items() if offset_at(conn, "t", LATEST, p) < end}


@pytest.fixture
def started(preload, tmp_path, request):
    def start(library=None, variables=None, **settings):
        server = deployment("embedded", tmp_path, iggy=True, HTTP_ADDR="127.0.0.1:0", **settings)
        server.start(preload(library, **variables) if library else ())
        request.addfinalizer(server.kill)
        create(server.bootstrap, "t", 100)
        return server

    return start


def test_a_record_with_acks_all_appears_with_its_sync_and_delays_no_reader(started, tmp_path):
    held = tmp_path / "held"
    server = started("support/held_syncs", {"HELD_SYNCS": held})
    with connect(server) as writes, connect(server) as reads, connect(server) as tails, connected(server) as client:
        store(writes, -1)
        held.touch()
        writes.send("Produce", 7, {"acks": -1, "timeout": 600_000, "topics": [{"name": "t", "parts": [{"p": 0, "rec": batch(n=1)}]}]})
        wait_until(lambda: next(tmp_path.glob("**/0/*.log")).read_bytes().count(b"IGKB") == 2, "the write")
        tails.send("Fetch", 11, fetch_body(11, [("t", 0, 1)], wait=60_000))

        assert [fetched(reads, offset) for offset in range(3)] == [(0, 1, 1), (0, 0, 1), (0, 0, 1)]
        assert offset_at(reads, "t", LATEST) == 1
        assert Topic(client, "kafka", "t", exists=True).offsets() == [0]

        held.unlink()
        assert perr(writes.response())["err"] == 0
        assert perr(tails.response())["hw"] == 2


def test_a_tailing_consumer_adds_no_sync_to_acks_all(started):
    server, count = started(), 200
    with connect(server) as writes, connect(server) as reads, ThreadPoolExecutor() as pool:

        def tail():
            offset = 0
            while offset < count:
                offset += len(batches(perr(fetch(reads, [("t", 0, offset)], wait=60_000))["rec"] or b""))

        tailing = pool.submit(tail)
        for _ in range(count):
            store(writes, -1)
        tailing.result()
    assert syncs_count(server) == count


def test_only_readers_cause_syncs_for_acks_1_and_partitions_share_them(started):
    server, offsets = started(), itertools.count()
    with connect(server) as conn:

        def syncs_of_a_round():
            before, offset = syncs_count(server), next(offsets)
            store(conn, 1, 100)
            assert syncs_count(server) == before

            parts = pparts(fetch(conn, [("t", p, offset) for p in range(100)], wait=0)).values()
            assert {(len(batches(part["rec"])), part["hw"]) for part in parts} == {(1, offset + 1)}
            return syncs_count(server) - before

        wait_until(lambda: syncs_of_a_round() == 1, "one sync for all partitions", PATIENCE_S)


@pytest.mark.parametrize("policy", ["never", "interval:3600000"])
def test_without_durability_readers_cause_no_sync(started, policy):
    server = started(FSYNC=policy)
    with connect(server) as conn:
        store(conn, -1)
        assert fetched(conn) == (0, 1, 1)
    assert syncs_count(server) == 0


@pytest.mark.parametrize("is_killed", [False, True])
def test_on_a_full_disk_readers_get_unsynced_records(tmp_path, is_killed):
    with Mount(tmp_path / "small", "size=8m") as disk, deployment("embedded", tmp_path, data=f"{disk.path}/data") as server:
        create(server.bootstrap, "t", 1)
        with connect(server) as conn:
            store(conn, 1)
        with pytest.raises(OSError, match="No space"):
            Path(disk.path, "filler").write_bytes(bytes(9 << 20))

        if is_killed:
            server.kill()
            server.start()
        with connect(server) as conn:
            assert fetched(conn) == (0, 1, 1)


def test_after_a_failed_sync_readers_get_the_synced_records_and_then_a_retriable_error(started, tmp_path):
    faults = tmp_path / "faults"
    server = started("storage/power/faults", {"DISK_FAULTS": faults})
    with connect(server) as conn:
        store(conn, -1)
        store(conn, 1)
        faults.write_text(f"sync {errno.EIO} 100\n")
        assert fetched(conn) == (0, 1, 1)
        assert [fetched(conn, offset)[0] for offset in (1, 2)] == [STORAGE_ERROR] * 2
        assert offset_at(conn, "t", LATEST) == 1

    server.kill()
    server.start()
    with connect(server) as conn:
        assert fetched(conn) == (0, 2, 2)
