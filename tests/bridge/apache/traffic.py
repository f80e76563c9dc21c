"""The clients of a fault scenario, which report to a ledger.

An idempotent producer writes numbered records, a consumer group reads and commits them, and a third client
asks for commits and ends. An Iggy client writes to the same partitions, as a control.
"""

import contextlib
import itertools
import logging
import threading
import time

from confluent_kafka import OFFSET_END, Consumer, KafkaException, Producer, TopicPartition

from tests.support import apache, wire
from tests.support.ledger import AT_LEAST_ONCE, GAP, MOVED, REPLACED, REREAD, RESET, Ledger, Numbered
from tests.support.wait import TimedOut, wait_until

TOPIC, PARTITIONS = "numbered", range(3)
QUIET = {"log_level": 0}
SLACK = 10  # seconds that the gateway's clients may pause longer than the control
STEPS = [*itertools.product(("produce", "consume"), PARTITIONS), ("commit", 0)]

# These are only shown. Protocol 0.11 cannot prevent duplicates, and any node of Iggy 0.9 answers reads, also
# a late one or a former primary. There, a reset fails a scenario through librdkafka's log.
TOLERATED = {
    "0.11": (*AT_LEAST_ONCE, MOVED, REPLACED, GAP, REREAD, RESET, "client error", "nodes differ"),
    "0.12": (REREAD, "client error"),
}
GROUP = "g"


def say(*words):
    """With the time of day as the servers' logs have it."""
    print(time.strftime("%H:%M:%S", time.gmtime()), *words, flush=True)


def record(value):
    """The values of the control and of probes are not the producer's."""
    return Numbered("k", int(value[1:])) if value[:1] == b"k" else value


class Resets(logging.Handler):
    """librdkafka reports the reset of an offset only in its log."""

    def __init__(self, note):
        super().__init__()
        self.note = note

    def emit(self, record):
        if "offset reset" in record.getMessage():
            self.note("offset reset", record.getMessage())


