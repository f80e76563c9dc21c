"""Clients with default settings during routine events. README.md lists the events and the checks."""

import collections
import contextlib
import random
import time

from tests.bridge.cluster.faults.blows import EXTRA
from tests.bridge.cluster.faults.ordeal import deck
from tests.bridge.kinds import protocol_of
from tests.bridge.routine.timeline import Timeline
from tests.support.application import PATIENCE, flow
from tests.support.deployment import deployment
from tests.support.kafka_cluster import KafkaCluster
from tests.support.kwire import Conn
from tests.support.ledger import AT_LEAST_ONCE, GAP, REREAD, Ledger
from tests.support.relay import Distance
from tests.support.standin import Standin
from tests.support.steady import IDEMPOTENT, Steady
from tests.support.wait import wait_until

CLIENTS = ("java", "java-3.9", "franz-go", "librdkafka-idempotent", "librdkafka")
PARTITIONS = 6
PAUSE_SECONDS = 0.005  # between two records of a client, so at 20 ms a write is always in flight
DOWN_SECONDS_MAX = 3
WITH_CRASH_RULES = ("0.11", "0.12", "node")

LONG_EVENTS = ("pause_gateway", "slow_iggy", "wake_iggy_slowly", "pause_iggy", "restart_iggy_slowly")
GATEWAY_PAUSE_SECONDS = 45  # longer than the request timeouts of Java and franz-go
IGGY_PAUSE_SECONDS = 60
IGGY_SHORT_PAUSE_SECONDS = 12
IGGY_RESTART_SECONDS = 30
SLOW_RESPONSE_SECONDS = 6  # after so long without a response, a gateway of a cluster counts as cut off
SLOW_RESPONSES = 4  # Iggy is slow for so many times that delay
WAKING_PAUSES_SECONDS = (4, 3, 2, 2, 1, 1, 0.5, 0.5)
AWAKE_SECONDS_MAX = 0.03  # between two pauses of a slow Iggy


def hold(server, seconds):
    server.pause()
    try:
        time.sleep(seconds)
    finally:
        server.resume()


class Gateway:
    """The events of one gateway without CLUSTER. Each returns when all servers run again."""

    def __init__(self, servers, chance, note):
        self.servers, self.chance, self.note = servers, chance, note
        self.events = [self.restart_gateway, self.kill_gateway, self.restart_iggy, self.kill_iggy]

    def settle(self):
        pass

    def stay_down(self):
        """The length of the event, which waits for nothing."""
        time.sleep(self.chance.uniform(0, DOWN_SECONDS_MAX))

    def choose_gateway(self):
        gateway = self.chance.choice([one for one in self.servers.brokers if one.process.poll() is None])
        self.note(f"  at {gateway.bootstrap}, with the log {gateway.log_path}")
        return gateway

    def restart_gateway(self, _go_on):
        gateway = self.choose_gateway()
        assert gateway.stop() == 0
        self.stay_down()
        gateway.start()

    def kill_gateway(self, _go_on):
        gateway = self.choose_gateway()
        gateway.kill()
        self.stay_down()
        gateway.start()

    def pause_gateway(self, _go_on):
        hold(self.choose_gateway(), GATEWAY_PAUSE_SECONDS)

    def _restart_iggy(self, wait):
        with self.servers.iggy_outage() if isinstance(self.servers.proxy, Standin) else contextlib.nullcontext():
            self.servers.server.stop()
            self.note("  Iggy has stopped")
            wait()
            self.servers.server.start()

    def restart_iggy(self, _go_on):
        self._restart_iggy(self.stay_down)

    def restart_iggy_slowly(self, _go_on):
        self._restart_iggy(lambda: time.sleep(IGGY_RESTART_SECONDS))

    def _hold_iggy(self, pauses_seconds):
        for seconds in pauses_seconds:
            self.note(f"  Iggy pauses for {seconds} s")
            hold(self.servers.server, seconds)
            time.sleep(self.chance.uniform(0, AWAKE_SECONDS_MAX))

    def pause_iggy(self, _go_on):
        self._hold_iggy([IGGY_PAUSE_SECONDS])

    def wake_iggy_slowly(self, _go_on):
        self._hold_iggy([IGGY_SHORT_PAUSE_SECONDS, *WAKING_PAUSES_SECONDS])

    def slow_iggy(self, _go_on):
        """Behind the relay, a write is stored at once and only its response is late. Otherwise both are late."""
        if isinstance(relay := self.servers.proxy, Distance):
            relay.extra_seconds = SLOW_RESPONSE_SECONDS
            time.sleep(SLOW_RESPONSE_SECONDS * SLOW_RESPONSES)
            relay.extra_seconds = 0
        else:
            self._hold_iggy([SLOW_RESPONSE_SECONDS] * SLOW_RESPONSES)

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

    def __init__(self, servers, chance, note):
        super().__init__(servers, chance, note)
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

    def __init__(self, servers, chance, note):
        super().__init__(servers, chance, note)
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


