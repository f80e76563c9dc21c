"""Each committed record arrives once, in order and equal; settings read back; groups keep their next record."""

import base64
import contextlib
import functools
import os
import re
import signal

import pytest
from confluent_kafka import ConsumerGroupTopicPartitions
from confluent_kafka.admin import NewPartitions

from tests.operations.migration import sample_topics as samples
from tests.operations.migration.sample_topics import alter, fill, numbered, own_config, write
from tests.support import kwire
from tests.support.deployment import deployment
from tests.support.gated import one_in
from tests.support.migration import PATIENCE_S, Move, Side, lines_with
from tests.support.peers import HOME, need
from tests.support.sdk import Client, sdk_for
from tests.support.server import ROOT_PASSWORD, ROOT_USER
from tests.support.wait import wait_until

pytestmark = pytest.mark.build("asan")

ALWAYS_CARRIED = {"cleanup.policy", "message.timestamp.type", "retention.bytes", "retention.ms"}
PUT_ASIDE = {"max.message.bytes", "message.timestamp.before.max.ms", "message.timestamp.after.max.ms"}
BRIDGE = {"ACCEPT_COMPACT": "true", "AUTO_CREATE_TOPICS": "false"}
LONG_GATEWAYS = pytest.param("gateways", marks=pytest.mark.release)


@pytest.fixture(scope="module")
def gateways():
    with deployment("cluster", gateways=3, **BRIDGE) as three:
        yield Side(three.bootstrap)


@pytest.fixture(scope="module")
def bridge():
    """One gateway with its defaults, which refuse compacted topics."""
    with deployment("0.12", AUTO_CREATE_TOPICS="false") as one:
        yield Side(one.bootstrap)


@pytest.fixture(scope="module")
def all_kinds(kafka, tmp_path_factory):
    """all_kinds(target): a Move of the same topics and groups on Kafka, which no test may change."""
    source = Side(kafka.bootstrap)
    first = Move(source, None, tmp_path_factory.mktemp("kinds"))
    samples.fill_all(first, samples.ON_KAFKA)
    source.read = functools.cache(source.read)

    def move_to(target):
        move = Move(source, target, os.path.dirname(first.state))
        move.prefix = first.prefix
        return move

    return move_to


def assert_settings_read_back(move):
    for topic in (name for name in move.source.topics() if name.startswith(move.prefix)):
        own, effective = own_config(move.source, topic), move.source.config(topic)
        expected = {key: effective[key] for key in own.keys() | ALWAYS_CARRIED}

        def reads_back(topic=topic, expected=expected):
            return expected.items() <= move.target.config(topic).items()

        wait_until(reads_back, f"{topic} with {expected}", PATIENCE_S)
        left = {key: value for key, value in own_config(move.target, topic).items() if key in PUT_ASIDE}
        assert left.items() <= effective.items(), f"{topic} still has settings for the copy"


def assert_all_arrives(move, **arguments):
    output = move.run(**arguments)
    records_count, positions_count = move.assert_equal()
    assert positions_count == samples.GROUPS * len(samples.ends(move.source, move.prefix))
    assert f"Copied {records_count} records and set {positions_count} positions" in output
    assert_settings_read_back(move)

    assert "Copied 0 records and set 0 positions" in move.run(**arguments)
    assert "Equal" in move.run("--verify", **arguments)
    assert_settings_read_back(move)


# ---- all kinds of topics, on all kinds of servers ----


@pytest.mark.parametrize("target", ["embedded", "gateways"])
def test_every_kind_of_topic_arrives_from_kafka(all_kinds, target, request):
    assert_all_arrives(all_kinds(request.getfixturevalue(target)))


@pytest.mark.parametrize("kind", one_in("upgrades", "0.11", ["0.11", "0.12", "cluster"]))
def test_every_kind_of_topic_arrives_through_one_gateway(all_kinds, kind):
    with deployment(kind, **BRIDGE) as one:
        assert_all_arrives(all_kinds(Side(one.bootstrap)))


