"""What the chart shows: the lines of the README's table, each with the medians of Kafka and of both backends."""

from dataclasses import dataclass

from compare.results import Result, Results
from compare.rows import START

from .picture import Bar, Panel, picture
from .report import amount
from .rows import ONE_RECORD, PERF_WRITE, SERVICES

# Kafka, the embedded log and the Iggy backend, in the order of the bars.
DEFAULTS = ("kafka", "log", "bridge-sync")
IDLE = ("kafka", "log", "bridge")
UNSYNCED = ("kafka", "log-nosync", "bridge")
SYNCED = ("kafka-sync", "log", "bridge-sync")


@dataclass(frozen=True)
class Line:
    label: str
    title: str  # of the row that measures it
    servers: tuple[str, str, str] = DEFAULTS
    is_memory: bool = False  # the bars show the resident size instead of the row's result


LINES = (
    Line("time to start", START.title, IDLE),
    Line("idle memory", START.title, IDLE, is_memory=True),
    Line("delay with 500 small services, p99", SERVICES.title),
    Line("delay of a single record", ONE_RECORD.title),
    Line("throughput, all wait for the disk", PERF_WRITE.title, SYNCED),
    Line("throughput, none waits for the disk", PERF_WRITE.title, UNSYNCED),
    Line("throughput, each with its defaults", PERF_WRITE.title),
)


def bar(line: Line, result: Result, server: str) -> Bar:
    """Rounded as in the report's tables."""
    if server not in result.runs:
        return Bar(0, "failed" if server in result.failures else "not measured")
    if result.rounds_behind(server):
        return Bar(0, "did not keep up")

    if line.is_memory:
        return Bar(result.memory_mb(server), f"{result.memory_mb(server):,.0f} MB")

    median = result.median(server)
    return Bar(median, f"{median:,.0f} ms" if line.title == START.title else amount(result, server))


def chart(results: Results) -> str:
    """Leaves out the lines whose row has not run. Raises ValueError if none is left."""
    by_title = {result.title: result for result in results.rows}
    panels = [Panel(line.label, result.lower_is_better, [bar(line, result, server) for server in line.servers])
              for line in LINES if (result := by_title.get(line.title))]
    if not panels:
        raise ValueError(f"a chart needs one of these rows: {'; '.join(dict.fromkeys(line.title for line in LINES))}")

    notes = [f"Medians. {results.about['machine']}."]
    if "bridge" in results.about:
        notes.append(f"The gateway runs {results.about['bridge']}. Its start and its memory leave out Iggy's.")
    return picture(panels, notes)
