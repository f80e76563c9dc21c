"""Shared records change no answer: what many consumers get is what a direct read of Iggy finds, through every
kind of change. answers.py has the rules. --seed chooses the seed of the short test."""

import functools
import itertools
import os
import random
import shutil

import pytest

from tests.bridge.answers import DENIED, Partition
from tests.bridge.audience import MIB, QUIET, Audience
from tests.bridge.kinds import APACHE, protocol_of
from tests.support import effort, wire
from tests.support.asks import write
from tests.support.deployment import deployment
from tests.support.direct import Direct, Record
from tests.support.faults import Named
from tests.support.kwire import NOW, batch, mktopic, perr, produce
from tests.support.permissions import PASSWORD, log_in, permissions
from tests.support.server import ROOT_PASSWORD, ROOT_USER
from tests.support.standin import Standin
from tests.support.wait import wait_until

pytestmark = pytest.mark.build("asan")

SEED = effort.seed(1)
PARTITIONS = {"by-kafka": 2, "by-iggy": 1}  # the name says which client creates the topic
CONSUMERS = 5  # and one more, whose right is withdrawn
SMALL_BYTES = 1500  # a limit that leaves most of a partition for the next Fetch
ONLY_USERS = b"\1" * 4 + b"\0" * 7  # permissions for the server and its users, and none for topics

# Only protocol 0.11 has purges. So our server accepts all versions, and a proxy refuses the newer ones.
BRIDGES = {
    "0.11": ("any", functools.partial(Named, version=wire.VERSION)),
    "0.12": ("any", None),
    "cluster": ("any", Standin),
    "apache": ("apache", None),
}

# The topics for which Iggy may reserve offsets. None has retention. Our listener reserves none, unless it has
# the name of a release of Iggy.
RESERVING = {"0.11": PARTITIONS, "0.12": [], "cluster": []}


