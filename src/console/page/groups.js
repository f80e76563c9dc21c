// Groups: why is a consumer behind, and why does its group rebalance?

import { get } from "./api.js";
import { el } from "./dom.js";
import { UNKNOWN, clock, count, dateTime, duration, plural } from "./format.js";
import {
    PAGE_ROWS,
    badge,
    barColumn,
    card,
    command,
    empty,
    figures,
    heading,
    kcatCommand,
    link,
    muted,
    needsNotice,
    pager,
    searchBox,
    stateBadge,
    table,
} from "./parts.js";

/** @typedef {import("./api.js").Group} Group */
/** @typedef {import("./api.js").GroupRow} GroupRow */
/** @typedef {import("./api.js").Rebalances} Rebalances */
/** @typedef {import("./api.js").Subscribed} Subscribed */

const REBALANCING = ["PreparingRebalance", "CompletingRebalance", "Assigning", "Reconciling"];
const NO_NAME = "(empty name)";

/**
 * @param {{state: string | null, coordinator: number}} group
 * @param {keyof import("./freshness.js").Times} time
 */
function groupState({ state, coordinator }, time = "measuredAt") {
    if (state === null) return stateBadge(`On broker ${coordinator}`, "", time);
    if (REBALANCING.includes(state)) return el("span", { title: state }, stateBadge("Rebalancing", "warning", time));
    return stateBadge(state, state === "Stable" ? "good" : "", time);
}

/**
 * The lag of a group or of one partition, with what the number cannot say.
 * @param {{lag: string | null, lag_at_least?: string | null, lost: string | null, beyond_end: number | null}} row
 */
function lagText({ lag, lag_at_least: known, lost, beyond_end: beyond }) {
    const partial = Number(known) ? [muted("at least "), count(known)] : !beyond && muted("unknown");
    return [
        lag === null ? partial : count(lag),
        Boolean(beyond) && el("small.refusal", {}, Number(known) ? " partly beyond the end" : "beyond the end"),
        Number(lost) > 0 && el("small.refusal", {}, ` ${count(lost)} lost`),
    ];
}

/** A group with offsets only in hidden topics need not be at their end. @param {GroupRow} row */
function rowLag(row) {
    return lagText(row.topics || row.lag !== "0" ? row : { ...row, lag: null });
}

/**
 * Without the permission, a zero would say that no group exists.
 * @param {number | null | undefined} number @param {import("./api.js").Needs} needs
 */
export function groupCount(number, needs) {
    return count(needs.groups && !number ? null : number);
}

/** Stands for an empty list of groups. @param {import("./api.js").Needs} needs @param {Element} otherwise */
export function noGroups(needs, otherwise) {
    return needs.groups ? empty("No group that you may describe", "Other groups can exist.") : otherwise;
}

/** In a cluster, a gateway has only a part of the groups. @param {import("./api.js").Gateway[]} gateways */
export function clusterNotice(gateways) {
    const text = `Only this broker's groups are shown. Each of the ${gateways.length} brokers has its own.`;
    return gateways.length > 1 && el("p.notice", { "data-key": "cluster" }, text);
}

/** @param {GroupRow} row */
function groupLink({ id, name }) {
    return link(name || NO_NAME, "group", { id });
}

/** @param {GroupRow} row */
function recentRebalances(row) {
    return el("span", { title: "In the last 10 minutes" }, count(row.recent_rebalances));
}

/** @param {GroupRow[]} rows */
export function rebalancingTable(rows) {
    return table(rows, (row) => row.id, [
        { title: "Group", style: "name", cell: groupLink },
        { title: "State", style: "wide", cell: groupState },
        { title: "In 10 minutes", style: "number", cell: recentRebalances },
        barColumn(rows, (row) => row.recent_rebalances, "lag"),
    ]);
}

/** @param {import("./api.js").GroupRow[]} rows @param {boolean} isSortable */
export function groupTable(rows, isSortable = false) {
    const [byName, byLag] = isSortable ? ["name", "lag"] : [];
    const rebalances = { title: "Rebalances", style: "number.wide", sort: "rebalances", cell: recentRebalances };
    return table(rows, (row) => row.id, [
        { title: "Group", style: "name", sort: byName, cell: groupLink },
        { title: "State", cell: groupState },
        { title: "Members", style: "number.wide", cell: (row) => count(row.members) },
        { title: "Lag", style: "number", sort: byLag, cell: rowLag },
        barColumn(rows, (row) => row.lag_at_least, "lag"),
        ...(isSortable ? [rebalances] : []),
    ]);
}

/** @type {import("./parts.js").View} */
export async function groupsView({ search, topic, sort, skip }) {
    const { groups, gateways, needs } = await get("groups", { search, topic, sort, skip, limit: PAGE_ROWS });
    const example = !groups.total && !search && (await kcatCommand("-G readers greetings"));

    const subtitle = [
        plural(groups.total, "consumer group"),
        topic && ` of the topic ${topic}`,
        needs.groups && " that you may describe",
    ];
    const none = () =>
        example
            ? empty(
                  "No groups to show",
                  "Start a consumer with a group id, and its lag appears here.",
                  command(example),
              )
            : empty("No group matches", `No name contains “${search}”.`);

    return () => [
        heading("Groups", subtitle, searchBox("Search groups")),
        clusterNotice(gateways),
        needsNotice(needs, "groups", "topics"),
        el(
            "section.card",
            {},
            groups.total ? [groupTable(groups.items, true), pager(groups)] : search ? none() : noGroups(needs, none()),
        ),
    ];
}

