"""bench/run --cuts: how long clients pause when packets vanish behind three gateways.

Needs root, and IGGY_SERVER=/path/to/iggy-server. IGGY_KAFKA_BIN names another build of the gateway.

Each run starts Apache's server and three gateways with CLUSTER=on, each in a network namespace. Java 3.9, Java 4.4
and librdkafka keep their default timeouts. Each writes 7 records a second to 9 partitions, reads them in a classic
group, and commits after each poll. "The gateway" coordinates all three groups, and leads partitions of each client.

The cut drops packets silently. It lasts until all clients work again, at least 15 and at most 90 seconds. "A to B"
drops only that direction. A time runs from the cut until the last pause of any partition has ended. A pause is more
than 3 s without an event, so 0 means that there was none. "inf" means that the client stood until the cut ended.
The goal is for the slowest client of a run, in 9 runs of 10.

Then the cut heals. All gateways must serve again and all clients go on, without a restart, and no record may be
lost or skipped. Otherwise the run fails, or is inconclusive if Iggy's SDK cannot write either. Its times still count.

--repeats N   the runs of each cut; use 10
--only TEXT   the cuts with this text in their name or title; commas separate several texts
--jobs N      so many runs go side by side; at most two for each idle core. Clients have a lower priority than servers

The logs of slow, failed and inconclusive runs are kept, and their folder is printed.
"""

import argparse
import contextlib
import math
import os
import random
import shutil
import statistics
import tempfile
import threading
import time
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass, field
from pathlib import Path

from compare.method import Limit

from tests.bridge.apache import nodes, verdict
from tests.support import apache, kwire
from tests.support.gateways import Gateways
from tests.support.harness.inconclusive import Inconclusive
from tests.support.ledger import AT_LEAST_ONCE, GAP, MOVED, REREAD, RESET
from tests.support.network import Host, Network
from tests.support.recovery import PAUSE_SECONDS, STEPS, TimedLedger
from tests.support.steady import IDEMPOTENT, Steady
from tests.support.wait import TimedOut, wait_until

from .rows import NothingToMeasure, chosen

CLIENTS = {"java-3.9": "Java 3.9", "java": "Java 4.4", "librdkafka": "librdkafka"}
PARTITIONS, RECORD_SECONDS = 9, 0.15
GOAL = Limit(15, share=0.9)
SECONDS_MAX = 90
ELECTION_SECONDS = 8

starting = threading.Lock()  # the start of the JVMs takes the CPU time that other runs need
interrupted = threading.Event()


@dataclass(frozen=True)
class Cut:
    name: str
    title: str
    senders: str  # keys of Run.hosts()
    receivers: str
    is_one_way: bool = False
    kind: str = "apache-cluster"
    has_goal: bool = True


CUTS = [
    Cut("leader-peers", "Iggy's leader loses its peers", "leader", "nodes"),
    Cut("leader-all", "Iggy's leader loses all hosts", "leader", "all"),
    Cut("gateway-nodes", "the gateway loses all nodes", "gateway", "nodes"),
    Cut("gateway-leader", "the gateway loses Iggy's leader", "gateway", "leader"),
    Cut("gateway-primary", "the gateway loses the topics' primary, not the cluster log's", "gateway", "primary"),
    Cut("gateway-single", "the gateway loses a single server", "gateway", "nodes", kind="apache"),
    Cut("leader-to-peers", "one way: Iggy's leader to its peers", "leader", "nodes", is_one_way=True),
    Cut("peers-to-leader", "one way: the peers to Iggy's leader", "nodes", "leader", is_one_way=True),
    Cut("gateway-to-nodes", "one way: the gateway to all nodes", "gateway", "nodes", is_one_way=True),
    Cut("nodes-to-gateway", "one way: all nodes to the gateway", "nodes", "gateway", is_one_way=True),
    Cut("gateway-all", "the gateway's machine vanishes", "gateway", "all", has_goal=False),
]


@dataclass
class Result:
    cut: Cut
    seconds: dict[str, list[float]] = field(default_factory=dict)  # of STEPS, by client; empty before the cut
    healed: float = math.inf  # the seconds from the healing to the end of the last pause
    error: Exception | None = None

    @property
    def slowest(self) -> float:
        return max(map(max, self.seconds.values()), default=math.inf)

    def __str__(self) -> str:
        parts = [f"{CLIENTS[name]} {'/'.join(f'{one:.1f}' for one in steps)}" for name, steps in self.seconds.items()]
        parts.append(repr(self.error)[:500] if self.error else f"after healing {self.healed:.1f}")
        return f"{self.cut.name}: {'; '.join(parts)}"


