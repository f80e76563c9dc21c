"""The course of a run in which many producers spread small batches evenly over all partitions, at a fixed rate.

They send prepared requests, because the work of a real client grows with its partitions, and would hide the server's.
"""

import contextlib
import math
import os
import time
from collections import Counter
from concurrent.futures import ThreadPoolExecutor
from dataclasses import replace
from typing import NamedTuple

from compare.loads import batch_of
from compare.meter import Meter
from compare.results import Run
from compare.rows import Shape
from compare.servers import ADMIN_SECONDS

from tests.support import kwire

from .rows import LONGEST, MEDIAN_MS_MAX, P50, RECORDS_IN_MB, SLOW_SYNC_MS, VALUE_BYTES, Row
from .sites import Site

PRODUCERS, TOPIC_PARTITIONS = 32, 100
REQUEST_PARTITIONS = 20  # each gets a batch of one record
PRODUCE_VERSION = 7
GRACE_SECONDS = 1  # after the run, in which a producer that is behind still sends


class Request(NamedTuple):
    """Its times are the seconds since the start of the run."""

    planned: float
    ended: float  # at the acknowledgement; without one, when the producer gave up
    is_acknowledged: bool


def prepared_requests(site: Site, partitions: int) -> list[bytes]:
    """Together they have each partition once."""
    assert partitions % TOPIC_PARTITIONS == 0
    assert TOPIC_PARTITIONS % REQUEST_PARTITIONS == 0
    batch = batch_of(Shape(1, 1, VALUE_BYTES))
    topics = [site.near.create_topic(TOPIC_PARTITIONS) for _ in range(partitions // TOPIC_PARTITIONS)]

    def request(topic: str, first: int) -> bytes:
        parts = [{"p": first + number, "rec": batch} for number in range(REQUEST_PARTITIONS)]
        body = {"acks": -1, "timeout": ADMIN_SECONDS * 1000, "topics": [{"name": topic, "parts": parts}]}
        return bytes(kwire.encode("Produce", PRODUCE_VERSION, body))

    return [request(topic, first) for first in range(0, TOPIC_PARTITIONS, REQUEST_PARTITIONS) for topic in topics]


def exchange(conn: kwire.Conn, request: bytes) -> bytes:
    """The response without its correlation id. It is decoded later, so that the producers do not delay each other."""
    frame = conn.header(0, PRODUCE_VERSION, False) + request
    conn.raw(len(frame).to_bytes(4, "big") + frame)

    response = conn.frame()
    if not isinstance(response, bytes):
        raise RuntimeError(f"Produce has no response: {response}")
    return response[4:]


def check(responses: list[bytes]) -> None:
    for response in responses:
        parts = kwire.pparts(kwire.decode("Produce", PRODUCE_VERSION, response))
        if [part["err"] for part in parts.values()] != [0] * REQUEST_PARTITIONS:
            raise RuntimeError(f"Produce has failed: {parts}")


def produce(conns: list[kwire.Conn], requests: list[bytes], per_second: float, seconds: float) -> tuple[list[Request], list[bytes]]:
    """The connections take turns, each with one request in flight. Returns all planned requests, and the responses."""
    done: list[Request] = []
    responses: list[bytes] = []
    start = time.monotonic()

    def clock() -> float:
        return time.monotonic() - start

    def producer(first: int) -> None:
        for number in range(first, math.ceil(per_second * seconds), len(conns)):
            planned = number / per_second
            time.sleep(max(planned - clock(), 0))

            is_sent = clock() < seconds + GRACE_SECONDS
            if is_sent:
                responses.append(exchange(conns[first], requests[number % len(requests)]))
            done.append(Request(planned, clock(), is_sent))

    with ThreadPoolExecutor(len(conns)) as pool:
        list(pool.map(producer, range(len(conns))))
    return done, responses


def figures_of(done: list[Request], seconds: float) -> dict[str, float]:
    """A delay begins at the planned time, so a stall counts for every request that it holds up."""
    delays = sorted((request.ended - request.planned) * 1000 for request in done)
    in_time = [request.ended for request in done if request.is_acknowledged and request.ended < seconds]
    by_second, request_mb = Counter(map(int, in_time)), REQUEST_PARTITIONS / RECORDS_IN_MB

    figures = {"MB/s": len(in_time) * request_mb / seconds}
    if seconds >= 1:
        figures["worst second's MB/s"] = min(by_second[second] for second in range(int(seconds))) * request_mb
    return figures | {P50: delays[len(delays) // 2], "p99 ms": delays[len(delays) * 99 // 100], LONGEST: delays[-1]}


def write_spread(site: Site, row: Row, seconds: float) -> Run:
    """The p99 of the time until the acknowledgement. The only lead-in is one record for each partition."""
    requests = prepared_requests(site, row.partitions)

    with contextlib.ExitStack() as stack:
        conns = [stack.enter_context(kwire.Conn(site.subject.bootstrap, timeout=ADMIN_SECONDS)) for _ in range(PRODUCERS)]
        check([exchange(conns[number % PRODUCERS], request) for number, request in enumerate(requests)])
        os.sync()

        meter = Meter(site.subject)
        done, responses = produce(conns, requests, row.mb_per_second * RECORDS_IN_MB / REQUEST_PARTITIONS, seconds)
        more = figures_of(done, seconds)
        run = meter.finish(more.pop("p99 ms"), len(responses) * REQUEST_PARTITIONS)

    check(responses)
    if more[P50] < SLOW_SYNC_MS * row.has_slow_disk:
        raise RuntimeError("the server has answered without a slow sync")
    return replace(run, more=more, kept_up=more[P50] <= MEDIAN_MS_MAX)
