"""Copies of a data folder: the documented backup, an incomplete copy, and a copy with the wrong permissions."""

import os
import shlex
import subprocess
from pathlib import Path

import pytest

from tests.storage.durability.load import PATIENCE_S, create, stored
from tests.storage.durability.test_disk import STORAGE_ERROR, ends_badly, produce
from tests.support.builds import binary
from tests.support.deployment import deployment
from tests.support.kwire import Conn, batch
from tests.support.manual import commands_under
from tests.support.server import ready

# Root may write every file, unless it gives up these capabilities.
AS_A_USER = ["setpriv", "--bounding-set=-dac_override,-dac_read_search"] if os.geteuid() == 0 else []


def append(server, topic="t"):
    """(error, offset)"""
    conn = Conn(server.bootstrap, timeout=PATIENCE_S)
    answer = produce(conn, topic, 0, batch([(None, b"v")]))
    conn.close()
    return answer


def follow_the_manual(step, folder):
    """Runs the lines of a step as a shell runs pasted lines, without the start. The last status."""
    export, *backup = commands_under("docs/OPERATING.md", "Backup and restore")
    line = {"backup": "\n".join(backup), "restore": commands_under("docs/OPERATING.md", "Restore")[0]}[step]
    script = f"{export}\n{line}".replace("iggy-gateway-kafka", shlex.quote(binary()))
    return subprocess.run(["sh", "-c", script], cwd=folder, env={"PATH": os.environ["PATH"]}, check=False).returncode


@pytest.mark.parametrize("is_link", [False, True])
def test_backup_and_restore_can_be_repeated(tmp_path, is_link):
    data = tmp_path / "iggy-kafka-data"
    if is_link:  # as systemd makes it for DynamicUser
        (tmp_path / "private/state").mkdir(parents=True)
        data.symlink_to("private/state")
    server = deployment("embedded", tmp_path, data=str(data))
    with server.start():
        create(server.bootstrap, "t", 1)

    def next_offset_is(offset):
        with server.start():
            assert append(server) == (0, offset)

    assert follow_the_manual("restore", tmp_path) != 0, "there is no backup, and the data must stay"
    for offset in (0, 1):
        next_offset_is(offset)
        assert follow_the_manual("backup", tmp_path) == 0
    next_offset_is(2)

    for _ in range(2):
        assert follow_the_manual("restore", tmp_path) == 0
        next_offset_is(2)
    assert data.is_symlink() == is_link
    assert len(list(data.glob("replaced-*/catalog.db"))) == 2


@pytest.mark.parametrize("folder", ["young", "young, without records", "young, without an epoch file", "restarted"])
def test_a_copy_without_the_log_of_the_catalog_is_refused(tmp_path, folder):
    with deployment("embedded", tmp_path) as server:
        data = Path(server.data)
        if folder == "restarted":
            server.stop()
            server.start()
        create(server.bootstrap, "t", 1)
        if "records" not in folder:
            append(server)
        server.kill()

        if "epoch" in folder:  # as the first release leaves it
            (data / "epoch-0.running").unlink()
        (data / "catalog.db-wal").rename(tmp_path / "wal")
        for _ in range(2):
            assert "catalog.db-wal is missing" in ends_badly(server)

        (tmp_path / "wal").rename(data / "catalog.db-wal")
        assert append(server.start()) == (0, int("records" not in folder))


def test_an_operator_can_give_up_the_log_of_the_catalog():
    with deployment("embedded") as server:
        create(server.bootstrap, "t", 1)
        server.stop()
        server.start().kill()
        Path(server.data, "catalog.db-wal").write_bytes(b"")
        assert append(server.start()) == (0, 0)


@pytest.mark.parametrize(
    ("pattern", "mode", "topic"),
    [("*/*/0/*.log", 0o400, "t"), ("*/*/0/*.log", 0, "t"), ("*/*/0", 0o400, "t"), ("*", 0o500, "empty")],
)
def test_a_server_is_not_ready_while_it_may_not_write(pattern, mode, topic):
    with deployment("embedded", HTTP_ADDR="127.0.0.1:0") as server:
        for name in ("t", "empty"):
            create(server.bootstrap, name, 1)
        append(server)
        server.stop()
        (path,) = Path(server.data, "topics").glob(pattern)
        path.chmod(mode)

        server.start(AS_A_USER)
        assert append(server, topic)[0] == STORAGE_ERROR
        status, text = ready(server.http_address)
        assert status == 503 and "owner and permissions" in text and f"topic {topic} " in text

        path.chmod(0o700)
        assert ready(server.http_address) == (200, "ready")
        before = int(topic == "t")
        assert append(server, topic) == (0, before)
        assert len(list(stored(Conn(server.bootstrap, timeout=PATIENCE_S), topic, 0))) == before + 1
