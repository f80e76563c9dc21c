"""Results as text for a terminal, and as Markdown for bench/README.md."""

import statistics
from dataclasses import replace

from compare.method import Limit, Spread, ratios
from compare.results import Result, Results

from .clients import OPERATIONS
from .controls import CONTROLS
from .goal import LONGEST_MS_MAX, P99_MS_MAX, failed_count, figures_of, verdict, worst_of
from .machine import DISK_READ, DISK_WRITTEN, PRESSURES, SHARES
from .rows import ROWS

LEGEND = f"""\
Delays are in ms, as p99/longest of all rounds together. The first pair is that of the worst operation.
The goal is {P99_MS_MAX}/{LONGEST_MS_MAX}, or no more than on Kafka. CPU is in percent of all cores. Pressure is the
percentage of the time in which some task waited. The neighbour's rate and these shares are means of the rounds.
A ratio to an old program compares runs of the same round: below 1 is better, except for the rate."""

COLUMNS = ("neighbour", "server", "p99 ms", "longest ms", "worst", "controls' p99 ms", "neighbour's rate")
ABSENT = "has no such neighbour"


def mean(result: Result, server: str, label: str) -> str:
    values = [run.more[label] for run in result.runs[server] if label in run.more]
    return f"{statistics.mean(values):.0f}" if values else "-"


def rate(result: Result, server: str) -> str:
    value = statistics.mean(run.value for run in result.runs[server])
    return f"{value:,.{0 if value >= 100 else 1}f} {result.unit}" if result.unit else ""


def failed_remark(result: Result, server: str) -> str:
    count = failed_count(result, server)
    return f"{count:,} failed" if count else ""


def controls_text(result: Result, server: str) -> str:
    return joined(*(f"{name} {found.p99_ms:,.0f}" for name, found in figures_of(result, server, CONTROLS).items()))


def lacking(result: Result) -> list[str]:
    """The servers that cannot have this row."""
    rows = [row for row in ROWS if row.title == result.title]
    return [server for server in ("kafka", "log", "bridge") for row in rows if server not in row.servers]


def joined(*parts: str) -> str:
    return ", ".join(filter(None, parts))


# ---- text ----


def server_lines(result: Result, server: str) -> list[str]:
    worst = worst_of(result, server)
    head = joined(verdict(result, server), failed_remark(result, server), rate(result, server),
                  f"peak {result.memory_mb(server):,.0f} MB")

    operations = [f"{name} {p99:.0f}/{longest:.0f}" for name, (p99, longest) in figures_of(result, server).items()]
    rounds = " ".join(f"{max(max(run.delays_ms[one]) for one in OPERATIONS):.0f}" for run in result.runs[server])
    shares, others = ([f"{label} {mean(result, server, label)}" for label in labels]
                      for labels in (SHARES, (*PRESSURES, DISK_READ, DISK_WRITTEN)))

    return [f"  {server:11}{f'{worst.p99_ms:.0f}/{worst.longest_ms:.0f}':12} {head}",
            f"{'':26}{joined(*operations)}; longest of each round {rounds}",
            f"{'':26}p99 of the controls: {controls_text(result, server)}",
            f"{'':26}CPU: {joined(*shares)}; {joined(*others)}"]


def pair_line(result: Result, server: str, old: str) -> str:
    def rounds(name: str) -> dict[str, list[float]]:
        runs = result.runs[name]
        worst = [worst_of(replace(result, runs={name: [run]}), name) for run in runs]
        return {"p99": [one.p99_ms for one in worst], "longest": [one.longest_ms for one in worst],
                "neighbour's rate": [run.value for run in runs], "peak memory": [run.memory_mb for run in runs]}

    ours, theirs = rounds(server), rounds(old)
    parts = (f"{label} {Spread.of(ratios(ours[label], theirs[label]))}" for label in ours if all(theirs[label]))
    return f"  {server} to {old}: {joined(*parts)}"


def time_goals(result: Result) -> dict[str, tuple[str, Spread, float]]:
    """By server: the verdict on the neighbour's own time, its ratio to that on Kafka, and the limit."""
    limit = next((row.time_max for row in ROWS if row.title == result.title), 0)
    if not limit or "kafka" not in result.runs:
        return {}

    rates = {server: [run.value for run in runs] for server, runs in result.runs.items()}
    times = {server: ratios(rates["kafka"], rates[server]) for server in rates if server != "kafka"}
    return {server: (Limit(limit).verdict(found), Spread.of(found), limit) for server, found in times.items()}


def row_text(result: Result) -> str:
    lines = [line for server in result.runs for line in server_lines(result, server)]
    lines += [pair_line(result, server, f"old-{server}") for server in result.runs if f"old-{server}" in result.runs]
    lines += [f"  {server} to kafka: the neighbour's time {spread}, at most {limit:g}: {outcome}"
              for server, (outcome, spread, limit) in time_goals(result).items()]
    lines += [f"  {server:11}FAILED: {error}" for server, error in result.failures.items()]
    lines += [f"  {server:11}{ABSENT}" for server in lacking(result)]
    return "\n".join([result.title, *lines, ""])


def summary(results: Results) -> str:
    judged = [(row, server) for row in results.rows for server in row.runs if verdict(row, server)]
    missed = [f"MISSED: {row.title}, {server}\n" for row, server in judged if verdict(row, server) == "MISSED"]
    slow = [f"MISSED: the time of {row.title}, {server}\n"
            for row in results.rows for server, (outcome, *_) in time_goals(row).items() if outcome == "MISSED"]
    failed = [f"FAILED: {row.title}, {server}\n" for row in results.rows for server in row.failures]
    return "".join([f"The goal is met in {len(judged) - len(missed)} of {len(judged)} cases.\n", *missed, *slow, *failed])


# ---- Markdown ----


def server_cells(result: Result, server: str) -> list[str]:
    worst, figures = worst_of(result, server), figures_of(result, server)
    slowest = max(figures, key=lambda operation: figures[operation].p99_ms)

    return [server, f"{worst.p99_ms:,.0f}", f"{worst.longest_ms:,.0f}", joined(slowest, failed_remark(result, server)),
            controls_text(result, server), rate(result, server)]


def markdown(results: Results) -> str:
    table = [list(COLUMNS), ["---"] * len(COLUMNS)]
    for result in results.rows:
        lines = [server_cells(result, server) for server in result.runs]
        lines += [[server, "", "", "**the run has failed**", "", ""] for server in result.failures]
        table += [["" if number else result.title, *cells] for number, cells in enumerate(lines)]

    assert all(len(cells) == len(COLUMNS) for cells in table)
    about = [f"- {key}: `{value}`" if key == "command" else f"- {key}: {value}" for key, value in results.about.items()]
    return "\n".join([*about, "", *(f"| {' | '.join(cells)} |" for cells in table), ""])
