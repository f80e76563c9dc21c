/* The leaders and the offsets of partitions. */
#include "base/clock.h"
#include "cli/import/settings.h"
#include "cli/import/survey.h"

#define OFFSETS_MAX 500 /* in one call; the library's work grows with the square of it */

struct offsets_query {
    struct import_run *run;
    struct import_side *side;
    enum survey_question question;
    enum side_role role;
    int wait_ms; /* for one call */
    int64_t deadline_ms;
    const int32_t *leader; /* only its partitions; NULL: all */
};

static bool is_on_side(const struct import_run *r, const struct import_side *side,
                       const struct import_part *p) {
    return !p->is_stopped && (side == &r->job->source || p->index < p->topic->target_parts_count);
}

static bool lists_broker(const rd_kafka_metadata_t *metadata, int32_t id) {
    for (int i = 0; i < metadata->broker_cnt; i++)
        if (metadata->brokers[i].id == id)
            return true;
    return false;
}

void survey_defer_leaderless(struct import_run *r, const struct import_side *side,
                             const rd_kafka_metadata_t *metadata) {
    for (int32_t i = 0; i < r->parts_count; i++)
        r->parts[i].leader = -1;

    for (const rd_kafka_metadata_topic_t *t = metadata->topics; t < metadata->topics + metadata->topic_cnt;
         t++) {
        for (int i = 0; i < t->partition_cnt; i++) {
            struct import_part *p = survey_find_part(r, t->topic, t->partitions[i].id);
            if (p && lists_broker(metadata, t->partitions[i].leader))
                p->leader = t->partitions[i].leader;
        }
    }

    for (struct import_part *p = r->parts; p < r->parts + r->parts_count; p++)
        if (p->leader < 0 && is_on_side(r, side, p))
            run_defer_part(r, p, "it has no leader on the %s", side->name);
}

static int64_t *answer_place(const struct offsets_query *q, struct import_part *p) {
    struct log_bounds *bounds = q->side == &q->run->job->source ? &p->source : &p->target;
    int64_t *const places[] = {[ASK_START] = &bounds->start,
                               [ASK_END] = &bounds->end,
                               [ASK_OPEN_END] = &p->open_end,
                               [ASK_LATER_END] = &p->later_end,
                               [ASK_UNEXPIRED] = &p->unexpired};
    return places[q->question];
}

static int64_t time_to_ask(const struct offsets_query *q, const struct import_part *p) {
    if (q->question != ASK_UNEXPIRED)
        return q->question == ASK_START ? RD_KAFKA_OFFSET_BEGINNING : RD_KAFKA_OFFSET_END;

    const int64_t expiry_ms = settings_expiry_ms(&p->topic->own_rules, clock_wall_ms());
    return expiry_ms > 0 ? expiry_ms : RD_KAFKA_OFFSET_BEGINNING;
}

/* Returns the first error. The library does not always name its partition. */
static rd_kafka_resp_err_t ask(const struct offsets_query *q, struct import_part *parts, int32_t count) {
    rd_kafka_topic_partition_list_t *list = rd_kafka_topic_partition_list_new(count);
    for (struct import_part *p = parts; p < parts + count; p++) {
        if (!is_on_side(q->run, q->side, p) || (q->question == ASK_UNEXPIRED && !p->is_trimmed) ||
            (q->leader && p->leader != *q->leader))
            continue;

        rd_kafka_topic_partition_t *asked = rd_kafka_topic_partition_list_add(list, p->topic->name, p->index);
        asked->offset = time_to_ask(q, p);
        asked->opaque = p;
    }

    rd_kafka_resp_err_t error = RD_KAFKA_RESP_ERR_NO_ERROR;
    if (list->cnt > 0)
        error = rd_kafka_offsets_for_times(side_client(q->side, q->role), list, q->wait_ms);

    for (const rd_kafka_topic_partition_t *answer = list->elems; answer < list->elems + list->cnt; answer++) {
        const bool has_none = q->question == ASK_UNEXPIRED && answer->offset == RD_KAFKA_OFFSET_END;
        if (answer->err || (!error && answer->offset < 0 && !has_none)) {
            error = answer->err ? answer->err : RD_KAFKA_RESP_ERR_OFFSET_NOT_AVAILABLE;
            break;
        }
        if (!error)
            *answer_place(q, answer->opaque) = has_none ? INT64_MAX : answer->offset;
    }

    rd_kafka_topic_partition_list_destroy(list);
    return error;
}

