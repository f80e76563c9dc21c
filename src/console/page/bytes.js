// Shows keys, values and headers as text, JSON, a number or hex.

import { el } from "./dom.js";

/** @typedef {import("./api.js").Bytes} Bytes */

const JSON_TOKEN = /"[^"\\]*(?:\\.[^"\\]*)*"|\{\s*\}|\[\s*\]|[{}[\],:]|[^\s{}[\],:]+/g;
const COLOURED_TOKENS_MAX = 20_000;
const INDENT_LEVELS_MAX = 16;
const HEX_ROW_BYTES = 8;
const LONG_BYTES = 8;
const SCHEMA_HEADER_BYTES = 5;
const ODD_SHARE_MAX = 0.2; // of the characters of a line that is still shown as text

/** @type {Record<string, string>} */
const SIGNS = { "\t": "⇥", "\n": "↵", "\r": "␍" };

/** @param {Bytes} bytes */
export function decode({ text, base64 = "" }) {
    if (text !== undefined) return new TextEncoder().encode(text);
    return Uint8Array.from(atob(base64), (character) => character.charCodeAt(0));
}

/** @param {Uint8Array} data */
function hex(data) {
    return Array.from(data, (byte) => byte.toString(16).padStart(2, "0")).join(" ");
}

/** @param {Uint8Array} data */
function hexDump(data) {
    const lines = [];
    for (let at = 0; at < data.length; at += HEX_ROW_BYTES) {
        const row = data.subarray(at, at + HEX_ROW_BYTES);
        const text = String.fromCharCode(...row).replace(/[^ -~]/g, ".");
        lines.push(`${at.toString(16).padStart(5, "0")}  ${hex(row).padEnd(HEX_ROW_BYTES * 3)} ${text}`);
    }
    return lines.join("\n");
}

/** Replaces the escapes of characters beyond ASCII. @param {string} token */
function readable(token) {
    return token.replace(/\\\\|\\u([0-9a-f]{4})/gi, (whole, digits = "0") => {
        const code = Number.parseInt(digits, 16);
        return code > 0xa0 ? String.fromCharCode(code) : whole;
    });
}

/** Indents valid JSON by its tokens: parsing would lose digits and repeated keys. @param {string} text */
function indentedJson(text) {
    const tokens = text.match(JSON_TOKEN)?.map(readable) ?? [];
    const isColoured = tokens.length <= COLOURED_TOKENS_MAX;
    const newLine = (/** @type {number} */ level) => `\n${"  ".repeat(Math.min(level, INDENT_LEVELS_MAX))}`;

    let depth = 0;
    const pieces = tokens.map((token, index) => {
        if (token === "{" || token === "[") return token + newLine(++depth);
        if (token === "}" || token === "]") return newLine(--depth) + token;
        if (token === ",") return token + newLine(depth);
        if (token === ":") return ": ";
        if (!isColoured || tokens[index + 1] === ":") return token;
        return el(token.startsWith('"') ? "span.string" : "span.literal", {}, token);
    });
    return isColoured ? pieces : pieces.join("");
}

/** The text behind a registry's prefix, if it begins as JSON does. @param {Bytes | null} bytes */
function textAfterSchema(bytes) {
    if (!bytes || schemaId(bytes) === false) return undefined;

    const data = decode(bytes).subarray(SCHEMA_HEADER_BYTES);
    const text = new TextDecoder().decode(data, { stream: bytes.is_cut });
    if (/[^\t\n\r -\ufffc]/.test(text)) return undefined;

    // A short Avro record or the end of a long number can look like a JSON number.
    const isLikely = bytes.is_cut ? /^\s*[{[]/.test(text) : /^\s*[{["]/.test(text) && isJson(text);
    return isLikely ? text : undefined;
}

/** @param {string} text */
function isJson(text) {
    try {
        JSON.parse(text);
        return true;
    } catch {
        return false;
    }
}

/** 8 bytes that are no text, as Java's LongDeserializer reads them. @param {Bytes} bytes */
export function longNumber(bytes) {
    const isLong = bytes.size === LONG_BYTES && bytes.text === undefined && !bytes.is_cut;
    return isLong && String(new DataView(decode(bytes).buffer).getBigInt64(0));
}

/** The text without a registry's prefix; undefined: the bytes are binary. @param {Bytes | null} bytes */
export function textOf(bytes) {
    return bytes?.text ?? textAfterSchema(bytes);
}

/** The formats that suit the bytes, the best one first. @param {Bytes} bytes */
export function formatsOf(bytes) {
    const text = textOf(bytes);
    if (text === undefined) return ["hex", "text"];
    return isJson(text) ? ["json", "text", "hex"] : ["text", "hex"];
}

/** @param {Bytes} bytes @param {string} format one of formatsOf(bytes) */
export function formatted(bytes, format) {
    if (format === "hex") return hexDump(decode(bytes));

    const text = textOf(bytes) ?? new TextDecoder().decode(decode(bytes));
    return format === "json" ? indentedJson(text) : text;
}

/** Text with a few bytes that are none; false: it has too many. @param {Uint8Array} data */
function nearlyText(data) {
    let oddCount = 0;
    const text = new TextDecoder().decode(data).replace(/[^\t\n\r -~\u00a0-\ufffc]/g, (character) => {
        oddCount++;
        return character === "\ufffd" ? character : `\\x${hex(Uint8Array.of(character.charCodeAt(0)))}`;
    });
    return oddCount <= data.length * ODD_SHARE_MAX && text;
}

/**
 * The schema id of Confluent's wire format: a zero byte, the id in 32 bits, and the data. false: another format.
 * Registries count from 1, and a long number also begins with zeros.
 * @param {Bytes | null} bytes
 */
export function schemaId(bytes) {
    const data = bytes?.base64 ? decode(bytes) : new Uint8Array();
    if (data.length <= SCHEMA_HEADER_BYTES || data[0] !== 0 || data[1] !== 0) return false;
    if (data.length === LONG_BYTES && data[2] !== 0) return false; // such as milliseconds since 1970
    return data.slice(2, SCHEMA_HEADER_BYTES).reduce((id, byte) => id * 256 + byte, 0) || false;
}

/** A key for one line of a table. One of 8 bytes is more often a number. @param {Bytes | null} bytes */
export function inlineKey(bytes) {
    return bytes?.size === LONG_BYTES ? inline(bytes, true) : inlineWithSchema(bytes);
}

/** A key or value for one line of a table, with its schema id. @param {Bytes | null} bytes */
export function inlineWithSchema(bytes) {
    const id = schemaId(bytes);
    const text = textAfterSchema(bytes);
    const shown = bytes && text ? { ...bytes, text } : bytes;
    return [id !== false && [el("span.badge", {}, `schema ${id}`), " "], inline(shown, true)];
}

/** @param {Bytes | null} bytes @param {boolean} isOneLine line ends and tabs become signs */
export function inline(bytes, isOneLine = false) {
    if (!bytes?.size) return el("i.muted", {}, bytes ? "empty" : "null");

    const whole = bytes.text ?? (nearlyText(decode(bytes)) || hex(decode(bytes)));
    const text = isOneLine ? whole.replace(/[\t\n\r]/g, (blank) => SIGNS[blank]) : whole;
    const number = longNumber(bytes);
    return el(
        bytes.text === undefined ? "code.literal" : "code",
        {},
        number ? [number, el("span.muted", {}, ` · ${text}`)] : text,
        bytes.is_cut && "…",
    );
}
