// Clients: who causes the load, and who fails?

import { get } from "./api.js";
import { el } from "./dom.js";
import { count, dateTime, plural, rounded, size } from "./format.js";
import { PAGE_ROWS, badge, card, empty, heading, link, muted, pager, searchBox, table } from "./parts.js";

/** @typedef {import("./api.js").Client} Client */

const DEFAULT_SORT = "bytes_in";
const RECENT_MS = 300_000;
const ALL_CLIENTS_NEED = "Describe on the cluster, or the Iggy permissions read_servers and read_users";

/** A small line of the facts that are known. @param {(string | null | false)[]} facts */
function factLine(...facts) {
    return el("small", {}, facts.filter(Boolean).join(" · "));
}

/** @param {number | null} time */
function second(time) {
    return dateTime(time).slice(0, 19);
}

/** @param {import("./api.js").Failure} failure */
function subjectLine({ topic, group, setting, at }) {
    return factLine(
        group && `group ${group}`,
        topic && `topic ${topic}`,
        setting && `setting ${setting}`,
        second(at),
    );
}

/** @param {Client} client */
function lastError({ last_error: last, errors }) {
    if (!last) return null;

    return [
        el(last.is_refusal ? "span.refusal" : "span", {}, last.error ?? "Connection closed"),
        muted(` ${last.error ? `in ${last.api} ` : ""}· ${plural(errors, "error")} in all`),
        factLine(last.cause),
        subjectLine(last),
    ];
}

/** @param {Client} row */
function identity(row) {
    const { client, peer, user, library, version, connections } = row;
    return [
        el("strong", {}, client ?? muted("no client id")),
        factLine(peer, user && `user ${user}`, library && `${library} ${version ?? ""}`),
        connections === 0 && factLine(`disconnected, last seen ${second(row.seen_at)}`),
    ];
}

/**
 * @param {string} title
 * @param {"requests" | "bytes_in" | "bytes_out"} sort
 * @returns {import("./parts.js").Column<Client>}
 */
function loadColumn(title, sort) {
    /** @param {number} amount */
    const format = (amount) => (sort === "requests" ? rounded(Math.round(amount * 10) / 10) : size(Math.round(amount), 1000));
    return {
        title,
        sort,
        style: sort === "requests" ? "number.wide" : "number",
        cell: (row) => [`${format(row[sort].per_second)}/s`, factLine(format(row[sort].total))],
    };
}

/** @type {import("./parts.js").Column<Client>[]} */
const COLUMNS = [
    { title: "Client", style: "name", sort: "name", cell: identity },
    { title: "Connections", style: "number.wide", sort: "connections", cell: (row) => count(row.connections) },
    loadColumn("Requests", "requests"),
    loadColumn("Bytes in", "bytes_in"),
    loadColumn("Bytes out", "bytes_out"),
    { title: "Last error", style: "name", sort: "error", cell: lastError },
];

/** @type {import("./parts.js").View} */
export async function clientsView({ search, sort = DEFAULT_SORT, skip }) {
    const { clients, node_id, sees_all } = await get("clients", { search, sort, skip, limit: PAGE_ROWS });
    const scope = `${plural(clients.total, "Kafka client")}${sees_all ? "" : " of your user"}`;

    /** @param {Client} row */
    const keyOf = (row) => JSON.stringify([row.client, row.peer, row.user, row.library, row.version]);
    const none = () =>
        search
            ? empty("No client matches", `No client id, address, user, library or last error contains “${search}”.`)
            : empty("No clients to show", "A Kafka client appears here with its first request.");

    return () => [
        heading(
            "Clients",
            `${scope}, on this broker only (node ${node_id}). Each rate has its total below it.`,
            searchBox("Search clients"),
        ),
        !sees_all && el("p.notice", {}, `For the clients of other users, you need ${ALL_CLIENTS_NEED}.`),
        el(
            "section.card.clients",
            {},
            clients.total ? [table(clients.items, keyOf, COLUMNS, DEFAULT_SORT), pager(clients)] : none(),
        ),
    ];
}

/** @param {import("./api.js").Refusal[]} refused @param {number} now */
export function refusedBadge(refused, now) {
    const recent = refused.filter((row) => now - row.at < RECENT_MS);
    const clients = new Set(recent.map((row) => `${row.peer} ${row.client}`));
    return clients.size > 0 && badge(plural(clients.size, "refused client"), "warning");
}

/** For the overview. @param {import("./api.js").Refusal[] | null} refused */
export function refusedCard(refused) {
    if (!refused) return card("Refused clients", empty("Not allowed", `You need ${ALL_CLIENTS_NEED}.`));

    /** @param {import("./api.js").Refusal} row */
    const keyOf = (row) => JSON.stringify([row.peer, row.client, row.user, row.reason, row.topic, row.group]);

    const content = refused.length
        ? table(refused, keyOf, [
              {
                  title: "Client and reason",
                  style: "name",
                  cell: (row) => [
                      el("strong", {}, row.client ?? row.peer),
                      muted([row.client && ` at ${row.peer}`, row.user && `, user ${row.user}`]),
                      el("div", {}, row.error && el("span.refusal", {}, `${row.error} `), row.reason),
                      subjectLine(row),
                  ],
              },
              { title: "Times", style: "number", cell: (row) => count(row.count) },
          ])
        : empty("None so far", "A refused client appears here with the reason.");
    return card("Refused clients", content, link("All clients", "clients", { sort: "error" }));
}
