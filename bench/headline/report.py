"""The headline rows and the short ones, as text for a terminal."""

from collections import Counter
from collections.abc import Callable

from compare.method import VERDICTS, Spread
from compare.results import Result, Results
from compare.rows import MEMORY_MB_MAX

from .guarantees import WITH_ACKS_ALL, equal_peer, waits_for_disk
from .rows import ROWS

LEGEND = """\
A ratio above 1 is better, also for times and bytes. At equal guarantees, a synced server is compared with
kafka-sync, and any other with kafka. Between two of our programs, a ratio of CPU or memory below 1 is better.
CPU is in microseconds for each record. CPU efficiency is Kafka's CPU time as a ratio to that of the server and
Iggy together. Disk bytes are a ratio to the bytes of the values. Figures are medians if there are several rounds."""

HEAD = ["server", "result", "to Kafka, equal guarantees", "synced, to unsynced Kafka", "CPU", "Iggy's CPU",
        "clients' CPU", "peak MB", "also"]
WITH_EFFICIENCY = [row.title for row in ROWS if row.load == "services"]

# Fields of Run, about the traffic between a gateway and Iggy.
TRAFFIC = {"iggy_requests": "requests to Iggy/s", "iggy_mb": "MB/s from Iggy", "iggy_excess": "bytes to base"}


# ---- cells ----


def number(value: float) -> str:
    digits = 0 if value >= 100 else 1 if value >= 10 else 3 if 0.001 <= value < 0.1 else 2
    return f"{value:,.{digits}f}"


def amount(result: Result, server: str) -> str:
    """Without the kind of a time, such as p99."""
    return f"{number(result.median(server))} {result.unit.split()[-1]}"


def figure_text(result: Result, server: str) -> str:
    return " ".join([*result.unit.split()[:-1], amount(result, server)])


def lag_text(result: Result, server: str, peer: str) -> str:
    """Stands in place of the ratio if one of the two servers did not keep up. Otherwise it is empty."""
    if behind := result.rounds_behind(server):
        rounds = len(result.runs_of(server))
        return "did not keep up" + f" in {behind} of {rounds} rounds" * (behind < rounds)
    name = "Kafka" if peer == "kafka" else peer
    return f"{name} did not keep up" if server in result.runs and result.rounds_behind(peer) else ""


def spread_text(spread: Spread) -> str:
    """Bold is worse than the peer."""
    median = f"**{spread.median:.2f}**" if round(spread.median, 2) < 1 else f"{spread.median:.2f}"
    return median + (f" ({spread.low:.2f}-{spread.high:.2f})" if spread.low < spread.high else "")


def ratio_text(result: Result, server: str, peer: str, ratio: Callable[[str, str], Spread | None]) -> str:
    """ratio: of a server to a peer."""
    spread = ratio(server, peer)
    return spread_text(spread) if spread else lag_text(result, server, peer)


def further_figures(result: Result, server: str) -> dict[str, str]:
    labels = dict.fromkeys(label for run in result.runs_of(server) for label in run.more)
    more = {label: number(spread.median) if (spread := result.own(server, label)) else "0" for label in labels}
    more |= {label: number(spread.median) for field, label in TRAFFIC.items() if (spread := result.own(server, field))}

    efficiency = result.efficiency(server, equal_peer(result.title, server))
    return {"CPU efficiency": spread_text(efficiency)} | more if efficiency and result.title in WITH_EFFICIENCY else more


def cells(result: Result, server: str) -> list[str]:
    """In the order of HEAD."""
    is_synced = waits_for_disk(result.title, server)
    name = server + (", synced" if is_synced else ", unsynced") * (result.title in WITH_ACKS_ALL)
    if server in result.failures:
        return [name, "failed", *[""] * (len(HEAD) - 2)]

    equal = ratio_text(result, server, equal_peer(result.title, server), result.ratio)
    unequal = ratio_text(result, server, "kafka", result.ratio) if is_synced and "kafka" in result.runs else ""

    more = further_figures(result, server)
    cpu = [number(spread.median) if (spread := result.own(server, field)) else "" for field in ("cpu_us", "iggy_cpu_us")]
    cpu.append(more.pop("clients CPU", ""))

    also = ", ".join(f"{label} {value}" for label, value in more.items())
    return [name, figure_text(result, server), equal, unequal, *cpu, f"{result.memory_mb(server):,.0f}", also]


def filled_columns(head: list[str], lines: list[list[str]]) -> list[list[str]]:
    """The head and the lines, without the columns that have no figure."""
    used = [column for column in range(len(head)) if any(line[column] for line in lines)]
    return [[line[column] for column in used] for line in (head, *lines)]


def peaks_mb(results: Results) -> dict[str, float]:
    servers = dict.fromkeys(server for row in results.rows for server in row.servers())
    return {server: max(row.memory_mb(server) for row in results.rows) for server in servers}


# ---- text ----


def pair_line(result: Result, server: str, peer: str) -> str:
    """Compares two of our programs. Empty unless both have run."""
    spreads = {"result": result.ratio(server, peer), "CPU": result.ratio(server, peer, cpu=True),
               "peak memory": result.memory_ratio(server, peer)}
    parts = ", ".join(f"{label} {spread}" for label, spread in spreads.items() if spread)
    return parts and f"  {server} to {peer}: {parts}"


def row_text(result: Result) -> str:
    lines = filled_columns(HEAD, [[cell.replace("**", "") for cell in cells(result, server)] for server in result.servers()])
    widths = [max(map(len, column)) for column in zip(*lines, strict=True)]
    aligned = ["  " + "  ".join(map(str.ljust, line, widths, strict=True)).rstrip() for line in lines]

    pairs = [pair_line(result, name, f"{kind}-{name}") for name in ("log", "bridge") for kind in ("control", "old")]
    failures = [f"  {name} FAILED: {reason}" for name, reason in result.failures.items()]
    goals = [f"  goal of {goal.server}, {goal.bound}: {verdict}" for goal in result.goals if (verdict := result.verdict(goal))]
    return "\n".join([result.title, *aligned, *filter(None, pairs), *failures, *goals]) + "\n"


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
