"""compaction.py quick|full [TITLE]: the rows of `run --compaction`. Needs the Python of tests/peers/setup.sh."""

import contextlib
import os
import re
import statistics
import subprocess
import sys
import time
from collections.abc import Callable, Iterator
from pathlib import Path

from bridge import HOME, client
from kwire import Conn, mktopic, rnd  # tests/support, which bridge adds to the path
from server import Kafka, Server, page

KBENCH = f"{HOME}/bin/kbench"
QUICK = sys.argv[1] == "quick"
UPDATES, KEYS = (1_000_000, 10_000) if QUICK else (10_000_000, 100_000)
NEIGHBOUR_RECORDS, PAIRS = (1_000_000, 1) if QUICK else (2_000_000, 5)
KEY_BYTES, VALUE_BYTES = 8, 100
LEVEL = 1.5  # the highest ratio that counts as level
TOPIC_RESOURCE = 2


def show(title: str, ratio: float, goal: float, detail: str, at_least: bool = False) -> None:
    verdict = "met" if (ratio >= goal if at_least else ratio <= goal) else "MISSED"
    print(f"{title:48} {ratio:5.2f}  goal {'>=' if at_least else '<='} {goal:3} {verdict:6}  {detail}", flush=True)


def until(what: str, condition: Callable[[], object]) -> None:
    deadline = time.monotonic() + 180
    while not condition():
        if time.monotonic() > deadline:
            raise RuntimeError(f"not in time: {what}")
        time.sleep(0.1)


class Topic:
    """A topic with one partition."""

    def __init__(self, bootstrap: str, policy: str) -> None:
        self.bootstrap, self.name, self.conn = bootstrap, rnd("bench"), Conn(bootstrap, timeout=60)
        if error := mktopic(self.conn, self.name, 1, {"cleanup.policy": policy}):
            raise RuntimeError(f"cannot create a topic: {error}")

    def __enter__(self) -> "Topic":
        return self

    def __exit__(self, *_: object) -> None:
        self.conn.close()
        client([KBENCH, "delete", self.bootstrap, self.name])

    def command(self, verb: str, *arguments: object) -> list[str]:
        return [KBENCH, verb, self.bootstrap, self.name, "1", *map(str, arguments)]

    def updates(self, count: int, keys: int) -> list[str]:
        return self.command("update", count, VALUE_BYTES, "all", keys)

    def configure(self, name: str, value: str) -> None:
        change = {"type": TOPIC_RESOURCE, "name": self.name, "configs": [{"name": name, "value": value}]}
        (answer,) = self.conn.rq("IncrementalAlterConfigs", 1, {"res": [change]})["res"]
        if answer["err"]:
            raise RuntimeError(f"cannot set {name}: {answer}")


def new_server() -> Server:
    return Server(HTTP_ADDR="127.0.0.1:0")


def metric(server: Server, name: str) -> float:
    text = page(server.http_address, "/metrics")[1]
    return float(re.findall(rf"^iggy_kafka_gateway_compaction_{name} (\S+)", text, re.M)[0])


def settle(server: Server) -> None:
    until("the last pass", lambda: metric(server, "passes_total") and not metric(server, "pending_partitions"))


def size() -> None:
    with new_server() as server, Topic(server.bootstrap, "compact") as topic:
        client(topic.updates(UPDATES, KEYS))
        settle(server)

        stored = sum(path.stat().st_size for path in Path(server.data).glob("*/**/*") if path.is_file())
        detail = f"{stored / 1e6:.1f} MB after {UPDATES:,} updates, {metric(server, 'passes_total'):.0f} passes"
        show("size: to the live data", stored / (KEYS * (KEY_BYTES + VALUE_BYTES)), 3, detail)


@contextlib.contextmanager
def backlog(bootstrap: str, count: int, keys: int) -> Iterator[None]:
    """A topic whose compaction begins when all updates are in sealed segments."""
    with Topic(bootstrap, "delete") as topic:
        client(topic.updates(count, keys))
        topic.configure("segment.ms", "100")
        os.sync()
        time.sleep(0.5)
        client(topic.updates(1, 1))

        topic.configure("cleanup.policy", "compact")
        yield


