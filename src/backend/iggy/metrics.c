#include "backend/iggy/metrics.h"

#include "backend/iggy/cluster/cluster_log.h"
#include "backend/iggy/commits/commits.h"
#include "backend/iggy/metadata/ends.h"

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

void iggy_write_metrics(const struct backend *backend, const struct access_user *user, FILE *to) {
    const struct bridge *b = container_of(backend, const struct bridge, base);
    int64_t reconnects = 0, sessions = 0, in_doubt = 0;
    for (int i = 0; i < b->settings.loops_count; i++) {
        const struct bridge_metrics *m = &b->per_loop[i].metrics;
        reconnects += counter_get(&m->clients.reconnects);
        sessions += counter_get(&m->produce_sessions);
        in_doubt += counter_get(&m->sends_in_doubt);
    }

    write_durations(b, to);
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
}
