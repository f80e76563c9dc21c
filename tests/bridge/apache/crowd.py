"""Many idempotent producers start at once in front of Apache's three nodes, and then a machine dies.

All settings of the three gateways and of Iggy are the defaults. test_crowd.py judges the ledgers and the
progress, and `bench/run --cluster --only crowd` the times.
"""

import contextlib
import dataclasses
import itertools
import math
import sys
import threading
import time

from tests.bridge.apache import nodes
from tests.support.apache import version
from tests.support.application import PROTOCOLS, flow, read_log
from tests.support.deployment import deployment
from tests.support.gateways import SLOTS, group_in
from tests.support.kwire import batch, batches, fetch_body, mktopic, perr
from tests.support.ledger import AT_LEAST_ONCE, REREAD, Ledger, Numbered
from tests.support.limits import many_open_files
from tests.support.seeker import Seeker, coordinator_of, leader_of, reported
from tests.support.verifiable import Verifiable
from tests.support.wait import TimedOut, wait_until

TOPIC, PARTITIONS = "crowd", SLOTS  # each partition is read by a group of another slot
START_SECONDS = 2  # in which all producers start
PAUSE, BYSTANDER_PAUSE, GROUP_PAUSE = 2, 0.1, 0.5  # seconds between two records or commits
PATIENCE = 100  # seconds after which a client counts as standing; Java's producer gives up after 120
LEADER, VICTIM, SURVIVOR = 0, 1, 2  # a node of Iggy, and two gateways


@dataclasses.dataclass
class Times:
    """In seconds; infinite if a client stood."""

    first_writes: float = math.inf  # from the start of the first producer until all have written
    bystander: float = math.inf  # the longest pause meanwhile of a producer that was there before
    writes: float = math.inf  # from the kill until all producers have written again
    commits: float = math.inf  # and until all groups have committed again

    def __str__(self):
        return ", ".join(f"{name.replace('_', ' ')} {value:.1f} s" for name, value in vars(self).items())


def tolerated():
    """With protocol 0.11, a failover can hide the first attempt of a retry."""
    return AT_LEAST_ONCE if version().generation == "0.11" else ()


def record(value):
    writer, number = value.decode().split()
    return Numbered(writer, int(number))