# ---- one run ----


def lower_priority(pid: int) -> None:
    """A JVM that starts must not starve the nodes of another run into an election. New threads inherit this."""
    for thread in os.listdir(f"/proc/{pid}/task"):
        with contextlib.suppress(ProcessLookupError):
            os.setpriority(os.PRIO_PROCESS, int(thread), os.getpriority(os.PRIO_PROCESS, 0) + 5)


def tolerated(client: str) -> tuple[str, ...]:
    """The faults of a ledger that the protocol, or a producer without idempotence, cannot prevent."""
    if apache.version().generation == "0.11":
        return *AT_LEAST_ONCE, GAP, MOVED, REREAD, RESET
    return (REREAD,) if client.startswith(IDEMPOTENT) else (REREAD, *AT_LEAST_ONCE)


class Run:
    def __init__(self, network: Network, gateways: Gateways) -> None:
        self.network, self.gateways = network, gateways
        self.clients: list[Steady] = []

    def note(self, text: str) -> None:
        with Path(self.gateways.folder, "times").open("a") as file:
            print(f"{time.strftime('%T')}.{int(time.time() % 1 * 10)} {text}", file=file)

    def create(self, topic: str, partitions: int) -> set[int]:
        """The gateways that lead its partitions."""
        with self.gateways.connect(1) as conn:
            assert kwire.mktopic(conn, topic, partitions, rf=-1) == 0, f"{topic} was not created"
            answer = conn.rq("Metadata", 9, {"topics": [{"name": topic}]})
        return {part["leader"] for part in answer["topics"][0]["parts"]}

    def move_cluster_log(self) -> None:
        """Existing partitions elect another primary, and those of later topics still begin at node 0."""
        server = self.gateways.server
        for node in self.gateways.nodes:
            self.gateways.stop(node)

        server.stop(0)
        time.sleep(ELECTION_SECONDS)
        server.start(0)
        time.sleep(ELECTION_SECONDS / 2)

        for node in self.gateways.nodes:
            self.gateways.restart(node)
        self.gateways.settle()

        self.create("probe", 1)
        stream, topic, partition = verdict.CLUSTER_LOG[0]
        primaries = wait_until(lambda: nodes.primaries(server, "probe", 0), "a primary", pause=1)
        assert primaries == [0] != nodes.primaries(server, topic, partition, stream), "the primaries do not differ"

    def start_clients(self, stack: contextlib.ExitStack) -> int:
        """Returns the gateway that all of them depend on."""
        gateways = self.gateways
        leaders = set.intersection(*(self.create(name, PARTITIONS) for name in CLIENTS))
        assert leaders, "no gateway leads a partition of each topic"
        node = random.choice(sorted(leaders))

        with starting:
            for name in CLIENTS:
                ledger = TimedLedger(PARTITIONS, *tolerated(name))
                client = Steady(name, gateways.bootstrap, gateways.folder, PARTITIONS, RECORD_SECONDS, ledger)
                self.clients.append(stack.enter_context(client))
                lower_priority(client.process.pid)
                client.join(gateways.group_of(node, name), "classic")
            self.until("the first writes", lambda: all(client.ack_times for client in self.clients))

        self.flow(0)
        time.sleep(1 + random.random())  # the cut meets the timers of all programs in any phase
        return node

    def hosts(self, node: int) -> dict[str, list[Host]]:
        iggy = self.gateways.iggy_hosts
        leaders = set(nodes.leaders(self.gateways.server).values()) if len(iggy) > 1 else {0}
        assert len(leaders) == 1 and None not in leaders, f"Iggy elects before the cut: {leaders}"

        return {
            "gateway": [self.gateways[node].host],
            "leader": [iggy[leaders.pop()]],
            "primary": iggy[:1],
            "nodes": iggy,
            "all": list(self.network.hosts.values()),
        }

    def until(self, what: str, condition: Callable[[], object]) -> None:
        wait_until(lambda: interrupted.is_set() or condition(), what, SECONDS_MAX, pause=0.2)
        if interrupted.is_set():
            raise KeyboardInterrupt

    def standing(self, since: float) -> list[tuple[str, str, int]]:
        return [("kafka", client.topic, number) for client in self.clients for number in client.ledger.standing(since)]

    def flow(self, seconds: float) -> None:
        """Waits so long, and then until no partition pauses."""
        since = time.monotonic() + seconds
        self.until("all clients go on", lambda: not self.standing(max(since, time.monotonic() - PAUSE_SECONDS + 1)))

    def seconds(self, since: float) -> dict[str, list[float]]:
        return {client.topic: [client.ledger.seconds(step, since) for step in STEPS] for client in self.clients}

    def cut(self, cut: Cut, node: int) -> dict[str, list[float]]:
        hosts = self.hosts(node)
        sides = hosts[cut.senders], hosts[cut.receivers]
        self.note(f"{cut.name}: {sides}; coordinator {node}; Iggy {self.gateways.iggy_addresses}")

        began = time.monotonic()
        (self.network.drop if cut.is_one_way else self.network.cut)(*sides)
        with contextlib.suppress(TimedOut):
            self.flow(GOAL.value)

        assert any(map(self.network.dropped, sides[1])), "the cut has dropped no packet"
        return self.seconds(began)

    def heal(self) -> float:
        self.note("healing")
        began = time.monotonic()
        self.network.heal()

        try:
            self.gateways.settle(SECONDS_MAX)
            self.flow(PAUSE_SECONDS)
        except TimedOut as stall:
            verdict.judge(stall, self.gateways, self.clients, self.standing(time.monotonic() - GOAL.value))
        return max(map(max, self.seconds(began).values()))

    def check(self) -> None:
        assert self.gateways.running() == list(self.gateways.nodes), "a gateway has ended"
        for node in self.gateways.nodes:
            self.gateways.kill(node)

        verdict.check_records(self.gateways.server, self.clients)


