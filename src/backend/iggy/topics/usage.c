/*
 * The sizes of topics, as the Iggy server reports them.
 *
 *   iggy_usage_op -> [all topics: listing_get] -> usage_look_up, several at a time -> usage_on_metadata -> usage_end
 *                                                                           ^- usage_on_ends <-'
 *
 * Counters of a single server that prove no end are confirmed by a read first, once for each partition (D2-64).
 * With sums_only, the listing has the sums, and only the topics that Iggy may still be loading are looked up.
 */
#include <sys/param.h>

#include "backend/iggy/core/abilities.h"
#include "backend/iggy/metadata/ends.h"
#include "backend/iggy/metadata/listing.h"
#include "backend/iggy/metadata/topic_metadata.h"
#include "backend/iggy/settings/settings_log.h"
#include "backend/iggy/topics/topics.h"
#include "base/clock.h"
#include "base/mem.h"
#include "base/saturating.h"
#include "net/fan_out.h"
#include "net/loop.h"

#define LOOKUPS_MAX 16 /* at a time, so that other requests do not wait for all of them */

/* With sums_only, for the lookups. Sums that are not confirmed by then stay unknown. */
#define SUMS_WAIT_MS 1500

/* This long after a failed connection, a partition that cannot be read no longer hides the sizes of all others. */
#define REPLAY_MS_MAX ((int64_t)300000)

struct usage_lookup {
    struct usage_job *job;
    struct backend_topic_usage *topic; /* gets the answer */
    struct topic_lookup lookup;
    struct backend_offsets ends; /* parts: owned while it runs */
    bool has_read_ends;
};

/* In the call's arena. */
struct usage_job {
    struct bridge_loop *loop;
    struct backend_usage *call;
    struct listing_lookup listing;
    struct fan_out fan;  /* distributes the topics to the lookups */
    int64_t began_ms;    /* monotonic: sizes are not older */
    int64_t deadline_ms; /* of the lookups */
    struct usage_lookup lookups[LOOKUPS_MAX];
};

static void usage_on_metadata(struct op *op);

static void usage_ask(struct usage_lookup *lookup, int64_t newer_than_ms) {
    const struct backend_usage *call = lookup->job->call;
    lookup->lookup = (struct topic_lookup){.name = lookup->topic->name,
                                           .newer_than_ms = newer_than_ms,
                                           .deadline_ms = lookup->job->deadline_ms,
                                           .use = {call->user, ACTION_DESCRIBE_TOPIC}};
    topic_look_up(lookup->job->loop, &lookup->lookup, usage_on_metadata);
}

static bool usage_look_up(struct fan_out *fan, void *worker, int32_t index) {
    struct usage_job *job = container_of(fan, struct usage_job, fan);
    struct backend_usage *call = job->call;
    struct usage_lookup *lookup = worker;
    if (call->status)
        return false;
    if (call->sums_only &&
        (call->topics[index].records >= 0 || loop_now_ms(job->loop->loop) >= job->deadline_ms))
        return false;

    lookup->job = job;
    lookup->topic = &call->topics[index];
    lookup->has_read_ends = false;
    usage_ask(lookup, job->began_ms);
    return true;
}

/* Leaves out the topics without a name: they do not exist, or the user may not see them. */
static void usage_end(struct fan_out *fan) {
    struct usage_job *job = container_of(fan, struct usage_job, fan);
    struct backend_usage *call = job->call;
    int32_t count = 0;
    for (int32_t i = 0; i < call->topics_count && !call->status; i++)
        if (call->topics[i].name.len >= 0)
            call->topics[count++] = call->topics[i];
    call->topics_count = count;
    listing_unref(job->listing.listing);
    op_complete(&call->op, ST_OK);
}

static enum status usage_fill(struct bridge *b, struct arena *a, const struct topic_metadata *metadata,
                              struct backend_topic_usage *out) {
    *out = (struct backend_topic_usage){
        .name = arena_text(a, metadata->name),
        .id = metadata->facts.id,
        .stream_id = metadata->facts.stream,
        .topic_id = metadata->facts.topic_id,
        .replicas_count = settings_log_replicas(b->settings_log, &metadata->facts),
        .partitions_count = metadata->partitions_count,
        .partitions = arena_take_array(a, struct backend_partition_usage, metadata->partitions_count)};
    out->least_starts = arena_take_array(a, int64_t, metadata->partitions_count);
    if (out->name.len < 0 || !out->partitions || !out->least_starts)
        return ST_NO_MEMORY;

    /* A topic without retention rarely has a start above 0, so that start deserves a check too. */
    const bool may_have_gaps = metadata->facts.may_skip_offsets || !facts_have_retention(&metadata->facts);
    const bool is_cluster = iggy_cluster_nodes_count(b->settings.cluster) > 1;
    for (int64_t i = 0; i < out->partitions_count; i++) {
        const struct partition_metadata *p = &metadata->partitions[i];
        int64_t end = ends_get(b->ends, metadata, (int32_t)i).offset;
        const int64_t start = end == 1 && metadata_end(p) == 0 ? 1 : metadata_start(p);
        out->partitions[i] = (struct backend_partition_usage){start, end, saturating_add(0, p->size_bytes)};

        /* A node of a cluster counts no message while it begins to replay, and no read has confirmed that. */
        out->least_starts[i] = may_have_gaps || (is_cluster && p->messages_count == 0) ? 0 : start;
        out->records = saturating_add(out->records, end > start ? (uint64_t)(end - start) : 0);
        out->size_bytes = saturating_add(out->size_bytes, p->size_bytes);
    }
    return ST_OK;
}

