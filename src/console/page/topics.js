// Topics: what is stored?

import { addressOf, addressWith } from "./address.js";
import { get } from "./api.js";
import { el } from "./dom.js";
import { UNKNOWN, count, duration, plural, size } from "./format.js";
import { clusterNotice, groupCount, groupTable, noGroups } from "./groups.js";
import {
    PAGE_ROWS,
    barColumn,
    button,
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
    table,
} from "./parts.js";

/** @typedef {import("./api.js").Topic} Topic */

export const FIRST_TOPIC_ADVICE = "With ./run or --auto-create-topics, the first record creates its topic:";

const MAIN_SETTINGS =
    /^(cleanup\.policy|compression\.type|max\.message\.bytes|(retention|segment)\.(ms|bytes))$/;

export function loadingNotice() {
    const text = "Iggy may still be loading partitions, so some numbers of records and sizes are unknown.";
    return el("p.notice", { "data-key": "loading" }, text);
}

/**
 * The number includes records that compaction has removed.
 * @param {string | null} records @param {string | null | undefined} policy
 */
function recordCount(records, policy) {
    return [Number(records) > 0 && Boolean(policy?.includes("compact")) && muted("at most "), count(records)];
}

/** The limits by time and by size that delete records. @param {import("./api.js").TopicRow} row */
function retentionText({ cleanup_policy: policy, retention_ms: ms, retention_bytes: bytes }) {
    if (policy === null) return UNKNOWN;

    const limits = [Number(ms) >= 0 && duration(Number(ms)), Number(bytes) >= 0 && size(Number(bytes))];
    const text = policy.includes("delete") && limits.filter(Boolean).join(" or ");
    return text ? el("span", { title: "A size is that of each partition" }, text) : muted("no limit");
}

/**
 * Makes a view that lists the topics.
 * @param {string} title
 * @param {string} advice
 * @param {(name: string) => Element} linkOf
 * @returns {import("./parts.js").View}
 */
export function topicList(title, advice, linkOf) {
    return async ({ search, sort, skip }) => {
        const { topics, gateways, needs } = await get("topics", { search, sort, skip, limit: PAGE_ROWS });
        const example = !topics.total && !search && (await kcatCommand("-P -t greetings", "echo hello"));

        const none = () => {
            if (!example) return empty("No topic matches", `No name contains “${search}”.`);
            if (needs.topics) return empty("No topic that you may describe", "Other topics can exist.");
            return empty("No topics to show", FIRST_TOPIC_ADVICE, command(example));
        };
        const rows = () =>
            table(topics.items, (row) => row.name, [
                { title: "Topic", style: "name", sort: "name", cell: (row) => linkOf(row.name) },
                { title: "Partitions", style: "number.wide", cell: (row) => count(row.partitions) },
                { title: "Groups", style: "number.wide", cell: (row) => groupCount(row.groups, needs) },
                {
                    title: "Records",
                    style: "number",
                    sort: "records",
                    cell: (row) => recordCount(row.records, row.cleanup_policy),
                },
                { title: "Size", style: "number", sort: "size", cell: (row) => size(row.size_bytes) },
                barColumn(topics.items, (row) => row.size_bytes),
                { title: "Cleanup", style: "wide", cell: (row) => row.cleanup_policy || UNKNOWN },
                { title: "Retention", style: "wide", cell: retentionText },
                { title: "Iggy stream", style: "name.wide", cell: (row) => row.stream ?? UNKNOWN },
            ]);

        return () => [
            heading(
                title,
                [plural(topics.total, "topic"), needs.topics && " that you may describe", topics.total > 0 && advice],
                searchBox("Search topics"),
            ),
            clusterNotice(gateways),
            needsNotice(needs, "topics", "groups", "cluster"),
            topics.items.some((row) => row.records === null) && loadingNotice(),
            el("section.card", {}, topics.total ? [rows(), pager(topics)] : none()),
        ];
    };
}

