/*
 *   watch_on_tick -> [a round is due] -> listing_get -> watch_on_listing -> round_continue: GetTopic
 *                 -> watch_on_topic -> round_continue .. -> round_end -> watch_on_tick
 *
 * Most faults are those of a node, and change many topics. So a healthy cluster is only sampled, and a change
 * of a node or of any partition starts larger and more frequent rounds.
 */
#include "backend/iggy/metadata/replica_watch.h"

#include <pthread.h>
#include <sys/param.h>

#include "backend/iggy/core/abilities.h"
#include "backend/iggy/metadata/replica_state.h"
#include "backend/iggy/metadata/topic_metadata.h"
#include "base/clock.h"
#include "base/logging.h"
#include "base/mem.h"
#include "net/loop.h"

#define TICK_MS           ((int64_t)1000)
#define CALM_PAUSE_MS     ((int64_t)5000)  /* between rounds, unless something has changed */
#define UNSETTLED_MS      ((int64_t)45000) /* each tick has a round; Iggy reports a lag only after 30 s */
#define REQUEST_MS        ((int64_t)5000)
#define SAMPLE_TOPICS_MAX 16 /* in a round, while all replicas are in sync */
#define ROUND_TOPICS_MAX  256
#define ANSWER_BYTES_MAX  ((size_t)64 << 20)

struct partition_counts {
    int64_t under_replicated, offline;
    int64_t below_quorum; /* the offline ones, and those that may become offline */
};

struct partition_replicas {
    struct replica_state state;
    uint32_t members; /* iggy_replica_bit of each */
};

struct topic_replicas {
    int64_t known_ms;                      /* since when the lists have all its partitions */
    struct partition_replicas *partitions; /* owned; NULL: the topic was not read yet */
    uint32_t partitions_count;
    struct partition_counts counts;
};

struct replica_watch {
    struct bridge_loop *loop;

    /* Only the loop changes these fields. Other threads read them under the lock. */
    pthread_mutex_t lock;
    struct listing *list;          /* a counted reference; NULL: none yet */
    struct topic_replicas *topics; /* owned; in the order of the list */
    struct partition_counts sums;
    uint32_t unusable_nodes; /* iggy_replica_bit of each */
    bool has_quorum;         /* otherwise Iggy reports nothing, and those nodes count as not in sync */
    bool is_known;

    /* Only on the loop. */
    uint32_t down_nodes; /* those of unusable_nodes that take no connection */
    bool has_read_all, was_denied;
    int64_t unsettled_until_ms, round_due_ms, blind_ms;
    int32_t next, left_count; /* the topic to read, and how many the round still reads */
    struct call_pause pause;
    struct listing_lookup listing;
    struct iggy_topic_req body;
    struct iggy_request request;
};

static_assert(IGGY_NODES_MAX <= 32, "unusable_nodes");

static void watch_on_tick(struct call_pause *pause);
static void round_continue(struct replica_watch *w);

static int64_t watch_now_ms(const struct replica_watch *w) {
    return loop_now_ms(w->loop->loop);
}

/* ---- the table ---- */

static void counts_add(struct partition_counts *to, const struct partition_counts *from, int64_t sign) {
    to->under_replicated += sign * from->under_replicated;
    to->offline += sign * from->offline;
    to->below_quorum += sign * from->below_quorum;
    assert(to->offline >= 0 && to->offline <= to->under_replicated && to->offline <= to->below_quorum);
}

/* NULL: the list has no topic with this name and id. */
static struct topic_replicas *table_find(const struct replica_watch *w, struct str name,
                                         const struct uuid *id) {
    const struct listed_topic *found =
        w->list && w->list->topics_count > 0 ? listing_find(w->list, name) : nullptr;
    return found && uuid_equal(&found->facts.id, id) ? &w->topics[found - w->list->topics] : nullptr;
}

static void table_release(struct replica_watch *w) {
    for (int32_t i = 0; w->list && i < w->list->topics_count; i++)
        mem_free(w->topics[i].partitions);
    mem_free(w->topics);
    listing_unref(w->list);
}

/* Takes the reference to the list. Topics that stay keep their states. */
static enum status table_follow(struct replica_watch *w, struct listing *list) {
    const bool is_same = list == w->list;
    struct topic_replicas *topics =
        is_same ? nullptr : mem_take_zeroed((size_t)list->topics_count + 1, sizeof *topics);
    if (!topics) {
        listing_unref(list);
        return is_same ? ST_OK : ST_NO_MEMORY;
    }

