/* Reads the topic on both sides, and all of its records in the backup. */
#include "cli/import/survey.h"

#include <stdlib.h>

#include "base/clock.h"
#include "base/internal_topics.h"
#include "cli/import/group_calls.h"
#include "cli/import/reader.h"
#include "cli/import/topic_calls.h"
#include "cli/restore/plan.h"

const char *view_problem(const struct topic_view *v, bool has_succeeded) {
    const struct import_run *r = &v->run;
    const char *reason = r->trouble ? r->trouble : v->topic.row.reason;
    for (int32_t i = 0; !reason && i < r->parts_count; i++)
        reason = r->parts[i].row.reason;
    return reason || has_succeeded ? reason : v->side->last_reason;
}

/* The import repeats a run with trouble. Here the user does, since nothing is lost. */
static void require(const struct topic_view *v, bool has_succeeded) {
    const char *reason = view_problem(v, has_succeeded);
    if (reason)
        report_fatal("the topic can't be read from the %s: %s" UNCHANGED, v->side->name, reason);
}

/* ---- one side ---- */

static void find_topic(struct restore_plan *p, struct topic_view *v) {
    const rd_kafka_metadata_t *metadata = side_metadata(v->side, SIDE_READER, v->side->timeout_ms);
    if (!metadata || metadata->broker_cnt == 0)
        report_fatal("the topic can't be read from the %s: %s" UNCHANGED, v->side->name,
                     v->side->last_reason);
    v->broker_id = metadata->brokers[0].id;

    for (const rd_kafka_metadata_topic_t *t = metadata->topics; t < metadata->topics + metadata->topic_cnt;
         t++) {
        if (strcmp(t->topic, p->name) != 0)
            continue;

        if (t->err || t->partition_cnt == 0)
            report_fatal("the %s does not list the topic's partitions: %s" UNCHANGED, v->side->name,
                         rd_kafka_err2str(t->err));
        v->topic.parts_count = v->topic.target_parts_count = v->run.parts_count = t->partition_cnt;
    }
    rd_kafka_metadata_destroy(metadata);

    v->topic.parts = v->run.parts = NEEDED_ARRAY(&v->run.arena, struct import_part, v->run.parts_count);
    for (int32_t i = 0; i < v->run.parts_count; i++)
        v->run.parts[i] = (struct import_part){.topic = &v->topic, .index = i};
}

static void describe_topic(struct topic_view *v) {
    struct topic_errand item = {.name = v->topic.name};
    topic_errands_run(v->side, &v->run.arena,
                      &(struct topic_errands){.action = TOPIC_DESCRIBE, .items = &item, .count = 1});
    if (item.error)
        report_fatal("the %s does not describe the topic: %s%s" UNCHANGED, v->side->name, item.reason,
                     item.error == RD_KAFKA_RESP_ERR_TOPIC_AUTHORIZATION_FAILED
                         ? " (the user needs DescribeConfigs)"
                         : "");

    v->topic.own = item.own;
    v->topic.effective = item.effective;
    require(v, survey_offsets(&v->run, v->side, ASK_START, v->run.parts, v->run.parts_count) &&
                   survey_offsets(&v->run, v->side, ASK_END, v->run.parts, v->run.parts_count));
}

static void read_groups(struct topic_view *v) {
    const rd_kafka_resp_err_t error = group_calls_list(&v->run, v->side, &v->groups);
    if (error)
        report_fatal("the %s does not list its groups: %s" UNCHANGED, v->side->name, rd_kafka_err2str(error));

    group_calls_read(&v->run, v->side, v->groups.items, v->groups.count);
    for (const struct moved_group *g = v->groups.items; g < v->groups.items + v->groups.count; g++) {
        if (g->error == RD_KAFKA_RESP_ERR_GROUP_AUTHORIZATION_FAILED)
            report_note("the user may not describe the group %s, so the plan lacks its offsets", g->name);
        else if (g->error)
            report_fatal("the %s does not give the offsets of the group %s: %s" UNCHANGED, v->side->name,
                         g->name, rd_kafka_err2str(g->error));
    }
}

