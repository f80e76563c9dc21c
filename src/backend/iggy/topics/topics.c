/*
 * Finds topics.
 *
 *   iggy_topics_op -> [settings_read_start] -> topic_look_up for each part, and listing_get if all topics are wanted
 *                  -> create_missing: iggy_create_op (D4-5) -> topic_look_up for each new topic -> done
 */
#include "backend/iggy/topics/topics.h"
#include "backend/iggy/metadata/listing.h"
#include "backend/iggy/metadata/other_streams.h"
#include "backend/iggy/metadata/replica_watch.h"
#include "backend/iggy/metadata/topic_metadata.h"
#include "backend/iggy/settings/settings_view.h"
#include "net/loop.h"
#include "net/op_join.h"

/* After this time a lookup of a known topic is answered from the cache. */
#define KNOWN_TOPIC_WAIT_MS 2000

struct topics_part {
    struct topics_job *job;
    struct backend_topics_part *part;
    struct backend_create_part *created; /* NULL: the topic was not missing */
    struct topic_lookup lookup;
    struct call_pause pause; /* before the lookup is repeated */
};

/* In the call's arena. */
struct topics_job {
    struct bridge_loop *loop;
    struct backend_topics *call;
    struct settings_read settings;
    struct listing_lookup listing;
    struct call_pause pause; /* before the settings or the listing are read again */
    struct backend_create create;
    struct op_join join; /* of the lookups and the listing */
    struct topics_part parts[];
};

static bool create_missing(struct topics_job *job);
static void part_look_up(struct topics_part *p, int64_t newer_than_ms);
static void topics_list(struct topics_job *job, int64_t newer_than_ms);
static void topics_read_settings(struct call_pause *pause);

static bool topics_repeat(struct topics_job *job, enum status *st, struct call_pause *pause,
                          call_pause_fn *again) {
    if (*st == ST_TIMED_OUT && job->call->waits_unless)
        *st = ST_UNAVAILABLE; /* these steps only read */
    return bridge_repeats(job->loop, container_of(&job->call->op, struct backend_call, op), st, pause, again);
}

static enum status topic_fill(struct topics_job *job, struct str name, const struct topic_facts *facts,
                              struct backend_topic *out) {
    const struct bridge *b = job->loop->bridge;
    *out = (struct backend_topic){.name = arena_text(job->call->arena, name),
                                  .id = facts->id,
                                  .partitions_count = (int32_t)facts->partitions_count,
                                  .replicas_count = (int16_t)settings_log_replicas(b->settings_log, facts),
                                  .copies_count = (int8_t)facts->replicas_count,
                                  .is_internal = facts->is_internal,
                                  .stream_id = facts->stream,
                                  .topic_id = facts->topic_id};
    if (out->name.len < 0 ||
        (job->call->with_replicas && replica_watch_fill(b->replica_watch, job->call->arena, out)))
        return ST_NO_MEMORY;
    if (!job->call->with_settings)
        return ST_OK;

    struct settings_entry entry;
    enum status st = job->settings.op.status;
    if (!st)
        st = settings_log_entry(b->settings_log, &facts->id, job->call->arena, &entry);
    if (!st)
        st = settings_view(b, facts, &entry, job->call->arena, out);
    if (st)
        return st;

    const struct topic_rules defaults = settings_log_rules(b->settings_log, NULL);
    topic_view_correct(facts, &defaults, out);
    return ST_OK;
}

static void topics_end_one(struct topics_job *job) {
    if (!op_join_arrive(&job->join) || create_missing(job))
        return;

    for (int32_t i = 0; i < job->call->parts_count; i++)
        if (job->call->parts[i].status == ST_NOT_FOUND)
            other_streams_check(job->loop, job->call->parts[i].topic, false);
    op_complete(&job->call->op, ST_OK);
}

static void part_on_pause(struct call_pause *pause) {
    struct topics_part *p = container_of(pause, struct topics_part, pause);
    part_look_up(p, p->lookup.newer_than_ms);
    topics_end_one(p->job);
}

static void part_fill(struct topics_part *p, struct str name, const struct topic_facts *facts) {
    p->part->status = facts_may(topic_use_of(p->job->call), facts);
    if (!p->part->status)
        p->part->status = topic_fill(p->job, name, facts, &p->part->found);
}

