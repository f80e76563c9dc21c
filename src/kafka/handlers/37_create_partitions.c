/*
 * CreatePartitions, v0-v3: more partitions for topics (KIP-195).
 *
 *   create_partitions_handle -> backend_topics -> create_partitions_on_known -> backend_grow -> create_partitions_on_grown
 *     -> reassign_start -> create_partitions_on_assigned: answer
 *
 * - The count is that of all partitions. If it is not higher than before: 37 (D8-1). Assignments are those of the new partitions, each on equally
 *   many live brokers, otherwise: 39.
 * - A repeated name gets 42 once. A topic that does not exist, or has an invalid name: 3.
 * - A timeout of 0 or less gives 7 for all topics, as on Kafka; otherwise see D6-7.
 */
#include "kafka/admin.h"
#include "kafka/brokers.h"
#include "kafka/errors.h"
#include "kafka/handlers/topic_outcomes.h"
#include "kafka/reassign.h"
#include "kafka/topic_name.h"

struct create_partitions {
    struct topic_outcomes outcomes;
    struct backend_grow grow;
    struct reassign_topic *assigned; /* one for each topic */
};

static void create_partitions_answer(struct create_partitions *c) {
    struct request *r = c->outcomes.request;
    struct create_partitions_res out = {
        .results = request_array(r, struct create_partitions_res_topic, c->outcomes.count)};
    if (!out.results)
        return;
    for (int32_t i = 0; i < c->outcomes.count; i++) {
        const struct topic_outcome *from = &c->outcomes.items[i];
        if (from->is_answered)
            out.results[out.results_count++] =
                (struct create_partitions_res_topic){from->name, from->error_code, from->error_message};
    }
    create_partitions_reply(r, &out);
}

static void refuse_no_increase(struct create_partitions *c, int32_t i, int32_t before) {
    const struct backend_grow_part *part = &c->grow.parts[i];
    struct arena *a = &c->outcomes.request->arena;
    topic_outcomes_refuse(
        &c->outcomes, i, KERR_INVALID_PARTITIONS,
        part->partitions_count == before
            ? arena_printf(a, "Topic already has %d partition(s).", (int)before)
            : arena_printf(a, "The topic %.*s currently has %d partition(s); %d would not be an increase.",
                           (int)part->topic.len, part->topic.ptr, (int)before, (int)part->partitions_count));
}

static void create_partitions_on_assigned(void *user) {
    struct create_partitions *c = user;
    for (int32_t i = 0; i < c->outcomes.count; i++)
        if (c->assigned[i].status)
            topic_outcomes_refuse(&c->outcomes, i, reassign_error(c->assigned[i].status),
                                  STR("The partitions were added, but their assignment may not be stored."));
    topic_outcomes_finish(&c->outcomes, c->grow.validate_only);
    create_partitions_answer(c);
}

/* The assignments are those of the last partitions. */
static void create_partitions_assign(struct create_partitions *c) {
    struct request *r = c->outcomes.request;
    c->assigned = request_array(r, struct reassign_topic, c->outcomes.count);
    if (!c->assigned)
        return;

    for (int32_t i = 0; brokers_are_several(r) && !c->grow.validate_only && i < c->outcomes.count; i++) {
        const struct create_partitions_req_topic *topic = &create_partitions_in(r)->topics[i];
        const int32_t count =
            c->grow.parts[i].status || topic->assignments_count < 0 ? 0 : topic->assignments_count;
        struct reassign_choice *choices = request_array(r, struct reassign_choice, count);
        if (!choices)
            return;

        for (int32_t a = 0; a < count; a++)
            choices[a] = (struct reassign_choice){topic->count - count + a, topic->assignments[a].broker_ids};
        c->assigned[i] =
            (struct reassign_topic){.name = topic->name, .choices = choices, .choices_count = count};
    }
    reassign_start(r, c->assigned, c->outcomes.count, c->grow.deadline_ms, create_partitions_on_assigned, c);
}

static void create_partitions_on_grown(struct op *op) {
    struct create_partitions *c = container_of(op, struct create_partitions, grow.op);
    for (int32_t i = 0; i < c->outcomes.count; i++)
        if (c->grow.parts[i].status == ST_INVALID && !c->outcomes.items[i].error_code)
            refuse_no_increase(c, i, c->grow.parts[i].partitions_before);
        else if (c->grow.parts[i].status == ST_POLICY && c->grow.parts[i].reason)
            topic_outcomes_refuse(&c->outcomes, i, KERR_POLICY_VIOLATION, str_of(c->grow.parts[i].reason));
    create_partitions_assign(c);
}

