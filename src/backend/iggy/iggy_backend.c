#include "backend/iggy/iggy_backend.h"

#include <stdio.h>

#include "backend/iggy/check.h"
#include "backend/iggy/cluster/cluster_log.h"
#include "backend/iggy/commits/commits.h"
#include "backend/iggy/core/abilities.h"
#include "backend/iggy/core/iggy_impl.h"
#include "backend/iggy/fetch/fetch.h"
#include "backend/iggy/fetch/fetch_loop.h"
#include "backend/iggy/groups/external_offsets.h"
#include "backend/iggy/groups/group_index.h"
#include "backend/iggy/groups/group_offsets.h"
#include "backend/iggy/groups/last_commits.h"
#include "backend/iggy/groups/offsets_topic.h"
#include "backend/iggy/locks/lock_log.h"
#include "backend/iggy/metadata/ends.h"
#include "backend/iggy/metadata/feed.h"
#include "backend/iggy/metadata/listing.h"
#include "backend/iggy/metadata/other_streams.h"
#include "backend/iggy/metadata/replica_watch.h"
#include "backend/iggy/metadata/shared_listing.h"
#include "backend/iggy/metadata/stream_room.h"
#include "backend/iggy/metadata/topic_metadata.h"
#include "backend/iggy/metadata/topic_names.h"
#include "backend/iggy/metrics.h"
#include "backend/iggy/pages/page_cache.h"
#include "backend/iggy/pages/page_loop.h"
#include "backend/iggy/produce/produce.h"
#include "backend/iggy/produce/producers.h"
#include "backend/iggy/produce/seen_producers.h"
#include "backend/iggy/settings/group_settings.h"
#include "backend/iggy/settings/settings.h"
#include "backend/iggy/settings/settings_log.h"
#include "backend/iggy/start.h"
#include "backend/iggy/topics/topics.h"
#include "backend/iggy/topics/turns.h"
#include "base/clock.h"
#include "base/logging.h"
#include "base/mem.h"
#include "iggy/errors.h"
#include "net/loop.h"

#define LARGE_BATCHES_MAX 4 /* that are converted at the same time (D1-43, D1-44) */

/* Responses other than pages for consumers: all, the share of small ones, and the largest one (D2-80). */
#define ANSWERS_BYTES         ((int64_t)80 << 20)
#define ANSWERS_SMALL_BYTES   ((int64_t)4 << 20)
#define ANSWERS_LARGEST_BYTES ((int64_t)64 << 20)
#define CLOSE_WAIT_MS         5000 /* */

/* Topics are created in the default stream, which is the first one of the topic map. */
static uint32_t iggy_stream_id(struct backend *) {
    return 0;
}

static uint32_t iggy_stream_id_of(struct backend *b, struct str topic) {
    const struct topic_map *map = bridge_of(b)->settings.topic_map;
    struct iggy_place place;
    topic_map_find(map, topic, &place);
    return topic_map_stream_number(map, place.stream);
}

static const char *iggy_own_user(struct backend *b) {
    return bridge_of(b)->settings.username;
}

static const char *iggy_protocol(struct backend *b) {
    return protocol_has_producers(iggy_cluster_version(bridge_of(b)->settings.cluster)) ? "0.12" : "0.11";
}

static const struct backend_ops iggy_ops = {
    .name = "iggy",
    .controller = true,
    .topics = iggy_topics_op,
    .create = iggy_create_op,
    .delete = iggy_delete_op,
    .grow = iggy_grow_op,
    .configure = iggy_configure_op,
    .defaults = iggy_defaults_op,
    .append = iggy_append_op,
    .read = iggy_read_op,
    .read_release = iggy_read_release_op,
    .watch = iggy_watch_op,
    .offsets = iggy_offsets_op,
    .producers = iggy_producers_op,
    .producer_issued = iggy_producer_issued_op,
    .commit = iggy_commit_op,
    .committed = iggy_committed_op,
    .groups = iggy_groups_op,
    .configure_groups = iggy_configure_groups_op,
    .group_settings = iggy_group_settings_op,
    .configured_groups = iggy_configured_groups_op,
    .check = iggy_check_op,
    .usage = iggy_usage_op,
    .write_metrics = iggy_write_metrics,
    .write_limits = iggy_write_limits,
    .stream_id = iggy_stream_id,
    .stream_id_of = iggy_stream_id_of,
    .iggy_protocol = iggy_protocol,
    .topic_name = metadata_topic_name,
    .topic_number = metadata_topic_number,
    .own_user = iggy_own_user,
    .distance = iggy_distance_op,
};

/* ---- loops ---- */

static void loop_on_reads_stopped(struct op *op) {
    loop_call_end(&container_of(op, struct bridge_loop, reads_stopped)->bridge->closed);
}

