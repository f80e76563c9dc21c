"""The neighbours, and the servers that have them."""

import functools
import time
from collections.abc import Callable
from dataclasses import dataclass, field

from . import chores, crowds, readers, writers
from .sites import CHECK_MS, Site
from .work import Work

LOGS, BRIDGES = ("log", "old-log"), ("bridge", "old-bridge")
OURS = (*LOGS, *BRIDGES)
SERVERS = ("kafka", *OURS)

CHART_MEMORY = {"MEMORY_BUDGET": "256MiB"}  # that of a container with 1 GiB
FREQUENT_CHECKS = {"RETENTION_CHECK_MS": str(CHECK_MS)}


@dataclass(frozen=True)
class Row:
    title: str
    prepare: Callable[[Site], Work]
    unit: str  # of the neighbour's rate; empty: there is no neighbour
    servers: tuple[str, ...] = SERVERS
    settings: dict[str, str] = field(default_factory=dict)  # of our servers
    length: float = 1  # of a run, as a multiple of the usual time
    is_renewed: bool = False  # each round has new topics
    time_max: float = 0  # a goal for the neighbour's own time, as a multiple of that on Kafka; 0: none


def nobody(_: Site) -> Work:
    def wait(deadline: float) -> float:
        time.sleep(max(deadline - time.monotonic(), 0))
        return 0

    return wait


BULK = Row("bulk producers", writers.bulk, "MB/s", is_renewed=True)
COMMITS = Row("a flood of commits", crowds.commits, "commits/s")
TLS = Row("reconnecting TLS clients", crowds.tls_clients, "connections/s")
WARM_UP = (COMMITS, TLS, BULK)  # for Kafka's JVM

# The rows with thousands of partitions come last, so that their remains in Kafka disturb few others.
ROWS = (
    Row("alone", nobody, ""),
    Row("slow consumers", readers.slow_consumers, "records/s", settings=CHART_MEMORY, length=1.5),
    Row("a cold backlog", readers.cold_backlog, "MB/s"),
    Row("large polls of Iggy clients", readers.large_polls, "MB/s", OURS),
    Row("searches by time", readers.searches_by_time, "searches/s"),
    BULK,
    Row("bulk producers with zstd", functools.partial(writers.bulk, codec="zstd"), "MB/s", is_renewed=True),
    Row("a group of 300 that rebalances", crowds.rebalances, "rebalances/s"),
    COMMITS,
    TLS,
    Row("old passwords", crowds.old_passwords, "attempts/s", length=1.5),
    Row("the console's search", chores.console_search, "MB/s", OURS),
    Row("/metrics", chores.metrics, "pages/s", OURS),
    Row("a lag monitor", chores.lag_monitor, "groups/s", time_max=2),
    Row("backup", chores.backup, "MB/s", LOGS),
    Row("compaction", writers.compaction, "MB/s freed", ("kafka", *LOGS), FREQUENT_CHECKS, is_renewed=True),
    Row("retention", writers.retention, "MB/s freed", settings=FREQUENT_CHECKS, is_renewed=True),
    Row("a producer to 2,000 partitions", writers.wide_producer, "batches/s"),
    Row("Metadata for 3,000 topics", chores.metadata, "responses/s"),
    Row("creating and deleting topics", chores.large_topics, "partitions/s"),
)
