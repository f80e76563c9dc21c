"""A corrupt catalog is restored or rebuilt. After one has gone back, nothing is deleted until the operator agrees."""

import contextlib
import shutil
import sqlite3

import pytest

from tests.operations.commands.inspection import fails, run, succeeds
from tests.storage.repair.directories import RECORDS, flip, missing, overwrite, refusal, repair, served, server_on, write_batches
from tests.support.asks import EARLIEST, commit, commits, connect, done, offset_at, offsets_of, setting
from tests.support.kwire import mktopic
from tests.support.metrics import metrics
from tests.support.permissions import log_in
from tests.support.server import ROOT_PASSWORD, ROOT_USER
from tests.support.wait import wait_until

PAGE_BYTES = 4096
PAUSED = "retention and compaction are paused"


def query(data, sql, *values):
    with contextlib.closing(sqlite3.connect(f"file:{data}/catalog.db?immutable=1", uri=True)) as catalog:
        return catalog.execute(sql, values).fetchall()


def rows(data):
    tables = query(data, "SELECT name FROM sqlite_schema WHERE type = 'table'")
    return {name: sorted(query(data, f"SELECT * FROM {name}")) for (name,) in tables}


def zero_table(data, name):
    ((page,),) = query(data, "SELECT rootpage FROM sqlite_schema WHERE name = ?", name)
    overwrite(data / "catalog.db", (page - 1) * PAGE_BYTES, bytes(PAGE_BYTES))


@pytest.mark.parametrize("name", ["catalog.db", "catalog.witness"])
def test_a_missing_file_of_the_catalog_costs_nothing(data, name):
    before = rows(data)
    (data / name).unlink()
    refusal(data)

    assert "nothing is lost" in repair(data)
    assert rows(data) == before and not missing(data)


