/*
 * Prints a snapshot (snapshot.h) as metrics of topics and consumer groups.
 *
 * The first LABELS_MAX topics and groups have their own samples; the label "other" has the sum of all others.
 * Groups with members come first, then the most recently active ones.
 * Topics and groups that the reader may not describe are left out, also of the sums.
 */
#include <inttypes.h>

#include "access/access.h"
#include "base/mem.h"
#include "base/metrics.h"
#include "base/saturating.h"
#include "base/search.h"
#include "base/utf8.h"
#include "kafka/rights.h"
#include "kafka/server.h"
#include "kafka/service/service.h"
#include "kafka/service/snapshot.h"

#define LABELS_MAX            1000
#define LABEL_BYTES_MAX       1024
#define LAG_SAMPLES_MAX       10000 /* a group can read many topics */
#define PARTITION_SAMPLES_MAX 100000
#define STATES_COUNT          (GROUP_STATE_RECONCILING + 1)

/* For metric_write_rows. kind: GAUGE or COUNTER. */
#define ROW(kind, type, member, name, help) \
    { GATEWAY name, help, METRIC_##kind, offsetof(struct type, member) }

struct usage_reader {
    struct kafka *kafka;
    const struct access_user *user; /* NULL: sees everything */
    struct backend_usage usage;     /* with only the topics that the user sees; `topics` is owned */
};

static bool sees_group(const struct usage_reader *r, struct str name) {
    return right_of_user(r->kafka, r->user, RIGHT_DESCRIBE_GROUPS, name) == ST_OK;
}

static bool sees_topic(const struct usage_reader *r, struct str name) {
    const struct backend_usage *u = &r->usage;
    return !r->user || search_find(&name, u->topics, (size_t)u->topics_count, sizeof *u->topics, compare_str);
}

/* ---- topics ---- */

/* Whether a name has its own samples. Different names that are not UTF-8 could get the same label. */
static bool has_label(struct str name, int32_t index) {
    return index < LABELS_MAX && name.len <= LABEL_BYTES_MAX && utf8_is_valid(name.ptr, (size_t)name.len) &&
           !str_equal(name, STR("other"));
}

static void write_topics(const struct backend_usage *u, FILE *to) {
    static const struct metric_row sizes[] = {
        ROW(GAUGE, backend_topic_usage, partitions_count, "topic_partitions", "Partitions."),
        ROW(GAUGE, backend_topic_usage, size_bytes, "topic_size_bytes", "Size on disk."),
    };
    static const struct metric_row traffic[] = {
        ROW(COUNTER, backend_topic_usage, appended_records, "topic_records_written_total",
            "Records that were stored since the start."),
        ROW(COUNTER, backend_topic_usage, appended_bytes, "topic_written_bytes_total",
            "Bytes that were stored since the start."),
        ROW(COUNTER, backend_topic_usage, read_bytes, "topic_read_bytes_total",
            "Bytes that clients have read since the start."),
    };
    struct metric_source *topics = mem_take_zeroed((size_t)u->topics_count + 1, sizeof *topics);
    if (!topics)
        return;
    for (int32_t i = 0; i < u->topics_count; i++)
        topics[i] = (struct metric_source){has_label(u->topics[i].name, i) ? u->topics[i].name : STR_NULL,
                                           &u->topics[i]};
    metric_write_rows(to, sizes, COUNT_OF(sizes), "topic", topics, (size_t)u->topics_count);
    if (u->counts_clients)
        metric_write_rows(to, traffic, COUNT_OF(traffic), "topic", topics, (size_t)u->topics_count);
    mem_free(topics);
}

/* For ?detail=partitions. */
static void write_partitions(const struct backend_usage *u, FILE *to) {
    static const struct {
        const char *name, *help;
        size_t offset; /* of an int64_t in struct backend_partition_usage */
    } rows[] = {
        {GATEWAY "partition_start_offset", "Offset of the first record.",
         offsetof(struct backend_partition_usage, start)},
        {GATEWAY "partition_end_offset", "Offset after the last record.",
         offsetof(struct backend_partition_usage, end)},
    };
    for (size_t row = 0; row < COUNT_OF(rows); row++) {
        int32_t samples_count = 0;
        metric_begin(to, rows[row].name, METRIC_GAUGE, rows[row].help);
        for (int32_t i = 0; i < u->topics_count; i++) {
            const struct backend_topic_usage *t = &u->topics[i];
            for (int64_t p = 0; has_label(t->name, i) && p < t->partitions_count; p++) {
                char index[24];
                const char *partition = (const char *)&t->partitions[p];
                if (samples_count++ >= PARTITION_SAMPLES_MAX)
                    break;
                snprintf(index, sizeof index, "%" PRId64, p);
                metric_write(to, rows[row].name,
                             *(const int64_t *)(const void *)(partition + rows[row].offset),
                             {"topic", t->name}, {"partition", str_of(index)});
            }
        }
    }
}

static void write_disk(const struct backend_usage *u, FILE *to) {
    static const struct metric_row rows[] = {
        ROW(GAUGE, backend_usage, disk_free_bytes, "disk_free_bytes", "Free space where the log is."),
        ROW(GAUGE, backend_usage, disk_size_bytes, "disk_size_bytes",
            "Size of the file system where the log is."),
        ROW(GAUGE, backend_usage, segments_count, "segments", "Segment files of all partitions."),
        ROW(GAUGE, backend_usage, closed_partitions, "partitions_closed",
            "Partitions that take no more records until the next start, because the disk failed."),
    };
    const struct metric_source log = {STR(""), u};
    if (u->disk_size_bytes > 0)
        metric_write_rows(to, rows, COUNT_OF(rows), NULL, &log, 1);
}

/* ---- groups ---- */

static void write_groups(const struct usage_reader *r, const struct snapshot *s, FILE *to) {
    static const struct metric_row rows[] = {
        ROW(GAUGE, snapshot_group, members_count, "group_members", "Members of a consumer group."),
        ROW(COUNTER, snapshot_group, rebalances, "group_rebalances_total",
            "Rebalances since the group exists."),
    };
    struct metric_source sources[LABELS_MAX + 1];
    struct snapshot_group others = {0};
    int64_t states[STATES_COUNT] = {0};
    int32_t groups_count = 0, sources_count = 0;

    for (int32_t i = 0; i < s->ranked_count; i++) {
        const struct snapshot_group *g = s->ranked[i];
        if (!sees_group(r, g->name))
            continue;

        states[g->state]++;
        if (has_label(g->name, groups_count++)) {
            sources[sources_count++] = (struct metric_source){g->name, g};
        } else {
            others.members_count += g->members_count;
            others.rebalances += g->rebalances;
        }
    }
    if (groups_count > sources_count)
        sources[sources_count++] = (struct metric_source){STR_NULL, &others};
    metric_write_rows(to, rows, COUNT_OF(rows), "group", sources, (size_t)sources_count);

    metric_begin(to, GATEWAY "groups", METRIC_GAUGE, "Consumer groups.");
    for (enum group_state state = GROUP_STATE_EMPTY; state < STATES_COUNT; state++)
        metric_write(to, GATEWAY "groups", states[state], {"state", str_of(group_state_text(state))});
}

static const struct lag_metric {
    const char *name, *help;
    size_t offset; /* of an int64_t in struct lag */
    int64_t least; /* smaller values have no sample, apart from the sum "other" */
} lag_metrics[] = {
    {GATEWAY "group_lag_records", "Stored records from the committed offsets of a consumer group on.",
     offsetof(struct lag, records), 0},
    {GATEWAY "group_lost_records",
     "Records that were deleted before the committed offsets of a consumer group reached them.",
     offsetof(struct lag, lost), 1},
    {GATEWAY "group_offsets_beyond_end",
     "Committed offsets of a consumer group that are beyond the end of their partitions.",
     offsetof(struct lag, beyond_count), 1},
};

static void write_lag(const struct usage_reader *r, const struct snapshot *s, const struct lag_metric *m,
                      FILE *to) {
    const char *name = m->name;
    int64_t others = m->least - 1; /* -1: there are no others */
    int32_t samples_count = 0, groups_count = 0;
    metric_begin(to, name, METRIC_GAUGE, m->help);
    for (int32_t i = 0; i < s->ranked_count; i++) {
        const struct snapshot_group *g = s->ranked[i];
        const struct str group = g->name;
        const struct backend_committed *offsets = snapshot_offsets(s, group);
        if (offsets->status || offsets->parts_count == 0 || !sees_group(r, group))
            continue;

        const bool group_has_label = has_label(group, groups_count++);
        const struct backend_committed_part *part = offsets->parts;
        const struct backend_committed_part *end = part + offsets->parts_count;
        while (part < end) { /* the partitions of one topic follow each other */
            struct str topic = part->topic;
            struct lag lag = {0};
            for (; part < end && str_equal(part->topic, topic); part++)
                lag_add(&lag, snapshot_lag(s, part));

            const int64_t records = *(const int64_t *)(const void *)((const char *)&lag + m->offset);
            if (records < m->least || !sees_topic(r, topic))
                continue;

            if (group_has_label && has_label(topic, 0) && samples_count < LAG_SAMPLES_MAX) {
                samples_count++;
                metric_write(to, name, records, {"group", group}, {"topic", topic});
            } else {
                others = (others < 0 ? 0 : others) + records;
            }
        }
    }
    if (others >= 0)
        metric_write(to, name, others, {"group", STR("other")}, {"topic", STR("other")});
}

/* ---- all ---- */

void kafka_write_usage(struct kafka *k, const struct snapshot *s, const struct access_user *user,
                       bool partitions, FILE *to) {
    struct usage_reader r = {k, user, s->usage};
    r.usage.topics = mem_take_zeroed((size_t)s->usage.topics_count + 1, sizeof *r.usage.topics);
    r.usage.topics_count = 0;
    if (!r.usage.topics)
        return;

    for (int32_t i = 0; i < s->usage.topics_count; i++) {
        const struct backend_topic_usage *t = &s->usage.topics[i];
        if (!access_ask(user, &(struct question){ACTION_DESCRIBE_TOPIC, t->stream_id, t->topic_id, t->name}))
            r.usage.topics[r.usage.topics_count++] = *t;
    }

    write_topics(&r.usage, to);
    if (partitions)
        write_partitions(&r.usage, to);
    write_disk(&r.usage, to);
    write_groups(&r, s, to);
    for (size_t i = 0; i < COUNT_OF(lag_metrics) && !s->usage.status && !s->stored.status; i++)
        write_lag(&r, s, &lag_metrics[i], to);
    mem_free(r.usage.topics);
}
