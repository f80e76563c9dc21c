// The building blocks of all views.

import { addressOf, addressWith, currentAddress } from "./address.js";
import { get } from "./api.js";
import { el } from "./dom.js";
import { count } from "./format.js";
import { isCurrent } from "./freshness.js";

/** @typedef {import("./dom.js").Content} Content */

/**
 * A view loads its data and returns the function that draws them. isRefresh: the address has not changed.
 * @typedef {(query: import("./address.js").Query, isRefresh: boolean) => Promise<() => Content>} View
 */

/**
 * style: classes of the cells; "wide" hides the column in a narrow card. sort: the API's name for the order.
 * @template Row
 * @typedef {{title: string, cell: (row: Row) => Content, style?: string, sort?: string}} Column
 */

export const PAGE_ROWS = 50;

const LIMITS = {
    topics: "Lists, sums and lag have only the topics that you may describe. For all, you need",
    groups: "Only the groups that you may describe are shown and counted. For all, you need",
    cluster: "For sizes, plots and Iggy's nodes, you need",
};

/** @param {Content} text @param {string} view @param {import("./address.js").Values} [values] */
export function link(text, view, values) {
    return el("a", { href: addressOf(view, values) }, text);
}

/** A link that looks like a button. @param {string} text @param {string | false} href false disables it */
export function button(text, href) {
    return el("a.button", { href, "aria-disabled": !href }, text);
}

/** @param {Content} text */
export function muted(text) {
    return el("span.muted", {}, text);
}

/** @param {string} text @param {string} tone "good", "warning", "bad" or "" */
export function badge(text, tone) {
    return el(`span.badge.${tone}`, {}, text);
}

/**
 * A badge for a state that can change at any time.
 * @param {string} text @param {string} tone @param {keyof import("./freshness.js").Times} time when it was seen
 */
export function stateBadge(text, tone, time = "askedAt") {
    return isCurrent(time) ? badge(text, tone) : el("span.badge", { title: `Last seen: ${text}` }, "Unknown");
}

/**
 * Names the missing permissions that limit a view.
 * @param {import("./api.js").Needs} needs
 * @param {(keyof import("./api.js").Needs)[]} kinds those that matter in the view
 */
export function needsNotice(needs, ...kinds) {
    const lines = kinds.filter((kind) => needs[kind]).map((kind) => el("div", {}, `${LIMITS[kind]} ${needs[kind]}.`));
    return lines.length > 0 && el("div.notice", { "data-key": "needs" }, el("div", {}, lines));
}

/** @param {Content} title @param {Content} subtitle @param {Content} [action] */
export function heading(title, subtitle, action) {
    return el("header.heading", {}, el("div", {}, el("h1", {}, title), el("p", {}, subtitle)), action);
}

/** @param {string} title @param {Content} content @param {Content} [action] */
export function card(title, content, action) {
    const header = el("header", {}, el("h2", {}, title), action);
    return el("section.card", { "data-key": title }, header, content);
}

/** The main numbers of a view. @param {Record<string, Content>} values by their titles */
export function figures(values) {
    return el(
        "dl.figures",
        {},
        Object.entries(values).map(([title, value]) =>
            el("div", { "data-key": title }, el("dt", {}, title), el("dd", {}, value)),
        ),
    );
}

/** @param {string} title @param {Content} advice @param {Content} [action] */
export function empty(title, advice, action) {
    return el("div.empty", {}, el("strong", {}, title), el("p", {}, advice), action);
}

/** A kcat command for this server. @param {string} options @param {string} [input] a command before a pipe */
export async function kcatCommand(options, input) {
    const { gateways, user } = await get("overview");
    const address = gateways.find((gateway) => gateway.is_this)?.address ?? "HOST:PORT";
    return `${input ? `${input} | ` : ""}kcat -b ${address} ${options}${user ? " # add your credentials" : ""}`;
}

/** @param {string} text */
export function command(text) {
    return el("code.command", {}, text);
}

/** @param {number} share from 0 to 1 @param {string} tone */
export function bar(share, tone = "") {
    const width = `${share > 0 ? Math.max(share * 100, 1.5).toFixed(1) : 0}%`;
    return el(`svg.bar.${tone}`, { "aria-hidden": true }, el("rect", { width, height: "100%", rx: 3 }));
}

/**
 * A column of bars that compares each row with the greatest.
 * @template Row
 * @param {Row[]} rows
 * @param {(row: Row) => string | number | bigint | null} valueOf
 * @param {string} [tone]
 * @returns {Column<Row>}
 */
export function barColumn(rows, valueOf, tone) {
    const greatest = Math.max(1, ...rows.map((row) => Number(valueOf(row))));
    return { title: "", style: "bars.wide", cell: (row) => bar(Number(valueOf(row)) / greatest, tone) };
}

/**
 * @template Row
 * @param {Row[]} rows
 * @param {(row: Row) => string | number} keyOf identifies a row across refreshes
 * @param {Column<Row>[]} columns
 */
export function table(rows, keyOf, columns, defaultSort = "name") {
    const order = currentAddress().query.sort ?? defaultSort;
    const titles = columns.map(({ title, style = "", sort }) =>
        el(
            `th.${style}`,
            { "aria-sort": sort === order && (sort === "name" ? "ascending" : "descending") },
            sort ? el("a", { href: addressWith({ sort, skip: null }), title: "Sort" }, title) : title,
        ),
    );

    const lines = rows.map((row) =>
        el(
            "tr",
            { "data-key": keyOf(row) },
            columns.map(({ cell, style = "" }) => el(`td.${style}`, {}, cell(row))),
        ),
    );

    const head = el("thead", {}, el("tr", {}, titles));
    return el("div.table", {}, el("table", {}, head, el("tbody", {}, lines)));
}

/** @param {import("./api.js").List<unknown>} list @param {string} parameter holds the position in the list */
export function pager({ total, skip, next, items }, parameter = "skip") {
    if (skip === 0 && next === null) return null;

    const previous = Math.max(Math.min(skip, total) - PAGE_ROWS, 0);
    const range = items.length ? `${count(skip + 1)}–${count(skip + items.length)}` : "None";
    return el(
        "footer",
        {},
        muted(`${range} of ${count(total)}`),
        button("Previous", skip > 0 && addressWith({ [parameter]: previous || null })),
        button("Next", next !== null && addressWith({ [parameter]: next })),
    );
}

/** The field for the parameter "search". @param {string} label */
export function searchBox(label) {
    const value = currentAddress().query.search ?? "";
    return el(
        "label.search",
        {},
        el("input", { type: "search", value, placeholder: label, "aria-label": label, maxlength: 249 }),
        el("kbd", { "aria-hidden": true }, "/"),
    );
}