    pthread_mutex_lock(&w->lock);
    w->sums = (struct partition_counts){};
    for (int32_t i = 0; i < list->topics_count; i++) {
        const struct listed_topic *listed = &list->topics[i];
        struct topic_replicas *old = table_find(w, listed->name, &listed->facts.id);
        if (old) {
            topics[i] = *old;
            old->partitions = nullptr;
        }
        if (!old || !facts_have_same_partitions(&w->list->topics[old - w->topics].facts, &listed->facts))
            topics[i].known_ms = watch_now_ms(w);
        counts_add(&w->sums, &topics[i].counts, 1);
    }

    table_release(w);
    w->list = list;
    w->topics = topics;
    pthread_mutex_unlock(&w->lock);
    return ST_OK;
}

/* Takes the states of `now`. */
static void table_set(struct replica_watch *w, int32_t index, const struct topic_replicas *now) {
    struct topic_replicas *t = &w->topics[index];
    const struct partition_counts before = t->counts;

    pthread_mutex_lock(&w->lock);
    counts_add(&w->sums, &before, -1);
    counts_add(&w->sums, &now->counts, 1);
    mem_free(t->partitions);
    *t = *now;
    pthread_mutex_unlock(&w->lock);

    if (t->counts.under_replicated != before.under_replicated || t->counts.offline != before.offline)
        w->unsettled_until_ms = watch_now_ms(w) + UNSETTLED_MS;
    if (t->counts.offline > before.offline)
        log_line_limited(LOG_WARN, "iggy",
                         "partitions are offline, because Iggy has too few replicas in sync",
                         LSTR("topic", w->list->topics[index].name), LINT("partitions", t->counts.offline));
}

/* ---- a round ---- */

/* It fails when the loop stops. */
static void watch_pause(struct replica_watch *w) {
    (void)call_pause_start(w->loop, &w->pause, watch_now_ms(w) + TICK_MS, watch_on_tick);
}

/* Without answers the states stay. */
static void round_end(struct replica_watch *w, bool is_answered) {
    w->round_due_ms = watch_now_ms(w) + CALM_PAUSE_MS;
    if (!is_answered)
        w->blind_ms = watch_now_ms(w);

    pthread_mutex_lock(&w->lock);
    w->is_known = is_answered && w->has_read_all;
    pthread_mutex_unlock(&w->lock);
    watch_pause(w);
}

/* Partitions that the list does not have yet are left to a later round. */
static enum status topic_judge(struct replica_watch *w, const struct iggy_get_topic_res *res,
                               struct topic_replicas *out) {
    const struct topic_replicas *before = &w->topics[w->next];
    const uint32_t count = MIN(res->topic.partitions_count, w->list->topics[w->next].facts.partitions_count);
    struct replica_report report = {
        .known_ms = before->known_ms, .blind_ms = w->blind_ms, .now_ms = watch_now_ms(w)};

    out->partitions = mem_take_zeroed((size_t)count + 1, sizeof *out->partitions);
    if (!out->partitions)
        return ST_NO_MEMORY;
    out->partitions_count = count;

    for (uint32_t i = 0; i < res->topic.partitions_count; i++) {
        const struct iggy_partition *p = &res->partitions[i];
        if (p->id >= count)
            continue;

        const uint32_t members = partition_replicas(p).ids;
        report.has_node_down = (members & w->down_nodes) != 0;
        report.members_count = p->members.len;
        report.in_sync_count = p->in_sync.len;
        const struct replica_state state = replica_state_next(
            p->id < before->partitions_count ? before->partitions[p->id].state : (struct replica_state){},
            &report);

        out->partitions[p->id] = (struct partition_replicas){state, members};
        out->counts.under_replicated += state.missing_count > 0;
        out->counts.offline += state.is_offline;
        out->counts.below_quorum += state.short_since_ms != 0;
    }
    return ST_OK;
}

/* A topic that was deleted or recreated, or that the gateway may not read, has no states. */
static enum status topic_read(struct replica_watch *w) {
    struct topic_replicas now = {.known_ms = w->topics[w->next].known_ms};
    struct iggy_get_topic_res res = {.found = false};
    struct arena a;
    arena_init(&a, nullptr, 0, ANSWER_BYTES_MAX);

    enum status st = bridge_status(&w->request, IGGY_CALL_ADMIN);
    if (!st)
        st = iggy_request_decode(&w->request, &a, &res);
    else if (st == ST_NOT_FOUND || st == ST_DENIED)
        st = ST_OK;

    if (!st && res.found && res.topic.created_at_us == w->list->topics[w->next].facts.created_us)
        st = topic_judge(w, &res, &now);
    if (!st)
        table_set(w, w->next, &now);
    arena_release(&a);
    return st;
}

