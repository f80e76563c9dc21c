/* What /ready and /metrics say about the cluster log. */
#include <sys/param.h>

#include "backend/iggy/cluster/log_impl.h"
#include "base/clock.h"
#include "base/metrics.h"

bool cluster_log_has_lease(const struct cluster_log *log) {
    return clock_ms() < atomic_load(&log->lease_until_ms);
}

bool cluster_log_is_standby(const struct cluster_log *log) {
    return atomic_load(&log->is_standby);
}

static void write_slots(const struct cluster_log *log, FILE *to) {
    const int64_t now_ms = clock_ms();
    int64_t counts[PLACE_ELSEWHERE + 1] = {0}, unowned = 0;
    for (int32_t i = 0; i < CLUSTER_SLOTS; i++) {
        const enum group_place place = cluster_log_place(log, i, now_ms);
        if (place == PLACE_ELSEWHERE && atomic_load(&log->slots[i].owner) < 0)
            unowned++;
        else
            counts[place]++;
    }

    metric_begin(to, GATEWAY "cluster_slots", METRIC_GAUGE, "Slots of groups, as this gateway sees them.");
    metric_write(to, GATEWAY "cluster_slots", counts[PLACE_HERE], {"state", STR("here")});
    metric_write(to, GATEWAY "cluster_slots", counts[PLACE_LOADING], {"state", STR("loading")});
    metric_write(to, GATEWAY "cluster_slots", counts[PLACE_ELSEWHERE], {"state", STR("elsewhere")});
    metric_write(to, GATEWAY "cluster_slots", unowned, {"state", STR("unowned")});
}

static void write_durations(FILE *to, const char *name, const char *help, const struct histogram *h) {
    struct histogram_sum sum = {0};
    histogram_sum_add(&sum, h);
    metric_begin(to, name, METRIC_HISTOGRAM, help);
    histogram_write(to, name, &sum, (struct metric_label){0});
}

void cluster_log_write_metrics(const struct cluster_log *log, FILE *to) {
    const struct log_metrics *m = &log->metrics;
    metric_single(to, GATEWAY "cluster_gateways", METRIC_GAUGE,
                  "Gateways that lead partitions, as this one sees them.", counter_get(&m->gateways));
    metric_single(to, GATEWAY "cluster_lease", METRIC_GAUGE,
                  "Whether this gateway is in contact with the cluster log.", cluster_log_has_lease(log));
    metric_single(to, GATEWAY "cluster_serving", METRIC_GAUGE,
                  "Whether this gateway takes its share of the partitions and groups.",
                  cluster_log_has_lease(log) && !cluster_log_is_standby(log));
    metric_single(to, GATEWAY "cluster_lease_expirations_total", METRIC_COUNTER,
                  "Losses of contact with the cluster log.", counter_get(&m->lapses));

    write_slots(log, to);
    metric_single(to, GATEWAY "cluster_largest_slot_bytes", METRIC_GAUGE,
                  "Size of the members and offsets in the largest slot of this gateway.",
                  counter_get(&m->table_bytes));
    metric_single(to, GATEWAY "cluster_takeovers_total", METRIC_COUNTER,
                  "Slots that this gateway has taken over.", counter_get(&m->won));
    metric_single(to, GATEWAY "cluster_slots_lost_total", METRIC_COUNTER,
                  "Slots that this gateway has lost without releasing them.", counter_get(&m->deposed));
    write_durations(to, GATEWAY "cluster_load_duration_seconds",
                    "Time to read and claim a slot, and to restore its groups.", &m->loads);

    write_durations(to, GATEWAY "cluster_append_duration_seconds",
                    "Time until Iggy confirms a record of the cluster log.", &m->appends);
    metric_single(to, GATEWAY "cluster_appended_bytes_total", METRIC_COUNTER,
                  "Bytes that this gateway has appended to the cluster log.",
                  counter_get(&m->appended_bytes));
    metric_single(to, GATEWAY "cluster_request_failures_total", METRIC_COUNTER,
                  "Appends and reads of the cluster log that have failed.", counter_get(&m->failures));
}

void cluster_log_write_limits(const struct cluster_log *log, FILE *to) {
    int64_t bytes = 0;
    for (int32_t i = 0; i < CLUSTER_SLOTS; i++)
        bytes = MAX(bytes, limit_use_bytes(&log->slots[i].members, CLUSTER_LOG_MEMBERS_BYTES_MAX));
    metric_limit(to, "slot_members", bytes, CLUSTER_LOG_MEMBERS_BYTES_MAX);
}
