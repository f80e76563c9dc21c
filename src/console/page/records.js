// Records: did a record arrive?

import { addressWith, currentAddress } from "./address.js";
import { inlineKey, inlineWithSchema } from "./bytes.js";
import { el } from "./dom.js";
import { count, dateTime, plural, size } from "./format.js";
import { isCurrent } from "./freshness.js";
import { readEnds, readPage } from "./listing.js";
import {
    PAGE_ROWS,
    badge,
    button,
    command,
    empty,
    heading,
    kcatCommand,
    link,
    muted,
    table,
} from "./parts.js";
import { readRecord, recordPanel } from "./record.js";
import { followSearch, matchesOf, scopeOf, searchOf, searchProgress } from "./search.js";
import { topicList } from "./topics.js";

/** @typedef {import("./address.js").Query} Query */
/** @typedef {import("./api.js").Records} Records */
/** @typedef {import("./listing.js").Ends} Ends */
/** @typedef {import("./listing.js").Page} Page */
/** @typedef {import("./listing.js").Row} Row */

const SEARCHED_PARTS = { "": "Anywhere", key: "Key", whole_key: "Whole key", value: "Value", header: "Header" };
const NO_POSITION = { offset: null, time: null, before: null, order: null, record: null };

const chooseTopic = topicList("Records", " · choose one to see its records", (topic) =>
    link(topic, "records", { topic }),
);

/**
 * The last result of a request, which is reused while the user reads.
 * @template T
 * @returns {(key: unknown[], mayReuse: (value: T) => boolean, load: () => Promise<T>) => Promise<T>}
 */
function lastResult() {
    /** @type {{key: string, value: T} | undefined} */
    let last;
    let calls = 0;
    return async (key, mayReuse, load) => {
        const call = ++calls;
        if (last?.key === key.join() && mayReuse(last.value)) return last.value;

        const value = await load();
        if (call === calls) last = { key: key.join(), value };
        return value;
    };
}

/** @type {ReturnType<typeof lastResult<Page>>} */
const lastList = lastResult();
/** @type {ReturnType<typeof lastResult<Records>>} */
const lastRecord = lastResult();

/** The topic and records that the list had last. @type {{topic: string, rows: Row[]}} */
let listed = { topic: "", rows: [] };
let loads = 0;

/** @param {Row} row */
function idOf(row) {
    return `${row.partition}-${row.offset}`;
}

/** @param {Query} query */
function orderOf({ order, offset, time }) {
    return order ?? (offset || time ? "oldest" : "newest");
}

/** The address that a field of the controls selects. @param {{name: string, value: string}} field */
export function addressOfField({ name, value }) {
    if (name === "in") return addressWith({ in: value || null });
    if (name === "search") {
        // With an order, the offset comes from paging.
        const { offset, order } = currentAddress().query;
        const position = { offset: order ? null : offset, before: null, order: null, record: null };
        return addressWith({ ...position, search: value || null });
    }
    if (name === "partition") {
        return addressWith({
            partition: value || null,
            offset: null,
            before: null,
            order: null,
            record: null,
        });
    }

    const position = name === "time" ? Math.max(Date.parse(value), 0) : value.replace(/[, ]/g, "");
    return addressWith({ ...NO_POSITION, [name]: value ? position : null });
}

/** @param {string} name @param {[string, string][]} titles by their values @param {string} chosen */
function choice(name, titles, chosen) {
    const options = titles.map(([value, title]) =>
        el("option", { value, selected: value === chosen }, title),
    );
    return el("select", { name }, options);
}

