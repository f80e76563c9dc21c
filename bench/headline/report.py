"""Headline rows as text for a terminal, as Markdown for bench/README.md, and as the chart of the README."""

from collections.abc import Callable, Iterable
from dataclasses import dataclass

from compare.chart import SERIES, Bars, picture
from compare.report import about_list, cpu_remark, outcome_lines, size_table, table
from compare.results import Result, Results, Spread
from compare.rows import START

from .rows import (COLD, DURABLE, FAR_READ, FAR_WRITE, FIRST_READ, FIRST_WRITE, LIGHT_LATENCY, PERF_LONG, PERF_READ,
                   PERF_WRITE, PERF_ZSTD, ROWS, SERVICES, SUSTAINED, SYNCED_SERVICES, SYNCING, Row)

LEGEND = """\
A ratio above 1 is better, also for times and bytes. CPU is in microseconds for each record.
CPU efficiency is Kafka's CPU time as a ratio to that of the server and Iggy together.
Disk bytes are a ratio to the bytes of the values. Figures are medians if there are several rounds."""

HEAD = ["server", "result", "to Kafka", "CPU", "Iggy's CPU", "clients' CPU", "peak MB", "also"]
WITH_EFFICIENCY = [row.title for row in ROWS if row.load == "services"]


@dataclass(frozen=True)
class Line:
    """Of the chart."""

    row: Row
    peer: str
    label: str
    syncs: str  # which side syncs before it answers
    is_efficiency: bool = False  # the bars show CPU time instead of the row's result
    is_persisted: bool = False  # the Iggy backend is bridge-sync, also if Kafka does not sync

    def server(self, series: str) -> str:
        is_synced = self.is_persisted or self.peer == "kafka-sync" or "bridge" not in self.row.servers
        return "bridge-sync" if series == "bridge" and is_synced else series


CHART = (
    Line(FIRST_WRITE, "kafka", "kafka-producer-perf-test, first run", "Only the embedded log syncs"),
    Line(FIRST_READ, "kafka", "kafka-consumer-perf-test, first run", "From the page cache"),
    Line(PERF_WRITE, "kafka", "kafka-producer-perf-test, 12 partitions", "Only the embedded log syncs"),
    Line(PERF_LONG, "kafka", "The same, 3 GB", "Only the embedded log syncs"),
    Line(PERF_ZSTD, "kafka", "kafka-producer-perf-test, JSON with zstd", "Only the embedded log syncs"),
    Line(PERF_READ, "kafka", "kafka-consumer-perf-test, 12 partitions", "From the page cache"),
    Line(SUSTAINED, "kafka", "Sustained with a consumer, acks=1", "No side syncs"),
    Line(DURABLE, "kafka-sync", "The same, acks=all, Kafka with flush.messages=1", "Both sides sync"),
    Line(DURABLE, "kafka", "The same, acks=all, Kafka with its defaults", "Only Kafka does not sync"),
    Line(LIGHT_LATENCY, "kafka", "End-to-end p99 at 10 MB/s, acks=1", "No side syncs"),
    Line(COLD, "kafka", "Reading old records from disk during writes", "No side syncs"),
    Line(FAR_READ, "kafka", "Reading, 20 ms from Iggy or Kafka", "From the page cache"),
    Line(FAR_WRITE, "kafka", "Writing, 20 ms from Iggy or Kafka", "No side syncs"),
    Line(SERVICES, "kafka", "Many small services, end-to-end p99", "Only the embedded log syncs"),
    Line(SERVICES, "kafka", "The same, CPU time of broker and Iggy", "Only the embedded log syncs", is_efficiency=True),
    Line(SYNCED_SERVICES, "kafka-sync", "The same, p99, Kafka with flush.messages=1", "Both sides sync"),
)


def number(value: float) -> str:
    return f"{value:,.0f}" if value >= 100 else f"{value:.1f}" if value >= 10 else f"{value:.2f}"


def amount(result: Result, server: str) -> str:
    return f"{number(result.median(server))} {result.unit.removeprefix('p99 ')}"


def peers_of(server: str) -> tuple[str, ...]:
    return ("kafka", "kafka-sync") if server in SYNCING else ("kafka",)


def lag_text(result: Result, server: str, peer: str, briefly: bool = False) -> str:
    """Stands in place of the ratio if one of the two servers did not keep up. Otherwise it is empty."""
    if behind := result.rounds_behind(server):
        rounds = len(result.runs_of(server))
        return "did not keep up" + f" in {behind} of {rounds} rounds" * (behind < rounds and not briefly)
    name = "Kafka" if briefly or peer == "kafka" else peer
    return f"{name} did not keep up" if server in result.runs and result.rounds_behind(peer) else ""


def spread_text(spread: Spread) -> str:
    """Bold is worse than the peer."""
    median = f"**{spread.median:.2f}**" if round(spread.median, 2) < 1 else f"{spread.median:.2f}"
    return median + (f" ({spread.low:.2f}-{spread.high:.2f})" if spread.low < spread.high else "")


