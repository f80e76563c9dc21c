/*
 * Finds out whether the cluster log was deleted, so that this gateway needs a restart (G-63). Only
 * answers of Iggy's leader count, because a failed append or poll can also come from a node that loads.
 *
 *   log_check_loss -> GetTopic -+- the same topic                       the log exists
 *                               +- none, MISSES_MAX times in a row      deleted, until a start creates it
 *                               `- another one -> GetStream -+- same    only the topic was recreated
 *                                                            `- other   Iggy has a new data directory
 *
 * The state machine continues in a recreated topic. But after a new data directory, this gateway has another
 * cluster id than the gateways that start later.
 */
#include "backend/iggy/cluster/log_impl.h"
#include "net/loop.h"

#define LOOKUP_PAUSE_MS  1000
#define MISSES_MAX       10 /* takes longer than an election; a deposed leader can lack a new topic */
#define ANSWER_BYTES_MAX ((size_t)64 << 20)

static void loss_set(struct log_loss *loss, const char *cause) {
    if (!atomic_exchange(&loss->is_gone, true))
        log_line(LOG_ERROR, "cluster", "the cluster log is gone; restart this gateway",
                 LTEXT("cause", cause));
}

static void loss_clear(struct log_loss *loss) {
    loss->is_suspected = false;
    if (atomic_exchange(&loss->is_gone, false))
        log_line(LOG_INFO, "cluster", "the cluster log exists again; this gateway needs no restart");
}

static void lookup_start(struct cluster_log *log, uint32_t command, const void *body, op_fn *done) {
    struct iggy_request *r = &log->loss.request;
    assert(!r->op.pending);

    *r = (struct iggy_request){.deadline_ms = loop_now_ms(log->loop->loop) + CALL_MS, .at_leader = true};
    log->loss.due_ms = INT64_MAX;
    bridge_call(log->loop, r, command, body, done);
}

/* Decodes and releases the response. Only the numbers and flags in `out` stay valid. */
static enum status lookup_end(struct cluster_log *log, void *out) {
    struct iggy_request *r = &log->loss.request;
    struct arena memory;
    arena_init(&memory, NULL, 0, ANSWER_BYTES_MAX);

    enum status st = log->state ? bridge_status(r, IGGY_CALL_READ) : ST_CANCELED;
    if (!st)
        st = iggy_request_decode(r, &memory, out);

    arena_release(&memory);
    iggy_request_release(r);
    log->loss.due_ms = loop_now_ms(log->loop->loop) + LOOKUP_PAUSE_MS;
    return st;
}

static void loss_on_stream(struct op *op) {
    struct cluster_log *log = container_of(op, struct cluster_log, loss.request.op);
    struct iggy_get_stream_res res = {.found = false};
    if (lookup_end(log, &res) || !res.found)
        return;

    if (res.stream.created_at_us == log->loop->bridge->stream_created_us)
        loss_clear(&log->loss);
    else
        loss_set(&log->loss, "its topic and the default stream were recreated, as in a new data directory");
}

static void loss_on_topic(struct op *op) {
    struct cluster_log *log = container_of(op, struct cluster_log, loss.request.op);
    struct log_loss *loss = &log->loss;
    const struct bridge *b = log->loop->bridge;

    struct iggy_get_topic_res res = {.found = false};
    const enum status st = lookup_end(log, &res);
    const bool is_missing = st == ST_NOT_FOUND || (!st && !res.found);

    loss->misses_count = is_missing ? loss->misses_count + 1 : 0;
    if (loss->misses_count >= MISSES_MAX)
        loss_set(loss, "its topic does not exist");
    if (st || is_missing)
        return;

    if (res.topic.created_at_us == b->log_created_us) {
        loss_clear(loss);
    } else {
        loss->stream = (struct iggy_stream_req){iggy_by_name(b->settings.topic_map->default_stream)};
        lookup_start(log, IGGY_CMD_get_stream, &loss->stream, loss_on_stream);
    }
}

void log_check_loss(struct cluster_log *log, int64_t now_ms) {
    struct log_loss *loss = &log->loss;
    if (log->is_joining || cluster_phase(log->state) != CLUSTER_SERVING)
        return;

    /* The lease also ends as soon as the list lacks a record that this gateway has read. */
    loss->is_suspected |= now_ms >= cluster_lease_until_ms(log->state);
    if (!loss->is_suspected || now_ms < loss->due_ms)
        return;

    loss->topic = (struct iggy_topic_req){iggy_by_name(str_of(log->stream)), iggy_by_name(STR(LOG_TOPIC))};
    lookup_start(log, IGGY_CMD_get_topic, &loss->topic, loss_on_topic);
}

bool cluster_log_is_gone(const struct cluster_log *log) {
    return atomic_load(&log->loss.is_gone);
}
