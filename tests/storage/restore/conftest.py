import shutil

import pytest

from tests.operations.commands.inspection import succeeds
from tests.storage.restore.directories import LATEST, SAVED, seen_on, server_on
from tests.support.asks import commit, connect, write
from tests.support.kwire import mktopic
from tests.support.wait import wait_until


@pytest.fixture(scope="session")
def states(tmp_path_factory):
    """The directory backup has the state SAVED. The directories stopped and killed have LATEST."""
    parent = tmp_path_factory.mktemp("restore")
    with server_on(parent / "stopped") as server, connect(server) as conn:
        assert mktopic(conn, "t") == mktopic(conn, "gone") == 0
        write(conn, "t", [b"first"])
        write(conn, "gone", [b"only in the backup"])
        commit(conn, "g", "t", 1)
        assert seen_on(server) == SAVED
        succeeds(server.data, "backup", parent / "backup")

        conn.rq("DeleteTopics", 3, {"names": ["gone"]})
        assert mktopic(conn, "later") == 0
        write(conn, "later", [b"not in the backup"])
        write(conn, "t", [b"second"])
        wait_until(lambda: len(list(parent.glob("stopped/journal-*"))) == 2, "the journal")
        write(conn, "t", [b"third"])
        commit(conn, "g", "t", 3)
        assert seen_on(server) == LATEST

        server.pause()
        shutil.copytree(server.data, parent / "killed")
        server.resume()
    return parent


@pytest.fixture
def data(states, tmp_path, request):
    """A copy of the stopped directory, or of the one that the parameter names."""
    return shutil.copytree(states / getattr(request, "param", "stopped"), tmp_path / "data")


@pytest.fixture
def backup(states, tmp_path):
    return shutil.copytree(states / "backup", tmp_path / "backup")
