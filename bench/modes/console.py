"""bench/run --console: the console in Chromium with 10,000 topics, its search, and their cost for a producer.

The browser shares the CPU cores. About 5 minutes; --repeats is ignored, and --only search selects the last three
kinds of rows. For the others, the embedded log has 10,000 topics, each with one record and a committed offset of
one of 20 groups.

each view          The time from a blank tab with an empty cache until the data are painted, 3 times. Only the first
                   load of the overview finds the server without a measurement of its topics.
share of a core    The idle server's CPU time in 12 s with the overview open, minus the same with paused updates.
producer's loss    Records of 100 bytes at full speed for about 2 s, with the overview open and paused, in 8 rounds.
search             A topic of 6 partitions has 10 million uncompressed records of 200 bytes, in the page cache. The
                   time from a blank tab until a search from the end has read all and shows the oldest, 3 times.
beside a producer  Records of 200 bytes at full speed for about 5 s, with and without a search that begins just
                   before, and then again and again, in 6 rounds.
on the bridge      The same search, as a ratio to the time of a librdkafka consumer. With IGGY_SERVER, the bridge
                   stands in front of Apache's server.
"""

import argparse
import contextlib
import os
import tempfile
import time
from pathlib import Path

from compare.method import Limit, ratios, take_turns
from compare.processes import cpu_seconds, peak_memory_mb
from compare.servers import Servers
from confluent_kafka import Consumer, Producer, TopicPartition
from confluent_kafka.admin import AdminClient, NewTopic

from tests.support.browser import Browser
from tests.support.server import ROOT_PASSWORD, ROOT_USER, Server

from .kbench import Target
from .rows import Figures, chosen, column, show

TOPICS, GROUPS = 10_000, 20
REFRESH_SECONDS = 2  # of the console
IDLE_SECONDS = 12  # the server measures 10,000 topics once in this time
VIEWS = ["", "topics?sort=size", "topic?name=topic-1", "records?topic=topic-1", "groups", "group?id=group-1"]

PARTITIONS, RECORD_BYTES = 6, 200  # of the search
SEARCH_SECONDS = 5  # the goal
NEEDLE = "order-4711"
STATUS = "$('[role=status]')?.textContent"
SUBMIT = "document.querySelector('[name=search]').form.requestSubmit()"


def produce_rate(server: Server, partitions: int, size: int, records: int = 1_000_000) -> float:
    target = Target(server.bootstrap)
    with target.topic(partitions) as topic:
        return target.kbench("produce", topic, partitions, records, size, 1, "none")["records_s"]


# ---- the views ----


def fill(bootstrap: str) -> None:
    """Each topic gets a record and a committed offset."""
    names = [f"topic-{number}" for number in range(TOPICS)]
    admin = AdminClient({"bootstrap.servers": bootstrap})
    for first in range(0, TOPICS, 100):
        for created in admin.create_topics([NewTopic(name, 1) for name in names[first : first + 100]]).values():
            created.result()

    # One producer for all topics would take a time that grows with their square.
    for number in range(GROUPS):
        producer = Producer({"bootstrap.servers": bootstrap, "acks": 1})
        for name in names[number::GROUPS]:
            producer.produce(name, b"x" * 100)
        producer.list_topics()
        producer.flush()

        consumer = Consumer({"bootstrap.servers": bootstrap, "group.id": f"group-{number}"})
        consumer.commit(offsets=[TopicPartition(name, 0, 0) for name in names[number::GROUPS]], asynchronous=False)
        consumer.close()


def load_seconds(browser: Browser, server: Server, view: str) -> float:
    """From a blank tab with an empty cache to the frame after the one that shows the data."""
    browser.visit("about:blank")
    browser.call("Network.clearBrowserCache")

    start = time.monotonic()
    browser.open(server.http_address, view)
    browser.wait("!!$('tbody tr')")
    browser.run("new Promise(done => requestAnimationFrame(() => requestAnimationFrame(done)))")
    return time.monotonic() - start


def set_live(browser: Browser, is_live: bool) -> None:
    browser.run(f"if ($('#live').textContent !== '{'Live' if is_live else 'Paused'}') $('#live').click()")


def cpu_share(server: Server) -> float:
    """The server's CPU time during IDLE_SECONDS, in percent of one core."""
    before = cpu_seconds(server.pid)
    time.sleep(IDLE_SECONDS)
    return 100 * (cpu_seconds(server.pid) - before) / IDLE_SECONDS


def cost(browser: Browser, server: Server, rounds: int) -> None:
    browser.open(server.http_address)
    live = cpu_share(server)
    set_live(browser, False)
    paused = cpu_share(server)
    shares = f"{live:.1f} % against {paused:.1f} %"
    show("open console: server's share of a core", [live - paused], "%", shares, goal=Limit(2))

    def rate(is_live: bool) -> float:
        set_live(browser, is_live)
        return produce_rate(server, 1, 100, records)

    records = int(produce_rate(server, 1, 100) * REFRESH_SECONDS)
    losses = [100 * (1 - share) for share in ratios(*take_turns((True, False), rate, range(rounds)).values())]
    show("open console: producer's loss", losses, "%", goal=Limit(2))


