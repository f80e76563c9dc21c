"""Three gateways with their clients, rounds of random faults, and the checks that run all the time."""

import collections
import contextlib
import random
import time
from concurrent.futures import ThreadPoolExecutor

from tests.bridge.apache import verdict
from tests.bridge.cluster.faults import blows, stalls
from tests.bridge.cluster.faults.log_audit import Audit
from tests.bridge.cluster.faults.witness import GROUPS, ONCE, PARTITIONS, TOPIC, Witness
from tests.bridge.kinds import protocol_of
from tests.support.application import PATIENCE, PROTOCOLS
from tests.support.deployment import deployment
from tests.support.fetchers import checked_fetches
from tests.support.gateways import slot_of
from tests.support.kwire import mktopic
from tests.support.ledger import AT_LEAST_ONCE, END_BACK, GAP, MOVED, REREAD, RESET, Ledger
from tests.support.server import JoinFailed
from tests.support.steady import IDEMPOTENT, Steady
from tests.support.verifiable import Verifiable
from tests.support.wait import TimedOut, wait_until

NODES = (1, 2, 3)
SURVIVOR = 1  # is only paused and cut off, so that a leak adds up
MEMORY_BYTES_MAX = 200_000_000
GROWTH_MAX = {"rss": 24 << 20, "descriptors": 50}  # of the survivor, above the peak of its first rounds
FIRST_ROUNDS = 15


def say(*words):
    print(time.strftime("%T"), *words, flush=True)


def deck(chance, cards):
    """Every card once in a random order, again and again."""
    while True:
        yield from chance.sample(cards, len(cards))


class Ordeal:
    def __init__(self, gateways, pool, kind, seed):
        self.gateways, self.clients, self.pool, self.kind = gateways, [], pool, kind
        self.witness = Witness(gateways, self.clients)
        self.audit = Audit(gateways.server, None if gateways.cluster else gateways.settings.get("IGGY_TLS_CA_FILE"))
        self.standing = []  # (stream, topic, number) of the partitions for which the run waits
        self.started, self.tasks = set(NODES), []
        self.sizes = {measure: [] for measure in GROWTH_MAX}
        self.counts = collections.Counter()

        self.chance = random.Random(seed)
        self.gateway_faults = deck(self.chance, blows.OF_GATEWAYS)
        self.iggy_faults = deck(self.chance, blows.OF_IGGY[kind])

    # ---- waiting, with checks ----

    def spawn(self, work, *arguments):
        self.tasks.append(self.pool.submit(work, *arguments))
        return self.tasks[-1]

    def ledgers(self):
        return [self.witness.ledger, *self.clients]

    def check(self):
        for node in self.started:
            one = self.gateways[node]
            assert one.process.poll() is None, f"gateway {node} has ended: {one.log()[-3000:]}"
            assert one.rss() < MEMORY_BYTES_MAX, f"gateway {node} has {one.rss()} bytes"
        for judge in self.ledgers():
            assert not judge.verdict(), judge.verdict()
        for task in [task for task in self.tasks if task.done()]:
            self.tasks.remove(task)
            task.result()

    def until(self, what, condition):
        self.until_none(what, lambda: not condition())

    def until_none(self, what, missing):
        def is_complete():
            self.check()
            return not missing()

        wait_until(is_complete, lambda: f"{what}; missing: {missing()}", PATIENCE, pause=0.2)

    def wait(self, seconds):
        end = time.monotonic() + seconds
        self.until("the end of a fault", lambda: time.monotonic() > end)

    def settle(self):
        try:
            return self.gateways.settle(PATIENCE)
        finally:
            self.check()

    def flow(self, what="new commits"):
        """Every group reads and commits a new record of each partition, and so all earlier ones."""
        marks = [(client, client.ledger.question().ends) for client in self.clients]

        def behind():
            found = [(client.topic, *pair) for client, ends in marks for pair in client.behind(ends)]
            self.standing = [("kafka", topic, partition) for topic, _, partition in found]
            return [one[1:] for one in found]

        self.until_none(what, behind)

    def recover(self):
        self.settle()
        self.flow()
        self.until_none("an answer for each group", self.witness.unserved)

        seen = self.witness.acknowledged.copy(), self.witness.reported.copy()
        self.until_none("the commits that clients saw count in the log", lambda: self.audit.missing(*seen))

    def check_growth(self):
        for measure, sizes in self.sizes.items():
            sizes.append(getattr(self.gateways[SURVIVOR], measure)())
            growth = min(sizes[-5:]) - max(sizes[:FIRST_ROUNDS])
            assert growth <= GROWTH_MAX[measure], f"gateway {SURVIVOR} grows, {measure}: {sizes}"

    def end_faults(self):
        server = self.gateways.server
        for node in sorted(server.away):
            (server.resume if server.processes[node].poll() is None else server.start)(node)

    def judge(self, stall):
        """On Apache's nodes, after a failed wait or start. Raises Inconclusive if Iggy is the cause and nothing is lost."""
        say("stalled:", stall)
        self.check()
        self.witness.closing.set()
        self.end_faults()

        seen = self.witness.acknowledged.copy(), self.witness.reported.copy()
        verdict.judge(stall, self.gateways, self.clients, self.standing, lambda: self.audit.missing(*seen))

    # ---- steps ----

    def protocols(self, _name):
        """The client has a group of each."""
        return PROTOCOLS

    def start_clients(self, stack, folder, names):
        for name in names:
            start = Verifiable if name == "verifiable" else Steady
            client = stack.enter_context(start(name, self.gateways.bootstrap, folder, 3, 0.3, ledger(self.kind, name)))
            self.clients.append(client)
            for protocol in self.protocols(name):
                client.join(f"{name}-{protocol}", protocol)

    def start(self, node):
        self.gateways.restart(node)
        self.started.add(node)

    def end(self, node, how):
        self.check()
        self.started.remove(node)
        how(node)

    def commit(self, group, partition):
        def is_acknowledged():
            return any(self.witness.commit(node, group, [partition]) for node in self.gateways.running())

        self.until(f"a commit of {group}", is_acknowledged)

    def begin(self, ballast):
        for group in GROUPS:
            self.commit(group, ONCE)  # only copies keep this commit in a trimmed log

        self.gateways.add(blows.EXTRA)
        for node in self.gateways.nodes:
            self.spawn(self.witness.watch, node)
        self.spawn(self.witness.watch_ends)
        self.spawn(self.witness.fill, GROUPS[slot_of("java-classic")], ballast)
        self.recover()

    def note(self, name, node):
        say(name, node)
        self.counts[name] += 1

    def _strike(self, stack, fault, node):
        self.note(fault.__name__, node)
        return stack.enter_context(fault(self, node))

    def change_a_group(self):
        client = self.chance.choice([one for one in self.clients if isinstance(one, Steady)])
        group = self.chance.choice(list(client.groups.values()))
        if len(group.members) > 1:
            self.note("member_leaves", group.name)
            client.leave(group.name)
        else:
            self.note("member_joins", group.name)
            client.join(group.name, group.protocol)

    def round(self):
        """One or two faults of gateways, and often one of Iggy, at the same time."""
        chance, spared = self.chance, set(NODES)
        faults = dict.fromkeys(next(self.gateway_faults) for _ in range(chance.choice((1, 2))))
        if chance.random() < 0.5:
            self.change_a_group()

        with contextlib.ExitStack() as stack:
            for fault in faults:
                node = chance.choice(sorted(spared - {SURVIVOR} if fault in blows.ENDING else spared))
                spared.remove(node)
                self._strike(stack, fault, node)
                self.wait(chance.random())
            if chance.random() < 0.5:
                self._strike(stack, next(self.iggy_faults), chance.randrange(3))

            if chance.random() < 0.5:
                self.wait(chance.uniform(0, 8))  # ends before, during or after the takeover
            else:
                self.settle()
                if not self.gateways.paused and not self.gateways.cut_off:
                    self.flow()
            say("mending")

        self.recover()
        self.check_growth()

    def untried(self):
        return [fault for fault in blows.OF_GATEWAYS if not self.counts[fault.__name__]]

    def depose(self):
        """Repeats late_commit until Iggy has stored the commit, which it may also refuse."""
        node = self.chance.choice(NODES)
        for _ in range(10):
            self.note("late_commit", node)
            offset = blows.late_commit(self, node)
            self.recover()
            assert offset not in self.audit.counted, f"a deposed gateway's commit counts in the log: {offset}"
            if offset in self.audit.fenced:
                return
        raise AssertionError("no late commit has reached the log")

    def restart_all(self):
        """Afterwards every answer comes from what the log still has."""
        self.note("kill_all", NODES)
        for node in NODES:
            self.end(node, self.gateways.kill)
        for node in NODES:
            self.start(node)
        self.recover()

    def report(self):
        say("faults:", dict(self.counts))
        say(f"witness: {len(self.witness.acknowledged)} commits, {self.witness.answers} answers, {self.witness.ends} ends")
        say("log:", self.audit)
        say(f"gateway {SURVIVOR}, first and last:", {key: (all[:1], all[-1:]) for key, all in self.sizes.items()})
        for client in self.clients:
            say(client)


