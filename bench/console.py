"""console.py quick|full: the rows of `run --console`. Needs Chromium and the Python of tests/peers/setup.sh."""

import os
import statistics
import sys
import time

from bridge import HOME, client
from browser import Browser  # tests/support, which bridge adds to the path
from confluent_kafka import Consumer, Producer, TopicPartition
from confluent_kafka.admin import AdminClient, NewTopic
from server import Server

KBENCH = f"{HOME}/bin/kbench"
QUICK = sys.argv[1] == "quick"
TOPICS, GROUPS = 10_000, 20
LOADS, PAIRS = (1, 1) if QUICK else (3, 8)
PRODUCE_SECONDS = 2  # as long as the console's refresh interval
IDLE_SECONDS = 12  # the server measures 10,000 topics once in this time
VIEWS = ["", "topics?sort=size", "topic?name=topic-1", "records?topic=topic-1", "groups", "group?id=group-1"]


def show(title: str, value: float, unit: str, goal: float, detail: str) -> None:
    verdict = "met" if value <= goal else "MISSED"
    print(f"{title:40} {value:6.2f} {unit}  goal <= {goal} {verdict:6}  {detail}", flush=True)


def fill(bootstrap: str) -> None:
    """Each topic gets a record and a committed offset."""
    names = [f"topic-{number}" for number in range(TOPICS)]
    admin = AdminClient({"bootstrap.servers": bootstrap})
    for first in range(0, TOPICS, 100):
        for created in admin.create_topics(
            [NewTopic(name, 1) for name in names[first : first + 100]]
        ).values():
            created.result()

    # One producer for all topics would take a time that grows with their square.
    for number in range(GROUPS):
        producer = Producer({"bootstrap.servers": bootstrap, "acks": 1})
        for name in names[number::GROUPS]:
            producer.produce(name, b"x" * 100)
        producer.list_topics()
        producer.flush()

        consumer = Consumer({"bootstrap.servers": bootstrap, "group.id": f"group-{number}"})
        consumer.commit(
            offsets=[TopicPartition(name, 0, 0) for name in names[number::GROUPS]], asynchronous=False
        )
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

    def seconds() -> float:
        with open(f"/proc/{server.pid}/stat", encoding="ascii") as file:
            return sum(map(int, file.read().rsplit(") ", 1)[1].split()[11:13])) / os.sysconf("SC_CLK_TCK")

    before = seconds()
    time.sleep(IDLE_SECONDS)
    return 100 * (seconds() - before) / IDLE_SECONDS


def produce_rate(server: Server, records: int) -> float:
    client([KBENCH, "create", server.bootstrap, "load", 1])
    result = client([KBENCH, "produce", server.bootstrap, "load", 1, records, 100, 1, "none"])
    client([KBENCH, "delete", server.bootstrap, "load"])
    return result["records_s"]


def cost(browser: Browser, server: Server) -> None:
    browser.open(server.http_address)
    live = cpu_share(server)
    set_live(browser, False)
    paused = cpu_share(server)
    show(
        "open console: server's share of a core",
        live - paused,
        "%",
        2,
        f"{live:.1f} % against {paused:.1f} %",
    )

    records, losses = int(produce_rate(server, 1_000_000) * PRODUCE_SECONDS), []
    for pair in range(PAIRS):
        rates = {}
        for is_live in (pair % 2 == 0, pair % 2 == 1):
            set_live(browser, is_live)
            rates[is_live] = produce_rate(server, records)
        losses.append(100 * (1 - rates[True] / rates[False]))

    spread = f"{PAIRS} pairs, from {min(losses):.1f} to {max(losses):.1f} %"
    show("open console: producer's loss", statistics.mean(losses), "%", 2, spread)


def main() -> None:
    with Server(HTTP_ADDR="127.0.0.1:0") as server, Browser() as browser:
        fill(server.bootstrap)
        browser.screen(1400, "light")
        for view in VIEWS:
            times = [load_seconds(browser, server, view) for _ in range(LOADS)]
            title = f"{TOPICS:,} topics: {view.partition('?')[0] or 'overview'}"
            show(title, max(times), "s", 1, f"median {statistics.median(times):.2f} s")
        cost(browser, server)
        server.kill()  # an orderly stop would sync every topic


if __name__ == "__main__":
    main()