/* This loop may never have looked the topic up, if its client has used another gateway. False: not known. */
static bool part_fill_known(struct topics_part *p) {
    const struct topic_metadata *cached = metadata_cached(p->job->loop, p->part->topic, &p->part->id);
    if (cached) {
        part_fill(p, cached->name, &cached->facts);
        return true;
    }
    if (p->job->call->waits_unless) /* it can wait for Iggy, and the list may lack a change */
        return false;

    struct listing *list = replica_watch_listing(p->job->loop->bridge->replica_watch);
    const struct listed_topic *listed = nullptr;
    if (list && list->topics_count > 0)
        listed = p->part->topic.len >= 0 ? listing_find(list, p->part->topic)
                                         : listing_find_id(list, &p->part->id);

    const bool is_listed = listed != nullptr;
    if (is_listed)
        part_fill(p, listed->name, &listed->facts);
    listing_unref(list);
    return is_listed;
}

/* While the server is unreachable, a known topic counts as existing: after an error, clients would give up its partitions. */
static void topics_on_part(struct op *op) {
    struct topics_part *p = container_of(op, struct topics_part, lookup.op);
    enum status st = op->status;
    const bool is_unreachable = st == ST_UNAVAILABLE || st == ST_TIMED_OUT || st == ST_LOGIN_REFUSED;
    if (p->lookup.metadata) {
        part_fill(p, p->lookup.metadata->name, &p->lookup.metadata->facts);
    } else if (!is_unreachable || !part_fill_known(p)) {
        if (topics_repeat(p->job, &st, &p->pause, part_on_pause))
            return;
        p->part->status = st;
    }

    metadata_unref(p->lookup.metadata);
    topics_end_one(p->job);
}

static enum status list_fill(struct topics_job *job, const struct listing *list) {
    struct backend_topics *call = job->call;
    enum status st = ST_OK;
    call->topics_count = 0;
    call->topics = arena_take_array(call->arena, struct backend_topic, list->topics_count);
    if (!call->topics)
        return ST_NO_MEMORY;
    for (int32_t i = 0; !st && i < list->topics_count; i++) {
        const struct listed_topic *topic = &list->topics[i];
        st = facts_may(topic_use_of(call), &topic->facts);
        if (!st)
            st = topic_fill(job, topic->name, &topic->facts, &call->topics[call->topics_count++]);
        else if (st == ST_DENIED)
            st = ST_OK;
    }
    return st;
}

static void listing_on_pause(struct call_pause *pause) {
    struct topics_job *job = container_of(pause, struct topics_job, pause);
    topics_list(job, job->listing.newer_than_ms);
}

static void topics_on_listing(struct op *op) {
    struct topics_job *job = container_of(op, struct topics_job, listing.op);
    enum status st = op->status;
    if (topics_repeat(job, &st, &job->pause, listing_on_pause))
        return;

    job->call->status = st ? st : list_fill(job, job->listing.listing);
    if (job->call->status)
        job->call->topics_count = 0;
    listing_unref(job->listing.listing);
    topics_end_one(job);
}

static void topics_list(struct topics_job *job, int64_t newer_than_ms) {
    job->listing =
        (struct listing_lookup){.newer_than_ms = newer_than_ms, .deadline_ms = job->call->deadline_ms};
    listing_get(job->loop, &job->listing, topics_on_listing);
}

static void part_look_up(struct topics_part *p, int64_t newer_than_ms) {
    struct bridge_loop *l = p->job->loop;
    int64_t deadline_ms = p->job->call->deadline_ms;
    int64_t soon_ms = loop_now_ms(l->loop) + KNOWN_TOPIC_WAIT_MS;
    if (soon_ms < deadline_ms && metadata_cached(l, p->part->topic, &p->part->id))
        deadline_ms = soon_ms;
    p->lookup = (struct topic_lookup){.name = p->part->topic,
                                      .id = p->part->id,
                                      .newer_than_ms = newer_than_ms,
                                      .deadline_ms = deadline_ms,
                                      .at_leader = p->job->call->with_settings,
                                      .any_counts = !p->job->call->with_settings,
                                      .use = topic_use_of(p->job->call)};
    op_join_add(&p->job->join);
    topic_look_up(l, &p->lookup, topics_on_part);
}

