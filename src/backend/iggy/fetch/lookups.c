#include "backend/iggy/fetch/lookups.h"

#include <sys/param.h>

#include "backend/iggy/fetch/fetch_loop.h"
#include "net/loop.h"

/* A listing pays for this many topics, and if they are at least this share of all. */
#define QUIET_TOPICS_MIN   8
#define LISTED_FOR_ONE_MAX 20

#define TRUST_MS        20000 /* a listing has only sums, so each topic is still read this often */
#define FAILED_PAUSE_MS 10000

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

/* ---- listings ---- */

static bool listing_pays(struct fetch_loop *f, struct topic_metadata *m) {
    const int64_t now_ms = loop_now_ms(f->loop->loop), second = now_ms / 1000;
    if (!m->is_quiet || now_ms - m->requested_ms > TRUST_MS || now_ms < f->list_after_ms)
        return false;

    if (second != f->second) {
        f->quiet_before = second == f->second + 1 ? f->quiet_count : 0;
        f->quiet_count = 0;
        f->second = second;
    }
    f->quiet_count += m->counted_second != second;
    m->counted_second = second;

    const int32_t count = MAX(f->quiet_count, f->quiet_before);
    return count >= QUIET_TOPICS_MIN && count >= f->listed_count / LISTED_FOR_ONE_MAX;
}

static bool listing_confirms(const struct listing *list, struct topic_metadata *m) {
    const struct listed_topic *listed = listing_find(list, m->name);
    if (!listed || !facts_have_same_messages(&listed->facts, &m->facts))
        return false;

    m->listed_ms = MAX(m->listed_ms, list->requested_ms);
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

    if (list)
        l->fetch->listed_count = list->topics_count;
    else
        l->fetch->list_after_ms = loop_now_ms(l->loop) + FAILED_PAUSE_MS;

    struct topic_metadata *m = metadata_cached(l, lookup->topic.name, &lookup->topic.id);
    if (list && m && listing_confirms(list, m) && lookup_accept(lookup, m))
        op_complete(&lookup->op, ST_OK);
    else
        topic_look_up(l, &lookup->topic, lookup_on_topic);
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
    if (is_recent && lookup_accept(lookup, m))
        return true;

    lookup->is_canceled = false;
    op_init(&lookup->op, l->loop, done);
    op_start(&lookup->op, lookup_on_cancel);
    if (!m || is_recent || !listing_pays(l->fetch, m)) {
        topic_look_up(l, &lookup->topic, lookup_on_topic);
        return false;
    }

    lookup->listing = (struct listing_lookup){.newer_than_ms = lookup->topic.newer_than_ms,
                                              .deadline_ms = lookup->topic.deadline_ms,
                                              .with_counts = true};
    listing_get(l, &lookup->listing, lookup_on_listing);
    return false;
}