def ratios_text(result: Result, server: str, ratio: Callable[[str, str], Spread | None]) -> str:
    """ratio: of a server to a peer."""
    parts = []
    for peer in peers_of(server):
        if spread := ratio(server, peer):
            parts.append(spread_text(spread) + " to kafka-sync" * (peer == "kafka-sync"))
        else:
            parts.append(lag_text(result, server, peer))
    return "; ".join(dict.fromkeys(filter(None, parts)))


def cells(result: Result, server: str) -> list[str]:
    """In the order of HEAD."""
    shows_syncs = "kafka-sync" in result.runs
    name = server + (", synced" if server in SYNCING else ", unsynced") * shows_syncs
    if server in result.failures:
        return [name, "failed", *[""] * (len(HEAD) - 2)]

    def median(spread: Spread | None) -> str:
        return number(spread.median) if spread else ""

    labels = dict.fromkeys(label for run in result.runs_of(server) for label in run.more)
    more = {label: median(result.own(server, label)) or "0" for label in labels}
    if result.title in WITH_EFFICIENCY and any(result.efficiency(server, peer) for peer in peers_of(server)):
        more = {"CPU efficiency": ratios_text(result, server, result.efficiency)} | more

    cpu = [median(result.own(server, "cpu_us")), median(result.own(server, "iggy_cpu_us")), more.pop("clients CPU", "")]
    figure = "p99 " * result.unit.startswith("p99") + amount(result, server)
    also = ", ".join(f"{label} {value}" for label, value in more.items())
    return [name, figure, ratios_text(result, server, result.ratio), *cpu, f"{result.memory_mb(server):,.0f}", also]


def row_text(result: Result) -> str:
    lines = [HEAD, *([cell.replace("**", "") for cell in cells(result, server)] for server in result.servers())]
    widths = [max(map(len, column)) for column in zip(*lines, strict=True)]

    aligned = ["  " + "  ".join(map(str.ljust, line, widths)).rstrip() for line in lines]
    to_old = [f"  {name} to old-{name}: {spread}{cpu_remark(result, name, f'old-{name}')}"
              for name in SERIES if (spread := result.ratio(name, f"old-{name}"))]
    return "\n".join([result.title, *aligned, *to_old, *outcome_lines(result)]) + "\n"


def markdown(results: Results) -> str:
    """Leaves out old-log and old-bridge, so that all figures are of one commit."""
    by_title = {result.title: result for result in results.rows if result.title != START.title}

    lines = []
    for row in ROWS:
        if result := by_title.get(row.title):
            servers = [name for name in row.servers if name in result.runs | result.failures and "old-" not in name]
            lines += [[row.title * (server == servers[0]), *cells(result, server)] for server in servers]

    sizes = size_table(results)
    parts = [about_list(results.about), table(["row", *HEAD], lines), sizes and "### Size and start\n", sizes]
    return "\n".join(filter(None, parts))


def bars(line: Line, result: Result) -> Bars:
    ratio = result.efficiency if line.is_efficiency else result.ratio
    ratios = {series: ratio(line.server(series), line.peer) for series in SERIES}
    remarks = {series: lag_text(result, line.server(series), line.peer, briefly=True) for series in SERIES}
    remarks |= {series: "failed" for series in SERIES if line.server(series) in result.failures}

    cpu = result.own(line.peer, "cpu_us")
    figure = f"{number(cpu.median)} µs for a record" if line.is_efficiency and cpu else amount(result, line.peer)
    return Bars(line.label, ratios, ". ".join(filter(None, [line.syncs, f"Kafka: {figure}"])), remarks)


def worst_line(series: str, lines: list[Line], by_title: dict[str, Result]) -> Line | None:
    """The first line with the lowest ratio. A server that fails, or alone does not keep up, has the ratio 0."""
    ratios = {}
    for line in lines:
        result, server = by_title[line.row.title], line.server(series)
        if spread := bars(line, result).ratios[series]:
            ratios[line] = spread.median
        elif server in result.failures or (result.rounds_behind(server) and not result.rounds_behind(line.peer)):
            ratios[line] = 0
    return min(ratios, key=ratios.__getitem__, default=None)


def chart(results: Results) -> str:
    """The lines of CHART, and the worst row of each backend. Raises ValueError if no server is compared with Kafka."""
    by_title = {result.title: result for result in results.rows}

    def measured(lines: Iterable[Line]) -> list[Line]:
        return [line for line in lines if line.row.title in by_title and line.peer in by_title[line.row.title].runs]

    lines = measured(CHART)
    others = measured(Line(row, peer, f"The worst row: {row.title}", "Both sides sync" * (peer == "kafka-sync"))
                      for row in ROWS for peer in ("kafka", "kafka-sync"))
    others += measured(Line(row, "kafka", f"The worst row: {row.title}", "Only Kafka does not sync", is_persisted=True)
                       for row in ROWS if "bridge-sync" in row.servers)

    for series in SERIES:
        worst = worst_line(series, lines + others, by_title)
        if worst and worst not in lines:
            lines.append(worst)

    note = "The services use librdkafka, most other rows Java. To sync is to wait for the disk."
    return picture([bars(line, by_title[line.row.title]) for line in lines], results.about, note)
