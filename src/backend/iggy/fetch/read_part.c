/*
 *   read_part_claim -> [part_on_answer] -> part_answer
 *          ^-------------------+ after a probe, an answer that is too old, a move of the primary, or a gap at the start
 */
#include <sys/param.h>

#define XXH_INLINE_ALL
#include <xxhash.h>

#include "backend/iggy/fetch/reads.h"
#include "backend/iggy/fetch/resets.h"
#include "base/clock.h"
#include "base/logging.h"
#include "net/loop.h"
#include "net/reservation.h"

#define TRIES_MAX         6     /* claims of a part in one round */
#define START_AFTER_CRASH 65537 /* with Iggy's default offset_reservation_lease */

#define ALONE_BYTES_MIN ((int64_t)16 << 10) /* of a part that is read alone, whose known end may be old */

#define PRIMARY_CHECK_US ((int64_t)20000000) /* in a cluster, counters stand for the primary this long */

/* ---- places ---- */

struct cache_key page_key_of(const struct topic_metadata *m, int32_t partition, enum codec codec) {
    const struct iggy_partition_context *context = &m->partitions[partition].context;
    const struct {
        struct uuid topic;
        uint64_t incarnation, owner_generation;
        int32_t partition, codec;
    } name = {m->facts.id, context->incarnation, context->owner_generation, partition, codec};
    static_assert(sizeof name == 40, "padding would be hashed");

    const XXH128_hash_t hash = XXH3_128bits(&name, sizeof name);
    return (struct cache_key){hash.low64, hash.high64};
}

struct page_place read_part_place(const struct read_part *p, int64_t offset, const struct known_end *known) {
    const struct reading *r = p->topic->reading;
    const enum codec codec = read_topic_codec(p->topic);
    return (struct page_place){.key = page_key_of(p->topic->metadata, p->call->partition, codec),
                               .codec = codec,
                               .partition = p->call->partition,
                               .offset = offset,
                               .end = known->offset,
                               .read_after_us = page_doubt_us(r->loop->bridge, known),
                               .now_us = clock_us()};
}

/* The offsets may have had records that were deleted, and the consumer gets no error. */
static void part_report_gap(const struct read_part *p) {
    counter_add(&p->topic->reading->loop->metrics.fetches_below_start, 1);
    log_line_limited(LOG_WARN, "bridge",
                     "a consumer below the start of a partition continues at the first record",
                     LSTR("topic", p->topic->metadata->name), LINT("partition", p->call->partition),
                     LINT("offset", p->call->offset), LINT("start", p->position.read_from));
}

/*
 * Whether a crash may have skipped the offsets before the first record (D2-79). Iggy skips offsets from 0.9.0
 * on, and our own listener never does. A start exactly behind Iggy's first reservation outweighs that.
 */
static bool part_may_be_in_gap(const struct read_part *p, int64_t start) {
    struct iggy_cluster *iggy = p->topic->reading->loop->bridge->settings.cluster;
    return p->topic->metadata->facts.may_skip_offsets &&
           (!iggy_cluster_is_own_listener(iggy) || start == START_AFTER_CRASH);
}

/*
 * Behind the gap of a crash, the consumer has missed nothing, so its reset to the end must not skip the
 * stored records (D2-54). Any other start counts as the work of retention, and leaves the end true.
 */
static void part_note_reset(const struct read_part *p) {
    const struct reading *r = p->topic->reading;
    if (p->call->offset < 0 || p->start <= p->call->offset || !part_may_be_in_gap(p, p->start))
        return;

    log_line_limited(LOG_WARN, "bridge", "a consumer below the start of a partition gets OFFSET_OUT_OF_RANGE",
                     LSTR("topic", p->topic->metadata->name), LINT("partition", p->call->partition),
                     LINT("offset", p->call->offset), LINT("start", p->start));

    /* The console and the metrics have no connection, and need the true end. */
    if (r->loop->bridge->settings.below_start == BELOW_START_AUTO && r->call->connection != 0 &&
        !p->call->is_fenced && p->start == START_AFTER_CRASH)
        resets_add_start(r->loop->fetch, p->position_key, p->start);
}

