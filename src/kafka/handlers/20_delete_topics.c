/*
 * DeleteTopics, v1-v6.
 *
 *   delete_topics_handle -> [v6, or ACLs: backend_topics -> delete_topics_on_known] -> backend_delete -> delete_topics_on_deleted: answer
 *
 * - Each topic has its own outcome. A name or id that is repeated gets 42 once, and the topic is not deleted (D7-2).
 * - v6 names topics by name or id (KIP-516) and its response has both, so they are looked up first. An entry with both or neither gets 42 (K6-4). So do a
 *   name and an id of the same topic, once.
 * - A timeout of 0 or less gives 7 for all topics, as on Kafka; otherwise see D6-7.
 */
#include "kafka/admin.h"
#include "kafka/errors.h"
#include "kafka/handlers/topic_outcomes.h"
#include "kafka/names.h"
#include "kafka/topic_name.h"

#define IDS_FROM 6

struct delete_topics {
    struct topic_outcomes outcomes;
    struct backend_delete delete;
};

static void delete_topics_answer(struct delete_topics *d) {
    struct request *r = d->outcomes.request;
    struct delete_topics_res out = {.responses =
                                        request_array(r, struct delete_topics_res_topic, d->outcomes.count)};
    if (!out.responses)
        return;
    for (int32_t i = 0; i < d->outcomes.count; i++) {
        const struct topic_outcome *from = &d->outcomes.items[i];
        if (from->is_answered)
            out.responses[out.responses_count++] =
                (struct delete_topics_res_topic){from->name, from->id, from->error_code, from->error_message};
    }
    delete_topics_reply(r, &out);
}

static void delete_topics_on_deleted(struct op *op) {
    struct delete_topics *d = container_of(op, struct delete_topics, delete.op);
    topic_outcomes_finish(&d->outcomes, false);
    delete_topics_answer(d);
}

static void delete_topics_start(struct delete_topics *d) {
    struct request *r = d->outcomes.request;
    op_init(&d->delete.op, r->loop, delete_topics_on_deleted);
    backend_delete(r->kafka->settings.backend, &d->delete);
}

/* A name and an id of the same topic are both refused. False: the request has been closed. */
static bool refuse_same_topics(struct delete_topics *d) {
    int32_t count = d->outcomes.count;
    struct name_key *keys = request_array(d->outcomes.request, struct name_key, count);
    if (!keys)
        return false;
    for (int32_t i = 0; i < count; i++) {
        bool is_found = d->delete.parts[i].status == ST_OK;
        keys[i] =
            is_found ? (struct name_key){d->outcomes.items[i].name, -1} : (struct name_key){STR_NULL, i};
    }
    const struct name_place *places = names_place(d->outcomes.request, keys, count);
    for (int32_t i = 0; places && i < count; i++) {
        if (!places[i].repeated)
            continue;
        topic_outcomes_refuse(&d->outcomes, i, KERR_INVALID_REQUEST,
                              STR("The provided topic name maps to an ID that was already supplied."));
        d->outcomes.items[i].is_answered = places[i].first == i;
    }
    return places != NULL;
}

static void delete_topics_on_known(struct op *op) {
    struct delete_topics *d = container_of(op, struct delete_topics, outcomes.known.op);
    for (int32_t i = 0; i < d->outcomes.count; i++) {
        const struct backend_topics_part *known = &d->outcomes.known.parts[i];
        struct backend_delete_part *part = &d->delete.parts[i];
        if (part->status)
            continue;
        if (known->status) {
            topic_outcomes_refuse(&d->outcomes, i, kerr_of(known->status), admin_message(known->status));
            continue;
        }
        d->outcomes.items[i].name = known->found.name;
        d->outcomes.items[i].id = part->id = known->found.id;
        /* By id if there is one: another topic may have the name by now. */
        part->topic = uuid_is_zero(&part->id) ? known->found.name : STR_NULL;
    }
    if (refuse_same_topics(d))
        delete_topics_start(d);
}

/* The errors that need no backend, with Kafka's texts. */
static void check_topic(struct delete_topics *d, int32_t i) {
    struct str name = d->delete.parts[i].topic;
    bool by_id = !uuid_is_zero(&d->delete.parts[i].id);
    struct str problem = by_id && name.len >= 0   ? STR("You may not specify both topic name and topic id.")
                         : !by_id && name.len < 0 ? STR("Neither topic name nor id were specified.")
                         : !d->outcomes.items[i].is_repeated ? STR_NULL
                         : by_id                             ? STR("Duplicate topic id.")
                                                             : STR("Duplicate topic name.");
    if (problem.len >= 0)
        topic_outcomes_refuse(&d->outcomes, i, KERR_INVALID_REQUEST, problem);
    else if (!by_id && !topic_name_is_valid(name))
        topic_outcomes_refuse(&d->outcomes, i, KERR_INVALID_TOPIC_EXCEPTION,
                              topic_name_problem(&d->outcomes.request->arena, name));
}

void delete_topics_handle(struct request *r) {
    const struct delete_topics_req *in = delete_topics_in(r);
    const bool has_ids = r->version >= IDS_FROM;
    const int32_t count = has_ids ? in->topics_count : in->topic_names.count;
    struct delete_topics *d = request_array(r, struct delete_topics, 1);
    struct backend_delete_part *parts = request_array(r, struct backend_delete_part, count);
    if (!parts)
        return;
    for (int32_t i = 0; i < count; i++) {
        parts[i].topic = has_ids ? in->topics[i].name : in->topic_names.items[i];
        if (has_ids)
            parts[i].id = in->topics[i].topic_id;
    }
    d->delete = (struct backend_delete){.user = r->user,
                                        .arena = &r->arena,
                                        .parts = parts,
                                        .parts_count = count,
                                        .waits_unless = request_end_flag(r),
                                        .deadline_ms = admin_deadline_ms(r, in->timeout_ms)};
    if (!topic_outcomes_init(&d->outcomes, r, parts, sizeof *parts, count))
        return;
    if (in->timeout_ms <= 0) {
        topic_outcomes_refuse_request(&d->outcomes, KERR_REQUEST_TIMED_OUT, STR_NULL);
        delete_topics_answer(d);
        return;
    }
    for (int32_t i = 0; i < count; i++)
        check_topic(d, i);
    if ((!has_ids && !request_has_acls(r)) || request_has_stub(r)) {
        delete_topics_start(d);
    } else if (topic_outcomes_look_up(&d->outcomes, d->delete.deadline_ms)) {
        d->outcomes.known.for_delete = true;
        op_init(&d->outcomes.known.op, r->loop, delete_topics_on_known);
        backend_topics(r->kafka->settings.backend, &d->outcomes.known);
    }
}
