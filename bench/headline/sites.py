"""Which servers a run gets. Except in a first run, Kafka stays, so that its code stays compiled. All others are always new."""

import contextlib
import functools
from collections.abc import Iterator
from dataclasses import dataclass, replace
from pathlib import Path

from compare.processes import compile_c, read_line, spawn
from compare.servers import LISTENERS, Listener, Servers, Subject, port_of, spawn_kafka

from tests.support.preload import compile_library
from tests.support.server import free_ports

from .rows import ROWS, SLOW_SYNC_MS, Row

MIB = 1 << 20
SEGMENT_MIB = 128  # for runs of a minute or more; shorter runs have smaller segments
CHECKS_IN_RUN, CHECK_MS_MAX, CHECK_MS_MIN = 12, 5000, 100  # of retention

# Only the syncs of Kafka's topics with this prefix are slow, so that one warm broker serves both disks.
SLOW_PREFIX = "on-slow-disk"


class Link:
    """A relay with a round-trip time, in front of a port (../compare/delay.c). The stack ends it."""

    def __init__(self, stack: contextlib.ExitStack, program: Path, target_port: int, round_trip_ms: float) -> None:
        self.target_port = target_port
        self.process = spawn(stack, program, target_port, round_trip_ms)
        self.port = int(read_line(self.process))

    def carried_bytes(self) -> int:
        print(file=self.process.stdin, flush=True)
        return int(read_line(self.process))


@dataclass(frozen=True)
class Site:
    subject: Subject  # the server that is measured
    near: Subject  # has the same topics without the link
    folder: Path  # has their files
    link: Link | None = None

    def new_topic(self, stack: contextlib.ExitStack, partitions: int) -> str:
        """The stack deletes a topic of Kafka. The other servers are deleted as a whole."""
        topic = self.near.create_topic(partitions)
        if self.near.late_deletions:
            stack.callback(self.near.delete_topic, topic)
        return topic


class Sites:
    def __init__(self, stack: contextlib.ExitStack, folder: Path, old_program: str | None, seconds: float) -> None:
        """seconds: of a run. The stack ends Kafka."""
        self.stack, self.folder, self.servers = stack, folder, Servers(stack, folder, old_program)
        self.relay = compile_c("delay", folder)
        library = compile_library("support/slow_disk", folder)
        self.slow_disk = ("env", f"LD_PRELOAD={library}", f"SLOW_SYNC_US={SLOW_SYNC_MS * 1000}")
        self.check_ms = min(max(round(seconds * 1000 / CHECKS_IN_RUN), CHECK_MS_MIN), CHECK_MS_MAX)
        self.segment_bytes = min(max(round(SEGMENT_MIB * seconds / 60), 1), SEGMENT_MIB) * MIB

    @functools.cached_property
    def kafka(self) -> dict[int, Site]:
        """By the round trip. Each link has a listener that advertises it, so no connection goes around it."""
        links = {ms: Link(self.stack, self.relay, free_ports(), ms) for ms in {row.round_trip_ms for row in ROWS} - {0}}
        listeners = [Listener(f"FAR{ms}", "PLAINTEXT", link.target_port, link.port) for ms, link in links.items()]
        near = self.servers.start_kafka(*listeners, settings={"log.retention.check.interval.ms": self.check_ms},
                                        wrapper=(*self.slow_disk, f"SLOW_PATHS={SLOW_PREFIX}"))

        data = self.folder / "kafka/data"
        return {0: Site(near, near, data)} | {ms: Site(replace(near, port=link.port), near, data, link) for ms, link in links.items()}

    def new_servers(self, name: str, row: Row) -> contextlib.AbstractContextManager[Servers]:
        quota = [f"SYNC_GAP_US={1_000_000 // row.syncs_per_second}"] if row.syncs_per_second else []
        return self.servers.fresh(self.check_ms, name == "bridge-sync", (*self.slow_disk, *quota) if row.has_slow_disk else ())

    def new_kafka(self, servers: Servers) -> Site:
        """With none of the rig's settings."""
        folder, port = servers.subfolder("kafka"), free_ports()
        kafka = Subject("kafka", port, spawn_kafka(servers.stack, folder, port).pid)
        return Site(kafka, kafka, folder / "data")

    def nearby(self, servers: Servers, name: str, row: Row, settings: dict[str, str]) -> Site:
        if "bridge" in name:
            assert not row.has_slow_disk  # the library cannot delay the syncs of Apache's server
            bridge = servers.bridge(name, **settings)
            return Site(bridge, bridge, servers.folder / "iggy")

        own = {"FSYNC": "never"} if name == "log-nosync" else {}
        own |= {"RETENTION_CHECK_MS": str(self.check_ms)} if row.segments_kept else {}
        log = servers.ours(name, **settings, **own)[0]
        return Site(log, log, servers.folder / name / "data")

    def behind_proxy(self, servers: Servers, name: str, row: Row, settings: dict[str, str]) -> Site:
        """As for Kafka, a further listener advertises the link. The server's TCP connections end at the relay."""
        link = Link(servers.stack, self.relay, free_ports(), row.round_trip_ms)
        listeners = {"LISTENERS": f"{LISTENERS},FAR:PLAINTEXT://127.0.0.1:{link.target_port}",
                     "ADVERTISED_LISTENERS": f"FAR://127.0.0.1:{link.port}"}

        site = self.nearby(servers, name, row, settings | listeners)
        return replace(site, subject=replace(site.subject, port=link.port), link=link)

    def ours(self, servers: Servers, name: str, row: Row) -> Site:
        # As in Kafka's settings. The consumer's rate leaves out this wait.
        settings = {"GROUP_INITIAL_REBALANCE_DELAY_MS": "0"} if row.has_perf_test else {}
        if row.has_small_producer:
            settings["THREADS"] = "1"  # otherwise the two clients would share an event loop only in some runs

        if row.is_proxied:
            return self.behind_proxy(servers, name, row, settings)
        if not row.round_trip_ms:
            return self.nearby(servers, name, row, settings)

        assert "bridge" in name
        link = Link(servers.stack, self.relay, port_of(servers.iggy_address), row.round_trip_ms)
        near = servers.ours("near", **servers.bridge_settings(name))[0]
        return Site(servers.bridge(name, IGGY_ADDR=f"127.0.0.1:{link.port}"), near, servers.folder / "iggy", link)

    def topic_settings(self, name: str, row: Row) -> dict[str, str]:
        settings = {"flush.messages": "1"} if name == "kafka-sync" else {}
        if row.segments_kept:
            settings["segment.bytes"] = str(self.segment_bytes)
            settings["retention.bytes"] = str(row.segments_kept * self.segment_bytes)
        if row.codec and not row.has_perf_test:
            settings["compression.type"] = row.codec
        return settings

    @contextlib.contextmanager
    def open(self, name: str, row: Row) -> Iterator[Site]:
        """The topics that `near` creates have the row's settings."""
        with contextlib.ExitStack() as stack:
            if name.startswith("kafka") and row.is_first_run:
                site = self.new_kafka(stack.enter_context(self.new_servers(name, row)))
            elif name.startswith("kafka"):
                site = self.kafka[row.round_trip_ms]
            else:
                site = self.ours(stack.enter_context(self.new_servers(name, row)), name, row)

            prefix = SLOW_PREFIX if row.has_slow_disk else site.near.topic_prefix
            yield replace(site, near=replace(site.near, topic_prefix=prefix, topic_settings=self.topic_settings(name, row)))