int64_t read_part_prefetch(const struct read_part *p, const struct page_place *from, int64_t message_bytes,
                           int32_t pages_count) {
    const struct read_topic *t = p->topic;
    const struct request_terms terms = read_topic_terms(t);
    const struct page_size size = {.bytes =
                                       MIN(MIN(p->call->bytes_max, t->bytes_max), PAGE_CACHE_BYTES_MAX / 2),
                                   .message_bytes = message_bytes,
                                   .is_alone = true,
                                   .pages_count = pages_count,
                                   .fresh_us = t->reading->fresh_us,
                                   .takes_turns = p->is_left_out};
    page_requests_read_ahead(&terms, from, &size);

    const int64_t known_count = MIN(MAX(from->end - from->offset, 0), INT32_MAX);
    return MIN(size.bytes * pages_count, known_count * message_bytes);
}

void read_part_served(struct read_part *p, const struct chunk *last) {
    struct reading *r = p->topic->reading;
    if (p->has_position)
        read_part_keep_position(p, last);
    if (p->has_position && p->status == ST_OUT_OF_RANGE)
        part_note_reset(p);
    if (!last)
        return;
    if (p->position.read_from > p->call->offset)
        part_report_gap(p);

    const struct known_end known = read_part_end(p);
    const struct page_place next = read_part_place(p, last->next, &known);
    if (p->is_sequential && r->pages_ahead > 0)
        read_part_prefetch(p, &next, last->message_bytes, r->pages_ahead);
    page_passed(r->loop->bridge->pages, &next, p->call->offset);
}

/* ---- answers ---- */

/* Records that a part has stay valid, whatever a later read of the round has met. */
static void part_answer(struct read_part *p, const struct page_outcome *outcome) {
    p->is_due = false;
    if (p->claim.chunks.count == 0)
        *(struct page_outcome *)p = *outcome;
    else
        *(struct page_outcome *)p = (struct page_outcome){.end = p->claim.place.end};
    if (!read_part_validate(p))
        read_part_move(p, PART_ANSWERED);
}

void read_part_ask_again(struct read_part *p) {
    assert(p->claim.chunks.count == 0 && (p->state == PART_ASKING || p->state == PART_LATE));
    p->is_due = true;
    p->claim.needs.continues = p->claim.trusts_waits = false;
    p->claim.since_us = p->claim.needs.asked_after_us = clock_us();
    read_topic_ask_soon(p->topic);
}

void read_part_fail(struct read_part *p, enum status st) {
    part_answer(p, &(struct page_outcome){.status = st, .end = -1});
}

/*
 * A gap that a crash has left before the first message looks like retention (D2-79). This is decided for each
 * consumer, because a shared page from offset 0 would also answer those that retention has overtaken.
 */
static bool part_may_move_to_start(const struct read_part *p, int64_t start) {
    const struct topic_facts *facts = &p->topic->metadata->facts;
    return p->topic->reading->loop->bridge->settings.below_start == BELOW_START_AUTO &&
           part_may_be_in_gap(p, start) && !p->position.is_reused &&
           (p->call->offset == 0 || !facts_have_retention(facts));
}

/* The outcome of a shared read. */
static void part_conclude(struct read_part *p, bool is_open) {
    struct read_topic *t = p->topic;
    struct page_outcome outcome = p->claim.outcome;
    const bool has_chunks = p->claim.chunks.count > 0;

    const bool moves_to_start = !has_chunks && outcome.status == ST_OUT_OF_RANGE &&
                                outcome.start > p->position.read_from &&
                                part_may_move_to_start(p, outcome.start);
    if (moves_to_start) {
        p->position.read_from = outcome.start;
        outcome.status = ST_UNAVAILABLE; /* if no try is left */
    }

    if (outcome.was_withheld)
        reading_note_delay(t->reading);

    p->claim.size.is_alone |= outcome.is_abandoned;
    const bool may_mend = !has_chunks && (moves_to_start || outcome.has_moved || outcome.is_abandoned ||
                                          (outcome.is_outdated && !t->refreshed));
    if (p->tries < TRIES_MAX && (is_open || may_mend)) {
        p->is_outdated = outcome.is_outdated && !has_chunks;
        p->is_due = true;
        p->claim.needs.continues = false;
        if (may_mend)
            p->claim.since_us = p->claim.needs.asked_after_us = clock_us();
        read_topic_ask_soon(t);
        return;
    }

    if (outcome.status == ST_NOT_FOUND && t->by_id)
        outcome.status = ST_UNKNOWN_ID; /* D2-20 */
    p->unconfirmed = p->woken && !has_chunks;
    part_answer(p, &outcome);
}

