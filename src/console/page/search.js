// Searches the chosen partitions in rounds, one request at a time. The server keeps no state of a search,
// so it ends when the page stops asking. Afterwards each refresh of the page searches the new records.

import { addressWith, currentAddress } from "./address.js";
import { ApiError, get } from "./api.js";
import { el } from "./dom.js";
import { count, dateTime, plural, size } from "./format.js";
import { PREVIEW_BYTES, compareTimes, placeAfter, placeOf, rowsOf } from "./listing.js";
import { bar, muted } from "./parts.js";

/** @typedef {import("./address.js").Query} Query */

/**
 * left, searched: numbers of offsets. pause: why the search waits for the user; "" while it runs.
 * @typedef {{partition: number, place: import("./listing.js").Place, end?: string, left: bigint}} Cursor
 * @typedef {{query: Query, cursors: Cursor[], rows: import("./listing.js").Row[], searched: bigint,
 *     readBytes: number, stepBytes: number, pause: string, isAsking: boolean, topicId: string,
 *     tail: Tail}} Search
 *
 * The records that have arrived since the search began. offsets: the next one of each partition.
 * rows: the last matches. found: the number of all matches. left: offsets that are not searched yet.
 * @typedef {{offsets: Map<number, string>, rows: import("./listing.js").Row[], found: number, left: bigint,
 *     isAsking: boolean}} Tail
 */

// A search pauses after so many matches or bytes.
const MATCHES_MAX = 100;
const READ_BYTES_MAX = 4 * 2 ** 30;

// The page keeps so many matches among new records. A refresh starts requests for so long.
const TAIL_ROWS_MAX = 200;
const TAIL_MS = 500;

const STOPPED = "Stopped";

// The first round looks at the ends of all partitions. Later ones read more with each request.
const STEP_BYTES_MIN = 2 ** 18;
const STEP_BYTES_MAX = 2 ** 25;
const SLOW_STEP_MS = 1000;
const REDRAW_MS = 250;
const TRIES_MAX = 3;
const RETRY_MS = 500;
const LAST_OFFSET = String(2n ** 63n - 1n);

/** @type {Search | undefined} */
let current;
let redraw = () => {};

/** @param {() => void} onProgress */
export function watchSearch(onProgress) {
    redraw = onProgress;
}

/** @param {Query} query */
function keyOf({ topic, partition, search, in: part, offset, time, before }) {
    return JSON.stringify([topic, partition, search, part, offset, time, before]);
}

/** Ends the search unless the address still shows it. @param {boolean} [isForced] */
export function dropSearch(isForced) {
    const { view, query } = currentAddress();
    if (isForced || view !== "records" || (current && keyOf(query) !== keyOf(current.query)))
        current = undefined;
}

/**
 * Asks again if the server is busy, or still looks for the time.
 * @param {Search} search @param {import("./address.js").Values} values
 */
async function getRecords(search, values) {
    for (let tries = 1; ; tries++) {
        try {
            return await get("records", values);
        } catch (error) {
            if (!(error instanceof ApiError) || error.status !== 503) throw error;
            if (error.isPending ? search !== current || search.pause : tries >= TRIES_MAX) throw error;
            await new Promise((resume) => setTimeout(resume, RETRY_MS));
        }
    }
}

/**
 * One request, which counts in the progress.
 * @param {Search} search @param {number} partition @param {import("./listing.js").Place} place
 * @param {number} limit
 */
async function readMatches(search, partition, place, limit) {
    const { topic, search: text, in: part } = search.query;
    const beganMs = performance.now();
    const answer = await getRecords(search, {
        ...{ topic, partition, search: text, in: part || null, limit },
        ...{ ...place, bytes: PREVIEW_BYTES, read_bytes: search.stepBytes },
    });
    if (performance.now() - beganMs > SLOW_STEP_MS) {
        search.stepBytes = Math.max(search.stepBytes / 8, STEP_BYTES_MIN);
    }

    search.readBytes += answer.read_bytes;
    search.searched += BigInt(answer.next) - BigInt(answer.first);
    return answer;
}