class Traffic:
    def __init__(self, bootstrap, iggy_addresses):
        self.client = {"bootstrap.servers": bootstrap}
        self.member = self.client | {"group.id": GROUP, "enable.auto.commit": False}
        self.began, self.ended, self.reading = time.monotonic(), None, True
        self.ledger = Ledger(*TOLERATED[apache.version().generation])
        self.ledger.add_reader(GROUP)
        self.times = {step: [self.began] for step in STEPS}  # when each step succeeded

        self.iggy_addresses = iggy_addresses
        self.control = {}  # the time of each acknowledgement, by its payload

        works = self._produce, self._control, self._consume, self._watch
        self.threads = [threading.Thread(target=work, daemon=True) for work in works]
        for thread in self.threads:
            thread.start()

    def _note(self, kind, detail):
        self.ledger.fault(kind, str(detail))
        if self.ledger.counts[kind] <= 3:
            say(kind, detail)

    def _delivered(self, error, message):
        if error:
            self._note("not delivered", error)
            return
        self.ledger.acknowledge(message.partition(), message.offset(), record(message.value()))
        self.times["produce", message.partition()].append(time.monotonic())

    def _produce(self):
        producer, numbers = Producer(self.client | QUIET | {"enable.idempotence": True}), itertools.count(1)
        while not self.ended:
            for number in itertools.islice(numbers, 5):
                partition = number // 5 % len(PARTITIONS)
                producer.produce(TOPIC, b"k%d" % number, partition=partition, on_delivery=self._delivered)
            time.sleep(0.15)
            producer.poll(0)
        if left := producer.flush(5):
            self._note("not delivered", f"{left} records have no answer")

    def _control(self):
        """Its pauses show how long Iggy itself took no write. After a failure it logs in at the next node."""
        addresses, numbers = itertools.cycle(self.iggy_addresses), itertools.count()
        while not self.ended:
            with contextlib.suppress(OSError, wire.Refusal, wire.Silence), wire.Client(next(addresses), 5) as iggy:
                while not self.ended:
                    number = next(numbers)
                    payload, to = b"s%d" % number, wire.to_partition(number % len(PARTITIONS))
                    iggy.send_messages("kafka", TOPIC, to, [(number + 1, time.time_ns() // 1000, payload, b"")])
                    self.control[payload] = time.monotonic()
                    time.sleep(0.3)
            time.sleep(1)

    def _consume(self):
        logger = logging.getLogger(f"consumer-{self.began}")
        logger.setLevel(logging.DEBUG)
        logger.addHandler(Resets(self._note))
        consumer = Consumer(self.member | {"auto.offset.reset": "earliest"}, logger=logger)
        consumer.subscribe([TOPIC])

        while self.reading:
            messages = consumer.consume(5000, 0.5)
            for message in messages:
                if message.error():
                    self._note("client error", message.error())
                else:
                    self.ledger.read(GROUP, message.partition(), message.offset(), record(message.value()))
                    self.times["consume", message.partition()].append(time.monotonic())
            if messages:
                self._commit(consumer)
        consumer.close()

    def _commit(self, consumer):
        try:
            places = consumer.commit(asynchronous=False)
        except KafkaException as error:
            self._note("client error", error)
            return
        for one in places:
            if one.offset >= 0 and not one.error:
                self.ledger.commit(GROUP, one.partition, one.offset)
        self.times["commit", 0].append(time.monotonic())

    def _watch(self):
        """Neither a commit nor an end may be below what was acknowledged before the question."""
        asker = Consumer(self.member | QUIET)
        while self.reading:
            question = self.ledger.question()
            for one in self._ask(asker.committed):
                question.answer_commit("the gateway", GROUP, one.partition, one.offset)

            question = self.ledger.question()
            for one in self._ask(asker.offsets_for_times):
                question.answer_end("the gateway", one.partition, one.offset)
            time.sleep(0.5)
        asker.close()

    def _ask(self, ask):
        with contextlib.suppress(KafkaException):
            answers = ask([TopicPartition(TOPIC, partition, OFFSET_END) for partition in PARTITIONS], 3)
            return [one for one in answers if not one.error]
        return []

    def standing(self, seconds):
        """Waits until every step succeeds again; the steps that do not."""
        since = time.monotonic() + 2  # earlier answers may have been on their way

        def late():
            return [step for step, times in self.times.items() if times[-1] < since]

        with contextlib.suppress(TimedOut):
            wait_until(lambda: not late(), seconds=seconds, pause=0.2)
        return late()

    def stop(self):
        """Ends the writers, lets the consumer catch up, and ends it."""
        self.ended = time.monotonic()
        for writer in self.threads[:2]:
            writer.join()

        with contextlib.suppress(TimedOut):
            wait_until(lambda: not self.ledger.unread(GROUP), seconds=15, pause=0.2)
        self.reading = False
        for thread in self.threads:
            thread.join(20)
        self.ledger.passed(GROUP)

    def _longest_pause(self, times):
        return round(max(b - a for a, b in itertools.pairwise([self.began, *times, self.ended])), 1)

    def _check_copies(self, copies, control_acked):
        longest = [max((copy[partition] for copy in copies), key=len) for partition in PARTITIONS]
        self.ledger.check_logs(lambda p: [(offset, record(value)) for offset, value in longest[p].items()])
        if any(copy != copies[0] for copy in copies):
            self.ledger.fault("nodes differ", "")

        lost = set(control_acked).difference(*(log.values() for log in longest))
        say(f"{self.ledger}; control: {len(control_acked)} records, lost: {len(lost)}")

    def complaints(self, copies):
        """After stop(). copies: what each node holds (nodes.py)."""
        control_pause = self._longest_pause(self.control.values())
        pauses = {}
        for (kind, _), times in self.times.items():
            pauses[kind] = max(pauses.get(kind, 0), self._longest_pause(times))
        say("longest pause in s:", pauses, "control:", control_pause)
        if not copies:
            return ["no node can be read"]

        self._check_copies(copies, self.control)
        found = self.ledger.verdict()
        if not self.control:
            found.append("the control has written nothing")
        if max(pauses.values()) > control_pause + SLACK:
            found.append(f"the clients paused for {pauses} s, the control for {control_pause} s")
        return found
