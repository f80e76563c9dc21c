#include "backend/iggy/fetch/lookups.h"

#include <sys/param.h>

#include "backend/iggy/fetch/fetch_loop.h"
#include "backend/iggy/metadata/ends.h"
#include "base/le.h"
#include "base/mem.h"
#include "net/loop.h"

/* A listing pays for this many topics, and if they are at least this share of all. */
#define QUIET_TOPICS_MIN   8
#define LISTED_FOR_ONE_MAX 20

/* A listing has only sums, so topics are still read alone: TRUST_TOPICS in TRUST_MS, all in TRUST_MS_MAX. */
#define TRUST_MS     ((int64_t)20000)
#define TRUST_MS_MAX ((int64_t)300000)
#define TRUST_TOPICS 400

#define FAILED_PAUSE_MS 10000

/* A topic whose new messages a listing cannot explain is read alone for a time, which doubles with each failure. */
#define GROWTH_PAUSE_MS_MIN (METADATA_FRESH_MS * 3 / 2)
#define GROWTH_PAUSE_MS_MAX 10000

/* Takes a reference, if the user may use the topic. */
static bool lookup_accept(struct fresh_lookup *lookup, struct topic_metadata *m) {
    if (facts_may(lookup->topic.use, &m->facts))
        return false;

    metadata_ref(m);
    lookup->topic.metadata = m;
    return true;
}

static void lookup_on_topic(struct op *op) {
    op_complete(&container_of(op, struct fresh_lookup, topic.op)->op, op->status);
}

/* ---- the writes of this gateway ---- */

/*
 * Whether a listing is likely to confirm the topic. All watches share the listing of a tick (watch.c). A lookup
 * that needs a newer one would cause a listing after each write. One that cannot poll would find the message
 * of another writer a round trip later than without the listing.
 */
static bool topic_is_predictable(const struct topic_metadata *m, const struct fresh_lookup *lookup,
                                 int64_t now_ms) {
    const int64_t tick_ms = now_ms - now_ms % METADATA_FRESH_MS;
    return m->growth == GROWTH_NONE || (m->growth == GROWTH_APPENDS && lookup->may_poll &&
                                        lookup->topic.newer_than_ms < tick_ms && now_ms >= m->list_after_ms);
}

/*
 * The number of messages that this gateway has added to a partition since the counters of m, and that a listing
 * requested at listed_ms must include. -1: unknown. If the listing could lack one of them, a message of another
 * writer could take its place in the sum.
 */
static int64_t partition_known_growth(struct ends *ends, const struct topic_metadata *m, int32_t partition,
                                      int64_t listed_ms) {
    const struct known_end known = ends_get(ends, m, partition);
    const int64_t count = known.offset - metadata_end(&m->partitions[partition]);
    if (count <= 0)
        return 0;
    return known.shown_us / 1000 < listed_ms && known.found_us / 1000 <= m->requested_ms ? count : -1;
}

/* If the known ends explain the listed sums, moves the counters of m to those ends. Sizes are estimates then. */
static bool metadata_advance(struct ends *ends, struct topic_metadata *m, const struct topic_facts *listed,
                             int64_t listed_ms) {
    const uint64_t added = listed->messages_count - MIN(listed->messages_count, m->facts.messages_count);
    if (added == 0 || listed->size_bytes <= m->facts.size_bytes ||
        !facts_have_same_partitions(listed, &m->facts))
        return false;

    /* Other loops can move the ends, so each is read once. */
    int64_t *counts = mem_take_zeroed(m->partitions_count + 1, sizeof *counts);
    uint64_t explained = 0;
    bool is_sure = counts != NULL;
    for (int32_t i = 0; is_sure && i < (int32_t)m->partitions_count; i++) {
        counts[i] = partition_known_growth(ends, m, i, listed_ms);
        is_sure = counts[i] >= 0 && (uint64_t)counts[i] <= added - explained;
        explained += (uint64_t)counts[i];
    }
    is_sure &= explained == added;

    const uint64_t message_bytes = (listed->size_bytes - m->facts.size_bytes) / added;
    for (uint32_t i = 0; is_sure && i < m->partitions_count; i++) {
        struct partition_metadata *p = &m->partitions[i];
        if (counts[i] == 0)
            continue;

        p->current_offset = (uint64_t)(metadata_end(p) + counts[i] - 1);
        p->messages_count += (uint64_t)counts[i];
        p->size_bytes += (uint64_t)counts[i] * message_bytes;
    }
    mem_free(counts);

    if (is_sure) {
        m->facts.messages_count = listed->messages_count;
        m->facts.size_bytes = listed->size_bytes;
    }
    return is_sure;
}