/** One request for the first partition in the queue. @param {Search} search @param {number} limit */
async function step(search, limit) {
    const [cursor] = search.cursors;
    const { partition, place } = cursor;
    const answer = await readMatches(search, partition, place, limit);
    search.rows.push(...rowsOf(answer));
    if (!place.before || !cursor.end) search.tail.offsets.set(partition, answer.next);

    // Records that arrive during the search do not keep it running.
    const after = placeAfter(place, answer);
    const end = cursor.end ?? answer.end;
    const left = place.before
        ? BigInt(answer.first) - BigInt(answer.start)
        : BigInt(end) - BigInt(answer.next);
    search.cursors.shift();
    if (after && left > 0n) search.cursors.push({ partition, place: after, end, left });
}

/** @param {Search} search */
async function run(search) {
    const [matchesUntil, bytesUntil] = [search.rows.length + MATCHES_MAX, search.readBytes + READ_BYTES_MAX];
    const goesOn = () => search === current && !search.pause && search.cursors.length > 0;
    let drawnMs = performance.now();

    while (goesOn()) {
        const partitions = search.cursors.length;
        for (let turn = 0; turn < partitions && goesOn(); turn++) {
            await step(search, Math.ceil(MATCHES_MAX / partitions));
            if (search.readBytes >= bytesUntil) search.pause = `Paused after ${size(READ_BYTES_MAX)}`;
            if (performance.now() - drawnMs < REDRAW_MS) continue;

            redraw();
            drawnMs = performance.now();
        }

        if (search.rows.length >= matchesUntil) search.pause ||= "Paused after many matches";
        search.stepBytes = Math.min(search.stepBytes * 4, STEP_BYTES_MAX);
    }
}

export async function resumeSearch() {
    const search = current;
    if (!search) return;

    search.pause = "";
    if (!search.isAsking) {
        search.isAsking = true;
        await run(search).catch((error) => {
            if (!(error instanceof ApiError)) throw error;

            // The other partitions come first when the search goes on.
            const [failed] = search.cursors.splice(0, 1);
            search.cursors.push(failed);
            search.pause ||= `Failed in partition ${failed.partition}: ${error.message}`;
        });
        search.isAsking = false;
    }
    redraw();
}

export function stopSearch() {
    if (current) current.pause = STOPPED;
    redraw();
}

/** Whether the search has reached the end of each partition, and may go on there. @param {Search} search */
function canFollow({ query, cursors, pause, isAsking }) {
    if (query.before || isAsking) return false;
    return cursors.every((cursor) => pause !== STOPPED && cursor.place.before && cursor.end);
}

/** Searches the partitions that have grown, in turns. @param {Search} search */
export async function followSearch(search, /** @type {import("./listing.js").Ends} */ { chosen }) {
    const { tail } = search;
    if (tail.isAsking || !canFollow(search)) return;

    // A topic can get more partitions.
    const ends = new Map(chosen.map(({ partition, end }) => [partition, BigInt(end)]));
    for (const partition of ends.keys()) if (!tail.offsets.has(partition)) tail.offsets.set(partition, "0");
    const leftIn = (/** @type {[number, string]} */ [partition, offset]) =>
        (ends.get(partition) ?? 0n) - BigInt(offset);
    const grown = () => [...tail.offsets].filter((place) => leftIn(place) > 0n);

    const [queue, untilMs] = [grown(), performance.now() + TAIL_MS];
    if (tail.left > 0n) search.stepBytes = Math.min(search.stepBytes * 4, STEP_BYTES_MAX);
    for (const [partition, offset] of queue) {
        if (search !== current || performance.now() > untilMs) break;

        // The other partitions come first in the next refresh, even after a failure.
        tail.offsets.delete(partition);
        tail.offsets.set(partition, offset);
        tail.isAsking = true;
        const answer = await readMatches(search, partition, { offset }, TAIL_ROWS_MAX).finally(() => {
            tail.isAsking = false;
        });

        const { first, next, records } = answer;
        tail.offsets.set(partition, next);
        tail.rows = [...tail.rows, ...rowsOf(answer)].slice(-TAIL_ROWS_MAX);
        tail.found += records.length;
        if (first !== next && leftIn([partition, next]) > 0n) queue.push([partition, next]);
    }
    tail.left = grown().reduce((sum, place) => sum + leftIn(place), 0n);
}

