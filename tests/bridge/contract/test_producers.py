"""What a partition knows of idempotent producers, and what it stores of a message."""

from tests.support import wire
from tests.support.wire import refusal


def test_an_unknown_producer_must_begin_at_sequence_0(topic):
    assert refusal(topic.send, 0, sequence=5) == 94
    assert [topic.send(0, sequence=sequence) for sequence in (0, 1, 1)] == [0, 1, 1]
    assert refusal(topic.send, 1, sequence=2) == 94


def test_a_recreated_topic_holds_no_producer(topic):
    topic.send(0, sequence=0, count=2)
    topic.delete()
    topic.create_loaded(1)

    assert refusal(topic.send, 0, sequence=2) == 94
    assert [topic.send(0, sequence=sequence) for sequence in (0, 1)] == [0, 1]


def test_a_retry_must_match_both_ends_of_one_of_the_last_five_sends(topic):
    sequences = list(range(0, 18, 3))
    assert [topic.send(0, sequence=sequence, count=3) for sequence in sequences] == sequences
    assert [topic.send(0, sequence=sequence, count=3) for sequence in sequences[1:]] == sequences[1:]

    for sequence, count in (0, 3), (15, 1), (16, 1), (17, 1), (12, 6), (17, 2), (19, 1):
        assert refusal(topic.send, 0, sequence=sequence, count=count) == 92
    assert topic.poll(0) == list(range(18))


def test_an_older_epoch_gets_93(topic):
    assert [topic.send(0, sequence=0, epoch=epoch) for epoch in (0, 1)] == [0, 1]
    assert refusal(topic.send, 0, sequence=1) == 93


def test_any_session_may_use_any_producer_id_and_a_poll_shows_it(iggy, topic):
    ids, other = [1, 1 << 46, (1 << 63) - 1], iggy.topic()
    assert [topic.send(0, sequence=0, producer=producer) for producer in ids] == [0, 1, 2]
    assert [other.send(0, sequence=0, producer=producer) for producer in ids] == [0, 1, 2]
    assert other.stamps(0) == [(producer, 0) for producer in ids]


def test_a_persisted_topic_recognizes_a_retry_after_a_restart_and_after_a_kill(iggy, topic):
    for sequence, blow in enumerate((iggy.restart, iggy.kill_iggy)):
        assert topic.send(0, sequence=sequence) == sequence
        blow()
        topic = iggy.topic().loaded()
        assert topic.send(0, sequence=sequence) == sequence
    assert topic.poll(0) == [0, 1]


def test_messages_are_stored_unchanged_and_an_id_may_repeat(topic):
    headers = wire.tlv([((2, b"key"), (1, b"value"))])
    sent = [(5, 1_000_000, b"first", headers), (5, 1_000_007, b"second", b"")]
    for _ in range(2):
        topic.session.send_messages(*topic.names, wire.to_partition(0), sent)

    *_, messages = topic.session.poll(*topic.names, 0)
    assert [(one["id"], one["origin"], one["payload"], one["headers"]) for one in messages] == sent * 2
    assert all(one["sum_ok"] and one["batch_ok"] for one in messages)