static void watch_on_topic(struct op *op) {
    struct replica_watch *w = container_of(op, struct replica_watch, request.op);
    const enum status st = topic_read(w);
    iggy_request_release(&w->request);

    w->next++;
    w->left_count--;
    if (st)
        round_end(w, false);
    else
        round_continue(w);
}

static void round_continue(struct replica_watch *w) {
    if (w->next >= w->list->topics_count) {
        w->next = 0;
        w->has_read_all = true;
    }
    if (w->left_count == 0 || w->loop->stopping) {
        round_end(w, true);
        return;
    }

    struct iggy_place place;
    topic_map_find(w->loop->bridge->settings.topic_map, w->list->topics[w->next].name, &place);
    w->body = (struct iggy_topic_req){iggy_by_name(place.stream), iggy_by_name(place.topic)};
    bridge_control_call(w->loop, &w->request, watch_now_ms(w) + REQUEST_MS, IGGY_CMD_get_topic, &w->body,
                        watch_on_topic);
}

static bool watch_is_unsettled(const struct replica_watch *w) {
    return watch_now_ms(w) < w->unsettled_until_ms || w->sums.below_quorum > 0 ||
           (w->list && !w->has_read_all);
}

static void watch_on_listing(struct op *op) {
    struct replica_watch *w = container_of(op, struct replica_watch, listing.op);
    if (op->status == ST_DENIED && !w->was_denied)
        log_line(LOG_WARN, "iggy", "the health of partitions can't be read",
                 LTEXT("cause", "the gateway's user needs read_topics in each stream of the topic map"));
    w->was_denied = op->status == ST_DENIED;
    if (op->status || table_follow(w, w->listing.listing)) {
        /* Otherwise a partition would stay offline until the permission returns. */
        for (int32_t i = 0; w->was_denied && w->list && i < w->list->topics_count; i++)
            table_set(w, i, &(struct topic_replicas){.known_ms = w->topics[i].known_ms});
        round_end(w, false);
        return;
    }

    const bool is_sample = !watch_is_unsettled(w) && w->sums.under_replicated == 0;
    w->left_count = MIN(w->list->topics_count, is_sample ? SAMPLE_TOPICS_MAX : ROUND_TOPICS_MAX);
    round_continue(w);
}

/* ---- when to read ---- */

/* Costs no request: the router watches the nodes. */
static void watch_note_nodes(struct replica_watch *w, bool has_quorum) {
    struct iggy_node_view nodes[IGGY_NODES_MAX];
    const int32_t count = iggy_cluster_nodes(w->loop->bridge->settings.cluster, nodes);
    uint32_t down = 0, outvoted = 0;
    for (int32_t i = 0; i < count; i++) {
        down |= strcmp(nodes[i].state, "down") == 0 ? iggy_replica_bit(nodes[i].replica) : 0;
        outvoted |= strcmp(nodes[i].state, "outvoted") == 0 ? iggy_replica_bit(nodes[i].replica) : 0;
    }

    if ((down | outvoted) != w->unusable_nodes)
        w->unsettled_until_ms = watch_now_ms(w) + UNSETTLED_MS;
    w->down_nodes = down;

    pthread_mutex_lock(&w->lock);
    w->unusable_nodes = down | outvoted;
    w->has_quorum = has_quorum;
    pthread_mutex_unlock(&w->lock);
}

static void watch_on_tick(struct call_pause *pause) {
    struct replica_watch *w = container_of(pause, struct replica_watch, pause);
    struct iggy_cluster *cluster = w->loop->bridge->settings.cluster;
    const int64_t now_ms = watch_now_ms(w);
    char why[BACKEND_PROBLEM_BYTES];
    if (w->loop->stopping || iggy_cluster_nodes_count(cluster) <= 1 ||
        !protocol_has_in_sync(iggy_cluster_version(cluster))) {
        round_end(w, false);
        return;
    }

    watch_note_nodes(w, iggy_cluster_has_quorum(cluster, why, sizeof why));
    if (!w->has_quorum) { /* the nodes that answer have old reports */
        w->unsettled_until_ms = now_ms + UNSETTLED_MS;
        round_end(w, false);
    } else if (w->list && now_ms < w->round_due_ms && !watch_is_unsettled(w)) {
        watch_pause(w);
    } else {
        w->listing = (struct listing_lookup){.newer_than_ms = now_ms - METADATA_FRESH_MS,
                                             .deadline_ms = now_ms + REQUEST_MS};
        listing_get(w->loop, &w->listing, watch_on_listing);
    }
}

static void watch_on_start(struct bridge_loop *l, struct str /* name */, int32_t /* partition */) {
    watch_on_tick(&l->bridge->replica_watch->pause);
}

