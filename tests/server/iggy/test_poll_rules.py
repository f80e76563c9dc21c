"""Where a poll begins, what it stores, and who gets its messages. Apache's server is the control."""

import collections
import contextlib
import random
import struct

import pytest

from tests.server.iggy.plain import BY_OFFSET, BY_TIME, NEXT, Topic, connected, now_us
from tests.support.asks import connect, write
from tests.support.permissions import PASSWORD, Root, permissions
from tests.support.wire import BALANCED, Connection, Refusal, consumer, maybe_partition

pytestmark = pytest.mark.build("asan")

POLL, BY_CODE = 100, 2
UNAUTHORIZED, PARTITION_NOT_FOUND = 41, 3007
MINUTE_MS = 60_000


@pytest.fixture(params=["embedded", pytest.param("apache", marks=[pytest.mark.apache, pytest.mark.protocol_0_11])])
def deployed(request, deploy):
    return deploy(request.param, iggy=True)


@pytest.fixture
def client(deployed):
    with connected(deployed.iggy_server) as made:
        yield made


def fill(deployed, topic, dice, iggy_share):
    """Batches of both kinds of clients, whose times are up to ten minutes before or after the clock."""
    with connect(deployed) as conn:
        for _ in range(40):
            time_ms = now_us() // 1000 + dice.choice([0, 0, -10, -5, 10]) * MINUTE_MS
            if dice.random() < iggy_share:
                topic.send([b"x"] * 2, origin_us=time_ms * 1000)
            else:
                write(conn, topic.names[1], [b"x"] * 2, ts=time_ms)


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


def test_auto_commit_only_advances_and_a_store_may_go_back(client):  # L-62
    topic = Topic(client, "shop", "orders")
    topic.send([b"x"] * 100)
    assert len(topic.offsets(NEXT, commit=1)) == 100

    assert topic.offsets(BY_OFFSET, 9, 1, commit=1) == [9]
    assert topic.offsets(NEXT) == []

    client.store_offset(*topic.names, 0, 97)
    assert topic.offsets(NEXT) == [98, 99]


def test_balanced_sends_to_two_topics_reach_every_partition(client):
    topics = [Topic(client, "shop", name, 4) for name in ("orders", "audit")]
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
