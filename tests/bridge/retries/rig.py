"""Gateways whose traffic with Iggy a test can count and hold, and a producer that the test steers."""

import collections
import contextlib
import itertools
import struct

from tests.bridge.kinds import APACHE
from tests.support import wire
from tests.support.application import read_log
from tests.support.asks import connect, done
from tests.support.deployment import deployment
from tests.support.direct import FROM_FIRST, FROM_OFFSET, STREAM, Direct, Record
from tests.support.faults import BY_CODE, HEADER
from tests.support.kwire import NOW, batch, mktopic, perr
from tests.support.losses import POLL, SEND
from tests.support.relay import Relay, _frames
from tests.support.wait import wait_until

KINDS = ["0.11", APACHE[0]]
RETRIABLE = (3, 6, 7)  # unknown partition, not the leader, timed out
UNAUTHORIZED = 41  # of Iggy
SIZE_AT, OPERATION_AT, CODE_AT, STATUS_AT = 48, 176, 196, 216  # in the header of an Iggy frame
REQUEST_ID, REPLY_ID = slice(168, 176), slice(200, 208)


class Tap(Relay):
    """Stands between the gateways and Iggy, and acts only on the requests for one topic.

    polls, polled_bytes: count the polls and their replies. denies_polls: each poll is unauthorized.
    hides: while it is set, a reply to a write stops its connection until drop(). hidden counts those replies.
    holds_poll: the next reply to a poll sets has_held_poll, and waits until that is cleared.
    false_offsets: each reply to a poll shows an end that is higher by this number."""

    def __init__(self, target):
        self.places, self.pending = (), {}
        self.writers = set()  # the connections that have carried a write
        self.polls, self.polled_bytes, self.denies_polls = 0, 0, False
        self.hides, self.hidden, self.false_offsets = False, 0, 0
        self.holds_poll, self.has_held_poll = False, False
        super().__init__([target], self._replies, self._requests)

    def _join(self, client, target):
        self.pending[client] = self.pending[target] = collections.deque()
        super()._join(client, target)

    def _command(self, frame):
        """POLL or SEND if the request is one of these for the topic."""
        body = frame[HEADER:]
        if frame[OPERATION_AT] == SEND and body.startswith(self.places, 4):
            return SEND

        is_poll = frame[OPERATION_AT] == BY_CODE and struct.unpack_from("<I", frame, CODE_AT) == (POLL,)
        return POLL if is_poll and body.startswith(self.places, 3 + body[2]) else None  # behind the consumer

    def _requests(self, source):
        for frame in _frames(source):
            if command := self._command(frame):
                self.polls += command == POLL
                self.pending[source].append((frame[REQUEST_ID], command))
            if command == SEND:
                self.writers.add(source)
            yield frame

    def _replies(self, source):
        pending = self.pending[source]
        for frame in _frames(source):
            command = pending.popleft()[1] if pending and pending[0][0] == frame[REPLY_ID] else None
            if command == SEND and self.hides:
                self.hidden += 1
                wait_until(lambda: not self.hidden, "the end of the test", 600)
                return

            if command == POLL and self.holds_poll:
                self.holds_poll, self.has_held_poll = False, True
                wait_until(lambda: not self.has_held_poll, "the end of the test", 600)

            if command == POLL:
                self.polled_bytes += len(frame)
                yield _denial(frame) if self.denies_polls else _with_higher_end(frame, self.false_offsets)
            else:
                yield frame

    def drop(self):
        """Closes the connections that stand, without their replies."""
        self.hides, self.hidden = False, 0
        self.holds_poll, self.has_held_poll = False, False

    def close(self):
        self.drop()
        super().close()


def _denial(reply):
    head = bytearray(reply[:HEADER])
    struct.pack_into("<I", head, SIZE_AT, HEADER)
    struct.pack_into("<I", head, STATUS_AT, UNAUTHORIZED)
    return head


def _with_higher_end(reply, count):
    if not count or len(reply) == HEADER:
        return reply

    changed, at = bytearray(reply), HEADER + 4
    struct.pack_into("<Q", changed, at, struct.unpack_from("<Q", reply, at)[0] + count)
    return changed


@contextlib.contextmanager
def started(kind, count, cluster="off", **settings):
    """Gateways with the nodes 1 to `count`, by default behind a Tap."""
    settings = {"between": Tap, "CLUSTER": cluster, "THREADS": 2, "AUTO_CREATE_TOPICS": "false"} | settings
    with deployment(kind, gateways=0, **settings) as gateways:
        for node in range(1, count + 1):
            gateways.add(node).settings["INSTANCE_ID"] = str(node)
        yield gateways