/** @param {Group} group */
function otherGatewayCard({ coordinator, gateways }) {
    const address = gateways.find((gateway) => gateway.node_id === coordinator)?.address ?? UNKNOWN;
    const advice = `Open the console of broker ${coordinator}, whose Kafka address is ${address}.`;
    return el("section.card", {}, empty("Another broker coordinates this group", advice));
}

/** The reason for lag that the group's state shows, or false. @param {Group} group */
function diagnosis({ state, members, partitions, lag, beyond_end, needs }) {
    if (REBALANCING.includes(state ?? "")) return "The group is rebalancing. Moving partitions are not read.";
    if (beyond_end || (needs.topics && !partitions.total)) return false;
    if (lag === null && !partitions.total) return "The lag is not known: no committed offset was found.";
    if (lag === null) return "The whole lag is not known: a partition that the group reads has no commit.";
    if (!Number(lag) || !members) return false;
    if (!members.total) return "The group has unread records and no members. Check that its consumers run.";

    const isUnread = partitions.items.some((row) => Number(row.lag) && row.member === null);
    return isUnread && "Some partitions with lag have no member. Check the members' subscriptions.";
}

/** Advice on committed offsets outside their partitions. @param {Group} group */
function offsetAdvice({ lost, beyond_end: beyond }) {
    return [
        Number(lost) > 0 &&
            `The group has lost ${plural(lost ?? 0, "record")}, deleted before its committed offsets got there.` +
                " The lag counts only the stored ones. With auto.offset.reset=latest, a consumer skips those too.",
        Boolean(beyond) &&
            `The committed offset is beyond the end in ${plural(beyond ?? 0, "partition")}.` +
                " The group can skip the records up to that offset. Stop it, and reset its offsets.",
    ];
}

/** Advice on subscriptions that deliver no records, or false. @param {Group} group */
function subscriptionAdvice({ unmatched, members, rebalances }) {
    if (unmatched?.length) {
        const sentences = unmatched.flatMap(({ name, is_pattern }) => [
            is_pattern ? "The subscribed pattern “" : "The subscribed topic “",
            el("bdi", {}, name),
            is_pattern ? "” matches no topic that its consumer may describe. " : "” does not exist. ",
        ]);
        return [...sentences, "Check the spelling."];
    }

    // With the classic protocol, the client matches its pattern, and sends only the topics.
    const hasNone = !rebalances?.restricted && members?.items.some((row) => row.subscription?.total === 0);
    return hasNone && "A member subscribes to no topic. If it uses a pattern, check the spelling.";
}

/**
 * Advice on a client that leaves and returns, or false. Only Java's classic consumer says why it has left.
 * With the consumer protocol, librdkafka leaves only at its next poll, so its session can expire first.
 * @param {Rebalances} rebalances
 */
function slowClientAdvice({ recent, total, events }) {
    const latest = events.filter((event) => event.rebalance > total - recent);
    const repeated = latest.find(({ client, host }) => {
        const own = latest.filter((event) => event.client === client && event.host === host);
        return /(left|timeout).*joined.*(left|timeout)/.test(own.map((event) => event.cause).join());
    });
    if (!repeated) return false;

    return [
        repeated.client ? ["The client “", el("bdi", {}, repeated.client), "”"] : "A client",
        " leaves and joins repeatedly. Unless it was restarted or disconnected, it probably takes",
        " longer than max.poll.interval.ms between two polls.",
        " Raise that setting, or process fewer records at a time.",
    ];
}

