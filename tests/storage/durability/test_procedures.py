"""The manual's procedures for a whole data directory, with the commands taken from its pages.

Mocks of docker and kubectl run a container's commands on this machine, below the test's directory.
"""

import re

import pytest

from tests.support.manual import commands_under, quoted_under
from tests.support.migration import PATIENCE_S
from tests.support.peers import need_packages
from tests.support.production import TOPIC, Production
from tests.support.wait import wait_until

pytestmark = pytest.mark.spread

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


class Operator(Production):
    def __init__(self, place, folder, authority):
        page, data, headings = PLACES[place]
        super().__init__("embedded", folder, authority, data)
        self.backup, self.restore, self.repair = (commands_under(page, heading) for heading in headings)
        self.is_container = place != "host"

        for name in "tmp", "data":
            (folder / name).mkdir()

    def paste(self, *commands):
        """The commands of a container have the broker's variables."""
        script = re.sub(r"(?<=[ =])/(tmp|data)\b", rf"{self.folder}/\1", "\n".join(commands))
        settings = self.broker.settings if self.is_container else {}
        settings = settings | {"DATA_DIR": str(self.data), "HTTP_ADDR": self.broker.http_address}
        return super().paste(MOCKS, script, **{f"IGGY_KAFKA_{key}": value for key, value in settings.items()})

    def state_after_a_start(self):
        with self.broker.start():
            return self.state()


@pytest.fixture(params=PLACES)
def operator(request, tmp_path, authority):
    """The broker runs with all values, in the state `latest`. A backup has the state `saved`, with only the
    first value. The write-ahead log has all but the first two."""
    with Operator(request.param, tmp_path, authority) as operator:
        operator.create()
        operator.write(VALUES[:1], committed=1)
        operator.saved = operator.state()
        assert operator.paste(*operator.backup) == 0

        # The broker creates that log in the background. The first file is ready when the second one appears.
        operator.write(VALUES[1:2], committed=2)
        wait_until(lambda: len(list(operator.data.glob("journal-*"))) == 2, "there is no write-ahead log", PATIENCE_S)

        operator.write(VALUES[2:], committed=4)
        operator.latest = operator.state()
        for state, values in (operator.saved, VALUES[:1]), (operator.latest, VALUES):
            assert [value for _, (_, value, _, _) in state[TOPIC].records] == values
        yield operator


def corrupt(paths, value):
    (path,) = (path for path in paths if value in path.read_bytes())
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
    assert operator.state_after_a_start() == operator.latest


@pytest.mark.parametrize("operator", ["host"], indirect=True)
def test_a_scheduled_backup_keeps_the_only_good_copy_of_a_record(operator):
    corrupt(operator.data.glob("topics/**/*.log"), VALUES[5])
    assert operator.paste(*operator.backup) == 3
    operator.broker.stop()
    assert operator.paste(*operator.backup) == 3

    apply = operator.repair[-1]
    assert operator.paste(apply, apply.replace("backup.new", "backup.partial")) == 0
    assert operator.state_after_a_start() == operator.latest


def test_the_restore_replaces_the_data_only_when_the_broker_is_stopped(operator):
    (replace,) = (command for command in operator.restore if " restore " in command)
    assert operator.paste(replace) != 0
    operator.broker.stop()
    assert operator.state_after_a_start() == operator.latest

    assert operator.paste(replace) == 0
    assert operator.state_after_a_start() == operator.saved


def test_the_restore_of_a_corrupt_backup_keeps_the_data(operator):
    corrupt([*operator.folder.glob("backup/topics/**/*.log"), *operator.folder.glob("backup.tar")], VALUES[0])
    operator.broker.stop()

    (replace,) = (command for command in operator.restore if " restore " in command)
    assert operator.paste(replace) != 0
    assert operator.state_after_a_start() == operator.latest


@pytest.mark.parametrize("operator", ["host"], indirect=True)
def test_a_move_takes_along_the_changes_after_the_first_copy(operator):
    need_packages("rsync")
    (copy,) = quoted_under("docs/OPERATING.md", "Move to another machine", "rsync")
    operator.words |= {"NEW_HOST:DATA": "moved", "DATA": operator.data}

    operator.clients().create("deleted")
    assert operator.paste(copy) in (0, 24)  # 24: the broker has deleted a file meanwhile
    operator.clients().delete("deleted")
    operator.write([b"late"], committed=5)
    latest = operator.state()

    operator.broker.stop()
    assert operator.paste(f"{copy} && iggy-gateway-kafka verify --data-dir=moved && diff -r DATA moved") == 0
    operator.broker.data = str(operator.folder / "moved")
    assert operator.state_after_a_start() == latest


@pytest.mark.parametrize("operator", ["host"], indirect=True)
def test_a_new_superuser_password_deleted_indexes_and_accept_loss_keep_the_topics(operator):
    operator.broker.stop()
    operator.words["secure-data"] = operator.data
    assert operator.paste(*commands_under("docs/SECURITY.md", "A lost superuser password")) == 0
    operator.login["sasl.password"] = (operator.folder / "root.password").read_text().strip()
    assert operator.state_after_a_start() == operator.latest

    for remedy in "rm iggy-kafka-data/topics/*/*/*/*.idx", "touch iggy-kafka-data/accept-loss":
        assert operator.paste(remedy) == 0
        assert operator.state_after_a_start() == operator.latest