export const topicsView = topicList("Topics", "", (name) => link(name, "topic", { name }));

/** A long number of ms or bytes in a readable unit. @param {string} name @param {string | null} value */
function settingHint(name, value) {
    const number = Number(value);
    if (name.includes("retention.") && number === -1) return "no limit";
    if (!Number.isSafeInteger(number) || number < 1000) return "";
    if (name.endsWith(".ms")) return duration(number);
    return name.endsWith(".bytes") ? size(number) : "";
}

/** @param {Topic["settings"]} settings @param {boolean} showsAll */
function settingsCard(settings, showsAll) {
    if (!settings) return card("Settings", empty("Not allowed", "You need DescribeConfigs on the topic."));

    const ownFirst = settings
        .filter(({ name, is_default }) => showsAll || !is_default || MAIN_SETTINGS.test(name))
        .sort((a, b) => Number(a.is_default) - Number(b.is_default));
    const lines = ownFirst.map(({ name, value, is_default }) =>
        el(
            "div",
            { "data-key": name },
            el("dt", {}, is_default ? name : el("strong", {}, name)),
            el("dd", {}, muted(settingHint(name, value)), " ", el("code", {}, value || UNKNOWN)),
        ),
    );

    const footer = el(
        "footer",
        {},
        muted(ownFirst.every((row) => row.is_default) ? "All are defaults" : "Bold: set for this topic"),
        showsAll
            ? button("Show fewer", addressWith({ settings: null }))
            : button(`Show all ${settings.length}`, addressWith({ settings: "all" })),
    );
    return card("Settings", [el("dl.pairs", {}, lines), footer]);
}

/** @param {Topic} topic */
function partitionsCard({ name, partitions, may_read }) {
    return card("Partitions", [
        table(partitions.items, (row) => row.partition, [
            {
                title: "Partition",
                cell: ({ partition }) =>
                    may_read
                        ? link(String(partition), "records", { topic: name, partition })
                        : String(partition),
            },
            { title: "Start offset", style: "number", cell: (row) => count(row.start) },
            { title: "End offset", style: "number", cell: (row) => count(row.end) },
            { title: "Size", style: "number", cell: (row) => size(row.size_bytes) },
            barColumn(partitions.items, (row) => row.size_bytes),
        ]),
        pager(partitions),
    ]);
}

/** @param {Topic} topic */
function readersCard({ name, groups, gateways, needs }) {
    if (!groups) return card("Read by", empty("Not known yet", "The server is reading the offsets."));

    const none = noGroups(needs, empty("No consumer group", "A group appears here when it reads this topic."));
    const all = groups.next !== null && link(`All ${count(groups.total)}`, "groups", { topic: name });
    return card("Read by", [clusterNotice(gateways), groups.total ? groupTable(groups.items) : none], all);
}

/** @type {import("./parts.js").View} */
export async function topicView({ name, skip, settings }) {
    const topic = await get("topic", { name, skip, limit: PAGE_ROWS });
    const href = addressOf("records", { topic: name });
    const policy = topic.settings?.find((setting) => setting.name === "cleanup.policy");

    return () => [
        heading(
            topic.name,
            [
                link("All topics", "topics"),
                topic.stream !== null && ` · Stored as ${topic.iggy_topic} in the Iggy stream ${topic.stream}`,
            ],
            topic.may_read && el("a.button.primary", { href }, "Show records"),
        ),
        needsNotice(topic.needs, "groups", "cluster"),
        figures({
            Records: recordCount(topic.records, policy?.value),
            Size: size(topic.size_bytes),
            Partitions: count(topic.partitions.total),
            Groups: groupCount(topic.groups?.total, topic.needs),
        }),
        el(
            "div.columns.uneven",
            {},
            el("div.stack", {}, partitionsCard(topic), readersCard(topic)),
            settingsCard(topic.settings, settings === "all"),
        ),
    ];
}
