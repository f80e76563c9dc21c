"""Sends, polls and the offsets of single consumers."""

from tests.server.iggy.differential.calls import BY_OFFSET, BY_TIME, FIRST, KAFKA, LAST, MEMBERS, MIB, NEXT, RAW, STRING, Consumer, Messages, Target
from tests.server.iggy.differential.script import SPARE, Script
from tests.support.wire import tlv

CONSUMERS = (Consumer(1), Consumer(0), Consumer("reader"))
CODECS = ("none", "gzip", "snappy", "lz4", "zstd")
FAR_FUTURE_US = 2**62

WIDTHS = {1: 2, 2: 254, 3: 1, 4: 1, 5: 2, 6: 4, 7: 8, 8: 16, 9: 1, 10: 2, 11: 4, 12: 8, 13: 16, 14: 4, 15: 8}  # of each kind of header
EVERY_KIND = tlv(((kind, b"\1" * width), (kind, b"\0" * width)) for kind, width in WIDTHS.items())
ONE_HEADER = tlv([((STRING, b"trace"), (RAW, b"\0\xff"))])


def _headers(count: int) -> bytes:
    """Each takes 250 bytes."""
    return tlv(((STRING, b"%05d" % index), (RAW, b"v" * 235)) for index in range(count))


ODD_MESSAGES = {
    "empty payload": Messages(2, 0),
    "id 0": Messages(2, seed=0),
    "3 MiB": Messages(1, 3 * MIB),
    "origin time 0": Messages(2, origin_us=0),
    "origin time in the future": Messages(2, origin_us=FAR_FUTURE_US),
    "highest origin time": Messages(1, origin_us=2**64 - 1),
    "headers of 100,000 bytes": Messages(headers=_headers(400)),
    "headers of 100,250 bytes": Messages(headers=_headers(401)),
    "malformed headers": Messages(headers=b"\7junk"),
    "header value of 256 bytes": Messages(headers=tlv([((STRING, b"k"), (RAW, b"v" * 256))])),
    "header twice": Messages(headers=2 * ONE_HEADER),
}


def batch(script: Script) -> Messages:
    count, size = script.one_of((1, 1), (1, 100), (3, 10), (3, 10), (20, 300), (20, 300))
    if script.chance(0.08):
        count, size = script.one_of((1200, 8), (40, 20_000), (2, 700_000))
    return Messages(count, size, script.dice.getrandbits(32) + 1, script.one_of(b"", b"", ONE_HEADER, EVERY_KIND))


def send(script: Script) -> None:
    target = script.partition()
    if script.chance(0.25):
        script.ask("send", target.at(None), batch(script), script.dice.randbytes(script.one_of(1, 8, 255)), case="by key")
    else:
        script.ask("send", target, batch(script))


def send_in_turn(script: Script) -> None:
    """As Iggy's SDK for Node, which leaves the choice of the partition to the server."""
    partitions = (script.one_of(2, 4), script.one_of(1, 2, 3))
    targets = tuple(script.new_topic(f"turn-{index}", count).at(None) for index, count in enumerate(partitions))

    script.ask("send_in_turn", targets, partitions)
    for target in targets:
        script.ask("delete_topic", target)


def produce(script: Script) -> None:
    topics = [Target(*names) for names, ends in sorted(script.ends.items()) if names[0] == KAFKA and ends]
    for codec in script.some(CODECS, 3) if topics else ():
        target = script.one_of(*topics)
        target = target.at(script.one_of(0, script.dice.randrange(len(script.ends[target.names]))))
        script.ask("produce", target, script.dice.getrandbits(32), script.one_of(1, 5, 30, 200), codec)


def poll_as(script: Script, target: Target, consumer: Consumer, on: str | None = None) -> None:
    strategy = script.one_of(BY_OFFSET, BY_OFFSET, FIRST, LAST, NEXT, NEXT, NEXT, BY_TIME)
    value = {BY_OFFSET: script.offset(target), BY_TIME: script.one_of(0, 1, FAR_FUTURE_US)}.get(strategy, 0)
    count, commits = script.one_of(1, 1, 2, 2, 10, 10, 100, 100, script.one_of(0, 3000, 2**32 - 1)), script.chance(0.4)

    if script.succeeds("poll", target, consumer, strategy, value, count, commits, on=on, case="" if count else "0 messages") and commits:
        script.ask("get_offset", target, consumer, on=on, case="after auto-commit")


def poll(script: Script) -> None:
    target = script.partition()
    poll_as(script, target.at(None) if script.chance(0.05) else target, script.one_of(*CONSUMERS))


def _poll_by_time(script: Script, target: Target) -> None:
    case = "Kafka's stream" if target.stream == KAFKA else ""
    script.ask("poll_by_time", target, script.dice.randrange(script.end(target)), script.one_of(-1, 0, 0, 1), case=case)


def poll_by_time(script: Script) -> None:
    filled = [Target(*names, number) for names, ends in sorted(script.ends.items()) for number, end in enumerate(ends) if end]
    if filled:
        _poll_by_time(script, script.one_of(*filled))


def both_protocols(script: Script) -> None:
    """Polls by time in a partition with batches of Kafka and of Iggy clients."""
    target = script.new_topic("mixed", stream=KAFKA)
    for _ in range(12):
        if script.chance(0.6):
            script.ask("produce", target, script.dice.getrandbits(32), 3, script.one_of(*CODECS))
        else:
            script.ask("send", target, Messages(3))

    for _ in range(30 if script.is_tour else 8):
        _poll_by_time(script, target)
    script.ask("poll", target, CONSUMERS[0], FIRST, 0, 100)
    script.ask("delete_topic", target)


def look_back(script: Script) -> None:
    """A consumer that commits with each poll reads an early message again, and then continues."""
    target, consumer = script.partition(), script.one_of(*CONSUMERS)
    script.ask("send", target, Messages(5))
    for strategy in (LAST, FIRST, NEXT):
        script.ask("poll", target, consumer, strategy, 0, 2, True, case="look back")


def change_offset_as(script: Script, target: Target, consumer: Consumer, on: str | None = None) -> None:
    how = script.one_of("store_offset", "store_offset", "get_offset", "delete_offset")
    ack = script.one_of(0, 1, 1)
    arguments = {"store_offset": (script.offset(target), ack), "delete_offset": (ack,)}.get(how, ())
    if how != "store_offset" and script.chance(0.4):
        script.ask("store_offset", target, consumer, 0, on=on)
    script.ask(how, target, consumer, *arguments, on=on)


def change_offset(script: Script) -> None:
    target = script.partition()
    change_offset_as(script, target.at(None) if script.chance(0.05) else target, script.one_of(*CONSUMERS))


def odd_messages(script: Script) -> None:
    for case, stream in script.some([(case, stream) for case in ODD_MESSAGES for stream in (SPARE.stream, KAFKA)]):
        target = script.new_topic("odd", stream=stream)
        if script.succeeds("send", target, ODD_MESSAGES[case], case=case):
            script.ask("poll", target, CONSUMERS[0], FIRST, 0, 10, case=case)
        script.ask("delete_topic", target)

    script.ask("flush", script.partition(), script.chance(0.5))


def broken_batches(script: Script) -> None:
    target = script.new_topic("broken")
    for fault in script.some(["message", "batch", "count", "empty"]):
        script.ask("send_broken", target, fault, on=MEMBERS[0], case=fault)

    script.ask("get_topic", target)
    script.ask("delete_topic", target)
