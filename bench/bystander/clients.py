"""The bystander: three clients of librdkafka with default settings, each in its own process."""

import contextlib
import functools
import itertools
import math
import multiprocessing
import threading
import time
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from multiprocessing.connection import Connection
from typing import Any, NamedTuple

from confluent_kafka import Consumer, KafkaError, KafkaException, Message, Producer, TopicPartition

from .children import Child

OPERATIONS = ("produce", "delivery", "commit", "login")
RECORD_GAP_SECONDS, COMMIT_GAP_SECONDS, LOGIN_GAP_SECONDS = 0.01, 0.1, 1
FIRST_LOGIN_SECONDS = 0.25  # after the start of a run, so that the neighbour has begun
VALUE_BYTES = 100
POLL_SECONDS = 0.02

# Operations have this long to finish after a run. One that fails counts as at least this long.
PATIENCE_SECONDS = 10


class Delays(NamedTuple):
    ms: list[float]  # of all operations of one kind
    failed_count: int


class Window:
    """The times of a run, in memory that all processes share. Its end is infinite while it lasts."""

    def __init__(self) -> None:
        self.start, self.end = multiprocessing.RawValue("d"), multiprocessing.RawValue("d")

    def plan(self, gap_seconds: float, first_seconds: float = 0) -> Iterator[float]:
        times = (self.start.value + first_seconds + number * gap_seconds for number in itertools.count())
        return itertools.takewhile(lambda planned: planned < self.end.value, times)

    def wait_for(self, is_done: Callable[[], bool], step: Callable[[float], object] = time.sleep) -> None:
        """Returns after the end of the run, when all is done or the patience is used up."""
        while (late := time.monotonic() - self.end.value) < 0 or (late < PATIENCE_SECONDS and not is_done()):
            step(POLL_SECONDS)


def delays_of(starts: list[float], finishes: dict[float, float]) -> Delays:
    """finishes: the time at which an operation has succeeded, by its start. All others have failed."""
    now, finishes = time.monotonic(), dict(finishes)
    seconds = [finishes[start] - start if start in finishes else max(now - start, PATIENCE_SECONDS) for start in starts]

    assert all(value >= 0 for value in seconds)
    return Delays([round(value * 1000, 1) for value in seconds], sum(start not in finishes for start in starts))


def in_thread(function: Callable[..., None], *arguments: object) -> threading.Thread:
    thread = threading.Thread(target=function, args=arguments, daemon=True)
    thread.start()
    return thread


class Writer:
    """The value of a record is its planned time."""

    def __init__(self, settings: dict[str, Any], topic: str) -> None:
        self.producer, self.topic = Producer(settings), topic

    def run(self, window: Window) -> dict[str, Delays]:
        acknowledged: dict[float, float] = {}

        def note(planned: float, error: KafkaError | None, _: Message) -> None:
            if not error:
                acknowledged[planned] = time.monotonic()

        for planned in window.plan(RECORD_GAP_SECONDS):
            while (left := planned - time.monotonic()) > 0:
                self.producer.poll(max(left, 0.001))  # a shorter wait would spin
            value = repr(planned).ljust(VALUE_BYTES).encode()
            self.producer.produce(self.topic, value, on_delivery=functools.partial(note, planned))

        window.wait_for(lambda: len(self.producer) == 0, self.producer.poll)
        return {"produce": delays_of(list(window.plan(RECORD_GAP_SECONDS)), acknowledged)}


