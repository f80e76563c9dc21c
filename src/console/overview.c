/* The state of the whole server. A part that cannot be measured, or that the user may not see, is null. */
#include "base/clock.h"
#include "base/saturating.h"
#include "console/clients.h"
#include "console/groups.h"
#include "iggy_client/cluster.h"
#include "kafka/service/service.h"
#include "kafka/traffic.h"

#define LAGGING_MAX     5
#define REBALANCING_MAX 5

/* A single server that hangs keeps its connections, so only the health check shows the fault. */
static json_t *nodes_show(struct iggy_cluster *iggy, bool is_ready) {
    struct iggy_node_view nodes[IGGY_NODES_MAX];
    const int32_t count = iggy_cluster_nodes(iggy, nodes);
    if (count == 1 && !is_ready && strcmp(nodes[0].state, "up") == 0)
        nodes[0].state = "unknown";

    json_t *shown = json_array();
    for (int32_t i = 0; i < count; i++)
        shown_append(&shown, SHOWN_OBJECT({"address", shown_name(str_of(nodes[i].address))},
                                          {"state", json_string(nodes[i].state)}));
    return shown;
}

static json_t *ratio(int64_t amount, int64_t per) {
    return per > 0 ? json_real((double)amount / (double)per) : json_null();
}

/* The step that has not ended is left out. */
static json_t *traffic_show(const struct visit *v) {
    const int64_t now_us = clock_us(), wall_ms = clock_wall_ms(), step_ms = TRAFFIC_STEP_US / 1000;
    const int64_t current = now_us / TRAFFIC_STEP_US,
                  since_start = (wall_ms - v->started_wall_ms) / step_ms + 1;
    const int64_t count = since_start < TRAFFIC_STEPS_SHOWN ? since_start : TRAFFIC_STEPS_SHOWN;
    json_t *records = json_array(), *in = json_array(), *out = json_array();
    json_t *mean = json_array(), *most = json_array();

    for (int64_t step = current > count ? current - count : 0; step < current; step++) {
        int64_t values[TRAFFIC_VALUES];
        traffic_read(v->kafka, step, values);
        shown_append(&records, ratio(values[TRAFFIC_RECORDS_IN] * 1000, step_ms));
        shown_append(&in, ratio(values[TRAFFIC_BYTES_IN] * 1000, step_ms));
        shown_append(&out, ratio(values[TRAFFIC_BYTES_OUT] * 1000, step_ms));
        shown_append(&mean, ratio(values[TRAFFIC_PRODUCE_US], values[TRAFFIC_PRODUCES] * 1000));
        shown_append(&most, ratio(values[TRAFFIC_PRODUCE_US_MAX], values[TRAFFIC_PRODUCES] > 0 ? 1000 : 0));
    }
    return SHOWN_OBJECT({"step_ms", shown_count(step_ms)},
                        {"end", shown_count(wall_ms - now_us % TRAFFIC_STEP_US / 1000)},
                        {"records_in", records}, {"bytes_in", in}, {"bytes_out", out},
                        {"latency_mean_ms", mean}, {"latency_max_ms", most});
}

static json_t *known(const char *text) {
    return shown_text(text && text[0] ? str_of(text) : STR_NULL, BACKEND_PROBLEM_BYTES);
}

static json_t *totals_show(struct visit *v, const struct backend_usage *u, int64_t groups_count,
                           bool sees_sizes) {
    int64_t topics = 0, partitions = 0, records = 0, size_bytes = 0;
    bool are_known = true;
    for (int32_t i = 0; i < u->topics_count; i++) {
        if (!visit_sees(v, &u->topics[i]))
            continue;
        topics++;
        partitions += u->topics[i].partitions_count;
        are_known &= u->topics[i].records >= 0;
        records = saturating_add(records, (uint64_t)u->topics[i].records);
        size_bytes = saturating_add(size_bytes, (uint64_t)u->topics[i].size_bytes);
    }
    return SHOWN_OBJECT({"topics", shown_count(topics)}, {"partitions", shown_count(partitions)},
                        {"records", shown_exact(are_known ? records : -1)},
                        {"size_bytes", shown_count(sees_sizes && are_known ? size_bytes : -1)},
                        {"groups", shown_count(groups_count)});
}

static json_t *lagging_show(struct group_rows *rows) {
    json_t *shown = json_array();
    group_rows_sort_by_lag(rows);
    for (int64_t i = 0; i < rows->count && i < LAGGING_MAX; i++)
        shown_append(&shown, group_row_show(rows->all, i));
    return shown;
}

static json_t *rebalancing_show(struct group_rows *rows) {
    json_t *shown = json_array();
    group_rows_sort_by_rebalances(rows);
    for (int64_t i = 0; i < rows->count && i < REBALANCING_MAX && rows->all[i].recent_rebalances > 0; i++)
        shown_append(&shown, group_row_show(rows->all, i));
    return shown;
}

static json_t *disk_show(const struct backend_usage *u) {
    if (u->disk_size_bytes == 0)
        return json_null();
    return SHOWN_OBJECT({"free_bytes", shown_count(u->disk_free_bytes)},
                        {"size_bytes", shown_count(u->disk_size_bytes)});
}

static json_t *health_show(const struct backend_health *health) {
    if (!health->is_known)
        return json_null();
    return SHOWN_OBJECT({"under_replicated", shown_count(health->under_replicated_count)},
                        {"offline", shown_count(health->offline_count)});
}

json_t *route_overview(struct visit *v) {
    struct kafka *k = v->kafka;
    struct backend_check check;
    kafka_check(k, &check);
    const char *problem = check.summary;
    const bool sees_server = visit_may(v, RIGHT_READ_SERVER, STR_NULL);
    if (problem && (!v->user || (sees_server && v->iggy))) /* the embedded log's details name topics */
        problem = check.problem;

    const struct snapshot *topics = problem && v->iggy ? NULL : visit_snapshot(v, SURVEY_TOPICS, false);
    const struct snapshot *groups = topics ? visit_snapshot(v, SURVEY_GROUPS, false) : NULL;
    struct group_rows rows = groups ? group_rows_of(v, groups, STR_NULL) : (struct group_rows){.count = -1};

    return SHOWN_OBJECT(
        {"ready", json_boolean(!problem)}, {"problem", known(problem)}, {"version", known(KGW_VERSION)},
        {"backend", known(k->settings.backend->ops->name)}, {"cluster_id", shown_name(k->cluster_id)},
        {"node_id", shown_count(k->node_id)}, {"user", known(v->user ? v->user->name : NULL)},
        {"now", shown_count(clock_wall_ms())}, {"started_at", shown_count(v->started_wall_ms)},
        {"taken_at", visit_taken_at(v)}, {"needs", visit_needs(v)},
        {"totals", topics ? totals_show(v, &topics->usage, rows.count, sees_server) : json_null()},
        {"greatest_lag", groups ? lagging_show(&rows) : json_null()}, {"gateways", visit_gateways(v)},
        {"most_rebalances", groups ? rebalancing_show(&rows) : json_null()},
        {"disk", sees_server && topics ? disk_show(&topics->usage) : json_null()},
        {"iggy_nodes", sees_server && v->iggy ? nodes_show(v->iggy, !problem) : json_null()},
        {"partition_health", sees_server ? health_show(&check.health) : json_null()},
        {"traffic", sees_server ? traffic_show(v) : json_null()}, {"refused", refusals_show(v)});
}
