"""Each record that Java or librdkafka reports as delivered is in the log once, in order.

The producers are idempotent, and have their default settings unless a test names others.
"""

import collections
import random
import struct
import subprocess
import sys
import threading
import time
from pathlib import Path

import pytest

from tests.storage.durability.load import PATIENCE_S
from tests.storage.errors.disks import take_space
from tests.storage.errors.steered import COMPACTED, one
from tests.support.asks import LATEST, offset_at
from tests.support.java import OPTIONS, kafka_classes
from tests.support.kwire import Conn
from tests.support.metrics import metrics
from tests.support.peers import HOME, installed
from tests.support.relay import Relay, port_of
from tests.support.server import free_ports
from tests.support.steady import LOG4J
from tests.support.wait import wait_until

pytestmark = pytest.mark.needs("kafka")

HERE = Path(__file__).parent
PRODUCE = b"\0\0"
PARTITIONS = 4
PLACES = [(topic, partition) for topic in ("plain", "compacted") for partition in range(PARTITIONS)]
LARGE, SMALL = 990_000, 20_000  # bytes; no library puts both into one batch


def frames(source):
    with source.makefile("rb") as stream:
        while len(head := stream.read(4)) == 4:
            yield head + stream.read(int.from_bytes(head, "big"))


class Network(Relay):
    """Requests arrive one by one, and answers late, so that several batches are in flight but written apart."""

    def __init__(self, port):
        self.answered, self.loses_answers, self.asked = 0, False, set()  # of Produce
        super().__init__([f"127.0.0.1:{port}"], self._answers, self._requests)

    def _requests(self, source):
        for frame in frames(source):
            if frame[4:6] == PRODUCE:
                self.asked.add(frame[8:12])
            yield frame
            time.sleep(0.005)

    def _answers(self, source):
        for frame in frames(source):
            time.sleep(0.02)
            self.answered += frame[4:8] in self.asked
            if not self.loses_answers:
                yield frame


class Sender:
    """The key of a record is its number."""

    def __init__(self, command, log):
        self.process = subprocess.Popen(installed(command), stdin=subprocess.PIPE, stdout=subprocess.PIPE, stderr=log, text=True)
        self.sent, self.count, self.reports = collections.defaultdict(list), 0, {}
        threading.Thread(target=self._listen, daemon=True).start()

    def _listen(self):
        for line in self.process.stdout:
            key, _, report = line.strip().partition(" ")
            self.reports[key] = report

    def send(self, place, *sizes):
        for size in sizes:
            self.count += 1
            self.sent[place].append((str(self.count), size))
            self.process.stdin.write(f"{place[0]} {place[1]} {self.count} {size}\n")
        self.process.stdin.flush()

    def flush(self):
        wait_until(lambda: len(self.reports) == self.count, "records have no report", PATIENCE_S)

    def compare(self, server):
        self.flush()
        assert set(self.reports.values()) == {"delivered"}
        for place, sent in self.sent.items():
            found = [record for record in server.records(*place) if record.key.isdigit()]
            assert [(record.key.decode(), len(record.val)) for record in found] == sent, place


@pytest.fixture(scope="session")
def classes(tmp_path_factory):
    folder = tmp_path_factory.mktemp("classes")
    subprocess.run(["javac", "-proc:none", "-d", folder, "-cp", f"{HOME}/kafka/libs/*", HERE / "Sender.java"], check=True)
    return kafka_classes(folder)


@pytest.fixture(params=["java", "librdkafka"])
def connect(request, start, cleanup, classes, tmp_path):
    """connect(...): a server with these arguments and PLACES, the network to it, and a sender with an id.
    java, librdkafka: more settings of that library."""

    def connected(disk=None, java=(), librdkafka=(), **settings):
        port = free_ports()
        network = Network(port)
        cleanup.callback(network.close)
        listeners = {"LISTENERS": f"PLAINTEXT://127.0.0.1:{port}"}
        listeners["ADVERTISED_LISTENERS"] = f"PLAINTEXT://127.0.0.1:{port_of(network.address)}"
        server = start(disk, **listeners, **settings)
        server.create("first")
        server.create("plain", PARTITIONS)
        server.create("compacted", PARTITIONS, **COMPACTED)
        for topic, partition in PLACES:
            server.store(topic, one(b"of another producer", b"other"), partition)

        command = {
            "java": ["java", *OPTIONS, *LOG4J, *classes, "Sender", *java],
            "librdkafka": [sys.executable, HERE / "sender.py", "enable.idempotence=true", *librdkafka],
        }[request.param]
        log = cleanup.enter_context((tmp_path / "sender.log").open("w"))
        sender = Sender([*command, f"bootstrap.servers={network.address}"], log)
        cleanup.enter_context(sender.process)
        cleanup.callback(sender.process.kill)
        sender.send(("first", 0), 1)
        sender.flush()
        return server, network, sender

    return connected