/** @param {Ends} ends @param {Query} query @param {boolean} isFollowing */
function controls({ all }, { partition = "", offset = "", time, search = "", in: part = "" }, isFollowing) {
    /** @type {[string, string][]} */
    const partitions = all.map((ends) => [String(ends.partition), String(ends.partition)]);
    if (all.length > 1) partitions.unshift(["", "All"]);

    /** @param {string} label @param {import("./dom.js").Attributes} attributes */
    const form = (label, attributes, action = "Go") =>
        el("form", {}, el("label", {}, label, el("input", attributes)), el("button", {}, action));
    const oneOffset = offset.includes(".") ? "" : offset;
    const localTime = time ? dateTime(time).slice(0, 19).replace(" ", "T") : "";

    return el(
        "div.controls",
        {},
        el("label", {}, "Partition", choice("partition", partitions, partition)),
        el("label", {}, "Look in", choice("in", Object.entries(SEARCHED_PARTS), part)),
        form("For this exact text", { name: "search", value: search, maxlength: 255 }, "Search"),
        form("From offset", { name: "offset", value: oneOffset, inputmode: "numeric", pattern: "[0-9, ]*" }),
        form("From time", { name: "time", value: localTime, type: "datetime-local", step: 1 }),
        el(
            "a.button",
            { href: addressWith({ ...NO_POSITION, search: null }), "aria-current": isFollowing },
            isFollowing ? "Following the end" : search ? "Leave the search" : "Follow the end",
        ),
    );
}

/** @param {Row[]} rows @param {string | undefined} open */
function recordTable(rows, open) {
    const today = dateTime(Date.now()).slice(0, 11);

    return table(rows, idOf, [
        { title: "Partition", style: "number.muted", cell: (row) => String(row.partition) },
        {
            title: "Offset",
            style: "number",
            cell: (row) =>
                el(
                    "a",
                    { href: addressWith({ record: idOf(row) }), "aria-current": idOf(row) === open },
                    count(row.offset),
                ),
        },
        { title: "Time", style: "muted", cell: (row) => dateTime(row.timestamp).replace(today, "") },
        { title: "Key", style: "key", cell: (row) => inlineKey(row.key) },
        {
            title: "Value",
            style: "value",
            cell: (row) => (row.problem ? badge("Not a Kafka record", "bad") : inlineWithSchema(row.value)),
        },
        { title: "Size", style: "number.muted.wide", cell: (row) => size(row.value?.size) },
    ]);
}

/** @param {Ends} ends @param {Page} page @param {Query} query */
function footer({ chosen }, { older, newer }, query) {
    const records = chosen.reduce((sum, ends) => sum + BigInt(ends.count), 0n);
    const where =
        chosen.length === 1
            ? `· end offset ${count(chosen[0].end)}`
            : `in ${plural(chosen.length, "partition")}`;
    const moved = { ...NO_POSITION, order: orderOf(query) };
    return el(
        "footer",
        {},
        muted(`${plural(records, "record")} ${where}`),
        button("Older", older && addressWith({ ...moved, before: older })),
        button("Newer", newer && addressWith({ ...moved, offset: newer })),
    );
}

/** @param {Row[]} rows oldest first @param {Query} query */
function orderedTable(rows, query) {
    return recordTable(orderOf(query) === "newest" ? [...rows].reverse() : rows, query.record);
}

/** Says that the list does not begin at the chosen offset. @param {Ends} ends @param {Page} page @param {Query} query */
function offsetNotice({ chosen }, { starts: [start] }, { offset = "" }) {
    if (chosen.length !== 1 || !/^\d+$/.test(offset)) return null;

    const [{ end }] = chosen;
    const where =
        BigInt(offset) < BigInt(start)
            ? `before the start of the partition, which is ${count(start)}`
            : BigInt(offset) > BigInt(end) && `beyond the end of the partition, which is ${count(end)}`;
    return where ? el("p.notice.warning", { "data-key": "offset" }, `Offset ${count(offset)} is ${where}.`) : null;
}

