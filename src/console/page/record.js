// The panel that shows one record in full.

import { addressWith } from "./address.js";
import { ApiError, get } from "./api.js";
import { formatsOf, formatted, inline, inlineKey, longNumber, schemaId, textOf } from "./bytes.js";
import { el } from "./dom.js";
import { count, dateTime, size } from "./format.js";
import { empty, link, muted } from "./parts.js";
import { VALUE_BYTES_MAX, copy, download } from "./saving.js";

const FORMAT_TITLES = { json: "JSON", text: "Text", hex: "Hex" };
const HEADER_REQUESTS_MAX = 32;
const SKIP_ALL = 2 ** 31 - 1;

/** The record in the panel. @type {import("./saving.js").Saved | undefined} */
let shownRecord;
let isDownloading = false;

/**
 * Reads a record for the panel. Headers that do not fit into the answer are read without the value.
 * @param {{topic: string, partition: string, offset: string}} place
 */
export async function readRecord(place) {
    const values = { ...place, limit: 1, bytes: VALUE_BYTES_MAX };
    const answer = await get("records", values);
    const [record] = answer.records;
    if (record?.offset !== place.offset) return answer;

    const { headers } = record;
    for (let requests = 0, next = 0; requests < HEADER_REQUESTS_MAX; requests++, next++) {
        while (next < headers.length && !headers[next].value?.is_cut) next++;
        if (next >= record.headers_count) break;

        const [more] = (await get("records", { ...values, skip: SKIP_ALL, headers_skip: next })).records;
        if (more?.offset !== record.offset || more.timestamp !== record.timestamp) break;
        headers.splice(next, headers.length, ...more.headers);
    }
    return answer;
}

/** Does what a button of the panel says, and shows the result on it. @param {Element} button */
export async function pressRecordButton(button) {
    if (!shownRecord) return;

    if (button.id === "download") {
        if (isDownloading) return;

        isDownloading = true;
        button.textContent = "Downloading…";
        await download(shownRecord).catch((error) => {
            if (!(error instanceof ApiError)) throw error;
            alert(`The download has failed: ${error.message}.`);
        });
        isDownloading = false;
        button.textContent = "Download value";
        return;
    }

    const text = button.id === "copy-value" ? (textOf(shownRecord.value) ?? "") : JSON.stringify(shownRecord);
    button.textContent = copy(text) ? "Copied" : "Not allowed";
}

/** @param {import("./saving.js").Saved} record @param {boolean} isMatch */
function actions({ topic, partition, offset, value }, isMatch) {
    return el(
        "div.actions",
        {},
        el("button", { id: "copy-record", title: "With its key and headers, as JSON" }, "Copy record"),
        textOf(value) && !value?.is_cut && el("button", { id: "copy-value" }, "Copy value"),
        value && el("button", { id: "download" }, isDownloading ? "Downloading…" : "Download value"),
        isMatch && link("Show its neighbours", "records", { topic, record: `${partition}-${offset}` }),
    );
}

/** @param {[string, import("./dom.js").Content][]} lines */
function pairs(lines) {
    return el(
        "dl.pairs",
        {},
        lines.map(([name, value]) => el("div", {}, el("dt", {}, name), el("dd", {}, value))),
    );
}

/** @param {import("./api.js").Bytes | null} value @param {string | undefined} chosen the user's format */
function valueSection(value, chosen) {
    if (!value?.size) return [pairs([["Value", [inline(value), !value && " (a tombstone)"]]])];

    const formats = formatsOf(value);
    const shown = formats.find((format) => format === chosen) ?? formats[0];
    const choices = Object.entries(FORMAT_TITLES)
        .filter(([format]) => formats.includes(format))
        .map(([format, title]) =>
            el("a", { href: addressWith({ format }), "aria-current": format === shown }, title),
        );

    return [
        el("header", {}, el("h3", {}, "Value ", muted(size(value.size))), el("div.choices", {}, choices)),
        schemaId(value) !== false && pairs([["Schema id", String(schemaId(value))]]),
        longNumber(value) && pairs([["As a 64-bit number", longNumber(value)]]),
        value.is_cut &&
            el(
                "p.notice.warning",
                {},
                "The value is too long. This is only its beginning; a download has all.",
            ),
        el("pre", {}, formatted(value, shown)),
    ];
}

/** @param {import("./api.js").Bytes | null} value */
function headerValue(value) {
    return [inline(value), value?.is_cut && muted(` only the beginning of ${size(value.size)}`)];
}

/** @param {import("./api.js").KafkaRecord} record @param {string | undefined} format */
function contents({ key, value, timestamp, compression, headers, headers_count, problem }, format) {
    if (problem) return empty("Not a Kafka record", problem);

    const omitted =
        headers.length < headers_count && muted(`the first ${headers.length} of ${count(headers_count)}`);
    return [
        pairs([
            ["Key", inlineKey(key)],
            ["Time", el("span", { title: `timestamp ${timestamp}` }, dateTime(timestamp))],
            ["Compression", compression],
        ]),
        headers_count > 0 && [
            el("header", { "data-key": "headers" }, el("h3", {}, "Headers"), omitted),
            pairs(headers.map((header) => [header.key, headerValue(header.value)])),
        ],
        valueSection(value, format),
    ];
}

/**
 * @param {import("./api.js").Records} answer read from the record's offset
 * @param {string} offset
 * @param {import("./address.js").Query} query
 */
export function recordPanel({ topic, partition, end, records: [record] }, offset, { format, search }) {
    shownRecord = record?.offset === offset ? { topic, partition, ...record } : undefined;
    const close = { id: "close", href: addressWith({ record: null }), "aria-keyshortcuts": "Escape" };
    return el(
        "aside.card",
        { "aria-label": "Record", tabindex: -1 },
        el(
            "header",
            {},
            el("h2", {}, `Offset ${count(offset)} `, muted(`in partition ${partition}`)),
            el("a.button", close, "Close"),
        ),
        shownRecord && !record.problem && actions(shownRecord, Boolean(search)),
        shownRecord
            ? contents(record, format)
            : empty(
                  "No record at this offset",
                  BigInt(offset) < BigInt(end)
                      ? "The record was deleted or compacted, or the offset was skipped."
                      : `It is not written yet: the partition ends at ${count(end)}.`,
              ),
    );
}
