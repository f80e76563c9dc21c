"""Clients with default settings during routine events. README.md lists the events and the checks."""

import collections
import contextlib
import itertools
import random
import time

from tests.bridge.cluster.faults.blows import EXTRA
from tests.bridge.cluster.faults.ordeal import deck
from tests.bridge.kinds import protocol_of
from tests.bridge.routine import old_data
from tests.bridge.routine.observer import Observer, lengthen_logs
from tests.bridge.routine.progress import ClientRelays, IggyRelay, Progress
from tests.bridge.routine.timeline import Timeline
from tests.support.application import PATIENCE, flow
from tests.support.deployment import deployment
from tests.support.kafka_cluster import KafkaCluster
from tests.support.ledger import AT_LEAST_ONCE, GAP, REREAD, Ledger
from tests.support.relay import Distance
from tests.support.standin import Standin
from tests.support.steady import IDEMPOTENT, Steady
from tests.support.wait import wait_until

CLIENTS = ("java", "java-3.9", "franz-go", "sarama-idempotent", "librdkafka-idempotent", "librdkafka")
PARTITIONS = 6
PAUSE_SECONDS = 0.005  # between two records of a client, so at 20 ms a write is always in flight
DOWN_SECONDS_MAX = 3
UNKNOWN_PRODUCER_ID = 59
WITH_CRASH_RULES = ("0.11", "0.12", "node")
BRIEF_PAUSE_SECONDS_MAX = 8  # the longer ones cause a takeover
QUEUEING_SECONDS = 0.1  # with responses so late, several batches of each partition wait
RECOVERY_SECONDS = 8 * QUEUEING_SECONDS  # for the search after a refusal, and the first writes behind it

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

    def __init__(self, servers, relays, chance, note):
        self.servers, self.relays, self.chance, self.note = servers, relays, chance, note
        self.events = [self.restart_gateway, self.kill_gateway, self.restart_iggy, self.kill_iggy]
        self.observer = None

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
        with self.servers.iggy_outage() if isinstance(self.servers.cluster, Standin) else contextlib.nullcontext():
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

    def _replace(self, gateway, program, go_on):
        self.note(f"  {gateway.bootstrap} gets {program or 'the current program'}")
        assert gateway.stop() == 0
        gateway.program = program
        gateway.start()
        go_on()

    def upgrade_and_roll_back(self, go_on):
        (old,) = {gateway.program for gateway in self.servers.brokers}
        assert old, "the history must begin with an earlier release"
        for program, gateway in itertools.product((None, old), self.servers.brokers):
            self._replace(gateway, program, go_on)

    # ---- replays: with an observer ----

    def _meet_replay(self, stopped):
        with self.observer.replay():
            for gateway in stopped:
                gateway.start()

    def restart_into_replay(self, go_on, gateways=()):
        for gateway in gateways:
            assert gateway.stop() == 0
        self.observer.prepare_replay()
        self.restart_iggy(go_on)
        self._meet_replay(gateways)

    def kill_into_replay(self, go_on, gateways=()):
        for gateway in gateways:
            gateway.kill()
        self.observer.prepare_replay()
        self.kill_iggy(go_on)
        self._meet_replay(gateways)

    def restart_all(self, go_on):
        self.restart_into_replay(go_on, self.servers.brokers)

    def kill_all(self, go_on):
        self.kill_into_replay(go_on, self.servers.brokers)

    # ---- joined writes: with protocol 0.12, behind the relay ----

    @contextlib.contextmanager
    def _queueing(self):
        self.servers.proxy.extra_seconds = QUEUEING_SECONDS
        yield
        self.servers.proxy.extra_seconds = 0

    @contextlib.contextmanager
    def _in_join(self):
        with self._queueing(), self.servers.proxy.joins.held():
            time.sleep(self.chance.uniform(0, 5 * QUEUEING_SECONDS))  # for those of other producers
            yield

    def kill_gateway_in_join(self, _go_on):
        self._kill_gateway_during(self._in_join())

    def pause_gateway_in_join(self, _go_on):
        gateway = self.choose_gateway()
        with self._in_join():
            hold(gateway, self.chance.uniform(0, BRIEF_PAUSE_SECONDS_MAX))

    def kill_iggy_in_join(self, go_on):
        with self._in_join():
            self.kill_iggy(go_on)

    def pause_stand_in(self, _go_on):
        self.servers.cluster.hang(0, failover=False)
        time.sleep(self.chance.uniform(0, BRIEF_PAUSE_SECONDS_MAX))
        self.servers.cluster.start(0)

    # ---- forgotten producers: on the stand-in, behind the relay ----

    @contextlib.contextmanager
    def _forgotten_in_join(self):
        """Iggy has stored a joined write whose reply is held, and no longer knows its producer."""
        with self._in_join():
            self.servers.cluster.forget_producers()
            yield

    @contextlib.contextmanager
    def _in_recovery(self):
        """Iggy has just refused a forgotten producer. Its search, or one of its next writes, is under way."""
        joins = self.servers.proxy.joins
        with self._queueing():
            before = joins.unknown_count
            self.servers.cluster.forget_producers()
            wait_until(lambda: joins.unknown_count > before, "the refusal of a forgotten producer", PATIENCE)
            time.sleep(self.chance.uniform(0, RECOVERY_SECONDS))
            yield

    def _kill_gateway_during(self, moment):
        gateway = self.choose_gateway()
        with moment:
            gateway.kill()

        self.stay_down()
        gateway.start()

    def forget_and_kill_gateway(self, _go_on):
        self._kill_gateway_during(self._forgotten_in_join())

    def forget_and_kill_iggy(self, go_on):
        with self._forgotten_in_join():
            self.kill_iggy(go_on)

    def kill_gateway_in_recovery(self, _go_on):
        self._kill_gateway_during(self._in_recovery())

    def kill_iggy_in_recovery(self, go_on):
        with self._in_recovery():
            self.kill_iggy(go_on)

    def pause_gateway_in_recovery(self, _go_on):
        gateway = self.choose_gateway()
        with self._in_recovery():
            hold(gateway, self.chance.uniform(0, BRIEF_PAUSE_SECONDS_MAX))

    def pause_stand_in_in_recovery(self, go_on):
        with self._in_recovery():
            self.pause_stand_in(go_on)


