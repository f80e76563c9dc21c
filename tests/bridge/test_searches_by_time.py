"""A search by time in a topic whose records are older than their arrival, as after an import (D3-7)."""

import contextlib
import time

import pytest
from confluent_kafka import Consumer, TopicPartition

from tests.bridge.kinds import ONE_NODE
from tests.support.asks import connect, write
from tests.support.deployment import deployment
from tests.support.faults import Faults
from tests.support.kwire import mktopic

pytestmark = pytest.mark.build("asan")

MIB = 1 << 20
SECONDS = 60
BATCH = [bytes(MIB // 64)] * 32  # all its records have one time
WEEK_AGO_MS = time.time_ns() // 1_000_000 - 7 * 86_400_000


@pytest.fixture(scope="module", name="bridge", params=[ONE_NODE[0], ONE_NODE[-1]])
def start_bridge(request):
    with deployment(request.param, between=Faults, TOPIC_DURABILITY="buffered") as bridge:
        yield bridge


def fill(bridge, topic, minutes):
    """Half a MiB for each of these minutes after WEEK_AGO_MS."""
    with connect(bridge) as conn:
        assert mktopic(conn, topic, 1, {"retention.ms": "-1"}) == 0
        for minute in minutes:
            write(conn, topic, BATCH, ts=WEEK_AGO_MS + minute * 60_000)


def batch_at(bridge, topic, minute):
    """The number of the batch that librdkafka finds, or None, and the MiB that Iggy has sent for that."""
    before = bridge.proxy.reply_bytes
    settings = {"bootstrap.servers": bridge.bootstrap, "group.id": "searchers", "log_level": 0}
    with contextlib.closing(Consumer(settings)) as consumer:
        (found,) = consumer.offsets_for_times([TopicPartition(topic, 0, WEEK_AGO_MS + minute * 60_000)], SECONDS)

    assert not found.error
    return found.offset / len(BATCH) if found.offset >= 0 else None, (bridge.proxy.reply_bytes - before) / MIB


def test_a_search_reads_little_of_a_large_topic(bridge):
    fill(bridge, "large", range(160))
    for minute, expected in (155, 155), (160, None):
        found, read_mib = batch_at(bridge, "large", minute)
        assert found == expected
        assert read_mib < 24


def test_a_search_finds_a_single_early_batch_in_a_small_topic(bridge):
    fill(bridge, "small", [*range(32), 1000, *range(32, 72)])
    assert batch_at(bridge, "small", 500)[0] == 32
