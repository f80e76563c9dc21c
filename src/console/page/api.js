// The client of /api/v1/ (docs/internals/CONSOLE_API.md). Offsets, lag and numbers of records are strings.

import { queryText } from "./address.js";

/**
 * @template T
 * @typedef {{total: number, skip: number, next: number | null, items: T[]}} List
 */

/**
 * @typedef {{topics: string | null, groups: string | null, cluster: string | null}} Needs
 * @typedef {{node_id: number, address: string, is_this: boolean}} Gateway
 * @typedef {{id: string, name: string, state: string | null, members: number | null, coordinator: number,
 *     topics: number, lag: string | null, lag_at_least: string, lost: string, beyond_end: number,
 *     recent_rebalances: number}} GroupRow
 * @typedef {{rebalance: number, at: number, cause: string, reason: string, member: string | null,
 *     instance: string | null, client: string | null, host: string | null, client_reason: string | null,
 *     topic: string | null, timeout_ms: number | null, others: number}} RebalanceEvent
 * @typedef {{total: number, recent: number, restricted: boolean, events: RebalanceEvent[]}} Rebalances
 * @typedef {{name: string, is_pattern: boolean, topics: number | null}} Subscribed
 * @typedef {{total: number, items: Subscribed[]}} Subscription
 * @typedef {{id: string, name: string, state: string | null, type: string | null, assignor: string | null,
 *     coordinator: number, lag: string | null, lag_at_least: string | null, gateways: Gateway[],
 *     lost: string | null, beyond_end: number | null, needs: Needs,
 *     rebalances: Rebalances | null, unmatched: Subscribed[] | null,
 *     members: List<{id: string, instance: string | null, client: string, host: string,
 *         partitions: number | null, subscription: Subscription | null}> | null,
 *     partitions: List<{topic: string, partition: number, committed: string | null, end: string | null,
 *         lag: string | null, lost: string, beyond_end: number, member: string | null,
 *         client: string | null}>}} Group
 *
 * @typedef {{name: string, partitions: number, records: string | null, size_bytes: number | null,
 *     groups: number | null, cleanup_policy: string | null, retention_ms: string | null,
 *     retention_bytes: string | null, stream: string | null}} TopicRow
 * @typedef {{name: string, records: string, size_bytes: number | null, may_read: boolean,
 *     stream: string | null, iggy_topic: string | null,
 *     settings: {name: string, value: string | null, is_default: boolean}[] | null,
 *     groups: List<GroupRow> | null, gateways: Gateway[], needs: Needs,
 *     partitions: List<{partition: number, start: string | null, end: string | null,
 *         size_bytes: number | null}>}} Topic
 *
 * @typedef {{size: number, text?: string, base64?: string, is_cut: boolean}} Bytes
 * @typedef {{offset: string, timestamp: string | null, compression: string, key: Bytes | null,
 *     value: Bytes | null, headers_count: number, headers: {key: string, value: Bytes | null}[],
 *     problem?: string | null}} KafkaRecord
 * @typedef {{topic: string, partition: number, start: string, end: string, first: string, next: string,
 *     read_bytes: number, records: KafkaRecord[]}} Records
 * @typedef {{partition: number, count: string, end: string}} End
 *
 * @typedef {{step_ms: number, end: number, records_in: number[], bytes_in: number[], bytes_out: number[],
 *     latency_mean_ms: (number | null)[], latency_max_ms: (number | null)[]}} Traffic
 * @typedef {{ready: boolean, problem: string | null, version: string, backend: string, user: string | null,
 *     now: number, started_at: number, traffic: Traffic | null, greatest_lag: GroupRow[] | null,
 *     most_rebalances: GroupRow[] | null, needs: Needs,
 *     totals: {topics: number, partitions: number, records: string | null, size_bytes: number | null,
 *         groups: number | null} | null,
 *     gateways: Gateway[],
 *     disk: {free_bytes: number, size_bytes: number} | null,
 *     iggy_nodes: {address: string, state: string}[] | null,
 *     partition_health: {under_replicated: number, offline: number} | null,
 *     refused: Refusal[] | null}} Overview
 *
 * @typedef {{at: number, error: string | null, topic: string | null, group: string | null,
 *     setting: string | null}} Failure
 * @typedef {Failure & {count: number, peer: string, client: string | null, user: string | null,
 *     reason: string}} Refusal
 * @typedef {{total: number, per_second: number}} Load
 * @typedef {{client: string | null, peer: string, user: string | null, library: string | null,
 *     version: string | null, connections: number, seen_at: number | null, requests: Load, bytes_in: Load,
 *     bytes_out: Load, errors: number,
 *     last_error: Failure & {api: string | null, cause: string | null, is_refusal: boolean} | null}} Client
 *
 * @typedef {{overview: Overview, topic: Topic, records: Records,
 *     topics: {topics: List<TopicRow>, gateways: Gateway[], needs: Needs},
 *     groups: {groups: List<GroupRow>, gateways: Gateway[], needs: Needs}, group: Group,
 *     clients: {node_id: number, sees_all: boolean, clients: List<Client>},
 *     ends: {id: string, partitions: List<End>}}} Routes
 */

const TIMEOUT_MS = 30_000;

/** @type {import("./freshness.js").Times} */
let times = { askedAt: 0, measuredAt: 0 };

/** The times of the requests that begin from now until the next call. Their answers update the result. */
export function trackTimes() {
    times = { askedAt: Date.now(), measuredAt: Date.now() };
    return times;
}

export class ApiError extends Error {
    /**
     * @param {number} status of HTTP, or 0 without an answer
     * @param {string} message
     * @param {boolean} isPending the server goes on working, and a later request gets the result
     */
    constructor(status, message, isPending = false) {
        super(message);
        this.status = status;
        this.isPending = isPending;
    }

    /** Whether the same request can succeed later. A login is not repeated: each try opens a dialog. */
    get isTemporary() {
        return ![400, 401, 403].includes(this.status);
    }
}

/**
 * Asks the server. Every failure is an ApiError.
 * @template {keyof Routes} Route
 * @param {Route} route
 * @param {import("./address.js").Values} values
 * @returns {Promise<Routes[Route]>}
 */
export async function get(route, values = {}) {
    // The page's own URL can hold a user name and password, which fetch refuses.
    const url = new URL(`api/v1/${route}${queryText(values)}`, location.origin + location.pathname);
    const tracked = times;
    const response = await fetch(url, { signal: AbortSignal.timeout(TIMEOUT_MS) }).catch(() => {
        throw new ApiError(0, "check that the server is running");
    });

    const body = await response.json().catch(() => null);
    if (!response.ok || !body) {
        const message = body?.error ?? `the answer has HTTP status ${response.status}`;
        throw new ApiError(response.status, message, body?.is_pending);
    }

    tracked.measuredAt = Math.min(tracked.measuredAt, Date.now() - (body.age_ms ?? 0));
    return body;
}
