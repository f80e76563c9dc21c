"""The advice of the log and of the commands about corruption, followed literally."""

import re
import shutil
import struct
from pathlib import Path

import pytest

from tests.operations.commands.inspection import consumer_of, fails, read_all, run, succeeds
from tests.storage.durability.load import fetch
from tests.storage.repair.directories import RECORDS, flip, overwrite, segment, server_on, value
from tests.support.asks import connect, write
from tests.support.direct import CREATE_TOPIC
from tests.support.permissions import Root
from tests.support.wait import wait_until
from tests.support.wire import ident, name, to_partition

CREATE_STREAM = 128
STEPS = r"new backup|stop the server|(?<=iggy-gateway-kafka )(?:backup \w+|repair(?: --from=[^\s`\"]+)?)"


def is_in_journal(data, content):
    return any(content in path.read_bytes() for path in data.glob("journal-" + "?" * 16))


def uses_journal(conn, data):
    """The files exist a moment before the broker writes to them."""
    write(conn, "other", [b"a probe"])
    return is_in_journal(data, b"a probe")


def advice_of_the_log(server, _):
    with connect(server) as conn:
        fetch(conn, "t", 0, RECORDS)
    return server.wait_for_line("damaged segment")


ADVISERS = {
    "log": advice_of_the_log,
    "verify": lambda server, _: run(server.data, "verify")[2],
    "backup": lambda server, target: run(server.data, "backup", target)[2],
}


@pytest.mark.parametrize("adviser", ADVISERS)
def test_the_advice_saves_a_record_whose_good_copy_is_in_the_journal(adviser, data, tmp_path):
    target = str(tmp_path / "new")
    with server_on(data) as server:
        with connect(server) as conn:
            wait_until(lambda: uses_journal(conn, data), "the journal")
            for small in (b"twice on disk", b"latest"):  # on a slow disk, larger batches bypass the journal
                write(conn, "t", [small])
        assert is_in_journal(data, b"twice on disk")
        flip(segment(data, 200), segment(data, 200).read_bytes().index(b"twice on disk"))

        for step in re.findall(STEPS, ADVISERS[adviser](server, target)):
            if step == "stop the server":
                assert server.stop() == 0
            elif step.startswith("repair"):
                succeeds(data, *(re.sub("=(NEW_DIR|BACKUP)$", f"={target}", word) for word in step.split()), "--apply")
            else:
                run(data, "backup", target)

    with server_on(data) as server, consumer_of(server) as consumer:
        assert set(read_all(consumer, "t")[0]) == set(range(RECORDS + 2))


@pytest.mark.parametrize("data", ["killed"], indirect=True)
def test_a_start_with_consent_asks_for_no_stop(data):
    (journal,) = [path for path in data.glob("journal-*") if value(220) in path.read_bytes()]
    flip(journal, journal.read_bytes().index(value(220)))
    (data / "accept-loss").touch()

    with server_on(data) as server:
        assert 'solution="run iggy-gateway-kafka verify DATA_DIR"' in server.wait_for_line("damaged journal")
        succeeds(data, "verify", data)


@pytest.mark.parametrize("command", [("repair", "--from"), ("restore",)], ids=["repair", "restore"])
def test_a_backups_corrupt_catalog_gets_no_advice_for_the_data_directory(command, data, samples, tmp_path):
    backup = shutil.copytree(samples / "backup", tmp_path / "backup")
    overwrite(backup / "catalog.db", 0, bytes(512))

    text = fails(data, *command, backup)
    assert "does not match catalog.sum\n" in text and "a copy of this one" in text
    assert "accept-loss" not in text and "`iggy-gateway-kafka repair`" not in text


def test_lines_name_the_stream_and_the_whole_topic(tmp_path):
    topic = "t" * 100
    with server_on(tmp_path / "data") as server:
        client = Root(server.iggy_address).client
        client.call(CREATE_STREAM, name("shop"))
        client.call(CREATE_TOPIC, ident("shop") + struct.pack("<I", 2) + name(topic))
        for partition in (0, 1, 0, 1):
            client.send_messages("shop", topic, to_partition(partition), [(1, 1, b"payload", b"")])
        client.close()

    torn, missing = sorted(Path(server.data).glob("topics/2/1/*/*.log"))
    torn.write_bytes(torn.read_bytes() + b"half a batch")
    missing.unlink()
    Path(server.data, "backup.list").unlink()

    with server_on(server.data) as server:
        for text in ("a half-written end was cut", "damaged segment"):
            line = server.wait_for_line(text)
            assert f'topic="{topic}"' in line and 'stream="shop"' in line
