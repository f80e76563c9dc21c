/*
 * Retries of idempotent producers with protocol 0.11 (G-22). last_batches.h has the rule.
 *
 *   retries_may_send -+-> the batch is sent, or refused as late or early
 *                     +-> lane_on_write_ended: decide again
 *                     +-> [write_search_start] -> check_poll -> check_on_page -> check_end: the first
 *                                                                                offset, or decide again
 *
 * A purge, a recreation of the topic or a crash of Iggy can remove a confirmed batch without a sign to the
 * gateway. So a retry is acknowledged only if Iggy still has the first message of that write at its offset.
 * Every message has its own id, and Iggy keeps or loses a write as a whole. If the first attempt has ended
 * without a result, a search finds that offset (G-28).
 */
#include "backend/iggy/produce/lanes.h"
#include "backend/iggy/produce/write_search.h"
#include "base/logging.h"
#include "base/mem.h"
#include "mapping/message_id.h"
#include "net/loop.h"

/* Reads the batch that the first part of a lane repeats. */
struct retry_check {
    struct lane *lane;
    struct written_batch first;
    struct write_search search;
    struct poll_request poll;
    int32_t read_count; /* messages that were found */

    /*
     * The retry has another checksum. Some clients set new timestamps, but the records may also be different
     * ones. So all messages are read, and compared with `own`.
     */
    bool is_changed;
    struct iggy_messages_iter own;
};

static void check_on_page(struct op *op);

static struct seen_producers *seen_of(const struct producer_part *part) {
    return part->call->producer->loop->bridge->seen_producers;
}

/* ---- reading the first attempt ---- */

static void check_poll(struct retry_check *c, int32_t count) {
    const struct lane *lane = c->lane;
    const struct iggy_place place = {lane->metadata->stream, lane->metadata->topic};
    assert(count > 0 && c->first.base_offset >= 0);

    c->poll.body.strategy.kind = IGGY_FROM_OFFSET;
    c->poll.body.strategy.value = (uint64_t)c->first.base_offset + (uint64_t)c->read_count;
    c->poll.body.count = (uint32_t)count;
    poll_start_at(&c->poll, lane->producer->loop, &place, (uint32_t)lane->partition, NULL, check_on_page);
}

static bool content_equal(const struct iggy_message *a, const struct iggy_message *b) {
    return a->payload.len == b->payload.len && a->headers.len == b->headers.len &&
           memcmp(a->payload.ptr, b->payload.ptr, (size_t)a->payload.len + (size_t)a->headers.len) == 0;
}

/* False: the page is empty, or has other messages than the expected ones. */
static bool check_take(struct retry_check *c, const struct message_page *page) {
    const int32_t before = c->read_count;
    struct page_iter it = {.left = page->messages};
    struct iggy_message m, own;
    uint64_t offset;

    for (; c->read_count < c->first.range.count && page_next(&it, &m, &offset) == ST_OK; c->read_count++) {
        if (offset != (uint64_t)c->first.base_offset + (uint64_t)c->read_count)
            return false;
        if (c->read_count == 0 && memcmp(m.id.b, c->first.first_id.b, sizeof m.id.b) != 0)
            return false;
        if (c->is_changed && (iggy_messages_next(&c->own, &own) || !content_equal(&m, &own)))
            return false;
    }
    return c->read_count > before;
}

/* The table keeps the checksum and the ids of the first attempt, which are those of the stored messages. */
static void check_end_doubt(const struct retry_check *c, const struct producer_part *part) {
    struct seen_batch *seen = &part->conversion->seen;
    seen->crc = c->first.crc;
    seen->first_id = c->first.first_id;
    retries_end_write(part, WRITE_STORED);
}

/* After a failure that can last, such as a missing permission to poll, the batch is written again. */
static void check_end(struct retry_check *c, enum status st) {
    struct lane *lane = c->lane;
    struct producer_part *part = lane_first(lane);
    ASSERT_ALWAYS(part && part->conversion->phase == CONVERSION_SENT);
    part->conversion->phase = CONVERSION_DONE;

    if (!st) {
        part->part->base_offset = c->first.base_offset;
        part->part->append_ms = c->first.append_ms;
        if (c->first.is_in_doubt)
            check_end_doubt(c, part);
        part_end(part, ST_OK);
    } else if (st == ST_UNAVAILABLE || st == ST_NO_MEMORY) {
        part_end(part, ST_TIMED_OUT);
    } else {
        const char *cause = st == ST_NOT_FOUND ? "Iggy does not have it" : status_text(st);
        log_line_limited(LOG_INFO, "bridge",
                         "the first attempt of a retry can't be read: the batch is written again",
                         LSTR("topic", lane->metadata->name), LINT("partition", lane->partition),
                         LINT("offset", c->first.base_offset), LTEXT("cause", cause));
        seen_producers_remove(seen_of(part), &part->conversion->seen.key, &c->first);
    }

    iggy_request_release(&c->poll.request);
    mem_free(c);
    lane->is_busy = false;
    lane_run(lane);
}