class Rig(contextlib.ExitStack):
    """A new topic with one partition. All gateways run at first, also those that an earlier test has ended."""

    numbers = itertools.count()

    def __init__(self, gateways, config=None):
        super().__init__()
        self.gateways, self.topic = gateways, f"t{next(self.numbers)}"
        self.tap = gateways.proxy if isinstance(gateways.proxy, Tap) else None
        self.callback(self._end)

        for node in gateways.nodes.keys() - gateways.running():
            gateways.restart(node)
        self.settle()

        with gateways.connect(1) as conn:
            assert mktopic(conn, self.topic, cfg=config) == 0
        if self.tap:
            self._aim_tap()

    def _aim_tap(self):
        with self.iggy() as iggy:
            stream, topic = iggy.client.stream(STREAM), iggy.client.topic(STREAM, self.topic)

        pairs = itertools.product((STREAM, stream["id"]), (self.topic, topic["id"]))
        self.tap.places = tuple(wire.ident(one) + wire.ident(other) for one, other in pairs)
        self.tap.polls, self.tap.polled_bytes, self.tap.denies_polls = 0, 0, False
        self.tap.false_offsets = 0

    def _end(self):
        if self.tap:
            self.tap.drop()
        for node in self.gateways.paused.copy():
            self.gateways.resume(node)
        for node, gateway in self.gateways.nodes.items():
            print(f"gateway {node}:", gateway.log()[-2000:])

    # ---- gateways ----

    def settle(self):
        if self.gateways.settings["CLUSTER"] == "on":
            self.gateways.settle()

    def leader(self, node=1):
        """The partition's leader according to this gateway. Without CLUSTER, that is the gateway itself."""
        if self.gateways.settings["CLUSTER"] == "off":
            return node
        with self.gateways.connect(node) as conn:
            return perr(conn.rq("Metadata", 9, {"topics": [{"name": self.topic}]})).get("leader", -1)

    def roles(self):
        """The leader, and another gateway."""
        leader = self.leader()
        return leader, min(self.gateways.nodes.keys() - {leader})

    def crash(self, node):
        """Kills the gateway, and starts it again."""
        self.gateways.kill(node)
        if self.tap:
            self.tap.drop()
        self.gateways.restart(node)

    # ---- Iggy, without a gateway ----

    @contextlib.contextmanager
    def iggy(self):
        direct = Direct(self.gateways.server.iggy_address)
        with contextlib.closing(direct.client):
            yield direct

    def messages(self):
        found, start = [], (FROM_FIRST, 0)
        with self.iggy() as iggy:
            while page := iggy.client.poll(STREAM, self.topic, 0, *start, count=1000)[-1]:
                found += page
                start = FROM_OFFSET, page[-1]["offset"] + 1
        return found

    def stored(self):
        """The values, without those of filler()."""
        return [one["payload"] for one in self.messages() if one["payload"][0]]

    def write_natively(self, values):
        with self.iggy() as iggy:
            for at in range(0, len(values), 100):
                iggy.write(self.topic, 0, [Record(0, NOW, None, value, []) for value in values[at : at + 100]])

    def purge(self):
        with self.iggy() as iggy:
            iggy.purge(self.topic)
        wait_until(lambda: not self.messages(), "the purge")

    def recreate(self):
        with self.iggy() as iggy:
            iggy.delete_topic(self.topic)
            iggy.create_topic(self.topic, 1)


class StandinRig(Rig):
    """For the stand-in, whose listener lets in no client of protocol 0.11. Its Kafka port shows what Iggy has."""

    def __init__(self, gateways):
        self.standin = gateways.cluster
        super().__init__(gateways)

    def _end(self):
        self.standin.hold_commits(False)
        self.standin.mend_disks()
        super()._end()

    def stored(self):
        return [value for _, value in read_log(self.gateways.server.bootstrap, self.topic, 0) if value[0]]

    def recreate(self):
        with self.gateways.connect(1) as conn:
            done(conn.rq("DeleteTopics", 4, {"names": [self.topic], "timeout": 60_000})["topics"][0])
            assert mktopic(conn, self.topic) == 0


def filler(count, size=1000):
    return [bytes(size)] * count


def numbered(count):
    return [b"%d" % number for number in range(count)]


class Producer:
    """An idempotent producer that has its id from this gateway. By default, a batch has one record, whose value
    is its sequence number."""

    def __init__(self, rig, node):
        self.rig, self.conns = rig, {}
        self.move(node)
        self.id = done(self.conn.rq("InitProducerId", 4, {}))["pid"]

    def move(self, node):
        """Continues on a new connection. The old one stays open."""
        self.conn = self.conns[node] = self.rig.enter_context(connect(self.rig.gateways[node]))
        return self

    def at(self, node):
        """Continues on its last connection to this gateway, if it has one."""
        if node not in self.conns:
            return self.move(node)
        self.conn = self.conns[node]
        return self

    def send(self, sequence, values=None, timeout=30_000, **fields):
        records = [(None, value) for value in values or [b"%d" % sequence]]
        part = {"p": 0, "rec": batch(records, **{"pid": self.id, "epoch": 0, "seq": sequence} | fields)}
        topics = [{"name": self.rig.topic, "parts": [part]}]
        self.conn.send("Produce", 7, {"acks": -1, "timeout": timeout, "topics": topics})

    def result(self):
        """The next response, or None after an error that a client retries."""
        part = perr(self.conn.response())
        return None if part["err"] in RETRIABLE else done(part)

    def deliver(self, sequence, values=None, **fields):
        """Repeats the batch until it is acknowledged, and returns that response."""

        def attempt():
            self.send(sequence, values, **fields)
            return self.result()

        return wait_until(attempt, f"the acknowledgement of sequence {sequence}", 90, pause=0.1)

    def deliver_all(self, sequences):
        """The same for several batches in flight. Returns their offsets."""
        offsets = {}

        def attempt():
            left = [one for one in sequences if one not in offsets]
            for one in left:
                self.send(one)
            offsets.update({one: part["base"] for one in left if (part := self.result())})
            return len(offsets) == len(sequences)

        wait_until(attempt, lambda: f"of {sequences}, only {offsets} are acknowledged", pause=0.1)
        return [offsets[one] for one in sequences]
