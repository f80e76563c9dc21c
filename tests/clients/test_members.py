"""10,000 members of 1,000 groups on one server, beside producers and consumers: nobody is lost, and nothing is rebalanced."""

import contextlib
import subprocess
import threading
import time

import pytest

from tests.support.deployment import deployment
from tests.support.kwire import Conn, decode, encode, mktopic
from tests.support.members_load import EACH, GROUPS, SETTINGS, TOPIC, Members, group_names
from tests.support.peers import HOME

pytestmark = pytest.mark.needs("bench")

KBENCH = f"{HOME}/bin/kbench"
COUNT = GROUPS * EACH
RATE = 5000  # records a second that are produced and consumed beside the members
COMMITTING_S = 2


class Load:
    """Records that are produced and consumed at a steady rate."""

    def __init__(self, bootstrap, topic, seconds):
        self.command = [KBENCH, "latency", bootstrap, topic, "2", str(int(RATE * seconds)), "100", "all", str(RATE)]

    def __enter__(self):
        self.process = subprocess.Popen(self.command, stdout=subprocess.PIPE, text=True)
        return self

    def __exit__(self, error, *_):
        if error:
            self.process.kill()
        said = self.process.communicate(timeout=300)[0]
        print("beside them:", said.strip())
        assert error or self.process.returncode == 0, said


def states(conn, protocol):
    """(state, how many members) of each group; of consumer groups the members are not counted."""
    if protocol == "consumer":
        answer = conn.rq("ListGroups", 5, {"states": [], "types": ["consumer"]}, t=60)
        return {group["group"]: (group["state"], EACH) for group in answer["groups"]}
    answer = conn.rq("DescribeGroups", 5, {"groups": group_names()}, t=60)
    return {group["group"]: (group["state"], len(group["members"])) for group in answer["groups"]}


@contextlib.contextmanager
def many_members(protocol):
    """(server, its 10,000 members)"""
    with deployment("embedded", **SETTINGS) as server:
        with contextlib.closing(Conn(server.bootstrap, timeout=60)) as conn:
            assert mktopic(conn, TOPIC, EACH) == 0 and mktopic(conn, "load", 2) == 0
        with Members(server.bootstrap, protocol) as members:
            print("joined:", members.joined)
            assert members.joined["errors"] == members.joined["lost"] == 0
            yield server, members


@pytest.mark.release("packages")
@pytest.mark.parametrize("protocol", ["classic", "consumer"])
def test_ten_thousand_members_keep_their_groups(protocol):
    """Every member sends two heartbeats, beside producers and consumers."""
    with many_members(protocol) as (server, members):
        heartbeats = 0
        while heartbeats < 2 * COUNT:
            with Load(server.bootstrap, "load", 2):
                pass
            window = members.window()
            assert window["errors"] == window["rebalances"] == window["lost"] == 0, window
            heartbeats += window["heartbeats"]
        with contextlib.closing(Conn(server.bootstrap, timeout=60)) as conn:
            assert states(conn, protocol) == {name: ("Stable", EACH) for name in group_names()}


class Committer(threading.Thread):
    """A consumer that commits all its partitions again as soon as it is answered. Its requests are made beforehand: the time is the server's."""

    DIFFERENT = 10  # requests, each with offsets of its own

    def __init__(self, bootstrap, group, partitions):
        super().__init__(daemon=True)
        self.conn, self.group, self.partitions = Conn(bootstrap, timeout=60), group, partitions
        self.frames = [self.request(offset) for offset in range(self.DIFFERENT)]
        self.until, self.commits, self.answers = 0, 0, set()

    def request(self, offset):
        parts = [{"p": partition, "off": offset, "epoch": 0, "meta": ""} for partition in range(self.partitions)]
        body = encode("OffsetCommit", 7, {"group": self.group, "gen": -1, "member": "", "topics": [{"name": "committed", "parts": parts}]})
        self.conn.n = 0  # the same correlation id, so that good answers are the same as well
        frame = self.conn.header(8, 7, False) + body
        return len(frame).to_bytes(4, "big") + frame

    def run(self):
        while not self.commits or (len(self.answers) < 2 and time.monotonic() < self.until):
            self.conn.raw(self.frames[self.commits % self.DIFFERENT])
            self.answers.add(self.conn.frame())
            self.commits += 1

    def check(self, reader):
        """All commits were answered without an error, and the last one is there."""
        assert len(self.answers) == 1, self.answers
        (answer,) = self.answers
        assert all(part["err"] == 0 for part in decode("OffsetCommit", 7, answer[4:])["topics"][0]["parts"]), answer
        found = reader.rq("OffsetFetch", 7, {"group": self.group, "topics": None})
        last = (self.commits - 1) % self.DIFFERENT
        assert {part["p"]: part["off"] for part in found["topics"][0]["parts"]} == dict.fromkeys(range(self.partitions), last)


def commit_together(server, conn, consumers, partitions):
    """So many consumers commit for COMMITTING_S. All answers and what is stored in the end are checked."""
    committers = [Committer(server.bootstrap, f"group-{number}", partitions) for number in range(consumers)]
    began = time.monotonic()
    for committer in committers:
        committer.until = began + COMMITTING_S
        committer.start()
    for committer in committers:
        committer.join(120)
        assert not committer.is_alive()
    for committer in committers:
        committer.check(conn)
        committer.conn.close()


@pytest.mark.parametrize("consumers, partitions", [(1, 500), (4, 100), (8, 50)])
def test_offsets_that_many_consumers_commit_at_once_are_stored(consumers, partitions):
    with deployment("embedded") as server, contextlib.closing(Conn(server.bootstrap, timeout=60)) as conn:
        assert mktopic(conn, "committed", 500) == 0
        commit_together(server, conn, consumers, partitions)