static void check_on_page(struct op *op) {
    struct retry_check *c = container_of(op, struct retry_check, poll.request.op);
    struct message_page page;
    enum status st = poll_result(&c->poll, &page);
    if (!st && page.count == 0 && !c->poll.wants_end && poll_copies_count(c->poll.loop) > 1) {
        c->poll.wants_end = true; /* this replica may lag, so ask all */
        check_poll(c, (int32_t)c->poll.body.count);
        return;
    }

    if (!st && !check_take(c, &page))
        st = ST_NOT_FOUND;

    if (!st && c->is_changed && c->read_count < c->first.range.count)
        check_poll(c, c->first.range.count - c->read_count);
    else
        check_end(c, st);
}

static void check_on_searched(struct op *op) {
    struct retry_check *c = container_of(op, struct retry_check, search.op);
    if (!op->status)
        c->first.base_offset = c->search.base_offset;

    if (!op->status && c->is_changed)
        check_poll(c, c->first.range.count);
    else
        check_end(c, op->status);
}

static void check_search(struct retry_check *c, const struct producer_part *part) {
    const struct written_batch *first = &c->first;
    c->search =
        (struct write_search){.metadata = part->metadata,
                              .partition = c->lane->partition,
                              .last_id = message_id_after(first->first_id, (uint64_t)first->range.count - 1),
                              .messages_count = first->range.count,
                              .from_offset = first->base_offset,
                              .deadline_ms = part->call->append->deadline_ms,
                              .sent_ms = first->sent_ms};
    write_search_start(c->lane->producer->loop, &c->search, check_on_searched);
}

static void check_start(struct producer_part *part, const struct written_batch *first) {
    struct retry_check *c = mem_take_zeroed(1, sizeof *c);
    if (!c) {
        part_end(part, ST_TIMED_OUT);
        return;
    }

    c->lane = part->lane;
    c->first = *first;
    c->is_changed = first->crc != part->conversion->seen.crc;
    iggy_messages_init(&c->own, &part->conversion->batch);

    c->poll.request.for_offsets = true; /* other reads wait for memory, which this request holds */
    c->poll.request.deadline_ms = part->call->append->deadline_ms;

    part->conversion->phase = CONVERSION_SENT;
    part->lane->is_busy = true;
    if (first->is_in_doubt)
        check_search(c, part);
    else
        check_poll(c, 1);
}

/* ---- before a write ---- */

/* wait: NULL for a part that joins a write. */
static enum attempt_verdict part_begin(struct producer_part *part, struct op *wait,
                                       struct written_batch *first_out) {
    const struct backend_append *a = part->call->append;
    struct conversion *c = part->conversion;
    assert(c->phase == CONVERSION_DONE && !c->status && !c->seen.row);

    c->has_sequence =
        seen_batch_of(part->metadata->name, str_of(a->user ? a->user->name : ""), part->part, &c->seen);
    if (!c->has_sequence || c->with_producer)
        return ATTEMPT_WRITE;

    c->seen.first_id = conversion_first_id(c);
    c->seen.attempt.connection = a->connection;
    c->seen.attempt.writer = part->lane;
    c->seen.attempt.joins = !wait;
    c->seen.attempt.may_overtake = true;
    c->seen.now_ms = loop_now_ms(part->call->producer->loop->loop);
    return seen_producers_begin(seen_of(part), &c->seen, wait, first_out);
}

static void lane_on_write_ended(struct op *op) {
    struct lane *lane = container_of(op, struct lane, other_write);
    lane->is_busy = false;
    lane_run(lane);
}

bool retries_may_send(struct lane *lane) {
    struct producer_part *part = lane_first(lane);
    struct written_batch first = {0};
    assert(!lane->is_busy);

    op_init(&lane->other_write, lane->producer->loop->loop, lane_on_write_ended);
    const enum attempt_verdict verdict = part_begin(part, &lane->other_write, &first);

    if (verdict == ATTEMPT_WAIT)
        lane->is_busy = true;
    else if (verdict == ATTEMPT_REPEATED)
        check_start(part, &first);
    else if (verdict != ATTEMPT_WRITE)
        part_end(part, ST_TIMED_OUT);
    return verdict == ATTEMPT_WRITE;
}

bool retries_may_join(struct producer_part *part) {
    struct written_batch first;
    return part_begin(part, NULL, &first) == ATTEMPT_WRITE;
}

/* ---- after a write ---- */

void retries_end_write(const struct producer_part *part, enum write_result result) {
    struct conversion *c = part->conversion;
    if (c->has_sequence && result == WRITE_STORED)
        seen_producers_note(seen_of(part), &c->seen, &part->metadata->facts.id, part->part);
    else if (result == WRITE_UNKNOWN)
        seen_producers_doubt(seen_of(part), &c->seen, part->lane->end_before, part->part->append_ms);
    else
        seen_producers_cancel(seen_of(part), &c->seen);
}