/* ---- counters that prove no end ---- */

/* They may be from a replay, or show no message although one has expired (D3-8). */
static bool partition_needs_read(struct bridge_loop *l, const struct topic_metadata *m, int32_t partition) {
    const struct partition_metadata *p = &m->partitions[partition];
    const struct known_end known = ends_get(l->bridge->ends, m, partition);
    const int64_t end = metadata_end(p);
    if (known.checked_us == 0 && end == 0 && protocol_has_fetch_messages(m->version))
        return true;

    /* A lost connection alone is no reason to read each partition. A replay begins without a counted message. */
    const bool is_suspect =
        known.checked_us == 0 || end < known.offset || (end > 0 && p->messages_count == 0);
    return is_suspect && !metadata_has_replayed(l, m, partition);
}

/* A topic that is younger than the last failed connection has had no replay. Iggy may still be creating it. */
static bool topic_may_replay(const struct bridge_loop *l, const struct topic_facts *facts) {
    const int64_t calm_ms = loop_now_ms(l->loop) - iggy_cluster_troubled_ms(l->bridge->settings.cluster);
    return calm_ms < REPLAY_MS_MAX && facts->created_us / 1000 <= (uint64_t)(clock_wall_ms() - calm_ms);
}

/* The reads have reported their ends to metadata/ends.h. The other counters are final in a new lookup. */
static void usage_on_ends(struct op *op) {
    struct usage_lookup *lookup = container_of(op, struct usage_lookup, ends.op);
    struct usage_job *job = lookup->job;
    enum status failure = ST_OK;
    for (int32_t i = 0; i < lookup->ends.parts_count; i++) {
        const enum status st = lookup->ends.parts[i].status;
        if ((st == ST_UNAVAILABLE || st == ST_TIMED_OUT) &&
            topic_may_replay(job->loop, &lookup->lookup.metadata->facts))
            failure = st;
    }
    if (failure && !job->call->sums_only)
        job->call->status = failure;

    mem_free(lookup->ends.parts);
    metadata_unref(lookup->lookup.metadata);
    if (failure || job->call->status)
        fan_out_continue(&job->fan, lookup);
    else
        usage_ask(lookup, loop_now_ms(job->loop->loop));
}

/* True: usage_on_ends follows. In a cluster, the counters are those of any replica, and are reported as they are. */
static bool usage_read_ends(struct usage_lookup *lookup) {
    const struct usage_job *job = lookup->job;
    const struct topic_metadata *m = lookup->lookup.metadata;
    struct bridge *b = job->loop->bridge;
    if (lookup->has_read_ends || iggy_cluster_nodes_count(b->settings.cluster) > 1)
        return false;

    struct backend_offsets *ends = &lookup->ends;
    *ends = (struct backend_offsets){.arena = job->call->arena, .deadline_ms = job->deadline_ms};
    for (int32_t i = 0; i < (int32_t)m->partitions_count; i++) {
        if (!partition_needs_read(job->loop, m, i))
            continue;
        if (!ends->parts)
            ends->parts = mem_take_zeroed(m->partitions_count, sizeof *ends->parts);
        if (!ends->parts) {
            job->call->status = ST_NO_MEMORY;
            return false;
        }
        ends->parts[ends->parts_count++] =
            (struct backend_offset_part){.topic = m->name, .partition = i, .kind = OFFSET_LATEST};
    }
    if (!ends->parts)
        return false;

    lookup->has_read_ends = true;
    op_init(&ends->op, job->loop->loop, usage_on_ends);
    backend_offsets(&b->base, ends);
    return true;
}

/* ---- the topics ---- */

