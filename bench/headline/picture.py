"""Draws a chart as SVG: the speed of the embedded log and of the bridge, as ratios to Kafka."""

import math
from collections.abc import Iterator
from dataclasses import dataclass, field
from html import escape

from compare.method import Spread

SERIES = {"log": "embedded log", "bridge": "Iggy backend"}
LABELS_WIDTH, PANEL_WIDTH, PANEL_GAP, MARGIN = 372, 232, 28, 16
TOP, ROW_HEIGHT, NOTE_HEIGHT, BAR_HEIGHT = 104, 22, 16, 13
LOWEST, HIGHEST = 0.125, 8.0  # the ends of the logarithmic axis; a bar beyond them is cut off

# The background belongs to the picture, because the theme of a page can differ from that of the browser.
STYLE = """\
text { font: 12px -apple-system, "Segoe UI", Helvetica, Arial, sans-serif; fill: #1f2328 }
.title { font-size: 16px } .title, .head { font-weight: 600 } .note { fill: #59636e; font-size: 11px }
.page { fill: #ffffff } .stripe { fill: #f6f8fa } .grid { stroke: #d1d9e0 } .one, .range { stroke: #1f2328 }
.range { opacity: 0.6 } .faster { fill: #4c9aef } .slower { fill: #f0883e }
@media (prefers-color-scheme: dark) {
  text { fill: #e6edf3 } .note { fill: #9198a1 } .page { fill: #0d1117 } .stripe { fill: #151b23 }
  .grid { stroke: #3d444d } .one, .range { stroke: #e6edf3 } .faster { fill: #2f76d2 } .slower { fill: #c9641c }
}"""


@dataclass(frozen=True)
class Bars:
    """One row of the chart. Without ratios it is the heading of the next rows."""

    label: str
    ratios: dict[str, Spread | None] = field(default_factory=dict)  # for each of SERIES
    note: str = ""  # below the label
    remarks: dict[str, str] = field(default_factory=dict)  # in place of the bars that are missing

    def shows(self, server: str) -> bool:
        return bool(self.ratios.get(server) or self.remarks.get(server))


def text(x: float, y: float, words: str, anchor: str = "start", kind: str = "label") -> str:
    return f'<text class="{kind}" x="{x:.1f}" y="{y:.1f}" text-anchor="{anchor}">{escape(words)}</text>'


def line(x1: float, y1: float, x2: float, y2: float, kind: str) -> str:
    return f'<line class="{kind}" x1="{x1:.1f}" y1="{y1:.1f}" x2="{x2:.1f}" y2="{y2:.1f}"/>'


def box(x: float, y: float, width: float, height: float, kind: str) -> str:
    return f'<rect class="{kind}" x="{x:.1f}" y="{y:.1f}" width="{width:.1f}" height="{height:.1f}" rx="2"/>'


def place(left: float, ratio: float) -> float:
    shown = min(max(ratio, LOWEST), HIGHEST)
    return left + PANEL_WIDTH * math.log(shown / LOWEST) / math.log(HIGHEST / LOWEST)


def bar(left: float, y: float, spread: Spread) -> Iterator[str]:
    """From 1.0 to the median. The figure stands on the other side of 1.0, beyond the range."""
    one, end, low, high = (place(left, ratio) for ratio in (1, spread.median, spread.low, spread.high))
    faster = spread.median >= 1

    yield box(min(one, end), y - BAR_HEIGHT / 2, abs(end - one), BAR_HEIGHT, "faster" if faster else "slower")
    yield line(low, y, high, y, "range")
    if faster:
        yield text(min(one, low) - 5, y + 4, f"{spread.median:.2f}", "end")
    else:
        yield text(max(one, high) + 5, y + 4, f"{spread.median:.2f}")


def panel(left: float, server: str, rows: list[Bars], row_height: int) -> Iterator[str]:
    bottom = TOP + len(rows) * row_height
    yield text(place(left, 1), TOP - 26, SERIES[server], "middle", "head")

    for ratio in (0.25, 0.5, 1, 2, 4):
        x = place(left, ratio)
        yield line(x, TOP, x, bottom, "one" if ratio == 1 else "grid")
        yield text(x, TOP - 6, f"{ratio:g}×", "middle", "note")

    for number, row in enumerate(rows):
        y = TOP + (number + 0.5) * row_height
        if spread := row.ratios.get(server):
            yield from bar(left, y, spread)
        elif remark := row.remarks.get(server):
            yield text(place(left, 1) - 5, y + 4, remark, "end", "note")


def picture(sections: dict[str, list[Bars]], about: dict[str, str], note: str) -> str:
    """sections: by their heading. Leaves out the rows without a ratio or a remark. Raises ValueError if none is left."""
    rows: list[Bars] = []
    for heading, section in sections.items():
        if shown := [row for row in section if any(map(row.shows, SERIES))]:
            rows += [Bars(heading), *shown]

    servers = [server for server in SERIES if any(row.shows(server) for row in rows)]
    if not rows:
        raise ValueError("a chart needs runs of kafka, and of log or bridge")

    row_height = ROW_HEIGHT + NOTE_HEIGHT * any(row.note for row in rows)
    width = LABELS_WIDTH + len(SERIES) * (PANEL_WIDTH + PANEL_GAP)
    bottom = TOP + len(rows) * row_height
    height = bottom + 48

    title = "Speed as a ratio to Apache Kafka 4.4"
    has_ranges = any(spread and spread.low < spread.high for row in rows for spread in row.ratios.values())
    ranges = "Bars are medians, thin lines the range of the rounds. " * has_ranges
    parts = [
        box(0, 0, width, height, "page"),
        text(MARGIN, 28, title, kind="title"),
        text(MARGIN, 47, f"Right of 1× is faster. {ranges}{note}", kind="note"),
    ]

    for number, row in enumerate(rows):
        y = TOP + number * row_height
        if number % 2 == 0:
            parts.append(box(MARGIN / 2, y, width - MARGIN, row_height, "stripe"))
        if row.ratios:
            parts.append(text(MARGIN, y + 15, row.label))
        else:
            parts.append(text(MARGIN, y + row_height - 8, row.label, kind="head"))
        if row.note:
            parts.append(text(MARGIN, y + 15 + NOTE_HEIGHT, row.note, kind="note"))

    for number, server in enumerate(servers):
        parts += panel(LABELS_WIDTH + PANEL_GAP / 2 + number * (PANEL_WIDTH + PANEL_GAP), server, rows, row_height)

    parts.append(text(MARGIN, bottom + 20, f"{about['machine']}.", kind="note"))
    if "bridge" in servers:
        parts.append(text(MARGIN, bottom + 35, f"The gateway runs {about['bridge']}.", kind="note"))

    size = f'width="{width}" height="{height}" viewBox="0 0 {width} {height}"'
    head = [f'<svg xmlns="http://www.w3.org/2000/svg" role="img" {size}>', f"<title>{title}</title>"]
    return "\n".join([*head, f"<style>\n{STYLE}\n</style>", *parts, "</svg>"]) + "\n"
