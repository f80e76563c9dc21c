/*
 *   topic_log_refresh -> [look the topic up] -> PASS_FIRST -> round_end
 *                                                  `-> round_mark -> PASS_MARKED -> round_end
 *                                                                        `-> PASS_ANEW -> round_end
 *
 * A pass polls one node, or one after the other, until the table has all that the node shows.
 *
 * With protocol 0.11 every node answers from its own copy. A late copy, a failed read, a missing topic and a
 * partition that has lost messages all look like a short log, without an error. Only a write shows the truth.
 * So a round that ends too early appends a mark, and must then get as far as that mark (D12-24). The router
 * sends later polls to the node that has accepted the mark.
 */
#include "backend/iggy/topic_log/topic_log_impl.h"

#include "base/logging.h"

#define MARK_PAUSE_MS       1000 /* after a mark that could not be read */
#define PAGE_BYTES          ((int64_t)1 << 20)
#define PAGE_MESSAGES_FIRST 256
#define PAGE_MESSAGES_MAX   8192

static void pass_begin(struct topic_log *log, enum round_pass pass);
static void pass_on_page(struct op *op);

static struct log_replay *round_replay(struct topic_log *log) {
    return log->is_loaded && log->round.pass != PASS_ANEW ? &log->known : &log->anew;
}

/* ---- the end of a round ---- */

static void table_replace(struct topic_log *log) {
    const struct log_replay old = log->known;
    pthread_mutex_lock(&log->lock);
    log->known = log->anew;
    pthread_mutex_unlock(&log->lock);

    log->anew = old;
    replay_reset(&log->anew);
    log->is_loaded = log->known.phase == REPLAY_EXACT;
    atomic_fetch_add(&log->generation, 1);
    if (old.has_last || log->known.has_last)
        atomic_store(&log->resized_ms, log_now_ms(log));
}

static void round_end(struct topic_log *log, enum status st) {
    const struct log_round *r = &log->round;
    log->round.pass = PASS_NONE;
    if (!st)
        log->mark_after_ms = 0;
    if (log->owner->on_round)
        log->owner->on_round(log->owner, st, r->began_ms);

    for (struct waiter *w = NULL; (w = waiters_take(&log->reads, 0));)
        waiter_end(w, st);
    if (!st && log->is_loaded)
        upkeep_on_round(log);
    if (!list_empty(&log->reads))
        topic_log_refresh(log);
}

static void round_succeed(struct topic_log *log) {
    const struct log_round *r = &log->round;
    const bool is_shorter = !r->is_overtaken && log->anew.next <= log->known.next;
    if (r->pass == PASS_ANEW && log->is_loaded && (is_shorter || r->is_diverged) &&
        log->owner->kind->bytes(log->known.table) > 0)
        log_warn_of_loss(log);

    if (round_replay(log) == &log->anew)
        table_replace(log);
    log->exists = log->is_loaded;
    round_end(log, ST_OK);
}

/* ---- marks ---- */

/* A gateway that may not write loads the table again, as far as it knows the end. */
static void round_on_marked(struct op *op) {
    struct topic_log *log = container_of(op, struct topic_log, round.mark.op);
    struct log_round *r = &log->round;
    if (log_is_refusal(op->status)) {
        log_deny(log, op->status);
        if (r->is_overtaken && log->known.next > r->end_min)
            r->end_min = log->known.next;
        pass_begin(log, PASS_ANEW);
    } else if (op->status || r->mark.end == 0) {
        round_end(log, op->status ? op->status : ST_UNAVAILABLE);
    } else {
        r->end_min = r->mark.end;
        pass_begin(log, r->end_min > round_replay(log)->next ? PASS_MARKED : PASS_ANEW);
    }
}

static void round_mark(struct topic_log *log) {
    struct log_round *r = &log->round;
    if (log->is_denied)
        pass_begin(log, PASS_ANEW);
    else if (log_now_ms(log) < log->mark_after_ms)
        round_end(log, ST_UNAVAILABLE);
    else
        log_append_label(log, &r->mark, (struct log_label){.kind = LABEL_MARK}, r->mark_payload,
                         round_on_marked);
}

/* ---- a pass ---- */

