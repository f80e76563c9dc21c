"""Purges, DeleteSegments and retention."""

from tests.server.iggy.differential.calls import BY_OFFSET, BY_TIME, FIRST, KAFKA, LAST, MEMBERS, MIB, NEXT, Consumer, Messages, Target
from tests.server.iggy.differential.script import SPARE, Script
from tests.server.iggy.differential.steps.groups import GROUPS
from tests.server.iggy.differential.steps.messages import CONSUMERS
from tests.server.iggy.differential.steps.topics import DAY_US, SAVED_AT_ONCE

SEGMENT = Messages(4, MIB // 4)  # this batch fills a segment of its own on both servers
READER, GROUP = CONSUMERS[0], Consumer(GROUPS[0], True)


def purge(script: Script) -> None:
    target = script.topic()
    if script.chance(0.3):
        script.ask("purge_stream", target._replace(topic=None))
    else:
        script.ask("purge_topic", target)

    script.ask("get_offset", target.at(0), script.one_of(*CONSUMERS), case="after a purge")
    script.ask("get_topic", target, case="after a purge")


def delete_no_segment(script: Script) -> None:
    script.ask("delete_segments", script.partition(), 0)


def _filled(script: Script, topic: str, segments: int, options: tuple[tuple[str, int], ...] = (), stream: str = SPARE.stream) -> Target:
    """With so many closed segments, and a message in the active one."""
    target = script.new_topic(topic, 1, SAVED_AT_ONCE + options, stream)
    for messages in segments * [SEGMENT] + [Messages()]:
        script.ask("send", target, messages)
    return target


def delete_segments(script: Script) -> None:
    cases = [(None, 0, 1), (None, 0, 100), (READER, 0, 100), (READER, 2, 100), (READER, 3, 100), (READER, 4, 100), (READER, 8, 1), (GROUP, 5, 100)]
    for consumer, offset, count in script.some(cases):
        target = _filled(script, "segments", 2)
        if consumer == GROUP:
            script.ask("create_group", target, GROUP.name)
            script.ask("join_group", target, GROUP.name, on=MEMBERS[0])
        if consumer:
            script.ask("store_offset", target, consumer, offset, on=MEMBERS[0])

        script.ask("delete_segments", target, count)
        script.ask("get_topic", target, case="after delete_segments")
        for strategy in script.dice.sample((BY_OFFSET, BY_TIME, FIRST, LAST, NEXT), 2):
            script.ask("poll", target, READER, strategy, 0, script.one_of(1, 6), case="after delete_segments")
        script.ask("store_offset", target, READER, 0, case="after delete_segments")
        script.ask("delete_topic", target)


def other_segments(script: Script) -> None:
    """Where DeleteSegments differs."""
    target = script.new_topic("segments", 1, SAVED_AT_ONCE)
    for _ in range(4):
        script.ask("send", target, Messages(1, 400_000))
    script.ask("delete_segments", target, 1)
    script.ask("poll", target, READER, FIRST, 0, 1, case="a batch crosses the segment size")
    script.ask("delete_topic", target)

    target = _filled(script, "segments", 1)
    script.ask("store_offset", target, READER, 0)
    script.ask("delete_segments", target, 1)
    script.ask("store_offset", target, READER, SEGMENT.count)
    script.ask("apply_retention")
    script.ask("has_first_message", target, case="read after a blocked deletion")
    script.ask("delete_topic", target)


def retention(script: Script) -> None:
    """All origin times are years old."""
    day = (("message_expiry", DAY_US),)
    targets = {
        "old origin times": _filled(script, "old", 1, day),
        "old origin times in Kafka's stream": _filled(script, "old", 1, day, KAFKA),
        "expired": _filled(script, "expired", 1),
        "expired, but unread": _filled(script, "unread", 1),
        "expired in the active segment": _filled(script, "active", 0),
        "over the size": _filled(script, "large", 4, (("max_topic_size", 2 * MIB),)),
        "under the size": _filled(script, "small", 1, (("max_topic_size", 2 * MIB),)),
    }
    script.ask("store_offset", targets["expired, but unread"], READER, 0)
    for case, target in targets.items():
        if case.startswith("expired"):
            script.ask("update_topic", target, target.topic, (("message_expiry", 1000),))

    script.ask("apply_retention")
    for case, target in targets.items():
        script.ask("has_first_message", target, case=case)
        script.ask("delete_topic", target)
