"""A bridge whose consumers have read a whole partition, and the ways in which that partition loses records."""

import contextlib
from concurrent.futures import ThreadPoolExecutor

from tests.bridge.losses.consumers import TOPIC
from tests.support import kwire, sdk
from tests.support.asks import LATEST, connect
from tests.support.deployment import deployment
from tests.support.direct import Direct
from tests.support.losses import cut_log
from tests.support.server import ROOT_PASSWORD, ROOT_USER
from tests.support.wait import wait_until


def numbered(word, count):
    return [f"{word}-{number}" for number in range(count)]


KEPT, LOST = numbered("kept", 7), numbered("lost", 5)
OLD = KEPT + LOST
NAMES = {"stream": "kafka", "topic": TOPIC}
SECONDS = 90


class Rig:
    """kind: "0.11", "0.12", "node" for the stand-in, or "apache". The stack ends everything."""

    def __init__(self, stack, folder, kind, gateways, **settings):
        self.stack, self.folder, self.kind, self.has_cluster = stack, folder, kind, bool(gateways)
        self.consumers, self.runs = [], []

        settings |= {"crash_rules": True, "TOPIC_DURABILITY": "replicated", "AUTO_CREATE_TOPICS": "false"}
        self.bridge = stack.enter_context(deployment(kind, folder, gateways=gateways, **settings))
        stack.callback(lambda: print(*(one.log()[-3000:] for one in self.bridge.brokers), sep="\n"))

        with connect(self.bridge.gateway) as conn:
            assert kwire.mktopic(conn, TOPIC) == kwire.mktopic(conn, "probe") == 0
        assert (self.produce(KEPT), self.produce(LOST)) == (0, len(KEPT))

    # ---- consumers ----

    def start_consumers(self, clients):
        self.stack.callback(lambda: [run.result() for run in self.runs if run.done()])
        pool = self.stack.enter_context(ThreadPoolExecutor(2 * len(clients)))
        for client in clients:
            for reset in "earliest", "latest":
                self.consumers.append(one := client(self.bridge.bootstrap, reset, self.folder))
                self.stack.callback(one.closing.set)
                self.runs.append(pool.submit(one.run))

    def until_each(self, what, condition):
        def late():
            for run in self.runs:
                assert not run.done(), run.result()
            return [one for one in self.consumers if not condition(one)]

        wait_until(lambda: not late(), lambda: f"{what}: {late()}", SECONDS)

    def until_served(self):
        """Each gateway reaches Iggy again. The probe has its own topic, so it reveals no loss."""
        parts = [("probe", 0, kwire.batch(n=1))]
        if self.has_cluster:
            self.bridge.settle()
        for gateway in self.bridge.brokers:
            self._served(gateway, lambda conn: kwire.perr(kwire.produce(conn, parts, timeout=30_000)))

    def let_fetch(self, count=3):
        """Waits until each consumer has got a response to a Fetch that it sends from now on."""
        before = {one: one.fetches for one in self.consumers}
        self.until_each("more fetches", lambda one: one.fetches >= before[one] + count)

    # ---- requests ----

    def _served(self, gateway, request):
        def attempt():
            part = request(conn)
            assert part["err"] in (0, 3, 6), part
            return not part["err"] and part

        with connect(gateway) as conn:
            return wait_until(attempt, "the gateway serves the partition", SECONDS)

    def end(self):
        return self._served(self.bridge.gateway, lambda conn: kwire.list_offset(conn, TOPIC, 0, LATEST))["off"]

    def produce(self, values):
        """One batch through the last gateway; its offset."""
        parts = [(TOPIC, 0, kwire.batch([(None, value.encode()) for value in values]))]
        gateway = self.bridge.brokers[-1]
        return self._served(gateway, lambda conn: kwire.perr(kwire.produce(conn, parts, timeout=30_000)))["base"]

    @contextlib.contextmanager
    def sdk(self, address=None):
        client = sdk.Client(sdk.sdk_for(self.kind), address or self.bridge.server.iggy_address)
        with contextlib.closing(client):
            client.login(user=ROOT_USER, password=ROOT_PASSWORD)
            yield client

    def send(self, values):
        """One batch from Iggy's SDK. It also works during an outage."""
        with self.sdk() as client:
            client.send(**NAMES, to={"partition": 0}, messages=[sdk.message(value) for value in values])

    # ---- faults ----

    @contextlib.contextmanager
    def crash(self, gap_at=None, kept=KEPT):
        """During the block Iggy runs again, but the gateways do not reach it yet. gap_at: the partition shows
        this end, and continues behind a gap. Otherwise it uses the lost offsets again."""
        server, losses = self.bridge.server, self.bridge.losses
        with self.bridge.iggy_outage():
            assert server.stop() == 0
            cut_log(server, LOST[0].encode(), len(kept))
            server.start()

            if gap_at:
                losses.recover(is_synced=True)
                losses.partition(TOPIC, 0).end_at_crash = gap_at
            yield

    def lose(self):
        with self.crash():
            pass

    def purge(self):
        """Our listener continues its offsets after a purge, so it loses all messages in a crash instead."""
        if self.kind != "apache":
            with self.crash(kept=[]):
                return

        iggy = Direct(self.bridge.server.iggy_address)
        with contextlib.closing(iggy.client):
            iggy.purge(TOPIC)
            wait_until(lambda: not iggy.read(TOPIC, 0), "the purge")

    def recreate(self):
        iggy = Direct(self.bridge.server.iggy_address)
        with contextlib.closing(iggy.client):
            iggy.delete_topic(TOPIC)
            iggy.create_topic(TOPIC, 1, is_persisted=False)

    @contextlib.contextmanager
    def gateways_down(self):
        for gateway in self.bridge.brokers:
            assert gateway.stop() == 0
        yield
        for gateway in self.bridge.brokers:
            gateway.start()

    def recreate_while_down(self):
        with self.gateways_down():
            self.recreate()
