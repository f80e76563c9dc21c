#include "console/groups.h"

#include <inttypes.h>
#include <stdlib.h>
#include <xxhash.h>

#include "base/search.h"
#include "base/utf8.h"

struct str group_id_of(struct str name, char room[GROUP_ID_BYTES]) {
    if (name.len > 0 && name.len <= SHOWN_NAME_BYTES && name.ptr[0] != '~' &&
        utf8_is_valid(name.ptr, (size_t)name.len))
        return name;

    const XXH128_hash_t hash = XXH3_128bits(name.ptr, (size_t)name.len);
    snprintf(room, GROUP_ID_BYTES, "~%016" PRIx64 "%016" PRIx64, hash.high64, hash.low64);
    return str_of(room);
}

const struct backend_committed *group_offsets_in(const struct snapshot *s, struct str name) {
    static const struct backend_committed none;
    const struct str *found =
        search_find(&name, s->stored.groups, (size_t)s->stored.groups_count, sizeof name, compare_str);
    return found ? &s->stored.offsets[found - s->stored.groups] : &none;
}

/* ConsumerGroupDescribe hides the members of a group with a hidden topic. Any topic could be one. */
static bool sees_all_topics(struct visit *v) {
    const struct snapshot *s = visit_snapshot(v, SURVEY_TOPICS, false);
    for (int32_t i = 0; s && i < s->usage.topics_count; i++)
        if (!visit_sees(v, &s->usage.topics[i]))
            return false;
    return s || !v->user;
}

static void row_add_offsets(struct visit *v, const struct snapshot *s, struct str topic,
                            struct group_row *row, int32_t *readers) {
    const struct backend_committed *offsets = group_offsets_in(s, row->name);
    bool counts = false;

    for (int32_t i = 0; i < offsets->parts_count; i++) {
        const struct backend_committed_part *part = &offsets->parts[i];
        if (i == 0 || !str_equal(part->topic, part[-1].topic)) {
            const struct backend_topic_usage *t = usage_find(&s->usage, part->topic);
            counts = (topic.len < 0 || str_equal(topic, part->topic)) && visit_sees(v, t);
            row->topics_count += counts;
            if (counts)
                readers[t - s->usage.topics]++;
        }
        row->lag += counts ? snapshot_lag(s, part) : 0;
    }
}

struct group_rows group_rows_of(struct visit *v, const struct snapshot *s, struct str topic) {
    int64_t count = 0;
    for (const struct snapshot_group *g = s->groups; g; g = g->next)
        count++;
    struct group_rows rows = {.all = visit_take(v, count, sizeof *rows.all),
                              .readers = visit_take(v, s->usage.topics_count, sizeof *rows.readers)};
    const bool sees_all = sees_all_topics(v);

    for (const struct snapshot_group *g = s->groups; g && rows.all && rows.readers; g = g->next) {
        if (!visit_may(v, RIGHT_DESCRIBE_GROUPS, g->name))
            continue;

        struct group_row row = {.name = g->name,
                                .state = group_state_text(g->state),
                                .members_count = sees_all || g->type == GROUP_CLASSIC ? g->members_count : -1,
                                .coordinator = v->kafka->node_id};
        row_add_offsets(v, s, topic, &row, rows.readers);
        if (topic.len < 0 || row.topics_count > 0)
            rows.all[rows.count++] = row;
    }
    return rows;
}

static int compare_lag(const void *left, const void *right) {
    const struct group_row *a = left, *b = right;
    return a->lag == b->lag ? str_compare(a->name, b->name) : (a->lag < b->lag) - (a->lag > b->lag);
}

void group_rows_sort_by_lag(struct group_rows *rows) {
    if (rows->count > 1)
        qsort(rows->all, (size_t)rows->count, sizeof *rows->all, compare_lag);
}

json_t *group_row_show(const void *rows, int64_t index) {
    const struct group_row *row = (const struct group_row *)rows + index;
    char id[GROUP_ID_BYTES];
    return SHOWN_OBJECT({"id", shown_name(group_id_of(row->name, id))}, {"name", shown_name(row->name)},
                        {"state", json_string(row->state)}, {"members", shown_count(row->members_count)},
                        {"coordinator", shown_count(row->coordinator)},
                        {"topics", shown_count(row->topics_count)}, {"lag", shown_exact(row->lag)});
}

json_t *route_groups(struct visit *v) {
    const struct query *q = &v->query;
    const struct snapshot *s = visit_snapshot(v, SURVEY_GROUPS, true);
    if (!s)
        return NULL;

    struct group_rows rows = group_rows_of(v, s, q->topic);
    int64_t count = 0;
    for (int64_t i = 0; i < rows.count; i++)
        if (query_matches(q, rows.all[i].name))
            rows.all[count++] = rows.all[i];
    rows.count = count;

    if (str_equal(q->sort, STR("lag")))
        group_rows_sort_by_lag(&rows);
    return SHOWN_OBJECT({"taken_at", visit_taken_at(v)}, {"gateways", visit_gateways(v)},
                        {"groups", shown_list(group_row_show, rows.all, count, q->skip, q->limit)});
}
