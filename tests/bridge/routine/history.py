"""Clients with default settings during routine events. README.md lists the events and the checks."""

import collections
import contextlib
import random
import time

from tests.bridge.cluster.faults.blows import EXTRA
from tests.bridge.cluster.faults.ordeal import deck, say
from tests.bridge.kinds import protocol_of
from tests.support.application import PATIENCE, flow
from tests.support.deployment import deployment
from tests.support.kafka_cluster import KafkaCluster
from tests.support.kwire import Conn
from tests.support.ledger import AT_LEAST_ONCE, GAP, REREAD, Ledger
from tests.support.relay import Distance
from tests.support.standin import Standin
from tests.support.steady import IDEMPOTENT, Steady

CLIENTS = ("java", "java-3.9", "franz-go", "librdkafka-idempotent", "librdkafka")
PARTITIONS = 6
PAUSE_SECONDS = 0.005  # between two records of a client, so at 20 ms a write is always in flight
DOWN_SECONDS_MAX = 3
WITH_CRASH_RULES = ("0.11", "0.12", "node")


class Gateway:
    """The events of one gateway without CLUSTER. Each returns when all servers run again."""

    def __init__(self, servers, chance):
        self.servers, self.chance = servers, chance
        self.events = [self.restart_gateway, self.restart_iggy, self.kill_iggy]

    def settle(self):
        pass

    def stay_down(self):
        """The length of the event, which waits for nothing."""
        time.sleep(self.chance.uniform(0, DOWN_SECONDS_MAX))

    def restart_gateway(self, _go_on):
        gateway = self.chance.choice([one for one in self.servers.brokers if one.process.poll() is None])
        assert gateway.stop() == 0
        self.stay_down()
        gateway.start()

    def restart_iggy(self, _go_on):
        with self.servers.iggy_outage() if isinstance(self.servers.proxy, Standin) else contextlib.nullcontext():
            self.servers.server.stop()
            self.stay_down()
            self.servers.server.start()

    def kill_iggy(self, _go_on):
        """The reset of a connection can destroy the responses that are under way. The relay always does."""
        relay = isinstance(self.servers.proxy, Distance) and self.servers.proxy
        if relay:
            relay.cut(silent=False)
        with self.servers.iggy_killed():
            self.stay_down()

        if relay:
            relay.mend()


class Cluster(Gateway):
    """Three gateways with CLUSTER=on."""

    def __init__(self, servers, chance):
        super().__init__(servers, chance)
        self.events.append(self.add_and_remove_gateway)

    def settle(self):
        self.servers.settle(PATIENCE)

    def add_and_remove_gateway(self, go_on):
        self.servers.add(EXTRA).start()
        go_on()
        self.servers.stop(EXTRA)
        del self.servers.nodes[EXTRA]


class Control(Gateway):
    """Three brokers of Apache Kafka."""

    def __init__(self, servers, chance):
        super().__init__(servers, chance)
        self.events = [self.restart_broker, self.kill_broker, self.remove_and_add_broker]

    def settle(self):
        self.servers.settle()

    def _end(self, how, wait):
        how(node := self.chance.choice(self.servers.nodes))
        wait()
        self.servers.restart(node)

    def restart_broker(self, _go_on):
        self._end(self.servers.stop, self.stay_down)

    def kill_broker(self, _go_on):
        self._end(self.servers.kill, self.stay_down)

    def remove_and_add_broker(self, go_on):
        self._end(self.servers.stop, go_on)
        self.settle()
        self.servers.elect_preferred()


def create_topic(name, bootstrap):
    with Conn(bootstrap.split(",")[0]) as conn:
        creation = {"topics": [{"name": name, "n": PARTITIONS, "rf": -1}], "timeout": 60_000}
        assert conn.rq("CreateTopics", 4, creation)["topics"][0]["err"] == 0


def start_client(name, bootstrap, folder, has_gaps):
    """has_gaps: a kill can leave unused offsets. The ledger still finds each record that a group skips."""
    library = name.removesuffix("-idempotent")
    is_idempotent = library != name or name.startswith(IDEMPOTENT)
    ledger = Ledger(REREAD, *(() if is_idempotent else AT_LEAST_ONCE), *([GAP] if has_gaps else []))
    variables = {"IDEMPOTENT": "1"} if library != name else {}
    return Steady(library, bootstrap, folder, PARTITIONS, PAUSE_SECONDS, ledger, name, variables)


def servers_of(kind, folder, is_cluster, round_trip_ms):
    if kind == "kafka":
        return KafkaCluster(folder), Control

    between = (lambda address: Distance(address, round_trip_ms / 1000)) if round_trip_ms else None
    settings = {"between": between, "crash_rules": kind in WITH_CRASH_RULES, "AUTO_CREATE_TOPICS": None}
    servers = deployment(kind, folder, gateways=3 if is_cluster else None, **settings)
    return servers, Cluster if is_cluster else Gateway


def play(kind, folder, seed, count, *, is_cluster=True, round_trip_ms=0, names=CLIENTS):
    """So many events. kind: a single Iggy server that Bridge knows, or "kafka"."""
    say(f"--seed={seed}; logs and data: {folder}")
    chance, counts = random.Random(seed), collections.Counter()
    servers, make = servers_of(kind, folder, is_cluster, round_trip_ms)

    with servers, contextlib.ExitStack() as stack:
        run, bootstrap = make(servers, chance), servers.bootstrap
        for name in names:
            create_topic(name, bootstrap)
        if kind in WITH_CRASH_RULES:
            servers.kill_iggy()  # later kills meet no empty partition

        has_gaps = protocol_of(kind) == "0.11"
        clients = [stack.enter_context(start_client(name, bootstrap, folder, has_gaps)) for name in names]
        stack.callback(lambda: print(dict(counts), *clients, sep="\n"))
        for client in clients:
            client.join(f"{client.topic}-readers", "classic")

        def go_on():
            run.settle()
            flow(clients, f"after {dict(counts)}")

        go_on()
        for event, _ in zip(deck(chance, run.events), range(count), strict=False):
            say(event.__name__)
            counts[event.__name__] += 1
            event(go_on)
            go_on()

        for client in clients:
            client.closing.set()  # its producer, so that the log has an end
        for client in clients:
            client.check_logs(bootstrap.split(",")[0])
        faults = [f"{client.topic}: {line}" for client in clients for line in client.verdict() + client.undelivered()]
        assert not faults, faults
