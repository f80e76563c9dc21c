/*
 * Retries of idempotent producers (G-22), and writes without a result (G-28), with protocol 0.11.
 * With 0.12: which batches may be joined (G-49), and the retries of those (G-50).
 * last_batches.h decides, and tail_read.c reads what it needs.
 *
 *   retries_may_send, lookup_continue -+-> the batch is sent, acknowledged or refused
 *                   ^                  +-> lane_wait -> [tail_read_start]
 *                   '----------------------- lane_on_waited <-'
 */
#include <sys/param.h>

#include "backend/coordination.h"
#include "backend/iggy/metadata/ends.h"
#include "backend/iggy/produce/lanes.h"
#include "backend/iggy/produce/produce.h"
#include "base/clock.h"
#include "base/logging.h"
#include "mapping/message_id.h"
#include "net/loop.h"
#include "wire/records.h"

/* Of the write before a joined one. It must stay well within the reach of a search. */
#define CONTINUED_AGE_US ((int64_t)60 * 1000000)

/* Of the poll that has shown whether the gateway may search the partition. */
#define PERMISSION_AGE_US ((int64_t)300 * 1000000)

static void lane_on_waited(struct op *op);

static struct seen_producers *seen_of(const struct lane *lane) {
    return lane->producer->loop->bridge->seen_producers;
}

static struct seen_row *row_of(const struct lane *lane, uint64_t producer) {
    const struct seen_key key = {lane->partition_key, producer};
    return seen_take(seen_of(lane), key, loop_now_ms(lane->producer->loop->loop), true);
}

/* With the lock. The partition's row stays until retries_release. */
static bool lane_has_row(struct lane *lane) {
    struct seen_row *row = lane->row ? lane->row : row_of(lane, 0);
    if (row && !lane->row)
        row->uses_count++;
    lane->row = row;
    return lane->row;
}

void retries_release(struct lane *lane) {
    if (!lane->row)
        return;

    pthread_mutex_lock(&seen_of(lane)->lock);
    lane->row->uses_count--;
    pthread_mutex_unlock(&seen_of(lane)->lock);
}

struct seen_key retries_key(const struct conversion *c, int32_t epoch) {
    const struct access_user *user = c->part->call->append->user;
    const uint64_t partition = c->part->lane->partition_key;
    return (struct seen_key){
        partition, message_producer(partition, str_of(user ? user->name : ""), c->producer.id, epoch)};
}

void retries_prepare(struct conversion *c) {
    const struct producer_part *part = c->part;
    struct batch batch;
    if (batch_read(part->part->records, &batch) || batch.producer_id < 0 || batch.base_sequence < 0)
        return;

    const int64_t time_ms = part->part->append_ms >= 0 ? part->part->append_ms : batch.max_timestamp;
    const int32_t last = sequence_plus(batch.base_sequence, (int64_t)batch.records_count - 1);
    c->producer = (struct backend_producer){batch.producer_id, batch.producer_epoch, last, time_ms};
    c->producer_key = retries_key(c, batch.producer_epoch).producer;

    c->attempt =
        (struct batch_attempt){batch.base_sequence, batch.records_count, part->call->append->connection,
                               part->lane, .arrived_us = part->call->arrived_us};
    if (batch.base_sequence == 0)
        c->attempt.known_end =
            ends_get(part->lane->producer->loop->bridge->ends, part->metadata, part->lane->partition).offset;
}

static struct gateways gateways_of(struct bridge *b) {
    return b->log ? b->base.coordination->gateways(b->base.coordination) : (struct gateways){0};
}

static int64_t term_of(const struct gateways *live) {
    return (int64_t)(uint32_t)live->epoch + 1;
}

/* Beside other gateways the id proves nothing, because each of them takes writes for any partition. */
void iggy_producer_issued_op(struct backend *backend, int64_t id) {
    struct bridge *b = bridge_of(backend);
    const struct gateways live = gateways_of(b);
    const bool is_alone = live.count + live.standby_count == 1 && live.all[0].node_id == b->settings.node_id;
    if (b->log && !(is_alone && live.has_epochs))
        return;

    pthread_mutex_lock(&b->seen_producers->lock);
    seen_issue(b->seen_producers, id, term_of(&live));
    pthread_mutex_unlock(&b->seen_producers->lock);
}

