"""Apache's server, a gateway in front of it, and the steps that fault scenarios are made of."""

import contextlib
import time

from confluent_kafka import Producer
from confluent_kafka.admin import AdminClient, NewTopic

from tests.bridge.apache import nodes
from tests.bridge.apache.traffic import PARTITIONS, QUIET, TOPIC, Traffic, say
from tests.support.apache import Apache
from tests.support.bridge import gateway
from tests.support.fetchers import checked_fetches
from tests.support.server import ROOT_PASSWORD, ROOT_USER, ready
from tests.support.wait import wait_until

SETTINGS = {
    "IGGY_USERNAME": ROOT_USER,
    "IGGY_PASSWORD": ROOT_PASSWORD,
    "HTTP_ADDR": "127.0.0.1:0",
    "AUTO_CREATE_TOPICS": "false",
    "GROUP_INITIAL_REBALANCE_DELAY_MS": 0,
}


class Scenario:
    def __init__(self, folder, stack, iggy, named, settings):
        self.folder, self.stack, self.iggy, self.named = folder, stack, iggy, named
        self.traffic = None
        self.gateway = self.add_gateway("gateway", **settings)

    @property
    def client(self):
        return {"bootstrap.servers": self.gateway.bootstrap} | QUIET

    def add_gateway(self, name, **settings):
        (self.folder / name).mkdir()
        one = gateway(self.iggy.addresses[self.named], str(self.folder / name), **SETTINGS, **settings)
        return self.stack.enter_context(one)

    def create(self, topic):
        admin = AdminClient(self.client)
        admin.create_topics([NewTopic(topic, len(PARTITIONS))])[topic].result(60)

    def load(self):
        """Starts the clients, and lets them work for a while."""
        self.create(TOPIC)
        node = self.iggy.running()[0] if self.named in self.iggy.away else self.named
        self.traffic = Traffic(self.gateway.bootstrap, self.iggy.addresses[node:] + self.iggy.addresses[:node])
        self.stack.enter_context(checked_fetches(self.gateway.bootstrap, {TOPIC: len(PARTITIONS)}))
        self.flows(40)
        time.sleep(5)

    def flows(self, seconds=70):
        """Waits until all partitions are written and read, and the group commits."""
        say("waiting for the clients; running nodes:", self.iggy.running())
        standing = self.traffic.standing(seconds)
        assert not standing, f"{standing} stood for {seconds} s; {self._state()}"
        say("the clients go on")

    def _state(self):
        primaries = [nodes.primaries(self.iggy, TOPIC, partition) for partition in PARTITIONS]
        return f"{ready(self.gateway.http_address)}, leaders {nodes.leaders(self.iggy)}, primaries {primaries}"

    def serves_a_new_producer(self):
        producer, errors = Producer(self.client | {"enable.idempotence": True}), []
        began = time.monotonic()
        producer.produce(TOPIC, b"new", on_delivery=lambda error, _: errors.append(error))
        producer.flush(45)
        assert errors == [None], "a new producer could not write"
        say(f"a new producer was answered in {time.monotonic() - began:.1f} s")

    def end(self):
        """The complaints of the clients."""
        if not self.traffic:
            return ["the clients did not start"]
        self.traffic.stop()
        return self.traffic.complaints(nodes.copies(self.iggy, TOPIC, PARTITIONS))


@contextlib.contextmanager
def scenario(folder, count=3, named=0, **settings):
    """A Scenario with `count` nodes, which is judged at the end of the block. named: the only node in
    IGGY_ADDR. Settings are the gateway's."""
    with Apache(folder, count) as iggy, contextlib.ExitStack() as stack:
        agreed = dict.fromkeys(iggy.nodes, 0)
        wait_until(lambda: nodes.leaders(iggy) == agreed, "node 0 is not the first leader", 30, pause=0.2)
        say("logs and data:", folder)

        run = Scenario(folder, stack, iggy, named, settings)
        try:
            yield run
            run.flows(20)
        finally:
            complaints = run.end()
        assert run.gateway.process.poll() is None, f"the gateway ended: {run.gateway.log()[-2000:]}"
        assert not complaints, "; ".join(complaints)
