"""Damage, a wrong clock and an unusable path are repaired or reported; none of them goes unnoticed."""

import re
import shutil
from pathlib import Path

import pytest

from tests.operations.commands import inspection
from tests.server.settings.settings_calls import TOPIC, alter
from tests.storage.durability.load import connect
from tests.storage.durability.test_disk import flip
from tests.storage.errors.steered import COMPACTED, one
from tests.support.asks import commit, done, setting
from tests.support.deployment import deployment
from tests.support.kwire import mktopic

TOPICS = ("orders", "payments", "users")
YEAR_MINUTES = 365 * 24 * 60


def starts(server):
    try:
        server.start()
    except RuntimeError:
        assert server.process.poll() > 0, server.log()
        return False
    return True


@pytest.mark.parametrize("place", ["header", "first change", "middle", "last change"])
def test_a_wrong_bit_in_the_log_of_the_catalog_undoes_no_change(start, place):
    server = start()
    for topic in TOPICS:
        server.create(topic)
        for _ in range(20):
            server.store(topic, one(b"record"))
        commit(server.conn, "g", topic, 20)
    done(alter(server.conn, (TOPIC, "users"), {"retention.ms": "123456789"}))
    server.kill()

    log = Path(server.data, "catalog.db-wal")
    size = log.stat().st_size
    flip(log, {"header": 18, "first change": 2000, "middle": size // 2, "last change": size - 100}[place])
    evidence = {path: path.read_bytes() for path in (log, *server.journals())}

    if not starts(server):
        assert "catalog.db" in server.complaints()[-1]
        assert evidence == {path: path.read_bytes() for path in evidence}
        assert not starts(server), "the second start accepts the folder"
        assert "catalog.db" in inspection.fails(server.data, "verify")
        return

    assert [len(server.values(topic)) for topic in TOPICS] == [20] * 3
    assert setting(server.conn, "users", "retention.ms") == "123456789"


@pytest.mark.parametrize("missing", ["topics/*/*/1", "topics/*/*/1/*.log", "topics"])
def test_verify_notices_what_is_missing_in_a_backup(start, tmp_path, missing):
    server, copy = start(), tmp_path / "copy"
    server.create("t", 2)
    for partition in range(2):
        server.store("t", one(b"record"), partition)
    inspection.succeeds(server.data, "backup", str(copy))
    inspection.succeeds(copy, "verify")

    (path,) = copy.glob(missing)
    (shutil.rmtree if path.is_dir() else Path.unlink)(path)
    code, out, errors = inspection.run(copy, "verify")
    assert code == 1 and "topics/" in out + errors, out + errors


@pytest.mark.parametrize("restart", [None, "stop"])
def test_compaction_goes_on_after_the_clock_was_a_year_ahead(start, restart):
    server = start()
    server.create("t", **COMPACTED)
    server.set_date(YEAR_MINUTES)
    server.store("t", one(b"old", b"key"))
    server.set_date(0)
    if restart:
        server.restart(restart)

    server.leave_gaps("t")


@pytest.mark.parametrize("names", [6, 28])
def test_a_long_path_of_the_data_folder_works_or_is_named_as_the_cause(tmp_path, names):
    server = deployment("embedded", tmp_path, data=str(tmp_path.joinpath(*["d" * 100] * names)))
    if starts(server):
        with server, connect(server) as conn:
            assert mktopic(conn, "t") == 0
            assert inspection.append(conn, "t", [(None, b"record")], acks=-1) == 1
        inspection.succeeds(server.data, "verify")
    else:
        assert re.search(r"too long|longer than|at most \d+ bytes", server.log()), server.log()[-300:]
