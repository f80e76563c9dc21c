"""Fetch on the bridge applies the topic's compression.type (D2-52)."""

import contextlib
import json
import random

import pytest

from tests.bridge.kinds import ONE_NODE
from tests.support import clients, kwire
from tests.support.asks import commit, connect, done, write
from tests.support.bridge import gateway
from tests.support.deployment import deployment
from tests.support.faults import Faults
from tests.support.fetch_rules import spans
from tests.support.kwire import batch, batches, fetch, fetch_body, mktopic, perr, pparts, produce, rnd
from tests.support.wait import wait_until

pytestmark = [pytest.mark.build("asan"), pytest.mark.repeated("tsan")]

CODECS = {"producer": 0, "uncompressed": 0, "gzip": 1, "snappy": 2, "lz4": 3, "zstd": 4}  # numbers in batches
LOG_APPEND_TIME = 8
LONG_WAIT_MS = 600_000  # longer than a connection waits for its response
MIB = 1 << 20


def events(count):
    dice = random.Random(count)

    def event():
        lines = [{"article": dice.randrange(999), "quantity": 1, "currency": "EUR"} for _ in range(3)]
        return {"order": dice.getrandbits(40), "state": dice.choice(["created", "paid"]), "lines": lines}

    return [json.dumps(event()).encode() for _ in range(count)]


EVENTS = events(500)  # two batches of a response


@pytest.fixture(scope="module", name="bridge", params=ONE_NODE)
def start_bridge(request):
    with deployment(request.param, between=Faults, THREADS=2) as bridge:
        yield bridge


@pytest.fixture(name="conn")
def connection(bridge):
    with connect(bridge) as conn:
        yield conn


def topic_with(conn, codec, values=EVENTS, partitions=1, **settings):
    topic = rnd(codec)
    assert mktopic(conn, topic, partitions, {"compression.type": codec} | settings) == 0
    for partition in range(partitions if values else 0):
        write(conn, topic, values, partition)
    return topic


def named_for(conn, topic, version):
    """Fetch has topic ids from version 13 on."""
    return done(conn.rq("Metadata", 12, {"topics": [{"name": topic}]})["topics"][0])["id"] if version >= 13 else topic


def read(conn, topic, offset, end, version=13, bytes_max=MIB):
    """The batches of all responses from the offset to the end."""
    found, named = [], named_for(conn, topic, version)
    while offset < end:
        part = done(perr(fetch(conn, [(named, 0, offset, {"max": bytes_max})], version)))
        got = batches(part["rec"])
        assert len(part["rec"]) <= bytes_max or [one["cnt"] for one in got] == [1]

        for one in got:
            one["recs"] = [record for record in one["recs"] if record.off >= offset]
        found += got
        offset = found[-1]["base"] + found[-1]["lod"] + 1
    return found


def values_of(found):
    return [record.val for one in found for record in one["recs"]]


def codecs_of(found):
    """Of the batches with several records. A probe, or a short end of a page, stays uncompressed."""
    return {one["attr"] & 7 for one in found if one["cnt"] > 1}


def alter(conn, topic, codec):
    configs = [{"name": "compression.type", "op": 0, "value": codec}]
    answer = conn.rq("IncrementalAlterConfigs", 1, {"res": [{"type": 2, "name": topic, "configs": configs}]})
    done(answer["res"][0])


# ---- which codec ----


@pytest.mark.parametrize("codec", CODECS)
def test_batches_have_the_codec_of_their_topic_and_all_else_of_their_records(conn, codec):
    topic, count = topic_with(conn, codec, values=None), len(EVENTS)
    records = [(b"%d" % number, value, [(b"h", b"v")]) for number, value in enumerate(EVENTS)]
    done(perr(produce(conn, [(topic, 0, batch(records, deltas=range(count), codec="gzip"))], timeout=30_000)))

    found = read(conn, topic, 0, count)
    assert codecs_of(found) == {CODECS[codec]}
    assert [(r.key, r.val, r.hdrs) for one in found for r in one["recs"]] == records
    assert [(r.off, r.ts) for one in found for r in one["recs"]] == [(n, kwire.NOW + n) for n in range(count)]
    assert {(one["ple"], one["mts"] - one["recs"][-1].ts) for one in found} == {(0, 0)}


def test_a_consumer_gets_about_the_bytes_that_a_zstd_producer_has_sent(conn):
    topic = topic_with(conn, "zstd", values=None)
    sent = batch([(None, value) for value in EVENTS], codec="zstd")
    done(perr(produce(conn, [(topic, 0, sent)], timeout=30_000)))

    assert sum(one["size"] for one in read(conn, topic, 0, len(EVENTS))) <= 1.2 * len(sent)


@pytest.mark.parametrize("codec", ["snappy", "lz4", "zstd"])
def test_versions_below_13_get_gzip_beside_newer_ones(bridge, conn, codec):
    topic, expected = topic_with(conn, codec, values=None), {4: "gzip", 13: codec, 12: "gzip", 17: codec}
    with contextlib.ExitStack() as stack:
        readers = {version: stack.enter_context(connect(bridge)) for version in expected}
        for version, reader in readers.items():
            reader.send("Fetch", version, fetch_body(version, [(named_for(conn, topic, version), 0, 0)], wait=LONG_WAIT_MS))
        write(conn, topic, EVENTS)

        for version, reader in readers.items():
            found = batches(done(perr(reader.recv()))["rec"]) + read(reader, topic, 0, len(EVENTS), version)
            assert codecs_of(found) == {CODECS[expected[version]]}
            assert values_of(found)[-len(EVENTS) :] == EVENTS


