"""Stock producers that get errors and repeat their batches. Node 1 is the primary of partitions 0 and 3."""

import contextlib
import logging

import pytest
from confluent_kafka import Consumer, Producer, TopicPartition

from tests.bridge.standin.rig import Rig
from tests.support.wait import wait_until

pytestmark = pytest.mark.build("asan")

BACKLOG = 900  # records without a result


def stored(rig, partition):
    end = rig.offset(partition)["off"]
    with contextlib.closing(Consumer(rig.client | {"group.id": "g", "enable.auto.commit": False})) as consumer:
        consumer.assign([TopicPartition("t", partition, 0)])
        return [message.value() for message in consumer.consume(end, 60)] if end else []


def test_a_batch_before_the_last_five_is_out_of_order(rig):
    def send(number):
        result = rig.produce(0, 4, pid=7, epoch=0, seq=4 * number)
        return result["err"], result["base"]

    assert [send(number) for number in range(8)] == [(0, 4 * number) for number in range(8)]
    assert [send(number) for number in (3, 2, 1)] == [(0, 12), (45, -1), (45, -1)]
    assert rig.offset(0)["off"] == 32


class Stream(logging.Handler):
    """librdkafka with numbers for three partitions. Its log tells how many batches have failed."""

    def __init__(self, settings):
        super().__init__()
        self.failed, self.sent, self.results = 0, 0, []
        log = logging.Logger("librdkafka")
        log.addHandler(self)
        self.producer = Producer(settings | {"debug": "msg", "log_level": 7, "logger": log})

    def emit(self, record):
        self.failed += "encountered error" in record.getMessage()

    def on_delivery(self, error, message):
        self.results.append((error, message.partition(), message.offset(), message.value()))

    def send_until(self, what, condition):
        def step():
            while self.sent - len(self.results) < BACKLOG:
                self.producer.produce("t", b"%d" % self.sent, partition=self.sent % 3, on_delivery=self.on_delivery)
                self.sent += 1
            self.producer.poll(0)
            return condition()

        wait_until(step, what, pause=0.05)


@pytest.mark.parametrize(("idempotent", "in_flight"), [(False, 16), (False, 1), (True, 16)])
def test_librdkafka_keeps_its_order_when_batches_fail_before_others(cluster, tmp_path, idempotent, in_flight):
    with Rig(cluster, tmp_path, MAX_IN_FLIGHT=in_flight) as rig:
        rig.create("t", 3)
        check_order(cluster, rig, idempotent)


def check_order(cluster, rig, idempotent):
    stream = Stream(rig.client | {"enable.idempotence": idempotent, "batch.num.messages": 20})

    def send_until_a_failure():
        before = stream.failed
        stream.send_until("a failed batch", lambda: stream.failed > before)

    def recover():
        goal = stream.sent + BACKLOG
        stream.send_until("deliveries", lambda: len(stream.results) >= goal)
        assert stream.producer.flush(120) == 0

    recover()
    cluster.fault("message.send", 61)  # NotConnected: one write fails, and the next would be stored
    send_until_a_failure()
    recover()

    cluster.stop(1, failover=False)
    send_until_a_failure()
    cluster.stop(1)
    recover()

    logs = [stored(rig, partition) for partition in range(3)]
    for partition, values in enumerate(logs):
        first_copies = values if idempotent else list(dict.fromkeys(values))
        assert first_copies == [b"%d" % n for n in range(partition, stream.sent, 3)]
    assert all(not error and logs[p][offset] == value for error, p, offset, value in stream.results)
    assert cluster.counters().overlaps == 0
