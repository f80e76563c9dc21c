/*
 * Each loop remembers the position of each connection in each partition. That decides how old a page may be
 * for the next Fetch (D2-45), the size of a poll, whether the next pages are prefetched, and
 * whether the consumer must be reset (metadata/position.h).
 *
 *   read_part_find_position -> [read_part_validate -> validation_on_poll] -> read_part_keep_position
 */
#include "backend/iggy/core/stalls.h"
#include "backend/iggy/fetch/reads.h"
#include "backend/iggy/fetch/resets.h"
#include "backend/iggy/pages/page_loop.h"
#include "base/clock.h"
#include "base/mem.h"
#include "net/loop.h"
#include "net/reservation.h"

#define POSITIONS_MAX 20000 /* of a loop; at the limit, the oldest one is removed */

/* Of one partition of one connection. */
struct kept_position {
    struct position position;
    struct partition_identity identity;
    int64_t reset_us;    /* when it has first got OFFSET_OUT_OF_RANGE within the new log; 0: never */
    uint64_t reset_with; /* a hash of the partitions with errors in the last such response */

    int64_t served_us;       /* when a response has last had records; 0: none since a part was late */
    bool was_late;           /* the last response had no answer for it */
    struct page_needs needs; /* without answered_after_us */
    int64_t message_bytes;
};

struct validation {
    struct poll_request poll;
    struct read_part *part;
    struct topic_metadata *metadata; /* a counted reference */
    struct position_answer answer;
};

/* ---- the table ---- */

static struct cache *positions_of(const struct read_part *p) {
    return &p->topic->reading->loop->fetch->positions;
}

static void position_load(struct read_part *p) {
    const struct reading *r = p->topic->reading;
    const struct topic_metadata *m = p->topic->metadata;
    p->position_key = consumer_key(m->name, p->call->partition, r->call->connection);
    p->needs = (struct page_needs){.asked_after_us = r->arrived_us};

    const struct kept_position *kept = cache_find(positions_of(p), p->position_key);
    p->is_kept = (kept ? kept->position.offset : 0) == p->call->offset;
    if (!kept || !p->is_kept) {
        resets_remove(r->loop->fetch, p->position_key);
        p->identity = partition_identity_of(m, p->call->partition);
        position_init(&p->position, p->call->offset, r->arrived_us);
        if (!kept && p->call->offset > 0)
            ends_resume_position(r->loop->bridge->ends, m, p->call->partition, &p->position);
        return;
    }

    p->position = kept->position;
    p->identity = kept->identity;
    p->message_bytes = kept->message_bytes;
    p->is_sequential = kept->served_us != 0 && r->arrived_us - kept->served_us <= r->fresh_us;
    p->was_late = kept->was_late;
    p->needs = kept->needs;
    if (!p->was_late)
        p->needs.asked_after_us = r->arrived_us;
}

void read_part_find_position(struct read_part *p) {
    assert(read_part_exists(p));
    if (!p->has_position)
        position_load(p);
    p->has_position = true;

    const struct partition_identity now = partition_identity_of(p->topic->metadata, p->call->partition);
    if (partition_was_replaced(&p->identity, &now)) {
        p->position.is_reused |= p->position.offset > 0;
        p->position.read_from = p->position.offset;
    }
    p->identity = now;
}

void read_part_keep_position(struct read_part *p, const struct chunk *last) {
    assert(p->has_position);

    /* A late answer that finds no memory is kept for the next round. */
    const bool was_late = p->was_late;
    const bool is_late = (p->state == PART_LATE && !p->is_overdue) ||
                         (was_late && reservation_lacks(p->topic->reading->call->memory));
    if (!is_late) {
        p->was_late = false;
        p->needs.asked_after_us = p->topic->reading->arrived_us;
    }

    /* Most partitions of a wide consumer are idle, and were not read. */
    const bool is_idle = p->tries == 0 && !p->status && !is_late && !was_late && !last;
    if (is_idle && p->is_kept && p->position.valid_us != 0 && !p->position.is_reused)
        return;

    p->is_kept = false;
    if (p->position.offset == 0 && !last && !is_late) {
        cache_remove(positions_of(p), cache_find(positions_of(p), p->position_key));
        return;
    }

    struct kept_position *kept = cache_take(positions_of(p), p->position_key, sizeof *kept, POSITIONS_MAX);
    if (!kept)
        return;

    if (last || is_late || was_late || kept->position.offset != p->position.offset)
        *kept = (struct kept_position){.was_late = is_late, .message_bytes = p->message_bytes};
    kept->position = p->position;
    kept->identity = p->identity;

    if (is_late) {
        kept->needs = p->needs;
    } else if (last && !p->call->is_fenced) {
        kept->served_us = clock_us();
        kept->needs = (struct page_needs){.continues = true, .appended_us = last->surely_us};
        kept->message_bytes = last->message_bytes;
        position_advance(&kept->position, last->next, last->newest_us, kept->served_us);
        resets_remove(p->topic->reading->loop->fetch, p->position_key);
    }
}

/*
 * KafkaJS acts on one error of a response, so a reset is repeated while the set of errors changes. It cannot
 * stay: a client may come to the same offset of the new log, and some never leave an offset that exists.
 */