/* Finds the partitions that the server refuses, by halving the request. */
static bool ask_apart(const struct offsets_query *q, struct import_part *parts, int32_t count) {
    for (int32_t size = count; count > 0;) {
        size = size < count ? size : count;
        const rd_kafka_resp_err_t error = ask(q, parts, size);
        if (error && (import_is_interrupted || clock_ms() >= q->deadline_ms))
            return run_repeat(q->run, "the %s does not give the offsets of its partitions: %s", q->side->name,
                              rd_kafka_err2str(error));
        if (error && size > 1) {
            size /= 2;
            continue;
        }

        if (error == RD_KAFKA_RESP_ERR_UNSUPPORTED_FOR_MESSAGE_FORMAT && q->question == ASK_UNEXPIRED)
            parts->unexpired = 0; /* its records have no time */
        else if (side_error_is_final(error))
            run_stop_topic(q->run, parts->topic, "the %s refuses to give its offsets: %s", q->side->name,
                           rd_kafka_err2str(error));
        else if (error)
            run_defer_part(q->run, parts, "the %s does not give its offsets: %s", q->side->name,
                           rd_kafka_err2str(error));

        parts += size;
        count -= size;
        size *= error ? 1 : 2;
    }
    return true;
}

/* Finds the leaders that do not answer, and defers all their partitions. */
static bool ask_each_leader(struct offsets_query q, const rd_kafka_metadata_t *metadata,
                            struct import_part *parts, int32_t count) {
    struct import_run *r = q.run;
    for (int i = 0; i < metadata->broker_cnt && !import_is_interrupted; i++) {
        q.leader = &metadata->brokers[i].id;
        const rd_kafka_resp_err_t error = ask(&q, parts, count);

        if (side_error_is_of_server(error) || side_error_is_final(error)) {
            if (!ask_apart(&q, parts, count))
                return false;
            continue;
        }
        for (struct import_part *p = r->parts; error && p < r->parts + r->parts_count; p++)
            if (p->leader == *q.leader && is_on_side(r, q.side, p))
                run_defer_part(r, p, "its leader on the %s, %s:%d, does not answer: %s", q.side->name,
                               metadata->brokers[i].host, metadata->brokers[i].port, rd_kafka_err2str(error));
    }
    return !import_is_interrupted;
}

/* An election or a new partition gets the time of one attempt. After it, trouble stays with its partition. */
static bool await_offsets(struct offsets_query q, struct import_part *parts, int32_t count) {
    const int64_t late_ms = clock_ms() + q.wait_ms;
    q.deadline_ms = late_ms + q.side->timeout_ms;

    for (rd_kafka_resp_err_t error; (error = ask(&q, parts, count));) {
        const bool may_repeat = side_may_repeat(error, late_ms);

        /* The client's metadata lacks new partitions and new leaders. */
        const rd_kafka_metadata_t *metadata = side_metadata(q.side, q.role, q.wait_ms);
        if (!metadata)
            return run_repeat(q.run, "the %s does not answer", q.side->name);

        if (!may_repeat) {
            survey_defer_leaderless(q.run, q.side, metadata);
            const bool goes_on = ask_each_leader(q, metadata, parts, count);
            rd_kafka_metadata_destroy(metadata);
            return goes_on;
        }
        rd_kafka_metadata_destroy(metadata);
    }
    return true;
}

bool survey_offsets(struct import_run *r, struct import_side *side, enum survey_question question,
                    struct import_part *parts, int32_t count) {
    assert(question == ASK_START || question == ASK_END || side == &r->job->source);
    const struct offsets_query q = {.run = r,
                                    .side = side,
                                    .question = question,
                                    .role = question == ASK_OPEN_END ? SIDE_PEEKER : SIDE_READER,
                                    .wait_ms = side_attempt_ms(side)};

    for (int32_t i = 0; i < count; i += OFFSETS_MAX)
        if (!await_offsets(q, parts + i, count - i < OFFSETS_MAX ? count - i : OFFSETS_MAX))
            return false;
    return true;
}

bool survey_starts(struct import_run *r, struct import_part *parts, int32_t count) {
    /* In the other order, a record that both sides delete meanwhile would seem lost. */
    return survey_offsets(r, &r->job->target, ASK_START, parts, count) &&
           survey_offsets(r, &r->job->source, ASK_START, parts, count);
}