static void view_init(struct restore_plan *p, struct topic_view *v, struct import_side *side) {
    *v = (struct topic_view){.side = side,
                             .run = {.job = &p->job, .topics = &v->topic, .topics_count = 1},
                             .topic = {.name = p->name, .wave = 1}};
    arena_init(&v->run.arena, NULL, 0, SIZE_MAX);

    find_topic(p, v);
    if (v->topic.parts_count > 0)
        describe_topic(v);
    read_groups(v);
}

int64_t plan_broker_end(struct restore_plan *p) {
    struct topic_view *v = &p->broker;
    int64_t sum = 0;
    require(v, survey_offsets(&v->run, v->side, ASK_END, v->run.parts, v->run.parts_count));

    for (int32_t i = 0; i < v->run.parts_count; i++)
        sum += v->run.parts[i].target.end;
    return sum;
}

/* ---- the settings after the restore ---- */

/* The present topic shows those defaults that it follows, also to a user who may not describe the broker. */
static void settle_settings(struct restore_plan *p) {
    static const char *const keys[] = {TOPIC_KEY_POLICY, "retention.ms", "retention.bytes"};
    static const char *const limits[] = {KEY_REQUEST_BYTES, KEY_BATCH_BYTES};
    struct arena *a = &p->tool.arena;
    const struct import_topic *now = &p->broker.topic;

    p->own = p->backup.topic.own;
    if (p->tool.args.value[ARG_KEEP_EXPIRED])
        p->own = plan_without_retention(p, p->own);

    struct admin_call call = admin_call_begin(&p->job.target);
    const rd_kafka_ConfigResource_t *broker = NULL;
    (void)admin_call_describe_broker(&call, p->broker.broker_id, NULL, &broker);

    for (size_t i = 0; i < COUNT_OF(keys); i++) {
        const struct str key = str_of(keys[i]);
        const char *of_broker =
            broker ? broker_setting(broker, TOOL_TEXT(&p->tool, "log.%s", keys[i])) : NULL;

        struct str value = setting_value(p->own, key);
        if (value.len < 0 && setting_value(now->own, key).len < 0)
            value = setting_value(now->effective, key);
        if (value.len < 0 && of_broker)
            value = needed_text(a, of_broker);
        p->retention = settings_with(a, p->retention, (struct backend_setting){key, value});
    }

    for (size_t i = 0; broker && i < COUNT_OF(limits); i++) {
        const char *value = broker_setting(broker, limits[i]);
        if (value)
            p->limits = settings_with(a, p->limits,
                                      (struct backend_setting){str_of(limits[i]), needed_text(a, value)});
    }
    admin_call_release(&call);
}

/* ---- the records ---- */

static int compare_offsets(const void *a, const void *b) {
    const int64_t left = ((const struct moved_offset *)a)->saved;
    const int64_t right = ((const struct moved_offset *)b)->saved;
    return (left > right) - (left < right);
}

static void collect_offsets(struct restore_plan *p) {
    const struct group_names groups = p->backup.groups;
    int32_t *counts = NEEDED_ARRAY(&p->tool.arena, int32_t, p->backup.topic.parts_count);
    for (const struct moved_group *g = groups.items; g < groups.items + groups.count; g++)
        for (int32_t i = 0; i < g->positions_count; i++)
            counts[g->positions[i].part->index]++;

    for (int32_t i = 0; i < p->backup.topic.parts_count; i++)
        p->tallies[i].offsets = NEEDED_ARRAY(&p->tool.arena, struct moved_offset, counts[i]);

    for (const struct moved_group *g = groups.items; g < groups.items + groups.count; g++) {
        for (const struct group_position *at = g->positions; at < g->positions + g->positions_count; at++) {
            struct part_tally *t = &p->tallies[at->part->index];
            t->offsets[t->offsets_count++].saved = at->offset;
        }
    }

    for (struct part_tally *t = p->tallies; t < p->tallies + p->backup.topic.parts_count; t++)
        qsort(t->offsets, (size_t)t->offsets_count, sizeof *t->offsets, compare_offsets);
}

