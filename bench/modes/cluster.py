"""bench/run --cluster: three gateways with CLUSTER=on.

Each row starts them in front of the stand-in for Iggy 0.10. With IGGY_SERVER=/path/to/iggy-server it starts three
nodes of Apache's server instead. About 3 minutes, and 6 with the crowd. "idle" and "load" run once.

idle      The CPU time of the busiest gateway in 10 seconds without clients.
commit    One client takes turns: 50 appends of 100 bytes at the primary of a durable Iggy topic, and 50 commits at
          the coordinator. Each waits for its answer, and a turn counts with its median. "After a pause" has 3 of
          each, 150 ms apart, so that the commit must look up its topic. There are 4 rounds for each repeat.
takeover  Java, librdkafka and franz-go with default timeouts each write 20 records a second to 6 partitions, and
          commit them in a group of each protocol. The gateway that coordinates all six groups is ended. A row has
          the group's longest time between two commits, and its rebalances, until 6 seconds after all groups
          commit again. There must be no rebalance.
load      10,000 groups each get a member and 10 offsets. Two gateways are killed. The time runs from the third
          one's first answer other than NOT_COORDINATOR until it serves all slots. Then all offsets are compared.
          Memory is the highest resident size of any gateway.
crowd     Only with IGGY_SERVER, and with default settings. 1,000 idempotent producers start within 2 s, and each
          writes a record every 2 s. A bystander writes every 0.1 s, 16 groups read and commit, and Kafka's
          VerifiableProducer and VerifiableConsumer run too. Then Iggy's leader and a gateway are killed together.
          A lost or skipped record fails the run. The goals of the kill are for 9 runs of 10, so use
          --only crowd --repeats 10.
"""

import argparse
import contextlib
import itertools
import os
import statistics
import tempfile
import time
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from functools import partial
from typing import Any

from compare.method import Limit, ratios, take_turns
from compare.processes import cpu_seconds, peak_memory_mb, wait_until

from tests.bridge.apache import crowd as crowds
from tests.bridge.apache import nodes
from tests.support import kwire, wire
from tests.support.application import PROTOCOLS, Group
from tests.support.gateways import PROBES, Gateways, group_in, slot_of
from tests.support.ledger import Ledger
from tests.support.steady import LIBRARIES, Steady

from .rows import chosen, show

KIND = "apache-cluster" if os.environ.get("IGGY_SERVER") else "cluster"
IDLE_SECONDS = 10
WATCH_SECONDS = 6  # after a takeover: each member sends a heartbeat, which would start a rebalance
GROUPS, TOPICS, PARTITIONS = 10_000, 10, 10
PRODUCERS = 1000
NOT_COORDINATOR = 16

Message = dict[str, Any]


def until(what: str, condition: Callable[[], object]) -> float:
    """The time at which the condition holds."""
    wait_until(what, condition, seconds=90, pause=0.01)
    return time.monotonic()


def create(gateways: Gateways, topic: str, partitions: int) -> None:
    with gateways.connect(1) as conn:
        assert kwire.mktopic(conn, topic, partitions, rf=-1) == 0, f"{topic} was not created"


# ---- idle ----


def idle(_repeats: int) -> None:
    with Gateways(KIND) as gateways:
        before = {gateways[node].pid: cpu_seconds(gateways[node].pid) for node in gateways.running()}
        time.sleep(IDLE_SECONDS)
        most = max(cpu_seconds(pid) - seconds for pid, seconds in before.items())
    show("idle: share of a core", [100 * most / IDLE_SECONDS], "%", goal=Limit(2))


# ---- commit ----


def appender(gateways: Gateways) -> Callable[[], object]:
    """Appends to the topic "t" at its primary, without a gateway."""
    primary = gateways.cluster.primary("t", 0) if gateways.cluster else nodes.primaries(gateways.server, "t", 0)[0]
    addresses = (gateways.cluster or gateways.server).addresses
    with wire.Client(addresses[0]) as login:
        session = wire.Session(addresses[primary], like=login)
    body, context = wire.Topic(session).send_body(0, bytes(100)), session.context("kafka", "t", 0)
    return lambda: session.call(wire.SEND, body, context=context)


