"""A rolling upgrade from the last release under load, and the way back: old and new gateways run side by side.

Kafka's VerifiableProducer and VerifiableConsumer, and librdkafka, work all the time. After each step, every
gateway takes many commits and changes of settings, and all gateways must show them.

The new gateways also get work until they have deleted the oldest segments of the topics of offsets and settings.
"""

import contextlib
import itertools
import threading
import time
from concurrent.futures import ThreadPoolExecutor

import pytest

from tests.support import releases, wire
from tests.support.application import PATIENCE, PROTOCOLS, flow
from tests.support.asks import TOPIC_RESOURCE, cluster_id, setting
from tests.support.deployment import deployment
from tests.support.kwire import mktopic, pparts
from tests.support.ledger import AT_LEAST_ONCE, REREAD, Ledger
from tests.support.seeker import Seeker, coordinator_of
from tests.support.server import ready
from tests.support.steady import Steady
from tests.support.verifiable import Verifiable
from tests.support.wait import wait_until

pytestmark = pytest.mark.spread

COMMITS = 40  # for each gateway, after each step
CHANGES = 40  # for each gateway, after each step
KINDS = [
    *(pytest.param(kind, marks=pytest.mark.release("upgrades")) for kind in ("0.11", "cluster")),
    pytest.param("apache-cluster", marks=[pytest.mark.apache, pytest.mark.alone]),
]

MARKS, MARK_PARTITIONS = "marks", 100
SETTING, FIRST_VALUE = "max.message.bytes", 100_000  # only the settings log has it
BALLAST = {"name": "follower.replication.throttled.replicas", "op": 0, "value": ",".join(["0:1"] * 1000)}
LONG = "-" * 250  # with protocol 0.12, only a group with a long name is kept in __kafka_offsets
OFFSETS, SETTINGS = ("kafka", "__kafka_offsets"), ("kafka.meta", "topic_settings")
FILLERS = 30  # groups; with CLUSTER=on, each reaches __kafka_offsets once a second
FIRST = 3  # a kind of poll
PARTITIONS = 6