@pytest.mark.parametrize("source", one_in("upgrades", "embedded", ["embedded", "gateways"]))
def test_every_kind_of_topic_goes_back_to_kafka(kafka, source, request, tmp_path):
    move = Move(request.getfixturevalue(source), kafka, tmp_path)
    samples.fill_all(move, samples.ON_LOG if source == "embedded" else samples.ON_BRIDGE)
    assert_all_arrives(move)


@pytest.mark.release("upgrades")
def test_every_kind_of_topic_arrives_with_a_new_librdkafka(move):
    need("librdkafka")
    library = os.path.realpath(f"{HOME}/librdkafka/lib/librdkafka.so.1")
    environment = os.environ | {"LD_PRELOAD": library, "ASAN_OPTIONS": "verify_asan_link_order=0"}
    samples.fill_all(move, samples.ON_KAFKA)
    assert_all_arrives(move, env=environment)

    with move.following(env=environment) as process, open(f"/proc/{process.pid}/maps", encoding="utf-8") as maps:
        assert set(re.findall(r"\S*librdkafka\.so\S*", maps.read())) == {library}


def assert_sdk_reads(iggy, topic, partition, records):
    place = {"stream": "kafka", "topic": topic, "partition": partition, "consumer": "judge", "how": "offset"}
    messages = []
    while page := iggy.poll(**place, value=len(messages), count=len(records) + 1):  # the Rust SDK polls about 1 MiB
        messages += page
    assert [one["offset"] for one in messages] == list(range(len(records))), topic

    for one, (_, (key, value, _, _)) in zip(messages, records, strict=True):
        headers = {name: bytes.fromhex(text) for _, name, kind, text in one["headers"] if kind == "raw"}
        payload = bytes.fromhex(one["payload"])
        if "kafka.envelope" in headers:
            assert (key or b"") in payload and (value or b"") in payload, topic
        else:
            special = {b"null": None, b"empty": b""}
            is_same = special.get(headers.get("kafka.value"), payload) == value
            assert is_same and headers.get("kafka.key") == key, f"{topic}, offset {one['offset']}"


@pytest.mark.apache
def test_every_kind_of_topic_arrives_in_apaches_iggy_and_its_sdk_reads_it(all_kinds, tmp_path):
    with deployment("apache", tmp_path, **BRIDGE) as one:
        move = all_kinds(Side(one.bootstrap))
        assert_all_arrives(move)

        with contextlib.closing(Client(sdk_for("apache"), one.server.iggy_address)) as iggy:
            iggy.login(user=ROOT_USER, password=ROOT_PASSWORD)
            for topic, partition in samples.ends(move.source, move.prefix):
                assert_sdk_reads(iggy, topic, partition, move.source.read(topic)[partition])


@pytest.mark.apache
def test_every_kind_of_topic_goes_back_from_apaches_iggy(kafka, tmp_path):
    with deployment("apache", tmp_path, **BRIDGE) as one:
        move = Move(Side(one.bootstrap), kafka, tmp_path)
        samples.fill_all(move, samples.ON_BRIDGE)
        assert_all_arrives(move)


# ---- records ----


def test_an_open_transaction_does_not_hold_up_a_run_and_arrives_after_its_commit(move):
    topic = move.name("open")
    fill(move.source, topic, numbered(6, 2), 2)
    producer = samples.begin_transaction(move.source, topic, numbered(2, first=10))
    write(move.source, topic, numbered(4, 2, first=20))
    move.source.commit(move.name("uncommitted"), (topic, 0, 6))

    output = move.run()
    assert "partition 0: a transaction is open" in output and "is beyond the committed records" in output
    assert move.assert_equal() == (8, 1)
    assert "a transaction is open" in move.run("--verify", code=1)

    producer.commit_transaction(PATIENCE_S)
    wait_until(lambda: len(move.source.read(topic)[0]) == 7, "the marker", PATIENCE_S)
    move.run()
    assert move.assert_equal() == (12, 1)