def median_ms(count: int, pause_seconds: float, action: Callable[[], object]) -> float:
    times = []
    for _ in range(count):
        time.sleep(pause_seconds)
        start = time.perf_counter()
        action()
        times.append(time.perf_counter() - start)
    return 1000 * statistics.median(times)


def commit(repeats: int) -> None:
    with Gateways(KIND, TOPIC_DURABILITY="persisted") as gateways, gateways.connect(1) as conn:
        create(gateways, "t", 1)
        append, group, offsets = appender(gateways), gateways.group_of(1), itertools.count()

        def commit_next() -> None:
            topics = [{"name": "t", "parts": [{"p": 0, "off": next(offsets)}]}]
            answer = kwire.perr(conn.rq("OffsetCommit", 8, {"group": group, "topics": topics}))
            assert answer["err"] == 0, answer

        for title, count, pause in (("in a row", 50, 0.0), ("after a pause", 3, 0.15)):
            turn = partial(median_ms, count, pause)
            appends, commits = take_turns((append, commit_next), turn, range(4 * repeats)).values()
            times = f"commit {statistics.median(commits):.2f} ms, append {statistics.median(appends):.2f} ms"
            show(f"commit {title}", ratios(commits, appends), "of a durable append", times, goal=Limit(2))


# ---- takeover ----


def wait_for_commits(groups: list[Group]) -> None:
    after = time.monotonic() + 0.2  # the report of an earlier commit may be on its way
    until("commits", lambda: all(group.commit_times and group.commit_times[-1] > after for group in groups))


def interrupt(gateways: Gateways, groups: list[Group], end: Callable[[int], None]) -> list[tuple[float, int]]:
    """Ends the coordinator. For each group: its longest time without a commit, and its rebalances."""
    coordinator = gateways.owner(groups[0].name)
    wait_for_commits(groups)
    before = [(group, len(group.commit_times) - 1, group.assignments) for group in groups]

    end(coordinator)
    wait_for_commits(groups)
    time.sleep(WATCH_SECONDS)
    wait_for_commits(groups)
    results = [
        (max(b - a for a, b in itertools.pairwise(group.commit_times[first:])), group.assignments - assignments)
        for group, first, assignments in before
    ]

    gateways.restart(coordinator)
    gateways.settle()
    return results


def takeover(repeats: int) -> None:
    with Gateways(KIND) as gateways, contextlib.ExitStack() as stack:
        groups = {}
        for library in LIBRARIES:
            create(gateways, library, 6)
            client = Steady(library, gateways.bootstrap, gateways.folder, 6, 0.05, Ledger())
            stack.enter_context(client)
            for protocol in PROTOCOLS:
                name = group_in(0, f"{library}-{protocol}")  # one slot, so one coordinator
                groups[f"{library}, {protocol}"] = client.join(name, protocol)

        for signal, end, goal in (("SIGTERM", gateways.stop, 2), ("kill -9", gateways.kill, 10)):
            runs = [interrupt(gateways, list(groups.values()), end) for _ in range(repeats)]
            for title, *results in zip(groups, *runs, strict=True):
                pauses, rebalances = zip(*results, strict=True)
                show(f"takeover: {signal}, {title}", pauses, "s", f"{sum(rebalances)} rebalances", goal=Limit(goal))


# ---- load ----


def fill(gateways: Gateways, node: int, numbers: list[int]) -> None:
    """Each group gets a member, which commits the group's number in all partitions of one topic."""
    with gateways.connect(node) as conn:
        for number in numbers:
            member, topic = {"group": f"group-{number}", "member": f"member-{number}"}, f"t{number % TOPICS}"
            join = {"epoch": 0, "rebalance": 300_000, "topics": [topic], "owned": []}
            joined = conn.rq("ConsumerGroupHeartbeat", 1, member | join)
            assert joined["err"] == 0, joined

            topics = [{"name": topic, "parts": [{"p": p, "off": number} for p in range(PARTITIONS)]}]
            answer = conn.rq("OffsetCommit", 9, member | {"gen": joined["epoch"], "topics": topics})
            assert not any(part["err"] for part in kwire.pparts(answer).values()), answer