static void part_on_answer(struct op *op) {
    struct read_part *p = container_of(op, struct read_part, claim.op);
    struct reading *r = p->topic->reading;
    p->is_waiting = false;
    if (!reading_resume(r))
        return;

    part_conclude(p, p->claim.is_open);
    reading_rest(r);
}

void read_part_leave(struct read_part *p) {
    struct reading *r = p->topic->reading;
    if (!p->is_waiting || !page_leave(r->loop->bridge->pages, &p->claim, clock_us()))
        return;

    p->is_waiting = false;
    r->pending--;
}

/* ---- claims ---- */

/* In a cluster, the counters are those of one node, whose replica may lag, or which has none. */
bool read_part_trusts_counters(const struct read_part *p, const struct known_end *known) {
    const struct topic_metadata *m = p->topic->metadata;
    const struct reading *r = p->topic->reading;
    if (!m->lacks_wait || r->call->is_immediate)
        return false;

    return r->nodes_count == 1 ||
           (m->facts.replicas_count >= r->nodes_count && r->round_us - known->checked_us < PRIMARY_CHECK_US);
}

int64_t read_part_counted_us(const struct read_part *p, const struct known_end *known) {
    const struct topic_metadata *m = p->topic->metadata;
    const bool shows_end = metadata_end(&m->partitions[p->call->partition]) == known->offset;
    const bool is_proof = shows_end && read_part_trusts_counters(p, known) &&
                          metadata_has_replayed(p->topic->reading->loop, m, p->call->partition);
    return is_proof ? metadata_true_ms(m) * 1000 : 0;
}

/* A client that comes back waits for a record that is not known yet, so a recent end is enough for it. */
static bool part_is_at_end(const struct read_part *p, const struct known_end *known) {
    const struct read_topic *t = p->topic;
    if (p->ask_anyway || p->call->offset != known->offset)
        return false;

    if (!metadata_fetches(t->metadata) &&
        metadata_end(&t->metadata->partitions[p->call->partition]) == known->offset)
        return true;
    if (read_part_counted_us(p, known) >= (t->began_ms - read_topic_counters_ms_max(t)) * 1000)
        return true;
    return t->reading->call->comes_back && t->reading->round_us - known->checked_us <= PAGE_FRESH_US;
}

/* False: only counters from before the end of a replay have shown the known end, which may be too low. */
static bool part_has_true_end(const struct read_part *p, const struct known_end *known) {
    const struct read_topic *t = p->topic;
    return known->checked_us != 0 || !metadata_fetches(t->metadata) ||
           metadata_has_replayed(t->reading->loop, t->metadata, p->call->partition);
}

/* The expected size of its next message. */
static int64_t part_message_bytes(const struct read_part *p) {
    const struct partition_metadata *seen = &p->topic->metadata->partitions[p->call->partition];
    return p->message_bytes > 0 ? p->message_bytes : metadata_message_bytes(seen);
}

int64_t read_part_backlog_bytes(const struct read_part *p, int64_t end) {
    if (!read_part_exists(p) || end <= p->call->offset)
        return 0;
    return MIN(end - p->call->offset, INT32_MAX) * part_message_bytes(p);
}

/* The first claim of a round. */
static void claim_init(struct read_part *p) {
    const struct read_topic *t = p->topic;
    const struct reading *r = t->reading;
    struct page_claim *claim = &p->claim;

    /* With FetchMessages, only a new answer shows what other writers have added (D2-48). */
    claim->size.needs_end = r->call->is_immediate && metadata_fetches(t->metadata);
    claim->needs = p->needs;
    claim->needs.continues &= p->was_late || !claim->size.needs_end;
    claim->needs.answered_after_us = r->round_us - (p->was_late ? LATE_ANSWER_US : r->fresh_us);
    claim->since_us = p->was_late ? p->needs.asked_after_us : r->round_us;
    claim->consumer = (uintptr_t)r->loop * 31 + r->call->connection;
    claim->comes_back = r->call->comes_back;
    claim->trusts_waits = (r->call->comes_back || r->has_watched) && !p->ask_anyway;

    claim->size.message_bytes = part_message_bytes(p);
    claim->size.bytes = claim->room_bytes = MAX(MIN(p->call->bytes_max, t->left_bytes), 0);

    /*
     * A page is an estimate, so half of it is enough, unless the client has waited for min_bytes. A slow node
     * would be late again with more.
     */
    if (p->was_late || (claim->comes_back && p->woken))
        claim->spare_bytes = INT64_MAX;
    else
        claim->spare_bytes = r->has_watched && !claim->comes_back ? 0 : claim->room_bytes / 2;
}