def our_pass(keys: int) -> tuple[float, float]:
    """Seconds, and the highest resident size in MB."""
    with new_server() as server, backlog(server.bootstrap, UPDATES, keys):
        settle(server)
        if metric(server, "removed_records_total") < UPDATES - keys:
            raise RuntimeError("the pass has left outdated records")

        peak_kib = re.findall(r"VmHWM:\s+(\d+)", Path(f"/proc/{server.pid}/status").read_text())[0]
        return metric(server, "seconds_total"), int(peak_kib) * 1024 / 1e6


def kafka_pass(kafka: Kafka, count: int, keys: int) -> float:
    """Seconds, from the report that the cleaner logs after a pass."""

    def reports() -> list[tuple[str, str]]:
        text = Path(kafka.folder, "server.log").read_text()
        return re.findall(r"log processed in ([\d.]+) seconds.*?Start size: .*?\(([\d,]+) messages", text, re.S)

    before = len(reports())
    with backlog(kafka.bootstrap, count, keys):
        until("a pass of Kafka", lambda: len(reports()) > before)

    seconds, records = reports()[before]
    if int(records.replace(",", "")) != count:
        raise RuntimeError(f"Kafka's pass had {records} of {count} records")
    return float(seconds)


def passes() -> None:
    (few_s, few_mb), (many_s, many_mb) = our_pass(KEYS), our_pass(10 * KEYS)
    times = f"{few_s / UPDATES * 1e9:.0f} ns, {many_s / UPDATES * 1e9:.0f} ns"
    show("pass: time per record, ten times the keys", many_s / few_s, LEVEL, times)
    show("pass: memory, ten times the keys", many_mb / few_mb, LEVEL, f"{few_mb:.0f} MB, {many_mb:.0f} MB")

    os.environ.update(KLL="INFO", KEXTRA="log.cleaner.backoff.ms=100\nlog.segment.delete.delay.ms=0")
    with Kafka() as kafka:
        kafka_pass(kafka, UPDATES // 5, KEYS)  # for the JVM's compiler
        for keys, ours in ((KEYS, few_s), (10 * KEYS, many_s)):
            theirs = kafka_pass(kafka, UPDATES, keys)
            show(f"pass: time to Kafka's, {keys:,} keys", ours / theirs, 1, f"{ours:.2f} s, Kafka {theirs:.1f} s")


def rates_beside(server: Server, policy: str) -> dict[str, float]:
    """Records per second on a plain topic, while a topic with this policy gets updates at full speed."""
    with (
        Topic(server.bootstrap, policy) as busy,
        Topic(server.bootstrap, "delete") as other,
        subprocess.Popen(busy.updates(100 * UPDATES, KEYS)) as updater,
    ):
        try:
            time.sleep(1)  # until the first pass is due
            produced = client(other.command("produce", NEIGHBOUR_RECORDS, VALUE_BYTES, "all", "none"))
            consumed = client(other.command("consume", NEIGHBOUR_RECORDS))
            if updater.poll() is not None:
                raise RuntimeError("the updates have ended early")
        finally:
            updater.kill()
    return {"producer": produced["records_s"], "consumer": consumed["records_s"]}


def neighbours() -> None:
    orders = [("delete", "compact") if n % 2 else ("compact", "delete") for n in range(PAIRS)]
    with new_server() as server:
        pairs = [{policy: rates_beside(server, policy) for policy in order} for order in orders]
        work = f"passes read {metric(server, 'read_bytes_total') / 1e6:,.0f} MB"

    for role in ("producer", "consumer"):
        ratios = [pair["compact"][role] / pair["delete"][role] for pair in pairs]
        detail = f"{min(ratios):.2f} to {max(ratios):.2f}; {work}"
        show(f"neighbours: rate of a {role}", statistics.median(ratios), 0.9, detail, at_least=True)


if __name__ == "__main__":
    for row in (size, passes, neighbours):
        if "".join(sys.argv[2:]) in row.__name__:
            row()
