#include "backend/iggy/core/polls.h"

#include <sys/param.h>

#include "backend/iggy/core/abilities.h"
#include "backend/iggy/core/stalls.h"
#include "base/logging.h"
#include "iggy/errors.h"

#define DECODED_BYTES_MAX 4096

/* Of the limit of a deferred poll. */
#define EXPECTED_BYTES_MAX ((int64_t)4 << 20)
#define SPARE_BYTES        (64 << 10)

static void poll_on_answer(struct op *op);

static void poll_renew_request(struct poll_request *p) {
    struct iggy_request *r = &p->request;
    iggy_request_release(r);
    *r = (struct iggy_request){.context = r->context,
                               .replicas = r->replicas,
                               .writer = r->writer,
                               .substitute = r->substitute,
                               .deadline_ms = r->deadline_ms,
                               .for_offsets = r->for_offsets,
                               .seeks_write = r->seeks_write,
                               .is_bulk = r->is_bulk,
                               .copy = p->surveyed > 0 ? p->surveyed : p->copy,
                               .accepts_truncated = true};
}

static void poll_send_as(struct poll_request *p, bool reports_faults) {
    struct iggy_request *r = &p->request;
    poll_renew_request(p);
    p->has_polled = true;
    p->is_deferred =
        reports_faults && protocol_has_deferred_poll(iggy_cluster_version(p->loop->bridge->settings.cluster));
    if (p->is_deferred) {
        const int64_t bytes = MIN(p->expected_bytes, EXPECTED_BYTES_MAX);
        p->deferred =
            (struct iggy_poll_messages_deferred_req){.poll = p->body,
                                                     .min_count = 1,
                                                     .bytes_max = (uint32_t)(bytes + bytes / 4 + SPARE_BYTES),
                                                     .request_timeout_us = RESPONSE_WITHIN_MS * 1000};
        bridge_call(p->loop, r, IGGY_CMD_poll_messages_deferred, &p->deferred, poll_on_answer);
    } else {
        bridge_call(p->loop, r, IGGY_CMD_poll_messages, &p->body, poll_on_answer);
    }
}

static void poll_send(struct poll_request *p) {
    poll_send_as(p, p->reports_faults);
}

void poll_report_too_big(const struct iggy_request *r, struct str topic, uint32_t partition, int64_t offset) {
    log_line_limited(LOG_ERROR, "bridge", "a message is too large to be read", LSTR("topic", topic),
                     LINT("partition", partition), LINT("offset", offset),
                     LINT("limit", r->frame->size_bytes),
                     LTEXT("setting", "IGGY_KAFKA_MAX_FRAME_SIZE and IGGY_KAFKA_MEMORY_BUDGET"));
}

/* -1: the poll names no offset. */
static int64_t poll_offset(const struct poll_request *p) {
    return p->body.strategy.kind == IGGY_FROM_OFFSET ? (int64_t)p->body.strategy.value : -1;
}

/* Ends the page of a truncated response after its last whole message. This changes the frame. */
static enum status page_truncate(struct message_page *page, const struct poll_request *p) {
    const struct frame *f = p->request.frame;
    const int64_t sent_bytes = (int64_t)page->messages.len + f->skipped_bytes, sent_count = page->count;
    uint8_t *batches = f->data + f->size_bytes - page->messages.len;
    page->messages.len = iggy_batches_truncate(batches, page->messages.len, &page->count);

    const int64_t average = (sent_bytes - page->messages.len) / MAX(sent_count - page->count, 1);
    page->skipped_message_bytes = (int32_t)MIN(average, INT32_MAX);
    if (page->count > 0)
        return ST_OK;

    poll_report_too_big(&p->request, p->body.topic.name, p->body.partition.id, poll_offset(p));
    return ST_TOO_BIG;
}

static enum status poll_decode(const struct poll_request *p, struct message_page *page_out) {
    struct iggy_poll_messages_res res;
    struct arena arena;
    enum status st = bridge_status(&p->request, IGGY_CALL_READ);
    if (p->request.code == IGGY_ERR_CANNOT_READ_MESSAGE)
        stall_report(p->body.topic.name, p->body.partition.id, poll_offset(p),
                     iggy_error_name(p->request.code));
    if (st)
        return st;
    arena_init(&arena, NULL, 0, DECODED_BYTES_MAX);
    st = iggy_request_decode(&p->request, &arena, &res);
    arena_release(&arena);
    if (!st && res.partition_id != p->body.partition.id)
        st = ST_REFUSED;
    if (!st)
        *page_out = (struct message_page){.messages = res.batches,
                                          .count = res.messages_count,
                                          .last_offset = res.current_offset,
                                          .asked_us = p->request.began_us,
                                          .has_had_message = p->has_had_message};
    if (!st && p->request.frame->skipped_bytes > 0)
        st = page_truncate(page_out, p);
    return st;
}

