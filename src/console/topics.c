/* The list of topics from the shared snapshots, and the present state of one topic. */
#include <stdlib.h>
#include <sys/param.h>

#include "base/clock.h"
#include "console/groups.h"
#include "kafka/configs/configs.h"
#include "mapping/topic_map.h"

#define READERS_MAX      100
#define LISTED_SETTINGS  3
#define SETTINGS_WAIT_MS 1000

static const struct str listed_settings[LISTED_SETTINGS] = {STR("cleanup.policy"), STR("retention.ms"),
                                                            STR("retention.bytes")};

struct topic_item {
    const struct backend_topic_usage *usage;
    int64_t size_bytes, groups_count;     /* -1: hidden, or not known */
    int64_t rank;                         /* the greatest comes first */
    struct str settings[LISTED_SETTINGS]; /* as listed_settings; len -1: hidden, or not known */
    struct iggy_place place;              /* len -1: hidden */
};

/* The Iggy topic behind a Kafka topic. Only a user who may read the stream gets its name. */
static struct iggy_place place_of(struct visit *v, const struct backend_topic_usage *t) {
    struct iggy_place place = {v->stream, t->name};
    if (v->topic_map)
        topic_map_find(v->topic_map, t->name, &place);

    const struct question reads_stream = {ACTION_READ_STREAM, t->stream_id, ACCESS_NO_TOPIC, STR_NULL};
    return place.stream.len > 0 && visit_may_ask(v, &reads_stream) ? place
                                                                   : (struct iggy_place){STR_NULL, STR_NULL};
}

static int compare_rank(const void *left, const void *right) {
    const struct topic_item *a = left, *b = right;
    return a->rank == b->rank ? str_compare(a->usage->name, b->usage->name)
                              : (a->rank < b->rank) - (a->rank > b->rank);
}

static json_t *topic_show(const void *rows, int64_t index) {
    const struct topic_item *row = (const struct topic_item *)rows + index;
    return SHOWN_OBJECT(
        {"name", shown_name(row->usage->name)}, {"partitions", shown_count(row->usage->partitions_count)},
        {"records", shown_exact(row->usage->records)}, {"size_bytes", shown_count(row->size_bytes)},
        {"groups", shown_count(row->groups_count)}, {"cleanup_policy", shown_name(row->settings[0])},
        {"retention_ms", shown_name(row->settings[1])}, {"retention_bytes", shown_name(row->settings[2])},
        {"stream", shown_name(row->place.stream)});
}

/* Looks up the settings of the shown topics, as the user. The list is useful also if that fails. */
static void add_settings(struct visit *v, struct topic_item *rows, int32_t count) {
    struct backend_topics_part *parts = visit_take(v, count, sizeof *parts);
    struct config_entry *entries = visit_take(v, topic_configs_count(), sizeof *entries);
    if (!parts || !entries)
        return;

    for (int32_t i = 0; i < count; i++)
        parts[i] = (struct backend_topics_part){.topic = rows[i].usage->name, .must_exist = true};
    struct ask a = {.topics = {.user = v->user,
                               .arena = &v->arena,
                               .deadline_ms = MIN(v->deadline_ms, clock_ms() + SETTINGS_WAIT_MS),
                               .with_settings = true,
                               .parts = parts,
                               .parts_count = count}};
    ask(v->kafka, &a, ask_topics);

    struct setting_list stored;
    if (backend_defaults(v->kafka->settings.backend, &v->arena, &stored))
        return;
    for (int32_t i = 0; i < count; i++) {
        if (parts[i].status || topic_configs_show(v->kafka, &v->arena, stored, &parts[i].found, entries))
            continue;
        for (int s = 0; s < LISTED_SETTINGS; s++)
            rows[i].settings[s] = entries[topic_config_find(listed_settings[s])].value;
    }
}

json_t *route_topics(struct visit *v) {
    const struct query *q = &v->query;
    const struct snapshot *topics = visit_snapshot(v, SURVEY_TOPICS, true);
    struct topic_item *rows = topics ? visit_take(v, topics->usage.topics_count, sizeof *rows) : NULL;
    if (!rows)
        return NULL;

    const struct snapshot *groups = visit_snapshot(v, SURVEY_GROUPS, false);
    const int32_t *readers = groups ? group_rows_of(v, groups, STR_NULL).readers : NULL;
    const bool sees_sizes = visit_may(v, RIGHT_READ_SERVER, STR_NULL),
               by_size = str_equal(q->sort, STR("size"));
    int64_t count = 0;

    for (int32_t i = 0; i < topics->usage.topics_count; i++) {
        const struct backend_topic_usage *t = &topics->usage.topics[i];
        if (!query_matches(q, t->name) || !visit_sees(v, t))
            continue;

        struct topic_item row = {t, sees_sizes ? t->size_bytes : -1, -1,
                                 0, {STR_NULL, STR_NULL, STR_NULL},  place_of(v, t)};
        if (readers) {
            const struct backend_topic_usage *read = usage_find(&groups->usage, t->name);
            row.groups_count = read ? readers[read - groups->usage.topics] : 0;
        }
        row.rank = by_size ? row.size_bytes : t->records;
        rows[count++] = row;
    }

    if (by_size || str_equal(q->sort, STR("records")))
        qsort(rows, (size_t)count, sizeof *rows, compare_rank);
    if (q->skip < count)
        add_settings(v, rows + q->skip, (int32_t)MIN(count - q->skip, q->limit));
    return SHOWN_OBJECT({"taken_at", visit_taken_at(v)}, {"needs", visit_needs(v)},
                        {"gateways", visit_gateways(v)},
                        {"topics", shown_list(topic_show, rows, count, q->skip, q->limit)});
}