def fetch(conn: kwire.Conn, groups: list[str]) -> list[Message]:
    return conn.rq("OffsetFetch", 8, {"groups": [{"group": name, "topics": None} for name in groups]})["groups"]


def load_seconds(conn: kwire.Conn, probes: list[str]) -> float:
    """From the first sign that the gateway takes one of these groups, until it answers for all."""
    began = until("a claim", lambda: any(one["err"] != NOT_COORDINATOR for one in fetch(conn, probes)))
    return until("the load", lambda: not any(one["err"] for one in fetch(conn, probes))) - began


def check_loaded(conn: kwire.Conn) -> None:
    assert sum(group["state"] != "Empty" for group in conn.rq("ListGroups", 4)["groups"]) == GROUPS
    for first in range(0, GROUPS, 100):
        for group in fetch(conn, [f"group-{number}" for number in range(first, first + 100)]):
            found = [f"group-{part['off']}" for part in kwire.pparts(group).values()]
            assert found == [group["group"]] * PARTITIONS, group


def peak_megabytes(gateways: Gateways) -> float:
    return max(peak_memory_mb(gateways[node].pid) for node in gateways.running())


def load(_repeats: int) -> None:
    settings = {"GROUP_MAX_GROUPS": GROUPS, "GROUP_CONSUMER_SESSION_TIMEOUT_MS": 600_000}
    with Gateways(KIND, **settings) as gateways:
        for number in range(TOPICS):
            create(gateways, f"t{number}", PARTITIONS)
        owners = gateways.settle()
        for slot, node in enumerate(owners):
            numbers = [number for number in range(GROUPS) if slot_of(f"group-{number}") == slot]
            with ThreadPoolExecutor(32) as pool:
                for task in [pool.submit(fill, gateways, node, numbers[n::32]) for n in range(32)]:
                    task.result()
        peak = peak_megabytes(gateways)

        gateways.kill(2)
        gateways.kill(3)
        with gateways.connect(1) as conn:
            orphans = [probe for probe, node in zip(PROBES, owners, strict=True) if node != 1]
            seconds = load_seconds(conn, orphans)
            check_loaded(conn)

        detail = f"{len(orphans)} of {len(PROBES)} slots"
        show(f"load: {GROUPS:,} groups, {GROUPS * PARTITIONS:,} offsets", [seconds], "s", detail, goal=Limit(2))
        show("load: peak memory of a gateway", [max(peak, peak_megabytes(gateways))], "MB", goal=Limit(200))
        gateways.kill(1)


# ---- crowd ----


def crowd(repeats: int) -> None:
    if KIND == "cluster":
        print("crowd: needs IGGY_SERVER")
        return

    runs = []
    for _ in range(repeats):
        with tempfile.TemporaryDirectory() as folder:
            runs.append(crowds.trial(folder, PRODUCERS)[0])
        print(f"  {runs[-1]}; load {os.getloadavg()[0]:.1f}", flush=True)

    for title, times, goal in (
        (f"{PRODUCERS:,} producers have written", [run.first_writes for run in runs], Limit(10, share=1)),
        ("longest pause of a bystander", [run.bystander for run in runs], Limit(2, share=1)),
        ("kill -9, all write again", [run.writes for run in runs], Limit(10, share=0.9)),
        ("kill -9, all groups commit again", [run.commits for run in runs], Limit(10, share=0.9)),
    ):
        show(f"crowd: {title}", times, "s", f"{sum(map(goal.allows, times))} of {repeats} runs", goal=goal)


def run(options: argparse.Namespace) -> None:
    rows = chosen([idle, commit, takeover, load, crowd], options.only, lambda row: row.__name__)
    print("in front of", "the stand-in" if KIND == "cluster" else "Apache's server", flush=True)
    for row in rows:
        row(options.repeats)
