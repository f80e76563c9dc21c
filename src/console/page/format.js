// Numbers, sizes and times as text. An unknown value becomes a dash.

export const UNKNOWN = "–";

const EXACT = new Intl.NumberFormat("en-US");
const ROUNDED = new Intl.NumberFormat("en-US", { maximumSignificantDigits: 3 });
const WHOLE = new Intl.NumberFormat("en-US", { maximumFractionDigits: 0 });
const COMPACT = new Intl.NumberFormat("en-US", { maximumSignificantDigits: 3, notation: "compact" });
const SIZE_UNITS = {
    1000: ["B", "kB", "MB", "GB", "TB", "PB"],
    1024: ["B", "KiB", "MiB", "GiB", "TiB", "PiB"],
};

/** @type {[string, number][]} */
const TIME_UNITS = [
    ["day", 86_400_000],
    ["h", 3_600_000],
    ["min", 60_000],
    ["s", 1000],
    ["ms", 1],
];

/** An integer with all its digits. @param {string | number | bigint | null | undefined} value */
export function count(value) {
    return value == null ? UNKNOWN : EXACT.format(BigInt(value));
}

/** @param {string | number | bigint} value @param {string} noun */
export function plural(value, noun) {
    return `${count(value)} ${noun}${Number(value) === 1 ? "" : "s"}`;
}

/** A measured value, to at least three digits. No digit becomes a zero that looks exact. @param {number} value */
export function rounded(value) {
    return (value < 1000 ? ROUNDED : value < 100_000 ? WHOLE : COMPACT).format(value);
}

/** @param {number | null | undefined} bytes @param {1000 | 1024} base */
export function size(bytes, base = 1024) {
    if (bytes == null) return UNKNOWN;

    let unit = 0;
    for (; bytes >= base - 0.5 && unit < SIZE_UNITS[base].length - 1; unit++) bytes /= base;
    return `${rounded(bytes)} ${SIZE_UNITS[base][unit]}`;
}

/** From a minute on in its two largest units, with "over" if more remains. @param {number} ms */
export function duration(ms) {
    if (ms > 0 && ms < 0.1) return `${ROUNDED.format(ms * 1000)} µs`;
    if (ms < 1000) return `${ROUNDED.format(Math.max(ms, 0))} ms`;
    if (ms < 60_000) return `${ROUNDED.format(ms / 1000)} s`;

    const parts = [];
    for (const [unit, unitMs] of TIME_UNITS) {
        const amount = Math.floor(ms / unitMs);
        if (amount) parts.push(unit === "day" ? plural(amount, unit) : `${amount} ${unit}`);
        ms %= unitMs;
    }
    return `${parts.length > 2 ? "over " : ""}${parts.slice(0, 2).join(" ")}`;
}

/**
 * "2026-01-31 14:05:09.250" in the browser's time zone. A timestamp beyond the calendar stays a number.
 * @param {string | number | null} timestamp in ms since 1970; negative if a record has none
 */
export function dateTime(timestamp) {
    if (timestamp === null || Number(timestamp) < 0) return UNKNOWN;

    const date = new Date(Number(timestamp));
    if (!(date.getFullYear() <= 9999)) return String(timestamp);

    const shifted = new Date(date.getTime() - date.getTimezoneOffset() * 60_000);
    return shifted.toISOString().slice(0, -1).replace("T", " ");
}

/** "14:05:09" @param {number} timestamp */
export function clock(timestamp) {
    return dateTime(timestamp).slice(11, 19);
}