class Books:
    """Commits and settings that rise. Each round writes to names of its own once, and to shared names again and
    again, so a shortened log must keep old entries and replace newer ones."""

    def __init__(self, gateways):
        self.gateways = gateways
        self.ledger, self.settings = Ledger(), {}  # the acknowledged value, by topic
        self.numbers, self.rounds = itertools.count(FIRST_VALUE), itertools.count()
        self.expired = threading.Event()
        with gateways.connect(1) as conn:
            assert mktopic(conn, MARKS, MARK_PARTITIONS) == 0
            self.cluster_id = cluster_id(conn)

    def _coordinator(self, node, group):
        """Without CLUSTER, each gateway names itself."""
        return contextlib.closing(Seeker([self.gateways[node].bootstrap], coordinator_of(group), self.expired))

    def _commit(self, node, group, count, partitions=10):
        if group not in self.ledger.readers:
            self.ledger.add_reader(group)
        with self._coordinator(node, group) as coordinator:
            for offset in itertools.islice(self.numbers, count):
                topics = [{"name": MARKS, "parts": [{"p": p, "off": offset} for p in range(partitions)]}]
                answer = coordinator.ask("OffsetCommit", 8, {"group": group, "topics": topics})
                for (_, partition), part in pparts(answer).items():
                    assert part["err"] == 0, f"gateway {node}, group {group}: {part}"
                    self.ledger.commit(group, partition, offset)

    def _change(self, node, topic, count):
        with self.gateways.connect(node) as conn:
            assert topic in self.settings or mktopic(conn, topic) == 0
            for value in map(str, itertools.islice(self.numbers, count)):
                configs = [{"name": SETTING, "op": 0, "value": value}, BALLAST]
                change = {"type": TOPIC_RESOURCE, "name": topic, "configs": configs}
                (answer,) = conn.rq("IncrementalAlterConfigs", 1, {"res": [change]})["res"]
                assert answer["err"] == 0, f"gateway {node}: {answer}"
                self.settings[topic] = value

    def _write(self, node, number, name):
        for suffix in "", LONG:
            self._commit(node, f"once-{number}-{node}{suffix}", 1)
            self._commit(node, name + suffix, COMMITS // 2)
        self._change(node, f"once-{number}-{node}", 1)
        self._change(node, name, CHANGES)

    def _check(self, node):
        question = self.ledger.question()
        for group, commits in question.commits.items():
            with self._coordinator(node, group) as coordinator:
                found = pparts(coordinator.ask("OffsetFetch", 7, {"group": group, "topics": None}))
            for partition in commits:
                offset = found.get((MARKS, partition), {"off": -1})["off"]
                question.answer_commit(f"gateway {node}", group, partition, offset)
        assert not self.ledger.verdict()

        with self.gateways.connect(node) as conn:
            assert {topic: setting(conn, topic, SETTING) for topic in self.settings} == self.settings, f"gateway {node}"
            assert cluster_id(conn) == self.cluster_id

    def _on_all(self, work):
        timer = threading.Timer(4 * PATIENCE, self.expired.set)
        timer.start()
        with contextlib.ExitStack() as stack, ThreadPoolExecutor() as pool:
            stack.callback(timer.cancel)
            list(pool.map(work, self.gateways.nodes))

    def _first_offset(self, table):
        with wire.Client(self.gateways.server.iggy_address, PATIENCE) as iggy:
            return iggy.poll(*table, 0, kind=FIRST, count=1)[-1][0]["offset"]

    def fill(self, table):
        """Writes through gateway 1 until the start of the topic moves."""
        first, deadline = self._first_offset(table), time.monotonic() + 2 * PATIENCE
        while self._first_offset(table) <= first:
            assert time.monotonic() < deadline, f"no segment of {table} is deleted"
            if table == SETTINGS:
                self._change(1, "filler", CHANGES)
            for number in range(FILLERS) if table == OFFSETS else ():
                self._commit(1, f"filler-{number}{LONG}", 1, MARK_PARTITIONS)
        print(time.strftime("%T"), table, "begins at", self._first_offset(table), flush=True)

    def round(self):
        """The shared names move on to the next gateway in each round."""
        number = next(self.rounds)
        self._on_all(self._check)
        self._on_all(lambda node: self._write(node, number, f"shared-{(node + number) % len(self.gateways.nodes)}"))
        self._on_all(self._check)


def start_clients(stack, gateways, name, bootstrap, tolerated):
    with gateways.connect(1) as conn:
        assert not any(mktopic(conn, f"{kind}-{name}", PARTITIONS) for kind in ("verifiable", "librdkafka"))

    place = bootstrap, gateways.folder, PARTITIONS, 0.1
    clients = [
        stack.enter_context(Verifiable(f"verifiable-{name}", *place, Ledger(REREAD, *tolerated))),
        stack.enter_context(Steady("librdkafka", *place, Ledger(REREAD, *AT_LEAST_ONCE), f"librdkafka-{name}")),
    ]
    for client, protocol in itertools.product(clients, PROTOCOLS):
        client.join(f"{client.topic}-{protocol}", protocol)
    return clients


@pytest.mark.parametrize("cluster", ["on", "off"])
@pytest.mark.parametrize("kind", KINDS)
def test_a_rolling_upgrade_and_the_way_back_lose_no_record_commit_or_setting(kind, cluster, tmp_path):
    old, is_cluster = releases.last_program(), cluster == "on"
    gateways = deployment(kind, tmp_path, gateways=0, program=old, CLUSTER=cluster, GROUP_INITIAL_REBALANCE_DELAY_MS=0)

    def settle():
        for one in gateways.nodes.values():
            assert one.process.poll() is None, f"a gateway has ended: {one.log()[-2000:]}"
            wait_until(lambda one=one: ready(one.http_address)[0] == 200)
        if is_cluster:
            gateways.settle()

    with gateways, contextlib.ExitStack() as stack:
        for node in (1, 2, 3) if is_cluster else (1, 2):
            gateways.add(node)
            if not is_cluster:
                gateways[node].settings["INSTANCE_ID"] = str(node)
            gateways[node].start()
        settle()

        # Without CLUSTER, the clients of a group must all use one gateway.
        entrances = {node: one.bootstrap for node, one in gateways.nodes.items()}
        if is_cluster:
            entrances = {"all": gateways.bootstrap}
        tolerated = () if kind == "cluster" else AT_LEAST_ONCE
        clients = [one for entry in entrances.items() for one in start_clients(stack, gateways, *entry, tolerated)]
        stack.callback(print, *clients, sep="\n")
        books = Books(gateways)

        def work(when):
            print(time.strftime("%T"), when, flush=True)
            settle()
            flow(clients, when)
            books.round()
            flow(clients, when)

        work("before the upgrade")
        for (program, step), node in itertools.product([(None, "upgrade"), (old, "way back")], gateways.nodes):
            gateways.stop(node)
            gateways[node].program = program
            gateways.restart(node)
            work(f"after the {step} of gateway {node}")

            if program is None and node in (1, len(gateways.nodes)):
                for table in SETTINGS, OFFSETS:
                    books.fill(table)
                work("after the deletion of segments")

        settle()
        for client in clients:
            client.check_logs(gateways[1].bootstrap)
            assert not client.verdict()
