"""Stock clients write backlogs and read them in a group, while the cluster has one mishap after the other.

No record is lost or reordered, idempotent producers store no duplicate, and no end or commit goes back.
"""

import contextlib
import random
import threading
from concurrent.futures import ThreadPoolExecutor

import pytest

from tests.bridge.standin import mishaps
from tests.bridge.standin.rig import RETRIED, RETRIED_BY_GROUPS, Requests
from tests.support import clients, effort
from tests.support.fetchers import checked_fetches
from tests.support.records import Record
from tests.support.wait import wait_until

pytestmark = pytest.mark.build("asan")

PARTITIONS = range(6)
BACKLOG = 300  # records of 10 kB, with the keys 0, 1, 2, ...
SEED = effort.seed(1)


def with_defaults(driver):
    driver.ask("backlog", "t", BACKLOG)


def idempotently(driver):
    driver.produce("t", [Record(key % 6, b"%d" % key, bytes(10_000)) for key in range(BACKLOG)], idempotent=True)


WRITERS = {
    "java": ("java-4.4", with_defaults, [*mishaps.QUICK, mishaps.sessions_end, mishaps.producer_is_forgotten]),
    "franz-go": ("franz-go", with_defaults, [*mishaps.QUICK, mishaps.sessions_end, mishaps.node_hangs]),
    "librdkafka": ("librdkafka-current", with_defaults, mishaps.QUICK),
    "librdkafka-idempotent": ("librdkafka-current", idempotently, [mishaps.node_stops, mishaps.sessions_end]),
}
# It repeats a batch whose outcome stays unknown for want of a primary (G-12), so only first copies count.
NOT_IDEMPOTENT = ("librdkafka-current", with_defaults)
MEMBERS = {"librdkafka-current": "confluent-kafka-python"}  # the driver in C cannot join groups


class Readers:
    """A member of a group, and a watcher of ends and commits. Each runs in a thread until `done` is set."""

    def __init__(self):
        self.keys = [[] for _ in PARTITIONS]
        self.acknowledged = dict.fromkeys(PARTITIONS, -1)  # commits
        self.done = threading.Event()

    def consume(self, driver):
        driver.join("g", "t")
        while not self.done.is_set():
            _, records = driver.poll(100, 50)
            for record in records:
                assert record.offset == len(self.keys[record.partition]), "a record was skipped or repeated"
                self.keys[record.partition].append(int(record.key))
            if records:
                self.acknowledged |= driver.commit()

    def watch(self, requests):
        highest = {}

        def check(what, least, found, retried):
            assert found["err"] in retried | {0}, what
            if not found["err"]:
                assert found["off"] >= max(least, highest.get(what, -1)), f"{what} went back"
                highest[what] = found["off"]

        while not self.done.wait(0.02):
            for p in PARTITIONS:
                check(f"end {p}", len(self.keys[p]), requests.offset(p), RETRIED)
                check(f"commit {p}", self.acknowledged[p], requests.committed("g", p), RETRIED_BY_GROUPS)
        assert len(highest) == 2 * len(PARTITIONS)


@pytest.fixture
def run(cluster, rig, tmp_path, monkeypatch):
    """run(client, write, plan): one backlog without faults, then one for each (mishap, node) of the plan."""
    monkeypatch.setenv("SESSION_MS", "120000")  # a rebalance would repeat records

    def one(client, write, plan):
        readers = Readers()
        with ThreadPoolExecutor(3) as pool, contextlib.ExitStack() as stack:
            stack.enter_context(checked_fetches(rig.bootstrap, {"t": len(PARTITIONS)}, pause=0.2))
            writer = clients.start(client, rig.bootstrap, str(tmp_path))
            member = clients.start(MEMBERS.get(client, client), rig.bootstrap, str(tmp_path))
            for end in (writer.kill, member.kill, readers.done.set):
                stack.callback(end)
            threads = [pool.submit(readers.consume, member), pool.submit(readers.watch, Requests(rig.bootstrap))]

            def has_committed_all():
                for thread in threads:
                    if thread.done():
                        thread.result()
                ends = {p: rig.offset(p) for p in PARTITIONS}
                return all(not end["err"] and end["off"] == readers.acknowledged[p] for p, end in ends.items())

            write(writer)
            wait_until(has_committed_all, "the first backlog")
            first = [sorted(keys) for keys in readers.keys]
            assert readers.keys == first
            assert sorted(key for keys in first for key in keys) == list(range(BACKLOG))

            for mishap, node in plan:
                print(mishap.__name__, node)
                starts = [len(keys) for keys in readers.keys]
                with mishaps.during_a_send(cluster, mishap, node, lambda: pool.submit(write, writer)) as sending:
                    sending.result()
                    wait_until(has_committed_all, f"the backlog after {mishap.__name__}")

                # A key always has the same partition, so every backlog must look like the first.
                added = [keys[start:] for keys, start in zip(readers.keys, starts, strict=True)]
                print(sum(map(len, added)) - BACKLOG, "duplicates")
                if (client, write) == NOT_IDEMPOTENT:
                    added = [list(dict.fromkeys(keys)) for keys in added]
                assert added == first

            readers.done.set()
            for thread in threads:
                thread.result()

        for partition, keys in enumerate(readers.keys):
            wait_until(lambda p=partition, keys=keys: rig.committed("g", p)["off"] == len(keys), "the last commit")

    return one


@pytest.mark.parametrize("order", ["each", pytest.param("random", marks=pytest.mark.release(builds=["release", "tsan"]))])
@pytest.mark.parametrize("name", WRITERS)
def test_every_record_is_stored_and_read_in_order(cluster, run, name, order):
    client, write, kinds = WRITERS[name]
    if order == "each":
        run(client, write, [(mishap, turn % 3) for turn, mishap in enumerate(kinds)])
        assert cluster.counters().overlaps == 0
    else:
        chance = random.Random(f"{SEED} {name}")
        run(client, write, [(chance.choice(kinds + mishaps.QUICK), chance.randrange(3)) for _ in range(100)])
