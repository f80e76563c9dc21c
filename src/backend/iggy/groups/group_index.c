/*
 *   group_index_get -> probe_send -> probe_on_answer -> nothing has changed: round_end, with the last index
 *                                                    -> few lookups since the change: round_end, without an index
 *                                                    -> group_scan -> indexer_on_scanned -> round_end
 *
 * A loop has one round at a time. Lookups that come too late for it get the next one.
 */
#include "backend/iggy/groups/group_index.h"

#include "base/mem.h"
#include "net/loop.h"

constexpr size_t INDEX_BYTES_MAX = (size_t)256 << 20;
constexpr int64_t INDEX_AGE_MS_MAX = 30'000;

/*
 * More lookups between two changes show a monitor, for which a scan pays off. A tool that describes and deletes
 * one group after the other causes none.
 */
constexpr int64_t LOOKUPS_BY_NAME_MAX = 2;

struct group_indexer {
    struct bridge_loop *loop;
    struct link waiters;      /* group_index_lookup */
    struct group_index *last; /* a counted reference; nullptr: none yet */
    struct group_index *next; /* owned; only during a scan */

    int64_t probed_ms;     /* when the last probe was sent */
    uint64_t change;       /* the number that a probe has last shown */
    int64_t lookups_count; /* since then */
    bool was_busy;         /* the number before had more than LOOKUPS_BY_NAME_MAX */

    struct iggy_topic_req body;
    struct iggy_request probe;
    struct group_scan scan;
};

static void probe_send(struct group_indexer *x);

/* ---- an index ---- */

const struct scanned_group *group_index_find(const struct group_index *index, struct str group) {
    return sorted_find(&index->groups, compare_str, &group);
}

void group_index_unref(struct group_index *index) {
    if (!index || --index->refs > 0)
        return;

    listing_unref(index->listing);
    sorted_release(&index->groups);
    arena_release(&index->memory);
    mem_free(index);
}

/* A server that has returned from a backup uses its numbers again, so a lost connection ends the index. */
static bool index_is_true(const struct group_index *index, const struct group_indexer *x) {
    return index && index->change != 0 && index->change == x->change &&
           x->probed_ms - index->began_ms < INDEX_AGE_MS_MAX &&
           iggy_cluster_troubled_ms(x->loop->bridge->settings.cluster) < index->began_ms;
}

/* ---- lookups ---- */

static void lookup_end(struct waiter *w, struct group_index *index, enum status st) {
    assert(!st || !index);
    ((struct group_index_lookup *)w)->index = index;
    if (index)
        index->refs++;
    waiter_end(w, st);
}

void group_index_get(struct bridge_loop *l, struct group_index_lookup *lookup, op_fn *done) {
    struct group_indexer *x = l->group_indexer;
    struct waiter *w = (struct waiter *)lookup;
    waiter_start(w, l, done);
    lookup->index = nullptr;
    if (x->last && waiter_accepts(w, x->last->confirmed_ms)) {
        lookup_end(w, x->last, ST_OK);
        return;
    }

    /* It is a later group of one request. A scan serves the rest, however often the metadata change. */
    lookup->needs_all |= waiter_accepts(w, x->probed_ms);

    waiter_join(&x->waiters, w);
    if (!x->probe.op.pending && !x->next && !list_empty(&x->waiters))
        probe_send(x);
}

/* ---- a round ---- */

static void round_end(struct group_indexer *x, struct group_index *index, enum status st) {
    /* Without an index, only the lookups that the probe has covered end. */
    const int64_t true_ms = index ? index->confirmed_ms : 0;
    for (struct waiter *w = nullptr; (w = waiters_take(&x->waiters, true_ms));)
        lookup_end(w, index, st);

    if (!list_empty(&x->waiters))
        probe_send(x);
}

