"""A waiting consumer gets a write without a poll (D2-55), and it gets what Iggy has stored."""

import contextlib
import itertools
import random
import statistics
import time

import pytest

from tests.bridge.apache import nodes
from tests.bridge.kinds import ALL, APACHE, protocol_of
from tests.support import effort, kwire
from tests.support.asks import connect, write
from tests.support.bridge import gateway
from tests.support.deployment import deployment
from tests.support.faults import Faults
from tests.support.kwire import batch, batches, fetch_body, mktopic, perr, produce
from tests.support.permissions import Root
from tests.support.wait import wait_until
from tests.support.wire import ident

pytestmark = [pytest.mark.build("asan"), pytest.mark.spread]

POLL, TOPIC, LISTING = 100, 300, 301  # codes of src/iggy/commands.def
SEND, PURGE = 160, 135  # operations
POLLING = ["0.11", APACHE[0]]
LONG_WAIT_MS = 60_000
STEPS, ATTEMPTS = 8, 5
TOPICS = {"plain": {}, "appended": {"message.timestamp.type": "LogAppendTime"}, "packed": {"compression.type": "gzip"}}


def ask(conn, topics, offset, wait_ms=LONG_WAIT_MS):
    conn.send("Fetch", 11, fetch_body(11, [(topic, 0, offset) for topic in topics], wait=wait_ms))


def records_of(answer):
    return [record for one in batches(answer["rec"] or b"") for record in one["recs"]]


def fields_of(records):
    return [(record.off, record.ts, record.key, record.val, record.hdrs) for record in records]


def read(conn, topic, offset, end, has_asked=False):
    """Errors are repeated, as clients do."""
    found, deadline = [], time.monotonic() + 120
    while (next_offset := found[-1].off + 1 if found else offset) < end:
        if not has_asked:
            ask(conn, [topic], next_offset)
        answer, has_asked = perr(conn.recv(120)), False
        assert time.monotonic() < deadline, answer
        found += [record for record in records_of(answer) if next_offset <= record.off < end]
    return found


def stored(conn, topic, data):
    """The offset of a batch, which is sent until it has one."""
    answers = (perr(produce(conn, [(topic, 0, data)], timeout=30_000)) for _ in itertools.count())
    return wait_until(lambda: (one := next(answers))["err"] == 0 and one["base"] >= 0 and one, seconds=120)["base"]


def random_batch(rng, **producer):
    """Repeated names and null values of headers need an envelope. Far times and -1 need a marker."""

    def some_bytes():
        return rng.choice([None, b"", rng.randbytes(rng.choice([5, 300, 30_000]))])

    count = rng.randint(1, 4)
    headers = [[], [(b"a", b"1")], [(b"a", b"1"), (b"a", None)]]
    records = [(some_bytes(), some_bytes(), rng.choice(headers)) for _ in range(count)]
    time_ms = rng.choice([kwire.NOW, kwire.NOW, 0, -1])
    deltas = [0, *(rng.choice([0, 7, -(10**9)]) if time_ms > 0 else 0 for _ in range(count - 1))]
    return batch(records, ts=time_ms, deltas=deltas, codec=rng.choice([None, None, "gzip", "zstd"]), **producer), count


class History:
    """One consumer follows a topic through the gateway that gets most of its writes."""

    def __init__(self, bridge, other, topic, rng):
        self.bridge, self.topic, self.rng = bridge, topic, rng
        self.consumer, self.producer, self.other = connect(bridge), connect(bridge), connect(other)

    def step(self, offset):
        """Writes while the consumer waits at the offset. Returns what it gets."""
        kind = self.rng.choice(["one", "one", "several", "retry", "other", "lost" if self.bridge.proxy else "one"])
        producer = {}
        if kind in ("retry", "lost"):
            request = {"txid": None, "timeout": 1000}
            given = wait_until(lambda: (one := self.producer.rq("InitProducerId", 1, request))["err"] == 0 and one)
            producer = {"pid": given["pid"], "epoch": given["epoch"], "seq": 0}
        data, count = random_batch(self.rng, **producer)

        ask(self.consumer, [self.topic], offset)
        if kind == "lost":
            self.bridge.proxy.lose_answer(SEND)
        if kind == "several":  # the gateway joins those that wait
            for _ in range(3):
                parts = [{"p": 0, "rec": random_batch(self.rng)[0]}]
                self.producer.send("Produce", 7, {"txid": None, "acks": -1, "timeout": 30_000, "topics": [{"name": self.topic, "parts": parts}]})
            for _ in range(3):
                self.producer.recv()

        base = stored(self.other if kind == "other" else self.producer, self.topic, data)
        if kind == "retry":
            produce(self.producer, [(self.topic, 0, data)])
        return read(self.consumer, self.topic, offset, base + count, has_asked=True)

    def leave_a_page(self):
        """Before an event, the cache gets a write whose offsets Iggy may use again."""
        self.step(self.end)

    def follow(self):
        """The first record shows where the partition continues."""
        data, count = random_batch(self.rng)
        base = stored(self.producer, self.topic, data)
        seen = read(self.consumer, self.topic, base, base + count)
        for _ in range(effort.size(STEPS, 10 * STEPS)):
            seen += self.step(seen[-1].off + 1)

        self.end = seen[-1].off + 1
        return seen

    def close(self):
        for conn in self.consumer, self.producer, self.other:
            conn.close()