def send_pairs(network, sender, large=LARGE):
    """A large and a small record to each place, each pair after two more answers."""
    for place in PLACES:
        expected = network.answered + 2
        sender.send(place, large, SMALL)
        wait_until(lambda expected=expected: network.answered >= expected, "the producer gets no answers", PATIENCE_S, pause=0.005)


def send_mixture(sender):
    draw = random.Random(1)
    for _ in range(100):
        sender.send(draw.choice(PLACES), draw.choice((1, 100, 100, 5000, SMALL, 300_000)))


def test_through_a_nearly_full_disk_that_gets_room_again(connect, mount):
    disk = mount("tmpfs")
    server, network, sender = connect(disk)
    for is_known in (False, True):
        if is_known:
            for partition in range(PARTITIONS):
                server.leave_gaps("compacted", partition)
            server.restart("stop")

        other = take_space(disk.path, leave_bytes=200_000)
        send_pairs(network, sender)
        send_mixture(sender)
        other.unlink()
        sender.compare(server)


def metric(server, name):
    return sum(metrics(server)[name].values())


def exhaust_budget(server):
    """Connections whose unfinished requests hold the memory."""
    conns = [Conn(server.bootstrap, timeout=PATIENCE_S) for _ in range(2)]
    conns[0].raw(struct.pack(">i", 48_000_000) + bytes(47_000_000))
    wait_until(lambda: metric(server, "memory_used_bytes") > 47_000_000, "the request has no memory", PATIENCE_S, pause=0.005)
    conns[1].raw(struct.pack(">i", 4_000_000) + bytes(200_000))
    wait_until(lambda: metric(server, "reads_paused_total") > 0, "no request waits for memory", PATIENCE_S, pause=0.005)
    return conns


BUDGET = {"MEMORY_BUDGET": "64MiB", "READ_TIMEOUT_SECS": 600}


def test_through_an_exhausted_memory_budget_that_delays_requests(connect):
    server, _, sender = connect(**BUDGET)
    conns = exhaust_budget(server)
    before = metric(server, "reads_paused_total")
    for place in PLACES:
        sender.send(place, LARGE, SMALL)
    send_mixture(sender)
    wait_until(lambda: metric(server, "reads_paused_total") > before, "no request of the producer waits", PATIENCE_S, pause=0.005)

    for conn in conns:
        conn.close()
    sender.compare(server)


def test_through_an_exhausted_memory_budget_that_refuses_batches(connect):
    """Only a batch of over 4 MiB after decompression is refused, so the producers need other settings."""
    java = ["compression.type=zstd", "max.request.size=6000000", "buffer.memory=100000000"]
    server, network, sender = connect(java=java, librdkafka=["compression.type=zstd", "message.max.bytes=6000000"], **BUDGET)
    conns = exhaust_budget(server)
    large = 5_000_000
    send_pairs(network, sender, large)
    assert large not in map(len, server.values("plain")), "no batch was refused"

    for conn in conns:
        conn.close()
    sender.compare(server)


def test_through_a_kill_after_much_other_data(connect):
    server, network, sender = connect()
    send_mixture(sender)
    sender.flush()

    network.loses_answers = True
    end, other = offset_at(server.conn, "plain", LATEST), one(bytes(1_000_000), b"other")
    sender.send(("plain", 0), SMALL, 1, LARGE, 1)
    wait_until(lambda: offset_at(server.conn, "plain", LATEST) > end, "no record arrives", PATIENCE_S, pause=0.005)
    for _ in range(40):
        server.store("plain", other, acks=1)

    server.kill()
    network.cut(silent=False)
    server.start()
    network.loses_answers = False
    network.mend()
    send_mixture(sender)
    sender.compare(server)
