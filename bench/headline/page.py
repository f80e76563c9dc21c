"""The results as Markdown for bench/README.md: one table without syncs, one with them, and the sizes."""

from compare.results import Result, Results
from compare.rows import MEMORY_MB_MAX, START

from .guarantees import equal_peer, waits_for_disk
from .report import figure_text, filled_columns, number, peaks_mb, ratio_text
from .rows import ROWS

# The servers that can fill a column. At most one of them has a given guarantee in a row.
COLUMNS = {"Kafka": ("kafka", "kafka-sync"), "embedded log": ("log", "log-nosync"), "Iggy backend": ("bridge", "bridge-sync")}
HEAD = ["row", *COLUMNS, "the log, to Kafka's defaults", "CPU"]
HEADINGS = {False: "Without syncs", True: "With syncs"}


def result_cell(result: Result, server: str) -> str:
    """The median, and the ratio to the Kafka that promises the same."""
    if server not in result.runs:
        return "failed" * (server in result.failures)

    ratio = ratio_text(result, server, equal_peer(result.title, server), result.ratio)
    return ", ".join(filter(None, [figure_text(result, server), ratio]))


def cpu_text(result: Result, server: str) -> str:
    times = [number(spread.median) for field in ("cpu_us", "iggy_cpu_us") if (spread := result.own(server, field))]
    return "+".join(times) or "-"


def cells(result: Result, is_synced: bool) -> list[str]:
    """In the order of HEAD. Empty if none of our servers has run with this guarantee."""
    ran = [name for name in result.runs | result.failures if waits_for_disk(result.title, name) == is_synced]
    servers = [next((name for name in names if name in ran), "") for names in COLUMNS.values()]
    _, log, bridge = servers
    if not log and not bridge:
        return []

    unequal = ratio_text(result, log, "kafka", result.ratio) if is_synced and "kafka" in result.runs else ""
    cpu = " / ".join(cpu_text(result, server) for server in servers)
    return [result.title, *(result_cell(result, server) for server in servers), unequal, cpu]


def table(head: list[str], lines: list[list[str]]) -> str:
    head, *lines = filled_columns(head, lines)
    return "".join(f"| {' | '.join(line)} |\n" for line in (head, ["---"] * len(head), *lines)) if lines else ""


def size_table(results: Results) -> str:
    start = next((row for row in results.rows if row.title == START.title), Result(START.title, START.unit))

    def line(server: str, peak_mb: float) -> list[str]:
        idle = [f"{start.median(server):,.0f} ms", f"{start.memory_mb(server):,.0f} MB"] if server in start.runs else ["", ""]
        return [server, *idle, f"{peak_mb:,.0f} MB"]

    peaks = peaks_mb(results)
    servers = [server for server in ("kafka", *MEMORY_MB_MAX) if server in peaks]
    return table(["server", "start", "idle memory", "peak memory in these rows"], [line(server, peaks[server]) for server in servers])


def markdown(results: Results) -> str:
    """Leaves out old-log and old-bridge, so that all figures are of one commit."""
    places = {row.title: place for place, row in enumerate(ROWS)}  # joined files can have another order
    rows = sorted((row for row in results.rows if row.title != START.title), key=lambda row: places.get(row.title, 0))

    tables = {heading: table(HEAD, [line for row in rows if (line := cells(row, is_synced))])
              for is_synced, heading in HEADINGS.items()}
    tables["Size and start"] = size_table(results)

    about = results.about | {"command": f"`{results.about['command']}`"}
    facts = "".join(f"- {key}: {value}\n" for key, value in about.items())
    return "\n".join([facts, *(f"### {heading}\n\n{text}" for heading, text in tables.items() if text)])
