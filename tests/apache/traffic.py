"""The clients of a fault scenario, and the verdict on what they saw.

An idempotent producer writes numbered records, a consumer group reads and commits them, and a third client
asks for commits and ends. Iggy's SDK writes to the same partitions, as a control.
"""

import contextlib
import itertools
import logging
import subprocess
import threading
import time
from collections import Counter
from pathlib import Path

from confluent_kafka import OFFSET_END, Consumer, KafkaException, Producer, TopicPartition
from sdk import SDKS
from server import ROOT_PASSWORD, ROOT_USER

TOPIC, PARTITIONS = "numbered", range(3)
QUIET = {"log_level": 0}
SLACK = 10  # seconds that the gateway's clients may pause longer than the SDK
STEPS = [*itertools.product(("produce", "consume"), PARTITIONS), ("commit", 0)]

# The other counts are only shown. Duplicates are among those: protocol 0.11 cannot prevent them.
WRONG = ("lost", "skipped", "resets", "commit_back", "end_back", "send_errors", "never_acked")


def until(condition, seconds):
    """The first true result of condition(), or the last one."""
    deadline = time.monotonic() + seconds
    while not (result := condition()) and time.monotonic() < deadline:
        time.sleep(0.2)
    return result


def say(*words):
    """With the time of day as the servers' logs have it."""
    print(time.strftime("%H:%M:%S", time.gmtime()), *words, flush=True)


class Resets(logging.Handler):
    """librdkafka reports the reset of an offset only in its log."""

    def __init__(self, note):
        super().__init__()
        self.note = note

    def emit(self, record):
        if "offset reset" in record.getMessage():
            self.note("resets", record.getMessage())


class Traffic:
    def __init__(self, bootstrap, iggy_address, folder):
        self.client = {"bootstrap.servers": bootstrap}
        self.member = self.client | {"group.id": "g", "enable.auto.commit": False}
        self.began, self.ended, self.reading = time.monotonic(), None, True
        self.counts = Counter()
        self.acked = set()  # values
        self.seen = Counter()  # by (partition, offset, value)
        self.times = {step: [self.began] for step in STEPS}  # when each step succeeded
        self.ends, self.commits = {}, {}  # as acknowledged, by partition

        self.control_log = folder / "sdk.log"
        command = [SDKS["python-0.11"][0], Path(__file__).with_name("control.py"), iggy_address]
        command += [ROOT_USER, ROOT_PASSWORD, TOPIC, str(len(PARTITIONS))]
        with self.control_log.open("wb") as log:
            self.control = subprocess.Popen(command, stdout=log, stderr=log)

        works = self._produce, self._consume, self._watch
        self.threads = [threading.Thread(target=work, daemon=True) for work in works]
        for thread in self.threads:
            thread.start()

    def _note(self, what, *detail):
        self.counts[what] += 1
        if self.counts[what] <= 3:
            say(what, *detail)

    def _delivered(self, error, message):
        if error:
            self._note("send_errors", error)
            return
        self.acked.add(message.value())
        self.times["produce", message.partition()].append(time.monotonic())
        self.ends[message.partition()] = (message.offset() or 0) + 1

    def _produce(self):
        producer, numbers = Producer(self.client | QUIET | {"enable.idempotence": True}), itertools.count(1)
        while not self.ended:
            for number in itertools.islice(numbers, 5):
                partition = number // 5 % len(PARTITIONS)
                producer.produce(TOPIC, b"k%d" % number, partition=partition, on_delivery=self._delivered)
            time.sleep(0.15)
            producer.poll(0)
        self.counts["never_acked"] = producer.flush(5)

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
                    self._note("consume_errors", message.error())
                else:
                    self.seen[message.partition(), message.offset(), message.value()] += 1
                    self.times["consume", message.partition()].append(time.monotonic())
            if messages:
                self._commit(consumer)
        consumer.close()

    def _commit(self, consumer):
        try:
            places = consumer.commit(asynchronous=False)
        except KafkaException as error:
            self._note("commit_errors", error)
            return
        self.commits |= {one.partition: one.offset for one in places if one.offset >= 0 and not one.error}
        self.times["commit", 0].append(time.monotonic())

    def _watch(self):
        """Neither a commit nor an end may be below what was acknowledged before the question."""
        asker = Consumer(self.member | QUIET)
        while self.reading:
            self._compare("commit_back", dict(self.commits), asker.committed)
            self._compare("end_back", dict(self.ends), asker.offsets_for_times)
            time.sleep(0.5)
        asker.close()

    def _compare(self, what, acknowledged, ask):
        with contextlib.suppress(KafkaException):
            for one in ask([TopicPartition(TOPIC, partition, OFFSET_END) for partition in PARTITIONS], 3):
                if not one.error and one.offset < acknowledged.get(one.partition, one.offset):
                    self._note(what, one.partition, acknowledged[one.partition], "->", one.offset)

    def standing(self, seconds):
        """Waits until every step succeeds again; the steps that do not."""
        since = time.monotonic() + 2  # earlier answers may have been on their way

        def late():
            return [step for step, times in self.times.items() if times[-1] < since]

        until(lambda: not late(), seconds)
        return late()

    def _consumed(self):
        return {value for _, _, value in list(self.seen)}

    def stop(self):
        """Ends the writers, lets the consumer catch up, and ends it."""
        self.counts["control_ended"] = int(self.control.poll() is not None)
        self.ended = time.monotonic()
        self.control.kill()
        self.control.wait()
        self.threads[0].join()

        until(lambda: self.acked <= self._consumed(), 15)
        self.reading = False
        for thread in self.threads:
            thread.join(20)

    def _longest_pause(self, times):
        return round(max(b - a for a, b in itertools.pairwise([self.began, *times, self.ended])), 1)

    def _count(self, copies, control_acked):
        longest = [max((copy[partition] for copy in copies), key=len) for partition in PARTITIONS]
        stored = Counter(value for log in longest for value in log.values())
        firsts = [[int(one[1:]) for one in dict.fromkeys(log.values()) if one[:1] == b"k"] for log in longest]
        return self.counts + Counter(
            acked=len(self.acked),
            lost=len(self.acked - set(stored)),
            skipped=len((self.acked & set(stored)) - self._consumed()),
            duplicates=sum(count - 1 for value, count in stored.items() if value[:1] == b"k"),
            out_of_order=sum(a > b for numbers in firsts for a, b in itertools.pairwise(numbers)),
            read_again=self.seen.total() - len(self.seen),
            sdk_acked=len(control_acked),
            sdk_lost=len(set(control_acked) - set(stored)),
            nodes_differ=int(any(copy != copies[0] for copy in copies)),
        )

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

        counts = self._count(copies, control)
        say("counts:", dict(counts))
        found = [f"{what}: {counts[what]}" for what in WRONG if counts[what]]
        if counts["control_ended"] or not control:
            found.append("the SDK did not run, so there is no control")
        if max(pauses.values()) > control_pause + SLACK:
            found.append(f"the clients paused for {pauses} s, the SDK for {control_pause} s")
        return found