void replica_watch_start(struct bridge *b) {
    bridge_run_on(b->replica_watch->loop, watch_on_start, STR(""), 0);
}

/* ---- readers ---- */

/* A check before the next restart must not wait for a round, so each reader asks. */
static uint32_t watch_restarted(const struct replica_watch *w) {
    return iggy_cluster_restarted(w->loop->bridge->settings.cluster, clock_ms() - CATCH_UP_MS);
}

static uint8_t partition_missing(const struct partition_replicas *p, uint32_t restarted) {
    return replica_state_missing(p->state, __builtin_popcount(p->members),
                                 __builtin_popcount(p->members & restarted));
}

enum status replica_watch_fill(struct replica_watch *w, struct arena *a, struct backend_topic *topic) {
    const uint32_t restarted = watch_restarted(w);
    pthread_mutex_lock(&w->lock);
    const uint32_t lost = w->has_quorum ? 0 : w->unusable_nodes;
    const bool has_doubts = (restarted | lost) != 0;
    const struct topic_replicas *t =
        w->sums.under_replicated > 0 || has_doubts ? table_find(w, topic->name, &topic->id) : nullptr;
    const bool is_healthy = !has_doubts && (!t || t->counts.under_replicated == 0);
    struct backend_partition_health *health =
        is_healthy ? nullptr : arena_take_array(a, struct backend_partition_health, topic->partitions_count);

    /* A partition that was not read yet may be on any node. */
    const uint8_t unread_count =
        replica_state_missing((struct replica_state){}, topic->copies_count, __builtin_popcount(restarted));
    const int32_t unusable_count = __builtin_popcount(w->unusable_nodes);

    for (uint32_t i = 0; health && i < (uint32_t)topic->partitions_count; i++) {
        const struct partition_replicas *p = t && i < t->partitions_count ? &t->partitions[i] : nullptr;
        const uint8_t lost_count = (uint8_t)__builtin_popcount(p ? p->members & lost : lost);
        const uint8_t missing_count = MAX(p ? partition_missing(p, restarted) : unread_count, lost_count);
        health[i] =
            (struct backend_partition_health){.missing_count = missing_count,
                                              .down_count = (uint8_t)MIN(missing_count, unusable_count),
                                              .is_offline = p && p->state.is_offline};
    }
    pthread_mutex_unlock(&w->lock);

    topic->health = health;
    return is_healthy || health ? ST_OK : ST_NO_MEMORY;
}

bool replica_watch_is_offline(struct replica_watch *w, struct str name, const struct uuid *id,
                              int32_t partition) {
    assert(partition >= 0);
    pthread_mutex_lock(&w->lock);
    const struct topic_replicas *t = w->sums.offline > 0 ? table_find(w, name, id) : nullptr;
    const bool is_offline =
        t && (uint32_t)partition < t->partitions_count && t->partitions[partition].state.is_offline;
    pthread_mutex_unlock(&w->lock);
    return is_offline;
}

struct listing *replica_watch_listing(struct replica_watch *w) {
    pthread_mutex_lock(&w->lock);
    struct listing *list = w->list;
    if (list)
        list->refs++;
    pthread_mutex_unlock(&w->lock);
    return list;
}

/* The partitions that are under-replicated only because of these nodes. */
static int64_t topic_count_doubted(const struct topic_replicas *t, uint32_t restarted) {
    int64_t count = 0;
    for (uint32_t i = 0; i < t->partitions_count; i++) {
        const struct partition_replicas *p = &t->partitions[i];
        count += p->state.missing_count == 0 && partition_missing(p, restarted) > 0;
    }
    return count;
}

struct backend_health replica_watch_sums(struct replica_watch *w) {
    const uint32_t restarted = watch_restarted(w);
    pthread_mutex_lock(&w->lock);
    struct backend_health sums = {w->is_known, w->sums.under_replicated, w->sums.offline};
    for (int32_t i = 0; restarted != 0 && w->list && i < w->list->topics_count; i++)
        sums.under_replicated_count += topic_count_doubted(&w->topics[i], restarted);
    pthread_mutex_unlock(&w->lock);
    return sums;
}

enum status replica_watch_new(struct bridge *b) {
    struct replica_watch *w = mem_take_zeroed(1, sizeof *w);
    if (!w)
        return ST_NO_MEMORY;

    w->loop = &b->per_loop[0];
    pthread_mutex_init(&w->lock, nullptr);
    b->replica_watch = w;
    return ST_OK;
}

void replica_watch_free(struct replica_watch *w) {
    if (!w)
        return;

    table_release(w);
    pthread_mutex_destroy(&w->lock);
    mem_free(w);
}
