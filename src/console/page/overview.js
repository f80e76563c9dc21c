// Overview: is the server well?

import { get } from "./api.js";
import { refusedBadge, refusedCard } from "./clients.js";
import { el } from "./dom.js";
import { count, duration, rounded, size } from "./format.js";
import { isCurrent } from "./freshness.js";
import { clusterNotice, groupCount, groupTable, noGroups, rebalancingTable } from "./groups.js";
import {
    card,
    command,
    empty,
    figures,
    heading,
    kcatCommand,
    link,
    muted,
    needsNotice,
    stateBadge,
} from "./parts.js";
import { plot } from "./plot.js";
import { FIRST_TOPIC_ADVICE, loadingNotice } from "./topics.js";

/** @typedef {import("./api.js").Overview} Overview */

/** @param {Overview} overview */
function summary({ ready, problem, backend, version, now, started_at, user, refused, partition_health }) {
    const facts = [
        { embedded: "Embedded log", iggy: "In front of Apache Iggy" }[backend] ?? "No storage",
        `version ${version}`,
        `up for ${duration(Math.ceil((now - started_at) / 1000) * 1000)}`,
        user && `logged in as ${user}`,
    ];
    const state = ready ? stateBadge("Ready", "good") : stateBadge("Not ready", "bad");
    const health = partition_health?.offline && isCurrent("askedAt") ? stateBadge("Partitions offline", "bad") : null;
    return [
        heading(["Overview", state, health, refusedBadge(refused ?? [], now)], facts.filter(Boolean).join(" · ")),
        problem && el("p.notice.bad", {}, problem),
    ];
}

/** @param {Overview} overview */
function totalFigures({ totals, disk, partition_health: health, needs }) {
    // A zero would say that the broker has none.
    const stored = needs.topics && !totals?.topics ? null : totals;
    return figures({
        Topics: link(count(stored?.topics), "topics"),
        Partitions: count(stored?.partitions),
        ...(health && { "Under-replicated": count(health.under_replicated), Offline: count(health.offline) }),
        Groups: link(groupCount(totals?.groups, needs), "groups"),
        Records: count(stored?.records),
        Stored: size(stored?.size_bytes),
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
function lagCard({ greatest_lag: groups, gateways, needs }) {
    const none = groups
        ? noGroups(needs, empty("No consumer group", "The groups with the most unread records appear here."))
        : empty("Not known now", "Lag appears when the server has read the offsets.");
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
                line("Iggy node", address, stateBadge(state, { up: "good", down: "bad", outvoted: "bad" }[state] ?? "")),
            ),
        ),
    );
}

/** @type {import("./parts.js").View} */
export async function overviewView() {
    const overview = await get("overview");
    const { totals, traffic, refused, needs } = overview;
    const example =
        totals?.topics === 0 && !overview.user && (await kcatCommand("-P -t greetings", "echo hello"));

    return () => [
        summary(overview),
        example && el("p.notice.good", {}, `No topics yet. ${FIRST_TOPIC_ADVICE}`, command(example)),
        needsNotice(needs, "topics", "groups", "cluster"),
        totals?.records === null && loadingNotice(),
        totalFigures(overview),
        traffic && plots(traffic),
        el(
            "div.columns",
            {},
            el("div.stack", {}, lagCard(overview), rebalancesCard(overview)),
            el("div.stack", {}, serversCard(overview)),
        ),
        refusedCard(refused),
    ];
}