/* Whether the same topic is listed with more messages than this gateway has added since the counters of m. */
static bool topic_has_other_writer(struct ends *ends, const struct topic_metadata *m,
                                   const struct topic_facts *listed) {
    if (!facts_have_same_partitions(listed, &m->facts))
        return false;

    uint64_t known_count = m->facts.messages_count;
    for (int32_t i = 0; i < (int32_t)m->partitions_count; i++) {
        const int64_t count = partition_known_growth(ends, m, i, INT64_MAX);
        known_count += (uint64_t)MAX(count, 0);
    }
    return listed->messages_count > known_count;
}

/* ---- listings ---- */

/* An estimate, if f belongs to another loop. */
static int32_t loop_quiet_count(const struct fetch_loop *f, int64_t second) {
    const int32_t count = f->quiet_count, before = f->quiet_before;
    return second - f->second <= 1 ? MAX(count, before) : 0;
}

static void quiet_topics_add(struct fetch_loop *f, struct topic_metadata *m, int64_t now_ms) {
    const int64_t second = now_ms / 1000;
    if (second != f->second) {
        f->quiet_before = second == f->second + 1 ? f->quiet_count : 0;
        f->quiet_count = 0;
        f->second = second;
    }
    if (m->counted_second != second)
        f->quiet_count++;
    m->counted_second = second;
}

/* Of all loops. Each loop that reads a topic counts it. */
static int32_t quiet_topics_count(struct fetch_loop *f, int64_t now_ms) {
    const struct bridge *b = f->loop->bridge;
    const int64_t second = now_ms / 1000, tick = now_ms / METADATA_FRESH_MS;
    if (tick != f->others_tick) {
        f->others_tick = tick;
        f->others_count = 0;
        for (const struct bridge_loop *l = b->per_loop; l < b->per_loop + b->settings.loops_count; l++)
            f->others_count += l == f->loop ? 0 : loop_quiet_count(l->fetch, second);
    }
    return loop_quiet_count(f, second) + f->others_count;
}

/* The waits count, too. Otherwise the first topics beyond them would each cost ten requests a second. */
static bool topics_are_enough(const struct fetch_loop *f, int32_t quiet_count, bool lacks_wait) {
    const int32_t count = quiet_count + (lacks_wait ? f->loop->bridge->waits_count : 0);
    return count >= QUIET_TOPICS_MIN && count >= f->listed_count / LISTED_FOR_ONE_MAX;
}

bool listing_replaces_wait(struct bridge_loop *l, const struct topic_metadata *m) {
    struct fetch_loop *f = l->fetch;
    const int64_t now_ms = loop_now_ms(l->loop);

    /* The growth is also unknown before the second answer, which a watch gets soon. */
    const bool is_unexplained = m->growth == GROWTH_UNKNOWN && m->requested_ms > m->first_seen_ms;
    return !is_unexplained && now_ms >= f->list_after_ms &&
           topics_are_enough(f, quiet_topics_count(f, now_ms), true);
}

bool topic_is_due(const struct topic_metadata *m, int32_t quiet_count, int64_t now_ms) {
    const int64_t age_ms = now_ms - m->requested_ms;
    const int64_t period_ms = MIN((quiet_count + TRUST_TOPICS - 1) / TRUST_TOPICS * TRUST_MS, TRUST_MS_MAX);
    if (period_ms <= TRUST_MS || m->growth != GROWTH_NONE)
        return age_ms > TRUST_MS;

    /* The id gives each topic its own moment in the period, so that the requests do not come all at once. */
    const int64_t since_turn_ms = (now_ms + le_get32(m->facts.id.b + 12)) % period_ms;
    return age_ms > since_turn_ms || now_ms - metadata_true_ms(m) > TRUST_MS;
}