/* As in the import, a committed offset becomes the number of records below it. */
static void pass_offsets(struct part_tally *t, int64_t offset) {
    for (; t->passed_count < t->offsets_count && t->offsets[t->passed_count].saved <= offset;
         t->passed_count++)
        t->offsets[t->passed_count].restored = t->records_count;
}

struct backup_scan {
    struct restore_plan *plan;
    int64_t expiry_wall_ms;
};

static void count_record(const struct read_event *record) {
    const struct backup_scan *count = record->span->context;
    struct restore_plan *p = count->plan;
    struct part_tally *t = &p->tallies[record->span->part->index];
    const int64_t offset = record->message->offset, time_ms = record->shape.time_ms;
    const enum target_storage storage = p->job.target.storage;

    pass_offsets(t, offset);
    report_progress(offset + 1 - offset_max(t->next, record->span->from));
    p->gaps_count += offset != t->next;
    t->next = offset + 1;
    t->records_count++;
    t->size_bytes += record_stored_bytes(record->shape, storage == STORAGE_IGGY ? storage : STORAGE_LOG);
    t->record_bytes_max = offset_max(t->record_bytes_max, record_stored_bytes_max(record->shape, storage));

    /* Iggy counts the age from the time of the copy. */
    const bool is_timeless =
        !record_time_is_kept(time_ms) || (storage == STORAGE_IGGY && !record_time_fits_iggy(time_ms));
    p->records_count++;
    p->timeless_count += is_timeless;
    p->newest_wall_ms = offset_max(p->newest_wall_ms, time_ms);
    p->expired_count += !is_timeless && storage != STORAGE_IGGY && time_ms < count->expiry_wall_ms;
}

/* This also shows that a Kafka client can read each record. */
static void count_records(struct restore_plan *p) {
    struct topic_view *v = &p->backup;
    const struct topic_rules rules = settings_rules(p->retention);
    struct backup_scan count = {p, settings_expiry_ms(&rules, clock_wall_ms())};
    struct read_span *spans = NEEDED_ARRAY(&p->tool.arena, struct read_span, v->run.parts_count);
    int32_t spans_count = 0;
    int64_t offsets_count = 0;

    for (struct import_part *part = v->run.parts; part < v->run.parts + v->run.parts_count; part++) {
        if (part->source.start < part->source.end)
            spans[spans_count++] = (struct read_span){part, part->source.start, part->source.end, &count};
        offsets_count += part->source.end - part->source.start;
    }

    report_begin_progress("reading", offsets_count);
    const bool is_read = spans_read(&v->run, v->side, spans, spans_count, count_record);
    report_end_progress();
    require(v, is_read);

    for (int32_t i = 0; i < v->run.parts_count; i++)
        pass_offsets(&p->tallies[i], INT64_MAX);
}

int64_t plan_restored_offset(const struct restore_plan *p, const struct group_position *position) {
    const struct part_tally *t = &p->tallies[position->part->index];
    const struct moved_offset key = {.saved = position->offset};
    const struct moved_offset *found =
        bsearch(&key, t->offsets, (size_t)t->offsets_count, sizeof key, compare_offsets);

    ASSERT_ALWAYS(found);
    return found->restored;
}

void plan_survey(struct restore_plan *p) {
    view_init(p, &p->backup, &p->job.source);
    if (p->backup.topic.parts_count == 0 || topic_name_is_internal(str_of(p->name)))
        report_fatal("%s is no topic that Kafka clients can write" UNCHANGED, p->name);

    view_init(p, &p->broker, &p->job.target);
    for (int32_t i = 0; i < p->broker.topic.parts_count; i++)
        p->planned_end += p->broker.topic.parts[i].target.end;

    snprintf(p->cluster_id, sizeof p->cluster_id, "%s", survey_cluster_id(&p->broker.run, &p->job.target));
    (void)side_find_storage(&p->job.target, p->broker.broker_id);
    settle_settings(p);

    p->tallies = NEEDED_ARRAY(&p->tool.arena, struct part_tally, p->backup.topic.parts_count);
    collect_offsets(p);
    count_records(p);
}