void reading_end_resets(struct reading *r, int64_t now_us) {
    uint64_t errors = 0;
    for (const struct read_part *p = r->parts; p < r->parts + r->parts_count; p++)
        errors += p->call->status ? p->position_key.low + 1 : 0;

    for (const struct read_part *p = r->parts; errors != 0 && p < r->parts + r->parts_count; p++) {
        if (p->call->status != ST_OUT_OF_RANGE || !p->position.is_reused || p->call->is_fenced)
            continue;
        resets_add(r->loop->fetch, p->position_key, &p->position);

        struct kept_position *kept = cache_find(positions_of(p), p->position_key);
        if (!kept || p->is_ahead)
            continue;

        kept->reset_us = kept->reset_us != 0 ? kept->reset_us : now_us;
        if (errors == p->position_key.low + 1 || errors == kept->reset_with ||
            now_us - kept->reset_us > RESET_US_MAX) {
            *kept = (struct kept_position){.identity = p->identity};
            position_init(&kept->position, p->call->offset, now_us);
        } else {
            kept->reset_with = errors;
        }
    }
}

/* ---- validation ---- */

/* ST_UNAVAILABLE: the part has records, and it is still open whether the consumer may have them. */
static enum status validation_judge(const struct validation *v, struct position *position) {
    struct bridge *b = v->poll.loop->bridge;
    const int32_t partition = (int32_t)v->poll.body.partition.id;
    struct message_page page;
    if (poll_result(&v->poll, &page))
        return ST_UNAVAILABLE;

    struct page_head head = {.offset = -1};
    if (!page_head(&page, &head) && v->answer.has_records)
        stall_note(&v->poll, position->offset - 1);

    const struct position_poll poll = {
        .asked_us = page.asked_us,
        .end = page_end(&page),
        .offset = head.offset,
        .appended_us = head.appended_us,
        .wall_us = clock_wall_us() - clock_us(),
        .reached_us = ends_reached_us(b->ends, v->metadata, partition, position->offset)};
    return position_take_poll(position, &v->answer, &poll) || !v->answer.has_records ? ST_OK : ST_UNAVAILABLE;
}

static void validation_on_poll(struct op *op) {
    struct validation *v = container_of(op, struct validation, poll.request.op);
    struct read_part *p = v->part;
    struct reading *r = p->topic->reading;
    struct bridge_loop *l = r->loop;
    const int64_t read_from = p->position.read_from;
    const enum status st = validation_judge(v, &p->position);

    iggy_request_release(&v->poll.request);
    metadata_unref(v->metadata);
    mem_free(v);

    /* The answer of a slow node serves the next Fetch. */
    struct kept_position *kept = cache_find(positions_of(p), p->position_key);
    if (kept && kept->position.offset == p->position.offset && !kept->position.is_reused)
        kept->position = p->position;

    if (reading_resume(r)) {
        p->status = st ? st : p->status;
        if (p->position.read_from > read_from)
            read_part_ask_again(p);
        else
            read_part_move(p, PART_ANSWERED);
        reading_rest(r);
    }
    page_loop_request_ended(l);
}

static struct position_answer answer_of(const struct read_part *p) {
    const struct read_topic *t = p->topic;
    struct bridge *b = t->reading->loop->bridge;
    return (struct position_answer){.asked_us = p->claim.since_us,
                                    .doubt_us = page_doubt_us(b, &p->known),
                                    .end = p->is_ahead ? p->shown_end : p->end,
                                    .has_records = p->claim.chunks.count > 0,
                                    .is_below_start = p->status == ST_OUT_OF_RANGE,
                                    .is_ahead = p->is_ahead,
                                    .is_exact = p->is_exact,
                                    .is_lost = p->is_ahead && page_source(b, t->metadata) == END_ONLY_NODE &&
                                               (p->shown_end > 1 || topic_is_loaded(b, t->metadata))};
}

bool read_part_validate(struct read_part *p) {
    struct reading *r = p->topic->reading;
    if (!p->has_position || !read_part_exists(p) || (p->status && p->status != ST_OUT_OF_RANGE))
        return false;

    p->is_kept &= p->end == p->position.valid_end || p->position.offset == 0;
    if (p->tries == 0 && p->is_kept && p->position.valid_us != 0)
        return false; /* nothing was read */

    const struct position_answer answer = answer_of(p);
    const int64_t from = position_take_answer(&p->position, &answer);
    if (from < 0)
        return false;

    struct validation *v = r->loop->stopping ? NULL : mem_take_zeroed(1, sizeof *v);
    if (!v) {
        p->status = ST_UNAVAILABLE;
        return false;
    }

    *v = (struct validation){.part = p, .metadata = p->topic->metadata, .answer = answer};
    metadata_ref(v->metadata);
    r->pending++;
    r->loop->pages->requests_count++;

    v->poll.body.count = 1;
    v->poll.body.strategy = (struct iggy_polling){IGGY_FROM_OFFSET, (uint64_t)from};
    v->poll.request.deadline_ms = loop_now_ms(r->loop->loop) + CALL_MS;
    poll_start(&v->poll, r->loop, v->metadata, (uint32_t)p->call->partition, validation_on_poll);
    return true;
}
