"""`backup`: what a restored folder has, and what the command refuses."""

import contextlib
import json
import os
import shutil
import tarfile
import termios
from pathlib import Path

import pytest
from confluent_kafka import TopicPartition

from tests.operations.commands.inspection import (
    append,
    append_segment,
    commit,
    consumer_of,
    fails,
    read_all,
    run,
    spawn,
    state,
    succeeds,
    tree,
)
from tests.storage.durability.load import PATIENCE_S, connect
from tests.storage.durability.test_disk import Mount, ends_badly
from tests.storage.power import readers
from tests.storage.promises import folder
from tests.support.deployment import deployment
from tests.support.gated import one_in
from tests.support.kwire import batch, mktopic, perr, produce
from tests.support.wait import wait_until

pytestmark = pytest.mark.build("asan")

FIRST_PARTITION = "topics/1/1/0"


@pytest.fixture(scope="module")
def source():
    """A running server with 2 MB of records."""
    with deployment("embedded") as server, connect(server) as conn:
        assert mktopic(conn, "t") == 0
        for _ in range(4):
            append(conn, "t", [(None, bytes(500_000))])
        assert commit(conn, "t", 3)
        yield server


@contextlib.contextmanager
def halted_backup(data, target, wrapper=()):
    """(process, resume). A stopped terminal halts the backup at its first segment, where it shows progress."""
    screen, terminal = os.openpty()
    termios.tcflow(terminal, termios.TCOOFF)

    def resume():
        termios.tcflow(terminal, termios.TCOON)
        code = process.wait(PATIENCE_S)
        shown = os.read(screen, 65536).decode()
        assert code == 0 and shown.startswith("\rCopying: "), shown + process.stdout.read()

    with spawn(data, "backup", target, wrapper=wrapper, stderr=terminal) as process:
        try:
            wait_until((target / FIRST_PARTITION).exists, "the backup does not begin", PATIENCE_S, pause=0.005)
            yield process, resume
        finally:
            process.kill()
            os.close(screen)
            os.close(terminal)


@pytest.mark.parametrize(("sample", "end"), [("9b780aa", "stopped"), ("catalog-7", "killed")])
def test_the_copy_of_an_older_folder_has_all_that_clients_saw_there(sample, end, tmp_path):
    recorded = json.loads((folder.SAMPLES / f"{sample}.json").read_bytes())
    with tarfile.open(folder.SAMPLES / f"{sample}.tar.xz") as archive:
        archive.extractall(tmp_path)

    before = tree(tmp_path / end)
    succeeds(tmp_path / end, "verify")
    succeeds(tmp_path / end, "backup", tmp_path / "copy")
    assert tree(tmp_path / end) == before

    expected = {what: one for what, one in recorded["seen"].items() if not what.startswith("members of")}
    with folder.server_on(tmp_path / "copy") as server:
        seen = folder.observe(server, recorded["token"])
        assert {what: seen.get(what) for what in expected} == folder.with_ids(expected)


@pytest.mark.parametrize("wrapper", [(), ("prlimit", "--nofile=57")], ids=["all segments open", "one segment open"])
def test_compaction_and_deletions_during_a_backup_leave_a_consistent_copy(wrapper, tmp_path):
    written = [(b"deleted", b"1"), (b"changed", b"1"), (b"deleted", None), (b"kept", b"1")]
    compact = {"cleanup.policy": "compact", "min.cleanable.dirty.ratio": "0"}
    configs = [{"name": key, "op": 0, "value": value} for key, value in compact.items()]

    server = deployment("embedded", TOPIC_DEFAULTS="delete.retention.ms=0")
    with server, connect(server) as conn, consumer_of(server) as consumer:
        assert mktopic(conn, "t", 1, {"segment.ms": "1"}) == mktopic(conn, "gone") == 0
        for record in written:
            append_segment(conn, "t", [record])
        assert commit(conn, "gone", append(conn, "gone", written))

        with halted_backup(server.data, tmp_path / "copy", wrapper) as (_, resume):
            for record in ((b"changed", b"2"), (b"last", b"1")):
                written.append(record)
                assert commit(conn, "t", append_segment(conn, "t", [record]))
            conn.rq("DeleteTopics", 3, {"names": ["gone"]})
            conn.rq("IncrementalAlterConfigs", 0, {"res": [{"type": 2, "name": "t", "configs": configs}]})
            wait_until(lambda: min(read_all(consumer, "t")[0]) == 3, "the tombstone stays", PATIENCE_S)
            resume()

    with deployment("embedded", data=str(tmp_path / "copy")) as restored, consumer_of(restored) as consumer:
        found, end = read_all(consumer, "t")
        assert end >= 4 and state(found.values()) == state(written[:end])
        assert "gone" not in consumer.list_topics(timeout=PATIENCE_S).topics


@pytest.mark.parametrize("kind", [readers.Librdkafka, pytest.param(readers.Java, marks=[pytest.mark.release, pytest.mark.alone])])
def test_consumers_that_outlive_a_restore_skip_no_record(kind, tmp_path):
    """After the backup the source crashes, so the consumers know a later leader epoch than the copy has."""
    client = kind()
    with deployment("embedded", GROUP_INITIAL_REBALANCE_DELAY_MS=0) as server:
        groups = readers.Groups([client], server.bootstrap, seed=0)
        try:
            groups.resume()
            succeeds(server.data, "backup", tmp_path / "copy")
            server.kill()
            server.start()
            groups.resume()
            assert not groups.complaints()

            server.kill()
            groups.writer.join()
            groups.new_ledger()
            server.data = str(tmp_path / "copy")
            server.start()
            groups.resume()
            assert not groups.complaints()
        finally:
            groups.stop(*readers.HABITS)
            server.kill()
            if kind is readers.Java:
                client.close()


