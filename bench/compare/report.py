"""Results as text for a terminal, and as Markdown for bench/README.md."""

import statistics
from collections import Counter
from collections.abc import Iterable, Iterator

from .results import VERDICTS, Result, Results, Spread
from .rows import MEMORY_MB_MAX

LEGEND = """\
Ratios are the median (and range) of the rounds. Speed above 1 is faster, also where the row measures a time.
CPU is the server's time for each record, so below 1 is cheaper. MB is the server's peak memory."""

OTHER_PEERS = {"log": ("limit", "old-log"), "bridge": ("sdk", "old-bridge")}


def figure(result: Result, server: str) -> str:
    value = result.median(server)
    return f"{value:.3f}" if result.is_time else f"{value:,.0f}"


def median_of(spread: Spread | None) -> str:
    return f"{spread.median:.2f}" if spread else ""


def verdicts(result: Result, server: str) -> list[str]:
    goals = [goal for goal in result.goals if goal.server == server]
    return [f"{goal}: {verdict}" for goal in goals if (verdict := result.verdict(goal))]


# ---- text ----


def about_text(about: dict[str, str]) -> str:
    return "".join(f"{key + ':':9}{value}\n" for key, value in about.items()) + f"\n{LEGEND}\n"


def server_line(result: Result, server: str) -> str:
    cpu_us = statistics.median(run.cpu_us for run in result.runs_of(server))
    speed, cpu = str(result.ratio(server, "kafka") or ""), median_of(result.ratio(server, "kafka", cpu=True))
    costs = f"{cpu_us:9.3f} {cpu:>8} {result.memory_mb(server):6.0f}" if cpu_us else ""

    others = [f"  {spread} of {peer}" for peer in OTHER_PEERS.get(server, ()) if (spread := result.ratio(server, peer))]
    return f"  {result.best(server):18} {figure(result, server):>11}  {speed:20} {costs}{''.join(others)}".rstrip()


def traffic_line(result: Result, server: str) -> str:
    requests, mb, excess = (result.own(server, name) for name in ("iggy_requests", "iggy_mb", "iggy_excess"))
    parts = [f"requests/s {requests}" * bool(requests), f"MB/s {mb}" * bool(mb), f"bytes x {excess}" * bool(excess)]
    return f"  Iggy for {server}: {', '.join(filter(None, parts))}" if any(parts) else ""


def row_text(result: Result) -> str:
    head = f"  {'':18} {result.unit:>11}  {'speed to kafka':20} {'CPU us':>9} {'to kafka':>8} {'MB':>6}"
    lines = [result.title, head, *(server_line(result, server) for server in result.servers())]
    lines += filter(None, (traffic_line(result, server) for server in result.servers()))
    lines += [f"  {name} FAILED: {reason}" for name, reason in result.failures.items()]
    lines += [f"  goal of {server}, {verdict}" for server in result.servers() for verdict in verdicts(result, server)]
    return "\n".join(lines) + "\n"


def summary(results: Results) -> str:
    counts = Counter(row.verdict(goal) for row in results.rows for goal in row.goals)
    lines = ["Goals: " + "; ".join(f"{counts[verdict]} {verdict}" for verdict in reversed(VERDICTS)) + "."]

    servers = dict.fromkeys(server for row in results.rows for server in row.servers())
    peaks = {server: max(row.memory_mb(server) for row in results.rows) for server in servers}
    lines.append("Peak memory: " + ", ".join(f"{server} {mb:,.0f} MB" for server, mb in peaks.items() if mb) + ".")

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


def lines_of(results: Results, server: str) -> Iterator[list[str]]:
    for row in results.rows:
        if server in row.failures:
            yield [row.title, "failed", *[""] * 7]
        if server not in row.servers():
            continue

        speed = row.ratio(server, "kafka")
        to_kafka = f"**{speed}**" if speed and speed.median < 1 else str(speed or "")
        cpu = median_of(row.ratio(server, "kafka", cpu=True))

        others = []
        for peer in OTHER_PEERS[server]:
            spread = row.ratio(server, peer)
            others.append(f"{spread}{row.best(peer).removeprefix(peer)}" if spread else "")

        to_syncing = median_of(row.ratio(server, "kafka-sync")) if server == "log" else ""
        yield [row.title, f"{figure(row, server)} {row.unit}", to_kafka, cpu, f"{row.memory_mb(server):.0f}",
               to_syncing, *others, "; ".join(verdicts(row, server))]


def markdown(results: Results) -> str:
    about = results.about | {"command": f"`{results.about['command']}`"}
    parts = ["".join(f"- {key}: {value}\n" for key, value in about.items()), LEGEND + "\n"]

    for server, peers in OTHER_PEERS.items():
        head = ["row", server, "speed to kafka", "CPU to kafka", "MB", "speed to kafka-sync"]
        parts.append(table([*head, *(f"speed to {peer}" for peer in peers), "goal"], lines_of(results, server)))
    return "\n".join(filter(None, [*parts, summary(results)]))
