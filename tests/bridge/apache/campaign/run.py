"""Three nodes of Apache's server, three gateways and four client libraries, with the strict verdict (README.md)."""

import collections
import contextlib
import dataclasses
import random
import statistics
import time
from collections.abc import Callable, Iterator
from pathlib import Path

from tests.bridge.apache import verdict
from tests.bridge.apache.campaign.disks import Disk
from tests.bridge.apache.campaign.replicas import Replicas
from tests.bridge.routine.observer import Observer
from tests.bridge.routine.timeline import Timeline
from tests.support.application import PATIENCE
from tests.support.authority import Authority, files_of
from tests.support.fetchers import checked_fetches
from tests.support.gateways import Gateways
from tests.support.kwire import mktopic
from tests.support.ledger import REREAD
from tests.support.network import Network, on
from tests.support.recovery import PAUSE_SECONDS, TimedLedger
from tests.support.server import KAFKA_PORT, ROOT_PASSWORD, ROOT_USER, JoinFailed
from tests.support.steady import Steady
from tests.support.wait import TimedOut, wait_until

CLIENTS = ("java", "librdkafka", "franz-go", "kafka-python")  # each is also the name of its topic
PARTITIONS = 3
RECORD_SECONDS = 0.1  # between two records of a client
QUESTION_SECONDS = 0.5  # between two requests of a thread that checks
HOLD_SECONDS = 15  # of a fault that clients must outlast; above the leases and timeouts that it can end
GATEWAYS = (1, 2, 3)
SECURE_PORT = KAFKA_PORT + 1

# It strikes when it is entered, yields whether clients must go on while it lasts, and mends at its end.
type Fault = Callable[[Run], contextlib.AbstractContextManager[bool]]


@dataclasses.dataclass(frozen=True)
class Setup:
    shards: int | None = None  # of each node; None: as Apache chooses
    protocol: str = "classic"  # of the groups; kafka-python has no other
    is_secure: bool = False  # clients use SASL_SSL, and the gateways TLS to Iggy
    has_disks: bool = False  # for power failures


class Run:
    def __init__(self, gateways: Gateways, disks: list[Disk], timeline: Timeline, seed: int) -> None:
        self.gateways, self.iggy, self.network, self.disks = gateways, gateways.server, gateways.network, disks
        self.timeline, self.note, self.chance = timeline, timeline.note, random.Random(seed)
        self.applications = self.network.host("applications")  # the checks have another host, which no cut touches
        self.replicas = Replicas(self.iggy, [verdict.CLUSTER_LOG[0][:2], *(("kafka", name) for name in CLIENTS)])
        self.clients: list[Steady] = []
        self.ended: set[int] = set()  # the gateways that a fault has ended

        self.began, self.counts = time.monotonic(), collections.Counter[str]()
        self.pauses: dict[str, list[tuple[float, float]]] = collections.defaultdict(list)  # of writes and of groups

    # ---- waiting, with checks ----

    def check(self) -> None:
        for node in set(GATEWAYS) - self.ended:
            gateway = self.gateways[node]
            assert gateway.process.poll() is None, f"gateway {node} has ended: {gateway.log()[-3000:]}"
        for node in self.iggy.running():
            assert self.iggy.processes[node].poll() is None, f"node {node} has ended: {self.iggy.log(node)[-3000:]}"

        faults = [line for one in self.clients for line in one.verdict()]
        faults += [f"{one.topic}: {line}" for one in self.clients for line in one.undelivered()]
        assert not faults, faults

    def outages(self) -> int:
        return sum(len(one.lines("partitions are offline")) for one in self.gateways.brokers)

    def until(self, condition: Callable[[], object], what: Callable[[], str]) -> None:
        wait_until(lambda: self.check() or condition(), what, PATIENCE, pause=0.2)

    def wait(self, seconds: float) -> None:
        """The length of a fault."""
        end = time.monotonic() + seconds
        self.until(lambda: time.monotonic() > end, lambda: "the end of a fault")

    def standing(self, since: float = 0) -> list[tuple[str, str, int]]:
        """The partitions that pause now, or lack a write, a read or a commit since then."""
        since = max(since, time.monotonic() - PAUSE_SECONDS + 1)
        return [("kafka", one.topic, number) for one in self.clients for number in one.ledger.standing(since)]

    def flow(self, title: str, since: float) -> None:
        """Waits until no partition pauses, and notes the longest pauses since then."""
        self.until(lambda: not self.standing(since + PAUSE_SECONDS), lambda: f"{title}: {self.standing()} stand")

        writes = {one.topic: one.ledger.longest_pause("write", since) for one in self.clients}
        groups = {one.topic: one.ledger.longest_pause("commit", since) for one in self.clients}
        self.pauses[title].append((max(writes.values()), max(groups.values())))
        each = ", ".join(f"{name} {writes[name]:.1f}/{groups[name]:.1f}" for name in writes)
        self.note(f"  {title}: writes {max(writes.values()):.1f} s, groups {max(groups.values()):.1f} s ({each})")

    def recover(self) -> None:
        """Afterwards no fault is left, so the next one is the only one."""
        since, sent = time.monotonic(), {one: len(one.send_times) for one in self.clients}
        self.until(lambda: self.replicas.are_in_sync(since), lambda: f"replicas in sync: {self.replicas.report}")
        self.gateways.settle(PATIENCE)
        self.until(lambda: all(one.ledger.count() >= count for one, count in sent.items()), lambda: "the backlogs")
        self.until(lambda: not self.standing(since), lambda: f"{self.standing()} stand")

    # ---- steps ----

    def start_clients(self, stack: contextlib.ExitStack, setup: Setup, authority: Authority | None) -> None:
        for number, name in enumerate(CLIENTS):
            bootstrap, variables = self.gateways.bootstrap, {"IDEMPOTENT": "1"}
            if authority and name != "kafka-python":  # README.md
                bootstrap = ",".join(f"{one.ip}:{SECURE_PORT}" for one in self.gateways.brokers)
                variables |= {"PLAIN_USER": ROOT_USER, "PLAIN_PASSWORD": ROOT_PASSWORD, "SSL_CERT_FILE": authority.ca}

            with self.gateways.connect(1) as conn:
                assert mktopic(conn, name, PARTITIONS, rf=-1) == 0

            load = PARTITIONS, RECORD_SECONDS, TimedLedger(PARTITIONS, REREAD)
            with on(self.applications):
                client = stack.enter_context(Steady(name, bootstrap, self.timeline.folder, *load, variables=variables))
            self.clients.append(client)

            group = self.gateways.group_of(GATEWAYS[number % len(GATEWAYS)], name)
            client.join(group, "classic" if name == "kafka-python" else setup.protocol)

    def strike(self, fault: Fault) -> None:
        name = fault.__name__
        self.wait(self.chance.uniform(0, 2))  # so that it meets the timers of all programs in any phase
        self.timeline.begin(name, self.clients)
        self.counts[name] += 1

        since, outages = time.monotonic(), self.outages()
        with fault(self) as must_flow:
            if must_flow:
                self.wait(since + HOLD_SECONDS - time.monotonic())
                self.flow(name, since)
            self.note("  mending")
            since = time.monotonic()

        self.flow(f"{name}, from its end", since)
        self.recover()
        if self.outages() > outages:
            self.note("  a gateway has shown offline partitions")

    def check_logs(self) -> None:
        """First as the gateways serve them, and then as Iggy does."""
        for client in self.clients:
            client.closing.set()  # its producer, so that the log has an end
        for client in self.clients:
            client.check_logs(self.gateways[1].bootstrap)
        self.check()

        for node in GATEWAYS:
            self.gateways.stop(node)
        verdict.check_records(self.iggy, self.clients)

    def heal(self) -> None:
        self.network.heal()
        for node in sorted(self.iggy.away):
            (self.iggy.resume if self.iggy.processes[node].poll() is None else self.iggy.start)(node)

    def judge(self, stall: Exception) -> None:
        """Raises Inconclusive if Iggy's SDK cannot write either, and nothing is lost."""
        self.note(f"stalled: {stall}; {self.replicas.report}")
        verdict.judge(stall, self.gateways, self.clients, self.standing(), heal=self.heal)

    def report(self) -> None:
        print("the longest pause of any client and partition, in seconds: median (highest)")
        for title, pauses in sorted(self.pauses.items()):
            writes, groups = (f"{statistics.median(one):.1f} ({max(one):.1f})" for one in zip(*pauses, strict=True))
            print(f"  {title}, {len(pauses)} times: writes {writes}, groups {groups}")
        print(*self.clients, dict(self.counts), f"logins of the checks at Iggy: {self.replicas.logins}", sep="\n")

        minutes, records = (time.monotonic() - self.began) / 60, sum(one.ledger.count() for one in self.clients)
        self.note(f"{self.counts.total()} faults, {minutes:.1f} minutes, {records} acknowledged records")


