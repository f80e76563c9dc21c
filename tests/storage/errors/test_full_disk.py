"""A full disk is an ordinary state: the server starts and serves, and each way to make room works every time."""

import os
import struct

import pytest

from tests.server.settings.settings_calls import CLUSTER, TOPIC, alter, replace
from tests.storage.durability.load import PATIENCE_S
from tests.storage.errors.disks import MIB, REAL, take_space
from tests.storage.errors.steered import HOUR_AGO_MS, STORAGE_ERROR, one
from tests.support import wire
from tests.support.asks import EARLIEST, LATEST, commit, commits, done, offset_at, setting
from tests.support.joins import heartbeat, join_classic, join_consumer
from tests.support.server import ROOT_PASSWORD, ROOT_USER
from tests.support.wait import wait_until

DISKS = ["tmpfs", "no-inodes", *REAL]
BATCHES = [one(bytes(size), ts=HOUR_AGO_MS) for size in (500_000, 30_000, 2000, 20)]
KEPT = [b"kept %d" % number for number in range(10)]
BIG = (TOPIC, "big")
PURGE_TOPIC, DELETE_SEGMENTS = 135, 138


def fill(server):
    """A producer writes to the topic big until even its smallest batch is refused."""
    for data in BATCHES:
        while (error := server.send("big", data, acks=-1 if len(data) > 10_000 else 1)[0]) == 0:
            pass
        assert error == STORAGE_ERROR


def assert_has_room(server):
    """After upkeep, during which the producer keeps trying."""
    server.upkeep_until(lambda: server.send("big", BATCHES[0])[0] == 0, "records are still refused")
    server.upkeep_until(lambda: len(server.segments()) <= 8, "old segments remain")
    server.upkeep_until(lambda: server.ready() == 200, "the server is not ready again")
    for _ in range(10):
        server.store("big", BATCHES[0])
    assert server.ready() == 200


@pytest.fixture
def full(start, mount):
    """full(KIND): a server whose topic big has filled this disk. The topic kept has KEPT."""

    def filled(kind, small_topics=0, **settings):
        server = start(mount(kind), **{"SEGMENT_BYTES": "1MiB"} | settings)
        server.create("kept", retention_ms=-1, retention_bytes=-1)
        for value in KEPT:
            server.store("kept", one(value))
        for number in range(small_topics):
            server.create(f"small-{number}")
        server.create("big")

        fill(server)
        assert server.ready() == 503
        return server

    return filled


# ---- ways to make room: each yields while it is in effect, and then undoes its settings ----


def delete_topic(server):
    server.delete("big")
    server.upkeep_until(lambda: server.ready() == 200, "the server is not ready again")
    server.create("big")
    yield


def delete_records(server):
    end = offset_at(server.conn, "big", LATEST)
    server.trim("big", end - 1)
    assert offset_at(server.conn, "big", EARLIEST) == end - 1
    yield


def delete_all_records(server):
    server.trim("big", LATEST)
    yield


def by_setting(change, resource, name, value):
    def way(server):
        done(change(server.conn, resource, {name: str(value)}))
        yield
        done(replace(server.conn, resource, {}))

    return way


def restart_with_retention(server):
    server.settings["RETENTION_MS"] = "1000"
    server.restart("stop")
    yield
    del server.settings["RETENTION_MS"]
    server.restart("stop")


def by_iggy(operation, arguments=b""):
    def way(server):
        client = wire.Connection(server.iggy_address, PATIENCE_S)
        client.login(ROOT_USER, ROOT_PASSWORD)
        client.call(operation, wire.ident("kafka") + wire.ident("big") + arguments)
        client.close()
        yield

    return way


WAYS = {
    "DeleteTopics": delete_topic,
    "DeleteRecords": delete_records,
    "DeleteRecords-all": delete_all_records,
    "IncrementalAlterConfigs-ms": by_setting(alter, BIG, "retention.ms", 1000),
    "IncrementalAlterConfigs-bytes": by_setting(alter, BIG, "retention.bytes", 4 * MIB),
    "AlterConfigs-ms": by_setting(replace, BIG, "retention.ms", 1000),
    "AlterConfigs-bytes": by_setting(replace, BIG, "retention.bytes", 4 * MIB),
    "default-ms": by_setting(alter, CLUSTER, "log.retention.ms", 1000),
    "default-bytes": by_setting(replace, CLUSTER, "log.retention.bytes", 4 * MIB),
    "RETENTION_MS": restart_with_retention,
    "iggy-purge": by_iggy(PURGE_TOPIC),
    "iggy-segments": by_iggy(DELETE_SEGMENTS, struct.pack("<II", 0, 1000)),
}


@pytest.mark.parametrize("way", WAYS)
@pytest.mark.parametrize("kind", ["tmpfs", pytest.param("no-inodes", marks=pytest.mark.release("packages")), *REAL])
def test_each_way_makes_room_again_and_again(full, kind, way):
    server = full(kind, iggy=way.startswith("iggy"))
    for end in (None, None, "stop", "kill"):
        fill(server)
        if end:
            journals = server.journals()
            server.restart(end)
            wait_until(lambda old=journals: not old & server.journals(), "the old journal stays", PATIENCE_S)
            fill(server)
        assert server.ready() == 503

        for _ in WAYS[way](server):
            assert_has_room(server)
    assert server.values("kept") == KEPT


