import shutil

import pytest

from tests.operations.commands.inspection import succeeds
from tests.storage.repair.directories import BATCHES, RECORDS, server_on, write_batches
from tests.support.asks import commit, connect
from tests.support.kwire import mktopic
from tests.support.wait import wait_until


@pytest.fixture(scope="session")
def samples(tmp_path_factory):
    """The same data in the directories stopped, killed and backup. The topic t has segments at 0, 100 and 200."""
    parent = tmp_path_factory.mktemp("repair")
    with server_on(parent / "stopped") as server, connect(server) as conn:
        assert mktopic(conn, "t") == mktopic(conn, "other") == 0
        write_batches(conn, 0, 21)

    # The batches from offset 210 on fit into the first file of a new journal.
    with server_on(parent / "stopped") as server, connect(server) as conn:
        write_batches(conn, 0, 2, topic="other")
        wait_until(lambda: len(list(parent.glob("stopped/journal-*"))) == 2, "the journal")
        write_batches(conn, 210, BATCHES - 21)
        commit(conn, "done", "t", RECORDS)
        commit(conn, "slow", "t", 5)

        succeeds(server.data, "backup", parent / "backup")
        server.pause()
        shutil.copytree(server.data, parent / "killed")
        server.resume()
    return parent


@pytest.fixture
def data(samples, tmp_path, request):
    """A copy of the stopped sample, or of the one that the parameter names."""
    return shutil.copytree(samples / getattr(request, "param", "stopped"), tmp_path / "data")


@pytest.fixture
def with_backup(samples):
    return f"--from={samples / 'backup'}"