class Story:
    """Changes Iggy while the audience reads. After each change, the partitions are read directly."""

    def __init__(self, kind, bridge, seed):
        self.kind, self.bridge, self.rng = kind, bridge, random.Random(seed)
        self.numbers = itertools.count()
        self.direct = Direct(bridge.server.iggy_address)
        self.admin = log_in(bridge.bootstrap, ROOT_USER, ROOT_PASSWORD)
        reserving = RESERVING[protocol_of(kind)]
        self.partitions = [Partition(topic, n, topic in reserving) for topic, count in PARTITIONS.items() for n in range(count)]

        self.direct.create("reader", permissions(everywhere=True))
        conns = [log_in(bridge.bootstrap, ROOT_USER, ROOT_PASSWORD) for _ in range(CONSUMERS)]
        conns.append(log_in(bridge.bootstrap, "reader"))

        # 5 ms for clocks that count whole milliseconds. The stand-in's followers are another 100 ms late.
        self.audience = Audience(conns, self.partitions, self.rng, 0.205 if kind == "cluster" else 0.105)

        assert mktopic(self.admin, QUIET, 3) == 0
        for number in range(3):
            write(self.admin, QUIET, [b"quiet"], number)
        for topic in PARTITIONS:
            self.create(topic)
        for partition in self.partitions:
            self.append(partition, 40, self.write_directly)

        self.audience.settle()
        for topic in PARTITIONS:
            self.audience.learn_id(topic)

    # ---- writing ----

    def draw_record(self):
        """No two values are equal, so an old record never passes for a new one."""
        rng, number = self.rng, next(self.numbers)
        (size,) = rng.choices((0, 100, 1000, 40_000), (20, 20, 8, 1))
        headers = [(b"h%d" % n, b"%d" % number) for n in range(rng.choice((0, 0, 1, 3)))]
        key = rng.choice((None, b"key %d" % number))
        return Record(None, NOW + rng.randrange(1000), key, b"%d " % number + rng.randbytes(size), headers)

    def write_directly(self, partition, records):
        self.direct.write(partition.topic, partition.number, records)

    def write_by_gateway(self, partition, records):
        values = [self.rng.choices((one.value, None, b""), (18, 1, 1))[0] for one in records]
        fields = [(one.key, value, one.headers) for one, value in zip(records, values, strict=True)]
        data = batch(fields, ts=NOW, deltas=[one.time_ms - NOW for one in records])

        def is_stored():
            answer = perr(produce(self.admin, [(partition.topic, partition.number, data)], timeout=30_000))
            assert answer["err"] == 0 or partition.is_shaken or partition.is_troubled, answer
            partition.end_shown = answer["base"] + len(records)
            return answer["err"] == 0

        wait_until(is_stored)

    def append(self, partition, count, writer=None):
        writer = writer or self.rng.choice((self.write_directly, self.write_by_gateway))
        while count > 0:
            records = [self.draw_record() for _ in range(min(count, self.rng.randint(1, 25)))]
            writer(partition, records)
            count -= len(records)
        self.read_news(partition)

    def read_news(self, partition):
        offset = partition.end if partition.log else None
        partition.log = partition.log + self.direct.read(partition.topic, partition.number, offset)

    def create(self, topic):
        if topic == "by-iggy":
            self.direct.create_topic(topic, PARTITIONS[topic])
        else:
            assert mktopic(self.admin, topic, PARTITIONS[topic], {"segment.bytes": str(MIB)}) == 0

    def of_topic(self, topic):
        return [partition for partition in self.partitions if partition.topic == topic]

    # ---- reading around a change ----

    def around(self, partition, change, is_watched):
        """The gateway has just read the records that the change removes. is_watched: the consumers ask for
        them again at once. Otherwise they are in the middle of the partition, and continue after 100 ms."""
        audience, start = self.audience, partition.start
        if is_watched:
            audience.settle()
            inside = [start + n for n in range(6) if start + n not in partition.stops]
            audience.read_at(partition, inside[0])
            change()
            for offset in inside[:2]:
                audience.read_at(partition, offset)
            audience.roam(1)
        else:
            audience.read_at(partition, start, SMALL_BYTES)
            audience.go_on(partition, SMALL_BYTES)
            change()
        audience.settle()

    def recover(self, partition):
        self.audience.go_on(partition, SMALL_BYTES)
        for one in self.partitions:
            self.audience.catch_up(one, one.start)
        self.audience.roam(2)

    def refill(self, partition, count, writer=None):
        """As many records as were removed, or more. So the end does not show the change."""
        self.append(partition, count + self.rng.choice((0, 0, 5)), writer)

    # ---- the changes ----

    def write_records(self, is_watched):
        for partition in self.partitions:
            for writer in (self.write_by_gateway, self.write_directly):
                append = functools.partial(self.append, partition, self.rng.randint(1, 6), writer)
                if is_watched:
                    self.audience.wait_at_end(partition, append)
                else:
                    self.audience.roam(2, append)

        # No consumer waits for these records, so only the gateway's own requests can show them.
        ends = {partition: partition.end for partition in self.partitions}
        for partition, end in ends.items():
            self.audience.read_at(partition, end)
            self.append(partition, 1, self.write_directly)
        self.audience.settle()
        for partition, end in ends.items():
            self.audience.read_at(partition, end)
        self.audience.roam(2)

    def purge(self, is_watched):
        partition = self.rng.choice(self.partitions)

        def change():
            self.direct.purge(partition.topic)
            for one in self.of_topic(partition.topic):
                wait_until(lambda one=one: not self.direct.read(one.topic, one.number))
                count = len(one.log)
                one.replace([])
                self.refill(one, count, self.write_directly if is_watched else None)

        self.around(partition, change, is_watched)
        self.recover(partition)

    def create_again(self, is_watched):
        topic = "by-iggy" if is_watched else self.rng.choice(list(PARTITIONS))
        partition = self.of_topic(topic)[0]

        def change():
            if topic == "by-iggy":
                self.direct.delete_topic(topic)
            else:
                assert self.admin.rq("DeleteTopics", 3, {"names": [topic]})["topics"][0]["err"] == 0
            self.create(topic)

            for one in self.of_topic(topic):
                count = len(one.log)
                one.replace([])
                self.refill(one, count, self.write_directly if is_watched else None)

        self.around(partition, change, is_watched)
        self.audience.learn_id(topic)
        self.recover(partition)

    def delete_segment(self, is_watched):
        partition = self.rng.choice(self.of_topic("by-kafka"))
        for _ in range(5):
            self.write_directly(partition, [self.draw_record()._replace(value=self.rng.randbytes(MIB // 4))])
        self.append(partition, 20)

        def read():
            return self.direct.read(partition.topic, partition.number)

        def change():
            self.direct.delete_segments(partition.topic, partition.number, 1)
            wait_until(lambda: read()[0].offset > partition.start)
            partition.replace(read())

        self.around(partition, change, is_watched)
        self.recover(partition)

    def withdraw_right_of_gateway(self, is_watched):
        partition, logs = self.rng.choice(self.partitions), [one.log for one in self.partitions]

        def change():
            self.direct.permit("gateway", ONLY_USERS)
            for one in self.partitions:
                one.replace([])

        self.around(partition, change, is_watched)
        self.audience.go_on(partition, SMALL_BYTES)
        reads = self.audience.read_at(partition, logs[self.partitions.index(partition)][0].offset)
        assert {read.answer["err"] for read in reads} == {DENIED}

        self.direct.permit("gateway", permissions(everywhere=True))
        for one, log in zip(self.partitions, logs, strict=True):
            one.replace(log)
        self.audience.settle()
        self.recover(partition)

    def lose_tail(self, is_watched):
        """The server starts again on a copy of its data that lacks the newest records."""
        partition, server = self.rng.choice(self.partitions), self.bridge.server
        data = server.folder / "data-0" if self.kind == "apache" else server.data
        copy, kept = f"{data}-copy", partition.log

        def start():
            server.start()
            self.direct = Direct(server.iggy_address)
            for one in self.partitions:
                one.is_troubled = True
                log = kept if one is partition else one.log
                wait_until(lambda one=one, log=log: self.direct.read(one.topic, one.number) == log)

        if self.kind == "apache":  # only a stop writes its newest records
            server.stop()
            shutil.copytree(data, copy)
            start()
            wait_until(self.audience.read_quiet_topic)
        else:
            server.pause()
            shutil.copytree(data, copy)
            server.resume()

        self.append(partition, 30, self.write_directly)
        self.audience.catch_up(partition, kept[-1].offset + 1)

        def change():
            server.kill()
            shutil.rmtree(data)
            os.rename(copy, data)
            start()
            partition.replace(kept)
            self.refill(partition, 30, self.write_directly)
            wait_until(self.audience.read_quiet_topic)

        self.around(partition, change, is_watched)
        self.recover(partition)

    def fail_over(self, is_watched):
        """The stand-in has one copy, so it loses nothing."""
        partition, cluster = self.rng.choice(self.partitions), self.bridge.cluster
        node = cluster.primary(partition.topic, partition.number)

        def change():
            for one in self.partitions:
                one.is_troubled = True
            if is_watched:
                cluster.move_all()
            else:
                cluster.stop(node)
            self.append(partition, 10, self.write_directly)
            cluster.start(node)

        self.audience.roam(2, change)
        wait_until(self.audience.read_quiet_topic)
        self.audience.settle()
        self.recover(partition)

    def play(self, times):
        """Each change so many times in both ways, in a drawn order. 0: once, and most only watched."""
        changes = [self.write_records, self.purge, self.create_again, self.delete_segment]
        changes.append(self.withdraw_right_of_gateway)
        changes.append(self.fail_over if self.kind == "cluster" else self.lose_tail)
        steps = list(itertools.product(changes, (True, False))) * times
        steps = steps or [*((change, True) for change in changes), (self.purge, False)]
        steps = [step for step in steps if step[0] != self.purge or self.direct.client.protocol == wire.VERSION]
        self.rng.shuffle(steps)

        for number, (change, is_watched) in enumerate(steps):
            print(f"step {number}: {change.__name__}, {is_watched=}")
            if number == len(steps) // 3:
                self.direct.permit("reader", ONLY_USERS)
                self.audience.doubtful.add(CONSUMERS)
            change(is_watched)

        wait_until(self.audience.notice_denials)
        self.audience.roam(3)


def compare(kind, seed, times, folder):
    generation, between = BRIDGES[kind]
    settings = {"THREADS": 2 + seed % 2, "SASL_ENABLED": "true", "AUTO_CREATE_TOPICS": "false"}
    with deployment(generation, folder, between=between, **settings) as bridge:
        # The rights of the root user cannot be withdrawn.
        Direct(bridge.server.iggy_address).create("gateway", permissions(everywhere=True))
        assert bridge.gateway.stop() == 0
        bridge.gateway.settings |= {"IGGY_USERNAME": "gateway", "IGGY_PASSWORD": PASSWORD}
        bridge.gateway.start()

        story = Story(kind, bridge, seed)
        story.play(times)
        assert story.audience.records_count > 3000


@pytest.mark.parametrize("kind", ["0.11", "0.12", "cluster", APACHE[0]])
def test_consumers_get_what_a_direct_read_finds(kind, tmp_path):
    compare(kind, SEED, 0, tmp_path)


@pytest.mark.parametrize("seed", range(2, 6))
@pytest.mark.parametrize(
    "kind", [*(pytest.param(kind, marks=pytest.mark.release(builds=["release", "tsan"])) for kind in ("0.11", "0.12", "cluster")), APACHE[0]]
)
def test_consumers_get_what_a_direct_read_finds_after_many_changes(kind, seed, tmp_path):
    compare(kind, seed, 2, tmp_path)