class Embedded(Gateway):
    """A broker with the embedded log has the events of a gateway, and no Iggy."""

    def __init__(self, *arguments):
        super().__init__(*arguments)
        self.events = [self.restart_gateway, self.kill_gateway]


class Cluster(Gateway):
    """Three gateways with CLUSTER=on."""

    def __init__(self, *arguments):
        super().__init__(*arguments)
        self.events.append(self.add_and_remove_gateway)

    def settle(self):
        self.servers.settle(PATIENCE)

    def add_and_remove_gateway(self, go_on):
        gateway = self.servers.add(EXTRA)
        self.relays.add(gateway.bootstrap)
        gateway.start()
        go_on()
        self.servers.stop(EXTRA)
        del self.servers.nodes[EXTRA]


class Control(Gateway):
    """Three brokers of Apache Kafka."""

    def __init__(self, *arguments):
        super().__init__(*arguments)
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


def start_client(name, bootstrap, folder, has_gaps, load):
    """has_gaps: a kill can leave unused offsets. The ledger still finds each record that a group skips.
    load: the number of partitions that get records, and the seconds between two records."""
    library = name.removesuffix("-idempotent")
    is_idempotent = library != name or name.startswith(IDEMPOTENT)
    ledger = Ledger(REREAD, *(() if is_idempotent else AT_LEAST_ONCE), *([GAP] if has_gaps else []))
    variables = {"IDEMPOTENT": "1"} if library != name else {}

    client = Steady(library, bootstrap, folder, *load, ledger, name, variables)
    client.old_ends = old_data.ENDS
    return client


def catch_up(client):
    """Waits for the producer's backlog, so that no record's delivery timeout has to cover two events."""
    sent = len(client.send_times)
    wait_until(
        lambda: client.ledger.count() >= sent or client.verdict() or client.undelivered(),
        lambda: f"{client.topic} has sent {sent} records, and {client.ledger.count()} are acknowledged",
        PATIENCE,
    )


