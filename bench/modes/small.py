"""bench/run --small: producers that send one small request for each partition, as librdkafka does by default.

One gateway with default settings is 20 ms from Iggy: from the server that IGGY_SERVER names, or else from our
own listener with protocol 0.11. The topic has 24 partitions. About 3 minutes.

latency  A default librdkafka producer sends 1,000 records a second for 15 s. The goal for the median time
         until the acknowledgement is 200 ms.
memory   1,000 connections each send 200 such requests at once, which is more than the gateway can take. The
         goal for its peak memory is the memory budget.
"""

import argparse
import contextlib
import os
import re
import resource
import statistics
import time
from collections.abc import Callable
from pathlib import Path
from typing import Any

from compare.method import Limit
from confluent_kafka import Producer

from tests.support.bridge import Bridge
from tests.support.kwire import Conn, batch, encode, mktopic, perr
from tests.support.metrics import metrics
from tests.support.relay import Distance

from .rows import Figures, chosen, column, median, show

TOPIC, PARTITIONS = "small", 24
RATE, REQUESTS = 1000, 200  # records a second of the producer; requests of each connection
ROUND_TRIP_SECONDS, PATIENCE_SECONDS = 0.02, 300


def latency(bridge: Bridge, is_quick: bool) -> Figures:
    producer, waits, sent = Producer({"bootstrap.servers": bridge.bootstrap}), [], 0
    producer.list_topics(TOPIC, PATIENCE_SECONDS)

    def note(error: Any, record: Any) -> None:
        if error:
            raise RuntimeError(f"a record was not delivered: {error}")
        waits.append(1000 * record.latency())

    began = time.monotonic()
    while (passed := time.monotonic() - began) < (5 if is_quick else 15):
        while sent < passed * RATE:
            producer.produce(TOPIC, b"%d" % sent, partition=sent % PARTITIONS, on_delivery=note)
            sent += 1
        producer.poll(0)
        time.sleep(0.005)

    producer.flush(PATIENCE_SECONDS)
    assert len(waits) == sent
    return {"median": statistics.median(waits), "longest": max(waits)}


def memory(bridge: Bridge, is_quick: bool) -> Figures:
    def body(partition: int) -> bytes:
        topics = [{"name": TOPIC, "parts": [{"p": partition, "rec": batch(n=1)}]}]
        return bytes(encode("Produce", 7, {"acks": -1, "timeout": 30_000, "topics": topics}))

    bodies = [body(number % PARTITIONS) for number in range(REQUESTS)]
    with contextlib.ExitStack() as stack:
        count = 100 if is_quick else 1000
        conns = [stack.enter_context(Conn(bridge.bootstrap, timeout=PATIENCE_SECONDS)) for _ in range(count)]

        # The gateway finds all requests at once, however slowly this program sends them.
        bridge.gateway.pause()
        for conn in conns:
            for one in bodies:
                conn.send("Produce", 7, one)
        bridge.gateway.resume()
        errors = sum(bool(perr(conn.response())["err"]) for conn in conns for _ in bodies)

    peak = re.search(r"VmHWM:\s+(\d+) kB", Path(f"/proc/{bridge.gateway.pid}/status").read_text())
    assert peak
    budget = metrics(bridge.gateway)["memory_budget_bytes"][()]
    return {"peak": int(peak[1]) * 1024 / 1e6, "budget": budget / 1e6, "errors": errors}


def measure(load: Callable[[Bridge, bool], Figures], is_quick: bool) -> Figures:
    kind = "apache" if "IGGY_SERVER" in os.environ else "0.11"
    with Bridge(kind, between=lambda address: Distance(address, ROUND_TRIP_SECONDS), HTTP_ADDR="127.0.0.1:0") as bridge:
        with Conn(bridge.bootstrap, timeout=PATIENCE_SECONDS) as conn:
            if error := mktopic(conn, TOPIC, PARTITIONS):
                raise RuntimeError(f"can't create the topic: {error}")
        return load(bridge, is_quick)


def run(options: argparse.Namespace) -> None:
    most = resource.getrlimit(resource.RLIMIT_NOFILE)[1]
    resource.setrlimit(resource.RLIMIT_NOFILE, (most, most))
    titles = chosen(["latency", "memory"], options.only)

    if "latency" in titles:
        runs = [measure(latency, options.quick) for _ in range(options.repeats)]
        longest = f"longest {max(column(runs, 'longest')):.0f} ms"
        show("latency of a default producer", column(runs, "median"), "ms", longest, goal=Limit(200))
    if "memory" in titles:
        runs = [measure(memory, options.quick) for _ in range(options.repeats)]
        errors = f"{max(column(runs, 'errors')):.0f} errors"
        show("memory under overload", column(runs, "peak"), "MB", errors, goal=Limit(median(runs, "budget")))