def catch_up(client):
    """Waits for the producer's backlog, so that no record's delivery timeout has to cover two events."""
    sent = len(client.send_times)
    wait_until(
        lambda: client.ledger.count() >= sent or client.verdict() or client.undelivered(),
        lambda: f"{client.topic} has sent {sent} records, and {client.ledger.count()} are acknowledged",
        PATIENCE,
    )


def servers_of(kind, folder, is_cluster, round_trip_ms):
    if kind == "kafka":
        return KafkaCluster(folder), Control

    between = (lambda address: Distance(address, round_trip_ms / 1000)) if round_trip_ms else None
    settings = {"between": between, "crash_rules": kind in WITH_CRASH_RULES, "AUTO_CREATE_TOPICS": None}
    servers = deployment(kind, folder, gateways=3 if is_cluster else None, **settings)
    return servers, Cluster if is_cluster else Gateway


def play(kind, folder, seed, count, *, is_cluster=True, round_trip_ms=0, names=CLIENTS, only=()):
    """So many events. kind: a single Iggy server that Bridge knows, or "kafka". only: the names of the events,
    instead of all short ones."""
    timeline = Timeline(folder)
    timeline.note(f"--seed={seed}; logs and data: {folder}")
    chance, counts = random.Random(seed), collections.Counter()
    servers, make = servers_of(kind, folder, is_cluster, round_trip_ms)

    with servers, contextlib.ExitStack() as stack:
        run, bootstrap = make(servers, chance, timeline.note), servers.bootstrap
        events = [getattr(run, name) for name in only] or run.events
        for name in names:
            create_topic(name, bootstrap)
        if kind in WITH_CRASH_RULES:
            servers.kill_iggy()  # later kills meet no empty partition

        has_gaps = protocol_of(kind) == "0.11"
        clients = [stack.enter_context(start_client(name, bootstrap, folder, has_gaps)) for name in names]
        stack.callback(lambda: print(dict(counts), *clients, sep="\n"))
        stack.callback(timeline.explain, clients)
        for client in clients:
            client.join(f"{client.topic}-readers", "classic")

        def go_on():
            timeline.note("  the servers run")
            run.settle()
            for client in clients:
                catch_up(client)
            flow(clients, f"after {dict(counts)}")

        go_on()
        for event, _ in zip(deck(chance, events), range(count), strict=False):
            timeline.begin(event.__name__, clients)
            counts[event.__name__] += 1
            event(go_on)
            go_on()

        timeline.note("the events are over")
        for client in clients:
            client.closing.set()  # its producer, so that the log has an end
        for client in clients:
            client.check_logs(bootstrap.split(",")[0])
        faults = [f"{client.topic}: {line}" for client in clients for line in client.verdict() + client.undelivered()]
        assert not faults, faults