static void loop_on_router_stopped(struct op *op) {
    struct bridge_loop *l = container_of(op, struct bridge_loop, router_stopped);
    op_init(&l->reads_stopped, l->loop, loop_on_reads_stopped);
    page_loop_stop(l->pages, &l->reads_stopped);
}

static void loop_on_stop(struct op *op) {
    struct bridge_loop *l = container_of(op, struct bridge_loop, stop_op);
    l->stopping = true;
    bridge_end_pauses(l);
    producers_stop(l->producers);
    offsets_topic_stop(l->bridge->offsets_topic, l);
    settings_log_stop(l->bridge->settings_log, l);
    lock_log_stop(l->bridge->base.locks, l);
    op_init(&l->router_stopped, l->loop, loop_on_router_stopped);
    iggy_router_stop(l->router, &l->router_stopped);
}

static enum status loop_build(struct bridge_loop *l, struct bridge *b, struct loop *loop) {
    l->bridge = b;
    l->loop = loop;
    list_init(&l->topic_commits);
    for (size_t i = 0; i < COUNT_OF(l->metadata_commits); i++)
        list_init(&l->metadata_commits[i]);
    list_init(&l->pauses);
    const struct iggy_router_settings router = {.loop = loop,
                                                .cluster = b->settings.cluster,
                                                .username = b->settings.username,
                                                .password = b->settings.password,
                                                .records = b->settings.budget,
                                                .answers = b->answers,
                                                .metrics = &l->metrics.clients};
    enum status st = iggy_router_new(&router, &l->router);
    if (!st)
        st = metadata_cache_new(l, &l->metadata);
    if (!st)
        st = external_offsets_new(&l->external_offsets);
    if (!st)
        st = group_indexer_new(l, &l->group_indexer);
    if (!st)
        st = page_loop_new(l, &l->pages);
    if (!st)
        st = fetch_loop_new(l, &l->fetch);
    if (!st)
        st = listings_new(l, &l->listings);
    if (!st)
        st = feed_new(l, &l->feed);
    return st ? st : producers_new(l, &l->producers);
}

/* ---- settings ---- */

static bool copy_text(const char **text) {
    if (*text)
        *text = mem_text(str_of(*text));
    return *text != NULL;
}

static enum status settings_copy(struct bridge *b, const struct iggy_backend_settings *settings) {
    struct iggy_backend_settings *s = &b->settings;
    *s = *settings;
    bool copied = copy_text(&s->username);
    copied &= copy_text(&s->password);
    copied &= copy_text(&s->cluster_id) || !settings->cluster_id;
    return copied ? ST_OK : ST_NO_MEMORY;
}

static void settings_release(struct iggy_backend_settings *s) {
    const char *texts[] = {s->username, s->password, s->cluster_id};
    for (size_t i = 0; i < COUNT_OF(texts); i++)
        mem_free((void *)(uintptr_t)texts[i]);
}

/* ---- start and stop ---- */

/* With a cluster log, the offset storage in iggy_ops becomes the mirror of that log. */
static enum status bridge_choose_offsets(struct bridge *b) {
    if (!b->log)
        return ST_OK;

    b->ops.assignment = iggy_assignment_op;
    b->ops.commit = commits_commit_op;
    b->ops.committed = commits_committed_op;
    b->ops.groups = commits_groups_op;
    b->ops.group_has_offsets = commits_group_has_offsets;
    return commits_new(b->log, &b->commits);
}

static enum status bridge_build(struct bridge *b) {
    int64_t cap = b->settings.batch_bytes_max;
    enum status st = budget_new(cap * LARGE_BATCHES_MAX, &b->decoding);
    if (!st)
        st = budget_new(cap, &b->decoding_small);
    if (!st)
        st = budget_new(ANSWERS_BYTES, &b->answers);
    if (!st) {
        static const char setting[] = "IGGY_KAFKA_MEMORY_BUDGET, IGGY_KAFKA_IGGY_MAX_MESSAGE_SIZE";
        budget_describe(b->decoding, "batches for Iggy", setting);
        budget_describe(b->decoding_small, "batches for Iggy", setting);
        budget_set_shares(b->answers, ANSWERS_SMALL_BYTES, ANSWERS_LARGEST_BYTES);
    }
    if (!st)
        st = ends_new(&b->ends);
    if (!st)
        st = page_cache_new(&b->pages);
    if (!st)
        st = seen_producers_new(&b->seen_producers);
    if (!st)
        st = turns_new(&b->turns);
    if (!st)
        st = last_commits_new(&b->last_commits);
    if (!st)
        st = other_streams_new(&b->other_streams);
    if (!st)
        st = shared_listing_new(&b->shared_listing);
    if (!st)
        st = topic_names_new(&b->topic_names);
    if (!st)
        st = group_renewal_new(&b->group_renewal);
    b->per_loop = mem_take_zeroed((size_t)b->settings.loops_count, sizeof *b->per_loop);
    if (!b->per_loop)
        return ST_NO_MEMORY;
    for (int i = 0; !st && i < b->settings.loops_count; i++)
        st = loop_build(&b->per_loop[i], b, b->settings.loops[i]);
    if (!st)
        st = stream_room_new(b);
    if (!st)
        st = replica_watch_new(b);
    if (!st)
        st = settings_log_new(&b->per_loop[0], &b->settings_log);
    if (!st)
        st = offsets_topic_new(&b->per_loop[b->settings.loops_count - 1], &b->offsets_topic);
    if (!st && b->settings.has_cluster_log)
        st = cluster_log_new(&b->per_loop[b->settings.loops_count - 1], &b->log);
    if (!st && !b->settings.has_cluster_log)
        st = lock_log_new(&b->per_loop[0], &b->base.locks);
    return st ? st : bridge_choose_offsets(b);
}