/*
 * A FetchMessages has one limit for all its partitions. Polls divide the topic's share beforehand, so each
 * asks only for the messages that are known. A part that is unlikely to get any takes nothing from the others.
 */
static void claim_share(struct read_part *p) {
    struct read_topic *t = p->topic;
    struct page_claim *claim = &p->claim;
    if (metadata_fetches(t->metadata))
        return;

    const int64_t known_count = MIN(claim->place.end - claim->place.offset, INT32_MAX);
    const int64_t known_bytes = MAX(known_count, 0) * claim->size.message_bytes;
    claim->size.only_known = !p->ask_anyway;
    if (!p->was_late && !p->has_failed && claim->place.offset <= claim->place.end)
        t->left_bytes -= known_bytes > 0 ? MIN(claim->size.bytes, known_bytes) : claim->size.bytes;
}

/* Parts that are read alone divide the topic's share, too. One that does not answer leaves half of it. */
static void claim_share_alone(struct read_part *p) {
    struct read_topic *t = p->topic;
    struct page_claim *claim = &p->claim;
    const int64_t known_bytes = read_part_backlog_bytes(p, claim->place.end);
    const int64_t bytes =
        MAX(MIN(MAX(known_bytes, ALONE_BYTES_MIN), t->left_bytes / 2), claim->size.message_bytes);

    claim->size.bytes = claim->room_bytes = MIN(bytes, p->call->bytes_max);
    t->left_bytes -= MIN(claim->size.bytes, known_bytes);
}

void read_part_claim(struct read_part *p, struct link *led) {
    struct read_topic *t = p->topic;
    struct reading *r = t->reading;
    struct page_claim *claim = &p->claim;
    if (p->call->offset < 0 || r->loop->stopping) {
        read_part_fail(p, p->call->offset < 0 ? ST_OUT_OF_RANGE : ST_UNAVAILABLE);
        return;
    }

    const struct known_end known = p->known = read_part_end(p);
    p->least_end = p->has_position ? MIN(p->least_end, known.offset) : known.offset;
    read_part_find_position(p);
    const int64_t offset = claim->chunks.count > 0 ? claim->place.offset : p->position.read_from;

    /* Without bytes for this partition, the consumer asks again. Without memory, Iggy would send it in vain. */
    const bool is_first = p->tries++ == 0, is_at_end = is_first && part_is_at_end(p, &known);
    const bool is_alone = claim->size.is_alone && claim->chunks.count == 0;
    const bool has_backlog = (is_first || is_alone) && !is_at_end && offset < known.offset;
    const bool is_left_out =
        has_backlog && t->left_bytes <= 0 && t->left_bytes < t->bytes_max && part_has_true_end(p, &known);
    if (is_at_end || is_left_out ||
        (has_backlog && r->in_round && !reservation_fit(r->call->memory, part_message_bytes(p)))) {
        p->tries = 0;
        p->unconfirmed = !is_at_end && (p->unconfirmed || p->woken);
        part_answer(p, &(struct page_outcome){.end = known.offset, .is_left_out = is_left_out});
        return;
    }

    claim->place = read_part_place(p, offset, &known);
    if (claim->chunks.count > 0 && memcmp(&p->key, &claim->place.key, sizeof p->key) != 0) {
        chunk_list_release(&claim->chunks); /* of an earlier incarnation */
        claim->place.offset = p->position.read_from = p->call->offset;
    }
    p->key = claim->place.key;
    p->is_due = p->is_outdated = false;
    if (is_first) {
        claim_init(p);
        claim_share(p);
    }
    if (is_alone)
        claim_share_alone(p);

    const int64_t room_before = claim->room_bytes;
    const struct link *last_led = led->prev;
    op_init(&claim->op, r->loop->loop, part_on_answer);
    const enum claim_result result = page_claim(r->loop->bridge->pages, claim, led);
    if (result == CLAIM_WAITS) {
        p->is_waiting = true;
        r->pending++;
        if (p->was_late && p->state == PART_ASKING && led->prev == last_led)
            read_part_move(p, PART_LATE);
        return;
    }

    if (metadata_fetches(t->metadata))
        t->left_bytes -= room_before - claim->room_bytes;
    if (result == CLAIM_SERVED)
        claim->outcome = (struct page_outcome){.end = known.offset};
    part_conclude(p, false);
}
