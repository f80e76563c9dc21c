"""Results as text for a terminal, and as Markdown for bench/README.md."""

import statistics
from collections import Counter
from collections.abc import Iterable
from dataclasses import asdict

from .results import VERDICTS, Result, Results, Spread
from .rows import MEMORY_MB_MAX, START

LEGEND = """\
Ratios are the median (and range) of the rounds. Speed above 1 is faster, also where the row measures a time.
CPU is the server's time for each record, so below 1 is cheaper. MB is the server's peak memory."""

OTHER_PEERS = {"log": ("control-log", "old-log"), "bridge": ("control-bridge", "old-bridge")}
TRAFFIC = {"iggy_requests": "requests/s", "iggy_mb": "MB/s", "iggy_excess": "bytes to base"}  # fields of Run


def figure(result: Result, server: str) -> str:
    value = result.median(server)
    return f"{value:.3f}" if result.is_time else f"{value:,.0f}"


def median_of(spread: Spread | None) -> str:
    return f"{spread.median:.2f}" if spread else ""


def verdicts(result: Result, server: str) -> list[str]:
    goals = [goal for goal in result.goals if goal.server == server]
    return [f"{goal.bound}: {verdict}" for goal in goals if (verdict := result.verdict(goal))]


def peaks_mb(results: Results) -> dict[str, float]:
    servers = dict.fromkeys(server for row in results.rows for server in row.servers())
    return {server: mb for server in servers if (mb := max(row.memory_mb(server) for row in results.rows))}


# ---- text ----


def about_text(about: dict[str, str], legend: str) -> str:
    return "".join(f"{key + ':':9}{value}\n" for key, value in about.items()) + f"\n{legend}\n"


def cpu_remark(result: Result, server: str, peer: str) -> str:
    spread = result.ratio(server, peer, cpu=True)
    return f", CPU {spread}" if spread else ""


def server_line(result: Result, server: str) -> str:
    cpu_us = statistics.median(run.cpu_us for run in result.runs_of(server))
    speed, cpu = str(result.ratio(server, "kafka") or ""), median_of(result.ratio(server, "kafka", cpu=True))
    cpu_text, mb = f"{cpu_us:.3f}" if cpu_us else "", result.memory_mb(server)
    costs = f"{cpu_text:>9} {cpu:>8} {mb:6.0f}" if mb else ""

    others = [f"  {spread} of {peer}{cpu_remark(result, server, peer)}"
              for peer in OTHER_PEERS.get(server, ()) if (spread := result.ratio(server, peer))]
    return f"  {server:18} {figure(result, server):>11}  {speed:20} {costs}{''.join(others)}".rstrip()


def traffic_line(result: Result, server: str) -> str:
    parts = [f"{name} {spread}" for field, name in TRAFFIC.items() if (spread := result.own(server, field))]
    if cpu := result.own(server, "iggy_cpu_us"):
        to_kafka = result.iggy_cpu(server)
        parts.insert(0, f"CPU {cpu.median:.3f} us" + (f", {to_kafka.median:.2f} of kafka" if to_kafka else ""))
    return f"  Iggy for {server}: {', '.join(parts)}" if parts else ""


def outcome_lines(result: Result) -> list[str]:
    lines = [f"  {name} FAILED: {reason}" for name, reason in result.failures.items()]
    return lines + [f"  goal of {server}, {verdict}" for server in result.servers() for verdict in verdicts(result, server)]


def row_text(result: Result) -> str:
    head = f"  {'':18} {result.unit:>11}  {'speed to kafka':20} {'CPU us':>9} {'to kafka':>8} {'MB':>6}"
    lines = [result.title, head, *(server_line(result, server) for server in result.servers())]
    lines += filter(None, (traffic_line(result, server) for server in result.servers()))
    return "\n".join(lines + outcome_lines(result)) + "\n"


def summary(results: Results) -> str:
    counts = Counter(row.verdict(goal) for row in results.rows for goal in row.goals)
    lines = ["Goals: " + "; ".join(f"{counts[verdict]} {verdict}" for verdict in reversed(VERDICTS)) + "."]

    peaks = peaks_mb(results)
    lines.append("Peak memory: " + ", ".join(f"{server} {mb:,.0f} MB" for server, mb in peaks.items()) + ".")

    for server, most in MEMORY_MB_MAX.items():
        if server in peaks:
            above = [f"{row.title} ({mb:.0f} MB)" for row in results.rows if (mb := row.memory_mb(server)) > most]
            lines.append(f"At most {most} MB for {server}: {'MISSED in ' + '; '.join(above) if above else 'met'}.")
    return "\n".join(lines) + "\n"