def measure(result: Result, folder: Path) -> None:
    with (
        Network() as network,
        Gateways(result.cut.kind, folder=str(folder), network=network) as gateways,
        contextlib.ExitStack() as stack,
    ):
        one = Run(network, gateways)
        if result.cut.receivers == "primary":
            one.move_cluster_log()

        result.seconds = one.cut(result.cut, one.start_clients(stack))
        result.healed = one.heal()
        one.check()


def trial(cut: Cut) -> Result:
    result, folder = Result(cut), Path(tempfile.mkdtemp(prefix=f"cut-{cut.name}-"))
    try:
        measure(result, folder)
    except (AssertionError, Inconclusive, OSError, RuntimeError) as error:
        result.error = error
    finally:
        for data in folder.glob("server/data-*"):
            shutil.rmtree(data)

    is_kept = result.error or not GOAL.allows(max(result.slowest, result.healed))
    if not is_kept:
        shutil.rmtree(folder)

    print(f"  {result}; load {os.getloadavg()[0]:.1f}{f'; logs: {folder}' if is_kept else ''}", flush=True)
    return result


# ---- the table ----


def cell(values: list[float]) -> str:
    return f"{statistics.median(values):.1f} ({max(values):.1f})" if values else "-"


def row(cut: Cut, results: list[Result]) -> list[str]:
    clients = [cell([max(one.seconds[name]) for one in results if one.seconds]) for name in CLIENTS]
    slowest = [one.slowest for one in results]
    goal = f"{sum(map(GOAL.allows, slowest))} of {len(results)}: {GOAL.verdict(slowest) if cut.has_goal else 'no goal'}"

    healed = [one.healed for one in results if not one.error]
    inconclusive = sum(isinstance(one.error, Inconclusive) for one in results)
    recovered = f"{len(healed)} of {len(results)}" + (f", {inconclusive} inconclusive" if inconclusive else "")
    return [cut.title, *clients, goal, recovered, cell(healed)]


def show_table(cuts: list[Cut], results: list[Result]) -> None:
    head = ["cut", *CLIENTS.values(), f"all within {GOAL.value:g} s", "recovered after healing", "seconds after healing"]
    rows = [row(cut, [one for one in results if one.cut == cut]) for cut in cuts]

    print("\nSeconds until a client writes, reads and commits on all partitions: median (highest)\n")
    for cells in head, ["---"] * len(head), *rows:
        print(f"| {' | '.join(cells)} |", flush=True)


def run(options: argparse.Namespace) -> None:
    found = [chosen(CUTS, text, lambda cut: f"{cut.name} ({cut.title})") for text in options.only.split(",")]
    cuts = [cut for cut in CUTS if any(cut in some for some in found)]
    if os.geteuid() != 0 or not os.environ.get("IGGY_SERVER"):
        raise NothingToMeasure("--cuts needs root and IGGY_SERVER")

    print(f"seconds until {'/'.join(STEPS)}, of each run", flush=True)
    with ThreadPoolExecutor(options.jobs) as pool:
        try:
            results = list(pool.map(trial, cuts * options.repeats))
        finally:
            interrupted.set()

    show_table(cuts, results)
    if count := sum(one.error is not None for one in results):
        raise RuntimeError(f"{count} runs have failed or were inconclusive")
