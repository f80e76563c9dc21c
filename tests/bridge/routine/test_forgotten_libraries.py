"""The idempotent producer of each library continues after Iggy 0.10 has forgotten it, and gets no error (G-5)."""

import contextlib
import struct

import pytest

from tests.support import clients
from tests.support.application import read_log
from tests.support.asks import connect, done
from tests.support.deployment import deployment
from tests.support.kafka_relay import KafkaRelay, Request
from tests.support.kwire import APIS, mktopic, perr
from tests.support.records import Record
from tests.support.wait import wait_until

pytestmark = pytest.mark.build("asan")

VALUE_BYTES = 530_000  # no library puts two of these into a batch
SEQUENCE = slice(53, 57)  # in a batch
UNKNOWN_PRODUCER_ID, IGGYS_UNKNOWN_PRODUCER = 59, 94
USUAL = ("java-4.4", "confluent-kafka-python", "kafka-python", "aiokafka", "kafkajs")
LIBRARIES = [
    pytest.param(one, marks=[] if one in USUAL else [pytest.mark.release])
    for one in clients.DRIVERS
    if one not in clients.WITHOUT_IDEMPOTENCE
]


class Script(KafkaRelay):
    """Runs events at exact places in one producer's batches. Each event is a list of functions, and runs once.

    before: by the sequence number of the batch that waits for it, when the earlier batches have their responses.
    instead: by the offset whose response it replaces. The connection then closes."""

    def __init__(self, broker, before, instead=()):
        self.before, self.instead = dict(before), dict(instead)
        self.errors, self.broken = set(), set()
        super().__init__(broker)
        self.on("Produce", self._on_response)

    def _run(self, event):
        self.cut()  # so a restart costs the client one retry, however long it takes
        for step in event:
            step()
        self.mend()

    def _requests(self, client):
        target = self.targets[client]
        for frame in super()._requests(client):
            request = Request(*struct.unpack_from(">hh", frame, 4), frame[4:])
            if request.key == APIS["Produce"].key:
                sequence = int.from_bytes(perr(request.body())["rec"][SEQUENCE], "big")
                if sequence in self.before:
                    wait_until(lambda: len(self.waiting[target]) == 1 or target in self.broken, "the earlier responses")
                if target in self.broken:
                    return
                if event := self.before.pop(sequence, None):
                    self._run(event)
            yield frame

    def _replies(self, target):
        try:
            yield from super()._replies(target)
        finally:
            self.broken.add(target)

    def _on_response(self, response):
        part = perr(response)
        self.errors.add(part["err"])
        if event := self.instead.pop(part["base"], None):
            self._run(event)
            raise ConnectionResetError


@pytest.fixture(scope="module")
def bridge():
    with deployment("node", AUTO_CREATE_TOPICS="false") as started:
        yield started


@pytest.fixture
def topic(bridge, request):
    name = f"{request.node.originalname[-20:]}-{request.getfixturevalue('library')}"
    with connect(bridge) as conn:
        assert mktopic(conn, name) == 0
    return name


@pytest.fixture(autouse=True)
def single_sends(monkeypatch):
    monkeypatch.setenv("SINGLE_SENDS", "1")


def play(bridge, library, topic, folder, count, **events):
    """The offsets that the client has got, and the numbers of the records that Iggy has."""
    records = [Record(0, b"key", bytes([number]) * VALUE_BYTES) for number in range(count)]
    refusals = bridge.cluster.counters().refusals[IGGYS_UNKNOWN_PRODUCER]

    with contextlib.closing(Script(bridge.bootstrap, **events)) as script:
        with contextlib.closing(clients.start(library, script.address, folder)) as driver:
            places = driver.produce(topic, records, idempotent=True)

    assert UNKNOWN_PRODUCER_ID not in script.errors
    assert not script.before and not script.instead, "these events have not happened"
    assert bridge.cluster.counters().refusals[IGGYS_UNKNOWN_PRODUCER] > refusals
    return [offset for _, offset in places], [value[0] for _, value in read_log(bridge.server.bootstrap, topic, 0)]


# A producer loses at most two connections in each test, because sarama gives a record three retries.
@pytest.mark.parametrize("library", LIBRARIES)
def test_next_batches_and_a_retry_are_stored_once_and_a_restart_changes_nothing(bridge, library, topic, tmp_path):
    gateway, forget = bridge.gateway, bridge.cluster.forget_producers
    before = {1: [forget], 3: [forget], 7: [gateway.stop, gateway.start]}

    offsets, stored = play(bridge, library, topic, tmp_path, 9, before=before, instead={4: [forget]})
    assert offsets == stored == list(range(9))


@pytest.mark.parametrize("library", LIBRARIES)
def test_a_producer_continues_that_is_forgotten_while_its_gateway_is_down(bridge, library, topic, tmp_path):
    gateway, forget = bridge.gateway, bridge.cluster.forget_producers
    events = {"before": {1: [gateway.stop, forget, gateway.start]}, "instead": {3: [gateway.kill, forget, gateway.start]}}

    offsets, stored = play(bridge, library, topic, tmp_path, 6, **events)
    assert offsets == stored == list(range(6))


# franz-go keeps the topic's former id, and fails with UNKNOWN_TOPIC_ID, as on Kafka.
@pytest.mark.parametrize("library", [one for one in LIBRARIES if one.values != ("franz-go",)])
def test_a_producer_continues_in_a_recreated_topic(bridge, library, topic, tmp_path):
    def recreate():
        with connect(bridge) as conn:
            done(conn.rq("DeleteTopics", 4, {"names": [topic]})["topics"][0])
            assert mktopic(conn, topic) == 0

    offsets, stored = play(bridge, library, topic, tmp_path, 5, before={2: [recreate]})
    assert (offsets, stored) == ([0, 1, 0, 1, 2], [2, 3, 4])
