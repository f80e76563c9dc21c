"""No batch is acknowledged that Iggy lacks. In doubt, a batch is stored twice (docs/internals/RETRIES.md)."""

import time

import pytest

from tests.bridge.apache import nodes
from tests.bridge.retries.rig import Producer, Rig, filler, numbered, started
from tests.support.losses import cut_log
from tests.support.wait import wait_until

pytestmark = pytest.mark.build("asan")

SEQUENCE_MAX = 2**31 - 1
SAME = [b"same"]


@pytest.mark.parametrize("is_refilled", [False, True], ids=["empty", "refilled"])
@pytest.mark.parametrize("loss", [Rig.purge, Rig.recreate])
@pytest.mark.protocol_0_11("purge")
def test_a_retry_is_written_after_its_first_attempt_was_deleted(rig, loss, is_refilled):
    """Gateway 2 has written one first attempt, and has read the other. The refill has equal records."""
    producers = [Producer(rig, 1), Producer(rig, 2)]
    for producer in producers:
        producer.deliver_all(range(2))
    producers[0].move(2).deliver(1)

    refill = rig.stored() if is_refilled else []
    loss(rig)
    if refill:
        Producer(rig, 1).deliver(0, refill)

    offsets = [producer.deliver(1)["base"] for producer in producers]
    assert rig.stored() == [*refill, b"1", b"1"]
    assert offsets == [one["offset"] for one in rig.messages()[-2:]]


def test_retries_are_written_in_order_after_iggy_has_lost_their_first_attempts():
    with started("0.11", 1) as gateways, Rig(gateways) as rig:
        producer = Producer(rig, 1)
        producer.deliver(0, [b"the kept record"])
        producer.deliver_all([1, 2, 3])

        assert gateways.server.stop() == 0
        cut_log(gateways.server, b"the kept record", 1)
        gateways.server.start()

        assert producer.deliver_all([1, 2, 3, 4]) == [1, 2, 3, 4]
        assert rig.stored()[1:] == numbered(5)[1:]


