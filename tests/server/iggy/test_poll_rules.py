"""Where a poll begins, what it stores, and who gets its messages. Apache's server is the control."""

import bisect
import collections
import concurrent.futures
import contextlib
import pathlib
import random
import struct

import pytest
import xxhash

from tests.server.iggy.plain import BY_OFFSET, BY_TIME, FIRST_PARTITION, MIB, NEXT, Topic, connected, now_us
from tests.support import releases
from tests.support.asks import connect, write
from tests.support.permissions import PASSWORD, Root, permissions
from tests.support.wire import BALANCED, Connection, Refusal, consumer, ident, maybe_partition, name

pytestmark = pytest.mark.build("asan")

POLL, SYNC_GROUP, BY_CODE = 100, 606, 2
CREATE_GROUP, JOIN_GROUP = 139, 148
UNAUTHORIZED, PARTITION_NOT_FOUND, CANNOT_READ_MESSAGE = 41, 3007, 4011
MINUTE_MS = 60_000


@pytest.fixture(params=["embedded", pytest.param("apache", marks=pytest.mark.apache)])
def deployed(request, deploy):
    settings = {"ACCEPT_VOLATILE": "true"} if request.param == "apache" else {}  # Iggy clients create the topics
    return deploy(request.param, iggy=True, **settings)


@pytest.fixture
def client(deployed):
    with connected(deployed.iggy_server) as made:
        yield made


def fill(deployed, topic, dice, iggy_share, value=b"x"):
    """Batches of both kinds of clients, whose times are up to ten minutes before or after the clock."""
    with connect(deployed) as conn:
        for _ in range(40):
            time_ms = now_us() // 1000 + dice.choice([0, 0, -10, -5, 10]) * MINUTE_MS
            if dice.random() < iggy_share:
                topic.send([value] * 2, origin_us=time_ms * 1000)
            else:
                write(conn, topic.names[1], [value] * 2, ts=time_ms)


def check_polls_by_time(topic):
    messages = topic.messages()
    for wanted_us in {message["stored"] + late for message in messages for late in (0, 1)}:
        expected = [message["offset"] for message in messages if message["stored"] >= wanted_us]
        assert topic.offsets(BY_TIME, wanted_us, 1) == expected[:1]


@pytest.mark.parametrize("iggy_share", [0, 0.5])
def test_a_poll_by_time_begins_at_the_first_message_that_is_late_enough(deployed, client, iggy_share):  # L-44
    topic = Topic(client, "kafka", "orders")
    fill(deployed, topic, random.Random(1), iggy_share)
    assert len(topic.offsets()) == 80
    check_polls_by_time(topic)


def test_a_poll_by_time_is_right_in_a_log_that_releases_have_written_in_turn(deploy, tmp_path):  # L-44
    data = releases.unpack("mixed-times-0.7.0", tmp_path / "sample") / "data"
    server = deploy("embedded", data=str(data), iggy=True, SEGMENT_BYTES=1 << 20)
    with connected(server) as client:
        topic = Topic(client, "kafka", "orders", exists=True)
        fill(server, topic, random.Random(2), 0.5, b"x" * 20_000)  # so it seals a segment
        assert len(topic.offsets()) == 240
        check_polls_by_time(topic)


def test_a_poll_by_time_beside_producers_skips_nothing_and_is_never_early(deploy):  # L-44
    server = deploy("embedded", iggy=True)

    def produce():
        with connected(server) as own:
            for _ in range(1000):
                own.send_messages("shop", "orders", FIRST_PARTITION, [(1, now_us(), b"x", b"")])

    with connected(server) as client, concurrent.futures.ThreadPoolExecutor() as pool:
        topic, polls = Topic(client, "shop", "orders"), []
        topic.send([b"x"])
        producers = [pool.submit(produce) for _ in range(3)]
        while not polls or not all(producer.done() for producer in producers):
            wanted_us = now_us() + 100
            polls.append((wanted_us, client.poll(*topic.names, 0, BY_TIME, wanted_us, 1)))

        assert [producer.result() for producer in producers] == [None] * 3
        times = [message["stored"] for message in topic.messages(count=5000)]

    for wanted_us, (_, current_offset, _, messages) in polls:
        first = bisect.bisect_left(times, wanted_us)
        assert messages[0]["offset"] == first if messages else current_offset < first


def remove_hint(index):
    """Gives an index file the header that 0.7.0 writes."""
    content = bytearray(index.read_bytes())
    content[88:96] = bytes(8)
    content[120:128] = struct.pack("<Q", xxhash.xxh3_64_intdigest(content[:120], int(index.stem)))
    index.write_bytes(content)


def restart_with_damage(server):
    """Destroys the header of the last batch in the second segment, which is the 20th."""
    assert server.stop() == 0
    damaged = sorted(pathlib.Path(server.data).glob("topics/*/*/0/*.log"))[1]
    remove_hint(damaged.with_suffix(".idx"))

    content = damaged.read_bytes()
    at = content.rindex(b"IGKB")
    damaged.write_bytes(content[:at] + b"????" + content[at + 4 :])
    server.start()