static void attempt_set_term(struct batch_attempt *a, const struct lane *lane) {
    struct bridge *b = lane->producer->loop->bridge;
    const struct gateways live = gateways_of(b);
    a->term = term_of(&live);
    a->is_cluster = b->log;
    a->is_cut_off = live.is_cut_off;
    a->now_us = clock_us();
}

/* ---- waiting ---- */

static void lane_cancel_wait(struct op *op) {
    struct lane *lane = container_of(op, struct lane, wait.op);
    pthread_mutex_lock(&seen_of(lane)->lock);
    if (link_in_list(&lane->wait.link)) {
        list_remove(&lane->wait.link);
        op_complete(op, ST_CANCELED);
    }
    pthread_mutex_unlock(&seen_of(lane)->lock);
}

/* With the lock. If the partition has a read already, that one may be enough. */
static void lane_wait(struct lane *lane, const struct seen_row *row, const struct batch_attempt *a,
                      enum attempt_verdict verdict) {
    op_init(&lane->wait.op, lane->producer->loop->loop, lane_on_waited);
    op_start(&lane->wait.op, lane_cancel_wait);
    list_push_tail(&lane->row->waits, &lane->wait.link);

    lane->is_busy = true;
    lane->is_reader = verdict != ATTEMPT_WAIT && !lane->row->is_reading;
    if (lane->is_reader)
        tail_read_start(lane, row, a, verdict);
}

/* ---- protocol 0.12 ---- */

bool retries_allow_joined_stamps(struct bridge *b) {
    const struct gateways live = gateways_of(b);
    return b->settings.join_idempotent_batches && !live.has_one_without_joins && !live.is_cut_off;
}

/* With the lock. Sets goes_alone unless others may join the first part. ATTEMPT_READ_END: ask again. */
static enum attempt_verdict stamped_part_prepare(struct lane *lane, const struct seen_row *row) {
    const struct producer_part *part = lane_first(lane);
    struct conversion *c = part->conversion;
    const int64_t now_us = c->attempt.now_us;
    const bool continues = uuid_equal(&row->topic_id, &part->metadata->facts.id) &&
                           now_us - row->stored_us < CONTINUED_AGE_US &&
                           sequence_plus(row->producer.last_sequence, 1) == c->attempt.sequence;

    const bool has_polled = lane->row->tail.end_us > MAX(now_us - PERMISSION_AGE_US, 0);
    const bool may_check = !lane->row->is_reading && now_us >= lane->row->next_check_us;
    if (continues && !has_polled && may_check && lane_after(lane, &part->link))
        return ATTEMPT_READ_END;

    c->goes_alone = !continues || !has_polled || lane->row->is_denied;
    return ATTEMPT_WRITE;
}

/* Iggy judges the batch. Only after its refusal can the log tell a retry from a gap. */
static enum attempt_verdict stamped_part_begin(struct producer_part *part) {
    struct lane *lane = part->lane;
    struct conversion *c = part->conversion;
    const bool is_refused = c->attempt.refused_us > 0;
    assert(c->producer_key != 0);
    c->goes_alone |= !retries_allow_joined_stamps(lane->producer->loop->bridge);
    if (c->goes_alone && !is_refused)
        return ATTEMPT_WRITE;

    enum attempt_verdict verdict = is_refused ? ATTEMPT_REFUSED : ATTEMPT_WRITE;
    attempt_set_term(&c->attempt, lane);
    pthread_mutex_lock(&seen_of(lane)->lock);
    struct seen_row *row = lane_has_row(lane) ? row_of(lane, c->producer_key) : NULL;
    if (!row)
        c->goes_alone = true;
    else if (is_refused)
        verdict = last_batches_explain(&row->last, &lane->row->tail, &c->attempt);
    else
        verdict = stamped_part_prepare(lane, row);