def create_topics(run, names):
    """Our brokers then start again, so that they have seen none of the old records."""
    for name in names:
        old_data.create_topic(run.servers.bootstrap, name, PARTITIONS, f"{name}-readers")

    for broker in [] if isinstance(run, Control) else run.servers.brokers:
        assert broker.stop() == 0
        broker.start()
    run.settle()


def check_first_reads(servers, topics_count):
    """New producers and groups need no old record. A gateway may still read one page of each partition."""
    if isinstance(relay := getattr(servers, "proxy", None), IggyRelay):
        read_count, stored_count = len(relay.old_records), topics_count * sum(old_data.ENDS.values())
        assert read_count < stored_count / 2, f"{read_count} of {stored_count} old records were read"


def servers_of(kind, folder, is_cluster, relay, program):
    if kind == "kafka":
        return KafkaCluster(folder), Control
    if kind == "embedded":
        return deployment(kind, folder, AUTO_CREATE_TOPICS=None), Embedded

    settings = {"front": relay, "crash_rules": kind in WITH_CRASH_RULES, "AUTO_CREATE_TOPICS": None}
    servers = deployment(kind, folder, gateways=3 if is_cluster else None, program=program, **settings)
    return servers, Cluster if is_cluster else Gateway


def play(kind, folder, seed, count, *, is_cluster=True, round_trip_ms=0, names=CLIENTS, only=(), has_short_pages=False,
         loads=None, program=None, is_observed=False):
    """So many events. kind: a single Iggy server that Bridge knows, "embedded" or "kafka". only: the names of the
    events, instead of all short ones. round_trip_ms: of the relays of progress.py; with 0 there are none.
    loads: for start_client, by the name of a client. program: that of the gateways at first.
    is_observed: an Observer runs, and a gateway must meet a replay. Returns the stopped servers."""
    timeline = Timeline(folder)
    timeline.note(f"--seed={seed}; logs and data: {folder}")
    chance, counts = random.Random(seed), collections.Counter()
    progress, seconds = Progress(), round_trip_ms / 1000
    relay = (lambda address: IggyRelay(address, seconds, progress, has_short_pages)) if seconds else None
    servers, make = servers_of(kind, folder, is_cluster, relay, program)

    with servers, contextlib.ExitStack() as stack:
        relays = stack.enter_context(contextlib.closing(ClientRelays(servers.bootstrap, seconds, progress)))
        run, bootstrap = make(servers, relays, chance, timeline.note), servers.bootstrap
        events = [getattr(run, name) for name in only] or run.events
        create_topics(run, names)
        if kind in WITH_CRASH_RULES:
            servers.kill_iggy()  # later kills meet no empty partition

        has_gaps = protocol_of(kind) == "0.11"
        loads = dict.fromkeys(names, (PARTITIONS, PAUSE_SECONDS)) | (loads or {})
        if is_observed and kind == "apache":
            lengthen_logs(servers.server.iggy_address, [(one, p) for one in names for p in range(loads[one][0])])
        clients = [stack.enter_context(start_client(one, relays.bootstrap, folder, has_gaps, loads[one])) for one in names]
        stack.callback(lambda: print(dict(counts), f"most repeats: {dict(progress.highest)}", *clients, sep="\n"))
        stack.callback(timeline.explain, clients)
        for client in clients:
            client.join(f"{client.topic}-readers", "classic")

        def go_on():
            timeline.note("  the servers run")
            run.settle()
            with progress.judged([client.ledger for client in clients]):
                for client in clients:
                    catch_up(client)
                flow(clients, f"after {dict(counts)}")

        go_on()
        check_first_reads(servers, len(names))
        if is_observed:
            run.observer = stack.enter_context(Observer(servers, clients, timeline.note))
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
        assert UNKNOWN_PRODUCER_ID not in progress.produce_errors, "Java and franz-go would hide this error"
        for what in ("ends", "commits", "replays met") if is_observed else ():
            assert run.observer.counts[what], f"no {what} were observed"
        assert not seconds or progress.highest["Produce"], "the relays have counted nothing"
    return servers