class Crowd:
    """Each client is a thread with its own connections, and adds the time of each success to its list."""

    def __init__(self, gateways, java):
        self.addresses, self.java = gateways.bootstrap.split(","), java
        self.ledger, self.closing = Ledger(*tolerated()), threading.Event()
        self.writes, self.commits = [java.ack_times], [group.commit_times for group in java.groups.values()]

    def _spawn(self, lists, work, name, *arguments):
        times = []
        lists.append(times)

        def run():
            with reported(self.ledger, name), contextlib.ExitStack() as stack:
                work(stack, times, name, *arguments)

        threading.Thread(target=run, daemon=True).start()
        return times

    def _seeker(self, stack, number, find):
        first = number % len(self.addresses)
        addresses = self.addresses[first:] + self.addresses[:first]
        return stack.enter_context(contextlib.closing(Seeker(addresses, find, self.closing)))

    def _produce(self, stack, times, name, number, pause, start=0):
        partition = number % PARTITIONS
        leader = self._seeker(stack, number, leader_of(TOPIC, partition))
        leader.wait(max(0, start - time.monotonic()))
        identity = leader.ask("InitProducerId", 1, {})
        assert identity["err"] == 0, identity

        for sequence in itertools.count():
            value = f"{name} {sequence}".encode()
            data = batch([(None, value)], pid=identity["pid"], epoch=identity["epoch"], seq=sequence)
            topics = [{"name": TOPIC, "parts": [{"p": partition, "rec": data}]}]
            part = perr(leader.ask("Produce", 9, {"acks": -1, "timeout": 30_000, "topics": topics}))
            assert part["err"] == 0, part

            self.ledger.acknowledge(partition, part["base"], record(value))
            times.append(time.monotonic())
            leader.wait(pause)

    def _consume(self, stack, times, group, partition):
        reader = self.ledger.add_reader(group, [partition])
        leader = self._seeker(stack, partition, leader_of(TOPIC, partition))
        coordinator = self._seeker(stack, partition, coordinator_of(group))
        while True:
            end = reader.ends.get(partition, 0)
            part = perr(leader.ask("Fetch", 11, fetch_body(11, [(TOPIC, partition, end)], wait=100)))
            assert part["err"] == 0, part
            for one in (one for found in batches(part["rec"]) for one in found["recs"] if one.off >= end):
                self.ledger.read(group, partition, one.off, record(one.val))

            question = self.ledger.question()
            asked = {"group": group, "topics": [{"name": TOPIC, "parts": [partition]}]}
            part = perr(coordinator.ask("OffsetFetch", 7, asked))
            question.answer_commit("its coordinator", group, partition, part["off"])

            end = reader.ends.get(partition, 0)
            topics = [{"name": TOPIC, "parts": [{"p": partition, "off": end}]}]
            part = perr(coordinator.ask("OffsetCommit", 8, {"group": group, "topics": topics}))
            assert part["err"] == 0, part
            self.ledger.commit(group, partition, end)
            times.append(time.monotonic())
            coordinator.wait(GROUP_PAUSE)

    def verdict(self):
        return self.ledger.verdict() + self.java.verdict() + self.java.undelivered()

    def _all_succeed(self, lists, after):
        """The time at which the last of these clients had its first success after `after`."""
        with contextlib.suppress(TimedOut):
            wait_until(lambda: self.verdict() or all(times and times[-1] > after for times in lists), seconds=PATIENCE, pause=0.2)
        assert not self.verdict(), self.verdict()
        return max(next((at for at in times if at > after), math.inf) for times in lists)

    def arrive(self, producers, result):
        for slot in range(SLOTS):
            self._spawn(self.commits, self._consume, group_in(slot), slot)
        bystander = self._spawn(self.writes, self._produce, "bystander", 0, BYSTANDER_PAUSE)
        assert self._all_succeed(self.writes + self.commits, 0) < math.inf, "the first clients do not work"

        began = time.monotonic() + 2  # for the start of the threads
        for number in range(producers):
            start = began + START_SECONDS * number / producers
            self._spawn(self.writes, self._produce, f"producer-{number}", number, PAUSE, start)
        result.first_writes = self._all_succeed(self.writes, began) - began

        # Work that the gateways do in the background for the new producers can still hold up the bystander.
        later = time.monotonic() + 3 * PAUSE
        if result.first_writes < math.inf and self._all_succeed([bystander], later) < math.inf:
            result.bystander = max(b - a for a, b in itertools.pairwise(bystander) if b > began)

    def lose_a_machine(self, gateways, result):
        gateways[VICTIM].process.kill()
        gateways.server.kill(LEADER)
        gateways.kill(VICTIM)

        killed = time.monotonic()
        after = killed + 1  # earlier answers may have been on their way
        result.writes = self._all_succeed(self.writes, after) - killed
        result.commits = self._all_succeed(self.commits, after) - killed

    def check(self, address):
        """All groups read what is acknowledged by now, and the logs have it."""
        due = {group: set(self.ledger.unread(group)) for group in self.ledger.readers}
        with contextlib.suppress(TimedOut):
            wait_until(lambda: all(keys.isdisjoint(self.ledger.unread(group)) for group, keys in due.items()), seconds=PATIENCE, pause=0.2)
        for group, keys in due.items():
            self.ledger.passed(group, keys)
        flow([self.java], "at the end")
        self.closing.set()

        def records(partition):
            log = read_log(address, TOPIC, partition, self.ledger.ends[partition])
            return [(offset, record(value)) for offset, value in log]

        self.ledger.check_logs(records)
        self.java.check_logs(address)
        assert not self.verdict(), self.verdict()


@many_open_files()
def trial(folder, producers):
    """Returns the Times, and a report. Fails at a fault in a ledger, or if a process ends by itself."""
    result = Times()

    with deployment("apache-cluster", gateways=3, folder=str(folder)) as gateways, contextlib.ExitStack() as stack:
        # A thread that waits for Python's lock wakes up at this interval. With 5 ms, a thousand fill a core.
        stack.callback(sys.setswitchinterval, sys.getswitchinterval())
        sys.setswitchinterval(0.5)

        assert set(nodes.leaders(gateways.server).values()) == {LEADER}
        with gateways.connect(SURVIVOR) as conn:
            assert (mktopic(conn, TOPIC, PARTITIONS, rf=-1), mktopic(conn, "java", 3, rf=-1)) == (0, 0)

        java = Verifiable("java", gateways.bootstrap, folder, 3, 0.2, Ledger(REREAD, *tolerated()))
        stack.enter_context(java)
        for protocol in PROTOCOLS:
            java.join(gateways.group_of(VICTIM, protocol), protocol)
        crowd = Crowd(gateways, java)
        stack.callback(crowd.closing.set)

        crowd.arrive(producers, result)
        if result.first_writes < math.inf:
            crowd.lose_a_machine(gateways, result)
            assert gateways.running() == [node for node in gateways.nodes if node != VICTIM], "a gateway has ended"
        if max(result.writes, result.commits) < math.inf:
            crowd.check(gateways[SURVIVOR].bootstrap)
        return result, f"{TOPIC}: {crowd.ledger}\n{java}"