@pytest.mark.parametrize("target", ["embedded", pytest.param("bridge", marks=pytest.mark.release)])
def test_records_with_the_time_0_or_none_arrive_and_are_counted(kafka, target, request, tmp_path):
    move = Move(kafka, request.getfixturevalue(target), tmp_path)
    topic, times = move.name("times"), [-1, 5000, 0, -1, 7000]
    kafka.create(topic, config={"retention.ms": "-1"})
    write(kafka, topic, numbered(1))
    with contextlib.closing(kwire.Conn(kafka.bootstrap, timeout=PATIENCE_S)) as conn:
        for one in times:
            batch = kwire.batch([(None, b"%d" % one)], ts=one)
            assert kwire.perr(kwire.produce(conn, [(topic, 0, batch)]))["err"] == 0

    assert "3 records have the time 0 or none" in move.run()
    copied = [content for _, content in move.target.read(topic)[0][1:]]
    assert [int(content[1]) for content in copied] == times
    assert [content[3] for content in copied if int(content[1]) > 0] == [5000, 7000]
    move.run("--verify")


@pytest.mark.release("upgrades")
def test_a_record_that_is_larger_than_kafkas_segments_arrives_after_the_advice(kafka, embedded, tmp_path):
    move = Move(embedded, kafka, tmp_path)
    topic = move.name("large")
    embedded.create(topic, config={"max.message.bytes": "2000000"})
    write(embedded, topic, samples.noise(1, 1_500_000))  # the import's gzip cannot shrink it
    alter(embedded, topic, {"segment.bytes": "1048576"})
    assert "Raise its segment.bytes" in move.run(code=1)

    alter(kafka, topic, {"segment.bytes": "10000000"})
    move.run()
    assert move.assert_equal() == (1, 0)


@pytest.mark.release("upgrades")
def test_more_topics_and_partitions_arrive_than_one_request_or_reader_takes(move):
    retentions = {move.name(f"topic-{number}"): samples.YEAR_MS + number for number in range(110)}
    for number, (topic, retention_ms) in enumerate(retentions.items()):
        fill(move.source, topic, numbered(6, 3, 6 * number), 3, {"message.timestamp.type": "LogAppendTime"})
        alter(move.source, topic, {"retention.ms": str(retention_ms), "min.insync.replicas": str(1 + number % 2)})
    move.source.commit(move.name("group"), *((*place, 1) for place in samples.ends(move.source, move.prefix)))

    (note,) = lines_with(move.run(), "min.insync.replicas=2 does not carry over")
    assert note.startswith("note: each of 55 topics (")
    assert move.assert_equal() == (660, 330)
    move.run("--verify")
    for topic, retention_ms in retentions.items():
        own = own_config(move.target, topic)
        assert (own["retention.ms"], own["message.timestamp.type"]) == (str(retention_ms), "LogAppendTime")


@pytest.mark.parametrize("way", one_in("upgrades", "to our server", ["to our server", "to Kafka"]))
def test_retention_deletes_nothing_while_compaction_is_put_aside(kafka, embedded, way, tmp_path):
    move = Move(*((kafka, embedded) if way == "to our server" else (embedded, kafka)), tmp_path)
    topic = move.name("old")
    samples.compacted_later(move.source, topic)

    with move.following() as process:
        assert move.target.config(topic)["cleanup.policy"] == "delete"

        witness = move.name("witness")
        fill(move.target, witness, numbered(1, timestamp=1000), config={"retention.ms": "1000"})
        wait_until(lambda: move.target.read(witness) == [[]], "a pass of retention", PATIENCE_S)
        process.send_signal(signal.SIGINT)
        assert process.wait(PATIENCE_S) == 0

    assert move.assert_equal() == (25, 0)
    assert_settings_read_back(move)


# ---- settings ----


def test_an_inherited_retention_becomes_the_topics_own(move):
    topic = move.name("plain")
    move.source.create(topic)
    assert own_config(move.source, topic) == {}

    move.run()
    assert own_config(move.target, topic)["retention.ms"] == str(7 * 24 * samples.HOUR_MS)