static bool listing_pays(struct fetch_loop *f, struct topic_metadata *m, const struct fresh_lookup *lookup) {
    const int64_t now_ms = loop_now_ms(f->loop->loop);
    if (!topic_is_predictable(m, lookup, now_ms) || now_ms < f->list_after_ms)
        return false;

    quiet_topics_add(f, m, now_ms);
    const int32_t count = quiet_topics_count(f, now_ms);
    return !topic_is_due(m, count, now_ms) && topics_are_enough(f, count, m->lacks_wait);
}

static bool listing_confirms(struct bridge_loop *l, const struct listing *list, struct topic_metadata *m) {
    struct ends *ends = l->bridge->ends;
    const struct listed_topic *listed = listing_find(list, m->name);
    if (!listed || m->growth == GROWTH_UNKNOWN)
        return false;

    if (!facts_have_same_messages(&listed->facts, &m->facts)) {
        if (list->requested_ms < metadata_true_ms(m))
            return false;

        if (!metadata_advance(ends, m, &listed->facts, list->requested_ms)) {
            if (m->growth == GROWTH_APPENDS && topic_has_other_writer(ends, m, &listed->facts))
                m->other_writer_ms = list->requested_ms;

            m->growth = GROWTH_UNKNOWN;
            m->list_pause_ms = MIN(MAX(2 * m->list_pause_ms, GROWTH_PAUSE_MS_MIN), GROWTH_PAUSE_MS_MAX);
            m->list_after_ms = list->requested_ms + m->list_pause_ms;
            return false;
        }
        m->growth = GROWTH_APPENDS;
        m->grown_ms = list->requested_ms;
        m->list_pause_ms = 0;
    }

    /* The time of another loop can be ahead, and would confirm the topic for requests that come later. */
    m->listed_ms = MAX(m->listed_ms, MIN(list->requested_ms, loop_now_ms(l->loop)));
    return true;
}

static void lookup_on_listing(struct op *op) {
    struct fresh_lookup *lookup = container_of(op, struct fresh_lookup, listing.op);
    struct bridge_loop *l = lookup->listing.loop;
    struct listing *list = lookup->listing.listing;
    if (lookup->is_canceled) {
        listing_unref(list);
        op_complete(&lookup->op, ST_CANCELED);
        return;
    }

    /* Time that has passed at another loop does not show that this one cannot list. */
    if (list)
        l->fetch->listed_count = list->topics_count;
    else if (op->status != ST_TIMED_OUT || !lookup->listing.has_followed)
        l->fetch->list_after_ms = loop_now_ms(l->loop) + FAILED_PAUSE_MS;

    struct topic_metadata *m = metadata_cached(l, lookup->topic.name, &lookup->topic.id);
    const bool is_confirmed = list && m && listing_confirms(l, list, m);
    const bool must_poll = list && m && lookup->may_poll && m->other_writer_ms == list->requested_ms;

    if ((is_confirmed || must_poll) && lookup_accept(lookup, m)) {
        lookup->must_poll = must_poll;
        op_complete(&lookup->op, ST_OK);
    } else {
        topic_look_up(l, &lookup->topic, lookup_on_topic);
    }
    listing_unref(list);
}

/* ---- the beginning ---- */

static void lookup_on_cancel(struct op *op) {
    struct fresh_lookup *lookup = container_of(op, struct fresh_lookup, op);
    lookup->is_canceled = true;
    op_cancel(&lookup->listing.op);
    op_cancel(&lookup->topic.op);
}

bool fresh_look_up(struct bridge_loop *l, struct fresh_lookup *lookup, op_fn *done) {
    struct topic_metadata *m = metadata_cached(l, lookup->topic.name, &lookup->topic.id);
    const bool is_recent = m && metadata_true_ms(m) > lookup->topic.newer_than_ms;
    lookup->topic.metadata = NULL;
    lookup->must_poll = false;
    if (is_recent && lookup_accept(lookup, m))
        return true;

    lookup->is_canceled = false;
    op_init(&lookup->op, l->loop, done);
    op_start(&lookup->op, lookup_on_cancel);
    if (!m || is_recent || !listing_pays(l->fetch, m, lookup)) {
        topic_look_up(l, &lookup->topic, lookup_on_topic);
        return false;
    }

    lookup->listing = (struct listing_lookup){.newer_than_ms = lookup->topic.newer_than_ms,
                                              .deadline_ms = lookup->topic.deadline_ms,
                                              .with_counts = true};
    listing_get(l, &lookup->listing, lookup_on_listing);
    return false;
}