def test_a_change_applies_at_once_and_reaches_a_gateway_that_only_serves_consumers(bridge, conn):
    settings = bridge.settings | {"TOPIC_DEFAULTS": "compression.type=snappy"}
    with gateway(bridge.server.iggy_address, **settings) as other, connect(other) as far:
        assert mktopic(conn, "without-settings") == 0
        write(conn, "without-settings", EVENTS)
        assert codecs_of(read(far, "without-settings", 0, len(EVENTS))) == {CODECS["snappy"]}

        topic = topic_with(conn, "zstd")
        for codec in ("zstd", "producer"):
            alter(conn, topic, codec)
            assert codecs_of(read(conn, topic, 0, len(EVENTS))) == {CODECS[codec]}
            wait_until(lambda: codecs_of(read(far, topic, 0, len(EVENTS))) == {CODECS[codec]}, codec)  # noqa: B023


# ---- unusual records and requests ----


def test_a_consumer_begins_anywhere_and_keeps_its_limit(bridge, conn):
    topic = topic_with(conn, "zstd", **{"message.timestamp.type": "LogAppendTime"})
    for offset, bytes_max in ((0, MIB), (7, MIB), (499, MIB), (3, 2000), (490, 1)):
        read(conn, topic, 0, len(EVENTS))  # so that whole pages are kept
        with connect(bridge) as reader:
            found = read(reader, topic, offset, len(EVENTS), bytes_max=bytes_max)
        assert values_of(found) == EVENTS[offset:]
        assert all(one["attr"] & LOG_APPEND_TIME for one in found)
        assert len({one["mts"] for one in found}) == 1


def test_records_that_a_codec_cannot_shorten_stay_uncompressed(conn):
    values = [b"small", random.Random(1).randbytes(100_000), b"a" * 900_000]
    topic = topic_with(conn, "zstd", values=None)
    for offset, (value, codec) in enumerate(zip(values, (0, 0, CODECS["zstd"]), strict=True)):
        write(conn, topic, [value])
        (one,) = read(conn, topic, offset, offset + 1)
        assert (one["attr"], values_of([one])) == (codec, [value])


def test_min_bytes_counts_records_before_compression(bridge, conn):
    """Kafka would wait. But a page of a backlog could then never reach a large min_bytes."""
    topic = topic_with(conn, "zstd")
    part = done(perr(fetch(conn, [(topic, 0, 0)], wait=LONG_WAIT_MS, min=50_000)))
    assert 0 < len(part["rec"]) < 50_000

    with connect(bridge) as writer:
        write(writer, topic, EVENTS)
        conn.send("Fetch", 11, fetch_body(11, [(topic, 0, len(EVENTS))], wait=LONG_WAIT_MS, min=150_000))
        write(writer, topic, EVENTS)
    assert len(values_of(batches(done(perr(conn.recv()))["rec"]))) > len(EVENTS)


@pytest.mark.parametrize("min_bytes", [1, 400_000])
def test_iggy_sends_a_backlog_once_and_partitions_take_turns(bridge, conn, min_bytes):
    count, partitions = 60, 3
    topic = topic_with(conn, "zstd", values=None, partitions=partitions)
    sent = batch([(None, b"a" * 10_000)] * 10, codec="zstd")
    for _ in range(count):
        produce(conn, [(topic, partition, sent) for partition in range(partitions)], timeout=30_000)

    def drain():
        """Whether Iggy has sent little more than the records. A busy machine can cause a second read."""
        offsets, before = dict.fromkeys(range(partitions), 0), bridge.proxy.reply_bytes
        while max(offsets.values()) < 10 * count - 50:
            asked = [(topic, partition, offset, {"max": MIB}) for partition, offset in offsets.items()]
            answer = fetch(conn, asked, wait=LONG_WAIT_MS, min=min_bytes, max=50 * MIB)
            for (_, partition), part in pparts(answer).items():
                if done(part)["rec"]:
                    offsets[partition] = spans(part["rec"])[-1][1]

        assert min(offsets.values()) >= 100
        ahead = partitions * 10 * count - sum(offsets.values())
        return bridge.proxy.reply_bytes - before <= 10_000 * (1.3 * sum(offsets.values()) + ahead)

    assert any(drain() for _ in range(5))


# ---- stock clients ----

USUAL_CLIENTS = ["librdkafka-current", "franz-go", "sarama", "segmentio-kafka-go", "kafkajs"]
OTHER_CLIENTS = [name for name in clients.DRIVERS | clients.OLD_DRIVERS if name not in USUAL_CLIENTS]


def consume(driver, conn, topic, offset, count):
    """KafkaJS reads only as a member of a group."""
    if "consume" in driver.can:
        return driver.consume(topic, 0, offset, count)

    group, records = rnd("group"), []
    commit(conn, group, topic, offset)
    driver.join(group, topic)
    wait_until(lambda: records.extend(driver.poll(count - len(records), 1000)[1]) or len(records) >= count)
    driver.leave()
    return records


@pytest.mark.parametrize("bridge", ["0.11"], indirect=True)
@pytest.mark.parametrize(
    "client", [*USUAL_CLIENTS, *(pytest.param(name, marks=pytest.mark.release("bridge")) for name in OTHER_CLIENTS)]
)
def test_a_client_reads_the_topics_of_all_codecs(bridge, conn, client, tmp_path):
    values = [*EVENTS, b"a" * 900_000, b"last"]
    with contextlib.closing(clients.start(client, bridge.bootstrap, tmp_path)) as driver:
        for codec in ("gzip", "snappy", "lz4", "zstd"):
            topic = topic_with(conn, codec)
            write(conn, topic, values[len(EVENTS) :], codec="zstd")
            for offset in (0, 7):
                records = consume(driver, conn, topic, offset, len(values) - offset)
                assert [record.offset for record in records] == list(range(offset, len(values))), codec
                assert [record.offset for record in records if record.value != values[record.offset]] == [], codec
