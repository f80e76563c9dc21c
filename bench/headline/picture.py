"""Draws a chart as SVG: for each figure, one bar for Kafka and one for each backend."""

from collections.abc import Iterator
from dataclasses import dataclass
from html import escape

TITLE = "Apache Kafka 4.4 and both backends"
SERIES = {"kafka": "Apache Kafka", "log": "embedded log", "bridge": "Iggy backend"}  # by their class in STYLE
MARGIN, TOP, COLUMN_WIDTH, PANEL_HEIGHT, LINE_HEIGHT = 16, 44, 420, 92, 18
NAMES_WIDTH, BAR_WIDTH, BAR_HEIGHT = 90, 230, 13

# The background belongs to the picture, because the theme of a page can differ from that of the browser.
STYLE = """\
text { font: 12px -apple-system, "Segoe UI", Helvetica, Arial, sans-serif; fill: #1f2328 }
.title { font-size: 15px } .title, .label { font-weight: 600 } .name, .note { fill: #59636e; font-size: 11px }
.page { fill: #ffffff } .kafka { fill: #8c959f } .log { fill: #2f76d2 } .bridge { fill: #f0883e }
@media (prefers-color-scheme: dark) {
  text { fill: #e6edf3 } .name, .note { fill: #9198a1 } .page { fill: #0d1117 } .log { fill: #4c9aef }
}"""


@dataclass(frozen=True)
class Bar:
    value: float  # 0: there is only the text
    text: str


@dataclass(frozen=True)
class Panel:
    label: str
    lower_is_better: bool
    bars: list[Bar]  # in the order of SERIES


def text(x: float, y: float, words: str, kind: str) -> str:
    return f'<text class="{kind}" x="{x:.0f}" y="{y:.0f}">{escape(words)}</text>'


def box(x: float, y: float, width: float, height: float, kind: str) -> str:
    return f'<rect class="{kind}" x="{x:.0f}" y="{y:.0f}" width="{width:.1f}" height="{height:.0f}" rx="2"/>'


def drawn(panel: Panel, left: int, top: int) -> Iterator[str]:
    """The scale is linear, and the panel's longest bar has the whole width."""
    most = max(bar.value for bar in panel.bars) or 1
    yield text(left, top + 12, panel.label, "label")

    for number, (bar, (kind, name)) in enumerate(zip(panel.bars, SERIES.items(), strict=True), 1):
        y, width = top + 2 + number * LINE_HEIGHT, BAR_WIDTH * bar.value / most
        yield text(left, y + 11, name, "name")
        yield box(left + NAMES_WIDTH, y, width, BAR_HEIGHT, kind)
        yield text(left + NAMES_WIDTH + width + 6, y + 11, bar.text, "figure")


def picture(panels: list[Panel], notes: list[str]) -> str:
    """One column has the panels in which less is better, and one the others."""
    assert panels
    columns = {"Less is better": [panel for panel in panels if panel.lower_is_better],
               "More is better": [panel for panel in panels if not panel.lower_is_better]}

    bottom = TOP + PANEL_HEIGHT * max(map(len, columns.values()))
    width, height = MARGIN + len(columns) * COLUMN_WIDTH, bottom + len(notes) * LINE_HEIGHT + MARGIN
    parts = [box(0, 0, width, height, "page")]

    for place, (heading, column) in enumerate(item for item in columns.items() if item[1]):
        left = MARGIN + place * COLUMN_WIDTH
        parts.append(text(left, 28, heading, "title"))
        for number, panel in enumerate(column):
            parts += drawn(panel, left, TOP + number * PANEL_HEIGHT)

    parts += [text(MARGIN, bottom + 12 + number * LINE_HEIGHT, note, "note") for number, note in enumerate(notes)]

    size = f'width="{width}" height="{height}" viewBox="0 0 {width} {height}"'
    head = [f'<svg xmlns="http://www.w3.org/2000/svg" role="img" {size}>', f"<title>{TITLE}</title>"]
    return "\n".join([*head, f"<style>\n{STYLE}\n</style>", *parts, "</svg>"]) + "\n"