def view_rows(browser: Browser, quick: bool) -> None:
    with Server(HTTP_ADDR="127.0.0.1:0") as server:
        fill(server.bootstrap)
        for view in VIEWS:
            times = [load_seconds(browser, server, view) for _ in range(1 if quick else 3)]
            show(f"{TOPICS:,} topics: {view.partition('?')[0] or 'overview'}", times, "s", goal=Limit(1, share=1))
        cost(browser, server, 1 if quick else 8)
        server.kill()  # an orderly stop would sync every topic


# ---- the search ----


def fill_haystack(server: Server, records: int) -> None:
    """The needle is the oldest record, so a search from the end reads all others first."""
    Target(server.bootstrap).kbench("create", "haystack", PARTITIONS)
    producer = Producer({"bootstrap.servers": server.bootstrap})
    producer.produce("haystack", NEEDLE.ljust(RECORD_BYTES), partition=0)
    assert producer.flush(60) == 0

    Target(server.bootstrap).kbench("produce", "haystack", PARTITIONS, records - 1, RECORD_BYTES, 1, "none")
    os.sync()


def search_seconds(browser: Browser, server: Server) -> float:
    browser.visit("about:blank")
    start = time.monotonic()
    browser.open(server.http_address, f"records?topic=haystack&search={NEEDLE}")
    browser.wait(f"[{STATUS}, $$('tbody tr').length]", ["Finished", 1])
    return time.monotonic() - start


def rate_beside_search(browser: Browser, server: Server, records: int) -> Figures:
    """The search begins again whenever it has finished. Also gives the seconds of the first one."""
    begin = f"began.push(performance.now()); {SUBMIT}"
    step = f"const now = {STATUS}; if (now === 'Finished' && before !== now) {{ {begin} }} before = now"
    browser.run(f"let before; window.began = []; window.again = setInterval(() => {{ {step} }}, 20)")
    browser.wait(STATUS, "Searching")
    rate = produce_rate(server, PARTITIONS, RECORD_BYTES, records)
    browser.wait("began.length > 1")
    browser.run("clearInterval(again)")
    browser.wait(f"[{STATUS}, $$('tbody tr').length]", ["Finished", 1])
    return {"rate": rate, "seconds": browser.run("began[1] - began[0]") / 1000}


def embedded_search(browser: Browser, records: int, searches: int, rounds: int) -> None:
    def produce(side: str) -> Figures:
        if side == "beside":
            return rate_beside_search(browser, server, produced)
        return {"rate": produce_rate(server, PARTITIONS, RECORD_BYTES, produced)}

    with Server(HTTP_ADDR="127.0.0.1:0") as server:
        fill_haystack(server, records)
        times = [search_seconds(browser, server) for _ in range(searches)]
        show(f"search of {records:,} records", times, "s", goal=Limit(SEARCH_SECONDS, share=1))

        produced = int(produce_rate(server, PARTITIONS, RECORD_BYTES) * SEARCH_SECONDS)
        beside, alone = take_turns(("beside", "alone"), produce, range(rounds)).values()
        shares = ratios(column(beside, "rate"), column(alone, "rate"))
        show("search beside a producer", column(beside, "seconds"), "s", goal=Limit(SEARCH_SECONDS))
        show("search: a producer's share of its rate", shares, "", goal=Limit(0.8, at_least=True))
        show("search: the server's peak memory", [peak_memory_mb(server.pid)], "MB", goal=Limit(100))


def bridge_search(browser: Browser, records: int, rounds: int) -> None:
    def seconds(reader: str) -> float:
        if reader == "search":
            return search_seconds(browser, server)
        return Target(server.bootstrap).kbench("consume", "haystack", PARTITIONS, records)["seconds"]

    with contextlib.ExitStack() as stack:
        folder = Path(stack.enter_context(tempfile.TemporaryDirectory(prefix="bench-")))
        login = {"IGGY_USERNAME": ROOT_USER, "IGGY_PASSWORD": ROOT_PASSWORD}
        address = Servers(stack, folder, None).iggy_address
        server = stack.enter_context(Server(BACKEND="iggy", IGGY_ADDR=address, HTTP_ADDR="127.0.0.1:0", **login))
        fill_haystack(server, records)

        consumers, searches = take_turns(("consumer", "search"), seconds, range(rounds)).values()
        show("search on the bridge", ratios(searches, consumers), "of a consumer's time", goal=Limit(2))


def run(options: argparse.Namespace) -> None:
    parts = chosen(["console", "console_search"], options.only)
    if "console" in parts:
        with Browser() as browser:
            browser.screen(1400, "light")
            view_rows(browser, options.quick)

    records, searches, rounds = (1_000_000, 1, 1) if options.quick else (10_000_000, 3, 6)
    with Browser() as browser:
        browser.screen(1400, "light")
        embedded_search(browser, records, searches, rounds)
        bridge_search(browser, records, searches)
