// Groups: why is a consumer behind?

import { get } from "./api.js";
import { el } from "./dom.js";
import { UNKNOWN, count, plural } from "./format.js";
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
    pager,
    searchBox,
    table,
} from "./parts.js";

/** @typedef {import("./api.js").Group} Group */

const REBALANCING = ["PreparingRebalance", "CompletingRebalance", "Assigning", "Reconciling"];
const NO_NAME = "(empty name)";

/** @param {{state: string | null, coordinator: number}} group */
function stateBadge({ state, coordinator }) {
    if (state === null) return badge(`On broker ${coordinator}`, "");
    if (REBALANCING.includes(state)) return el("span.badge.warning", { title: state }, "Rebalancing");
    return badge(state, state === "Stable" ? "good" : "");
}

/** @param {{lag: string | null, lag_at_least: string | null}} group */
function lagText({ lag, lag_at_least: known }) {
    if (lag !== null) return count(lag);
    return Number(known) ? [muted("at least "), count(known)] : muted("unknown");
}

/** In a cluster, a gateway has only a part of the groups. @param {import("./api.js").Gateway[]} gateways */
export function clusterNotice(gateways) {
    const text = `Only this broker's groups are shown. Each of the ${gateways.length} brokers has its own.`;
    return gateways.length > 1 && el("p.notice", { "data-key": "cluster" }, text);
}

/** @param {import("./api.js").GroupRow[]} rows @param {boolean} isSortable */
export function groupTable(rows, isSortable = false) {
    const [byName, byLag] = isSortable ? ["name", "lag"] : [];
    return table(rows, (row) => row.id, [
        {
            title: "Group",
            style: "name",
            sort: byName,
            cell: ({ id, name }) => link(name || NO_NAME, "group", { id }),
        },
        { title: "State", cell: stateBadge },
        { title: "Members", style: "number.wide", cell: (row) => count(row.members) },
        { title: "Lag", style: "number", sort: byLag, cell: lagText },
        barColumn(rows, (row) => row.lag_at_least, "lag"),
    ]);
}

/** @type {import("./parts.js").View} */
export async function groupsView({ search, topic, sort, skip }) {
    const { groups, gateways } = await get("groups", { search, topic, sort, skip, limit: PAGE_ROWS });
    const example = !groups.total && !search && (await kcatCommand("-G readers greetings"));

    const subtitle = [plural(groups.total, "consumer group"), topic && ` of the topic ${topic}`];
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
        el("section.card", {}, groups.total ? [groupTable(groups.items, true), pager(groups)] : none()),
    ];
}

/** @param {Group} group */
function otherGatewayCard({ coordinator, gateways }) {
    const address = gateways.find((gateway) => gateway.node_id === coordinator)?.address ?? UNKNOWN;
    const advice = `Open the console of broker ${coordinator}, whose Kafka address is ${address}.`;
    return el("section.card", {}, empty("Another broker coordinates this group", advice));
}

/** The reason for lag that the group's state shows, or false. @param {Group} group */
function diagnosis({ state, members, partitions, lag }) {
    if (REBALANCING.includes(state ?? "")) return "The group is rebalancing. Moving partitions are not read.";
    if (lag === null) return "The whole lag is not known: a partition that the group reads has no commit.";
    if (!Number(lag) || !members) return false;
    if (!members.total) return "The group has unread records and no members. Check that its consumers run.";

    const isUnread = partitions.items.some((row) => Number(row.lag) && row.member === null);
    return isUnread && "Some partitions with lag have no member. Check the members' subscriptions.";
}

/** @param {Group["partitions"]} partitions */
function lagTable(partitions) {
    if (!partitions.total) return empty("No partitions", "The group has no commit and no assignment.");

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
            {
                title: "Committed",
                style: "number",
                cell: ({ topic, partition, committed: offset }) =>
                    offset === null
                        ? muted("no commit")
                        : link(count(offset), "records", { topic, partition, offset }),
            },
            { title: "End offset", style: "number.wide", cell: (row) => count(row.end) },
            { title: "Lag", style: "number", cell: (row) => count(row.lag) },
            barColumn(partitions.items, (row) => row.lag, "lag"),
        ]),
        pager(partitions),
    ];
}

/** @param {Group["members"]} members */
function memberTable(members) {
    if (!members) return empty("Not allowed", "The members read a topic that you may not see.");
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
            { title: "Member id", style: "name.wide", cell: (row) => el("code.muted", {}, row.id) },
            { title: "Host", cell: (row) => el("code", {}, row.host.replace(/^\//, "")) },
            { title: "Partitions", style: "number", cell: (row) => count(row.partitions) },
        ]),
        pager(members, "members_skip"),
    ];
}

/** @type {import("./parts.js").View} */
export async function groupView({ id, skip, members_skip }) {
    const group = await get("group", { id, skip, members_skip, limit: PAGE_ROWS });
    const title = () =>
        heading([el("bdi", {}, group.name || NO_NAME), stateBadge(group)], link("All groups", "groups"));
    if (group.state === null) return () => [title(), otherGatewayCard(group)];

    const reason = diagnosis(group);
    return () => [
        title(),
        reason && el("p.notice.warning", {}, reason),
        figures({
            Lag: lagText(group),
            Members: count(group.members?.total),
            Protocol: group.type || UNKNOWN,
            Assignor: group.assignor || UNKNOWN,
        }),
        card("Lag by partition", lagTable(group.partitions)),
        card("Members", memberTable(group.members)),
    ];
}