/** @param {import("./api.js").RebalanceEvent} event */
function reasonCell({ reason, timeout_ms, others, member, client, instance, host, topic, client_reason }) {
    const subject = [client, instance && `instance ${instance}`, host?.replace(/^\//, ""), topic];
    return [
        reason[0].toUpperCase() + reason.slice(1),
        timeout_ms !== null && ` (${duration(timeout_ms)})`,
        others > 0 && muted(` and ${count(others)} more`),
        el("small", { title: member ?? false }, subject.filter(Boolean).join(" · ")),
        client_reason && el("small", {}, "The client's reason: ", el("bdi", {}, client_reason)),
    ];
}

/** @param {Rebalances} rebalances */
function rebalanceTable({ events, restricted }) {
    if (!events.length) return empty("None to show", "The reason of the next rebalance appears here.");

    return [
        table(events, (row) => `${row.rebalance} ${row.cause}`, [
            { title: "Reason", style: "name", cell: reasonCell },
            { title: "Rebalance", style: "number.wide", cell: (row) => count(row.rebalance) },
            {
                title: "Time",
                style: "number",
                cell: ({ at }) => [clock(at), el("small", {}, dateTime(at).slice(0, 10))],
            },
        ]),
        restricted && el("footer", {}, muted("Some details need the permission to describe all topics.")),
    ];
}

/** Only an offset within its partition has records to show. @param {Group["partitions"]["items"][0]} row */
function committedCell({ topic, partition, committed: offset, lost, beyond_end }) {
    if (offset === null) return muted("no commit");
    if (beyond_end) return count(offset);
    if (lost === "0") return link(count(offset), "records", { topic, partition, offset });

    const start = String(BigInt(offset) + BigInt(lost));
    return [count(offset), el("small", {}, " start ", link(count(start), "records", { topic, partition, offset: start }))];
}

/** @param {Group} group */
function lagTable({ partitions, needs }) {
    if (!partitions.total) {
        const where = needs.topics ? " in a topic that you may describe" : "";
        return empty("No partitions", `The group has no commit and no assignment${where}.`);
    }

    return [
        table(partitions.items, (row) => `${row.topic} ${row.partition}`, [
            { title: "Topic", style: "name", cell: (row) => link(row.topic, "topic", { name: row.topic }) },
            { title: "Partition", style: "number", cell: (row) => String(row.partition) },
            {
                title: "Read by",
                style: "name.wide",
                cell: ({ member, client }) =>
                    member === null ? muted(UNKNOWN) : el("span", { title: member }, client || member),
            },
            { title: "Committed", style: "number", cell: committedCell },
            { title: "End offset", style: "number.wide", cell: (row) => count(row.end) },
            { title: "Lag", style: "number", cell: (row) => (row.committed === null ? UNKNOWN : lagText(row)) },
            barColumn(partitions.items, (row) => row.lag, "lag"),
        ]),
        pager(partitions),
    ];
}

/** @param {Subscribed} entry */
function subscribedLine({ name, is_pattern, topics }) {
    if (topics && !is_pattern) return el("div", {}, link(name, "topic", { name }));

    const note =
        topics === 0
            ? badge(is_pattern ? "no match" : "missing", "warning")
            : muted(topics === null ? "not matched yet" : plural(topics, "topic"));
    return el("div", {}, is_pattern && muted("pattern "), el("bdi", {}, name || NO_NAME), " ", note);
}

/** @param {import("./api.js").Subscription | null} subscription @param {boolean} isRestricted */
function subscriptionCell(subscription, isRestricted) {
    if (!subscription?.total) return muted(subscription && !isRestricted ? "no topic" : UNKNOWN);

    const { total, items } = subscription;
    const more = total - items.length;
    return [...items.map(subscribedLine), more > 0 && muted(`and ${count(more)} more`)];
}

/** @param {Group["members"]} members @param {boolean} isRestricted */
function memberTable(members, isRestricted) {
    if (!members) return empty("Not allowed", "You need Describe on each topic that the members read.");
    if (!members.total) return empty("No members", "No consumer is in this group now.");

    return [
        table(members.items, (row) => row.id, [
            {
                title: "Client",
                style: "name",
                cell: ({ client, instance }) => [
                    client || UNKNOWN,
                    instance && el("small", {}, `instance ${instance}`),
                ],
            },
            {
                title: "Subscription",
                style: "name",
                cell: (row) => subscriptionCell(row.subscription, isRestricted),
            },
            { title: "Member id", style: "name.wide", cell: (row) => el("code.muted", {}, row.id) },
            { title: "Host", style: "wide", cell: (row) => el("code", {}, row.host.replace(/^\//, "")) },
            { title: "Partitions", style: "number", cell: (row) => count(row.partitions) },
        ]),
        pager(members, "members_skip"),
        isRestricted && el("footer", {}, muted("Only topics that you may describe, and your own patterns.")),
    ];
}

/** @type {import("./parts.js").View} */
export async function groupView({ id, skip, members_skip }) {
    const group = await get("group", { id, skip, members_skip, limit: PAGE_ROWS });
    const title = () =>
        heading([el("bdi", {}, group.name || NO_NAME), groupState(group, "askedAt")], link("All groups", "groups"));
    const { rebalances } = group;
    if (!rebalances) return () => [title(), otherGatewayCard(group)];

    const reasons = [...offsetAdvice(group), subscriptionAdvice(group), slowClientAdvice(rebalances) || diagnosis(group)];
    return () => [
        title(),
        ...reasons.map((reason) => reason && el("p.notice.warning", {}, el("span", {}, reason))),
        needsNotice(group.needs, "topics"),
        figures({
            Lag: lagText(group.partitions.total ? group : { ...group, lag: null }),
            Members: count(group.members?.total),
            Rebalances: [count(rebalances.total), el("small", {}, ` (${count(rebalances.recent)} in 10 min)`)],
            Protocol: group.type || UNKNOWN,
            Assignor: group.assignor || UNKNOWN,
        }),
        card("Lag by partition", lagTable(group)),
        card("Members", memberTable(group.members, rebalances.restricted)),
        card("Last rebalances", rebalanceTable(rebalances)),
    ];
}
