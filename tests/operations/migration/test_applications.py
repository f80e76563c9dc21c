"""Kafka Streams and Kafka Connect are stopped on Apache Kafka, imported, and started here. The run without a
move is the same application, which goes on with the same input on Kafka after the import."""

from collections import defaultdict

import pytest
from confluent_kafka import TopicPartition

from tests.clients.connect.test_connect import distributed
from tests.clients.connect.workers import Pipe
from tests.clients.streams.test_streams import Application
from tests.clients.streams.words import PARTITIONS, WORDS
from tests.support.gated import one_in
from tests.support.migration import PATIENCE_S, Move, Side
from tests.support.places import Place, place

# Kafka compacts the changelog early, so that its offsets change in the move.
EARLY_COMPACTION = {"topic_segment_ms": 100, "topic_min_cleanable_dirty_ratio": 0.01}


@pytest.fixture(params=one_in("upgrades", "gateways", ["run", "gateways"]))
def here(request, tmp_path):
    with place(request.param, tmp_path) as found:
        yield found


@pytest.fixture
def move(kafka, here, tmp_path):
    return Move(kafka, Side(here.bootstrap), tmp_path)


def bounds(side, topic):
    """(first offset, end) of each partition."""
    consumer = side.consumer()
    partitions = [TopicPartition(topic, number) for number in range(side.topics()[topic])]
    found = [consumer.get_watermark_offsets(partition, PATIENCE_S) for partition in partitions]
    consumer.close()
    return found


def histories(side, topic):
    """{word: all of its counts, in their order}"""
    found = defaultdict(list)
    for partition in side.read(topic):
        for _, (key, value, *_) in partition:
            found[key.decode()].append(int.from_bytes(value, "big"))
    return found


def is_compacted(side, topic):
    return any(records and records[-1][0] >= len(records) for records in side.read(topic))


@pytest.mark.parametrize("runs_count", [1, 2])
def test_a_streams_application_counts_as_without_a_move(move, tmp_path, runs_count):
    application = Application(Place("kafka", move.source.bootstrap), move.name("counter"), tmp_path)
    words = application.words
    repartition, changelog = move.name("counter-words-repartition"), move.name("counter-counts-changelog")

    def has_purged_beyond(ends):
        now = bounds(move.source, repartition)
        return all(start > end for (start, _), (_, end) in zip(now, ends, strict=True))

    def count_more():
        words.send(20)
        return is_compacted(move.source, changelog)

    words.send(200)
    with application.start("before", group_instance_id="static", **EARLY_COMPACTION) as before:
        before.until("exact counts", words.exact)
        if runs_count == 2:
            with words.flowing():
                move.run()
            ends = bounds(move.source, repartition)
            words.send(200)
            before.until("a purge of records that were not copied", lambda: has_purged_beyond(ends))

        before.until("a compacted changelog", count_more)
        before.until("exact counts", words.exact)
        before.until("commits", words.committed)

    words.send(200)  # these lines wait during the move
    move.run()
    move.run("--verify")
    assert bounds(move.target, repartition) != bounds(move.source, repartition)

    lines = [{"value": " ".join(WORDS), "partition": number} for number in range(PARTITIONS)]
    expected = {word: list(range(1, count + len(lines) + 1)) for word, count in words.sent.items()}

    def go_on(name, side):
        side.write(words.input, lines)
        with application.start(name, group_instance_id="static", bootstrap_servers=side.bootstrap) as instance:
            total = sum(map(len, expected.values()))
            instance.until("all counts", lambda: sum(end for _, end in bounds(side, words.output)) >= total)
        return histories(side, words.output)

    assert go_on("moved", move.target) == go_on("unmoved", move.source) == expected


def test_a_connect_worker_fills_its_sink_as_without_a_move(move, here, tmp_path):
    kafka, group = Place("kafka", move.source.bootstrap), move.name("workers")
    pipe = Pipe(tmp_path, group)
    pipe.write(1000)
    with distributed(kafka, tmp_path, "before", group) as before:
        for connector in pipe.connectors:
            before.create(connector)
        before.until("all lines", pipe.exact)
        before.until("commits", lambda: pipe.committed(before))

    # The sink is behind at the move, and its position is another offset on the target.
    waiting = [f"waiting {number}" for number in range(100)]
    move.source.write(pipe.topic, [{"value": line} for line in waiting])
    for deletion in move.source.admin.delete_records([TopicPartition(pipe.topic, 0, 400)]).values():
        deletion.result()

    sinks = f"--groups=connect-{move.prefix}.*"
    move.run(sinks)
    move.run(sinks, "--verify")
    assert move.target.positions(f"connect-{group}-sink") == {(pipe.topic, 0): 600}

    written = pipe.output.read_text()
    pipe.write(1000)
    lines = pipe.input.read_text().splitlines()

    def go_on(name, where):
        """The new worker has its connectors, and the position of the source, only from the topics."""
        pipe.output.write_text(written)
        with distributed(where, tmp_path, name, group) as worker:
            worker.until("the last line", lambda: lines[-1] in pipe.lines())
        return pipe.lines()

    assert go_on("moved", here) == go_on("unmoved", kafka) == lines[:1000] + waiting + lines[1000:]
