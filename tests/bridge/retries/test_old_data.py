"""After a restart, a producer's reads end, and do not grow with the partition (docs/internals/RETRIES.md)."""

import pytest

from tests.bridge.retries.rig import Producer, Rig, filler, numbered, started

pytestmark = [pytest.mark.build("asan"), pytest.mark.protocol_0_11]

PAGE_BYTES = 300_000  # with the headers of the replies
OLD = filler(400, 10_000)


@pytest.mark.parametrize("mode", ["off", "on"])
def test_the_first_batch_of_a_producer_with_an_id_of_the_only_gateway_causes_no_read(kind, mode):
    with started(kind, 1, mode) as gateways, Rig(gateways) as rig:
        rig.write_natively(OLD)
        producer = Producer(rig, 1).move(1)

        assert producer.deliver_all(range(3)) == [400, 401, 402]
        assert rig.tap.polls == 0
        assert producer.move(1).deliver(0)["base"] == 400


def test_the_first_batch_is_found_by_the_issuer_of_its_id_if_another_gateway_has_run_since(kind):
    with started(kind, 1, "on") as gateways, Rig(gateways) as rig:
        earlier = Producer(rig, 1)
        gateways.add(2).start()
        rig.settle()

        producers = earlier, Producer(rig, 1)
        first = [producer.move(2).deliver(0) for producer in producers]
        assert [producer.move(1).deliver(0) for producer in reversed(producers)] == first[::-1]


def test_first_batches_with_ids_from_before_a_restart_share_one_page(rig):
    producers = [Producer(rig, 1) for _ in range(5)]
    rig.write_natively(OLD)
    first = producers[0].deliver(0)
    rig.crash(1)

    rig.tap.polled_bytes = 0
    for producer in producers[1:]:
        producer.move(1).deliver(0)
    assert 0 < rig.tap.polled_bytes < PAGE_BYTES
    assert producers[0].move(1).deliver(0) == first


def test_the_page_for_a_first_batch_does_not_end_the_search_for_an_older_producer(rig):
    old, new = Producer(rig, 1), Producer(rig, 1)
    old.deliver_all(range(2))
    rig.write_natively(OLD)

    new.move(2).deliver(0)
    assert old.move(2).deliver(1)["base"] == 1


def test_a_producer_continues_below_a_false_end(rig):
    """Iggy 0.9.0 can report such an end after a crash, until the next write."""
    producer = Producer(rig, 1)
    producer.deliver_all(range(3))
    rig.crash(1)

    rig.tap.polls, rig.tap.false_offsets = 0, 5
    producer.move(1).deliver(3)
    assert rig.tap.polls < 60
    assert rig.stored() == numbered(4)
    assert f'topic="{rig.topic}"' in rig.gateways[1].wait_for_line("Iggy returns no message below the end")


def test_large_records_after_small_ones_are_not_read_again_and_again(kind):
    """The first page is chosen by the average size, and is larger than the gateway accepts."""
    count, size = 40, 500_000
    with started(kind, 1, MAX_FRAME_SIZE="2MiB", MEMORY_BUDGET="16MiB") as gateways, Rig(gateways) as rig:
        rig.write_natively(filler(20_000, 1))
        producer = Producer(rig, 1)
        offsets = [producer.deliver(sequence, filler(1, size))["base"] for sequence in range(count)]
        rig.crash(1)

        rig.tap.polled_bytes = 0
        assert producer.move(1).deliver(count - 1, filler(1, size))["base"] == offsets[-1]
        assert rig.tap.polled_bytes < 1.5 * count * size
