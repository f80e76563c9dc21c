// One page of the records of any number of partitions. Each partition keeps its order, and timestamps
// decide between partitions.

import { ApiError, get } from "./api.js";
import { PAGE_ROWS } from "./parts.js";

/** @typedef {import("./address.js").Query} Query */
/** @typedef {import("./api.js").Records} Records */
/** @typedef {import("./api.js").End} End */
/** @typedef {import("./api.js").KafkaRecord & {partition: number}} Row */
/** @typedef {{offset?: string, time?: string, before?: string}} Place */

/**
 * all: the partitions. chosen: those that the address selects.
 * @typedef {{name: string, id: string, all: End[], chosen: End[]}} Ends
 *
 * rows: oldest first. older, newer: the `before` and `offset` of the neighbouring pages, if there are any.
 * starts: the start offset of each chosen partition.
 * @typedef {{rows: Row[], older: string | false, newer: string | false, starts: string[]}} Page
 *
 * The page has the offsets between from and to. waiting: read, but not on the page.
 * @typedef {{ends: End, place: Place, from: string, to: string, start: string, waiting: Row[],
 *     isDone: boolean}} Cursor
 */

export const PREVIEW_BYTES = 200;

const REQUESTS_AT_ONCE = 3;

/** The answers of the last page, by their requests. @type {Map<string, {answer: Records, ends: End}>} */
const kept = new Map();

/** Reads no record. @param {Query} query @returns {Promise<Ends>} */
export async function readEnds({ topic = "", partition }) {
    let { id, partitions } = await get("ends", { topic });
    const all = partitions.items;
    while (partitions.next !== null) {
        ({ partitions } = await get("ends", { topic, skip: partitions.next }));
        all.push(...partitions.items);
    }

    const chosen = all.filter((ends) => !partition || String(ends.partition) === partition);
    if (partition && !chosen.length) throw new ApiError(404, "the partition does not exist");
    return { name: topic, id, all, chosen };
}

/**
 * Where a partition is read. `offset` and `before` have one number for all partitions, or one for each.
 * @param {Query} query
 * @param {End} ends
 * @returns {Place}
 */
export function placeOf({ offset, time, before }, { partition, end }) {
    if (time) return { time };

    const numbers = (offset || before || end).split(".");
    const number = numbers.length === 1 ? numbers[0] : (numbers[partition] ?? "0");
    if (!/^\d+$/.test(number)) throw new ApiError(400, "an offset must be a number");

    const within = BigInt(number) < BigInt(end) ? number : end;
    return offset ? { offset: within } : { before: within };
}

/** The place after an answer; false: there is nothing more. @param {Place} place @param {Records} answer */
export function placeAfter(place, { start, first, next, end }) {
    if (first === next) return false;
    return place.before ? first !== start && { before: first } : next !== end && { offset: next };
}

/** @param {Records} answer @returns {Row[]} */
export function rowsOf({ partition, records }) {
    return records.map((record) => ({ ...record, partition }));
}

/** Below 0: a is older. @param {Row} a @param {Row} b */
export function compareTimes(a, b) {
    return Number(BigInt(a.timestamp ?? 0) - BigInt(b.timestamp ?? 0)) || a.partition - b.partition;
}

/** An answer holds until records are deleted, or are added where it ends. */
function stillHolds(/** @type {{answer: Records, ends: End}} */ { answer, ends }, /** @type {End} */ now, isBackward = false) {
    const growth = BigInt(now.end) - BigInt(ends.end);
    if (growth !== BigInt(now.count) - BigInt(ends.count) || growth < 0n) return false;
    return growth === 0n || isBackward || answer.next !== answer.end;
}

/** Reads until the cursor has a row or is done. @param {Ends} topic @param {Cursor} cursor */
async function fill(topic, cursor, /** @type {number} */ limit, /** @type {Set<string>} */ used) {
    const { ends } = cursor;
    while (!cursor.waiting.length && !cursor.isDone) {
        const { place } = cursor;
        const values = {
            topic: topic.name,
            partition: ends.partition,
            ...place,
            limit,
            bytes: PREVIEW_BYTES,
        };
        const key = JSON.stringify([topic.id, values]);

        let known = kept.get(key);
        if (!known || !stillHolds(known, ends, Boolean(place.before))) {
            known = { answer: await get("records", values), ends };
        }
        kept.set(key, known);
        used.add(key);

        const { answer } = known;
        if (!cursor.from) cursor.from = cursor.to = place.before ? answer.next : answer.first;
        cursor.start = answer.start;
        cursor.waiting = place.before ? rowsOf(answer).reverse() : rowsOf(answer);

        const after = placeAfter(place, answer);
        [cursor.place, cursor.isDone] = [after || place, !after];
    }
}

/** @param {Query} query @param {End} ends @returns {Cursor} */
function cursorOf(query, ends) {
    const place = placeOf(query, ends);
    const isDone = ends.count === "0";
    const from = isDone ? ends.end : "";
    return { ends, place, from, to: from, start: from, waiting: [], isDone };
}

/** Only partitions that have changed since the last call are read. @param {Query} query @param {Ends} topic */
export async function readPage(query, topic) {
    const isBackward = !(query.offset || query.time);
    const cursors = topic.chosen.map((ends) => cursorOf(query, ends));
    const unread = cursors.filter((cursor) => !cursor.isDone);
    const used = new Set();

    const share = Math.min(Math.ceil(PAGE_ROWS / cursors.length) + 1, PAGE_ROWS);
    const work = async () => {
        for (let cursor = unread.pop(); cursor; cursor = unread.pop()) await fill(topic, cursor, share, used);
    };
    await Promise.all(Array.from({ length: REQUESTS_AT_ONCE }, work)).finally(() => unread.splice(0));

    /** @type {Row[]} */
    const rows = [];
    for (let ready = cursors; ;) {
        ready = ready.filter((cursor) => cursor.waiting.length);
        if (!ready.length) break;

        const next = ready.reduce((a, b) =>
            compareTimes(a.waiting[0], b.waiting[0]) > 0 === isBackward ? a : b,
        );
        const [row] = next.waiting.splice(0, 1);
        next.to = isBackward ? row.offset : String(BigInt(row.offset) + 1n);
        if (rows.push(row) === PAGE_ROWS) break;
        await fill(topic, next, PAGE_ROWS, used);
    }

    for (const key of kept.keys()) if (!used.has(key)) kept.delete(key);
    return pageOf(rows, cursors, isBackward);
}

/** @param {Row[]} rows @param {Cursor[]} cursors @param {boolean} isBackward @returns {Page} */
function pageOf(rows, cursors, isBackward) {
    const hasMore = cursors.some((cursor) => cursor.waiting.length || !cursor.isDone);
    const onward = hasMore && cursors.map((cursor) => cursor.to).join(".");

    const hasPassed = cursors.some(({ from, start, ends }) => from !== (isBackward ? ends.end : start));
    const back = hasPassed && cursors.map((cursor) => cursor.from).join(".");
    const starts = cursors.map((cursor) => cursor.start);
    return isBackward
        ? { rows: rows.reverse(), older: onward, newer: back, starts }
        : { rows, older: back, newer: onward, starts };
}
