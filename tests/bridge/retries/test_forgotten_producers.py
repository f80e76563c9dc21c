"""A producer that Iggy 0.10 has forgotten continues as on Kafka, and all gateways agree on what they store (G-5).

All batches have one record, so that Iggy would take one for the retry of another if two gateways numbered them
differently."""

import random

import pytest

from tests.bridge.retries.rig import Producer, StandinRig, numbered, started
from tests.support import effort
from tests.support.kwire import perr
from tests.support.wait import wait_until

pytestmark = [pytest.mark.build("asan"), pytest.mark.repeated("tsan")]

BOTH_MODES = pytest.mark.parametrize("gateways", ["off", "on"], indirect=True)
IN_FLIGHT = 5
TIMED_OUT, OUT_OF_ORDER, UNKNOWN_PRODUCER_ID = 7, 45, 59
IGGYS_NOT_CONNECTED, IGGYS_UNKNOWN_PRODUCER = 61, 94
SEQUENCES = 1 << 31


@pytest.fixture(scope="module", params=["off"])
def gateways(request):
    """The parameter is the setting CLUSTER."""
    with started("node", 2, request.param, between=None) as running:
        yield running


@pytest.fixture
def rig(gateways):
    with StandinRig(gateways) as made:
        yield made


def forgotten(rig, count=2):
    """A producer that has stored so many batches through gateway 1 before Iggy forgot it."""
    producer = Producer(rig, 1)
    assert producer.deliver_all(range(count)) == list(range(count))
    rig.standin.forget_producers()
    return producer


def deliver(producer, *steps):
    """Each step is a gateway and a sequence number, which is also the offset that it must get."""
    for node, sequence in steps:
        assert producer.at(node).deliver(sequence)["base"] == sequence, f"at gateway {node}"


@BOTH_MODES
def test_batches_in_flight_continue_and_cause_no_further_refusal(rig):
    before = rig.standin.counters().refusals[IGGYS_UNKNOWN_PRODUCER]
    producer = forgotten(rig)
    assert producer.deliver_all(range(2, 7)) == list(range(2, 7))
    refusals = rig.standin.counters().refusals[IGGYS_UNKNOWN_PRODUCER]
    assert refusals > before

    assert producer.deliver_all(range(7, 12)) == list(range(7, 12))
    assert rig.standin.counters().refusals[IGGYS_UNKNOWN_PRODUCER] == refusals
    assert rig.stored() == numbered(12)


@BOTH_MODES
@pytest.mark.parametrize("node", [1, 2])
def test_retries_from_before_iggy_forgot_get_their_offsets(rig, node):
    producer = forgotten(rig, 6).at(node)
    assert producer.deliver_all(range(3, 8)) == list(range(3, 8))
    assert producer.deliver_all(range(3, 8)) == list(range(3, 8))
    assert rig.stored() == numbered(8)


@BOTH_MODES
def test_two_gateways_agree_while_batches_and_retries_alternate(rig):
    producer = Producer(rig, 1)
    deliver(producer, (1, 0), (2, 1))
    rig.standin.forget_producers()

    deliver(producer, (1, 2), (2, 3), (1, 4), (2, 5), (2, 2), (1, 3), (2, 4), (1, 5), (1, 6), (2, 6), (2, 7))
    assert rig.stored() == numbered(8)


@BOTH_MODES
@pytest.mark.parametrize("first", [1, 2])
def test_two_gateways_agree_on_a_producer_that_is_forgotten_twice(rig, first):
    producer, other = forgotten(rig), 3 - first
    deliver(producer, (1, 2), (2, 3))
    rig.standin.forget_producers()

    deliver(producer, (first, 4), (other, 5), (other, 4), (first, 5), (other, 3), (first, 6))
    assert rig.stored() == numbered(7)


@pytest.mark.parametrize("node", [1, 2])
def test_the_first_batch_after_a_refusal_is_stored_once_if_iggy_forgets_before_its_retry(rig, node):
    producer = forgotten(rig)
    deliver(producer, (1, 2), (2, 2))
    rig.standin.forget_producers()

    deliver(producer, (node, 2), (node, 3), (3 - node, 4))
    assert rig.stored() == numbered(5)


@BOTH_MODES
@pytest.mark.parametrize("next_sequence", [2, 3, 4], ids=["first-retry", "later-retry", "new"])
def test_a_restarted_gateway_agrees_with_its_former_self(rig, next_sequence):
    producer = forgotten(rig)
    deliver(producer, (1, 2), (1, 3))
    rig.crash(1)

    assert producer.move(1).deliver_all(range(next_sequence, 6)) == list(range(next_sequence, 6))
    deliver(producer, (2, 5), (2, 6))
    assert rig.stored() == numbered(7)