/* ---- enum zero_check ---- */

static struct iggy_get_partition_route_req poll_place(const struct poll_request *p) {
    return (struct iggy_get_partition_route_req){p->body.stream, p->body.topic, p->body.partition.id};
}

/* Sets has_had_message. *code_out: Iggy's error for the request or for the partition; 0: none. */
static enum status check_decode(struct poll_request *p, uint32_t *code_out) {
    struct iggy_fetch_messages_res res = {.sections_count = 0};
    struct arena arena;
    enum status st = bridge_status(&p->request, IGGY_CALL_READ);
    *code_out = p->request.code;
    arena_init(&arena, NULL, 0, DECODED_BYTES_MAX);
    if (!st)
        st = iggy_request_decode(&p->request, &arena, &res);

    /* Iggy leaves out the section of a new partition. */
    if (!st && res.sections_count > 0) {
        const struct iggy_fetch_section *s = res.sections;
        *code_out = s->status;
        st = s->status ? iggy_status_of(s->status, IGGY_CALL_READ) : ST_OK;
        p->has_had_message = !st && (s->messages_count > 0 || s->current_offset > 0 || s->next_offset > 0);
    }
    arena_release(&arena);
    return st;
}

/* A poll follows a first refusal, because it finds a new primary and is repeated. */
static void check_on_answer(struct op *op) {
    struct poll_request *p = container_of(op, struct poll_request, request.op);
    const struct iggy_get_partition_route_req place = poll_place(p);
    uint32_t code;
    p->status = check_decode(p, &code);
    if (code != 0)
        (void)iggy_router_refused(p->loop->router, &p->request, &place, code);

    if (p->has_had_message || (code != 0 && !op->status && !p->has_polled)) {
        poll_send(p);
        return;
    }
    p->page = (struct message_page){.asked_us = p->request.began_us};
    p->done(op);
}

static void check_send(struct poll_request *p) {
    poll_renew_request(p);
    p->target = (struct iggy_fetch_partition){.partition_id = p->body.partition.id,
                                              .strategy = {IGGY_FROM_OFFSET, 0},
                                              .bytes_max = IGGY_POLL_BYTES_MIN,
                                              .incarnation = p->request.context.incarnation,
                                              .owner_generation = p->request.context.owner_generation};
    p->fetch = (struct iggy_fetch_messages_req){.consumer = p->body.consumer,
                                                .stream = p->body.stream,
                                                .topic = p->body.topic,
                                                .request_timeout_us = RESPONSE_WITHIN_MS * 1000,
                                                .min_count = 1,
                                                .count = 1,
                                                .bytes_max = IGGY_POLL_BYTES_MIN,
                                                .partitions = &p->target,
                                                .partitions_count = 1};
    bridge_call(p->loop, &p->request, IGGY_CMD_fetch_messages, &p->fetch, check_on_answer);
}

static void check_on_located(struct op *op) {
    struct poll_request *p = container_of(op, struct poll_request, request.op);
    p->status = bridge_status(&p->request, IGGY_CALL_READ);
    if (p->status)
        p->done(op);
    else
        check_send(p);
}

static void check_start(struct poll_request *p) {
    assert(p->zero_check != ZERO_UNCHECKED && !p->has_had_message);
    p->place = poll_place(p);
    if (iggy_router_primary(p->loop->router, &p->place) >= 0) {
        check_send(p);
        return;
    }

    poll_renew_request(p);
    bridge_call(p->loop, &p->request, IGGY_LOCATE, &p->place, check_on_located);
}

/* ---- answers ---- */

/* Takes one node's answer. Returns whether another request follows: to the next node, or to the best one. */
static bool survey_continues(struct poll_request *p) {
    const bool has_end = !p->status || p->status == ST_TOO_BIG;
    p->has_all_copies &= has_end;
    if (has_end && page_end(&p->page) >= p->best_end) {
        p->best_end = page_end(&p->page);
        p->best_copy = p->surveyed;
    }

    if (p->request.op.status == ST_CANCELED)
        return false;
    if (p->surveyed++ < p->copies_count)
        return true;

    p->surveyed = 0;
    p->copy = p->best_copy;
    return p->best_copy != p->copies_count;
}

