"""Streams, topics, partitions and their options."""

from tests.server.iggy.differential.calls import BOOL, FIRST, I64, KAFKA, MIB, NEVER, ROOT, U8, U32, Consumer, Messages, Target
from tests.server.iggy.differential.script import SPARE, STREAMS, Script

DAY_US = 86_400 * 10**6
SAVED_AT_ONCE = (("segment_size", MIB), ("messages_required_to_save", "1"))

ODD_NAMES = {
    "empty": "", "255 bytes": "x" * 255, "digits": "1", "dot": ".", "two dots": "..", "path": "../a/b", "space": " a b ",
    "not ASCII": "größe 日本", "NUL": "a\0b", "newline": "a\nb",
}  # fmt: skip
OPTION_VALUES = {
    "message_expiry": [
        0, 1, 1500, DAY_US, 2**63, NEVER, (U32, 5000), (I64, 5000), "7 days", "2days 30m", "1month", "1y", "200y", "1w", "1.5h", "500ms", "10us",
        "5000000", "0", "unlimited", "none", "never", "never_expire", "default", "server_default", "NONE", "soon", "-1s",
    ],
    "max_topic_size": [
        0, 1000, 2**30 - 1, 2**30, 10**10 + 1, 2**63, NEVER, (U32, 2**31), "20 GiB", "1.5 GB", "2gb", "2G", "3000000000", "80 Gbit", "0",
        "unlimited", "none", "server_default", "Unlimited", "big",
    ],
    "segment_size": [0, 1000, MIB - 512, MIB, MIB + 1, 2**30, 2**30 + 512, NEVER, (U32, MIB), "2 MiB", "2 MB", "1048576", "0", "big"],
    "compression_algorithm": ["none", "gzip", "GZIP", "zstd", "", (U8, 2)],
    "enforce_fsync": [(BOOL, 1), "true"],
    "preallocate_segments": [(BOOL, 0), (BOOL, 2), (U8, 0), "false", "FALSE", "0", "no"],
    "messages_required_to_save": [(U32, 0), (U32, 1), (U32, 2**24), (U32, 2**24 + 1), 5, "5", "0", "many"],
    "size_of_messages_required_to_save": [0, 1, 2**30, 2**30 + 1, (U32, 4096), "4 KiB", "4096"],
    "durability": ["persisted"],
    "consumer_offset_durability": ["persisted"],
    "replication_factor": [(U32, 1)],
    "partitions_count": [(U32, 2)],
    "name": ["other"],
    "Message_Expiry": [DAY_US],
}  # fmt: skip
UPDATABLE = ("message_expiry", "max_topic_size", "compression_algorithm")


def begin(script: Script) -> None:
    first = Target(STREAMS[0], "orders")
    script.ask("create_stream", Target(first.stream))
    script.ask("create_topic", first, 3)
    script.ask("get_ids", first, case="first topic")

    script.ask("create_stream", Target(KAFKA), case="Kafka's stream")
    script.ask("create_stream", SPARE)
    script.ask("create_topic", Target(KAFKA, "orders"), 2)


def change_stream(script: Script) -> None:
    target = Target(script.one_of(STREAMS[0], STREAMS[2]), is_numeric=script.chance(0.2))
    how = script.one_of(*4 * ["create_stream"], "delete_stream", "update_stream")
    if how != "update_stream":
        script.ask(how, target)
        return

    other = script.one_of(KAFKA, "renamed", target.stream)
    if script.succeeds("update_stream", target, other):
        script.ask("get_stream", Target(other), on=ROOT)
        script.ask("update_stream", Target(other), target.stream, on=ROOT)


def _harmless_limits(script: Script, target: Target) -> tuple[tuple[str, int], ...]:
    """They delete nothing. In Kafka's stream any expiry would, because the origin times are old."""
    expiry = NEVER if target.stream == KAFKA else script.one_of(NEVER, DAY_US)
    limits = (("message_expiry", expiry), ("max_topic_size", script.one_of(NEVER, 60 * 2**30 + 1)))
    return tuple(limit for limit in limits if script.chance(0.3))


def create_topic(script: Script) -> None:
    target = script.any_topic()
    script.ask("create_topic", target, script.one_of(1, 2, 3, 5), script.one_of((), SAVED_AT_ONCE) + _harmless_limits(script, target))


def change_topic(script: Script) -> None:
    target = script.topic()
    how = script.one_of(*2 * ["create_partitions", "delete_partitions", "update_topic"], "rename", "delete_topic")

    if how == "delete_topic":
        script.ask(how, target)
    elif how == "update_topic":
        script.ask(how, target, target.topic, _harmless_limits(script, target))
    elif how == "rename":
        other = script.one_of("renamed", "orders")
        if script.succeeds("update_topic", target, other):
            script.ask("update_topic", Target(target.stream, other), target.topic, on=ROOT)
    else:
        script.ask(how, target, script.one_of(1, 1, 2))


def describe(script: Script) -> None:
    target = script.topic()
    stream = target._replace(topic=None)
    views = [("get_topic", target), ("get_topic", target), ("get_topic_options", target, ())]
    views += [("get_topics", stream), ("get_stream", stream), ("get_streams",)]
    for view in script.some(views):
        script.ask(*view)