static void indexer_on_scanned(struct op *op) {
    struct group_indexer *x = container_of(op, struct group_indexer, scan.op);
    struct group_index *index = x->next;
    x->next = nullptr;
    index->listing = x->scan.listing;
    index->groups = x->scan.names;
    mem_free(x->scan.has_group);

    if (op->status) {
        group_index_unref(index);
        round_end(x, nullptr, op->status);
        return;
    }

    group_index_unref(x->last);
    x->last = index;
    round_end(x, index, ST_OK);
}

/* The scan has its own deadline, so it also serves the retry of a lookup that has timed out. */
static void indexer_scan(struct group_indexer *x) {
    x->next = mem_take(sizeof *x->next);
    if (!x->next) {
        round_end(x, nullptr, ST_NO_MEMORY);
        return;
    }

    *x->next = (struct group_index){
        .refs = 1, .change = x->change, .began_ms = x->probed_ms, .confirmed_ms = x->probed_ms};
    arena_init(&x->next->memory, nullptr, 0, INDEX_BYTES_MAX);
    x->scan = (struct group_scan){.group = STR_NULL,
                                  .with_topics = true,
                                  .arena = &x->next->memory,
                                  .deadline_ms = loop_now_ms(x->loop->loop) + CALL_MS};
    group_scan_start(x->loop, &x->scan, indexer_on_scanned);
}

/* Counts the lookups of this round. False: without an index, each of them asks for its names. */
static bool round_count(struct group_indexer *x) {
    bool needs_all = false;
    for (struct link *l = x->waiters.next; l != &x->waiters; l = l->next) {
        const struct group_index_lookup *lookup = container_of(l, struct group_index_lookup, link);
        needs_all |= lookup->covered && lookup->needs_all;
        x->lookups_count += lookup->covered;
    }
    return needs_all || x->was_busy || x->lookups_count > LOOKUPS_BY_NAME_MAX;
}

static void probe_on_answer(struct op *op) {
    struct group_indexer *x = container_of(op, struct group_indexer, probe.op);
    const enum status st = bridge_status(&x->probe, IGGY_CALL_READ);
    const uint64_t change = st ? 0 : x->probe.header.commit;
    iggy_request_release(&x->probe);
    if (st && st != ST_NOT_FOUND) {
        round_end(x, nullptr, st);
        return;
    }

    if (change == 0 || change != x->change) {
        x->was_busy = x->lookups_count > LOOKUPS_BY_NAME_MAX;
        x->lookups_count = 0;
        x->change = change;
    }

    const bool needs_index = round_count(x);
    if (index_is_true(x->last, x)) {
        x->last->confirmed_ms = x->probed_ms;
        round_end(x, x->last, ST_OK);
    } else if (needs_index) {
        indexer_scan(x);
    } else {
        round_end(x, nullptr, ST_OK);
    }
}

/* Any read of metadata would do. This one is small, and each read of offsets needs its permission anyway. */
static void probe_send(struct group_indexer *x) {
    struct iggy_place place;
    assert(!x->probe.op.pending && !x->next);
    topic_map_find(x->loop->bridge->settings.topic_map, STR(OFFSETS_TOPIC), &place);

    waiters_cover(&x->waiters);
    x->probed_ms = loop_now_ms(x->loop->loop);
    x->body = (struct iggy_topic_req){iggy_by_name(place.stream), iggy_by_name(place.topic)};
    x->probe = (struct iggy_request){.deadline_ms = x->probed_ms + CALL_MS, .at_leader = true};
    bridge_call(x->loop, &x->probe, IGGY_CMD_get_topic, &x->body, probe_on_answer);
}

/* ---- one for each loop ---- */

enum status group_indexer_new(struct bridge_loop *l, struct group_indexer **out) {
    struct group_indexer *x = mem_take_zeroed(1, sizeof *x);
    if (!x)
        return ST_NO_MEMORY;

    x->loop = l;
    list_init(&x->waiters);
    *out = x;
    return ST_OK;
}

void group_indexer_free(struct group_indexer *indexer) {
    if (indexer)
        group_index_unref(indexer->last);
    mem_free(indexer);
}