static void pass_end(struct topic_log *log) {
    const struct log_round *r = &log->round;
    const bool may_be_empty = log->is_denied || (log_is_refusal(r->mark.op.status) && r->end_min == 0);
    const bool is_empty = may_be_empty && !r->problem && round_replay(log)->phase == REPLAY_BEGIN;

    if (r->is_whole || is_empty) {
        round_succeed(log);
    } else if (r->problem) {
        round_end(log, r->problem);
    } else if (r->pass == PASS_FIRST) {
        round_mark(log);
    } else if (r->pass == PASS_MARKED) {
        pass_begin(log, PASS_ANEW);
    } else {
        log->mark_after_ms = log_now_ms(log) + MARK_PAUSE_MS;
        if (!log->owner->on_round)
            log_line_limited(LOG_WARN, "iggy", "a topic of the gateways cannot be read to its end",
                             LSTR("topic", log->owner->place.topic), LINT("offset", log->anew.next));
        round_end(log, ST_UNAVAILABLE);
    }
}

static void pass_poll(struct topic_log *log) {
    struct log_round *r = &log->round;
    const struct log_replay *replay = round_replay(log);
    const uint64_t from = replay_from(replay), wanted = replay_wanted(replay);
    if (r->poll.body.count > wanted)
        r->poll.body.count = (uint32_t)wanted;

    r->poll.body.strategy = (struct iggy_polling){from > 0 ? IGGY_FROM_OFFSET : IGGY_FROM_FIRST, from};
    r->poll.request.deadline_ms = log_now_ms(log) + log->owner->request_ms;
    r->poll.request.writer = log_session(log);
    r->poll.request.for_offsets = true;
    poll_start_at(&r->poll, log->loop, &log->owner->place, 0, NULL, pass_on_page);
}

static enum status message_add(struct topic_log *log, const struct log_message *m) {
    struct log_replay *replay = round_replay(log);
    const bool is_known = replay == &log->known;
    enum status outcome = ST_OK;

    pthread_mutex_lock(&log->lock);
    const size_t rows_count = replay->kind->rows_count(replay->table);
    const bool was_restoring = replay->phase == REPLAY_RESTORE;
    const enum status st = replay_add(replay, m, &outcome);
    if (is_known && replay->kind->rows_count(replay->table) != rows_count)
        atomic_store(&log->resized_ms, log_now_ms(log));
    if (is_known && !outcome)
        atomic_fetch_add(&log->generation, 1);
    pthread_mutex_unlock(&log->lock);

    if (replay->has_unknown && !log->has_warned_of_unknown)
        log_line(LOG_WARN, "iggy",
                 "a topic of the gateways keeps growing: a message has an unknown label or version. Upgrade "
                 "this gateway. If no later version wrote it, save the values, delete the topic and set them "
                 "again. Stop all consumer groups before you delete their offsets",
                 LSTR("stream", log->owner->place.stream), LSTR("topic", log->owner->place.topic),
                 LINT("offset", m->offset));
    log->has_warned_of_unknown |= replay->has_unknown;

    if (!st && outcome != ST_NOT_FOUND)
        log->owner->on_message(log->owner, m, outcome, replay->phase == REPLAY_EXACT && !was_restoring);
    return st;
}

/* ST_NO_MEMORY: the table is damaged. Other errors: the page is. */
static enum status page_add(struct topic_log *log, const struct message_page *page) {
    struct page_iter i = {.left = page->messages};
    int32_t left_bytes = page->messages.len;
    enum status st = ST_OK;

    for (bool is_first = true; !st; is_first = false) {
        struct iggy_message m;
        uint64_t offset = 0;
        st = page_next(&i, &m, &offset);
        if (st)
            return st == ST_NOT_FOUND ? ST_OK : st;

        const int64_t head_bytes = i.left.len != left_bytes ? IGGY_BATCH_HEADER_BYTES : 0;
        const struct log_message message = {
            .offset = offset,
            .wall_us = (int64_t)((i.batch.origin_timestamp_us + m.timestamp_delta_us) & INT64_MAX),
            .payload = m.payload,
            .label = label_read(m.headers),
            .bytes = head_bytes + IGGY_MESSAGE_HEADER_BYTES + m.payload.len + m.headers.len,
            .batch_bytes = i.batch.size_bytes,
            .begins_page = is_first};
        left_bytes = i.left.len;
        st = message_add(log, &message);
    }
    return st == ST_AGAIN ? ST_OK : st;
}

/* The next page has about PAGE_BYTES, if its messages are like those of this one. */
static void page_adapt_count(struct log_round *r, const struct message_page *page) {
    if (page->count == 0 || page->messages.len <= 0)
        return;

    const int64_t count = PAGE_BYTES / page_message_bytes(page) + 2;
    r->poll.body.count = count < PAGE_MESSAGES_MAX ? (uint32_t)count : PAGE_MESSAGES_MAX;
}