static void topics_look_up(struct topics_job *job) {
    struct bridge_loop *l = job->loop;
    struct backend_topics *call = job->call;
    int64_t newer_than_ms = loop_now_ms(l->loop) - (call->with_settings ? 0 : metadata_age_ms_max(l));
    op_join_init(&job->join);
    for (int32_t i = 0; i < call->parts_count; i++) {
        job->parts[i] = (struct topics_part){.job = job, .part = &call->parts[i]};
        if (!call->parts[i].status)
            part_look_up(&job->parts[i], newer_than_ms);
    }
    if (call->all) {
        op_join_add(&job->join);
        topics_list(job, newer_than_ms);
    }
    topics_end_one(job);
}

static void topics_on_settings(struct op *op) {
    struct topics_job *job = container_of(op, struct topics_job, settings.op);
    if (topics_repeat(job, &op->status, &job->pause, topics_read_settings))
        return;

    job->call->settings_status = op->status;
    topics_look_up(job);
}

static void topics_read_settings(struct call_pause *pause) {
    struct topics_job *job = container_of(pause, struct topics_job, pause);
    settings_read_start(job->loop, &job->settings,
                        job->call->with_settings ? SETTINGS_TO_SHOW : SETTINGS_TO_APPLY,
                        job->call->deadline_ms, topics_on_settings);
}

void iggy_topics_op(struct backend *b, struct backend_topics *call) {
    struct topics_job *job =
        arena_take(call->arena, sizeof *job + (size_t)call->parts_count * sizeof *job->parts);
    op_start(&call->op, NULL);
    call->status = job ? ST_OK : ST_NO_MEMORY;
    if (!job) {
        PARTS_FAIL(call, ST_NO_MEMORY);
        op_complete(&call->op, ST_OK);
        return;
    }
    job->loop = bridge_here(bridge_of(b));
    job->call = call;

    if (call->with_settings || (call->with_replicas && (call->all || call->parts_count > 0)))
        topics_read_settings(&job->pause);
    else
        topics_look_up(job);
}

/* ---- topics that are missing ---- */

static void topics_on_created(struct op *op) {
    struct topics_job *job = container_of(op, struct topics_job, create.op);
    op_join_init(&job->join);
    for (int32_t i = 0; i < job->call->parts_count; i++) {
        struct topics_part *p = &job->parts[i];
        if (!p->created)
            continue;
        p->part->status = p->created->status;
        if (!p->created->status || p->created->status == ST_EXISTS)
            part_look_up(p, loop_now_ms(job->loop->loop));
    }
    topics_end_one(job);
}

/* Returns false if there is nothing to create. */
static bool create_missing(struct topics_job *job) {
    struct backend_topics *call = job->call;
    struct backend_create *create = &job->create;
    if (create->parts || call->create_max <= 0)
        return false;
    for (int32_t i = 0; i < call->parts_count && call->create_max > 0; i++) {
        struct backend_topics_part *part = &call->parts[i];
        if (part->status != ST_NOT_FOUND || part->must_exist || part->topic.len < 0 ||
            str_equal(part->topic, STR(OFFSETS_TOPIC)))
            continue;
        enum status may =
            name_may(job->loop->bridge, (struct topic_use){call->user, ACTION_CREATE_TOPIC}, part->topic);
        if (may) {
            part->status = may;
            continue;
        }
        if (!create->parts)
            create->parts = arena_take_array(call->arena, struct backend_create_part, call->parts_count);
        if (!create->parts)
            return false;
        call->create_max--;
        job->parts[i].created = &create->parts[create->parts_count++];
        *job->parts[i].created =
            (struct backend_create_part){.topic = part->topic, .partitions_count = call->partitions_default};
    }
    if (create->parts_count == 0)
        return false;
    create->deadline_ms = call->deadline_ms;
    op_init(&create->op, job->loop->loop, topics_on_created);
    iggy_create_op(&job->loop->bridge->base, create);
    return true;
}