def ledger(kind, name):
    """What is only counted: README.md gives the reasons."""
    tolerated = {REREAD}
    if name != "verifiable":
        tolerated |= {RESET, *(() if name.startswith(IDEMPOTENT) else AT_LEAST_ONCE)}
    if protocol_of(kind) == "0.11":
        tolerated |= {*AT_LEAST_ONCE}
        if kind == "apache-cluster":
            tolerated |= {END_BACK, GAP, MOVED, RESET}
    return Ledger(*tolerated)


@contextlib.contextmanager
def ordeal(kind, folder, seed, ballast=20_000, names=blows.TOPICS, make=Ordeal, **settings):
    """kind: a key of blows.OF_IGGY. ballast: bytes of commit metadata that one slot gets in a second.
    names: the clients. make: the class of the run. Settings are those of the deployment."""
    say(f"--seed={seed}; logs and data: {folder}")
    settings |= {"links": "network" not in settings, "TOPIC_DURABILITY": "persisted"}
    gateways = deployment(kind, folder, gateways=3, **settings)
    if kind == "apache-cluster":
        gateways.server.niceness = -10  # beside JVMs that start, a leader that checks logins misses its heartbeats

    # The pool ends last, because its threads may wait for a paused gateway.
    with ThreadPoolExecutor(12) as pool, gateways, contextlib.ExitStack() as stack:
        with gateways.connect(SURVIVOR) as conn:
            for topic, partitions in ({TOPIC: PARTITIONS} | dict.fromkeys(names, 3)).items():
                assert mktopic(conn, topic, partitions, rf=-1) == 0

        run = make(gateways, pool, kind, seed)
        try:
            run.start_clients(stack, folder, names)
            stack.enter_context(checked_fetches(gateways.bootstrap, dict.fromkeys(names, 3), pause=0.1))
            stack.callback(run.report)
            run.begin(ballast)
            yield run

            for client in run.clients:
                client.check_logs(gateways[SURVIVOR].bootstrap)
            run.witness.closing.set()
            for task in run.tasks:
                task.result()
            run.check()
        except (TimedOut, JoinFailed) as stall:
            stalls.explain(run, folder)
            if kind == "apache-cluster":
                run.judge(stall)
            raise
        finally:
            run.witness.closing.set()
            say(f"the end of --seed={seed}")
