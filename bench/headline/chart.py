"""What the chart of the README shows: some headline rows, in one section for each pairing of guarantees."""

from dataclasses import dataclass

from compare.results import Result, Results

from .picture import SERIES, Bars, picture
from .report import amount, lag_text, number
from .rows import (COLD, DURABLE, FAR_READ, FAR_WRITE, FIRST_READ, FIRST_WRITE, LIGHT_LATENCY, ONE_RECORD, PERF_LONG,
                   PERF_READ, PERF_WRITE, PERF_ZSTD, PROXIED_READ, ROWS, SERVICES, SUSTAINED, SYNCED_SERVICES, Row)


@dataclass(frozen=True)
class Pairing:
    heading: str
    peer: str
    is_synced: bool  # our side


UNSYNCED = Pairing("Equal guarantees: no side waits for the disk", "kafka", is_synced=False)
SYNCED = Pairing("Equal guarantees: both sides wait for the disk", "kafka-sync", is_synced=True)
UNEQUAL = Pairing("Unequal guarantees: only Kafka does not wait", "kafka", is_synced=True)
PAIRINGS = (UNSYNCED, SYNCED, UNEQUAL)


@dataclass(frozen=True)
class Line:
    row: Row
    pairing: Pairing
    label: str
    is_efficiency: bool = False  # the bars show CPU time instead of the row's result

    def server(self, series: str) -> str:
        assert self.row.has_acks_all or not self.pairing.is_synced
        if series == "bridge":
            return "bridge-sync" if self.pairing.is_synced else "bridge"
        return "log-nosync" if self.row.has_acks_all and not self.pairing.is_synced else "log"


LINES = (
    Line(FIRST_WRITE, UNSYNCED, "kafka-producer-perf-test, first run"),
    Line(PERF_WRITE, UNSYNCED, "kafka-producer-perf-test, 12 partitions"),
    Line(PERF_LONG, UNSYNCED, "The same, 3 GB"),
    Line(PERF_ZSTD, UNSYNCED, "kafka-producer-perf-test, JSON with zstd"),
    Line(ONE_RECORD, UNSYNCED, "One record at a time"),
    Line(FIRST_READ, UNSYNCED, "kafka-consumer-perf-test, first run"),
    Line(PERF_READ, UNSYNCED, "kafka-consumer-perf-test, 12 partitions"),
    Line(SUSTAINED, UNSYNCED, "Sustained with a consumer, acks=1"),
    Line(LIGHT_LATENCY, UNSYNCED, "End-to-end p99 at 10 MB/s, acks=1"),
    Line(COLD, UNSYNCED, "Reading old records from disk during writes"),
    Line(PROXIED_READ, UNSYNCED, "Reading through a proxy, 80 ms away"),
    Line(FAR_READ, UNSYNCED, "Reading, 20 ms from Iggy or Kafka"),
    Line(FAR_WRITE, UNSYNCED, "Writing, 20 ms from Iggy or Kafka"),
    Line(SERVICES, UNSYNCED, "Many small services, end-to-end p99"),
    Line(SERVICES, UNSYNCED, "The same, CPU time of broker and Iggy", is_efficiency=True),
    Line(PERF_WRITE, SYNCED, "kafka-producer-perf-test, 12 partitions"),
    Line(ONE_RECORD, SYNCED, "One record at a time"),
    Line(DURABLE, SYNCED, "Sustained with a consumer, acks=all"),
    Line(SYNCED_SERVICES, SYNCED, "Many small services, end-to-end p99"),
    Line(FIRST_WRITE, UNEQUAL, "kafka-producer-perf-test, first run"),
    Line(PERF_WRITE, UNEQUAL, "kafka-producer-perf-test, 12 partitions"),
    Line(DURABLE, UNEQUAL, "Sustained with a consumer, acks=all"),
)


def bars(line: Line, result: Result) -> Bars:
    peer, ratio = line.pairing.peer, result.efficiency if line.is_efficiency else result.ratio
    ratios = {series: ratio(line.server(series), peer) for series in SERIES}
    remarks = {series: lag_text(result, line.server(series), peer, briefly=True) for series in SERIES}
    remarks |= {series: "failed" for series in SERIES if line.server(series) in result.failures}

    cpu = result.own(peer, "cpu_us")
    figure = f"{number(cpu.median)} µs for a record" if line.is_efficiency and cpu else amount(result, peer)

    notes = [f"Kafka with {'flush.messages=1' if peer == 'kafka-sync' else 'its defaults'}: {figure}"]
    notes += ["Log: FSYNC=never"] * (line.server("log") == "log-nosync" and bool(ratios["log"]))
    notes += ["Iggy: persisted"] * (line.pairing.is_synced and bool(ratios["bridge"]))
    return Bars(line.label, ratios, ". ".join(notes), remarks)


def worst_line(series: str, lines: list[Line], by_title: dict[str, Result]) -> Line | None:
    """The first line with the lowest ratio. A server that fails, or alone does not keep up, has the ratio 0."""
    ratios = {}
    for line in lines:
        result, server = by_title[line.row.title], line.server(series)
        if spread := bars(line, result).ratios[series]:
            ratios[line] = spread.median
        elif server in result.failures or (result.rounds_behind(server) and not result.rounds_behind(line.pairing.peer)):
            ratios[line] = 0
    return min(ratios, key=ratios.__getitem__, default=None)


def chart(results: Results) -> str:
    """LINES, and the worst row of each backend. Raises ValueError if no server is compared with Kafka."""
    by_title = {result.title: result for result in results.rows}

    def is_measured(line: Line) -> bool:
        return line.row.title in by_title and line.pairing.peer in by_title[line.row.title].runs

    lines = list(filter(is_measured, LINES))
    others = list(filter(is_measured, (Line(row, pairing, f"The worst row: {row.title}") for row in ROWS
                                       for pairing in PAIRINGS if row.has_acks_all or not pairing.is_synced)))

    for series in SERIES:
        worst = worst_line(series, lines + others, by_title)
        if worst and worst not in lines:
            lines.append(worst)

    sections = {pairing.heading: [bars(line, by_title[line.row.title]) for line in lines if line.pairing == pairing]
                for pairing in PAIRINGS}
    return picture(sections, results.about, "The services use librdkafka, most other rows Java.")
