"""Apache's Rust SDK works through the stand-in. So the stand-in asks nothing that a correct client cannot do."""

import contextlib

import pytest

from tests.bridge.standin import mishaps
from tests.support.sdk import PASSWORD, USER, Client, message, offsets, payloads
from tests.support.wait import wait_until

TOPIC = {"stream": "kafka", "topic": "t"}


@pytest.fixture
def sdk(cluster):
    """Its first address is that of a follower."""
    with contextlib.closing(Client("rust-0.12", cluster.addresses[2])) as client:
        client.login(user=USER, password=PASSWORD)
        client.create_topic(**TOPIC, partitions=3)
        yield client


def begin_send(sdk, partition, text):
    return sdk.begin("send", **TOPIC, to={"partition": partition}, messages=[message(text)])


def poll(sdk, partition, offset=0):
    return sdk.poll(**TOPIC, partition=partition, consumer="c", how="offset", value=offset, count=100)


@pytest.mark.parametrize("on_read", [False, True])
def test_its_producer_reader_and_group_consumer_use_all_nodes(cluster, sdk, on_read):
    sent = [b"%03d" % number * 1000 for number in range(300)]
    for partition in range(3):
        messages = [message(payload) for payload in sent[partition::3]]
        sdk.produce(**TOPIC, to={"partition": partition}, messages=messages, idempotent=True)

    assert sorted(payloads(sdk.fetch(**TOPIC, consumer="c", partitions=3, count=300))) == sent
    assert sorted(payloads(sdk.consume(**TOPIC, group="g", count=300, on_read=on_read))) == sent
    counters = cluster.counters()
    assert counters.requests["message.fetch"] > 0
    assert (counters.logins, counters.overlaps) == (1, 0)


@pytest.mark.parametrize("mishap", mishaps.QUICK)
def test_it_stores_each_message_once(cluster, sdk, mishap):
    with mishaps.during_a_send(cluster, mishap, 1, lambda: begin_send(sdk, 0, "first")) as sending:
        assert sending.end() == [0, 0]
        assert [begin_send(sdk, partition, "next").end() for partition in range(3)] == [[0, 1], [1, 0], [2, 0]]
        assert payloads(poll(sdk, 0)) == [b"first", b"next"]

        sdk.store_offset(**TOPIC, partition=0, consumer="c", offset=1)
        assert sdk.get_offset(**TOPIC, partition=0, consumer="c") == 1
        sdk.create_topic(stream="kafka", topic="later", partitions=1)


def test_its_waiting_reader_follows_the_primaries(cluster, sdk):
    with contextlib.closing(Client("rust-0.12", cluster.address)) as reader:
        reader.login(user=USER, password=PASSWORD)
        reader.begin("fetch", **TOPIC, consumer="c", partitions=3, count=9)
        for change in (cluster.move_all, lambda: cluster.stop(0), cluster.move_all):
            wait_until(lambda: cluster.counters().deferred, "a waiting reader")
            change()
            for partition in range(3):
                begin_send(sdk, partition, "x").end()
        read = reader.end()
    assert [offsets(one for one in read if one["partition"] == p) for p in range(3)] == [[0, 1, 2]] * 3


def test_it_reads_across_a_gap(cluster, sdk):
    begin_send(sdk, 0, "before").end()
    cluster.gap("t", 0, 65536)
    assert begin_send(sdk, 0, "after").end() == [0, 65537]
    assert offsets(poll(sdk, 0, 1)) == [65537]
    assert offsets(sdk.consume(**TOPIC, group="g", count=2)) == [0, 65537]


def test_its_idempotent_producer_repeats_a_whole_send_in_a_new_session(cluster, sdk):
    def begin():
        return sdk.begin("produce", **TOPIC, to={"partition": 0}, messages=[message("a"), message("b")], idempotent=True)

    with mishaps.during_a_send(cluster, mishaps.sessions_end, 1, begin) as sending:
        sending.end()

    counters = cluster.counters()
    assert counters.requests["message.send"] > 1 and 92 not in counters.refusals
    assert payloads(poll(sdk, 0)) == [b"a", b"b"]