@pytest.mark.parametrize("successor", [1, 2], ids=["restarted", "other"])
@pytest.mark.parametrize("committed", [0, 1], ids=["first", "second"])
def test_a_write_after_a_refusal_that_is_uncommitted_when_its_gateway_dies_is_stored_once(rig, committed, successor):
    producer, sequence = forgotten(rig), 2 + committed
    producer.deliver_all(range(2, sequence))
    rig.standin.hold_commits()
    producer.send(sequence)
    wait_until(lambda: rig.standin.counters().uncommitted == 1, "the first attempt")
    rig.crash(1)

    # The search cannot see the first attempt. The retry must not be acknowledged before a commit.
    producer.move(successor).send(sequence, timeout=1000)
    assert producer.result() is None
    rig.standin.hold_commits(False)

    assert producer.deliver_all([sequence, sequence + 1]) == [sequence, sequence + 1]
    wait_until(lambda: not rig.standin.counters().uncommitted, "all commits")
    assert rig.stored() == numbered(sequence + 2)


def test_a_write_that_commits_after_its_gateway_has_died_is_found_although_iggy_then_forgets(rig):
    producer = Producer(rig, 1)
    producer.deliver(0)
    rig.standin.hold_commits()
    producer.send(1)
    wait_until(lambda: rig.standin.counters().uncommitted == 1, "the first attempt")
    rig.crash(1)

    rig.standin.forget_producers()
    rig.standin.hold_commits(False)
    wait_until(lambda: not rig.standin.counters().uncommitted, "the commit")
    assert producer.move(2).deliver_all([1, 2]) == [1, 2]
    assert rig.stored() == numbered(3)


def test_a_batch_does_not_overtake_one_that_has_failed(rig):
    producer = forgotten(rig)
    rig.standin.fault("message.send", IGGYS_NOT_CONNECTED)

    assert producer.deliver_all(range(2, 7)) == list(range(2, 7))
    assert rig.stored() == numbered(7)


@pytest.mark.parametrize("node", [1, 2])
def test_a_batch_behind_a_gap_waits_for_the_missing_one(rig, node):
    producer = forgotten(rig)
    deliver(producer, (1, 2))
    producer.at(node).send(4)
    assert perr(producer.conn.response())["err"] in (TIMED_OUT, OUT_OF_ORDER)

    deliver(producer, (node, 3), (1, 4))
    assert rig.stored() == numbered(5)


@BOTH_MODES
def test_a_retry_is_written_again_to_a_recreated_topic(rig):
    """No batch is acknowledged that Iggy lacks."""
    producer = forgotten(rig)
    deliver(producer, (1, 2), (2, 3))
    rig.recreate()

    offsets = [producer.at(node).deliver(sequence)["base"] for node, sequence in ((2, 3), (1, 4), (1, 3), (2, 5))]
    assert offsets == [0, 1, 0, 2]
    assert rig.stored() == [b"3", b"4", b"5"]


def test_other_records_with_a_used_sequence_number_are_not_taken_for_a_retry(rig):
    producer = forgotten(rig)
    assert producer.deliver(1, [b"other"])["base"] == 2
    assert rig.stored() == [b"0", b"1", b"other"]


def test_forgotten_producers_and_epochs_stay_apart(rig):
    producers = [Producer(rig, 1) for _ in range(3)]
    offsets = []
    for epoch in range(2):
        for sequence in range(3):
            offsets += [one.at(1 + sequence % 2).deliver(sequence, epoch=epoch)["base"] for one in producers]
            if sequence == 0:
                rig.standin.forget_producers()

    assert offsets == list(range(18))
    assert rig.stored() == 2 * [value for value in numbered(3) for _ in producers]


def test_the_sequence_of_a_forgotten_producer_wraps(rig):
    producer, sequences = Producer(rig, 1), [SEQUENCES - 2, SEQUENCES - 1, 0, 1]
    assert [producer.deliver(one)["base"] for one in sequences] == [0, 1, 2, 3]
    assert [producer.at(2).deliver(one)["base"] for one in (SEQUENCES - 1, 1, 2)] == [1, 3, 4]
    assert rig.stored() == [b"%d" % one for one in (*sequences, 2)]


@BOTH_MODES
def test_a_random_history_stores_each_batch_once_and_in_order(rig):
    """The batch with sequence 0 is never retried: for a partition that has forgotten it, it begins a new producer."""
    chance, steps = random.Random(effort.seed(1)), []
    producer, end = forgotten(rig, IN_FLIGHT + 1), IN_FLIGHT + 1

    for _ in range(effort.size(40, 600)):
        node, draw = chance.choice((1, 2)), chance.random()
        if draw < 0.25:
            steps.append("forget")
            rig.standin.forget_producers()
        elif draw < 0.3:
            steps.append(f"crash {node}")
            rig.crash(node)
            producer.move(node)
        else:
            count = chance.choice((1, 1, 2, IN_FLIGHT))
            first = end - chance.choice((0, chance.randint(1, count)))
            sequences, end = range(first, first + count), max(end, first + count)
            steps.append(f"{sequences} at {node}")
            assert producer.at(node).deliver_all(sequences) == list(sequences), steps[-20:]

    assert rig.stored() == numbered(end)