    if (verdict > ATTEMPT_WAIT)
        lane_wait(lane, row, &c->attempt, verdict);
    pthread_mutex_unlock(&seen_of(lane)->lock);
    return verdict;
}

/* ---- before a write ---- */

/* A part that joins a write changes nothing, unless it is written. Without a row, it is not recorded. */
static enum attempt_verdict part_begin(struct producer_part *part, bool joins) {
    struct lane *lane = part->lane;
    struct conversion *c = part->conversion;
    assert(c->phase == CONVERSION_DONE && !c->status && !c->row);
    if (c->producer_key == 0 || c->with_producer)
        return ATTEMPT_WRITE;

    attempt_set_term(&c->attempt, lane);
    c->attempt.begins_retry = sequence_gaps_begins_retry(&lane->producer->loop->producers->sequence_gaps,
                                                         c->attempt.connection, part->part);
    pthread_mutex_lock(&seen_of(lane)->lock);
    struct seen_row *row = lane_has_row(lane) ? row_of(lane, c->producer_key) : NULL;
    c->attempt.is_crowded = c->attempt.now_us / 1000 < seen_of(lane)->crowded_until_ms;
    c->attempt.is_issued_here =
        c->attempt.sequence == 0 && seen_was_issued(seen_of(lane), c->producer.id, c->attempt.term);
    const enum attempt_verdict verdict =
        row ? last_batches_judge(&row->last, &lane->row->tail, &c->attempt) : ATTEMPT_WRITE;

    if (row && verdict == ATTEMPT_WRITE) {
        struct seen_row *former =
            row->last.term != 0 ? NULL : seen_find(seen_of(lane), retries_key(c, c->producer.epoch - 1));
        if (former)
            former->last.is_fenced = true;
        c->row = row;
        row->uses_count++;
    }
    if (row && (verdict == ATTEMPT_WRITE || !joins))
        last_batches_begin(&row->last, &c->attempt, verdict);

    if (verdict >= ATTEMPT_WAIT && !joins)
        lane_wait(lane, row, &c->attempt, verdict);
    pthread_mutex_unlock(&seen_of(lane)->lock);
    return verdict;
}

bool retries_may_send(struct lane *lane) {
    struct producer_part *part = lane_first(lane);
    struct batch_attempt *a = &part->conversion->attempt;
    const enum attempt_verdict verdict =
        part->conversion->batch.producer.present ? stamped_part_begin(part) : part_begin(part, false);

    if (verdict == ATTEMPT_REFUSED) {
        part_end(part, ST_TIMED_OUT);
    } else if (verdict == ATTEMPT_OUT_OF_ORDER) {
        part_end(part, ST_BAD_SEQUENCE);
    } else if (verdict == ATTEMPT_REPEATED &&
               message_run_of(&part->conversion->batch).content != a->repeated.content) {
        a->is_different = true;
    } else if (verdict == ATTEMPT_REPEATED) {
        part->part->base_offset = a->repeated.last_offset + 1 - a->count;
        part->part->append_ms = part->part->append_ms >= 0 ? a->repeated.time_ms : -1;
        part_end(part, ST_OK);
    } else if (verdict == ATTEMPT_WRITE && a->repeated.count > 0) {
        log_line_limited(LOG_INFO, "bridge",
                         "the first attempt of a retry can't be read: the batch is written again",
                         LSTR("topic", lane->metadata->name), LINT("partition", lane->partition),
                         LINT("offset", a->repeated.last_offset + 1 - a->count),
                         LTEXT("cause", a->is_different ? "its records differ" : "Iggy does not have it"));
    }
    return verdict == ATTEMPT_WRITE;
}

bool retries_may_join(struct producer_part *part) {
    return part_begin(part, true) == ATTEMPT_WRITE;
}

/* ---- after a write ---- */

