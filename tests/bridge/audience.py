"""Consumers on plain connections that send seeded Fetches at the same time. answers.py judges them."""

import collections
import time

from tests.bridge.answers import UNKNOWN_ID, Read, check_limits
from tests.support.kwire import fetch, fetch_body, perr, pparts, topic_id
from tests.support.wait import wait_until

MIB = 1 << 20
BY_NAME, BY_ID = 11, 13  # versions of Fetch
GROUP_DENIED = 30
LONG_WAIT_MS = 60_000
ANSWER_SECONDS = 50  # less than the long wait, which would end with the records in any case
LIMITS = (1, 300, 2000, 20_000, MIB, MIB)
QUIET = "quiet"  # a topic with three partitions that never changes

# offsets: by Partition
Ask = collections.namedtuple(
    "Ask", "offsets wait_ms min_bytes bytes_max partition_bytes_max", defaults=(0, 1, MIB, MIB)
)


class Audience:
    """Consumer 0 keeps its rights. fresh_s: how old the gateway's knowledge may be."""

    def __init__(self, conns, partitions, rng, fresh_s):
        self.conns, self.partitions, self.rng, self.fresh_s = dict(enumerate(conns)), partitions, rng, fresh_s
        self.ids = {}  # by the topic's name
        self.doubtful = set()  # consumers whose right is withdrawn, which the gateway has not shown yet
        self.denied = set()
        self.records_count = 0  # that were compared

    @property
    def allowed(self):
        return [consumer for consumer in self.conns if consumer not in self.doubtful | self.denied]

    # ---- one Fetch of each consumer ----

    def fetch(self, asks, meanwhile=None):
        """asks: by consumer. Returns the reads of consumers that have the right."""
        self.notice_denials()
        ends = {partition: partition.end_shown for partition in self.partitions}
        keys = {consumer: self._send(consumer, ask) for consumer, ask in asks.items()}
        if meanwhile:
            meanwhile()

        by_partition = collections.defaultdict(list)
        for consumer, ask in asks.items():
            response = self.conns[consumer].recv(ANSWER_SECONDS)
            assert isinstance(response, dict) and response["err"] == 0, response
            answers = pparts(response)
            assert answers.keys() == set(keys[consumer].values())

            is_decisive = len(answers) == 1 and ask.wait_ms in (0, LONG_WAIT_MS)
            reads = {
                one: Read(consumer, ask.offsets[one], ends[one], is_decisive, bool(meanwhile), answers[key])
                for one, key in keys[consumer].items()
            }
            check_limits(list(reads.values()), ask.bytes_max, ask.partition_bytes_max)
            for partition, read in reads.items():
                if consumer in self.denied:
                    assert read.answer["err"] and not read.records, f"without the right: {partition}: {read}"
                elif consumer not in self.doubtful or read.records:
                    by_partition[partition].append(read)

        for partition, reads in by_partition.items():
            partition.check(reads)
            self.records_count += sum(len(read.records) for read in reads)
        return [read for reads in by_partition.values() for read in reads]

    def _send(self, consumer, ask):
        """Returns the key of each partition in the response."""
        version = self.rng.choice((BY_NAME, BY_ID))
        names = self.ids if version == BY_ID else {topic: topic for topic in self.ids}
        keys = {one: (names[one.topic], one.number) for one in ask.offsets}
        parts = [(*keys[one], at, {"max": ask.partition_bytes_max}) for one, at in ask.offsets.items()]

        body = fetch_body(version, parts, wait=ask.wait_ms, min=ask.min_bytes, max=ask.bytes_max)
        self.conns[consumer].send("Fetch", version, body)
        return keys

    def notice_denials(self):
        """Once another request shows that a right is withdrawn (D13-33), no Fetch may return records.
        FindCoordinator does not depend on the rights of the gateway's own user."""
        for consumer in sorted(self.doubtful):
            if self.conns[consumer].rq("FindCoordinator", 3, {"key": "g"})["err"] == GROUP_DENIED:
                self.doubtful.remove(consumer)
                self.denied.add(consumer)
        return not self.doubtful

    # ---- ways to read ----

    def roam(self, rounds, meanwhile=None):
        """Most consumers continue, and the others seek. All have limits of their own."""
        for number in range(rounds):
            asks = {consumer: self._draw(consumer) for consumer in self.conns}
            self.fetch(asks, meanwhile if number == 0 else None)

    def _draw(self, consumer):
        rng, offsets = self.rng, {}
        for one in rng.sample(self.partitions, rng.choice((1, 1, 2, len(self.partitions)))):
            anywhere = rng.randint(max(one.start - 2, 0), one.end)
            recent = max(one.end - rng.randrange(8), 0)
            own = one.positions.get(consumer, one.start)
            other = one.positions.get(rng.choice(list(self.conns)), one.start)
            offsets[one] = rng.choice((own, own, own, other, anywhere, recent))

        wait_ms, min_bytes = rng.choice(((0, 1), (0, 0), (5, 1), (5, 3000)))
        return Ask(offsets, wait_ms, min_bytes, rng.choice(LIMITS), rng.choice(LIMITS))

    def read_at(self, partition, offset, bytes_max=MIB):
        return self.fetch(dict.fromkeys(self.conns, Ask({partition: offset}, bytes_max=bytes_max)))

    def go_on(self, partition, bytes_max):
        offsets = {consumer: partition.positions.get(consumer, partition.start) for consumer in self.conns}
        self.fetch({consumer: Ask({partition: at}, bytes_max=bytes_max) for consumer, at in offsets.items()})

    def wait_at_end(self, partition, write):
        """New records end the wait of every consumer (D2-41)."""
        offsets = {partition: partition.end}
        asks = {one: Ask(offsets, LONG_WAIT_MS, 1, self.rng.choice(LIMITS)) for one in self.allowed}
        reads = self.fetch(asks, write)
        empty = [str(read) for read in reads if not read.records and not read.answer["err"]]
        assert not empty, f"the wait ended without the new records: {partition}: {empty}"

    def catch_up(self, partition, offset):
        """Every consumer reads from this offset to the end, and repeats a Fetch after an error."""
        offsets = dict.fromkeys(self.allowed, offset)

        def step():
            for read in self.fetch({one: Ask({partition: at}, LONG_WAIT_MS) for one, at in offsets.items()}):
                offsets[read.consumer] += len(read.records)
                if offsets[read.consumer] == partition.end:
                    del offsets[read.consumer]
            return not offsets

        wait_until(step, pause=0.002)
        partition.is_troubled = False
        partition.beyond.clear()

    # ---- the end of the tolerance ----

    def read_quiet_topic(self):
        """A request from each connection to each node. Returns whether all had records."""
        conns = [self.conns[consumer] for consumer in self.allowed]
        for conn in conns:
            for number in range(3):
                conn.send("Fetch", BY_NAME, fetch_body(BY_NAME, [(QUIET, number, 0)], wait=0))
        return all([perr(conn.recv())["rec"] for conn in conns for _ in range(3)])

    def settle(self):
        """A page's age counts from its arrival. So the time begins after the answers to later requests."""
        self.read_quiet_topic()
        time.sleep(self.fresh_s)
        for partition in self.partitions:
            partition.settle()

    def learn_id(self, topic):
        """After settle(), when the topic is new. The id of an earlier topic with this name is unknown."""
        conn, old = self.conns[0], self.ids.get(topic)
        if old:
            answer = perr(fetch(conn, [(old, 0, 0)], BY_ID, wait=0))
            assert (answer["err"], answer["rec"]) == (UNKNOWN_ID, b""), f"the old id of {topic} is served"

        self.ids[topic] = topic_id(conn, topic)
        assert self.ids[topic] != old