@pytest.mark.parametrize("kind", DISKS)
def test_settings_change_again_and_again(full, kind):
    server = full(kind)
    for number in range(100):
        value = str(10**10 + number)
        resource, name = (BIG, "retention.ms") if number % 3 else (CLUSTER, "log.retention.ms")
        done((alter, replace)[number % 2](server.conn, resource, {name: value}))
        fill(server)

    server.restart("kill")
    assert setting(server.conn, "big", "retention.ms") == str(10**10 + 98)
    assert setting(server.conn, "kept", "retention.ms") == "-1"
    fill(server)
    done(alter(server.conn, BIG, {"retention.ms": "1000"}))
    assert_has_room(server)


@pytest.mark.parametrize("kind", DISKS)
def test_deletions_that_free_nothing_do_not_prevent_the_one_that_does(full, kind):
    server = full(kind, small_topics=20)
    for number in range(20):
        server.delete(f"small-{number}")
        fill(server)
        server.trim("big", number % 2 + number)
        fill(server)

    next(delete_topic(server))
    assert_has_room(server)


def test_trims_that_only_take_inodes_do_not_prevent_the_one_that_frees_some(start, mount):
    server = start(mount("no-inodes"), SEGMENT_BYTES="1MiB")
    server.create("small", 10)
    server.create("big")
    for partition in range(10):
        server.store("small", one(b"x"), partition)
    fill(server)

    asked = {"topics": [{"name": "small", "parts": [{"p": p, "off": LATEST} for p in range(10)]}], "timeout": 120_000}
    assert STORAGE_ERROR in [part["err"] for part in server.conn.rq("DeleteRecords", 1, asked)["topics"][0]["parts"]]
    server.restart("stop")

    next(delete_records(server))
    server.upkeep_until(lambda: server.ready() == 200, "the server is not ready again")
    server.store("big", BATCHES[0])


def test_the_journal_is_replayed_on_a_full_disk(start, mount):
    disk = mount("no-inodes")  # this one is large enough for a journal
    server = start(disk)
    server.create("orders")
    server.upkeep_until(lambda: server.store("orders", one(b"x")) and len(server.journals()) == 2, "no journal")
    (segment,) = server.segments()
    size, offset = segment.stat().st_size, server.store("orders", one(bytes(50_000)))

    server.kill()
    os.truncate(segment, size)  # as a power cut can
    take_space(disk.path)
    assert server.start().values("orders", offset=offset) == [bytes(50_000)]


@pytest.mark.parametrize("kind", DISKS)
def test_the_server_restarts_and_serves_consumers(full, kind):
    server, committed = full(kind), {}
    for turn, end in enumerate((None, "stop", "kill", "kill", "stop")):
        acknowledged_end = offset_at(server.conn, "big", LATEST)
        if end:
            server.restart(end)
        assert offset_at(server.conn, "big", LATEST) == acknowledged_end
        assert {group: commits(server.conn, group)["kept", 0] for group in committed} == committed
        fill(server)

        assert server.values("kept") == KEPT
        assert len(server.values("big", offset=acknowledged_end - 1)) >= 1
        classic = join_classic(server.conn, f"classic-{turn}", "kept")
        newer = join_consumer(server.conn, f"newer-{turn}", "member", topics=["kept"])
        assert [heartbeat(server.conn, member) for member in (classic, newer)] == [0, 0]

        for number in range(200):
            group, offset = f"group-{number % 7}", (turn + number) % len(KEPT)
            commit(server.conn, group, "kept", offset)
            committed[group] = offset
            if number % 20 == 0:
                fill(server)
        assert server.ready() == 503


@pytest.mark.parametrize("end", ["stop", "kill"])
@pytest.mark.parametrize("kind", ["tmpfs", *REAL])
def test_the_server_starts_after_another_program_took_the_last_blocks(full, kind, end):
    server = full(kind)
    getattr(server, end)()
    os.truncate(f"{server.data}/lock", 0)  # so that the process id needs a new block on every file system
    take_space(os.path.dirname(server.data), leave_bytes=-400_000)

    assert server.start().values("kept") == KEPT
    assert server.ready() == 503
    next(delete_topic(server))
    assert_has_room(server)


@pytest.mark.parametrize("kind", DISKS)
def test_expired_segments_are_deleted_although_no_file_can_be_created(start, mount, kind):
    server = start(mount(kind), SEGMENT_BYTES="1MiB")
    server.create("big", retention_ms=3 * 3_600_000)
    fill(server)

    server.set_date(4 * 60)
    server.upkeep_until(lambda: len(server.segments()) <= 1, "expired segments remain")
    assert_has_room(server)


@pytest.mark.parametrize("way", ["DeleteRecords-all", "IncrementalAlterConfigs-ms", "iggy-purge"])
@pytest.mark.parametrize("kind", ["tmpfs", *REAL])
def test_an_active_segment_that_fills_the_disk_goes_while_a_producer_keeps_trying(full, kind, way):
    server = full(kind, SEGMENT_BYTES="1GiB", iggy=way.startswith("iggy"))
    for _ in range(3):
        fill(server)
        for _ in WAYS[way](server):
            assert_has_room(server)


def test_a_small_record_that_fits_does_not_make_the_server_ready(start, mount):
    disk = mount("tmpfs")
    server = start(disk)
    server.create("big")
    server.create("heartbeat")
    server.store("heartbeat", BATCHES[-1])
    other = take_space(disk.path, leave_bytes=200_000)

    for _ in range(10):
        assert server.send("big", BATCHES[0])[0] == STORAGE_ERROR
        server.send("heartbeat", BATCHES[-1])
        assert server.ready() == 503

    other.unlink()
    assert_has_room(server)
