// Records: did a record arrive?

import { addressWith } from "./address.js";
import { get } from "./api.js";
import { inline } from "./bytes.js";
import { el } from "./dom.js";
import { count, dateTime, size } from "./format.js";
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
import { VALUE_BYTES_MAX, recordPanel } from "./record.js";
import { topicList } from "./topics.js";

/** @typedef {import("./address.js").Query} Query */
/** @typedef {import("./api.js").Records} Records */
/** @typedef {import("./api.js").KafkaRecord & {partition: number}} Row */

const MERGED_PARTITIONS_MAX = 16; // each partition costs a request
const PREVIEW_BYTES = 200;
const NO_POSITION = { offset: null, time: null, before: null, order: null, record: null };

const chooseTopic = topicList("Records", " · choose one to see its records", (topic) =>
    link(topic, "records", { topic }),
);

/** Reads the chosen partition, or all partitions of a small topic. @param {Query} query */
async function readPartitions({ topic, partition, offset, time, before }) {
    const values = { topic, offset, time, before, limit: PAGE_ROWS, bytes: PREVIEW_BYTES };
    const answers = [await get("records", { ...values, partition })];

    const { partitions } = answers[0];
    while (!partition && partitions <= MERGED_PARTITIONS_MAX && answers.length < partitions) {
        answers.push(await get("records", { ...values, partition: answers.length }));
    }
    return answers;
}

/**
 * The last result of a request, which is reused while the user reads.
 * @template T
 * @returns {(key: unknown[], mayReuse: boolean, load: () => Promise<T>) => Promise<T>}
 */
function lastResult() {
    /** @type {{key: string, value: T} | undefined} */
    let last;
    return async (key, mayReuse, load) => {
        if (!mayReuse || last?.key !== key.join()) last = { key: key.join(), value: await load() };
        return last.value;
    };
}

/** @type {ReturnType<typeof lastResult<Records[]>>} */
const lastList = lastResult();
/** @type {ReturnType<typeof lastResult<Records>>} */
const lastRecord = lastResult();

/** @param {Query} query */
function orderOf({ order, offset, time }) {
    return order ?? (offset || time ? "oldest" : "newest");
}

/** @param {Records[]} answers @param {Query} query @returns {Row[]} */
function rowsOf(answers, query) {
    const rows = answers.flatMap(({ partition, records }) =>
        records.map((record) => ({ ...record, partition })),
    );
    const field = answers.length > 1 && !query.offset ? "timestamp" : "offset";

    rows.sort((a, b) => Number(BigInt(a[field] ?? 0) - BigInt(b[field] ?? 0)));
    return (orderOf(query) === "newest" ? rows.reverse() : rows).slice(0, PAGE_ROWS);
}

/** The address that a field of the controls selects. @param {{name: string, value: string}} field */
export function addressOfField({ name, value }) {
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

/** @param {Records[]} answers @param {Query} query @param {boolean} isFollowing */
function controls(answers, { offset = "", time }, isFollowing) {
    const { partition, partitions } = answers[0];
    const options = Array.from({ length: partitions }, (_, index) =>
        el("option", { value: index, selected: answers.length === 1 && index === partition }, String(index)),
    );
    const all = partitions > 1 && partitions <= MERGED_PARTITIONS_MAX && el("option", { value: "" }, "All");

    /** @param {string} label @param {import("./dom.js").Attributes} attributes */
    const form = (label, attributes) =>
        el("form", {}, el("label", {}, label, el("input", attributes)), el("button", {}, "Go"));
    const localTime = time ? dateTime(time).slice(0, 19).replace(" ", "T") : "";

    return el(
        "div.controls",
        {},
        el("label", {}, "Partition", el("select", { name: "partition" }, all, options)),
        form("From offset", { name: "offset", value: offset, inputmode: "numeric", pattern: "[0-9, ]*" }),
        form("From time", { name: "time", value: localTime, type: "datetime-local", step: 1 }),
        el(
            "a.button",
            { href: addressWith(NO_POSITION), "aria-current": isFollowing },
            isFollowing ? "Following the end" : "Follow the end",
        ),
    );
}

/** @param {Row[]} rows @param {string | undefined} open */
function recordTable(rows, open) {
    const idOf = (/** @type {Row} */ row) => `${row.partition}-${row.offset}`;
    const today = dateTime(Date.now()).slice(0, 11);

    return table(rows, idOf, [
        { title: "Partition", style: "number.muted.wide", cell: (row) => String(row.partition) },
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
        { title: "Time", style: "muted.wide", cell: (row) => dateTime(row.timestamp).replace(today, "") },
        { title: "Key", style: "key", cell: (row) => inline(row.key) },
        {
            title: "Value",
            style: "value",
            cell: (row) => (row.problem ? badge("Not a Kafka record", "bad") : inline(row.value)),
        },
        { title: "Size", style: "number.muted.wide", cell: (row) => size(row.value?.size) },
    ]);
}

/** @param {Records[]} answers @param {Query} query */
function footer(answers, query) {
    if (answers.length > 1) return el("footer", {}, muted("Choose a partition to page through its records."));

    const { start, end, next, records } = answers[0];
    const before = records[0]?.offset ?? next;
    const moved = { ...NO_POSITION, order: orderOf(query) };
    return el(
        "footer",
        {},
        muted(`Start offset ${count(start)} · end offset ${count(end)}`),
        button("Older", BigInt(before) > BigInt(start) && addressWith({ ...moved, before })),
        button("Newer", BigInt(next) < BigInt(end) && addressWith({ ...moved, offset: next })),
    );
}

/** @type {import("./parts.js").View} */
export async function recordsView(query, isRefresh) {
    const { topic, partition, offset, time, before, record, format } = query;
    if (!topic) return chooseTopic(query, isRefresh);

    // The list stands still while a record is open or the keyboard is in the list.
    const open = record?.match(/^(\d+)-(\d+)$/);
    const isHeld = Boolean(open || document.querySelector(".records tbody :focus-visible"));
    const answers = await lastList([topic, partition, offset, time, before], isHeld, () =>
        readPartitions(query),
    );
    const opened =
        open &&
        (await lastRecord([topic, record], isRefresh, () =>
            get("records", { topic, partition: open[1], offset: open[2], limit: 1, bytes: VALUE_BYTES_MAX }),
        ));

    const rows = rowsOf(answers, query);
    const isAtEnd = !(offset || time || before);
    const target = answers.length === 1 ? `${topic} -p ${answers[0].partition}` : topic;
    const example = isAtEnd && !rows.length && (await kcatCommand(`-P -t ${target}`, "echo hello"));
    const none = () =>
        example
            ? empty("No records yet", "New records appear here as they arrive.", command(example))
            : empty("No records at this position", "Try another offset or time, or follow the end.");

    return () => [
        heading(topic, [
            link("Other topics", "records"),
            " · ",
            link("About this topic", "topic", { name: topic }),
        ]),
        controls(answers, query, isAtEnd && !isHeld),
        el(
            "div.records",
            {},
            el(
                "section.card",
                {},
                rows.length ? recordTable(rows, record) : none(),
                !example && footer(answers, query),
            ),
            opened && recordPanel(opened, open[2], format),
        ),
    ];
}
