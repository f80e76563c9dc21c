"""bench/run --compaction: compaction on the embedded log, with its default settings.

The load is 10 million updates of 100,000 keys on one partition, uncompressed, with keys of 8 bytes and values of
100. Each key is written once, and then keys are drawn at random. --quick has a tenth of the updates and keys, and
--repeats is ignored. The mode needs about 3 minutes and 3 GB of disk.

size        The load goes to a compacted topic at full speed. When no pass is due any more, the size of the topic's
            files is divided by the bytes of the live keys and values.
passes      The load goes to a plain topic on a new server, is sealed and synced, and then the policy becomes
            "compact". The time is compaction_seconds_total, the memory the highest resident size. The same number
            of updates of ten times the keys is compared with that. Apache Kafka 4.4 with a heap of 1 GB makes the
            same two passes, after one over a fifth of the records for the JVM. Its cleaner logs its time.
neighbours  A client writes 2 million records to a plain topic and reads them, while another topic gets updates at
            full speed. The ratio compares that topic with "compact" and with "delete", in 5 rounds.
"""

import argparse
import contextlib
import os
import re
import subprocess
import time
from collections.abc import Iterator
from dataclasses import dataclass
from functools import partial
from pathlib import Path

from compare.method import Limit, ratios, take_turns
from compare.processes import peak_memory_mb, wait_until

from tests.support.kwire import Conn, mktopic, rnd
from tests.support.server import Kafka, Server, page

from .kbench import KBENCH, client
from .rows import Figures, chosen, column, show

KEY_BYTES, VALUE_BYTES = 8, 100
LEVEL = Limit(1.5)
TOPIC_RESOURCE = 2

until = partial(wait_until, seconds=180, pause=0.1)


@dataclass(frozen=True)
class Load:
    updates: int
    keys: int
    neighbour_records: int
    rounds: int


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
        client(KBENCH, "delete", self.bootstrap, self.name)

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


def size(load: Load) -> None:
    with new_server() as server, Topic(server.bootstrap, "compact") as topic:
        client(*topic.updates(load.updates, load.keys))
        settle(server)

        stored = sum(path.stat().st_size for path in Path(server.data).glob("*/**/*") if path.is_file())
        detail = f"{stored / 1e6:.1f} MB after {load.updates:,} updates, {metric(server, 'passes_total'):.0f} passes"
        show("size", [stored / (load.keys * (KEY_BYTES + VALUE_BYTES))], "of the live data", detail, goal=Limit(3))


@contextlib.contextmanager
def backlog(bootstrap: str, count: int, keys: int) -> Iterator[None]:
    """A topic whose compaction begins when all updates are in sealed segments."""
    with Topic(bootstrap, "delete") as topic:
        client(*topic.updates(count, keys))
        topic.configure("segment.ms", "100")
        os.sync()
        time.sleep(0.5)
        client(*topic.updates(1, 1))

        topic.configure("cleanup.policy", "compact")
        yield


def our_pass(count: int, keys: int) -> tuple[float, float]:
    """Seconds, and the highest resident size in MB."""
    with new_server() as server, backlog(server.bootstrap, count, keys):
        settle(server)
        if metric(server, "removed_records_total") < count - keys:
            raise RuntimeError("the pass has left outdated records")
        return metric(server, "seconds_total"), peak_memory_mb(server.pid)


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


def passes(load: Load) -> None:
    (few_s, few_mb), (many_s, many_mb) = our_pass(load.updates, load.keys), our_pass(load.updates, 10 * load.keys)
    times = f"{few_s / load.updates * 1e9:.0f} ns, {many_s / load.updates * 1e9:.0f} ns"
    show("pass: time per record, ten times the keys", [many_s / few_s], "", times, goal=LEVEL)
    show("pass: memory, ten times the keys", [many_mb / few_mb], "", f"{few_mb:.0f} MB, {many_mb:.0f} MB", goal=LEVEL)

    os.environ.update(KLL="INFO", KEXTRA="log.cleaner.backoff.ms=100\nlog.segment.delete.delay.ms=0")
    with Kafka() as kafka:
        kafka_pass(kafka, load.updates // 5, load.keys)  # for the JVM's compiler
        for keys, ours in ((load.keys, few_s), (10 * load.keys, many_s)):
            theirs = kafka_pass(kafka, load.updates, keys)
            times = f"{ours:.2f} s, Kafka {theirs:.1f} s"
            show(f"pass: time, {keys:,} keys", [ours / theirs], "of Kafka's", times, goal=Limit(1))


def rates_beside(server: Server, load: Load, policy: str) -> Figures:
    """Records per second on a plain topic, while a topic with this policy gets updates at full speed."""
    with (
        Topic(server.bootstrap, policy) as busy,
        Topic(server.bootstrap, "delete") as other,
        subprocess.Popen(busy.updates(100 * load.updates, load.keys)) as updater,
    ):
        try:
            time.sleep(1)  # until the first pass is due
            produced = client(*other.command("produce", load.neighbour_records, VALUE_BYTES, "all", "none"))
            consumed = client(*other.command("consume", load.neighbour_records))
            if updater.poll() is not None:
                raise RuntimeError("the updates have ended early")
        finally:
            updater.kill()
    return {"producer": produced["records_s"], "consumer": consumed["records_s"]}


def neighbours(load: Load) -> None:
    with new_server() as server:
        runs = take_turns(("compact", "delete"), partial(rates_beside, server, load), range(load.rounds))
        work = f"passes read {metric(server, 'read_bytes_total') / 1e6:,.0f} MB"

    for role in ("producer", "consumer"):
        shares = ratios(column(runs["compact"], role), column(runs["delete"], role))
        show(f"neighbours: rate of a {role}", shares, "", work, goal=Limit(0.9, at_least=True))


def run(options: argparse.Namespace) -> None:
    load = Load(1_000_000, 10_000, 1_000_000, 1) if options.quick else Load(10_000_000, 100_000, 2_000_000, 5)
    for row in chosen([size, passes, neighbours], options.only, lambda row: row.__name__):
        row(load)