class Reader:
    """It commits between two polls, so a slow commit also delays the next records."""

    def __init__(self, settings: dict[str, Any], topic: str) -> None:
        self.consumer, self.topic = Consumer(settings | {"group.id": topic}), topic
        self.next_offset = 0

        def start_at_next_offset(consumer: Consumer, _: list[TopicPartition]) -> None:
            consumer.assign([TopicPartition(topic, 0, self.next_offset)])

        self.consumer.subscribe([topic], on_assign=start_at_next_offset)
        while not self.consumer.assignment():
            self.consumer.poll(POLL_SECONDS)

    def receive(self, delivered: dict[float, float]) -> None:
        if (message := self.consumer.poll(POLL_SECONDS)) is not None and not message.error():
            value, offset = message.value(), message.offset()
            assert value and offset is not None
            delivered.setdefault(float(value), time.monotonic())
            self.next_offset = offset + 1

    def is_committed(self) -> bool:
        offsets = [TopicPartition(self.topic, 0, self.next_offset)]
        with contextlib.suppress(KafkaException):
            return not any(part.error for part in self.consumer.commit(offsets=offsets, asynchronous=False))
        return False

    def run(self, window: Window) -> dict[str, Delays]:
        delivered: dict[float, float] = {}
        commits: list[float] = []
        committed: dict[float, float] = {}

        def has_all() -> bool:
            return all(planned in delivered for planned in window.plan(RECORD_GAP_SECONDS))

        def consume() -> None:
            while (start := time.monotonic()) < window.end.value or not commits:
                commits.append(start)
                if self.is_committed():
                    committed[start] = time.monotonic()

                next_commit = min(time.monotonic() + COMMIT_GAP_SECONDS, window.end.value)
                while time.monotonic() < next_commit:
                    self.receive(delivered)
            window.wait_for(has_all, lambda _: self.receive(delivered))

        # A commit has no time limit, so only another thread can report that it hangs.
        thread = in_thread(consume)
        window.wait_for(lambda: not thread.is_alive())

        deliveries = delays_of(list(window.plan(RECORD_GAP_SECONDS)), delivered)
        return {"delivery": deliveries, "commit": delays_of(list(commits), committed)}


class Visitor:
    """Each login has a new client in its own thread, so a login that hangs does not postpone the next."""

    def __init__(self, settings: dict[str, Any], topic: str) -> None:
        self.settings, self.topic = settings, topic

    def log_in(self, planned: float, finishes: dict[float, float]) -> None:
        """The clock stops at the first Metadata response, which has the topic and the cluster id. In a race,
        list_topics() misses that response, and logs in again after a pause of 50 ms, with any server."""
        client = Producer(self.settings)
        with contextlib.suppress(KafkaException), ThreadPoolExecutor(1) as pool:
            metadata = pool.submit(client.list_topics, self.topic, PATIENCE_SECONDS)
            cluster_id, finish = client.cluster_id(PATIENCE_SECONDS), time.monotonic()

            if cluster_id and metadata.result().topics[self.topic].partitions:
                finishes[planned] = finish

    def run(self, window: Window) -> dict[str, Delays]:
        finishes: dict[float, float] = {}
        threads: dict[float, threading.Thread] = {}

        for planned in window.plan(LOGIN_GAP_SECONDS, FIRST_LOGIN_SECONDS):
            while (left := min(planned, window.end.value) - time.monotonic()) > 0:
                time.sleep(min(left, POLL_SECONDS))
            if planned < window.end.value:
                threads[planned] = in_thread(self.log_in, planned, finishes)

        window.wait_for(lambda: not any(thread.is_alive() for thread in threads.values()))
        return {"login": delays_of(list(threads), finishes)}


class Bystander:
    """Its clients stay connected between the runs. The stack ends them."""

    def __init__(self, stack: contextlib.ExitStack, settings: dict[str, Any], topic: str) -> None:
        """settings: the address and the login. topic: is empty, and has one partition."""
        self.window = Window()

        def serve(role: type[Writer | Reader | Visitor], pipe: Connection) -> None:
            client = role(settings, topic)
            pipe.send("ready")
            while pipe.recv():
                pipe.send(client.run(self.window))

        roles = (Writer, Reader, Visitor)
        self.children = [Child(stack, f"the bystander's {role.__name__}", functools.partial(serve, role)) for role in roles]
        for child in self.children:
            child.answer()

    def start(self) -> None:
        self.window.start.value, self.window.end.value = time.monotonic(), math.inf
        for child in self.children:
            child.pipe.send("start")

    def stop(self) -> dict[str, Delays]:
        """The delays since start(), by operation."""
        first_login = self.window.start.value + FIRST_LOGIN_SECONDS
        self.window.end.value = max(time.monotonic(), first_login + POLL_SECONDS)

        found = {operation: delays for child in self.children for operation, delays in child.answer().items()}
        assert tuple(found) == OPERATIONS
        return found
