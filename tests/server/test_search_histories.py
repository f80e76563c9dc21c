"""In random histories of a partition, each search by time has the result of a plain scan (D3-2, D3-7)."""

import contextlib
import random
import struct

import pytest

from tests.bridge.kinds import APACHE
from tests.support import effort, kwire, wire
from tests.support.asks import EARLIEST, LATEST, TOPIC_RESOURCE, connect, done
from tests.support.bridge import another_gateway
from tests.support.deployment import deployment
from tests.support.wait import wait_until

TOPIC, GREATEST = "history", -3
RETRIED = (5, 6, 7)
MIB = 1 << 20
HOUR_MS = 3_600_000
SECONDS = 90
CONFIGS = {"retention.ms": "-1", "segment.bytes": str(MIB), "message.timestamp.after.max.ms": str(10_000 * HOUR_MS)}


def served(request):
    """The partition's part of the first response without an error that clients retry."""
    return done(wait_until(lambda: (part := request())["err"] not in RETRIED and part, "a response", SECONDS))


class History:
    """`records` has the offset, time and size of each record, as a consumer gets them."""

    def __init__(self, stack, kind, dice):
        self.stack, self.dice, self.kind, self.is_embedded = stack, dice, kind, kind == "embedded"
        self.deployed = stack.enter_context(deployment(kind, iggy=True))
        self.conn = stack.enter_context(connect(self.deployed))
        assert kwire.mktopic(self.conn, TOPIC, 1, CONFIGS, rf=-1) == 0

        self.other = self.deployed if self.is_embedded else stack.enter_context(another_gateway(self.deployed))
        self.records, self.live_ms = [], kwire.NOW - HOUR_MS

    def listed(self, time_ms):
        return served(lambda: kwire.list_offset(self.conn, TOPIC, 0, time_ms, v=7))

    def scan(self):
        start, end = self.listed(EARLIEST)["off"], self.listed(LATEST)["off"]
        self.records = [one for one in self.records if one[0] >= start]
        while (offset := self.records[-1][0] + 1 if self.records else start) < end:
            part = served(lambda: kwire.perr(kwire.fetch(self.conn, [(TOPIC, 0, offset)])))
            for batch in kwire.batches(part["rec"]):
                self.records += [(one.off, one.ts, len(one.val)) for one in batch["recs"] if one.off >= offset]

    def compare(self):
        times = [time_ms for _, time_ms, _ in self.records]
        wanted = [self.dice.choice(times) + self.dice.choice((-1, 0, 1)) for _ in range(4)]
        wanted += [GREATEST, self.dice.choice((0, max(times), max(times) + 1))]
        self.dice.shuffle(wanted)

        for time_ms in wanted[: self.dice.randint(0, len(wanted))]:
            least_ms = max(times) if time_ms == GREATEST else time_ms
            expected = next((one[:2] for one in self.records if one[1] >= least_ms), (-1, -1))
            found = self.listed(time_ms)
            assert (found["off"], found["ts"]) == expected, time_ms

    # ---- appends ----

    def draw_records(self):
        """Times and values: live ones, a backfill or a mix, sometimes with one from a clock that is ahead."""
        dice, count = self.dice, self.dice.randint(1, 30)
        self.live_ms += dice.randrange(100)
        first_ms = self.live_ms - dice.choice((0, 0, dice.randrange(168 * HOUR_MS)))
        step_ms, spread_ms = dice.choice(((1, 1), (0, 1), (0, 500)))

        times = [first_ms + number * step_ms + dice.randrange(spread_ms) for number in range(count)]
        if dice.random() < 0.2:
            times[dice.randrange(count)] += dice.randrange(2000 * HOUR_MS)
        return times, bytes(dice.choice((10, 20_000, 30_000)))

    def produce_at(self, conn):
        times, value = self.draw_records()
        deltas = [time_ms - times[0] for time_ms in times]
        batch = kwire.batch([(None, value)] * len(times), ts=times[0], deltas=deltas)
        served(lambda: kwire.perr(kwire.produce(conn, [(TOPIC, 0, batch)], timeout=30_000)))

    def produce(self):
        self.produce_at(self.conn)

    def produce_elsewhere(self):
        with connect(self.other) as conn:
            self.produce_at(conn)

    def produce_with_append_time(self):
        self.set_timestamp_type("LogAppendTime")
        self.produce()
        self.set_timestamp_type("CreateTime")

    def set_timestamp_type(self, value):
        configs = [{"name": "message.timestamp.type", "op": 0, "value": value}]
        resources = [{"type": TOPIC_RESOURCE, "name": TOPIC, "configs": configs}]
        served(lambda: self.conn.rq("IncrementalAlterConfigs", 1, {"res": resources})["res"][0])

    def iggy(self):
        return wire.Client(self.deployed.iggy_server.iggy_address)

    def send_as_iggy_client(self):
        """The times in one of Iggy's batches differ by little more than an hour."""
        times, value = self.draw_records()
        messages = [(0, min(time_ms, min(times) + HOUR_MS) * 1000, value, b"") for time_ms in times]
        with self.iggy() as iggy:
            iggy.send_messages("kafka", TOPIC, wire.to_partition(0), messages)

    # ---- removals and restarts ----

    def delete_records(self):
        """The embedded log deletes up to any offset, and Iggy a closed segment. In a cluster, only the primary would."""
        if self.is_embedded:
            parts = [{"p": 0, "off": self.dice.choice(self.records)[0]}]
            done(kwire.perr(self.conn.rq("DeleteRecords", 1, {"topics": [{"name": TOPIC, "parts": parts}], "timeout": 30_000})))
        elif self.kind != "apache-cluster" and sum(size for *_, size in self.records) > 2 * MIB:
            with self.iggy() as iggy:
                iggy.call(wire.DELETE_SEGMENTS, wire.ident("kafka") + wire.ident(TOPIC) + struct.pack("<II", 0, 1))
            wait_until(lambda: self.listed(EARLIEST)["off"] > self.records[0][0], "a later start", SECONDS)

    def restart_broker(self):
        (broker,) = self.deployed.brokers
        assert broker.stop() == 0
        broker.start()
        self.conn = self.stack.enter_context(connect(self.deployed))

    def restart_storage(self):
        """Iggy 0.10.0 can fail to read a partition if it restarts after a deletion of segments."""
        if self.is_embedded:
            self.restart_broker()
        elif self.kind != "apache" or self.records[0][0] == 0:
            self.deployed.back_up_iggy()


@pytest.mark.parametrize("kind", ["embedded", "node", *APACHE])
def test_a_search_by_time_has_the_result_of_a_plain_scan(kind):
    dice = random.Random(effort.seed())
    with contextlib.ExitStack() as stack:
        history = History(stack, kind, dice)
        steps = [history.produce] * 24 + [history.produce_elsewhere, history.send_as_iggy_client, history.delete_records] * 6
        steps += [history.produce_with_append_time] * 2 + [history.restart_broker, history.restart_storage]
        steps *= effort.size(1, 10)
        dice.shuffle(steps)

        for step in [history.produce, *steps]:
            print(step.__name__)
            step()
            history.scan()
            history.compare()
