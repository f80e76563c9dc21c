"""console_search.py quick|full: the rows of `run --console` about the search. Needs what console.py needs."""

import contextlib
import os
import statistics
import sys
import tempfile
import time
from pathlib import Path

from bridge import HOME, client
from browser import Browser  # tests/support, which bridge adds to the path
from compare.servers import Servers
from confluent_kafka import Producer
from server import ROOT_PASSWORD, ROOT_USER, Server

KBENCH = f"{HOME}/bin/kbench"
QUICK = sys.argv[1] == "quick"
RECORDS, SEARCHES, PAIRS = (1_000_000, 1, 1) if QUICK else (10_000_000, 3, 6)
PARTITIONS, RECORD_BYTES = 6, 200
PRODUCE_SECONDS = 5  # as long as a search may take
NEEDLE = "order-4711"
STATUS = "$('[role=status]')?.textContent"
SUBMIT = "document.querySelector('[name=search]').form.requestSubmit()"


def show(title: str, values: list[float], unit: str, goal: str, is_met: bool) -> None:
    verdict, spread = "met" if is_met else "MISSED", f"{min(values):.2f} to {max(values):.2f}"
    print(f"{title:40} {statistics.median(values):6.2f} {unit}  goal {goal} {verdict:6}  {spread}", flush=True)


def fill(server: Server) -> None:
    """The needle is the oldest record, so a search from the end reads all others first."""
    client([KBENCH, "create", server.bootstrap, "haystack", PARTITIONS])
    producer = Producer({"bootstrap.servers": server.bootstrap})
    producer.produce("haystack", NEEDLE.ljust(RECORD_BYTES), partition=0)
    assert producer.flush(60) == 0

    client([KBENCH, "produce", server.bootstrap, "haystack", PARTITIONS, RECORDS - 1, RECORD_BYTES, 1, "none"])
    os.sync()


def search_seconds(browser: Browser, server: Server) -> float:
    browser.visit("about:blank")
    start = time.monotonic()
    browser.open(server.http_address, f"records?topic=haystack&search={NEEDLE}")
    browser.wait(f"[{STATUS}, $$('tbody tr').length]", ["Finished", 1])
    return time.monotonic() - start


def peak_mb(server: Server) -> float:
    status = Path(f"/proc/{server.pid}/status").read_text(encoding="ascii")
    return int(status.split("VmHWM:")[1].split()[0]) * 1024 / 1e6


def produce_rate(server: Server, records: int) -> float:
    client([KBENCH, "create", server.bootstrap, "load", PARTITIONS])
    result = client([KBENCH, "produce", server.bootstrap, "load", PARTITIONS, records, RECORD_BYTES, 1, "none"])
    client([KBENCH, "delete", server.bootstrap, "load"])
    return float(result["records_s"])


def rate_beside_search(browser: Browser, server: Server, records: int) -> tuple[float, float]:
    """The search begins again whenever it has finished. Also gives the seconds of the first one."""
    begin = f"began.push(performance.now()); {SUBMIT}"
    step = f"const now = {STATUS}; if (now === 'Finished' && before !== now) {{ {begin} }} before = now"
    browser.run(f"let before; window.began = []; window.again = setInterval(() => {{ {step} }}, 20)")
    browser.wait(STATUS, "Searching")
    rate = produce_rate(server, records)
    browser.wait("began.length > 1")
    browser.run("clearInterval(again)")
    browser.wait(f"[{STATUS}, $$('tbody tr').length]", ["Finished", 1])
    return rate, float(browser.run("began[1] - began[0]")) / 1000


def embedded_rows(browser: Browser) -> None:
    with Server(HTTP_ADDR="127.0.0.1:0") as server:
        fill(server)
        times = [search_seconds(browser, server) for _ in range(SEARCHES)]
        show(f"search of {RECORDS:,} records", times, "s", "<= 5", max(times) <= 5)

        records, ratios, times = int(produce_rate(server, 1_000_000) * PRODUCE_SECONDS), [], []
        for pair in range(PAIRS):
            before = produce_rate(server, records) if pair % 2 else None
            beside, seconds = rate_beside_search(browser, server, records)
            times.append(seconds)
            ratios.append(beside / (before or produce_rate(server, records)))
        show("search beside a producer", times, "s", "<= 5", statistics.median(times) <= 5)
        show("search: a producer's share of its rate", ratios, " ", ">= 0.8", statistics.median(ratios) >= 0.8)
        show("search: the server's peak memory", [peak_mb(server)], "MB", "<= 100", peak_mb(server) <= 100)


def bridge_rows(browser: Browser) -> None:
    with contextlib.ExitStack() as stack:
        folder = Path(stack.enter_context(tempfile.TemporaryDirectory(prefix="bench-")))
        login = {"IGGY_USERNAME": ROOT_USER, "IGGY_PASSWORD": ROOT_PASSWORD}
        address = Servers(stack, folder, None).iggy_address
        server = stack.enter_context(Server(BACKEND="iggy", IGGY_ADDR=address, HTTP_ADDR="127.0.0.1:0", **login))
        fill(server)

        ratios = []
        for _ in range(SEARCHES):
            consumer = client([KBENCH, "consume", server.bootstrap, "haystack", PARTITIONS, RECORDS])
            ratios.append(search_seconds(browser, server) / consumer["seconds"])
        show("search on the bridge, to a consumer", ratios, " ", "<= 2", statistics.median(ratios) <= 2)


def main() -> None:
    with Browser() as browser:
        browser.screen(1400, "light")
        embedded_rows(browser)
        bridge_rows(browser)


if __name__ == "__main__":
    main()