enum status iggy_backend_new(const struct iggy_backend_settings *settings, struct backend **out,
                             char reason_out[512]) {
    enum status st = ST_NO_MEMORY;
    struct bridge *b = mem_take_zeroed(1, sizeof *b);
    reason_out[0] = '\0';
    if (!b)
        goto fail;
    b->ops = iggy_ops;
    b->base.ops = &b->ops;
    loop_call_init(&b->closed);
    st = settings_copy(b, settings);
    if (!st)
        st = bridge_connect(b, reason_out);
    if (!st)
        st = bridge_build(b);
    if (!st)
        st = iggy_router_watch(b->per_loop[0].router);
    if (st)
        goto fail;
    *out = &b->base;
    return ST_OK;

fail:
    if (!reason_out[0])
        snprintf(reason_out, 512, "the connection to the Iggy server can't be made: %s", status_text(st));
    iggy_backend_free(b ? &b->base : NULL);
    return st;
}

const struct iggy_backend_settings *iggy_backend_chosen(const struct backend *b) {
    return &container_of(b, struct bridge, base)->settings;
}

const char *iggy_backend_cluster_id(const struct backend *b) {
    return container_of(b, struct bridge, base)->settings.cluster_id;
}

void iggy_backend_load_settings(struct backend *b) {
    settings_log_load(bridge_of(b)->settings_log);
}

void iggy_backend_watch_stream(struct backend *b) {
    stream_room_watch(bridge_of(b));
    replica_watch_start(bridge_of(b));
}

enum status iggy_backend_join(struct backend *b, const struct iggy_membership *membership,
                              char reason_out[512]) {
    return cluster_log_join(bridge_of(b)->log, membership, reason_out);
}

bool iggy_backend_has_lost_log(struct backend *b) {
    return cluster_log_is_gone(bridge_of(b)->log);
}

void iggy_backend_leave(struct backend *b) {
    cluster_log_leave(bridge_of(b)->log);
}

void iggy_backend_stop(struct backend *backend) {
    struct bridge *b = bridge_of(backend);
    const int64_t deadline_ms = clock_ms() + CLOSE_WAIT_MS;
    lock_log_leave(backend->locks);
    for (int i = 0; i < b->settings.loops_count; i++) {
        struct bridge_loop *l = &b->per_loop[i];
        op_init(&l->stop_op, l->loop, loop_on_stop);
        loop_post(&l->stop_op);
    }
    for (int i = 0; i < b->settings.loops_count; i++) {
        if (!loop_call_wait(&b->closed, deadline_ms))
            log_line(LOG_WARN, "iggy", "connections to the Iggy server did not close in time");
    }
}

void iggy_backend_free(struct backend *backend) {
    if (!backend)
        return;
    struct bridge *b = bridge_of(backend);
    for (int i = 0; b->per_loop && i < b->settings.loops_count; i++) {
        struct bridge_loop *l = &b->per_loop[i];
        producers_free(l->producers);
        external_offsets_free(l->external_offsets);
        group_indexer_free(l->group_indexer);
        fetch_loop_free(l->fetch);
        page_loop_free(l->pages);
        metadata_cache_free(l->metadata);
        listings_free(l->listings);
        feed_free(l->feed);
        cache_release(&l->stalls);
        iggy_router_free(l->router);
    }
    group_renewal_free(b->group_renewal);
    offsets_topic_free(b->offsets_topic);
    settings_log_free(b->settings_log);
    lock_log_free(b->base.locks);
    cluster_log_free(b->log);
    commits_free(b->commits);
    mem_free(b->per_loop);
    ends_free(b->ends);
    page_cache_free(b->pages);
    seen_producers_free(b->seen_producers);
    stream_room_free(b->stream_room);
    replica_watch_free(b->replica_watch);
    turns_free(b->turns);
    last_commits_free(b->last_commits);
    other_streams_free(b->other_streams);
    shared_listing_free(b->shared_listing);
    topic_names_free(b->topic_names);
    budget_free(b->decoding);
    budget_free(b->decoding_small);
    budget_free(b->answers);
    loop_call_release(&b->closed);
    settings_release(&b->settings);
    mem_free(b);
}