def test_an_interrupted_copy_is_refused(source, tmp_path):
    copy = tmp_path / "copy"
    with halted_backup(source.data, copy) as (process, _):
        assert copy.stat().st_mode & 0o777 == 0o700
        process.kill()

    for _ in range(2):
        assert "incomplete backup" in ends_badly(deployment("embedded", tmp_path, data=str(copy)))
    assert "incomplete backup" in fails(copy, "verify")
    assert "incomplete backup" in fails(copy, "backup", tmp_path / "second")


def test_a_backup_overwrites_nothing_and_stays_out_of_its_source(source, tmp_path):
    (tmp_path / "copy").mkdir()
    assert "1 topic, 1 partition, 1.9 MiB" in succeeds(source.data, "backup", tmp_path / "copy")
    (tmp_path / "link").symlink_to(Path(source.data, "topics"))
    before = tree(tmp_path / "copy")

    for target in ("copy", "copy/catalog.db"):
        assert "never overwrites" in fails(source.data, "backup", tmp_path / target)
    for target in (source.data, f"{source.data}/new/", tmp_path / "link/new"):
        assert "inside the data folder" in fails(source.data, "backup", target)
    assert "No such file" in fails(source.data, "backup", tmp_path / "not/mounted")
    assert "not a data folder" in fails(tmp_path / "typo", "backup", tmp_path / "new")

    assert tree(tmp_path / "copy") == before and not list(Path(source.data).rglob("new"))
    assert sorted(path.name for path in tmp_path.iterdir()) == ["copy", "link"]


def test_the_copy_is_private_to_the_owner_of_the_source_and_keeps_the_age_of_segments(source, tmp_path):
    first, second = tmp_path / "first", tmp_path / "second"
    succeeds(source.data, "backup", first)
    owner = os.geteuid() or 4711
    os.chown(first / "catalog.db", owner, -1)
    succeeds(first, "backup", second)

    assert {(path.stat().st_uid, path.stat().st_mode & 0o077) for path in tree(second)} == {(owner, 0)}
    segment = f"{FIRST_PARTITION}/{0:020}.log"
    assert (second / segment).stat().st_mtime_ns == Path(source.data, segment).stat().st_mtime_ns


def test_a_full_target_is_an_error_and_leaves_nothing(source, tmp_path):
    with Mount(tmp_path / "disk", "size=1800k"):
        assert "no space for the backup" in fails(source.data, "backup", tmp_path / "disk/copy")
        assert not list((tmp_path / "disk").iterdir())

    assert "File too large" in fails(source.data, "backup", tmp_path / "copy", wrapper=("prlimit", "--fsize=100000"))
    assert not (tmp_path / "copy").exists()


def test_a_backup_does_not_fill_the_disk_of_the_server(source, tmp_path):
    with Mount(tmp_path / "disk", "size=4500k"):
        succeeds(source.data, "backup", tmp_path / "disk/data")
        with deployment("embedded", data=str(tmp_path / "disk/data")) as server, connect(server) as conn:
            assert "no space for the backup" in fails(server.data, "backup", tmp_path / "disk/copy")
            assert append(conn, "t", [(None, bytes(500_000))], acks=-1) == 5


@pytest.mark.parametrize("words", [("verify",), ("backup", "copy"), ("restore", "copy")])
def test_the_commands_say_why_they_are_not_for_the_bridge(words, tmp_path):
    wrapper = ("env", f"--chdir={tmp_path}", "IGGY_KAFKA_BACKEND=iggy", "IGGY_KAFKA_IGGY_PASSWORD=secret")
    code, _, errors = run(tmp_path, *words, wrapper=wrapper)
    assert code == 2 and "the Iggy server stores all data" in errors


@pytest.mark.alone
@pytest.mark.parametrize(("megabytes", "size"), one_in("packages", (1200, "1.1 GiB"), [(1200, "1.1 GiB"), (10_000, "9.3 GiB")]))
def test_gigabytes_in_thousands_of_files_need_little_memory(tmp_path, megabytes, size):
    try:
        with deployment("embedded", tmp_path) as server, connect(server) as conn:
            assert mktopic(conn, "large") == mktopic(conn, "long", 1, {"segment.ms": "1"}) == 0
            for number in range(3000):
                if number % 1000 == 0:
                    assert mktopic(conn, f"wide-{number // 1000}", 1000) == 0
                append(conn, f"wide-{number // 1000}", [(None, b"v")], number % 1000)
                append_segment(conn, "long", [(None, b"v")])
            megabyte = batch([(None, os.urandom(1_000_000))])
            for _ in range(megabytes):
                assert perr(produce(conn, [("large", 0, megabyte)], acks=1, timeout=PATIENCE_S * 1000))["err"] == 0

            # The limit on the data segment covers all private memory that can be written.
            limits = ("prlimit", "--data=50000000", "--nofile=1024")
            for data, *words in ((server.data, "backup", tmp_path / "copy"), (tmp_path / "copy", "verify")):
                assert f"3002 partitions, {size}" in succeeds(data, *words, wrapper=limits)

        with deployment("embedded", data=str(tmp_path / "copy")) as restored, consumer_of(restored) as consumer:
            assert len(read_all(consumer, "long")[0]) == 3000
            assert consumer.get_watermark_offsets(TopicPartition("large", 0), PATIENCE_S) == (0, megabytes)
    finally:
        shutil.rmtree(tmp_path)