/** @param {Ends} ends @param {Page} page @param {Query} query */
async function listContent(ends, page, query) {
    const isAtEnd = !(query.offset || query.time || query.before);
    const target = ends.chosen.length === 1 ? `${ends.name} -p ${ends.chosen[0].partition}` : ends.name;
    const example = isAtEnd && !page.rows.length && (await kcatCommand(`-P -t ${target}`, "echo hello"));
    const title = ends.chosen.every(({ end }) => end === "0") ? "No records yet" : "No records are left";
    if (example)
        return () => empty(title, "New records appear here as they arrive.", command(example));

    return () => [
        page.rows.length
            ? orderedTable(page.rows, query)
            : empty("No records at this position", "Try another offset or time, or follow the end."),
        footer(ends, page, query),
    ];
}

/** @param {Ends} ends @param {Query} query @param {boolean} isRefresh @param {boolean} isHeld */
async function searchContent(ends, query, isRefresh, isHeld) {
    const search = searchOf(query, ends);
    if (isRefresh && !isHeld) await followSearch(search, ends);

    const none = () =>
        search.cursors.length
            ? empty("Nothing found so far", "Some records have not been searched yet.")
            : empty(
                  "No record matches",
                  `“${query.search}” was not found in ${scopeOf(query, ends)}. Upper and lower case differ.`,
              );
    return () => [
        searchProgress(search, ends, isHeld),
        matchesOf(search).length ? orderedTable(matchesOf(search), query) : none(),
    ];
}

/** A link to a record that is not in the list shows its neighbours. @param {Query} query @param {string[]} open */
function withNeighbours(query, [record, partition, offset]) {
    const isListed = listed.topic === query.topic && listed.rows.some((row) => idOf(row) === record);
    if (isListed || query.search || query.offset || query.time || query.before) return query;

    const changes = { partition, before: String(BigInt(offset) + BigInt(PAGE_ROWS / 2) + 1n) };
    history.replaceState(null, "", addressWith(changes));
    return { ...query, ...changes };
}

/**
 * Reads the open record again only if it may have arrived or been deleted.
 * @param {Ends} ends @param {string[]} open @param {boolean} isRefresh
 */
function followRecord({ name, id, all }, [record, partition, offset], isRefresh) {
    const { end = 0, count: stored = 0 } = all[Number(partition)] ?? {};
    const start = BigInt(end) - BigInt(stored);
    const isWithin = start <= BigInt(offset) && BigInt(offset) < BigInt(end);
    return lastRecord(
        [id, record, isWithin || `${start} ${end}`],
        (answer) => isRefresh && BigInt(offset) < BigInt(answer.end),
        () => readRecord({ topic: name, partition, offset }),
    );
}

/** @type {import("./parts.js").View} */
export async function recordsView(asked, isRefresh) {
    if (!asked.topic) return chooseTopic(asked, isRefresh);

    const open = asked.record?.match(/^(\d+)-(\d+)$/);
    const query = open ? withNeighbours(asked, open) : asked;
    const { topic = "", partition, offset, time, before, record, search } = query;

    const load = ++loads;
    const ends = await readEnds(query);
    const opened = open && (await followRecord(ends, open, isRefresh));

    // The list stands still while one of its records is open, or the keyboard is in the list.
    const isHeld = Boolean(open || document.querySelector(".records tbody :focus-visible"));
    const isFound = opened?.records[0]?.offset === open?.[2];
    const page = search
        ? undefined
        : await lastList(
              [ends.id, partition, offset, time, before],
              ({ rows }) => (open ? isFound && rows.some((row) => idOf(row) === record) : isHeld),
              () => readPage(query, ends),
          );
    if (load === loads) listed = { topic, rows: page?.rows ?? [] };

    const content = page
        ? await listContent(ends, page, query)
        : await searchContent(ends, query, isRefresh, isHeld);

    return () => [
        heading(topic, [
            link("Other topics", "records"),
            " · ",
            link("About this topic", "topic", { name: topic }),
        ]),
        controls(ends, query, !(offset || time || before || search || isHeld) && isCurrent("askedAt")),
        page && offsetNotice(ends, page, query),
        el(
            "div.records",
            {},
            el("section.card", {}, content()),
            opened && recordPanel(opened, open[2], query),
        ),
    ];
}
