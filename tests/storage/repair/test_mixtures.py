"""A start notices a directory that is incomplete, or mixed from two copies."""

import os
import shutil

import pytest

from tests.operations.commands.inspection import run, succeeds
from tests.storage.repair.directories import (
    RECORDS,
    delete_records,
    missing,
    offsets_in,
    place,
    refusal,
    repair,
    segment,
    served,
    server_on,
    write_batches,
)
from tests.support import releases
from tests.support.asks import EARLIEST, commits, connect, offset_at
from tests.support.kwire import batch, mktopic, perr, produce

MOVED_BACK = "committed offsets were moved back"


def test_a_copy_without_a_partition_starts_only_with_consent(data):
    shutil.rmtree(segment(data, 0).parent)
    assert "the file is missing" in refusal(data)

    (data / "accept-loss").touch()
    with server_on(data) as server, connect(server) as conn:
        assert commits(conn, "done") == {("t", 0): 0}
        server.wait_for_line(MOVED_BACK)


def test_without_a_list_the_commits_are_compared_with_the_log(data):
    os.truncate(*place(data, 210))
    segment(data, 200, "idx").unlink()
    assert "the file has only" in refusal(data)

    (data / "backup.list").unlink()
    with server_on(data) as server, connect(server) as conn:
        assert commits(conn, "done") == {("t", 0): 210}
        server.wait_for_line(MOVED_BACK)


@pytest.mark.parametrize("data", ["killed"], indirect=True)
@pytest.mark.parametrize("other_trace", ["journal-*", "*100.idx"])
def test_after_a_crash_the_offsets_of_a_missing_last_segment_are_not_used_again(data, with_backup, other_trace):
    for path in (segment(data, 100), *data.rglob("*200.*"), *data.rglob(other_trace)):
        path.unlink()
    segment(data, 200, "idx").write_bytes(bytes(128))  # a useless index must not hide the other trace

    with server_on(data) as server, connect(server) as conn:
        assert "No such file" in server.wait_for_line("damaged segment")
        assert perr(produce(conn, [("t", 0, batch([(None, b"new")]))]))["err"] != 0

    repair(data, with_backup)
    assert not missing(data)


def copy_in_two_passes(data, moved, between):
    with server_on(data) as server, connect(server) as conn:
        assert mktopic(conn, "early") == 0
        server.pause()
        shutil.copytree(data, moved)
        server.resume()

        assert mktopic(conn, "late") == 0
        write_batches(conn, 0, 1, "late")
        between(conn)
    return shutil.copytree(data, moved, dirs_exist_ok=True)


def test_the_outdated_log_of_the_catalog_from_a_first_pass_is_ignored(data, tmp_path):
    moved = copy_in_two_passes(data, tmp_path / "moved", lambda _: None)
    with server_on(moved) as server:
        assert served(server, "late") == (set(range(10)), 10)
    assert not missing(moved)


def test_records_that_were_deleted_between_two_passes_do_not_return(data, tmp_path):
    def delete(conn):
        delete_records(conn, 100)
        assert conn.rq("DeleteTopics", 3, {"names": ["other"]})["topics"][0]["err"] == 0

    moved = copy_in_two_passes(data, tmp_path / "moved", delete)
    assert "from another copy" in refusal(moved)

    report = repair(moved)
    assert report.count("the server had deleted or replaced") == 2 and "adopted" not in report
    assert missing(moved) == set(range(100))


def test_a_backup_that_was_copied_over_later_segments_is_refused(samples, data):
    with server_on(data) as server, connect(server) as conn:
        write_batches(conn, RECORDS, 20)
        delete_records(conn, 5)
        assert mktopic(conn, "newer") == 0
    shutil.copytree(samples / "backup", data, dirs_exist_ok=True)
    assert "from another copy" in refusal(data)

    report = repair(data)
    assert offsets_in(report) == set(range(RECORDS, 450)) and "Lost offsets: 200," in report
    with server_on(data) as server:
        assert served(server) == (set(range(RECORDS)), RECORDS)


def test_a_lagging_index_does_not_understate_the_loss_under_a_backup(samples, data):
    with server_on(data) as server, connect(server) as conn:
        write_batches(conn, RECORDS, 7)
    lagging = segment(data, 300, "idx").read_bytes()

    with server_on(data) as server, connect(server) as conn:
        write_batches(conn, 320, 2)
    segment(data, 300, "idx").write_bytes(lagging)
    shutil.copytree(samples / "backup", data, dirs_exist_ok=True)

    report = repair(data)
    assert "lost: offsets 250 to 319 of topic t" in report and "lost: any offsets from 320 on, of topic t" in report


def run_until_listed(data):
    """A stop lists the files only if the server has opened every partition."""
    with server_on(data) as server, connect(server) as conn:
        for topic in ("t", "other"):
            offset_at(conn, topic, EARLIEST)
    assert (data / "backup.list").exists()


@pytest.mark.parametrize("data", ["killed"], indirect=True)
def test_a_segment_that_was_missing_at_the_stop_and_is_copied_back_stays(samples, data):
    for path in data.rglob("*100.*"):
        path.unlink()
    run_until_listed(data)
    shutil.copy(segment(samples / "backup", 100), segment(data, 100))
    refusal(data)

    assert "lost:" not in repair(data)
    assert not missing(data) and not (data / "retention-paused").exists()


@pytest.mark.parametrize("data", ["killed"], indirect=True)
def test_the_index_of_a_first_segment_shows_its_loss_also_after_a_stop(data, with_backup):
    segment(data, 0).unlink()
    run_until_listed(data)

    assert "the file is missing" in repair(data, with_backup)
    assert not missing(data)


def test_records_that_are_newer_than_a_copied_catalog_stay_and_pause_retention(samples, data, tmp_path):
    with server_on(data) as server, connect(server) as conn:
        assert mktopic(conn, "newer") == 0
        write_batches(conn, 0, 1, "newer")
    shutil.copytree(samples / "stopped", data, dirs_exist_ok=True)

    run(data, "backup", tmp_path / "copy")
    assert (tmp_path / "copy/retention-paused").exists()

    repair(data)
    with server_on(data) as server:
        server.wait_for_line("retention and compaction are paused")
        assert served(server, "recovered-1-3") == (set(range(10)), 10)


@pytest.mark.parametrize("has_list", [True, False])
def test_an_overlapping_segment_costs_no_other_one(data, has_list):
    path, at = place(data, 50)
    segment(data, 50).write_bytes(path.read_bytes()[at:] + segment(data, 100).read_bytes()[: place(data, 150)[1]])
    if not has_list:
        (data / "backup.list").unlink()

    assert "left out" in repair(data)
    assert not missing(data)


@pytest.mark.release("upgrades")
def test_the_last_release_serves_a_repaired_directory_and_leaves_no_outdated_list(data):
    segment(data, 100).unlink()
    repair(data)

    with server_on(data, program=releases.last_program()) as server, connect(server) as conn:
        assert served(server) == ({*range(100), *range(200, RECORDS)}, RECORDS)
        assert mktopic(conn, "newer") == 0
        delete_records(conn, 200)

    succeeds(data, "verify")
    assert missing(data) == set(range(200))