void retries_end_write(const struct producer_part *part, bool is_stored) {
    struct lane *lane = part->lane;
    struct conversion *c = part->conversion;
    const int64_t count = c->batch.messages_count;
    const int64_t base =
        is_stored && part->part->base_offset <= INT64_MAX - count ? part->part->base_offset : -1;
    pthread_mutex_lock(&seen_of(lane)->lock);

    if (base >= 0 && !c->with_producer && lane_has_row(lane))
        partition_tail_written(&lane->row->tail, (struct number_range){base, base + count},
                               lane->request.began_us);

    struct seen_row *row =
        c->row || c->producer_key == 0 || !is_stored ? c->row : row_of(lane, c->producer_key);
    if (row && is_stored) {
        row->stored_us = clock_us();
        row->topic_id = part->metadata->facts.id;
        row->producer = c->producer;
    }
    if (row && base >= 0 && c->with_producer)
        last_batches_add(&row->last,
                         &(struct logged_batch){base + count - 1, c->producer.last_sequence, c->attempt.count,
                                                .confirmed_us = 1},
                         1);

    if (c->row) {
        last_batches_end(&c->row->last, &lane->row->tail, &c->attempt, is_stored, base);
        c->row->uses_count--;
        seen_wake(lane->row, ST_OK);
    }
    c->row = NULL;
    pthread_mutex_unlock(&seen_of(lane)->lock);
}

static void lookup_continue(struct lane *lane, bool has_failed) {
    struct batch_attempt *a = &lane->sought_attempt;
    attempt_set_term(a, lane);
    has_failed |= !lane->producer->writer || a->now_us / 1000 >= lane_first(lane)->call->append->deadline_ms;

    pthread_mutex_lock(&seen_of(lane)->lock);
    const enum attempt_verdict verdict =
        lane->sought ? last_batches_look_up(&lane->sought->last, &lane->row->tail, a, lane->end_before)
                     : ATTEMPT_WRITE;
    if (verdict > ATTEMPT_WAIT && !has_failed) {
        lane_wait(lane, lane->sought, a, verdict);
    } else if (lane->sought) {
        lane->row->lookups_count--;
        lane->sought->uses_count--;
        lane->sought = NULL;
    }
    pthread_mutex_unlock(&seen_of(lane)->lock);

    if (!lane->sought)
        send_end_lookup(lane, verdict == ATTEMPT_REPEATED ? a->repeated.last_offset : -1);
}

void retries_look_up(struct lane *lane) {
    const struct producer_part *last = lane_first(lane);
    for (int32_t i = 1; i < lane->sent_count; i++)
        last = lane_after(lane, &last->link);
    const struct message_run run = message_run_of(&last->conversion->batch);
    lane->sought_attempt = (struct batch_attempt){.count = 1, .arrived_us = clock_us()};

    pthread_mutex_lock(&seen_of(lane)->lock);
    lane->sought = lane_has_row(lane) ? row_of(lane, message_id_hash(&run.id)) : NULL;
    if (lane->sought) {
        range_set_cut(&lane->row->tail.known, lane->end_before); /* earlier reads did not look for it */
        lane->row->is_unsettled = true;
        lane->row->lookups_count++;
        lane->sought->uses_count++;
    }
    pthread_mutex_unlock(&seen_of(lane)->lock);
    lookup_continue(lane, false);
}

static void lane_on_waited(struct op *op) {
    struct lane *lane = container_of(op, struct lane, wait.op);
    if (lane->sought) {
        lookup_continue(lane, op->status && lane->is_reader);
        return;
    }

    /* The part that has waited may have timed out. */
    struct producer_part *part = lane_first(lane);
    const bool has_failed = op->status == ST_UNAVAILABLE || op->status == ST_LOGIN_REFUSED;
    struct conversion *c = has_failed && part ? part->conversion : NULL;
    if (c && c->attempt.term != 0) {
        if (c->with_producer && c->attempt.refused_us == 0)
            c->goes_alone = true; /* only a join needs the poll */
        else
            part_end(part, op->status);
    }
    lane->is_busy = false;
    lane_run(lane);
}
