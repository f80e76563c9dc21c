"""Corruption in a segment costs its own batches, and nothing if a backup or the journal has them."""

import os
import shutil

import pytest

from tests.operations.commands.inspection import append, consumer_of, fails, read_all, run, succeeds
from tests.storage.errors.bad_reads import LIBRARY, BadReads
from tests.storage.repair.directories import (
    NEEDS_REPAIR,
    RECORDS,
    delete_records,
    flip,
    flip_batch,
    missing,
    offsets_in,
    overwrite,
    place,
    repair,
    segment,
    served,
    server_on,
    value,
    write_batches,
)
from tests.support.asks import commit, commits, connect, write
from tests.support.kwire import batch, fetch_all, mktopic, perr, produce
from tests.support.preload import compile_library
from tests.support.server import ROOT_PASSWORD, ROOT_USER
from tests.support.wire import Connection

TIMED_OUT = 7


def zero_around(data, offset):
    path, at = place(data, offset)
    overwrite(path, at - 2048, bytes(4096))


FAULTS = {
    "bit in the last segment": (lambda data: flip_batch(data, 210), range(210, 220)),
    "bit in the last batch": (lambda data: flip_batch(data, 240), range(240, 250)),
    "bit in the first header": (lambda data: flip_batch(data, 0, within=9), range(10)),
    "zeros in two batches": (lambda data: zero_around(data, 190), range(180, 200)),
    "cut sealed segment": (lambda data: os.truncate(*place(data, 150)), range(150, 200)),
    "cut last segment": (lambda data: os.truncate(*place(data, 230)), range(230, 250)),
    "no first segment": (lambda data: segment(data, 0).unlink(), range(100)),
    "no last segment": (lambda data: segment(data, 200).unlink(), range(200, 250)),
    "no directory": (lambda data: shutil.rmtree(segment(data, 0).parent), range(250)),
}
COMMON = ("zeros in two batches", "no last segment")


@pytest.mark.parametrize("fault", [one if one in COMMON else pytest.param(one, marks=pytest.mark.release) for one in FAULTS])
def test_a_repair_loses_the_touched_batches_and_a_backup_restores_them_later(data, with_backup, fault):
    cause, lost = FAULTS[fault]
    cause(data)
    assert "iggy-gateway-kafka repair" in fails(data, "verify")

    report = repair(data)
    assert "group slow: misses lost records" in report and "group done" not in report
    assert offsets_in(report) == missing(data) == set(lost)

    assert offsets_in(repair(data, with_backup), "restored") == set(lost)
    assert not missing(data)


@pytest.mark.parametrize("data", ["killed", "backup"], indirect=True)
def test_with_a_backup_no_record_is_lost(data, with_backup):
    flip_batch(data, 50)
    for base in (100, 200):
        segment(data, base).unlink()

    assert not offsets_in(repair(data, with_backup))
    assert not missing(data)


@pytest.mark.parametrize("data", ["killed"], indirect=True)
def test_after_a_crash_a_missing_directory_gets_the_start_of_the_backup(samples, data, tmp_path):
    with server_on(shutil.copytree(samples / "stopped", tmp_path / "source")) as server, connect(server) as conn:
        delete_records(conn, 25)
        succeeds(server.data, "backup", tmp_path / "backup")
    shutil.rmtree(segment(data, 0).parent)

    assert not offsets_in(repair(data, f"--from={tmp_path / 'backup'}"))
    assert missing(data) == set(range(25))


def test_a_gap_that_ends_at_a_commit_within_a_batch_can_be_filled_later(data, with_backup):
    with server_on(data) as server, connect(server) as conn:
        commit(conn, "done", "t", 145)
    shutil.rmtree(segment(data, 0).parent)
    (data / "backup.list").unlink()
    assert offsets_in(repair(data)) == set(range(145))

    repair(data, with_backup)
    assert not missing(data)


def test_an_idempotent_producer_goes_on_after_its_last_batch_is_lost(tmp_path):
    with server_on(tmp_path) as server, connect(server) as conn:
        assert mktopic(conn, "t") == 0
        producer = {"pid": conn.rq("InitProducerId", 1, {})["pid"], "epoch": 0}
        for number in range(3):
            write(conn, "t", [value(number)], seq=number, **producer)

    flip_batch(tmp_path, 2)
    repair(tmp_path)
    with server_on(tmp_path) as server, connect(server) as conn:
        behind_the_gap = batch([(None, value(3))], seq=3, **producer)
        assert perr(produce(conn, [("t", 0, behind_the_gap)], timeout=30_000))["err"] == TIMED_OUT
        assert write(conn, "t", [value(3)], seq=3, **producer) == 3


def test_a_group_gets_all_new_records_and_an_iggy_client_reads_over_the_gap(data):
    flip_batch(data, 210)
    flip_batch(data, 240)
    assert "210 to 219, written between 2023-11-14T22:16:40Z and 2023-11-14T22:17:00Z" in repair(data)

    with server_on(data) as server, connect(server) as conn:
        write_batches(conn, RECORDS, 1)
        position = commits(conn, "done")["t", 0]
        assert [one.val for one in fetch_all(conn, "t", 0, position)] == [value(RECORDS + i) for i in range(10)]

        iggy = Connection(server.iggy_address, 60)
        iggy.login(ROOT_USER, ROOT_PASSWORD)
        polled = [one["offset"] for at in (200, 240) for one in iggy.poll("kafka", "t", 0, value=at, count=30)[3]]
        iggy.close()
        assert polled == [*range(200, 210), *range(220, 240), *range(250, 260)]


