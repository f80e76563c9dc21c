"""The manual's backup, restore and repair, with the commands taken from its pages.

Mocks of docker and kubectl run a container's commands on this machine, below the test's directory.
"""

import os
import re
import subprocess

import pytest

from tests.storage.durability.load import PATIENCE_S, create, stored
from tests.storage.durability.test_disk import produce
from tests.support.builds import binary
from tests.support.deployment import deployment
from tests.support.kwire import Conn, batch
from tests.support.manual import commands_under
from tests.support.wait import wait_until

VALUES = [b"order number %d." % number for number in range(11)]

# The page, the data directory, and the headings of backup, restore and repair.
PLACES = {
    "host": ("docs/OPERATING.md", "iggy-kafka-data", ["Backup and restore", "Restore", "Repair"]),
    "compose": ("docs/OPERATING.md", "data", ["Back up a container", "Restore a container", "Repair a container"]),
    "kubernetes": ("docs/KUBERNETES.md", "data/log", ["Backup and restore", "Restore", "Repair"]),
}

# They do not stop or start the broker: the tests do. `compose run` gets an empty /tmp.
MOCKS = """
docker() {
    case $2 in
    exec) shift 4 && "$@" ;;
    run) rm -r tmp && mkdir tmp && shift 5 && "$@" ;;
    esac
}
kubectl() {
    while [ "$1" != -- ]; do shift || return; done
    shift && "$@"
}
"""


class Operator:
    def __init__(self, place, folder):
        page, data, headings = PLACES[place]
        self.backup, self.restore, self.repair = (commands_under(page, heading) for heading in headings)
        self.folder, self.data = folder, folder / data

        for name in "bin", "tmp", "data":
            (folder / name).mkdir()
        (folder / "bin/iggy-gateway-kafka").symlink_to(binary())

        self.broker = deployment("embedded", folder, data=str(self.data), HTTP_ADDR="127.0.0.1:0")

    def paste(self, *commands):
        """The last exit code. As in a terminal, a command that fails does not stop the next one."""
        script = re.sub(r"(?<=[ =])/(tmp|data)\b", rf"{self.folder}/\1", "\n".join(commands))
        variables = {
            "PATH": f"{self.folder}/bin:{os.environ['PATH']}",
            "IGGY_KAFKA_DATA_DIR": str(self.data),
            "IGGY_KAFKA_HTTP_ADDR": self.broker.http_address,
        }
        return subprocess.call(["bash", "-c", MOCKS + script], cwd=self.folder, env=variables, stdin=subprocess.DEVNULL)

    def write(self, values):
        conn = Conn(self.broker.bootstrap, timeout=PATIENCE_S)
        for value in values:
            assert produce(conn, "orders", 0, batch([(None, value)]))[0] == 0
        conn.close()

    def values_after_a_start(self):
        conn = Conn(self.broker.start().bootstrap, timeout=PATIENCE_S)
        batches = b"".join(data for _, _, data in stored(conn, "orders", 0))
        conn.close()
        self.broker.stop()
        return re.findall(rb"order number \d+\.", batches)


@pytest.fixture(params=PLACES)
def operator(request, tmp_path):
    """The broker runs with all values. A backup has only the first, and the write-ahead log all but the first two."""
    operator = Operator(request.param, tmp_path)
    with operator.broker:
        create(operator.broker.bootstrap, "orders", 1)
        operator.write(VALUES[:1])
        assert operator.paste(*operator.backup) == 0

        # The broker creates that log in the background. The first file is ready when the second one appears.
        operator.write(VALUES[1:2])
        wait_until(lambda: len(list(operator.data.glob("journal-*"))) == 2, "there is no write-ahead log", PATIENCE_S)

        operator.write(VALUES[2:])
        yield operator


def corrupt(paths, value):
    (path,) = paths
    with path.open("r+b") as file:
        file.seek(file.read().index(value))
        file.write(b"X")


def test_the_repair_saves_a_record_that_only_the_write_ahead_log_has(operator):
    corrupt(operator.data.glob("topics/**/*.log"), VALUES[5])
    assert operator.paste(*operator.backup) == 3

    plan, *apply = (command for command in operator.repair if " repair " in command)
    operator.paste(*operator.repair[: operator.repair.index(plan)])
    operator.broker.stop()

    # For containers, the page says to add the option.
    apply = apply or [plan.replace(" repair ", " repair --apply ")]
    assert operator.paste(plan) == 3
    assert operator.paste(*apply) == 0
    assert operator.values_after_a_start() == VALUES


@pytest.mark.parametrize("operator", ["host"], indirect=True)
def test_a_scheduled_backup_keeps_the_only_good_copy_of_a_record(operator):
    corrupt(operator.data.glob("topics/**/*.log"), VALUES[5])
    assert operator.paste(*operator.backup) == 3
    operator.broker.stop()
    assert operator.paste(*operator.backup) == 3

    apply = operator.repair[-1]
    assert operator.paste(apply, apply.replace("backup.new", "backup.partial")) == 0
    assert operator.values_after_a_start() == VALUES


def test_the_restore_replaces_the_data_only_when_the_broker_is_stopped(operator):
    (replace,) = (command for command in operator.restore if " verify " in command)
    assert operator.paste(replace) != 0
    operator.broker.stop()
    assert operator.values_after_a_start() == VALUES

    assert operator.paste(replace) == 0
    assert operator.values_after_a_start() == VALUES[:1]


def test_the_restore_of_a_corrupt_backup_keeps_the_data(operator):
    corrupt([*operator.folder.glob("backup/topics/**/*.log"), *operator.folder.glob("backup.tar")], VALUES[0])
    operator.broker.stop()

    (replace,) = (command for command in operator.restore if " verify " in command)
    assert operator.paste(replace) != 0
    assert operator.values_after_a_start() == VALUES
