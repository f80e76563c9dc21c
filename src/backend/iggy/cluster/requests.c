/* The requests of the state machine as requests to Iggy. Each partition finds its primary on its own. */
#include "backend/iggy/cluster/log_impl.h"
#include "backend/iggy/core/stalls.h"
#include "base/clock.h"
#include "base/mem.h"
#include "net/loop.h"

#define REQUEST_MS     5000
#define REFUSAL_LOG_MS 60000 /* between two log lines about refusals */

static int64_t now_of(const struct cluster_log *log) {
    return loop_now_ms(log->loop->loop);
}

/* An outage passes, and the lease reports it. Other failures need an operator, so they end a join. */
static void request_failed(const struct log_partition *p, uint32_t command, enum status st) {
    struct cluster_log *log = p->log;
    const bool is_outage = st == ST_UNAVAILABLE || st == ST_TIMED_OUT;
    int64_t suppressed;
    counter_add(&log->metrics.failures, 1);

    if (log->is_joining) {
        log_topic_explain(log->loop->bridge, command, st, log->reason);
        if (!is_outage && st != ST_NOT_FOUND) /* a follower may lack a new topic */
            log->join_status = st;
    } else if (!is_outage && log_limit_pass(&log->refusals, REFUSAL_LOG_MS, &suppressed)) {
        char reason[LOG_REASON_BYTES];
        log_topic_explain(log->loop->bridge, command, st, reason);
        log_line(LOG_ERROR, "cluster", reason, LINT("partition", p->number), LINT("suppressed", suppressed),
                 st == ST_NOT_FOUND ? LTEXT("solution", "the next start of a gateway creates the topic")
                                    : (struct log_field){0});
    }

    if (st == ST_NOT_FOUND)
        cluster_doubt(log->state);
    cluster_failed(log->state, now_of(log), p->number);
}

/* A server that has restarted may have lost records, and a topic that was created again has lost all. */
static void check_history(const struct log_partition *p) {
    struct cluster_log *log = p->log;
    const int64_t reconnects = counter_get(&log->loop->metrics.clients.reconnects);
    const uint64_t incarnation = p->number == 0 ? p->poll.request.context.incarnation : log->incarnation;

    if (reconnects != log->reconnects || incarnation != log->incarnation)
        cluster_doubt(log->state);
    log->reconnects = reconnects;
    log->incarnation = incarnation;
}

/* ---- appends ---- */

static void append_on_answer(struct op *op) {
    struct log_partition *p = container_of(op, struct log_partition, poll.request.op);
    struct cluster_log *log = p->log;
    struct iggy_request *r = &p->poll.request;

    const enum status st = bridge_status(r, IGGY_CALL_SEND);
    if (log->state && st) {
        request_failed(p, IGGY_CMD_send_messages, st);
    } else if (log->state) {
        counter_add(&log->metrics.appended_bytes, p->send.body.batch.len);
        histogram_add(&log->metrics.appends, clock_us() - r->began_us);
        check_history(p);
        cluster_appended(log->state, now_of(log), p->number, iggy_request_base_offset(r));
    }

    iggy_request_release(r);
    topic_send_release(&p->send);
    cluster_log_wake(log);
}

static void append_start(struct log_partition *p, struct bytes record) {
    const struct iggy_place place = {str_of(p->log->stream), STR(LOG_TOPIC)};
    topic_send_init(&p->send, &place, (uint32_t)p->number);

    const enum status st = topic_send_add(&p->send, record, (struct bytes){0});
    if (st)
        request_failed(p, IGGY_CMD_send_messages, st);
    else
        bridge_call(p->log->loop, &p->poll.request, IGGY_CMD_send_messages, topic_send_finish(&p->send),
                    append_on_answer);
}

/* ---- reads ---- */

/*
 * A server may end a page early, for example with a segment. The state machine begins each read at a message
 * that it has read, and would never get past such an end. So a second poll continues a page of one message.
 */
struct lone_message {
    struct cluster_message message;
    int64_t reconnects;
    uint8_t record[];
};