class SecureGateways(Gateways):
    """Each has a second listener, for SASL_SSL. The checks use the first."""

    def __init__(self, *arguments: object, iggy_tls: Authority, **settings: object) -> None:
        super().__init__(*arguments, iggy_tls=iggy_tls, **settings)
        self.authority = iggy_tls

    def add(self, node: int, **settings: object) -> object:
        ip = self._host(f"gateway-{node}").ip
        listeners = f"PLAINTEXT://{ip}:{KAFKA_PORT},SASL_SSL://{ip}:{SECURE_PORT}"
        return super().add(node, LISTENERS=listeners, **files_of(self.authority.issue(f"IP:{ip}")), **settings)


@contextlib.contextmanager
def running(folder: Path, seed: int, setup: Setup) -> Iterator[Run]:
    """All clients work at the start of the block, and its end gives the verdict."""
    timeline = Timeline(folder)
    timeline.note(f"--seed={seed}; {setup}; logs and data: {folder}")
    authority = Authority(folder, "root") if setup.is_secure else None

    with Network() as network, contextlib.ExitStack() as servers:
        settings = {"network": network, "iggy_tls": authority, "server_settings": {"shards": setup.shards}}
        make = SecureGateways if authority else Gateways
        gateways = make("apache-cluster", folder=str(folder), AUTO_CREATE_TOPICS=None, **settings)
        gateways.server.niceness = -10  # beside a JVM that starts, a leader misses its heartbeats

        paths = [gateways.server.folder / f"data-{node}" for node in gateways.server.nodes if setup.has_disks]
        disks = [servers.enter_context(contextlib.closing(Disk(path))) for path in paths]
        run = Run(servers.enter_context(gateways), disks, timeline, seed)

        run.start_clients(servers, setup, authority)
        servers.enter_context(run.replicas)
        servers.callback(timeline.explain, run.clients)
        servers.callback(run.report)
        try:
            with (
                Observer(gateways, run.clients, run.note, QUESTION_SECONDS) as observer,
                checked_fetches(gateways.bootstrap, dict.fromkeys(CLIENTS, PARTITIONS), QUESTION_SECONDS),
            ):
                run.recover()
                run.began = time.monotonic()
                yield run
        except (TimedOut, JoinFailed) as stall:
            run.judge(stall)

        assert observer.counts["ends"] and observer.counts["commits"], observer.counts
        run.check_logs()
