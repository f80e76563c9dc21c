"""Topics that are deleted, made again or made by hand between two runs."""

import pytest
from confluent_kafka import TopicPartition

pytestmark = pytest.mark.build("asan")


def numbered(word, count):
    return [{"key": f"{word} {n}", "value": word} for n in range(count)]


def trimmed(move, count, first, config=None):
    """A topic whose records begin at `first`, after one run."""
    move.source.create(topic := move.name("t"), config=config)
    move.source.write(topic, numbered("old", count))
    (answer,) = move.source.admin.delete_records([TopicPartition(topic, 0, first)]).values()
    answer.result()
    move.run()
    return topic


def make_again(side, topic, records=(), config=None):
    side.delete(topic)
    side.create(topic, config=config)
    side.write(topic, records)


def test_a_topic_that_was_made_again_on_both_sides_is_copied_whole_with_its_settings(move):
    config = {"retention.ms": "123456789"}
    topic = trimmed(move, 10, 5, config)
    make_again(move.source, topic, numbered("new", 20), config)
    make_again(move.target, topic)

    move.run()
    assert move.assert_equal() == (20, 0)
    assert move.target.config(topic)["retention.ms"] == "123456789"


def test_a_source_that_was_made_again_behind_an_empty_map_is_copied_whole(move):
    topic = trimmed(move, 10, 10)
    make_again(move.source, topic, numbered("new", 20))

    assert "it lacks offset 0 " in move.run("--verify", code=1)
    move.run()
    assert move.assert_equal() == (20, 0)


def test_a_foreign_topic_with_more_partitions_keeps_its_settings(move):
    move.source.create(topic := move.name("t"), config={"retention.ms": "123456789"})
    move.target.create(topic, 2)
    move.target.write(topic, [{"value": "foreign", "partition": 1}])
    before = move.target.config(topic)

    assert "more partitions on the target" in move.run(code=1)
    assert move.target.config(topic) == before


def test_a_topic_that_the_source_has_deleted_is_named_and_stays(move):
    topic = trimmed(move, 10, 0)
    move.source.create(move.name("other"))
    move.source.delete(topic)

    for options in [], ["--verify"]:
        assert f"topic {topic}: the source no longer shows it" in move.run(*options, code=1)
    assert len(move.target.read(topic)[0]) == 10

    move.target.delete(topic)
    move.run()


def test_verify_fails_while_a_killed_run_has_left_settings_aside(move):
    move.source.create(topic := move.name("t"), config={"message.timestamp.type": "LogAppendTime"})
    move.source.write(topic, numbered("stamped", 3))
    with move.following() as process:
        process.kill()

    assert "still has the settings for the copy" in move.run("--verify", code=1)
    move.run()
    move.run("--verify")
