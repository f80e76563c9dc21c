"""An Ordeal on test hosts: rounds of network faults, and a further gateway without CLUSTER."""

import contextlib
import re
from pathlib import Path

from tests.bridge.apache import nodes
from tests.bridge.cluster.faults import abandoned, blows, network_faults
from tests.bridge.cluster.faults.ordeal import NODES, Ordeal, ordeal, say
from tests.support.application import PROTOCOLS
from tests.support.asks import connect
from tests.support.bridge import gateway
from tests.support.kwire import mktopic
from tests.support.network import Network, on

OLD_JAVA = "java-3.9"  # does not bootstrap again when all brokers that it knows are gone

# Skips the headers of IP and TCP and the size of a request, and compares its API key with that of OffsetCommit.
COMMITS = "-p tcp -m u32 --u32 0>>22&0x3C@12>>26&0x3C@4>>16=8"


class History(Ordeal):
    """The stock clients have the host `applications`. The checks run on another one, which reaches all hosts."""

    def __init__(self, gateways, pool, kind, seed):
        super().__init__(gateways, pool, kind, seed)
        self.network, self.iggy_hosts = gateways.network, gateways.iggy_hosts
        self.applications = self.network.host("applications")
        self.applications.discard_after_close(COMMITS)  # Apache Kafka stores such a late commit too (README.md)
        self.has_tls = "IGGY_TLS_CA_FILE" in gateways.settings
        self.lone, self.recreated = None, []
        self.log_starts = {node: Path(gateways[node].log_path).stat().st_size for node in NODES}

    def protocols(self, name):
        return ["classic" if name == OLD_JAVA else self.chance.choice(PROTOCOLS)]

    def start_clients(self, stack, folder, names):
        (folder / "lone").mkdir()
        own = {"CLUSTER": "off", "IGGY_STREAM": abandoned.STREAM, "host": self.network.host("lone")}
        lone = gateway(",".join(self.gateways.iggy_addresses), folder / "lone", **self.gateways.settings | own)
        with connect(self.gateways.cleanup.enter_context(lone)) as conn:
            assert mktopic(conn, abandoned.TOPIC, rf=-1) == 0

        self.lone = abandoned.LoneCommits(lone)
        self.spawn(self.lone.work, self.witness.closing)
        with on(self.applications):
            super().start_clients(stack, folder, names)

    # ---- for the faults ----

    def gateway_hosts(self):
        return [one.host for one in (*self.gateways.brokers, self.lone.gateway)]

    def leader(self):
        if self.gateways.cluster:
            return self.gateways.cluster.leader()

        named = [node for node in nodes.leaders(self.gateways.server).values() if node is not None]
        return max(named, key=named.count, default=0)

    @contextlib.contextmanager
    def dead_nodes(self, places):
        cluster, server = self.gateways.cluster, self.gateways.server
        kill, start = (cluster.stop, cluster.start) if cluster else (server.kill, server.start)
        each = [[place] for place in places] if len(self.iggy_hosts) > 1 else [[]]

        for arguments in each:
            kill(*arguments)
        yield
        for arguments in each:
            start(*arguments)

    # ---- checks ----

    def ledgers(self):
        return [*super().ledgers(), self.lone.ledger]

    def broker_lists(self):
        """The sets of gateways that clients may have been told so far."""
        for node, start in self.log_starts.items():
            for ids in re.findall(rb"node_ids=([\d,]+)", Path(self.gateways[node].log_path).read_bytes()[start:]):
                yield {node, *map(int, ids.split(b","))}

    def lone_commits(self):
        """The first of two may have begun before the call."""
        goal = self.lone.acknowledged + 2
        self.standing = [(abandoned.STREAM, topic, 0) for topic in (abandoned.TOPIC, blows.MIRROR)]
        self.until("commits at the gateway without CLUSTER", lambda: self.lone.acknowledged >= goal)
        self.standing = []

    def drain(self):
        """Afterwards no request from the time of a fault is still on its way to Iggy."""
        hosts = self.gateway_hosts()
        self.until_none("retransmissions end", lambda: [one for one in hosts if one.retransmits(self.iggy_hosts)])

    def recover(self):
        super().recover()
        self.lone_commits()
        self.until_none("answers of the gateway without CLUSTER", self.lone.check)

        def emptied():
            return [one.name for one in self.recreated if not all(one.has_record(self.gateways[n]) for n in NODES)]

        self.until_none("each recreated topic still has its record", emptied)

    def end_faults(self):
        self.lone.gateway.kill()
        self.network.heal()
        super().end_faults()

    # ---- steps ----

    def network_round(self, fault, of_gateway=None, of_iggy=None, seconds=0):
        """A fault of the network, with faults of blows.py beside it. They last `seconds`, and then until the
        clients have gone on, if they must."""
        node, other = self.chance.sample(NODES, 2)
        earlier_lists = list(self.broker_lists())
        with contextlib.ExitStack() as stack:
            if of_gateway:
                self._strike(stack, of_gateway, other)
            if of_iggy:
                self._strike(stack, of_iggy, self.chance.randrange(3))
            must_flow = self._strike(stack, fault, node)

            self.wait(seconds)
            if must_flow and not all(known & self.started for known in earlier_lists):
                self.note("a_client_may_know_no_running_gateway", self.started)
            elif must_flow and not self.gateways.paused:
                self.flow(f"new commits during {fault.__name__}")
            say("mending")

        self.recover()

    def play(self):
        """Two faults around the gateways, and one of Iggy's nodes."""
        chance, around = self.chance, network_faults.AROUND_GATEWAYS
        faults = [*chance.sample(around, 2), chance.choice(network_faults.of_iggy(self.kind))]
        chance.shuffle(faults)

        for fault in faults:
            is_mixed = fault not in network_faults.NEED_ALL_GATEWAYS
            of_gateway = is_mixed and chance.random() < 0.6 and next(self.gateway_faults)
            has_quorum_to_spare = len(self.iggy_hosts) > 1 and fault in around
            of_iggy = is_mixed and has_quorum_to_spare and chance.random() < 0.3 and next(self.iggy_faults)

            if chance.random() < 0.3:
                self.change_a_group()
            self.network_round(fault, of_gateway, of_iggy, chance.uniform(2, 12) if is_mixed else 0)

        self.drain()
        self.recover()


@contextlib.contextmanager
def history(kind, folder, seed, iggy_tls=None):
    """kind: a key of blows.OF_IGGY. iggy_tls: an Authority."""
    names = [*blows.TOPICS, OLD_JAVA]
    with (
        Network() as network,
        ordeal(kind, folder, seed, names=names, make=History, network=network, iggy_tls=iggy_tls) as run,
    ):
        yield run
