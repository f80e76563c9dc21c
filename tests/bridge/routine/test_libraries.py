"""The idempotent producer of each library retries the refusal at a new leader, and reports no error (G-29)."""

import contextlib
import struct

import pytest

from tests.support import clients
from tests.support.application import read_log
from tests.support.deployment import deployment
from tests.support.kafka_relay import KafkaRelay
from tests.support.kwire import APIS, crc32c, mktopic, pparts
from tests.support.records import Record

PARTITIONS, RECORDS, TIMED_OUT = 3, 10, 7
EARLIER_RECORDS = 1000
LENGTH, MAGIC, CRC, CHECKED, SEQUENCE = 8, 16, 17, 21, 53  # places in a batch
USUAL = ("kafka-python", "aiokafka", "kafkajs", "platformatic-kafka", "sarama")  # test_histories.py has the others


def with_later_sequences(frame):
    """A batch is where a checksum matches."""
    frame = bytearray(frame)
    for start in range(len(frame) - SEQUENCE):
        end = start + LENGTH + 4 + int.from_bytes(frame[start + LENGTH : start + LENGTH + 4], "big")
        is_plausible = frame[start + MAGIC] == 2 and start + SEQUENCE < end <= len(frame)
        if is_plausible and struct.unpack_from(">I", frame, start + CRC)[0] == crc32c(bytes(frame[start + CHECKED : end])):
            (sequence,) = struct.unpack_from(">i", frame, start + SEQUENCE)
            struct.pack_into(">i", frame, start + SEQUENCE, sequence + EARLIER_RECORDS)
            struct.pack_into(">I", frame, start + CRC, crc32c(bytes(frame[start + CHECKED : end])))
    return bytes(frame)


class Moved(KafkaRelay):
    """To the gateway, each producer seems to have written its first records at another leader."""

    def _requests(self, source):
        for frame in super()._requests(source):
            is_produce = int.from_bytes(frame[4:6], "big") == APIS["Produce"].key
            yield with_later_sequences(frame) if is_produce else frame


@pytest.fixture(scope="module")
def gateways():
    with deployment("0.11", gateways=1) as started:
        yield started


@pytest.mark.parametrize(
    "library",
    [
        pytest.param(one, marks=[] if one in USUAL else [pytest.mark.release])
        for one in clients.DRIVERS
        if one not in clients.WITHOUT_IDEMPOTENCE
    ],
)
def test_a_producer_that_arrives_from_another_leader_stores_each_record_once(gateways, library, tmp_path):
    with gateways.connect(1) as conn:
        assert mktopic(conn, library, PARTITIONS) == 0
    values = [b"%d" % number for number in range(RECORDS)]
    records = [Record(partition, b"key", value) for value in values for partition in range(PARTITIONS)]
    errors = set()

    with contextlib.closing(Moved(gateways.bootstrap)) as relay:
        relay.on("Produce", lambda response: errors.update(part["err"] for part in pparts(response).values()))
        with contextlib.closing(clients.start(library, relay.address, tmp_path)) as driver:
            places = driver.produce(library, records, idempotent=True)

    assert errors == {0, TIMED_OUT}
    assert places == [(one.partition, int(one.value)) for one in records]
    for partition in range(PARTITIONS):
        assert [value for _, value in read_log(gateways.bootstrap, library, partition)] == values
