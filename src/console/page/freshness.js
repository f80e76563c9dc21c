// How old the data on the screen are. Nothing counts as current unless the server has just confirmed it.

import { el } from "./dom.js";
import { clock, duration } from "./format.js";

const CURRENT_MS = 10_000;

/**
 * By the browser's clock. askedAt: when the view's requests began. measuredAt: the same, or earlier if an
 * answer has come from a measurement that the server shares between requests.
 * @typedef {{askedAt: number, measuredAt: number}} Times
 */

/** Of the data on the screen; null: there are none. @type {Times | null} */
let shown = null;
let failure = "";

/** @param {Times | null} times of the data that are drawn from now on */
export function noteData(times) {
    [shown, failure] = [times, ""];
}

/** @param {string} reason why the last refresh has failed */
export function noteFailure(reason) {
    failure = reason;
}

/** @param {keyof Times} time the one that applies to the value in question */
export function isCurrent(time) {
    return !shown || (!failure && Date.now() - shown[time] <= CURRENT_MS);
}

/** Says why the data are not current, and how old they are. @param {boolean} isPaused */
export function ageNotice(isPaused) {
    if (!shown || isCurrent("measuredAt")) return null;

    const delay = isCurrent("askedAt") ? "The server's last measurement is old" : "No newer answer has arrived";
    const reason = failure || (isPaused ? "The page is paused" : delay);
    const age = duration(Math.max(Math.round((Date.now() - shown.measuredAt) / 1000), 1) * 1000);
    return el(
        failure ? "p.notice.bad" : "p.notice",
        {},
        el(
            "span",
            {},
            `${reason}. The present state is unknown. These data are from ${clock(shown.measuredAt)}, `,
            el("span", { "aria-live": "off" }, `${age} ago.`),
        ),
    );
}
