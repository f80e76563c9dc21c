"""An idempotent producer does not wait for a batch that it has given up, or that the log has lost (G-6, D1-13)."""

import asyncio
import shutil

import pytest
from aiokafka import AIOKafkaProducer
from aiokafka.errors import KafkaError
from confluent_kafka import Producer

from tests.operations.commands.inspection import succeeds
from tests.support.asks import connect, done
from tests.support.gated import one_in
from tests.support.kwire import batch, mktopic, perr, produce

pytestmark = pytest.mark.build("asan")

CORRUPT, UNKNOWN_TOPIC, TIMED_OUT, OUT_OF_ORDER = 2, 3, 7, 45
RETRIES = 3


def send(conn, *sequences, is_corrupt=False):
    """The error of each batch."""
    batches = [batch([(None, b"value")], pid=77, epoch=0, seq=sequence) for sequence in sequences]
    if is_corrupt:
        batches = [data.replace(b"value", b"wrong") for data in batches]
    return [perr(produce(conn, [("t", 0, data)]))["err"] for data in batches]


@pytest.mark.parametrize("kind", ["embedded", "0.12"])
def test_later_batches_wait_only_while_the_first_one_is_retried(deploy, kind):
    conn = connect(deploy(kind, AUTO_CREATE_TOPICS="false"))
    assert send(conn, 1) == [UNKNOWN_TOPIC]
    assert mktopic(conn, "t") == 0
    for _ in range(2 * RETRIES):
        assert send(conn, 2, 3) == [TIMED_OUT, TIMED_OUT]
        assert send(conn, 1, is_corrupt=True) == [CORRUPT]

    for _ in range(RETRIES):
        assert send(conn, 2, 3) == [TIMED_OUT, TIMED_OUT]
    assert send(conn, 2, 3) == [0, 0]


@pytest.mark.parametrize("kind", one_in("packages", "embedded", ["embedded", "0.12"]))
def test_aiokafka_goes_on_after_it_has_given_up_a_record_for_a_deleted_topic(deploy, caplog, kind):
    server = deploy(kind, AUTO_CREATE_TOPICS="false")
    conn = connect(server)
    assert mktopic(conn, "t") == 0

    async def write():
        async with AIOKafkaProducer(bootstrap_servers=server.bootstrap, enable_idempotence=True, request_timeout_ms=4000) as producer:
            await producer.send_and_wait("t", b"first")
            done(conn.rq("DeleteTopics", 3, {"names": ["t"]})["topics"][0])
            with pytest.raises(KafkaError):
                await producer.send_and_wait("t", b"given up")

            assert mktopic(conn, "t") == 0
            caplog.clear()
            return await producer.send_and_wait("t", b"next")

    assert asyncio.run(write()).offset == 0
    assert caplog.text.count("retrying") <= RETRIES


def restore(server, backup):
    assert server.stop() == 0
    shutil.rmtree(server.data)
    shutil.move(backup, server.data)
    server.start()


def test_librdkafka_goes_on_after_a_restore(deploy, tmp_path):
    server, reports = deploy("embedded"), []
    assert mktopic(connect(server), "t") == 0
    settings = {"enable.idempotence": True, "reconnect.backoff.max.ms": 100, "log_level": 0}
    producer = Producer({"bootstrap.servers": server.bootstrap} | settings)

    def write():
        producer.produce("t", b"value", on_delivery=lambda error, record: reports.append(error or record.offset()))
        assert producer.flush(60) == 0

    write()
    succeeds(server.data, "backup", tmp_path / "backup")
    write()
    restore(server, tmp_path / "backup")
    write()
    write()
    assert reports == [0, 1, 1, 2]


def test_in_a_new_leader_epoch_a_producer_may_skip_numbers_once_but_not_a_refused_batch(deploy):
    server = deploy("embedded")
    conn = connect(server)
    assert mktopic(conn, "t") == 0
    assert send(conn, 0, 5) == [0, OUT_OF_ORDER]
    server.kill()

    # The epoch outlasts another producer's batch and a restart.
    done(perr(produce(connect(server.start()), [("t", 0, batch(pid=78, epoch=0, seq=0))])))
    assert server.stop() == 0
    conn = connect(server.start())
    assert send(conn, 5, is_corrupt=True) == [CORRUPT]
    assert send(conn, 6, 5, 6, 8) == [TIMED_OUT, 0, 0, OUT_OF_ORDER]

    assert server.stop() == 0
    assert send(connect(server.start()), 8, 7) == [OUT_OF_ORDER, 0]