def test_without_the_copy_a_zeroed_page_costs_at_most_its_own_table(data, tmp_path):
    (data / "catalog.copy").unlink()
    before = rows(data)
    names = dict(query(data, "SELECT rootpage, name FROM sqlite_schema"))

    for page in range(1, (data / "catalog.db").stat().st_size // PAGE_BYTES + 1):
        copy = shutil.copytree(data, tmp_path / str(page))
        overwrite(copy / "catalog.db", (page - 1) * PAGE_BYTES, bytes(PAGE_BYTES))
        report = succeeds(copy, "repair", "--apply")

        has_loss = bool(before.get(names.get(page))) and names[page] != "sqlite_sequence"
        assert (copy / "retention-paused").exists() == ("Access may be wider" in report) == has_loss, report
        if has_loss:
            with server_on(copy) as server:
                assert served(server) == (set(range(RECORDS)), RECORDS)
        else:
            assert rows(copy) == before


def test_an_older_backup_gives_a_table_that_has_not_changed_since(data, with_backup):
    with server_on(data) as server, connect(server) as conn:
        assert mktopic(conn, "newer") == 0
    before = rows(data)
    (data / "catalog.copy").unlink()
    flip(data / "catalog.db", (data / "catalog.db").read_bytes().index(b"$argon2") + 40)

    assert "nothing is lost" in repair(data, with_backup)
    assert rows(data) == before


def test_without_any_catalog_the_topics_get_new_names(data):
    for path in data.glob("catalog.*"):
        path.unlink()

    report = repair(data)
    assert "adopted as topic recovered-1-1" in report and "it has no users" in report
    with server_on(data) as server:
        assert served(server, "recovered-1-1") == (set(range(RECORDS)), RECORDS)


def test_a_second_run_takes_the_names_and_users_from_a_backup(data, with_backup):
    for path in data.glob("catalog.*"):
        path.unlink()
    assert "adopted as topic recovered-1-1" in repair(data)

    assert "an earlier repair has rebuilt it without a backup" in repair(data, with_backup)
    with server_on(data) as server, connect(server) as conn:
        assert served(server) == (set(range(RECORDS)), RECORDS) and offsets_of(conn, ["slow"]) == {"slow": 5}
        assert sorted(one["name"] for one in conn.rq("Metadata", 9, {"topics": None})["topics"]) == ["other", "t"]


def test_a_second_run_leaves_a_catalog_that_a_server_has_used(data, with_backup):
    with contextlib.closing(sqlite3.connect(data / "catalog.db")) as catalog:
        (page,), (size,) = (catalog.execute(text).fetchone() for text in ("SELECT rootpage FROM sqlite_master WHERE name = 'topics'", "PRAGMA page_size"))
    overwrite(data / "catalog.db", (page - 1) * size, bytes(size))
    (data / "catalog.copy").unlink()
    assert "only before the next start" in repair(data)

    with server_on(data) as server, connect(server) as conn:
        names = [one["name"] for one in conn.rq("Metadata", 9, {"topics": None})["topics"]]
        commit(conn, "later", names[0], 1)
    assert "Nothing to repair" in succeeds(data, "repair", with_backup, "--apply")


def test_lost_acls_are_reported_until_the_operator_agrees_also_in_a_backup(data, tmp_path):
    with server_on(data, LISTENERS="SASL_PLAINTEXT://127.0.0.1:0") as server, log_in(server.bootstrap, ROOT_USER, ROOT_PASSWORD) as conn:
        deny = {"type": 2, "name": "t", "principal": "User:*", "host": "192.0.2.1", "op": 3, "perm": 2}
        done(conn.rq("CreateAcls", 1, {"acls": [deny]})["results"][0])
    (data / "catalog.copy").unlink()
    zero_table(data, "acls")

    assert "lost: rows of the tables acls" in repair(data)
    succeeds(data, "backup", tmp_path / "copy")
    with server_on(tmp_path / "copy", HTTP_ADDR="127.0.0.1:0") as server:
        assert "ACLs" in server.wait_for_line(PAUSED)
        assert metrics(server)["retention_paused"] == {(): 1}


@pytest.mark.parametrize("names", [["catalog.db"], ["catalog.db", "catalog.witness"]])
def test_an_older_catalog_deletes_nothing_until_the_operator_agrees(tmp_path, names):
    data, backup = tmp_path / "data", tmp_path / "backup"
    with server_on(data) as server, connect(server) as conn:
        assert mktopic(conn, "t", cfg={"retention.ms": "86400000"}) == 0
        succeeds(data, "backup", backup)

        no_limit = {"type": 2, "name": "t", "configs": [{"name": "retention.ms", "op": 0, "value": "-1"}]}
        done(conn.rq("IncrementalAlterConfigs", 0, {"res": [no_limit]})["res"][0])
        assert mktopic(conn, "newer", cfg={"max.message.bytes": "999999"}) == 0
        for topic in ("t", "newer"):
            write_batches(conn, 0, 1, topic)

    for name in names:
        shutil.copy(backup / name, data)
    assert "an older copy" in refusal(data)
    assert ("nothing is lost" in run(data, "repair")[1]) == ("catalog.witness" not in names)

    (data / "accept-loss").touch()
    with server_on(data) as server:
        server.wait_for_line(PAUSED)
        wait_until((data / "catalog.copy").exists, "the end of the first upkeep")
        assert served(server) == (set(range(10)), 10)

    assert "topics/1/2/0: the catalog lacks this directory" in fails(data, "verify")
    assert "adopted as topic newer" in repair(data)

    (data / "retention-paused").unlink()
    with server_on(data) as server, connect(server) as conn:
        assert served(server, "newer") == (set(range(10)), 10) and setting(conn, "newer", "max.message.bytes") == "999999"
        wait_until(lambda: offset_at(conn, "t", EARLIEST) == 10, "retention")


def copy_catalog_files(backup, data):
    for path in backup.glob("catalog.*"):
        shutil.copy(path, data)


@pytest.mark.parametrize("has_copy", [True, False], ids=["this release", "release 0.3.0"])
def test_the_catalog_files_of_a_backup_pause_retention_also_in_the_next_backup(samples, data, tmp_path, has_copy):
    with server_on(data) as server, connect(server) as conn:
        no_limit = {"type": 2, "name": "t", "configs": [{"name": "retention.ms", "op": 0, "value": "-1"}]}
        done(conn.rq("IncrementalAlterConfigs", 0, {"res": [no_limit]})["res"][0])
    if not has_copy:
        (data / "catalog.copy").unlink()
        (data / "backup.list").unlink()
    copy_catalog_files(samples / "backup", data)

    succeeds(data, "backup", tmp_path / "copy")
    for directory in (data, tmp_path / "copy"):
        with server_on(directory) as server:
            server.wait_for_line(PAUSED)


def test_a_topic_that_only_the_copy_has_keeps_its_name_and_commits(samples, data):
    with server_on(data) as server, connect(server) as conn:
        assert mktopic(conn, "newer") == 0
        write_batches(conn, 0, 2, "newer")
        commit(conn, "reader", "newer", 20)
    copy_catalog_files(samples / "backup", data)

    assert "adopted as topic newer" in repair(data)
    with server_on(data) as server, connect(server) as conn:
        server.wait_for_line(PAUSED)
        assert commits(conn, "reader") == {("newer", 0): 20}


def test_without_the_copy_a_backup_of_another_server_is_refused_too(data, tmp_path):
    with server_on(tmp_path / "foreign"):
        (data / "catalog.copy").unlink()
        zero_table(data, "users")
    assert "another server" in fails(data, "repair", "--apply", f"--from={tmp_path / 'foreign'}")


def test_a_catalog_of_a_newer_program_is_left_alone(data):
    (data / "catalog.copy").unlink()
    overwrite(data / "catalog.db", 63, b"\x0a")
    assert "newer version" in fails(data, "repair", "--apply")
    assert not list(data.glob("repair-*"))