@pytest.mark.parametrize("route", [(1, 1), (1, 2), (2, 1)], ids=["one-gateway", "moves", "returns"])
@pytest.mark.parametrize("count", [1, 2], ids=["between-batches", "within-a-batch"])
@pytest.mark.protocol_0_11
def test_equal_records_are_stored_after_the_sequence_has_wrapped(rig, route, count):
    """A gateway accepts a gap at the second attempt, which saves the test 2^31 records."""
    producer, wrapped = Producer(rig, 1), count - 1
    for sequence in 0, 1:
        producer.deliver(sequence, SAME)
    producer.move(route[0]).deliver(SEQUENCE_MAX // 2, SAME)
    producer.deliver(SEQUENCE_MAX, SAME * count)

    assert producer.move(route[1]).deliver(wrapped, SAME)["base"] == 3 + count
    assert producer.move(3 - route[1]).deliver(wrapped, SAME)["base"] == 3 + count
    assert producer.deliver(wrapped + 1, SAME)["base"] == 4 + count
    assert rig.stored() == SAME * (5 + count)


@pytest.mark.parametrize(
    ("sequence", "values", "epoch"),
    [(1, [b"a", b"x", b"c"], 0), (1, [b"a", b"b", b"c", b"d"], 0), (0, [b"x", b"a", b"b", b"c"], 0), (0, [b"0"], 1)],
    ids=["value", "longer", "earlier", "epoch"],
)
@pytest.mark.protocol_0_11
def test_a_batch_that_only_resembles_one_in_the_log_is_stored(rig, sequence, values, epoch):
    producer = Producer(rig, 1)
    producer.deliver(0)
    producer.deliver(1, [b"a", b"b", b"c"])

    assert producer.move(2).deliver(sequence, values, epoch=epoch)["base"] == 4
    assert rig.stored()[4:] == values


@pytest.mark.protocol_0_11
def test_batches_in_flight_pass_a_gap_in_order(rig):
    producer = Producer(rig, 1)
    producer.deliver(0)

    assert producer.move(2).deliver_all(range(5, 10)) == [1, 2, 3, 4, 5]


@pytest.mark.protocol_0_11
def test_a_gap_is_refused_on_each_new_connection(rig):
    producer = Producer(rig, 1)
    producer.deliver(0)
    for _ in range(3):
        producer.move(1).send(2)
        assert not producer.result()
        time.sleep(0.1)  # the backoff of clients

    assert producer.deliver_all([1, 2]) == [1, 2]


@pytest.mark.protocol_0_11
def test_a_gateway_that_may_not_poll_stores_a_retry_twice_with_new_ids(rig):
    """Each permission of Iggy 0.9 to look up a topic includes its polls, so the relay denies them."""
    rig.tap.denies_polls = True
    producer = Producer(rig, 1)
    producer.deliver_all(range(3))

    producer.move(2).deliver_all([1, 2])
    rig.crash(1)
    producer.move(1).deliver_all([1, 2])
    producer.deliver(2)

    assert rig.stored() == [b"0", *[b"1", b"2"] * 3, b"2"]
    assert len({one["id"] for one in rig.messages()}) == 8
    assert 'cause="no permission"' in rig.gateways[1].wait_for_line("a partition's producers can't be read")

    polls = rig.tap.polls
    producer.deliver_all(range(3, 8))
    assert rig.tap.polls == polls > 0


def test_producer_ids_do_not_repeat_after_kills_of_iggy_and_gateways(kind):
    """The first batch of a producer with a used id would count as a retry."""
    with started(kind, 2, TOPIC_DURABILITY="persisted") as gateways, Rig(gateways) as rig:
        gateways[2].settings["INSTANCE_ID"] = "1"
        ids = []

        def produce():
            for node in 1, 2, 1, 2:
                producer = Producer(rig, node)
                producer.deliver(0, SAME)
                ids.append(producer.id)

        produce()
        for kills_iggy, crashed in (False, [1, 2]), (True, [1, 2]), (True, [1]):
            if kills_iggy:
                gateways.kill_iggy()
            for node in crashed:
                rig.crash(node)
            produce()

        assert len(set(ids)) == len(ids)
        assert rig.stored() == SAME * len(ids)


# ---- three nodes ----


def until_a_majority_has(rig, expected):
    """expected: the value at each offset."""
    copies = []

    def has_majority():
        copies[:] = [copy for (copy,) in nodes.copies(rig.gateways.server, rig.topic, [0])]
        return copies.count(expected) >= 2

    wait_until(has_majority, lambda: f"{expected} in two of {copies}", pause=0.5)


@pytest.mark.apache(build="asan")
@pytest.mark.alone
@pytest.mark.three_nodes
def test_after_a_failover_another_gateway_finds_the_first_attempts():
    with started("apache-cluster", 2, between=None) as gateways, Rig(gateways) as rig:
        producer = Producer(rig, 1)
        producer.deliver_all(range(3))
        log = dict(enumerate(numbered(3)))
        wait_until(lambda: nodes.copies(gateways.server, rig.topic, [0]) == [[log]] * 3, "three copies")

        gateways.kill(1)
        gateways.server.kill(0)
        assert producer.move(2).deliver_all([1, 2, 3]) == [1, 2, 3]
        until_a_majority_has(rig, log | {3: b"3"})


@pytest.mark.apache(build="asan")
@pytest.mark.alone
@pytest.mark.root
@pytest.mark.parametrize("node", [1, 2], ids=["same-gateway", "other-gateway"])
@pytest.mark.three_nodes
def test_a_write_that_only_the_former_primary_has_is_not_acknowledged(network, node):
    with started("apache-cluster", 2, between=None, network=network) as gateways, Rig(gateways) as rig:
        producer, (primary, *followers) = Producer(rig, 1), gateways.iggy_hosts
        producer.deliver(0)
        wait_until(lambda: nodes.copies(gateways.server, rig.topic, [0]) == [[{0: b"0"}]] * 3, "three copies")

        network.cut(primary, followers)
        producer.send(1, timeout=2000)
        assert not producer.result()

        # The new primary gives the offset of the first attempt to another record.
        assert Producer(rig, 2).deliver(0, filler(1, 1))["base"] == 1
        network.heal()

        assert producer.move(node).deliver(1)["base"] == 2
        until_a_majority_has(rig, {0: b"0", 1: b"\0", 2: b"1"})
