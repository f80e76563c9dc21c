"""The import is killed, and either side ends, while a source grows. In the end both sides are equal."""

import contextlib
import functools
import os
import random
import re
import shutil
import signal
import subprocess
import time

import pytest
from confluent_kafka import TopicPartition

from tests import TESTS
from tests.support import effort
from tests.support.deployment import deployment
from tests.support.faults import Faults
from tests.support.gated import one_in
from tests.support.migration import PATIENCE_S, Move, Side
from tests.support.server import crash
from tests.support.wait import wait_until

pytestmark = pytest.mark.release("upgrades", builds=["release", "asan"])

SEND = 160  # Iggy's operation
PARTITIONS = 3
SETTINGS = {"AUTO_CREATE_TOPICS": "false"}
APPEND_TIME = {"message.timestamp.type": "LogAppendTime"}


def stored(side, topic):
    """The sum of the ends; 0 without the topic."""
    count = side.topics().get(topic, 0)
    with contextlib.closing(side.consumer()) as consumer:
        ends = (consumer.get_watermark_offsets(TopicPartition(topic, n), PATIENCE_S) for n in range(count))
        return sum(end for _, end in ends)


class Load:
    """A topic with transactions, one with LogAppendTime, and groups that move both ways."""

    def __init__(self, move, draws):
        self.move, self.draws, self.count = move, draws, 0
        self.plain, self.gaps = move.name("stamped"), move.name("transactions")
        move.source.create(self.plain, PARTITIONS, APPEND_TIME)
        move.source.create(self.gaps, PARTITIONS)
        self.transactions = move.source.producer(**{"transactional.id": move.name("writer")})
        self.transactions.init_transactions(PATIENCE_S)

    def _records(self, count):
        for _ in range(count):
            self.count += 1
            value = b"%d " % self.count + self.draws.randbytes(self.draws.choice((10, 100, 3000)))
            yield {"key": b"%d" % self.count, "value": value, "partition": self.draws.randrange(PARTITIONS)}

    def grow(self, count):
        self.move.source.write(self.plain, self._records(count))
        for end in (self.transactions.abort_transaction, self.transactions.commit_transaction):
            self.transactions.begin_transaction()
            for record in self._records(count // 4):
                self.transactions.produce(self.gaps, **record)
            self.transactions.flush(PATIENCE_S)
            end(PATIENCE_S)

        with contextlib.closing(self.move.source.consumer()) as consumer:
            parts = [TopicPartition(topic, n) for topic in (self.plain, self.gaps) for n in range(PARTITIONS)]
            ends = [consumer.get_watermark_offsets(one, PATIENCE_S)[1] for one in parts]
        for group in ("a", "b"):
            places = [(p.topic, p.partition, self.draws.randint(0, e)) for p, e in zip(parts, ends, strict=True)]
            self.move.source.commit(self.move.name(group), *places)

    def finish(self):
        """The last commit's markers are written after its response."""
        source = self.move.source
        with contextlib.closing(source.consumer(**{"isolation.level": "read_uncommitted"})) as consumer:
            parts = [TopicPartition(self.gaps, n) for n in range(PARTITIONS)]
            wait_until(
                lambda: stored(source, self.gaps) == sum(consumer.get_watermark_offsets(p, PATIENCE_S)[1] for p in parts),
                "the last markers",
                PATIENCE_S,
            )

        self.move.run()
        records, positions = self.move.assert_equal()
        assert records > 0 and positions == 4 * PARTITIONS
        assert self.move.target.config(self.plain)["message.timestamp.type"] == "LogAppendTime"
        assert "Equal" in self.move.run("--verify")


def state_changes(move):
    """Differs after each commit of the state file."""
    with contextlib.suppress(FileNotFoundError):
        log = os.stat(move.state + "-wal")
        return log.st_size and log.st_mtime_ns
    return 0


def await_commits(move, process, count):
    """Returns when the import has committed its state so often, or has ended."""
    seen = state_changes(move)
    while count > 0 and process.poll() is None:
        time.sleep(0.001)
        count -= (now := state_changes(move)) != seen
        seen = now


def storm(move, seed, kills, records, restarts):
    """Each round lets the source grow, and kills the import some time after one of its commits. restarts:
    functions that run in turn beside the import, one in every fourth round."""
    draws = random.Random(seed)
    load = Load(move, draws)
    killed = rounds = 0

    while killed < kills:
        rounds += 1
        assert rounds <= 5 * kills + 20, "the import ends before the kills"
        load.grow(records)
        with move.start(f"--timeout={PATIENCE_S}") as process:
            await_commits(move, process, draws.randint(0, 6))
            time.sleep(draws.uniform(0, 0.02))
            if rounds % 4 == 0:
                restarts[(rounds // 4 - 1) % len(restarts)]()
                await_commits(move, process, draws.randint(0, 6))
            process.kill()
            output = process.communicate()[0]

        # An import gives up soon if a side is away from the beginning.
        found_none = rounds % 4 == 0 and re.fullmatch(r"error: the \w+ at \S+ does not answer.*\n", output)
        assert process.returncode in (0, -signal.SIGKILL) or found_none, f"round {rounds}: {output}"
        killed += process.returncode == -signal.SIGKILL
    load.finish()


def test_killed_imports_and_a_crashed_target_end_equal(kafka, tmp_path):
    with deployment("embedded", **SETTINGS) as server:
        storm(Move(kafka, Side(server.bootstrap), tmp_path), 1, 5, 3000, [lambda: crash(server)])


@pytest.mark.parametrize(("target", "kills"), one_in("upgrades", ("gateways", 8), [("gateways", 8), ("gateways", 100), ("embedded", 100)]))
def test_killed_imports_and_crashes_of_both_sides_end_equal(target, kills, tmp_path):
    seed = effort.seed()
    print("--seed", seed)

    def crash_kafka():
        with open(os.path.join(broker.folder, "pid"), encoding="ascii") as file:
            pid = int(file.read())
        os.kill(pid, signal.SIGKILL)
        wait_until(lambda: not os.path.exists(f"/proc/{pid}"), "the end of Kafka", PATIENCE_S)
        port = broker.bootstrap.rpartition(":")[2]
        subprocess.run([os.path.join(TESTS, "peers", "kafka-up.sh"), port, broker.folder], check=True)

        # The judge's admin client does not find its coordinator again.
        move.source = Side(broker.bootstrap)

    kind, gateways = ("embedded", None) if target == "embedded" else ("cluster", 3)
    with deployment("kafka") as broker, deployment(kind, gateways=gateways, **SETTINGS) as ours:
        servers = ours.brokers
        restarts = [crash_kafka] + [functools.partial(crash, servers[n % len(servers)]) for n in range(3)]
        move = Move(Side(broker.bootstrap), Side(ours.bootstrap), tmp_path)
        storm(move, seed, kills, 2500, restarts)


# ---- single faults ----


def numbered(first, count):
    return [{"value": b"record %d" % n} for n in range(first, first + count)]


@pytest.fixture
def own(kafka, tmp_path):
    """(move, server, topic): ten records have been copied to a server that the test may disturb."""
    with deployment("embedded", **SETTINGS) as server:
        move = Move(kafka, Side(server.bootstrap), tmp_path)
        kafka.create(topic := move.name("t"))
        kafka.write(topic, numbered(0, 10))
        move.run()
        yield move, server, topic


def plan_without_landing(move, server, topic):
    """Ten more records are in the map, but not in the target: it gets its earlier data folder back."""
    assert server.stop() == 0
    shutil.copytree(server.data, server.data + ".before")
    server.start()
    move.source.write(topic, numbered(10, 10))
    move.run()

    assert server.stop() == 0
    shutil.rmtree(server.data)
    os.rename(server.data + ".before", server.data)
    server.start()


def test_records_that_the_target_has_lost_are_copied_again(own):
    plan_without_landing(*own)
    move, _, _ = own
    assert "has lost the records from offset 10 on" in move.run()
    assert move.assert_equal() == (20, 0)


def test_a_foreign_record_in_the_place_of_a_planned_one_is_found(own):
    plan_without_landing(*own)
    move, _, topic = own
    move.target.write(topic, [{"value": b"foreign"}])

    assert "the record at offset 10 of the target (10 on the source) has another value" in move.run(code=1)
    assert stored(move.target, topic) == 11


def test_a_foreign_record_during_follow_stops_the_partition(own):
    move, _, topic = own
    move.source.commit(move.name("group"), (topic, 0, 5))
    with move.following() as process:
        move.target.write(topic, [{"value": b"foreign"}])
        move.source.write(topic, numbered(10, 10))
        assert any(line.startswith("error: topic") for line in process.stdout)
        process.send_signal(signal.SIGINT)
        assert process.wait(PATIENCE_S) == 1


@pytest.mark.release("upgrades", builds=["release"])
def test_follow_outlasts_an_outage_that_is_longer_than_its_timeout(own):
    move, server, topic = own
    with move.following("--timeout=20") as process:
        server.kill()
        move.source.write(topic, numbered(10, 10))
        assert any(line.startswith("error: the target") for line in process.stdout)

        server.start()
        wait_until(lambda: stored(move.target, topic) == 20, "the new records", PATIENCE_S)
    assert move.assert_equal() == (20, 0)


@pytest.mark.parametrize("protocol", ["0.11", "0.12"])
def test_a_batch_whose_answer_from_iggy_is_lost_is_stored_once(kafka, protocol, tmp_path):
    with deployment(protocol, between=Faults, **SETTINGS) as bridge:
        move = Move(kafka, Side(bridge.bootstrap), tmp_path)
        kafka.create(topic := move.name("t"))
        move.run()
        kafka.write(topic, numbered(0, 10))

        bridge.proxy.lose_answer(SEND)
        move.run()
        assert bridge.proxy.counts["lost answer"] == 1
        assert move.assert_equal() == (10, 0)
