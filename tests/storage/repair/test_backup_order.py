"""`repair` gives the same result whichever backup comes first, and takes only what belongs to the directory."""

import itertools
import shutil
import struct

import pytest

from tests.operations.commands.inspection import succeeds
from tests.storage.repair.directories import RECORDS, flip_batch, missing, repair, served, server_on, write_batches
from tests.storage.repair.test_catalog import rows, zero_table
from tests.support.asks import LATEST, commit, commits, connect, done, offset_at, write
from tests.support.kwire import mktopic
from tests.support.permissions import Root
from tests.support.wire import ident

DAYS = ("monday", "wednesday", "friday")
CREATE_PARTITIONS, DELETE_PARTITIONS = 136, 137


@pytest.fixture(scope="module")
def week(samples, tmp_path_factory):
    """Three backups, and the directory `data`, which has changed once more."""
    parent = tmp_path_factory.mktemp("week")
    data = shutil.copytree(samples / "stopped", parent / "data")
    with server_on(data) as server, connect(server) as conn:
        root = Root(server.iggy_address)
        root.create("leaver")
        succeeds(data, "backup", parent / "monday")

        root.delete("leaver")
        root.create("joiner")
        succeeds(data, "backup", parent / "wednesday")

        done(conn.rq("DeleteTopics", 3, {"names": ["other"]})["topics"][0])
        assert mktopic(conn, "orders") == 0
        write_batches(conn, 0, 1, topic="orders")
        commit(conn, "billing", "orders", 5)
        succeeds(data, "backup", parent / "friday")
    return parent


def without_catalog(week, place, keeps=()):
    data = shutil.copytree(week / "data", place)
    for path in data.glob("catalog.*"):
        if path.name not in keeps:
            path.unlink()
    return data


def apply(data, week, days):
    for day in days:
        succeeds(data, "repair", "--apply", *([f"--from={week / day}"] if day else []))
    succeeds(data, "verify")


def content(data):
    """Without the seal, which has the number of changes."""
    return {table: found for table, found in rows(data).items() if table in ("users", "topics", "streams", "topic_settings", "acls")}


@pytest.mark.parametrize("keeps", [(), pytest.param(("catalog.witness",), marks=pytest.mark.release("upgrades"))], ids=["inexact", "exact"])
def test_each_order_of_three_backups_gives_the_newest_catalog(week, tmp_path, keeps):
    for days in [*itertools.permutations(DAYS), (None, *DAYS)]:
        data = without_catalog(week, tmp_path / "-".join(map(str, days)), keeps)
        apply(data, week, days)
        assert content(data) == content(week / "data"), days

    with server_on(data) as server, connect(server) as conn:
        assert served(server, "orders") == (set(range(10)), 10) and served(server)[1] == RECORDS
        assert commits(conn, "billing") == {("orders", 0): 5}


def test_the_empty_mark_of_an_earlier_release_still_leads_to_its_originals(week, tmp_path):
    data = without_catalog(week, tmp_path / "data")
    apply(data, week, [None])
    for mark in data.glob("repair-*/rebuilt-catalog-*"):
        mark.write_bytes(b"")

    apply(data, week, DAYS)
    assert content(data) == content(week / "data")


def test_a_backup_from_before_a_partition_was_removed_does_not_fill_its_successor(data, tmp_path):
    change = ident("kafka") + ident("other") + struct.pack("<I", 1)
    with server_on(data) as server, connect(server) as conn:
        iggy = Root(server.iggy_address).client
        iggy.call(CREATE_PARTITIONS, change)
        write(conn, "other", [b"removed"], partition=1)
        succeeds(data, "backup", tmp_path / "backup")

        iggy.call(DELETE_PARTITIONS, change)
        iggy.call(CREATE_PARTITIONS, change)

    (data / "topics/1/2/0" / f"{0:020}.log").unlink()
    assert "restored from the backup: offsets 0 to 19" in repair(data, f"--from={tmp_path / 'backup'}")
    with server_on(data) as server, connect(server) as conn:
        assert offset_at(conn, "other", LATEST, partition=1) == 0


def test_a_backup_still_matches_after_a_lost_cluster_id_was_replaced(data, with_backup):
    (data / "catalog.copy").unlink()
    zero_table(data, "meta")
    repair(data)
    (data / "retention-paused").unlink()
    assert not missing(data)

    flip_batch(data, 100)
    repair(data, with_backup)
    assert not missing(data)