static void poll_on_answer(struct op *op) {
    struct poll_request *p = container_of(op, struct poll_request, request.op);

    /* Some builds of Iggy refuse a first message that is larger than the limit of a deferred poll. */
    const bool needs_plain = p->request.code == IGGY_ERR_INVALID_SIZE_BYTES ||
                             p->request.code == IGGY_ERR_DEFERRED_POLL_CAPACITY_EXCEEDED;
    if (p->is_deferred && needs_plain) {
        poll_send_as(p, false);
        return;
    }

    p->status = poll_decode(p, &p->page);
    if (p->surveyed > 0 && survey_continues(p)) {
        poll_send(p);
        return;
    }

    if (!protocol_polls_at_primary(p->request.version))
        p->copies_count = iggy_cluster_nodes_count(p->loop->bridge->settings.cluster);

    if (!p->status && p->zero_check != ZERO_UNCHECKED && page_end(&p->page) == 0)
        check_start(p);
    else
        p->done(op);
}

int32_t poll_copies_count(const struct bridge_loop *l) {
    struct iggy_cluster *cluster = l->bridge->settings.cluster;
    return protocol_polls_at_primary(iggy_cluster_version(cluster)) ? 1 : iggy_cluster_nodes_count(cluster);
}

void poll_start_at(struct poll_request *p, struct bridge_loop *l, const struct iggy_place *place,
                   uint32_t partition, const struct iggy_partition_context *context, op_fn *done) {
    p->loop = l;
    p->done = done;
    p->copies_count = 1;
    p->surveyed = 0;
    p->has_polled = p->has_had_message = false;
    if (p->wants_end) {
        p->copies_count = poll_copies_count(l);
        p->surveyed = p->copies_count > 1;
        p->has_all_copies = true;
        p->copy = p->best_copy = 0;
        p->best_end = 0;
    }
    p->request.context = context ? *context : (struct iggy_partition_context){0};

    p->body.consumer = (struct iggy_consumer){.kind = IGGY_CONSUMER, .id = iggy_by_name(STR(POLL_CONSUMER))};
    p->body.stream = iggy_by_name(place->stream);
    p->body.topic = iggy_by_name(place->topic);
    p->body.partition = (struct iggy_maybe_partition){.present = true, .id = partition};
    if (p->zero_check == ZERO_CHECK_FIRST)
        check_start(p);
    else
        poll_send(p);
}

enum status poll_result(const struct poll_request *p, struct message_page *page_out) {
    if (p->status)
        return p->status;

    *page_out = p->page;
    return ST_OK;
}

int64_t page_message_bytes(const struct message_page *page) {
    const int64_t average = page->messages.len / MAX((int64_t)page->count, 1);
    return MAX(MAX(average, page->skipped_message_bytes), 1);
}

enum status page_next(struct page_iter *i, struct iggy_message *out, uint64_t *offset_out) {
    while (iggy_messages_next(&i->messages, out)) {
        enum status st = i->left.len > 0 ? iggy_batch_read(i->left, true, &i->batch) : ST_NOT_FOUND;
        if (st)
            return st;
        iggy_messages_init(&i->messages, &i->batch);
        i->left = (struct bytes){i->left.ptr + i->batch.size_bytes, i->left.len - i->batch.size_bytes};
    }
    *offset_out = i->batch.base_offset + out->offset_delta;
    return ST_OK;
}

bool page_head(const struct message_page *page, struct page_head *out) {
    struct page_iter i = {.left = page->messages};
    struct iggy_message m;
    uint64_t offset;
    if (page_next(&i, &m, &offset) || i.left.len + i.batch.size_bytes < page->messages.len ||
        offset >= INT64_MAX)
        return false;

    *out = (struct page_head){(int64_t)offset, i.batch.base_timestamp_us};
    return true;
}

int64_t page_next_offset(const struct message_page *page) {
    struct page_iter i = {.left = page->messages};
    struct iggy_batch b;
    while (i.left.len > 0 && !iggy_batch_read(i.left, true, &b) && b.size_bytes < i.left.len)
        i.left = (struct bytes){i.left.ptr + b.size_bytes, i.left.len - b.size_bytes};

    /* Iggy has gaps only between batches. */
    struct iggy_message m;
    uint64_t offset;
    if (page_next(&i, &m, &offset) || offset >= (uint64_t)INT64_MAX - i.batch.messages_count)
        return -1;
    return (int64_t)(offset + i.batch.messages_count);
}

int64_t page_end(const struct message_page *page) {
    if (page->last_offset == 0 && page->count == 0 && !page->has_had_message)
        return 0;
    return page->last_offset < INT64_MAX ? (int64_t)page->last_offset + 1 : INT64_MAX;
}