/* True: the page's only message is kept, and the poll is ready for the following ones. */
static bool page_keep_lone(struct log_partition *p, const struct message_page *page) {
    struct page_iter iter = {.left = page->messages};
    struct iggy_message m;
    uint64_t offset;
    if (p->lone || page->count != 1 || page_next(&iter, &m, &offset) || offset >= page->last_offset ||
        offset > INT64_MAX / 2)
        return false;

    p->lone = mem_take(sizeof *p->lone + (size_t)m.payload.len);
    if (!p->lone)
        return false;
    memcpy(p->lone->record, m.payload.ptr, (size_t)m.payload.len);
    p->lone->message = (struct cluster_message){(int64_t)offset, {p->lone->record, m.payload.len}};
    p->lone->reconnects = counter_get(&p->log->loop->metrics.clients.reconnects);

    p->poll.body.strategy = (struct iggy_polling){IGGY_FROM_OFFSET, offset + 1};
    iggy_request_release(&p->poll.request);
    return true;
}

static enum status page_deliver(const struct log_partition *p, const struct message_page *page) {
    /* A server that has restarted between the two polls may have another history. */
    if (p->lone && p->lone->reconnects != counter_get(&p->log->loop->metrics.clients.reconnects))
        return ST_UNAVAILABLE;

    const uint32_t found = page->count + (p->lone ? 1 : 0);
    const uint32_t room = found < p->poll.body.count ? found : p->poll.body.count;
    struct cluster_message *messages = mem_take_zeroed((size_t)room + 1, sizeof *messages);
    if (!messages)
        return ST_NO_MEMORY;

    struct page_iter iter = {.left = page->messages};
    int64_t last = -1;
    uint32_t count = 0;
    if (p->lone) {
        messages[count++] = p->lone->message;
        last = p->lone->message.offset;
    }
    for (; count < room; count++) {
        struct iggy_message m;
        uint64_t offset;
        if (page_next(&iter, &m, &offset) || offset > INT64_MAX / 2 || (int64_t)offset <= last)
            break;
        last = (int64_t)offset;
        messages[count] = (struct cluster_message){last, m.payload};
    }

    if (count == room) {
        check_history(p);
        cluster_page(p->log->state, now_of(p->log), p->number, messages, (int32_t)count);
    }
    mem_free(messages);
    return count == room ? ST_OK : ST_CORRUPT;
}

static void read_on_answer(struct op *op);

static void read_send(struct log_partition *p) {
    const struct iggy_place place = {str_of(p->log->stream), STR(LOG_TOPIC)};
    poll_start_at(&p->poll, p->log->loop, &place, (uint32_t)p->number, NULL, read_on_answer);
}

static void read_on_answer(struct op *op) {
    struct log_partition *p = container_of(op, struct log_partition, poll.request.op);
    if (p->log->state) {
        struct message_page page;
        enum status st = poll_result(&p->poll, &page);
        if (!st && page_keep_lone(p, &page)) {
            read_send(p);
            return;
        }
        if (!st && page.count == 0 && (int64_t)p->poll.body.strategy.value < page_end(&page))
            stall_note(&p->poll, (int64_t)p->poll.body.strategy.value);
        if (!st)
            st = page_deliver(p, &page);
        if (st)
            request_failed(p, IGGY_CMD_poll_messages, st);
    }
    mem_free(p->lone);
    p->lone = NULL;
    iggy_request_release(&p->poll.request);
    cluster_log_wake(p->log);
}

void log_request_start(struct cluster_log *log, const struct cluster_request *request) {
    assert(request->partition >= 0 && request->partition < CLUSTER_PARTITIONS);
    struct log_partition *p = &log->partitions[request->partition];
    assert(!p->poll.request.op.pending);

    p->log = log;
    p->number = request->partition;
    p->poll.request =
        (struct iggy_request){.deadline_ms = now_of(log) + REQUEST_MS,
                              .writer = p->number == 0 ? log->list_session : log->slots_session};
    if (request->verb == CLUSTER_APPEND) {
        append_start(p, request->record);
        return;
    }

    p->poll.body.count = (uint32_t)request->count;
    p->poll.body.strategy = request->verb == CLUSTER_READ
                                ? (struct iggy_polling){IGGY_FROM_OFFSET, (uint64_t)request->offset}
                                : (struct iggy_polling){IGGY_FROM_LAST, 0};
    read_send(p);
}
