// Copies and downloads a record.

import { ApiError, get } from "./api.js";
import { decode } from "./bytes.js";

export const VALUE_BYTES_MAX = 524_288;

/** @typedef {import("./api.js").KafkaRecord & {topic: string, partition: number}} Saved */

/** navigator.clipboard is missing on a page of another machine without TLS. @param {string} text */
export function copy(text) {
    const fill = (/** @type {ClipboardEvent} */ event) => {
        event.clipboardData?.setData("text/plain", text);
        event.preventDefault();
    };
    document.addEventListener("copy", fill);
    const isCopied = document.execCommand("copy");
    document.removeEventListener("copy", fill);
    return isCopied;
}

/** Saves all bytes of the value, of which an answer has only a part. @param {Saved} record */
export async function download({ topic, partition, offset, timestamp, value }) {
    const pieces = [];
    for (let skip = 0; value;) {
        const piece = decode(value);
        pieces.push(piece);
        skip += piece.length;
        if (!value.is_cut) break;

        const { records } = await get("records", {
            topic,
            partition,
            offset,
            skip,
            limit: 1,
            bytes: VALUE_BYTES_MAX,
        });
        if (records[0]?.offset !== offset || records[0].timestamp !== timestamp) {
            throw new ApiError(404, "the record was deleted");
        }
        value = records[0].value;
    }

    const link = document.createElement("a");
    link.href = URL.createObjectURL(new Blob(pieces, { type: "application/octet-stream" }));
    link.download = `${topic}-${partition}-${offset}.bin`;
    link.click();
    URL.revokeObjectURL(link.href);
}