static void create_partitions_start(struct create_partitions *c) {
    struct request *r = c->outcomes.request;
    op_init(&c->grow.op, r->loop, create_partitions_on_grown);
    backend_grow(r->kafka->settings.backend, &c->grow);
}

static void check_assignments(struct create_partitions *c, int32_t i, int32_t added) {
    struct request *r = c->outcomes.request;
    const struct create_partitions_req_topic *topic = &create_partitions_in(r)->topics[i];
    bool is_wrong = topic->assignments_count >= 0 && topic->assignments_count != added;
    struct str problem = STR_NULL;
    if (is_wrong)
        problem = arena_printf(
            &r->arena,
            "Attempted to add %d additional partition(s), but only %d assignment(s) were specified.",
            (int)added, (int)topic->assignments_count);
    for (int32_t a = 0; a < topic->assignments_count && !is_wrong; a++) {
        problem = admin_assignment_problem(r, topic->assignments[a].broker_ids,
                                           topic->assignments[0].broker_ids.count);
        is_wrong = problem.len >= 0;
    }
    if (is_wrong)
        topic_outcomes_refuse(&c->outcomes, i, KERR_INVALID_REPLICA_ASSIGNMENT, problem);
}

static void create_partitions_on_known(struct op *op) {
    struct create_partitions *c = container_of(op, struct create_partitions, outcomes.known.op);
    int64_t added = 0;
    for (int32_t i = 0; i < c->outcomes.count; i++) {
        const struct backend_topics_part *known = &c->outcomes.known.parts[i];
        const struct backend_grow_part *part = &c->grow.parts[i];
        int32_t before = known->found.partitions_count;
        if (part->status)
            continue;
        if (known->status)
            topic_outcomes_refuse(&c->outcomes, i, kerr_of(known->status),
                                  known->status == ST_NOT_FOUND || known->status == ST_DENIED
                                      ? STR_NULL
                                      : admin_message(known->status));
        else if (part->partitions_count <= before)
            refuse_no_increase(c, i, before);
        else if (part->partitions_count > ADMIN_PARTITIONS_MAX)
            topic_outcomes_refuse_missing(&c->outcomes, i, MISSING_PARTITIONS);
        else
            check_assignments(c, i, part->partitions_count - before);
        added += part->status ? 0 : part->partitions_count - before;
    }
    if (added > ADMIN_REQUEST_PARTITIONS_MAX)
        topic_outcomes_refuse_open(&c->outcomes, KERR_POLICY_VIOLATION,
                                   STR("Excessively large number of additional partitions per request."));
    create_partitions_start(c);
}

void create_partitions_handle(struct request *r) {
    const struct create_partitions_req *in = create_partitions_in(r);
    const int32_t count = in->topics_count;
    struct create_partitions *c = request_array(r, struct create_partitions, 1);
    struct backend_grow_part *parts = request_array(r, struct backend_grow_part, count);
    if (!parts)
        return;
    for (int32_t i = 0; i < count; i++) {
        parts[i].topic = in->topics[i].name;
        parts[i].partitions_count = in->topics[i].count;
    }
    c->grow = (struct backend_grow){.user = r->user,
                                    .parts = parts,
                                    .parts_count = count,
                                    .validate_only = in->validate_only,
                                    .waits_unless = request_end_flag(r),
                                    .deadline_ms = admin_deadline_ms(r, in->timeout_ms)};
    if (!topic_outcomes_init(&c->outcomes, r, parts, sizeof *parts, count))
        return;
    if (in->timeout_ms <= 0) {
        topic_outcomes_refuse_request(&c->outcomes, KERR_REQUEST_TIMED_OUT, STR_NULL);
        create_partitions_answer(c);
        return;
    }
    for (int32_t i = 0; i < count; i++)
        if (c->outcomes.items[i].is_repeated)
            topic_outcomes_refuse(&c->outcomes, i, KERR_INVALID_REQUEST, STR("Duplicate topic name."));
        else if (!topic_name_is_valid(parts[i].topic))
            topic_outcomes_refuse(&c->outcomes, i, KERR_UNKNOWN_TOPIC_OR_PARTITION, STR_NULL);
    if (request_has_stub(r)) {
        create_partitions_start(c);
    } else if (topic_outcomes_look_up(&c->outcomes, c->grow.deadline_ms)) {
        c->outcomes.known.for_change = true;
        op_init(&c->outcomes.known.op, r->loop, create_partitions_on_known);
        backend_topics(r->kafka->settings.backend, &c->outcomes.known);
    }
}