/* Returns false if the round has ended. */
static bool pass_survives(struct topic_log *log, enum status st) {
    if (st == ST_DENIED) {
        round_end(log, log_deny(log, st) ? ST_OK : st);
    } else if (st == ST_NO_MEMORY) {
        log->is_loaded = false;
        replay_reset(&log->anew);
        round_end(log, st);
    } else if (st == ST_NOT_FOUND && log->owner->kafka_name.len >= 0) {
        metadata_invalidate(log->loop->bridge, log->owner->kafka_name); /* it was deleted a moment ago */
        round_end(log, ST_UNAVAILABLE);
    } else {
        return true;
    }
    return false;
}

static void pass_on_page(struct op *op) {
    struct topic_log *log = container_of(op, struct topic_log, round.poll.request.op);
    struct log_round *r = &log->round;
    struct log_replay *replay = round_replay(log);
    const uint64_t steps = replay->steps;
    struct message_page page = {.count = 0};
    enum status st = poll_result(&r->poll, &page);
    if (!st)
        st = page_add(log, &page);
    page_adapt_count(r, &page);
    iggy_request_release(&r->poll.request);
    if (!pass_survives(log, st))
        return;

    const bool is_at_end = !st && replay_end_page(replay, page.last_offset);
    if (r->problem)
        r->problem = st == ST_NOT_FOUND ? ST_OK : st;
    r->is_whole |= is_at_end && replay->next >= r->end_min;
    r->is_overtaken |= replay->is_overtaken;
    r->is_diverged |= replay->is_diverged;

    if (!st && !is_at_end && replay->steps != steps) {
        pass_poll(log);
    } else if (r->poll.copy > 0 && r->poll.copy < poll_copies_count(log->loop)) {
        r->poll.copy++;
        replay_recheck(replay);
        pass_poll(log);
    } else {
        r->problem = r->poll.copy == 0 && st != ST_NOT_FOUND ? st : r->problem;
        pass_end(log);
    }
}

static void pass_begin(struct topic_log *log, enum round_pass pass) {
    struct log_round *r = &log->round;
    r->pass = pass;
    r->problem = ST_UNAVAILABLE;
    r->is_whole = false;
    if (pass == PASS_ANEW)
        replay_reset(&log->anew);
    if (pass == PASS_ANEW && log->is_denied)
        r->end_min = 0;

    replay_recheck(round_replay(log));
    r->poll.body.count = PAGE_MESSAGES_FIRST;
    r->poll.copy = log->owner->asks_all_copies && poll_copies_count(log->loop) > 1 ? 1 : 0;
    pass_poll(log);
}

/* ---- the beginning of a round ---- */

/* A node that was not shown to be the primary may lack appends from before the start of this gateway. */
static void round_read(struct topic_log *log) {
    const bool may_be_late = !log->owner->asks_all_copies && poll_copies_count(log->loop) > 1 &&
                             log->appends.end == 0 && !log->is_loaded;
    if (log->appends.is_end_unknown || may_be_late)
        round_mark(log);
    else
        pass_begin(log, PASS_FIRST);
}

static void round_on_metadata(struct op *op) {
    struct topic_log *log = container_of(op, struct topic_log, round.lookup.op);
    struct log_round *r = &log->round;
    struct topic_metadata *metadata = r->lookup.metadata;
    const bool has_partition = !op->status && metadata->partitions_count > 0;
    const uint64_t end = has_partition ? (uint64_t)metadata_end(&metadata->partitions[0]) : 0;
    metadata_unref(metadata);

    if (op->status == ST_NOT_FOUND) {
        replay_reset(&log->anew);
        table_replace(log);
        log->exists = false;
        round_end(log, ST_OK);
    } else if (!has_partition) {
        round_end(log, op->status ? op->status : ST_UNAVAILABLE);
    } else {
        log->exists = true;
        r->end_min = end > r->end_min ? end : r->end_min;
        round_read(log);
    }
}

void topic_log_refresh(struct topic_log *log) {
    assert(loop_current() == log->loop->loop);
    struct log_round *r = &log->round;
    if (r->pass != PASS_NONE)
        return;

    const int64_t now_ms = log_now_ms(log);
    *r = (struct log_round){.pass = PASS_FIRST, .began_ms = now_ms, .end_min = log->appends.end};
    log->appends.bytes = 0;
    waiters_cover(&log->reads);
    if (log->owner->kafka_name.len < 0) {
        round_read(log);
        return;
    }

    r->lookup = (struct topic_lookup){.name = log->owner->kafka_name,
                                      .newer_than_ms = now_ms,
                                      .deadline_ms = now_ms + log->owner->request_ms};
    topic_look_up(log->loop, &r->lookup, round_on_metadata);
}