def odd_names(script: Script) -> None:
    """No SDK sends an empty name. Apache's server refuses it for a new stream or topic, and stops responding
    after it in other commands."""
    for case, text in script.some(list(ODD_NAMES.items())):
        is_usable = "\0" not in text  # on both servers
        if script.succeeds("create_stream", Target(text), case=case):
            if is_usable:
                script.ask("get_stream", Target(text), case=case)
            script.ask("discard", "stream", Target(text))

        for target in (Target(SPARE.stream, text, 0), Target(KAFKA, text, 0)):
            if script.succeeds("create_topic", target, 1, case=case):
                if is_usable:
                    script.ask("send", target, Messages(), case=case)
                script.ask("discard", "topic", target)

        if text:
            target = script.new_topic("names")
            script.ask("create_group", target, text, case=case)
            script.ask("update_topic", target, text, case=case)
            for topic in (target.topic, text):
                script.ask("discard", "topic", Target(target.stream, topic))


def odd_partition_counts(script: Script) -> None:
    cases = [("create_partitions", 0), ("create_partitions", 1001), ("create_partitions", 2**32 - 1)]
    cases += [("delete_partitions", count) for count in (0, 2, 3, 1000, 1001)]
    for command, count in script.some(cases):
        target = script.new_topic("counts", 2).at(None)
        script.ask(command, target, count, case=f"{count} with 2")
        script.ask("get_topic", target)
        script.ask("delete_topic", target)

    for count in script.some([0, 1001]):
        target = Target(SPARE.stream, "counts")
        if script.succeeds("create_topic", target, count, case=f"{count} partitions"):
            script.ask("send", target, Messages(), case="no partitions")
            script.ask("create_partitions", target, 1)
            script.ask("send", target, Messages())
            script.ask("delete_topic", target)


def topic_options(script: Script) -> None:
    """A topic that only one server has created must not stay, so each is deleted without a comparison."""
    cases = [(key, value) for key, values in OPTION_VALUES.items() for value in values]
    target = Target(SPARE.stream, "options")

    for key, value in script.some(cases, 2):
        if script.succeeds("create_topic", target, 1, ((key, value),), case=f"{key}={value}"):
            script.ask("get_topic_options", target, (key,), case=f"{key}={value}")
        script.ask("discard", "topic", target)

    updates = [(key, value) for key, values in OPTION_VALUES.items() for value in values[: 5 if key in UPDATABLE else 1]]
    for key, value in script.some(updates):
        script.new_topic(target.topic, 2, (("message_expiry", DAY_US), ("max_topic_size", 4 * 2**30)))
        if script.succeeds("update_topic", target, target.topic, ((key, value),), case=f"{key}={value}"):
            script.ask("get_topic_options", target, (key,), case=f"updated {key}={value}")
        script.ask("delete_topic", target)


def other_options(script: Script) -> None:
    twice = (("message_expiry", DAY_US), ("message_expiry", 2 * DAY_US))
    calls = [
        ("create_stream", Target("options"), (("color", "red"),)),
        ("update_stream", SPARE, SPARE.stream, (("color", "red"),)),
        ("update_stream", SPARE, SPARE.stream, (("name", "other"),)),
        ("create_user", "options", "secret", 1, (("color", "red"),)),
        ("update_user", "nobody", False, None, None, (("color", "red"),)),
        ("create_topic", Target(SPARE.stream, "options"), 1, twice),
        ("create_topic", Target(SPARE.stream, "options"), 1, (("", "empty key"),)),
    ]
    for call in script.some(calls):
        script.ask(*call, case=f"options {' '.join(key for key, _ in call[-1])}")
    script.ask("discard", "topic", Target(SPARE.stream, "options"))


def fixed_differences(script: Script) -> None:
    """Shows once what all other calls translate or leave out."""
    target = script.new_topic("plain", 2, (("max_topic_size", 4 * 2**30),))
    script.ask("get_topic_options", target, None, case="all options")
    script.ask("send", target.at(None), Messages(3), case="first balanced")
    script.ask("send", target, Messages(3))
    script.ask("get_untranslated", target, "size", case="size")

    script.ask("purge_topic", target)
    script.ask("send", target, Messages(3))
    script.ask("get_untranslated", target, "current_offset", case="offset after a purge")

    script.ask("send", target.at(1), Messages(3))
    script.ask("delete_partitions", target, 1)
    script.ask("get_topic", target)
    script.ask("get_topic_options", target, ())

    script.ask("get_offset", target, Consumer("plain", True))
    script.ask("create_group", target, "plain")
    script.ask("join_group", target, "plain")
    script.ask("poll", target.at(None), Consumer("plain", True), FIRST, 0, 1)
    script.ask("delete_topic", target)
    script.ask("get_offset", Target(SPARE.stream, "missing", 0), Consumer(1))


def remove_kafka_stream(script: Script) -> None:
    """No step can use this stream afterwards."""
    script.ask("update_stream", Target(KAFKA), "renamed", case="Kafka's stream")
    script.ask("update_stream", Target("renamed"), KAFKA, case="Kafka's stream")
    script.ask("delete_stream", Target(KAFKA), case="Kafka's stream")