/** The search of the address, which begins with the first call. @param {Query} query */
export function searchOf(query, /** @type {import("./listing.js").Ends} */ { id, chosen }) {
    if (current?.topicId === id && keyOf(current.query) === keyOf(query)) return current;

    // The ends can be late, so they only estimate the progress.
    const cursors = chosen.map((ends) => ({
        partition: ends.partition,
        place: placeOf(query, { ...ends, end: LAST_OFFSET }),
        left: BigInt(ends.count),
    }));
    /** @type {Search} */
    const search = {
        ...{ query, cursors, rows: [], searched: 0n, readBytes: 0 },
        ...{ stepBytes: STEP_BYTES_MIN, pause: "", isAsking: false, topicId: id },
        tail: { offsets: new Map(), rows: [], found: 0, left: 0n, isAsking: false },
    };

    // The user may have gone on while the ends were read.
    if (keyOf(currentAddress().query) === keyOf(query)) {
        current = search;
        resumeSearch();
    }
    return search;
}

/** Oldest first. @param {Search} search */
export function matchesOf({ rows, tail }) {
    const all = [...rows, ...tail.rows];
    return all.sort((a, b) => compareTimes(a, b) || Number(BigInt(a.offset) - BigInt(b.offset)));
}

/** Says whether new records are searched. @param {Search} search @param {boolean} isHeld */
function tailState(search, isHeld) {
    const { rows, found, left } = search.tail;
    const following = isHeld
        ? "New records wait while a record is open or selected."
        : "New records are searched while the page is Live.";

    return el(
        "div.muted",
        { id: "following" },
        canFollow(search) ? following : "New records are not being searched.",
        left > 0n && ` The search is behind by ${count(left)}.`,
        found > rows.length && ` The list has the last ${rows.length} of ${count(found)} new results.`,
    );
}

/** @param {Query} query @param {import("./listing.js").Ends} ends @returns {string} "" for the whole topic */
function limitsOf({ partition, offset, time, before }, { all }) {
    const position = (/** @type {string} */ text) => (/^\d+$/.test(text) ? `offset ${count(text)}` : "this page's offsets");
    const range = time ? `from ${dateTime(time)}` : offset ? `from ${position(offset)}` : before && `before ${position(before)}`;
    const isOne = partition && all.length > 1;
    return isOne || range ? [isOne ? `partition ${partition}` : "the topic", range].filter(Boolean).join(" ") : "";
}

/** The searched records, in words. @param {Query} query @param {import("./listing.js").Ends} ends */
export function scopeOf(query, ends) {
    const part = { key: "keys", whole_key: "whole keys", value: "values", header: "headers" }[query.in ?? ""];
    return `${part ? `the ${part} of ` : ""}${limitsOf(query, ends) || "the whole topic"}`;
}

/** @param {Query} query @param {import("./listing.js").Ends} ends */
function scopeLine(query, ends) {
    const href = addressWith({ partition: null, offset: null, time: null, before: null, order: null, record: null });
    return el(
        "div.muted",
        { id: "scope" },
        `The search covers ${scopeOf(query, ends)}. `,
        limitsOf(query, ends) && el("a", { href }, "Search the whole topic"),
    );
}

/** @param {Search} search @param {import("./listing.js").Ends} ends @param {boolean} isHeld whether the list stands still */
export function searchProgress(search, ends, isHeld) {
    const { cursors, rows, searched, readBytes, pause, tail } = search;
    const all = cursors.reduce((sum, cursor) => sum + cursor.left, searched);
    const isDone = !cursors.length;
    const state = isDone ? "Finished" : pause || "Searching";
    const part = `${count(searched)} of ${plural(all, "record")} · ${size(readBytes)} read`;
    const action = pause
        ? el("button", { id: "search-on" }, "Search on")
        : el("button", { id: "search-stop" }, "Stop");

    return el(
        "header.progress",
        { "data-key": "progress" },
        el(
            "div",
            {},
            el("strong", { role: "status" }, state),
            muted(` · ${plural(rows.length + tail.found, "result")} in ${part}`),
            scopeLine(search.query, ends),
            !search.isAsking && tailState(search, isHeld),
        ),
        !isDone && [bar(Number(searched) / Number(all)), action],
    );
}
