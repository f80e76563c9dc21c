"""The clients of a fault scenario, which report to a ledger.

An idempotent producer writes numbered records, a consumer group reads and commits them, and a third client
asks for commits and ends. Iggy's SDK writes to the same partitions, as a control.
"""

import contextlib
import itertools
import logging
import subprocess
import threading
import time
from pathlib import Path

from confluent_kafka import OFFSET_END, Consumer, KafkaException, Producer, TopicPartition

from tests.support.ledger import AT_LEAST_ONCE, GAP, MOVED, REPLACED, REREAD, RESET, Ledger, Numbered
from tests.support.peers import installed
from tests.support.sdk import SDKS
from tests.support.server import ROOT_PASSWORD, ROOT_USER
from tests.support.wait import TimedOut, wait_until

TOPIC, PARTITIONS = "numbered", range(3)
QUIET = {"log_level": 0}
SLACK = 10  # seconds that the gateway's clients may pause longer than the SDK
STEPS = [*itertools.product(("produce", "consume"), PARTITIONS), ("commit", 0)]

# These are only shown. Protocol 0.11 cannot prevent duplicates, and the copies of Iggy 0.9 can differ in the
# offsets of a record (README.md). A reset fails a scenario through librdkafka's log.
TOLERATED = (*AT_LEAST_ONCE, MOVED, REPLACED, GAP, REREAD, RESET, "client error", "nodes differ")
GROUP = "g"


def say(*words):
    """With the time of day as the servers' logs have it."""
    print(time.strftime("%H:%M:%S", time.gmtime()), *words, flush=True)


def record(value):
    """The values of the SDK and of probes are not the producer's."""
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
    def __init__(self, bootstrap, iggy_address, folder):
        self.client = {"bootstrap.servers": bootstrap}
        self.member = self.client | {"group.id": GROUP, "enable.auto.commit": False}
        self.began, self.ended, self.reading = time.monotonic(), None, True
        self.ledger = Ledger(*TOLERATED)
        self.ledger.add_reader(GROUP)
        self.times = {step: [self.began] for step in STEPS}  # when each step succeeded

        self.has_control_ended = False
        self.control_log = folder / "sdk.log"
        command = [SDKS["python-0.11"][0], Path(__file__).with_name("control.py"), iggy_address]
        command += [ROOT_USER, ROOT_PASSWORD, TOPIC, str(len(PARTITIONS))]
        with self.control_log.open("wb") as log:
            self.control = subprocess.Popen(installed(command), stdout=log, stderr=log)

        works = self._produce, self._consume, self._watch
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
        self.has_control_ended = self.control.poll() is not None
        self.ended = time.monotonic()
        self.control.kill()
        self.control.wait()
        self.threads[0].join()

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
        say(f"{self.ledger}; SDK: {len(control_acked)} records, lost: {len(lost)}")

    def complaints(self, copies):
        """After stop(). copies: what each node holds (nodes.py)."""
        lines = map(bytes.split, self.control_log.read_bytes().splitlines())
        control = {words[2]: float(words[1]) for words in lines if len(words) == 3 and words[0] == b"ack"}
        control_pause = self._longest_pause(control.values())
        pauses = {}
        for (kind, _), times in self.times.items():
            pauses[kind] = max(pauses.get(kind, 0), self._longest_pause(times))
        say("longest pause in s:", pauses, "SDK:", control_pause)
        if not copies:
            return ["no node can be read"]

        self._check_copies(copies, control)
        found = self.ledger.verdict()
        if self.has_control_ended or not control:
            found.append("the SDK did not run, so there is no control")
        if max(pauses.values()) > control_pause + SLACK:
            found.append(f"the clients paused for {pauses} s, the SDK for {control_pause} s")
        return found