@pytest.mark.parametrize("data", ["killed"], indirect=True)
def test_the_journal_has_the_latest_batches_a_second_time(data, tmp_path):
    flip_batch(data, 230)
    assert run(data, "backup", tmp_path / "copy")[0] == NEEDS_REPAIR
    assert not missing(tmp_path / "copy")

    assert "no record is lost" in repair(data)
    assert not missing(data)


@pytest.mark.parametrize("data", ["killed"], indirect=True)
def test_the_other_blocks_of_a_corrupt_journal_are_replayed(data):
    os.truncate(*place(data, 210))  # as after a power cut
    (journal,) = [path for path in data.glob("journal-*") if value(220) in path.read_bytes()]
    flip(journal, journal.read_bytes().index(value(220)))

    assert offsets_in(repair(data)) == missing(data) == set(range(220, 230))


def test_unreadable_sectors_count_as_corruption(data, tmp_path):
    bad = BadReads(tmp_path)
    wrapper = ["env", f"LD_PRELOAD={compile_library(LIBRARY, tmp_path)}"]
    wrapper += [f"{name}={text}" for name, text in bad.variables.items()]
    path, at = place(data, 80)
    bad.add_sector(path, at + 10_000)
    bad.add_sector(segment(data, 100, "idx"), 0)
    flip_batch(data, 200)

    out = fails(data, "verify", wrapper=wrapper)
    assert "Input/output error" in out and "3 damaged files" in out

    bad.add_sector(data / "catalog.db", 0)
    assert offsets_in(repair(data, wrapper=wrapper)) == missing(data) == {*range(80, 90), *range(200, 210)}


def test_a_backup_is_not_used_where_a_later_leader_epoch_has_other_records(data, with_backup):
    segment(data, 200).unlink()
    (data / "accept-loss").touch()
    with server_on(data) as server, connect(server) as conn:
        write_batches(conn, 200, 1, filler=b"!")

    flip_batch(data, 200)
    report = repair(data, with_backup)
    assert offsets_in(report) == set(range(200, 210)) and not offsets_in(report, "restored")


def test_a_record_that_contains_a_stored_batch_is_not_taken_for_one(samples, tmp_path):
    path, at = place(samples / "stopped", 10)
    with server_on(tmp_path) as server, connect(server) as conn:
        assert mktopic(conn, "t") == 0
        write(conn, "t", [path.read_bytes()[at : 2 * at] + b"."])
        write_batches(conn, 1, 3)

    flip(segment(tmp_path, 0), 0)
    assert offsets_in(repair(tmp_path)) == {0}
    with server_on(tmp_path) as server:
        assert served(server) == (set(range(1, 31)), 31)


def test_compaction_goes_on_after_a_repair(tmp_path):
    def write_keys(server, keys):
        with connect(server) as conn:
            for key in keys:
                append(conn, "t", [(b"%d" % key, bytes(100_000))])
        server.wait_for_line("partition compacted")

    with server_on(tmp_path) as server, connect(server) as conn:
        assert mktopic(conn, "t", cfg={"cleanup.policy": "compact", "min.cleanable.dirty.ratio": "0"}) == 0
        write_keys(server, range(11))

    flip(segment(tmp_path, 0), 250_000)
    report = repair(tmp_path)
    assert offsets_in(report) == {2} and "tombstone" in report

    with server_on(tmp_path) as server, consumer_of(server) as consumer:
        write_keys(server, [0] * 10)
        assert {int(key) for key, _ in read_all(consumer, "t")[0].values()} == set(range(11)) - {2}
        assert " error " not in server.log()


def test_a_backup_that_alone_shows_a_compaction_is_not_taken_for_another_history(tmp_path):
    data, later = tmp_path / "data", tmp_path / "later"
    with server_on(data) as server, connect(server) as conn:
        assert mktopic(conn, "t", cfg={"min.cleanable.dirty.ratio": "0"}) == 0
        for key in range(11):
            append(conn, "t", [(b"replaced", b"v"), (b"%d" % key, bytes(100_000))])

    with server_on(shutil.copytree(data, later)) as server, connect(server) as conn:
        policy = {"type": 2, "name": "t", "configs": [{"name": "cleanup.policy", "op": 0, "value": "compact"}]}
        assert conn.rq("IncrementalAlterConfigs", 0, {"res": [policy]})["res"][0]["err"] == 0
        append(conn, "t", [(b"last", bytes(100_000))])
        server.wait_for_line("partition compacted")
        succeeds(later, "backup", tmp_path / "backup")

    flip(segment(data, 0), 250_000)
    report = repair(data, f"--from={tmp_path / 'backup'}")
    assert 5 in offsets_in(report, "restored") and not offsets_in(report)


def test_a_backup_names_its_holes_and_ignores_deleted_batches(data, tmp_path):
    flip_batch(data, 20)
    with server_on(data) as server, connect(server) as conn:
        code, out, _ = run(data, "backup", tmp_path / "first")
        assert code == NEEDS_REPAIR
        succeeds(tmp_path / "first", "verify")
        assert offsets_in(out) == missing(tmp_path / "first") == set(range(20, 30))

        delete_records(conn, 30)
        succeeds(data, "backup", tmp_path / "second")
        assert missing(tmp_path / "second") == set(range(30))