static void usage_on_metadata(struct op *op) {
    struct usage_lookup *lookup = container_of(op, struct usage_lookup, lookup.op);
    struct backend_usage *call = lookup->job->call;
    struct topic_metadata *metadata = lookup->lookup.metadata;
    if (metadata && usage_read_ends(lookup))
        return;

    enum status st =
        metadata ? usage_fill(lookup->job->loop->bridge, call->arena, metadata, lookup->topic) : op->status;
    const bool stays_unknown = call->sums_only && !metadata && st != ST_NOT_FOUND;
    if (!stays_unknown && (st == ST_NOT_FOUND || st == ST_DENIED))
        lookup->topic->name = STR_NULL;
    else if (!stays_unknown && st)
        call->status = st;
    metadata_unref(metadata);
    fan_out_continue(&lookup->job->fan, lookup);
}

/* Whether the listing may have the counters of a replay. As in usage_read_ends, a cluster's count as they are. */
static bool listed_may_be_low(const struct usage_job *job, const struct listed_topic *t) {
    const struct iggy_backend_settings *s = &job->loop->bridge->settings;
    if (iggy_cluster_nodes_count(s->cluster) > 1 || !topic_may_replay(job->loop, &t->facts))
        return false;

    struct iggy_place place;
    topic_map_find(s->topic_map, t->name, &place);
    struct iggy_get_partition_route_req partition = {iggy_by_name(place.stream), iggy_by_name(place.topic),
                                                     0};
    for (; partition.partition_id < t->facts.partitions_count; partition.partition_id++)
        if (iggy_router_replayed_ms(job->loop->router, &partition) > job->listing.listing->requested_ms)
            return true;
    return false;
}

/* With sums_only. The sums that need a lookup become -1. */
static void usage_from_listing(struct usage_job *job) {
    struct backend_usage *call = job->call;
    for (int32_t i = 0; !call->status && i < call->topics_count; i++) {
        const struct listed_topic *from = &job->listing.listing->topics[i];
        struct backend_topic_usage *to = &call->topics[i];
        *to = (struct backend_topic_usage){.name = arena_text(call->arena, from->name),
                                           .partitions_count = from->facts.partitions_count,
                                           .size_bytes = saturating_add(0, from->facts.size_bytes),
                                           .records = saturating_add(0, from->facts.messages_count),
                                           .stream_id = from->facts.stream,
                                           .topic_id = from->facts.topic_id};

        enum status st = to->name.len < 0
                             ? ST_NO_MEMORY
                             : facts_may((struct topic_use){call->user, ACTION_DESCRIBE_TOPIC}, &from->facts);
        if (st == ST_DENIED)
            to->name = STR_NULL;
        else
            call->status = st;
        if (!st && listed_may_be_low(job, from))
            to->records = to->size_bytes = -1;
    }
}

static void usage_begin(struct usage_job *job) {
    struct backend_usage *call = job->call;
    const struct listing *list = job->listing.listing;
    int32_t count = !call->all ? call->names_count : list ? list->topics_count : 0;
    call->topics = arena_take_array(call->arena, struct backend_topic_usage, count);
    if (call->topics)
        call->topics_count = count;
    else
        call->status = ST_NO_MEMORY;
    for (int32_t i = 0; i < call->topics_count; i++)
        call->topics[i].name = call->all ? list->topics[i].name : call->names[i];

    if (list && call->sums_only) {
        usage_from_listing(job);
        job->deadline_ms = MIN(job->deadline_ms, loop_now_ms(job->loop->loop) + SUMS_WAIT_MS);
    }

    job->fan = (struct fan_out){.items_count = call->topics_count, .begin = usage_look_up, .done = usage_end};
    fan_out_start(&job->fan, job->lookups, LOOKUPS_MAX, sizeof job->lookups[0]);
}

static void usage_on_listing(struct op *op) {
    struct usage_job *job = container_of(op, struct usage_job, listing.op);
    job->call->status = op->status;
    usage_begin(job);
}

void iggy_usage_op(struct backend *b, struct backend_usage *call) {
    struct bridge_loop *l = bridge_here(bridge_of(b));
    const struct iggy_backend_settings *s = &l->bridge->settings;
    struct usage_job *job = arena_take(call->arena, sizeof *job);
    op_start(&call->op, NULL);
    call->topics_count = 0;
    call->place = arena_printf(call->arena, "iggy://%s", iggy_cluster_addresses(s->cluster));
    call->status = job && call->place.len >= 0 ? ST_OK : ST_NO_MEMORY;
    if (call->status) {
        op_complete(&call->op, ST_OK);
        return;
    }
    *job = (struct usage_job){
        .loop = l, .call = call, .began_ms = loop_now_ms(l->loop), .deadline_ms = call->deadline_ms};
    if (!call->all) {
        usage_begin(job);
        return;
    }
    job->listing = (struct listing_lookup){.newer_than_ms = job->began_ms, .deadline_ms = call->deadline_ms};
    listing_get(l, &job->listing, usage_on_listing);
}