def purge(bridge):
    with contextlib.closing(Root(bridge.server.iggy_address).client) as iggy:
        for topic in TOPICS:
            iggy.call(PURGE, ident("kafka") + ident(topic))

    with connect(bridge) as conn:
        for topic in TOPICS:
            wait_until(lambda topic=topic: kwire.list_offset(conn, topic, 0, 0)["off"] == -1, "the purge", 120, pause=0.1)


def create(bridge):
    with connect(bridge) as conn:
        for topic, settings in TOPICS.items():
            assert mktopic(conn, topic, cfg=settings) == 0


def recreate(bridge):
    with connect(bridge) as conn:
        conn.rq("DeleteTopics", 1, {"names": list(TOPICS), "timeout": 60_000})
    create(bridge)


def fail_over(bridge):
    """A single server restarts."""
    if bridge.proxy:
        bridge.server.stop()
        bridge.server.start()
        return

    (leader,) = wait_until(lambda: len(found := set(nodes.leaders(bridge.server).values())) == 1 and found - {None})
    bridge.server.stop(leader)


@pytest.mark.parametrize("kind", ALL)
def test_a_waiting_consumer_gets_what_a_new_gateway_reads_later(kind, tmp_path):
    rng = random.Random(effort.seed())
    events = [create, recreate, *([purge] if protocol_of(kind) == "0.11" else []), fail_over]

    with contextlib.ExitStack() as stack:
        bridge = stack.enter_context(deployment(kind, between=None if kind == "apache-cluster" else Faults, THREADS=2))
        address = ",".join(getattr(bridge.server, "addresses", [bridge.server.iggy_address]))
        other = stack.enter_context(gateway(address, **bridge.settings))
        histories = [stack.enter_context(contextlib.closing(History(bridge, other, topic, rng))) for topic in TOPICS]

        for event in events:
            event(bridge)
            seen = {history.topic: history.follow() for history in histories}

            with gateway(address, **bridge.settings) as new, connect(new) as conn:
                for topic, records in seen.items():
                    later = read(conn, topic, records[0].off, records[-1].off + 1)
                    assert fields_of(later) == fields_of(records), (event.__name__, topic)

            for history in histories:
                history.leave_a_page()


@pytest.mark.parametrize("kind", POLLING)
def test_a_write_is_not_served_before_iggy_has_acknowledged_it(kind):
    with deployment(kind, between=Faults) as bridge, connect(bridge) as producer, connect(bridge) as consumer:
        assert mktopic(producer, "orders") == 0
        bridge.proxy.refused_operation = SEND

        ask(consumer, ["orders"], 0)
        while not bridge.proxy.counts["58"]:
            assert perr(produce(producer, [("orders", 0, batch([(None, b"refused")]))], timeout=300, t=60))["err"] != 0
        bridge.proxy.cut_all()  # with the last attempt, if that is still on its way
        bridge.proxy.refused_operation = None

        with connect(bridge) as second:
            stored(second, "orders", batch([(None, b"stored")]))
        assert [record.val for record in read(consumer, "orders", 0, 1, has_asked=True)] == [b"stored"]


@pytest.mark.parametrize("kind", POLLING)
@pytest.mark.protocol_0_11
def test_the_writes_of_a_gateway_cost_its_consumers_few_requests_and_hide_no_other_write(kind):
    """A busy machine delays a consumer until the gateway must ask again, so the best attempt counts."""
    topics, rounds = [f"orders-{number}" for number in range(10)], 10
    with contextlib.ExitStack() as stack:
        bridge = stack.enter_context(deployment(kind, between=Faults, THREADS=1))
        producer, *consumers = (stack.enter_context(connect(bridge)) for _ in range(len(topics) + 1))
        for topic, consumer in zip(topics, consumers, strict=True):
            assert mktopic(producer, topic) == 0
            ask(consumer, [topic], 0)

        def deliver(writer):
            for topic, consumer in zip(topics, consumers, strict=True):
                offset = write(writer, topic, [topic.encode()])
                assert [record.val for record in read(consumer, topic, offset, offset + 1, has_asked=True)] == [topic.encode()]
                ask(consumer, [topic], offset + 1)

        def requests():
            """Of rounds that each end with a look for other writers."""
            before = bridge.proxy.commands.copy()
            for _ in range(rounds):
                deliver(producer)
                looks = bridge.proxy.commands[TOPIC] + bridge.proxy.commands[LISTING]
                wait_until(lambda looks=looks: bridge.proxy.commands[TOPIC] + bridge.proxy.commands[LISTING] > looks, pause=0.005)
            return bridge.proxy.commands - before

        attempts = (requests() for _ in range(4 * ATTEMPTS))
        assert any(asked[POLL] + asked[TOPIC] <= rounds * len(topics) // 2 for asked in attempts)

        def listings_until_found(topic, consumer):
            """The other writer's record has the size of the gateway's own."""
            deliver(producer)
            offset = write(other, topic, [topic.encode()])
            before = bridge.proxy.commands[LISTING]
            assert read(consumer, topic, offset, offset + 1, has_asked=True)
            ask(consumer, [topic], offset + 1)
            return bridge.proxy.commands[LISTING] - before

        other = stack.enter_context(connect(stack.enter_context(gateway(bridge.server.iggy_address, **bridge.settings))))
        assert statistics.median(map(listings_until_found, topics, consumers, strict=True)) <= 2
