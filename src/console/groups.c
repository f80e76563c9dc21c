#include "console/groups.h"

#include <inttypes.h>
#include <stdlib.h>
#include <xxhash.h>

#include "base/utf8.h"

struct str group_id_of(struct str name, char room[GROUP_ID_BYTES]) {
    if (name.len > 0 && name.len <= SHOWN_NAME_BYTES && name.ptr[0] != '~' &&
        utf8_is_valid(name.ptr, (size_t)name.len))
        return name;

    const XXH128_hash_t hash = XXH3_128bits(name.ptr, (size_t)name.len);
    snprintf(room, GROUP_ID_BYTES, "~%016" PRIx64 "%016" PRIx64, hash.high64, hash.low64);
    return str_of(room);
}

/* What group_rows_of has counted. */
struct row_tally {
    struct visit *visit;
    const struct snapshot *snapshot;
    struct str topic;
    int32_t *readers;
    const struct snapshot_group **last_readers; /* for each topic, as readers */
};

/* Returns whether the topic belongs to the row. */
static bool row_add_topic(const struct row_tally *tally, const struct snapshot_group *g,
                          struct group_row *row, struct str topic) {
    const struct backend_topic_usage *t = usage_find(&tally->snapshot->usage, topic);
    if (!t || (tally->topic.len >= 0 && !str_equal(tally->topic, topic)))
        return false;

    const ptrdiff_t at = t - tally->snapshot->usage.topics;
    if (tally->last_readers[at] != g && visit_sees(tally->visit, t)) {
        tally->last_readers[at] = g;
        tally->readers[at]++;
        row->topics_count++;
    }
    return tally->last_readers[at] == g;
}

static void row_add_lag(const struct row_tally *tally, const struct snapshot_group *g,
                        struct group_row *row) {
    const struct snapshot *s = tally->snapshot;
    const struct backend_committed *offsets = snapshot_offsets(s, row->name);
    for (int32_t i = 0; i < offsets->parts_count; i++)
        if (row_add_topic(tally, g, row, offsets->parts[i].topic))
            lag_add(&row->lag, snapshot_lag(s, &offsets->parts[i]));

    /* Assignments are hidden together with the members. */
    row->may_lag_more = offsets->status || offsets->parts_count == 0 || row->lag.beyond_count > 0 ||
                        (row->members_count < 0 && row->topics_count == 0);
    for (const struct snapshot_assigned *one = g->uncommitted; one && row->members_count >= 0;
         one = one->next)
        if (row_add_topic(tally, g, row, one->topic) && !snapshot_is_empty(s, one->topic, one->partition))
            row->may_lag_more = true;
}

struct group_rows group_rows_of(struct visit *v, const struct snapshot *s, struct str topic) {
    int64_t count = 0;
    for (const struct snapshot_group *g = s->groups; g; g = g->next)
        count++;
    struct group_rows rows = {.all = visit_take(v, count, sizeof *rows.all),
                              .readers = visit_take(v, s->usage.topics_count, sizeof *rows.readers)};
    const struct row_tally tally = {v, s, topic, rows.readers,
                                    visit_take(v, s->usage.topics_count, sizeof(void *))};

    /* ConsumerGroupDescribe hides the members of a group with a hidden topic. Any topic could be one. */
    const bool sees_all = visit_sees_all_topics(v), has_room = rows.all && rows.readers && tally.last_readers;

    for (const struct snapshot_group *g = s->groups; g && has_room; g = g->next) {
        if (!visit_may(v, RIGHT_DESCRIBE_GROUPS, g->name))
            continue;

        struct group_row row = {.name = g->name,
                                .state = group_state_text(g->state),
                                .members_count = sees_all || g->type == GROUP_CLASSIC ? g->members_count : -1,
                                .recent_rebalances = g->recent_rebalances,
                                .coordinator = v->kafka->node_id};
        row_add_lag(&tally, g, &row);
        if (topic.len < 0 || row.topics_count > 0)
            rows.all[rows.count++] = row;
    }
    return rows;
}

static int compare_lag(const void *left, const void *right) {
    const struct group_row *a = left, *b = right;
    if (a->lag.records != b->lag.records)
        return a->lag.records < b->lag.records ? 1 : -1;
    if (a->lag.lost != b->lag.lost)
        return a->lag.lost < b->lag.lost ? 1 : -1;
    return a->may_lag_more == b->may_lag_more ? str_compare(a->name, b->name)
                                              : b->may_lag_more - a->may_lag_more;
}

void group_rows_sort_by_lag(struct group_rows *rows) {
    if (rows->count > 1)
        qsort(rows->all, (size_t)rows->count, sizeof *rows->all, compare_lag);
}

static int compare_rebalances(const void *left, const void *right) {
    const struct group_row *a = left, *b = right;
    if (a->recent_rebalances != b->recent_rebalances)
        return a->recent_rebalances < b->recent_rebalances ? 1 : -1;
    return str_compare(a->name, b->name);
}

void group_rows_sort_by_rebalances(struct group_rows *rows) {
    if (rows->count > 1)
        qsort(rows->all, (size_t)rows->count, sizeof *rows->all, compare_rebalances);
}

json_t *group_row_show(const void *rows, int64_t index) {
    const struct group_row *row = (const struct group_row *)rows + index;
    char id[GROUP_ID_BYTES];
    return SHOWN_OBJECT({"id", shown_name(group_id_of(row->name, id))}, {"name", shown_name(row->name)},
                        {"state", json_string(row->state)}, {"members", shown_count(row->members_count)},
                        {"coordinator", shown_count(row->coordinator)},
                        {"topics", shown_count(row->topics_count)},
                        {"lag", shown_exact(row->may_lag_more ? -1 : row->lag.records)},
                        {"lag_at_least", shown_exact(row->lag.records)}, {"lost", shown_exact(row->lag.lost)},
                        {"beyond_end", shown_count(row->lag.beyond_count)},
                        {"recent_rebalances", shown_count(row->recent_rebalances)});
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
    if (str_equal(q->sort, STR("rebalances")))
        group_rows_sort_by_rebalances(&rows);
    return SHOWN_OBJECT({"taken_at", visit_taken_at(v)}, {"needs", visit_needs(v)},
                        {"gateways", visit_gateways(v)},
                        {"groups", shown_list(group_row_show, rows.all, count, q->skip, q->limit)});
}
