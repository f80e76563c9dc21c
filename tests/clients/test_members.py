"""10,000 members of 1,000 groups on one server, beside producers and consumers: nobody is lost, and nothing is rebalanced. What measures time or rates
is marked `release`: it needs a machine that does nothing else."""

import contextlib
import statistics
import subprocess
import threading
import time

import pytest
from compare.processes import cpu_seconds
from modes.kbench import KBENCH, Row, Target

from tests.support.deployment import deployment
from tests.support.kwire import Conn, decode, encode, mktopic
from tests.support.members_load import EACH, GROUPS, SETTINGS, TOPIC, Members, group_names

pytestmark = pytest.mark.needs("bench")

COUNT = GROUPS * EACH
RATE = 5000  # records a second that are produced and consumed beside the members
WINDOW_S = 15
P99_US = 10_000
TRIES = 3  # when the machine stops for a while a window says nothing of the server
COMMITS_A_SECOND = 20_000
COMMITTING_S = 2
CPU_SHARE = 0.1  # of two cores: what members may take of a server that has no more
RATE_SHARE = 0.9  # of the rates without members, which need the same cores as the server and the other clients
RUNS = 3
RATE_TRIES = 8
RATE_ROWS = [Row("produce", "produce", 1024, 300_000, 64), Row("consume", "consume", 1024, 600_000)]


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


@pytest.mark.release
@pytest.mark.alone
@pytest.mark.parametrize("protocol", ["classic", "consumer"])
def test_heartbeats_of_ten_thousand_members_are_answered_in_time(protocol):
    with many_members(protocol) as (server, members):
        for _ in range(TRIES):
            members.window()
            with Load(server.bootstrap, "load", WINDOW_S):
                pass
            window = members.window()
            print("heartbeats:", window)
            if window["p99_us"] < P99_US:
                break
        assert window["p99_us"] < P99_US, window


class Rates:
    """How fast RATE_ROWS go, and what that takes of the server."""

    def __init__(self, server):
        self.pid, self.subject = server.pid, Target(server.bootstrap)
        self.subject.kbench("create", "consume", 1)
        self.subject.fill("consume", RATE_ROWS[1])

    def once(self, row):
        """(the server's CPU seconds, seconds, records a second)"""
        began, cpu = time.monotonic(), cpu_seconds(self.pid)
        found = self.subject.measure(row, "consume") if row.kind == "consume" else self.subject.once(row)
        return cpu_seconds(self.pid) - cpu, time.monotonic() - began, found["records_s"]

    def measure(self, best):
        """The same of each row: medians of the first two. best: {title: the highest rate so far}, and now."""
        found = {}
        for row in RATE_ROWS:
            cpus, seconds, rates = zip(*(self.once(row) for _ in range(RUNS)))
            found[row.title] = statistics.median(cpus), statistics.median(seconds)
            best[row.title] = max(*rates, best.get(row.title, 0))
        return found


@pytest.mark.release
@pytest.mark.alone
def test_members_leave_producers_and_consumers_their_rates():
    """What else happens on a machine makes a run slower, never faster: so the highest rates are compared, of as many runs as it takes. The rates
    themselves are for bench/run --members."""
    best, best_beside = {}, {}
    with deployment("embedded", **SETTINGS) as server:
        rates = Rates(server)
        rates.subject.kbench("create", TOPIC, EACH)
        for _ in range(RATE_TRIES):
            without = rates.measure(best)
            with Members(server.bootstrap) as members:
                beside = rates.measure(best_beside)
                window = members.window()
            assert window["errors"] == window["rebalances"] == window["lost"] == 0
            taken = max((beside[title][0] - without[title][0]) / beside[title][1] / 2 for title in without)
            left = min(best_beside[title] / best[title] for title in best)
            print(f"without: {without} {best}, with members: {beside} {best_beside}, taken of two cores: {taken:.3f}, rates left: {left:.2f}")
            if taken <= CPU_SHARE and left >= RATE_SHARE:
                break
        assert taken <= CPU_SHARE and left >= RATE_SHARE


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


def commit_together(server, conn, consumers, partitions, attempt=0):
    """So many consumers commit for COMMITTING_S; how many partitions a second that were. All answers and what is stored in the end are checked."""
    committers = [Committer(server.bootstrap, f"group-{attempt}-{number}", partitions) for number in range(consumers)]
    began = time.monotonic()
    for committer in committers:
        committer.until = began + COMMITTING_S
        committer.start()
    for committer in committers:
        committer.join(120)
        assert not committer.is_alive()
    rate = sum(committer.commits for committer in committers) * partitions / (time.monotonic() - began)
    print(f"{consumers} consumers of {partitions} partitions: {rate:,.0f} partitions/s")
    for committer in committers:
        committer.check(conn)
        committer.conn.close()
    return rate


@pytest.fixture
def committed():
    """A server with a topic of 500 partitions, and a connection."""
    with deployment("embedded") as server, contextlib.closing(Conn(server.bootstrap, timeout=60)) as conn:
        assert mktopic(conn, "committed", 500) == 0
        yield server, conn


def test_offsets_that_many_consumers_commit_at_once_are_stored(committed):
    commit_together(*committed, 4, 100)


@pytest.mark.release
@pytest.mark.alone
@pytest.mark.parametrize("consumers, partitions", [(1, 500), (4, 100), (8, 50)])
def test_offsets_are_committed_at_a_rate(consumers, partitions, committed):
    """Durable: FSYNC=acks, the default, syncs before a commit is answered (D12-1)."""
    assert any(commit_together(*committed, consumers, partitions, attempt) >= COMMITS_A_SECOND for attempt in range(TRIES))
