/*
 *   create_topic -> created: done
 *                -> no such stream: create_stream, then create_topic again
 *                -> the server refuses the replication factor, and ACCEPT_ANY_REPLICATION is on: create_topic without it
 *                -> the server repeats an earlier answer, without a topic (59): look up the topic's id
 */
#include "backend/iggy/metadata/topic_create.h"

#include "backend/iggy/core/abilities.h"
#include "base/logging.h"
#include "iggy/errors.h"
#include "net/loop.h"

#define ANSWER_BYTES_MAX    ((size_t)16 << 20)
#define COPIES_FOR_FAILOVER 3

/* ---- the requests ---- */

static void creation_ask_topic(struct topic_creation *c) {
    c->topic.options = (struct bytes){c->options, topic_options_write(c->bridge, c->plan, c->options)};
    c->code = IGGY_CMD_create_topic;
    c->body = &c->topic;
}

void topic_creation_init(struct topic_creation *c, const struct bridge *b, const struct iggy_place *place,
                         struct topic_plan *plan) {
    *c = (struct topic_creation){.bridge = b,
                                 .plan = plan,
                                 .topic = {.stream = iggy_by_name(place->stream),
                                           .partitions_count = (uint32_t)plan->partitions_count,
                                           .name = place->topic},
                                 .stream = {.name = place->stream}};
    creation_ask_topic(c);
}

bool topic_creation_continue(struct topic_creation *c, const struct iggy_request *r,
                             enum status *status_out) {
    const bool was_stream = c->code == IGGY_CMD_create_stream;
    if (r->code == IGGY_ERR_UNSUPPORTED_OPTION_KEY)
        log_line_limited(LOG_ERROR, "iggy",
                         "Iggy refuses an option of a new topic, and may be older than 0.9.0",
                         LNAME("topic", c->topic.name));

    /* Another client may have created the stream at the same time (D6-11). */
    const enum status st = bridge_status(r, IGGY_CALL_ADMIN);
    if (was_stream && (!st || st == ST_EXISTS)) {
        creation_ask_topic(c);
    } else if (st == ST_NOT_FOUND && !c->has_tried_stream) {
        c->has_tried_stream = true;
        c->code = IGGY_CMD_create_stream;
        c->body = &c->stream;
    } else if (st == ST_BAD_REPLICAS && c->plan->replicas_count > 0 &&
               c->bridge->settings.accept_any_replication) {
        c->plan->replicas_count = 0;
        creation_ask_topic(c);
    } else {
        *status_out = st;
        return false;
    }
    return true;
}

/* ---- on a loop ---- */

static void create_on_answer(struct op *op);

bool topic_lacks_failover(const struct bridge *b, int32_t replicas_count) {
    return replicas_count < COPIES_FOR_FAILOVER &&
           replicas_count < iggy_cluster_nodes_count(b->settings.cluster);
}

static void create_warn_of_copies(const struct topic_create *c) {
    const int32_t nodes_count = iggy_cluster_nodes_count(c->loop->bridge->settings.cluster);
    if (topic_lacks_failover(c->loop->bridge, c->replicas_count))
        log_line_limited(
            LOG_WARN, "iggy",
            "this replication factor has no failover, and factor 1 can lose acknowledged records "
            "unless the topic is persisted",
            LSTR("topic", c->name), LINT("factor", c->replicas_count), LINT("nodes", nodes_count));
}

static void create_end(struct topic_create *c, enum status st) {
    iggy_request_release(&c->request);
    if (c->name.len >= 0)
        metadata_invalidate(c->loop->bridge, c->name);
    if (!st && c->name.len >= 0) {
        log_line(LOG_INFO, "iggy", "topic created", LSTR("topic", c->name),
                 LINT("partitions", c->plan.partitions_count));
        create_warn_of_copies(c);
    }
    op_complete(&c->op, st);
}

static void create_request(struct topic_create *c) {
    bridge_control_call(c->loop, &c->request, c->deadline_ms, c->creation.code, c->creation.body,
                        create_on_answer);
}

bool topic_may_have_replicas(const struct bridge *b, int32_t count) {
    return b->settings.accept_any_replication || count <= iggy_cluster_nodes_count(b->settings.cluster);
}

void topic_create_start(struct bridge_loop *l, struct topic_create *c, op_fn *done) {
    op_init(&c->op, l->loop, done);
    op_start(&c->op, NULL);
    c->loop = l;
    /* Newer servers check the number themselves. */
    if (!protocol_has_replication_factor(iggy_cluster_version(l->bridge->settings.cluster)) &&
        !topic_may_have_replicas(l->bridge, c->plan.replicas_count)) {
        op_complete(&c->op, ST_BAD_REPLICAS);
        return;
    }
    if (c->name.len >= 0)
        topic_map_find(l->bridge->settings.topic_map, c->name, &c->place);
    topic_creation_init(&c->creation, l->bridge, &c->place, &c->plan);
    create_request(c);
}

static void create_set_facts(struct topic_create *c, const struct topic_facts *facts) {
    c->id = facts->id;
    c->replicas_count = facts->replicas_count;
}

static void create_on_metadata(struct op *op) {
    struct topic_create *c = container_of(op, struct topic_create, lookup.op);
    if (!op->status)
        create_set_facts(c, &c->lookup.metadata->facts);
    metadata_unref(c->lookup.metadata);
    create_end(c, op->status == ST_UNAVAILABLE ? ST_TIMED_OUT : op->status); /* the topic was created */
}

/* Returns false if the answer has no topic. */
static bool create_read(struct topic_create *c) {
    struct iggy_create_topic_res res;
    struct topic_facts facts;
    struct arena a;
    if (c->request.code != 0)
        return false;
    arena_init(&a, NULL, 0, ANSWER_BYTES_MAX);
    bool good = iggy_request_decode(&c->request, &a, &res) == ST_OK;
    if (good) {
        topic_facts_of(c->loop->bridge, c->request.version, c->place.stream, &res.topic, &facts);
        create_set_facts(c, &facts);
    }
    arena_release(&a);
    return good;
}

static void create_on_answer(struct op *op) {
    struct topic_create *c = container_of(op, struct topic_create, request.op);
    enum status st = ST_OK;
    if (topic_creation_continue(&c->creation, &c->request, &st)) {
        create_request(c);
        return;
    }

    c->may_exist = !st || c->request.may_have_landed;
    if (st || c->name.len < 0 || create_read(c)) {
        create_end(c, st);
    } else {
        c->lookup = (struct topic_lookup){
            .name = c->name, .newer_than_ms = loop_now_ms(c->loop->loop), .deadline_ms = c->deadline_ms};
        topic_look_up(c->loop, &c->lookup, create_on_metadata);
    }
}