/* ---- one topic ---- */

static json_t *settings_show(struct visit *v) {
    struct config_entry *entries = visit_take(v, topic_configs_count(), sizeof *entries);
    struct backend_topic topic;
    struct setting_list stored;
    enum status st = entries ? visit_find_topic(v, v->query.name, true, &topic) : ST_NO_MEMORY;
    if (!st)
        st = backend_defaults(v->kafka->settings.backend, &v->arena, &stored);
    if (!st)
        st = topic_configs_show(v->kafka, &v->arena, stored, &topic, entries);
    if (st)
        return st == ST_DENIED ? json_null() : visit_fail(v, st, "topic");

    json_t *settings = json_array();
    for (const struct config_entry *e = entries; e < entries + topic_configs_count(); e++)
        shown_append(&settings, SHOWN_OBJECT({"name", shown_name(e->name)}, {"value", shown_name(e->value)},
                                             {"is_default", json_boolean(e->source != CONFIG_OF_TOPIC)}));
    return settings;
}

static json_t *readers_show(struct visit *v) {
    const struct snapshot *groups = visit_snapshot(v, SURVEY_GROUPS, false);
    if (!groups)
        return json_null();

    const struct group_rows rows = group_rows_of(v, groups, v->query.name);
    return shown_list(group_row_show, rows.all, rows.count, 0, READERS_MAX);
}

static json_t *partition_show(const void *topic, int64_t index) {
    const struct topic_item *row = topic;
    const struct backend_partition_usage *p = &row->usage->partitions[index];
    return SHOWN_OBJECT({"partition", shown_count(index)}, {"start", shown_exact(p->start)},
                        {"end", shown_exact(p->end)},
                        {"size_bytes", shown_count(row->size_bytes < 0 ? -1 : p->size_bytes)});
}

/* The bridge's usage derives a start from Iggy's count of messages, which is wrong if offsets have gaps. */
static void correct_starts(struct visit *v, const struct backend_topic_usage *t) {
    const struct query *q = &v->query;
    struct backend_offset_part *parts = visit_take(v, q->limit, sizeof *parts);
    struct ask a = {
        .offsets = {.user = v->user, .arena = &v->arena, .deadline_ms = v->deadline_ms, .parts = parts}};
    for (int64_t i = q->skip; parts && i < t->partitions_count && i < q->skip + q->limit; i++)
        if (t->partitions[i].start > 0)
            parts[a.offsets.parts_count++] = (struct backend_offset_part){
                .topic = t->name, .partition = (int32_t)i, .kind = OFFSET_EARLIEST};
    if (!parts || a.offsets.parts_count == 0)
        return;

    ask(v->kafka, &a, ask_offsets);
    for (int32_t i = 0; i < a.offsets.parts_count; i++) {
        if (parts[i].status)
            visit_fail(v, parts[i].status, "topic");
        else
            t->partitions[parts[i].partition].start = parts[i].offset;
    }
}

json_t *route_topic(struct visit *v) {
    const struct query *q = &v->query;
    struct backend_topic found;
    const enum status st = visit_find_topic(v, q->name, false, &found);
    if (st)
        return visit_fail_topic(v, st, q->name);

    const struct backend_usage usage = visit_measure(v, &q->name, 1);
    const struct backend_topic_usage *t = usage_find(&usage, q->name);
    if (!t)
        return visit_fail(v, ST_NOT_FOUND, "topic");
    if (v->iggy)
        correct_starts(v, t);

    const struct topic_item row = {
        .usage = t, .size_bytes = visit_may(v, RIGHT_READ_SERVER, STR_NULL) ? t->size_bytes : -1};
    const bool may_read =
        visit_may_ask(v, &(struct question){ACTION_POLL, t->stream_id, t->topic_id, t->name});
    const struct iggy_place place = place_of(v, t);
    json_t *settings = settings_show(v), *readers = readers_show(v);
    return SHOWN_OBJECT(
        {"taken_at", visit_taken_at(v)}, {"name", shown_name(t->name)}, {"records", shown_exact(t->records)},
        {"size_bytes", shown_count(row.size_bytes)}, {"may_read", json_boolean(may_read)},
        {"stream", shown_name(place.stream)}, {"iggy_topic", shown_name(place.topic)}, {"settings", settings},
        {"groups", readers}, {"needs", visit_needs(v)}, {"gateways", visit_gateways(v)},
        {"partitions", shown_list(partition_show, &row, t->partitions_count, q->skip, q->limit)});
}
