"""Each library's producer continues after its last acknowledged batch has been removed (D1-49, G-29)."""

import contextlib
import shutil
import threading
from pathlib import Path

import pytest

from tests.operations.commands.inspection import succeeds
from tests.storage.repair.directories import flip
from tests.support import clients
from tests.support.application import PATIENCE, read_log
from tests.support.deployment import deployment
from tests.support.kafka_relay import KafkaRelay
from tests.support.kwire import APIS, Conn, mktopic, perr
from tests.support.losses import cut_log
from tests.support.records import big_record
from tests.support.wait import wait_until

pytestmark = [pytest.mark.spread, pytest.mark.build("asan")]

RECORDS = [big_record(0, 600_000, seed) for seed in range(4)]  # no library puts two of them into one batch
REMOVED = 1  # the index of that record, and its offset
MARKER = RECORDS[REMOVED].value[:100]


def power_cut(servers):
    """As with FSYNC=never. A gateway is on the same machine as Iggy."""
    store = servers.iggy_server or servers
    machine = dict.fromkeys([store, *servers.brokers])
    for server in reversed(machine):
        server.kill()

    cut_log(store, MARKER, REMOVED)
    for path in Path(store.data).glob("journal-*"):
        path.unlink()

    for server in machine:
        server.start()


def restore(server):
    assert server.stop() == 0
    shutil.rmtree(server.data)
    Path(server.folder, "backup").rename(server.data)
    server.start()


def repair(server):
    assert server.stop() == 0
    (segment,) = Path(server.data).glob("topics/*/*/0/*.log")
    flip(segment, segment.read_bytes().index(MARKER))
    succeeds(server.data, "repair", "--apply")
    server.start()


class Interruption(KafkaRelay):
    """The event follows the acknowledgement of the batch REMOVED, and later batches in flight are lost.
    Connections wait until it is over, so that no library uses up its retries."""

    def __init__(self, servers, event):
        self.servers, self.event = servers, event
        self.errors = []  # of all Produce responses
        self.sent_count, self.has_happened, self.outage = 0, False, threading.Lock()
        self.interrupter = None  # the thread that passes on that acknowledgement
        super().__init__(servers.bootstrap)
        self.on("Produce", self._note)

    def _note(self, response):
        if not self.errors and self.event is restore:
            succeeds(self.servers.data, "backup", Path(self.servers.folder, "backup"))
        self.errors.append(perr(response)["err"])
        if self.errors.count(0) > REMOVED and not self.has_happened:
            self.interrupter = threading.current_thread()

    def _serve(self, client, turn):
        with self.outage:
            pass
        super()._serve(client, turn)

    def _requests(self, client):
        is_early, is_lost = not self.has_happened, False
        for frame in super()._requests(client):
            if is_early and not is_lost and int.from_bytes(frame[4:6], "big") == APIS["Produce"].key:
                wait_until(lambda: len(self.errors) >= self.sent_count, "the previous response", PATIENCE)
                is_lost = self.errors.count(0) > REMOVED
                self.sent_count += not is_lost
            if not is_lost:
                yield frame

    def _replies(self, target):
        for frame in super()._replies(target):
            yield frame
            if threading.current_thread() is self.interrupter:
                with self.outage:
                    self.event(self.servers)
                    self.has_happened = True
                return


SETTINGS = {
    "power-cut": ("embedded", None, power_cut),
    "restore": ("embedded", None, restore),
    "repair": ("embedded", None, repair),
    "gateway-0.11": ("0.11", None, power_cut),
    "gateway-0.12": ("0.12", None, power_cut),
    "cluster-0.11": ("0.11", 1, power_cut),
}
USUAL = {"power-cut": "franz-go", "restore": "sarama", "repair": "kafkajs", "gateway-0.11": "librdkafka-current"}

# With protocol 0.12, Iggy refuses the gap for good, as Kafka does. Other libraries then fail (docs/CLIENTS.md).
RENUMBERING = ("java", "franz-go", "platformatic")
CASES = [
    pytest.param(setting, library, marks=[] if USUAL.get(setting) == library else [pytest.mark.release])
    for setting in SETTINGS
    for library in clients.DRIVERS | clients.OLD_DRIVERS
    if setting != "gateway-0.12" or library.startswith(RENUMBERING)
]


@pytest.mark.parametrize(("setting", "library"), CASES)
def test_a_producer_continues_behind_a_removed_batch(setting, library, tmp_path, monkeypatch):
    kind, gateways, event = SETTINGS[setting]
    monkeypatch.setenv("SINGLE_SENDS", "1")
    calls = [[one] for one in RECORDS] if library == "rust-rskafka" else [RECORDS]  # it makes one batch of a call

    with deployment(kind, tmp_path, gateways=gateways) as servers:
        with Conn(servers.bootstrap) as conn:
            assert mktopic(conn, "t") == 0

        with (
            contextlib.closing(Interruption(servers, event)) as relay,
            contextlib.closing(clients.start(library, relay.address, tmp_path)) as driver,
        ):
            try:
                for records in calls:
                    driver.produce("t", records, idempotent="idempotent" in driver.can)
            finally:
                print(f"errors of the Produce responses: {relay.errors}")

        assert any(relay.errors) == ("idempotent" in driver.can), "a gap is refused before it is accepted"
        values = [one.value for one in RECORDS]
        assert [values.index(value) for _, value in read_log(servers.bootstrap, "t", 0)] == [0, 2, 3]