# ---- Markdown ----


def table(head: list[str], lines: Iterable[list[str]]) -> str:
    """Columns without any figure are left out."""
    body = list(lines)
    used = [column for column in range(len(head)) if any(line[column] for line in body)]
    cells = [[line[column] for column in used] for line in (head, ["---"] * len(head), *body)]
    return "".join(f"| {' | '.join(line)} |\n" for line in cells) if body else ""


def rounded(value: float) -> str:
    return f"{value:,.0f}" if value >= 10 else f"{value:.2f}"


def mark(row: Result, server: str, **fields: object) -> str:
    """† if the bound of a goal has these fields, and the median does not keep it."""
    goals = [goal for goal in row.goals if goal.server == server and fields.items() <= asdict(goal.bound).items()]
    return "" if all((row.verdict(goal) or "").endswith("met") for goal in goals) else "†"


def speed_cell(row: Result, server: str) -> str:
    if server in row.failures:
        return "failed"
    if not (spread := row.ratio(server, "kafka")):
        return ""

    median = f"**{spread.median:.2f}**" if spread.median < 1 else f"{spread.median:.2f}"
    return f"{median}{mark(row, server, peer='kafka', cpu=False)} ({spread.low:.2f}-{spread.high:.2f})"


def speed_table(rows: list[Result]) -> str:
    def line(row: Result) -> list[str]:
        def cell(server: str, cpu: bool = False) -> str:
            if spread := row.ratio(server, "kafka", cpu):
                return rounded(spread.median) + mark(row, server, peer="kafka", cpu=cpu)
            return "failed" if server in row.failures else ""

        kafka = rounded(row.median("kafka")) + (" ms" if row.is_time else "/s")
        return [row.title, kafka, speed_cell(row, "log"), cell("log", cpu=True), speed_cell(row, "bridge"),
                cell("bridge", cpu=True), median_of(row.iggy_cpu("bridge")), cell("kafka-sync"),
                *(str(row.ratio(server, f"control-{server}") or "") for server in ("log", "bridge"))]

    head = ["row", "Kafka", "log", "CPU", "bridge", "CPU", "Iggy's CPU", "kafka-sync", "log to itself", "bridge to itself"]
    return table(head, (line(row) for row in rows if "kafka" in row.servers()))


def traffic_table(rows: list[Result]) -> str:
    def line(row: Result) -> list[str]:
        def cell(field: str) -> str:
            spread = row.own("bridge", field)
            return rounded(spread.median) + mark(row, "bridge", figure=field) if spread else ""

        return [row.title, *map(cell, TRAFFIC), rounded(row.median("bridge")) if row.is_time else ""]

    measured = (row for row in rows if row.own("bridge", "iggy_mb") or row.own("bridge", "iggy_requests"))
    return table(["Iggy behind the bridge", *TRAFFIC.values(), "delay, ms"], map(line, measured))


def size_table(results: Results) -> str:
    start = next((row for row in results.rows if row.title == START.title), Result(START.title, START.unit))

    def line(server: str, peak_mb: float) -> list[str]:
        idle = [start.median(server), start.memory_mb(server)] if server in start.servers() else []
        return [server, *([f"{value:,.0f}" for value in idle] or ["", ""]), f"{peak_mb:,.0f}"]

    peaks = peaks_mb(results)
    servers = [server for server in ("kafka", "log", "bridge", "bridge-sync") if server in peaks]
    return table(["server", "start, ms", "idle, MB", "peak, MB"], (line(server, peaks[server]) for server in servers))


def about_list(about: dict[str, str]) -> str:
    return "".join(f"- {key}: {value}\n" for key, value in (about | {"command": f"`{about['command']}`"}).items())


def markdown(results: Results) -> str:
    """Leaves out old-log and old-bridge, so that all figures are of one commit."""
    loads = [row for row in results.rows if row.title != START.title]
    return "\n".join(filter(None, [about_list(results.about), speed_table(loads), traffic_table(loads), size_table(results)]))
