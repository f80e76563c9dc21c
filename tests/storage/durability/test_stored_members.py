"""When the members of groups survive a restart, and when they have to join again (D11-100 to D11-102)."""

import contextlib
import resource
import sqlite3
from pathlib import Path

import pytest

from tests.storage.durability.load import PATIENCE_S, connect, create
from tests.storage.durability.test_disk import Mount
from tests.storage.durability.test_lost_end import restart, write
from tests.support.asks import commit
from tests.support.deployment import deployment
from tests.support.joins import described, heartbeat, join_classic, join_consumer
from tests.support.server import crash
from tests.support.wait import wait_until

UNKNOWN_MEMBER = 25


@contextlib.contextmanager
def running(data=None):
    server = deployment("embedded", data=data, GROUP_INITIAL_REBALANCE_DELAY_MS=0, GROUP_CONSUMER_SESSION_TIMEOUT_MS=600_000)
    with server:
        create(server.bootstrap, "t", 1)
        yield server


@pytest.fixture
def server():
    with running() as started:
        yield started


def join_both(server, prefix=""):
    conn = connect(server)
    return [join_classic(conn, f"{prefix}classic", "t", "i"), join_consumer(conn, f"{prefix}new", "m", topics=["t"])]


def errors(server, members):
    return {heartbeat(connect(server), member) for member in members}


def test_every_acknowledged_change_survives_a_kill(server):
    def survives(group, change):
        result = change(connect(server))
        before = described(connect(server), group)
        crash(server)
        assert described(connect(server), group) == before
        return result

    survives("g", lambda conn: join_classic(conn, "g", "t", "i"))
    old = survives("g", lambda conn: join_classic(conn, "g", "t", "i"))["member"]
    new = survives("g", lambda conn: join_consumer(conn, "g", "m", topics=["t"], inst="j"))
    assert survives("g", lambda conn: conn.rq("LeaveGroup", 1, {"group": "g", "member": old}))["err"] == 0
    assert survives("g", lambda conn: heartbeat(conn, new | {"epoch": -2, "inst": "j"})) == 0
    new = survives("g", lambda conn: join_consumer(conn, "g", "n", regex="t.*", inst="j"))
    assert survives("g", lambda conn: heartbeat(conn, new | {"epoch": -1})) == 0
    assert described(connect(server), "g")["state"] == "Empty"

    survives("g", lambda conn: conn.rq("DeleteGroups", 2, {"groups": ["g"]}))
    assert described(connect(server), "g")["state"] == "Dead"


def test_members_survive_a_reboot_but_no_power_cut(server, preload, tmp_path):
    def boot(name):
        (tmp_path / name).write_text(name)
        server.start(preload("storage/campaign/preload", CAMPAIGN_BOOT_ID=tmp_path / name))

    members = join_both(server)
    for end in (server.stop, server.kill):
        end()
        boot("second")
        assert errors(server, members) == {0}

    server.kill()
    boot("third")
    assert errors(server, members) == {UNKNOWN_MEMBER}
    assert server.log().count("have to join again") == 1

    server.stop()
    boot("third")
    later = join_both(server, "later-")
    server.stop()
    server.start()
    assert (errors(server, members), errors(server, later)) == ({UNKNOWN_MEMBER}, {0})


def test_members_join_again_if_committed_records_are_lost_without_a_reboot(server):
    members = join_both(server)
    write(server, 5, 1)
    commit(connect(server), "reader", "t", 5)
    restart(server, 0)
    assert errors(server, members) == {UNKNOWN_MEMBER}


@pytest.mark.parametrize(("state", "cause"), [(b"\1damaged", "fails its check"), (b"\2", "newer version")])
def test_an_unreadable_group_gives_one_line_and_harms_no_other(server, state, cause):
    classic, new = join_both(server)
    server.stop()
    with contextlib.closing(sqlite3.connect(Path(server.data, "catalog.db"))) as catalog, catalog:
        catalog.execute("UPDATE group_members SET state = ? WHERE name = ?", (state, b"classic"))
    Path(server.data, "accept-loss").touch()  # an edit looks like damage

    server.start()
    assert (errors(server, [classic]), errors(server, [new])) == ({UNKNOWN_MEMBER}, {0})
    (line,) = (line for line in server.log().splitlines() if "cannot restore" in line)
    assert 'group="classic"' in line and cause in line
    assert errors(server, join_both(server)) == {0}


def test_members_that_join_on_a_full_disk_are_restored(tmp_path):
    with Mount(tmp_path / "small", "size=4m") as mount, running(f"{mount.path}/data") as server:
        join_both(server)
        with pytest.raises(OSError, match="No space"):
            Path(mount.path, "filler").write_bytes(bytes(5 << 20))

        members = join_both(server) + join_both(server, "second-")
        crash(server)
        assert errors(server, members) == {0}


def test_members_join_while_saves_fail_and_no_outdated_group_is_restored(server):
    def limit_files(size):
        resource.prlimit(server.process.pid, resource.RLIMIT_FSIZE, (size, resource.RLIM_INFINITY))

    def join_without_saves(prefix):
        join_both(server)
        limit_files(8000)  # less than the two pages of a change, and more than the server's log
        members = join_both(server) + join_both(server, prefix)
        assert errors(server, members) == {0}
        assert "cannot save the members" in server.log()
        return members

    members = join_without_saves("first-")
    limit_files(resource.RLIM_INFINITY)
    boot = Path(server.data, "members.boot")
    wait_until(lambda: boot.exists() and boot.stat().st_size, "the save is not repeated", PATIENCE_S)
    crash(server)
    assert errors(server, members) == {0}

    members = join_without_saves("second-")
    crash(server)
    assert errors(server, members) == {UNKNOWN_MEMBER}  # an outdated static member would fence the new one