def test_damage_among_kafka_batches_does_not_fail_polls_for_later_times(deploy):  # L-44
    server, begin_ms = deploy("embedded", iggy=True), now_us() // 1000 - 10 * MINUTE_MS
    with connected(server) as client, connect(server) as conn:
        topic = Topic(client, "kafka", "orders", segment_size=MIB)
        for number in range(40):
            write(conn, "orders", [b"x" * 100_000], ts=begin_ms + number)

    restart_with_damage(server)
    with connected(server) as topic.client:
        assert topic.offsets(BY_TIME, (begin_ms + 35) * 1000, 1) == [35]


def test_a_poll_for_the_time_of_a_damaged_iggy_batch_fails(deploy):  # L-44
    server = deploy("embedded", iggy=True)
    with connected(server) as client:
        topic = Topic(client, "shop", "orders", segment_size=MIB)
        for _ in range(40):
            topic.send([b"x" * 100_000], origin_us=now_us() - 10 * MINUTE_MS * 1000)
        wanted_us = topic.messages(BY_OFFSET, 19, 1)[0]["stored"]

    restart_with_damage(server)
    with connected(server) as topic.client, pytest.raises(Refusal) as refusal:
        topic.offsets(BY_TIME, wanted_us, 1)
    assert refusal.value.code == CANNOT_READ_MESSAGE


def test_auto_commit_only_advances_and_a_store_may_go_back(client):  # L-62
    topic = Topic(client, "shop", "orders")
    topic.send([b"x"] * 100)
    assert len(topic.offsets(NEXT, commit=1)) == 100

    assert topic.offsets(BY_OFFSET, 9, 1, commit=1) == [9]
    assert topic.offsets(NEXT) == []

    client.store_offset(*topic.names, 0, 97)
    assert topic.offsets(NEXT) == [98, 99]


@pytest.mark.protocol_0_11  # with 0.12, the client chooses the partition
def test_balanced_sends_to_two_topics_reach_every_partition(client):
    topics = [Topic(client, "shop", topic, 4) for topic in ("orders", "audit")]
    counts = collections.Counter((topic.names, topic.send([b"x"], BALANCED)) for _ in range(8) for topic in topics)
    assert list(counts.values()) == [2] * 8


def test_a_poll_of_no_messages_checks_the_partition_and_shows_its_end(client):
    topic = Topic(client, "shop", "orders")
    topic.send([b"x"] * 5)
    assert client.poll(*topic.names, 0, BY_OFFSET, 0, 0) == (0, 4, 0, [])

    with pytest.raises(Refusal) as refusal:
        client.poll(*topic.names, 1, BY_OFFSET, 0, 0)
    assert refusal.value.code == PARTITION_NOT_FOUND


def test_a_poll_behind_unread_responses_gets_nothing_after_a_revocation(deploy):  # L-48
    server = deploy("embedded", iggy=True, MEMORY_BUDGET="256MiB")
    root = Root(server.iggy_address)
    with contextlib.closing(root.client), contextlib.closing(Connection(server.iggy_address, 60)) as reader:
        topic = Topic(root.client, "shop", "orders")
        topic.send([b"x" * 100_000] * 100)
        root.create("reader", permissions(everywhere=True))
        reader.login("reader", PASSWORD)

        poll = consumer(7) + topic.place + maybe_partition(0) + struct.pack("<BQIB", BY_OFFSET, 0, 200, 0)
        reader.send(b"".join(reader.frame(BY_CODE, poll, POLL, request=1) for _ in range(20)))
        assert len(reader.decode(reader.receive())) > 10**7

        root.permit("reader", bytes(11))
        topic.send([b"after the revocation"])
        frames = [reader.receive() for _ in range(19)]

    assert not any(b"after the revocation" in frame for frame in frames)
    assert UNAUTHORIZED in {struct.unpack_from("<I", frame, 216)[0] for frame in frames}


def test_the_consumer_of_a_deleted_user_gives_up_its_partitions(deploy):  # L-63
    server = deploy("embedded", iggy=True)
    root = Root(server.iggy_address)
    with contextlib.closing(root.client), contextlib.closing(Connection(server.iggy_address, 60)) as reader:
        topic = Topic(root.client, "shop", "orders", 2)
        group = topic.place + ident("billing")
        root.client.call(CREATE_GROUP, topic.place + name("billing"))
        root.create("reader", permissions(everywhere=True))
        reader.login("reader", PASSWORD)
        for member in (reader, root.client):
            member.call(JOIN_GROUP, group)

        root.delete("reader")
        with pytest.raises(Refusal):
            reader.poll(*topic.names, 0, who=consumer("billing", 2))

        assert struct.unpack_from("<III", root.client.read(SYNC_GROUP, group), 8) == (2, 0, 1)
