"""Compares both sides with confluent-kafka, and with what the applications have written. It needs no state file."""

import contextlib
import itertools
import math
import time

from confluent_kafka import OFFSET_BEGINNING, KafkaError, KafkaException, TopicPartition

from tests.support.migration import PATIENCE_S, Side
from tests.support.wait import wait_until


def read_records(side, written):
    """{(topic, partition): {number: offset}}. Fails for a record that is changed, aborted, doubled or reordered."""
    found, left = {place: {} for place in written}, set(written)

    def take(message):
        place = message.topic(), message.partition()
        if message.error():
            assert message.error().code() == KafkaError._PARTITION_EOF, message.error()
            left.discard(place)
            return

        ((header, digits),) = message.headers()
        number, previous = int(digits), next(reversed(found[place]), -1)
        assert number > previous, f"{place}: record {number} follows {previous}, at offset {message.offset()}"

        is_same = header == "n" and written[place].get(number) == (message.key(), message.value(), message.timestamp()[1])
        assert is_same, f"{place}: no producer has committed the record at offset {message.offset()}"
        found[place][number] = message.offset()

    with contextlib.closing(side.consumer(**{"enable.partition.eof": True})) as consumer:
        listed = consumer.list_topics(timeout=PATIENCE_S).topics
        places = {(name, number) for name, _ in written if name in listed for number in listed[name].partitions}
        assert places == left, f"only one side has {places ^ left}"
        consumer.assign([TopicPartition(*place, OFFSET_BEGINNING) for place in places])

        deadline = time.monotonic() + PATIENCE_S
        while left:
            assert time.monotonic() < deadline, f"{left} do not end"
            for message in consumer.consume(10_000, 0.02):
                take(message)
    return found


def read_positions(side, group, places):
    """With a consumer, because librdkafka's admin client crashes when a coordinator has moved."""

    def answer():
        with contextlib.suppress(KafkaException):
            parts = consumer.committed([TopicPartition(*place) for place in places], PATIENCE_S)
            return not any(part.error for part in parts) and parts

    with contextlib.closing(side.consumer(group)) as consumer:
        parts = wait_until(answer, f"the offsets of {group}", PATIENCE_S)
    return {(part.topic, part.partition): part.offset for part in parts if part.offset >= 0}


def table_of(records):
    latest = {key: value for key, value, _ in records}
    return {key: value for key, value in latest.items() if value is not None}


class Judge:
    """Reads both sides while the applications are paused. The source comes last, so that a record that it
    still has was also there when the target was read."""

    def __init__(self, applications, target_bootstrap):
        self.applications, self.written = applications, applications.written
        source, target = applications.source, Side(target_bootstrap)

        self.target = read_records(target, self.written)
        self.now_ms = 1000 * time.time()
        self.source = read_records(source, self.written)

        with contextlib.closing(target.consumer()) as consumer:
            empty = [place for place, records in self.target.items() if not records]
            self.ends = {place: consumer.get_watermark_offsets(TopicPartition(*place), PATIENCE_S)[1] for place in empty}
        self.ends |= {place: max(records.values()) + 1 for place, records in self.target.items() if records}

        self.positions = {}  # on the target
        for group in applications.groups.values():
            assert read_positions(source, group.name, self.written) == group.positions, "Kafka has lost a commit"
            self.positions[group] = read_positions(target, group.name, self.written)

    def check(self, accepted):
        """accepted: the gaps that the import has listed, as in Result.accepted."""
        assert not self.applications.uncommitted, "a transaction is open on the source"
        for group, positions in self.positions.items():
            assert positions.keys() == group.positions.keys(), f"{group.name} has {positions} on the target"

        for topic in self.applications.topics.values():
            for place in topic.places:
                self._check_records(topic, place)
                self._check_gaps(topic, place, accepted.get(place, set()))
                for group in self.positions:
                    if place in group.positions:
                        self._check_position(topic, place, group)

    def _check_records(self, topic, place):
        written, ours = self.written[place], self.target[place]
        theirs = self.source[place] if topic.has_retention or topic.is_compacted else written
        assert topic.has_transactions or all(number == offset for number, offset in self.source[place].items())

        # The sides delete expired records at different moments.
        limit_ms, first = self.now_ms - topic.config.get("retention.ms", math.inf), min(ours, default=math.inf)
        due = itertools.dropwhile(lambda number: number < first and written[number][2] < limit_ms, theirs)
        missing = [number for number in due if number not in ours]
        assert not missing, f"{place}: the target lacks {len(missing)} of {len(theirs)} records, from {missing[0]} on"

        if topic.is_compacted:
            # A replica that was away for delete.retention.ms misses tombstones, and has those keys again as leader.
            table = table_of(written[number] for number in theirs)
            if revived := table.keys() - table_of(written.values()).keys():
                print(f"{place}: Kafka itself has the deleted keys {sorted(revived)}")

            other = table.items() ^ table_of(written[number] for number in ours).items()
            assert not other, f"{place}: the target has other values for {sorted(dict(other))}"

    def _check_gaps(self, topic, place, listed):
        ours = self.target[place]
        absent = self.written[place].keys() - ours.keys() if topic.has_retention else set()
        assert listed <= absent, f"{place}: offset {min(listed - absent)} is listed, but is in no gap"

        # Positions never go back, so the group also needed these records when the import skipped them.
        slowest = min(group.positions.get(place, math.inf) for group in self.positions)
        first_needed = max(slowest, min(ours, default=math.inf))
        lost = sorted(number for number in absent - listed if number >= first_needed)
        assert not lost, f"{place}: a group needs the gap from {lost[0]} to {lost[-1]}, which is not listed"

    def _check_position(self, topic, place, group):
        """A position below the target's start is right if the group has read none of its records."""
        ours, end, next_number = self.target[place], self.ends[place], group.positions[place]
        if topic.has_transactions:
            unread = (number for number, offset in self.source[place].items() if offset >= group.positions[place])
            next_number = next(unread, math.inf)

        expected = next((offset for number, offset in ours.items() if number >= next_number), end)
        found = max(self.positions[group][place], min(ours.values(), default=end))
        assert found == expected, f"{group.name}, {place}: at offset {found} of the target, not {expected}"