@pytest.mark.parametrize("target", ["embedded", LONG_GATEWAYS])
def test_a_later_run_brings_changed_settings_and_more_partitions(kafka, target, request, tmp_path):
    move = Move(kafka, request.getfixturevalue(target), tmp_path)
    topic = move.name("changing")
    first = {"message.timestamp.type": "LogAppendTime", "max.message.bytes": "3000000"}
    fill(kafka, topic, numbered(10, 2), 2, first)
    move.run()
    alter(move.target, topic, {"delete.retention.ms": "1234"})

    alter(kafka, topic, {"retention.ms": "99999999", "max.message.bytes": None})
    kafka.admin.create_partitions([NewPartitions(topic, 5)])[topic].result()
    wait_until(lambda: kafka.topics()[topic] == 5, "more partitions", PATIENCE_S)
    write(kafka, topic, numbered(20, 4, first=10))
    kafka.commit(move.name("group"), (topic, 3, 2), (topic, 4, 0))

    move.run()
    assert move.assert_equal() == (30, 2)
    assert_settings_read_back(move)
    assert own_config(move.target, topic)["delete.retention.ms"] == "1234"


def test_a_refused_setting_is_named_and_the_others_carry_over(move):
    topic = move.name("replicated")
    fill(move.source, topic, numbered(3), config={"segment.ms": "77777777"})
    alter(move.source, topic, {"min.insync.replicas": "2"})

    assert re.search("min.insync.replicas=2 does not carry over.*ACCEPT_ANY_REPLICATION", move.run())
    assert move.assert_equal() == (3, 0)
    assert own_config(move.target, topic).keys() == ALWAYS_CARRIED | {"segment.ms"}


def test_a_compacted_topic_is_not_copied_into_one_that_retention_would_empty(kafka, bridge, tmp_path):
    move = Move(kafka, bridge, tmp_path)
    table, plain = move.name("table"), move.name("plain")
    fill(kafka, table, numbered(3), config={"cleanup.policy": "compact"})
    fill(kafka, plain, numbered(3))
    kafka.commit(move.name("group"), (table, 0, 1), (plain, 0, 2))

    for options in (["--dry-run"], []):
        assert re.search(f"error: topic {table}: .*ACCEPT_COMPACT", move.run(*options, code=1))
    assert table not in bridge.topics() and len(bridge.read(plain)[0]) == 3
    assert bridge.positions(move.name("group")) == {(plain, 0): 2}


# ---- groups ----


def metadata_of(side, group):
    answer = side.admin.list_consumer_group_offsets([ConsumerGroupTopicPartitions(group)])[group].result()
    return {one.partition: one.metadata or "" for one in answer.topic_partitions}


@pytest.mark.parametrize("target", ["embedded", LONG_GATEWAYS])
def test_a_group_follows_its_source_backwards_and_keeps_its_metadata(kafka, target, request, tmp_path):
    move = Move(kafka, request.getfixturevalue(target), tmp_path)
    topic, group = move.name("trimmed"), move.name("grüße / 1")
    samples.trimmed(kafka, topic)
    long_text = base64.b64encode(bytes(range(256)) * 11).decode()

    for first, second in (((90, "größer"), (100, long_text)), ((40, ""), (0, "back")), ((40, "only"), (0, ""))):
        kafka.commit(group, (topic, 0, *first), (topic, 2, *second))
        move.run()
        assert move.target.positions(group) == {(topic, 0): first[0] - 37, (topic, 2): second[0]}
        assert metadata_of(move.target, group) == {0: first[1], 2: second[1]}


def next_value(consumer):
    message = wait_until(lambda: consumer.poll(0.05), "a record", PATIENCE_S)
    assert not message.error(), message.error()
    return message.value()


@pytest.mark.parametrize("protocol", ["classic", "consumer"])
def test_a_member_goes_on_at_the_next_record_on_the_target(move, protocol):
    topic, group = move.name("orders"), move.name("group")
    fill(move.source, topic, numbered(20))
    samples.trim(move.source, topic, 0, 5)

    with contextlib.closing(move.source.consumer(group, **{"group.protocol": protocol})) as consumer:
        consumer.subscribe([topic])
        assert [next_value(consumer) for _ in range(3)] == [b"v5", b"v6", b"v7"]
        move.source.commit(move.name("idle"), (topic, 0, 5))
        consumer.commit(offsets=consumer.position(consumer.assignment()), asynchronous=False)
        output = move.run()
    assert re.search(rf"{group} +1  active", output) and re.search(r"idle +1  idle", output), output

    with contextlib.closing(move.target.consumer(group, **{"group.protocol": protocol})) as consumer:
        consumer.subscribe([topic])
        assert next_value(consumer) == b"v8"
