#include "backend/iggy/metrics.h"

#include "backend/iggy/cluster/cluster_log.h"
#include "backend/iggy/commits/commits.h"
#include "backend/iggy/groups/offsets_topic.h"
#include "backend/iggy/metadata/ends.h"
#include "backend/iggy/metadata/replica_watch.h"
#include "backend/iggy/metadata/stream_room.h"
#include "backend/iggy/settings/group_settings.h"
#include "backend/iggy/settings/settings_log.h"

static void write_durations(const struct bridge *b, FILE *to) {
    metric_begin(to, GATEWAY "iggy_request_duration_seconds", METRIC_HISTOGRAM,
                 "Time from a request to the answer of the Iggy server. Some polls wait for messages.");
    for (int command = 0; command < IGGY_COMMANDS_COUNT; command++) {
        struct histogram_sum sum = {0};
        for (int i = 0; i < b->settings.loops_count; i++)
            histogram_sum_add(&sum, &b->per_loop[i].metrics.clients.requests[command]);
        histogram_write(to, GATEWAY "iggy_request_duration_seconds", &sum,
                        (struct metric_label){
                            "command", str_of(iggy_command_at((enum iggy_command_place)command)->name)});
    }
}

static void write_nodes(const struct bridge *b, FILE *to) {
    struct iggy_node_view nodes[IGGY_NODES_MAX];
    const int32_t count = iggy_cluster_nodes(b->settings.cluster, nodes);

    metric_begin(to, GATEWAY "iggy_node_up", METRIC_GAUGE,
                 "Whether a node of Iggy answers this gateway, and names the same leader as the majority.");
    for (const struct iggy_node_view *n = nodes; n < nodes + count; n++)
        if (strcmp(n->state, "unknown") != 0)
            metric_write(to, GATEWAY "iggy_node_up", strcmp(n->state, "up") == 0,
                         {"address", str_of(n->address)});
}

static void write_health(const struct bridge *b, FILE *to) {
    const struct backend_health health = replica_watch_sums(b->replica_watch);
    if (!health.is_known)
        return;

    metric_single(to, GATEWAY "under_replicated_partitions", METRIC_GAUGE,
                  "Partitions with a replica that is not in sync, in front of several nodes of Iggy 0.10.",
                  health.under_replicated_count);
    metric_single(to, GATEWAY "offline_partitions", METRIC_GAUGE,
                  "Partitions without a leader, in front of several nodes of Iggy 0.10.",
                  health.offline_count);
}

void iggy_write_metrics(const struct backend *backend, const struct access_user *user, FILE *to) {
    const struct bridge *b = container_of(backend, const struct bridge, base);
    int64_t reconnects = 0, sessions = 0, in_doubt = 0, below_start = 0;
    for (int i = 0; i < b->settings.loops_count; i++) {
        const struct bridge_metrics *m = &b->per_loop[i].metrics;
        reconnects += counter_get(&m->clients.reconnects);
        sessions += counter_get(&m->produce_sessions);
        in_doubt += counter_get(&m->sends_in_doubt);
        below_start += counter_get(&m->fetches_below_start);
    }

    write_durations(b, to);
    write_nodes(b, to);
    write_health(b, to);
    ends_write_metrics(b->ends, user, to);
    if (b->commits)
        commits_write_metrics(b->commits, to);
    if (b->log)
        cluster_log_write_metrics(b->log, to);

    metric_single(to, GATEWAY "iggy_reconnects_total", METRIC_COUNTER,
                  "Lost connections to the Iggy server that were made again.", reconnects);
    metric_single(to, GATEWAY "produce_sessions", METRIC_GAUGE,
                  "Producers that may use a session of their own with the Iggy server.", sessions);
    metric_single(
        to, GATEWAY "produce_sends_in_doubt_total", METRIC_COUNTER,
        "Sends of records whose result is unknown, because the connection was lost or the time was up.",
        in_doubt);
    metric_single(to, GATEWAY "fetches_below_start_total", METRIC_COUNTER,
                  "Reads below the start of a partition that got its first record, because a crash of Iggy "
                  "may have skipped offsets.",
                  below_start);
}

static void offsets_renew(struct bridge_loop *l, struct str, int32_t) {
    if (!l->stopping)
        topic_log_refresh(offsets_topic_log(l->bridge));
}

/* A table that fills is read again, so that an idle gateway's alert ends when another one has made room. */
void iggy_write_limits(const struct backend *backend, FILE *to) {
    struct bridge *b = container_of(backend, const struct bridge, base)->per_loop[0].bridge;
    stream_room_write_limit(b, to);
    offsets_topic_write_limits(b, to);
    if (offsets_topic_is_filling(b))
        bridge_run_on(&b->per_loop[b->settings.loops_count - 1], offsets_renew, STR(""), 0);

    const bool is_filling = settings_log_write_limits(b->settings_log, to);
    if (group_settings_write_limits(b, to) || is_filling)
        group_settings_renew(b);

    if (b->commits)
        commits_write_limits(b->commits, to);
    if (b->log)
        cluster_log_write_limits(b->log, to);
}
