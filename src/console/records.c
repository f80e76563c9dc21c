/* The ends of a topic's partitions, and the records of one partition. */
#include <unistd.h>

#include "base/clock.h"
#include "console/window.h"
#include "kafka/traffic.h"

#define BUSY_BYTES  (16 << 20) /* from producers, in the present step of the traffic and the one before */
#define REST_US_MAX 500000

static enum status find_offset(struct visit *v, enum backend_offset_kind kind, int64_t *out) {
    struct backend_offset_part part = {.topic = v->query.topic,
                                       .partition = (int32_t)v->query.partition,
                                       .kind = kind,
                                       .timestamp_ms = v->query.time};
    struct ask a = {.offsets = {.user = v->user,
                                .arena = &v->arena,
                                .deadline_ms = v->deadline_ms,
                                .parts = &part,
                                .parts_count = 1}};
    ask(v->kafka, &a, ask_offsets);

    if (!part.status)
        *out = part.offset;
    return part.status;
}

/* The offset -1 means the end. */
static int64_t within(int64_t offset, int64_t start, int64_t end) {
    if (offset < 0 || offset > end)
        return end;
    return offset < start ? start : offset;
}

/* False: the visit has failed. */
static bool find_readable_topic(struct visit *v, struct backend_topic *out) {
    const enum status st = visit_find_topic(v, v->query.topic, false, out);
    if (st)
        visit_fail_topic(v, st, v->query.topic);
    else if (!visit_may_ask(v, &(struct question){ACTION_POLL, out->stream_id, out->topic_id, out->name}))
        visit_deny(v, "records", "Read on the topic");
    return v->status == 200;
}

static json_t *ends_show(const void *partitions, int64_t index) {
    const struct backend_partition_usage *p = (const struct backend_partition_usage *)partitions + index;
    return SHOWN_OBJECT({"partition", shown_count(index)}, {"count", shown_exact(p->end - p->start)},
                        {"end", shown_exact(p->end)});
}

json_t *route_ends(struct visit *v) {
    const struct query *q = &v->query;
    struct backend_topic found;
    if (!find_readable_topic(v, &found))
        return NULL;

    const struct backend_usage usage = visit_measure(v, &q->topic, 1);
    const struct backend_topic_usage *t = usage_find(&usage, q->topic);
    if (!t)
        return visit_fail(v, ST_NOT_FOUND, "topic");

    char id[UUID_TEXT_BYTES];
    uuid_text(&found.id, id);
    return SHOWN_OBJECT(
        {"id", json_string(id)},
        {"partitions", shown_list(ends_show, t->partitions, t->partitions_count, q->skip, q->limit)});
}

/* A search could use a whole core. Beside busy producers it rests as long as it has worked. */
static void search_rest(const struct visit *v, int64_t began_us) {
    const int64_t now_us = clock_us(), step = now_us / TRAFFIC_STEP_US;
    int64_t present[TRAFFIC_VALUES], before[TRAFFIC_VALUES];
    traffic_read(v->kafka, step, present);
    traffic_read(v->kafka, step > 0 ? step - 1 : 0, before);

    if (present[TRAFFIC_BYTES_IN] + before[TRAFFIC_BYTES_IN] >= BUSY_BYTES)
        usleep((useconds_t)(now_us - began_us < REST_US_MAX ? now_us - began_us : REST_US_MAX));
}

json_t *route_records(struct visit *v) {
    const struct query *q = &v->query;
    struct backend_topic t;
    if (!find_readable_topic(v, &t))
        return NULL;

    int64_t start = 0, end = 0, from = q->offset;
    enum status st = find_offset(v, OFFSET_EARLIEST, &start);
    if (!st)
        st = find_offset(v, OFFSET_LATEST, &end);
    if (!st && q->time >= 0) {
        st = find_offset(v, OFFSET_BY_TIME, &from);

        /* Iggy has just answered, so the search has only run out of time. */
        v->is_pending = v->iggy && st == ST_TIMED_OUT;
        if (v->is_pending)
            return visit_refuse(v, 503, "the search by time has not finished yet");
    }
    if (st)
        return visit_fail(v, st, "partition");

    const int64_t began_us = clock_us();
    struct records_found found;
    if (q->offset >= 0 || q->time >= 0)
        st = window_find_first(v, within(from, start, end), end, &found);
    else
        st = window_find_last(v, start, within(q->before, start, end), &found);
    if (st && found.first == found.next)
        visit_fail(v, st, "partition");
    if (q->search.len > 0)
        search_rest(v, began_us);

    return SHOWN_OBJECT({"topic", shown_name(t.name)}, {"partition", shown_count(q->partition)},
                        {"partitions", shown_count(t.partitions_count)}, {"start", shown_exact(start)},
                        {"end", shown_exact(end)}, {"first", shown_exact(found.first)},
                        {"next", shown_exact(found.next)}, {"read_bytes", shown_count(found.read_bytes)},
                        {"records", found.records});
}
