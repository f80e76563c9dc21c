// Line plots over time. Positions are percentages, so a plot fits any width without being measured.

import { el } from "./dom.js";
import { UNKNOWN, clock } from "./format.js";

/** @typedef {{name: string, values: (number | null)[]}} Series null is a step without a measurement */

const STEPS_MIN = 30;

/** The position that the user points at in all plots, from 0 (oldest) to 1. @type {number | null} */
let cursor = null;

/** @param {number} share */
function percent(share) {
    return `${(share * 100).toFixed(2)}%`;
}

/** At most five round values from 0 to at least greatest. @param {number} greatest */
function valueTicks(greatest) {
    const power = 10 ** Math.floor(Math.log10(greatest / 4));
    const step = power * ([1, 2, 2.5, 5].find((factor) => factor * power * 4 >= greatest) ?? 10);
    return Array.from({ length: Math.ceil(greatest / step) + 1 }, (_, index) => index * step);
}

/** Labels at round times. @param {number} end @param {number} spanMs */
function timeLabels(end, spanMs) {
    const step = [20_000, 30_000].find((ms) => spanMs <= ms * 4) ?? 60_000;
    const labels = [];
    for (let time = end - (end % step); time > end - spanMs; time -= step) {
        const x = 1 - (end - time) / spanMs;
        const text = clock(time).slice(0, step < 60_000 ? 8 : 5);
        if (x < 0.97) labels.push(el("text.time", { x: percent(x), y: "100%", dy: 20 }, text));
    }
    return labels;
}

/**
 * The line and the area of a series, with gaps where values are missing.
 * @param {Series["values"]} values @param {number} steps @param {number} top @param {number} colour
 */
function curve(values, steps, top, colour) {
    let line = "";
    let area = "";
    let lonePoints = "";
    values.forEach((value, index) => {
        if (value === null) return;

        const x = steps - (values.length - 1 - index);
        const y = (100 - (value / top) * 100).toFixed(2);
        const begins = values[index - 1] == null;
        const ends = values[index + 1] == null;
        if (begins && ends) lonePoints += `M${x} ${y}h0`;
        line += `${begins ? "M" : "L"}${x} ${y}`;
        area += `${begins ? `M${x} 100` : ""}L${x} ${y}${ends ? "V100Z" : ""}`;
    });

    return el(
        `svg.series-${colour}`,
        { viewBox: `0 0 ${steps} 100`, preserveAspectRatio: "none" },
        colour === 0 && el("path.area", { d: area }),
        el("path.line", { d: line }),
        el("path.line.points", { d: lonePoints }),
    );
}

/**
 * @param {string} title
 * @param {{end: number, step_ms: number}} time of the last values, and between two values
 * @param {(value: number) => string} format writes a value with its unit
 * @param {Series[]} series one or two, of equal length
 */
export function plot(title, { end, step_ms }, format, series) {
    const steps = Math.max(series[0].values.length - 1, STEPS_MIN);
    const greatest = Math.max(0, ...series.flatMap(({ values }) => values.map(Number)));
    const ticks = greatest ? valueTicks(greatest) : [0];
    const top = ticks.at(-1) || 1;
    const back = Math.round((1 - (cursor ?? 1)) * steps);
    const x = percent(1 - back / steps);
    const shown = series.map(({ values }) => values.at(-1 - back));

    const legend = shown.map((value, index) =>
        el(
            `div.series-${index}`,
            {},
            el("dt", {}, series[index].name),
            el("dd", {}, value == null ? UNKNOWN : format(value)),
        ),
    );
    const grid = ticks.map((tick) => {
        const y = percent(1 - tick / top);
        return [el("line", { x2: "100%", y1: y, y2: y }), el("text", { x: -8, y, dy: 4 }, format(tick))];
    });
    const dots = shown.map(
        (value, index) =>
            value != null && el(`circle.series-${index}`, { cx: x, cy: percent(1 - value / top), r: 4 }),
    );

    const label = `${title} over time. The arrow keys select a time.`;
    return el(
        "section.card",
        { "data-key": title },
        el("header", {}, el("h2", {}, title), cursor !== null && el("time", {}, clock(end - back * step_ms))),
        el("dl.legend", {}, legend),
        el(
            "div.plot",
            { tabindex: 0, role: "img", "aria-label": label, "data-steps": steps },
            el(
                "svg",
                {},
                grid,
                timeLabels(end, steps * step_ms),
                series.map(({ values }, index) => curve(values, steps, top, index)).reverse(),
                cursor !== null && el("line.cursor", { x1: x, x2: x, y2: "100%" }),
                dots,
                !greatest && el("text.idle", { x: "50%", y: "50%" }, "None by Kafka clients"),
            ),
        ),
    );
}

/** Lets the pointer and the arrow keys move the cursor. @param {() => void} redraw */
export function watchPlots(redraw) {
    /** @param {Event} event */
    const plotOf = ({ target }) => (target instanceof Element ? target.closest(".plot") : null);

    /** @param {number | null} position */
    function move(position) {
        if (position === cursor) return;
        cursor = position === null ? null : Math.min(Math.max(position, 0), 1);
        redraw();
    }

    addEventListener("pointermove", (event) => {
        const box = plotOf(event)?.getBoundingClientRect();
        move(box ? (event.clientX - box.left) / box.width : null);
    });
    addEventListener("keydown", (event) => {
        const steps = Number(plotOf(event)?.getAttribute("data-steps"));
        const direction = { ArrowLeft: -1, ArrowRight: 1 }[event.key];
        move(steps && direction ? (cursor ?? 1) + direction / steps : null);
    });
}
