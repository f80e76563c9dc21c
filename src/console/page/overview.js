// Overview: is the server well?

import { get } from "./api.js";
import { refusedBadge, refusedCard } from "./clients.js";
import { el } from "./dom.js";
import { count, duration, rounded, size } from "./format.js";
import { clusterNotice, groupTable, rebalancingTable } from "./groups.js";
import { badge, card, command, empty, figures, heading, kcatCommand, link, muted } from "./parts.js";
import { plot } from "./plot.js";
import { FIRST_TOPIC_ADVICE } from "./topics.js";

/** @typedef {import("./api.js").Overview} Overview */

/** @param {Overview} overview */
function summary({ ready, problem, backend, version, now, started_at, user, refused, partition_health }) {
    const facts = [
        { embedded: "Embedded log", iggy: "In front of Apache Iggy" }[backend] ?? "No storage",
        `version ${version}`,
        `up for ${duration(Math.ceil((now - started_at) / 1000) * 1000)}`,
        user && `logged in as ${user}`,
    ];
    const state = ready ? badge("Ready", "good") : badge("Not ready", "bad");
    const health = partition_health?.offline ? badge("Partitions offline", "bad") : null;
    return [
        heading(["Overview", state, health, refusedBadge(refused ?? [], now)], facts.filter(Boolean).join(" · ")),
        problem && el("p.notice.bad", {}, problem),
    ];
}

/** @param {Overview} overview */
function totalFigures({ totals, disk, partition_health: health }) {
    return figures({
        Topics: link(count(totals?.topics), "topics"),
        Partitions: count(totals?.partitions),
        ...(health && { "Under-replicated": count(health.under_replicated), Offline: count(health.offline) }),
        Groups: link(count(totals?.groups), "groups"),
        Records: count(totals?.records),
        Stored: size(totals?.size_bytes),
        ...(disk && {
            "Free disk": [size(disk.free_bytes), el("small", {}, ` of ${size(disk.size_bytes)}`)],
        }),
    });
}

/** @param {import("./api.js").Traffic} traffic */
function plots(traffic) {
    return el(
        "div.plots",
        { "data-key": "plots" },
        plot("Records per second", traffic, rounded, [{ name: "produced", values: traffic.records_in }]),
        plot("Throughput", traffic, (bytes) => `${size(bytes, 1000)}/s`, [
            { name: "in", values: traffic.bytes_in },
            { name: "out", values: traffic.bytes_out },
        ]),
        plot("Produce latency", traffic, duration, [
            { name: "mean", values: traffic.latency_mean_ms },
            { name: "max", values: traffic.latency_max_ms },
        ]),
    );
}

/** @param {Overview} overview */
function lagCard({ greatest_lag: groups, gateways }) {
    const none = groups
        ? empty("No group is behind", "Consumer groups with unread records appear here.")
        : empty("Not known yet", "Lag appears when the server has read the offsets.");
    const all = link("All groups", "groups", { sort: "lag" });
    return card("Highest consumer lag", [clusterNotice(gateways), groups?.length ? groupTable(groups) : none], all);
}

/** @param {Overview} overview */
function rebalancesCard({ most_rebalances: groups }) {
    if (!groups?.length) return null;

    const all = link("All groups", "groups", { sort: "rebalances" });
    return card("Most rebalances", rebalancingTable(groups), all);
}

/** @param {Overview} overview */
function serversCard({ gateways, iggy_nodes }) {
    /** @param {string} name @param {string} address @param {Element | false} state */
    const line = (name, address, state) => el("li", {}, name, state, el("code", {}, address));

    return card(
        "Servers",
        el(
            "ul.servers",
            {},
            gateways.map(({ node_id, address, is_this }) =>
                line(`Broker ${node_id}`, address, is_this && gateways.length > 1 && muted("this one")),
            ),
            iggy_nodes?.map(({ address, state }) =>
                line("Iggy node", address, badge(state, { up: "good", down: "bad", outvoted: "bad" }[state] ?? "")),
            ),
        ),
    );
}

/** @type {import("./parts.js").View} */
export async function overviewView() {
    const overview = await get("overview");
    const { totals, traffic, refused } = overview;
    const example =
        totals?.topics === 0 && !overview.user && (await kcatCommand("-P -t greetings", "echo hello"));

    return () => [
        summary(overview),
        example && el("p.notice.good", {}, `No topics yet. ${FIRST_TOPIC_ADVICE}`, command(example)),
        totalFigures(overview),
        traffic
            ? plots(traffic)
            : el("p.notice", {}, "Plots and sizes need the permission to describe the cluster."),
        el(
            "div.columns",
            {},
            el("div.stack", {}, lagCard(overview), rebalancesCard(overview)),
            el("div.stack", {}, serversCard(overview)),
        ),
        refused && refusedCard(refused),
    ];
}
