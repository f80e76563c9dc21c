/*
 * Metadata, v0-v13: the brokers, and topics with the leaders of their partitions (D4-1, D4-10).
 *
 *   metadata_handle -> backend_topics (finds, lists, creates) -> metadata_on_topics -> [wait for the turn and a view] -> answer
 *
 * - v0 empty, v1+ null: all topics. v1+ empty: none (D4-2). A repeated topic is answered once (D4-4).
 * - With auto-creation, missing topics are created before the response, if the request allows it (D4-5).
 * - Topic ids are in the response from v10, and in the request from v12 (KIP-516). In v10 and v11, an id or a missing name is an invalid request.
 * - v13 has an error for the whole response (KIP-1102).
 */
#include "backend/coordination.h"
#include "base/logging.h"
#include "kafka/admin.h"
#include "kafka/brokers.h"
#include "kafka/errors.h"
#include "kafka/missing.h"
#include "kafka/names.h"
#include "kafka/request.h"
#include "kafka/session.h"
#include "kafka/topic_name.h"
#include "net/loop.h"
#include "net/timer.h"

#define METADATA_WAIT_MS 20000 /* D4-3 */
#define VIEW_POLL_MS     20
#define STALE_MAX        4 /* responses of a gateway that is cut off, on one connection (D4-13) */
#define EPOCH_FROM       7
#define ASK_BY_ID_FROM   12
#define CREATED_MAX      1000 /* topics that one request creates (D4-5) */

struct metadata {
    struct request *request;
    struct backend_topics topics;
    struct timer view_poll;
    struct brokers brokers;
    struct metadata_res out;
};

/* ---- the answer ---- */

/* The same error for all topics, and nothing about the cluster. */
static void metadata_refuse(struct request *r, int16_t code) {
    const struct metadata_req *in = metadata_in(r);
    struct metadata_res out = {.cluster_id = STR_NULL,
                               .controller_id = -1,
                               .cluster_authorized_operations = OPERATIONS_NOT_ASKED,
                               .error_code = code};
    out.topics = request_array(r, struct metadata_res_topic, in->topics_count);
    if (!out.topics)
        return;
    for (; out.topics_count < in->topics_count; out.topics_count++) {
        const struct metadata_req_topic *from = &in->topics[out.topics_count];
        out.topics[out.topics_count] =
            (struct metadata_res_topic){.error_code = code,
                                        .name = from->name.len < 0 ? STR("") : from->name,
                                        .topic_id = from->topic_id,
                                        .topic_authorized_operations = OPERATIONS_NOT_ASKED};
    }
    metadata_reply(r, &out);
}

/* topic NULL: there is no topic with this name. */
static int32_t operations_of(const struct request *r, struct str name, const struct backend_topic *topic) {
    if (!metadata_in(r)->include_topic_authorized_operations)
        return OPERATIONS_NOT_ASKED;
    return topic ? operations_on_topic(r, topic) : operations_on_missing_topic(r, name);
}

/* False: the request has been closed. */
static bool topic_add(struct metadata *m, const struct backend_topic *topic) {
    struct request *r = m->request;
    struct topic_leaders leaders;
    if (!topic_leaders_of(r, &m->brokers, topic, &leaders))
        return false;
    struct metadata_res_topic *out = &m->out.topics[m->out.topics_count++];
    *out = (struct metadata_res_topic){
        .name = topic->name,
        .topic_id = topic->id,
        .is_internal = topic->is_internal || topic_name_is_internal(topic->name),
        .topic_authorized_operations = operations_of(r, topic->name, topic),
        .partitions = request_array(r, struct metadata_res_partition, topic->partitions_count),
        .partitions_count = topic->partitions_count,
    };
    for (int32_t i = 0; out->partitions && i < topic->partitions_count; i++) {
        const struct partition_brokers p = topic_leaders_partition(&leaders, i);
        out->partitions[i] =
            (struct metadata_res_partition){.error_code = p.leader < 0 ? KERR_LEADER_NOT_AVAILABLE : 0,
                                            .partition_index = i,
                                            .leader_id = p.leader,
                                            .leader_epoch = leaders.epoch,
                                            .replica_nodes = p.replicas,
                                            .isr_nodes = p.in_sync,
                                            .offline_replicas = p.offline};
    }
    return out->partitions != NULL;
}

/* The order of topics in the response (K5-1); with the same rank, that of the request. */
static int part_rank(const struct backend_topics_part *part) {
    return part->status == ST_UNKNOWN_ID ? 0
           : part->status == ST_OK       ? 1
           : part->status == ST_BAD_NAME ? 2
                                         : 3;
}

/* A repeated topic is added once (D4-4). False: the request has been closed. */
static bool parts_add(struct metadata *m) {
    const int32_t count = m->topics.parts_count;
    struct name_key *keys = request_array(m->request, struct name_key, count);
    if (!keys)
        return false;
    for (int32_t i = 0; i < count; i++) {
        const struct backend_topics_part *part = &m->topics.parts[i];
        keys[i].name = part->topic.len < 0 ? name_of_id(&part->id) : part->topic;
    }
    const struct name_place *places = names_place(m->request, keys, count);
    for (int rank = 0; places && rank <= 3; rank++)
        for (int32_t i = 0; i < count; i++) {
            const struct backend_topics_part *part = &m->topics.parts[i];
            if (places[i].first != i || part_rank(part) != rank)
                continue;
            if (part->status == ST_NOT_FOUND && str_equal(part->topic, STR("__consumer_offsets")))
                missing_warn(m->request, MISSING_OFFSETS_TOPIC);
            if (part->status)
                m->out.topics[m->out.topics_count++] = (struct metadata_res_topic){
                    .error_code = kerr_of_metadata(part->status),
                    .name = part->topic,
                    .topic_id = part->id,
                    .topic_authorized_operations = part->status == ST_DENIED
                                                       ? OPERATIONS_NOT_ASKED
                                                       : operations_of(m->request, part->topic, NULL)};
            else if (!topic_add(m, &part->found))
                return false;
        }
    return places != NULL;
}

/*
 * Clients keep asking a broker to which they are connected. One that is cut off cannot help a client that needs a
 * later leader epoch, or a topic that is not cached (D4-13).
 */
static bool client_must_move(const struct metadata *m) {
    if (!m->brokers.is_cut_off)
        return false;

    bool may_be_stuck = m->request->version >= EPOCH_FROM;
    for (int32_t i = 0; i < m->topics.parts_count; i++)
        may_be_stuck |= kerr_of_metadata(m->topics.parts[i].status) == KERR_LEADER_NOT_AVAILABLE;
    return may_be_stuck && request_count_stale(m->request) >= STALE_MAX;
}

static void metadata_answer(struct metadata *m) {
    struct request *r = m->request;
    const struct backend_topics *found = &m->topics;
    if (found->all && found->status) {
        /* an incomplete list would look like deleted topics (D4-7) */
        request_close(r, status_text(found->status));
        return;
    }
    if (!brokers_list(r, &m->brokers))
        return;
    m->out = (struct metadata_res){
        .brokers = request_array(r, struct metadata_res_broker, m->brokers.listed_count),
        .cluster_id = r->kafka->cluster_id,
        .controller_id = m->brokers.all[0].node_id,
        .topics = request_array(r, struct metadata_res_topic, found->parts_count + found->topics_count),
        .cluster_authorized_operations = metadata_in(r)->include_cluster_authorized_operations
                                             ? operations_on_cluster(r)
                                             : OPERATIONS_NOT_ASKED};
    if (!m->out.brokers || !m->out.topics || !parts_add(m))
        return;
    for (const struct broker *b = m->brokers.all; b < m->brokers.all + m->brokers.listed_count; b++)
        m->out.brokers[m->out.brokers_count++] =
            (struct metadata_res_broker){b->node_id, b->host, b->port, b->rack};
    for (int32_t i = 0; i < found->topics_count; i++)
        if (!topic_add(m, &found->topics[i]))
            return;

    request_note_alone(r, !brokers_have_others(r));
    if (client_must_move(m))
        request_reply_last(r, &m->out);
    else
        metadata_reply(r, &m->out);
}

/* A client that gets a leader which is about to be replaced would try it, and then pause (D4-12). */
static void metadata_on_view_poll(struct timer *t) {
    struct metadata *m = container_of(t, struct metadata, view_poll);
    struct request *r = m->request;
    struct coordination *c = r->kafka->settings.backend->coordination;
    const int64_t due_ms = loop_now_ms(r->loop) + VIEW_POLL_MS;

    const bool waits = coordination_is_cluster(c) && c->is_changing(c) && due_ms < m->topics.deadline_ms &&
                       !request_must_end(r);
    if (!waits || timer_set(loop_timers(r->loop), t, metadata_on_view_poll, due_ms))
        metadata_answer(m);
}

static void metadata_on_turn(struct request *r) {
    struct metadata *m = r->state;
    m->topics.deadline_ms = loop_now_ms(r->loop) + METADATA_WAIT_MS;
    metadata_on_view_poll(&m->view_poll);
}

/* Kafka creates such topics by default, and the client only waits. */
static void hint_at_auto_creation(const struct metadata *m) {
    static struct log_window window = LOG_WINDOW_INIT;
    const struct request *r = m->request;
    int64_t suppressed;
    if (r->kafka->settings.auto_create_topics || !metadata_in(r)->allow_auto_topic_creation ||
        request_has_stub(r))
        return;

    for (const struct backend_topics_part *p = m->topics.parts; p < m->topics.parts + m->topics.parts_count;
         p++)
        if (p->status == ST_NOT_FOUND && !p->must_exist && p->topic.len > 0 &&
            session_may_log(r->session, &window, r->client_id, 0, log_key(0, p->topic), &suppressed))
            log_line(LOG_INFO, "kafka",
                     "a client asks for a topic that does not exist, and it is not created",
                     LSTR("topic", p->topic), LTEXT("setting", "IGGY_KAFKA_AUTO_CREATE_TOPICS"),
                     LSTR("client", r->client_id), LTEXT("peer", session_peer(r->session)),
                     LINT("suppressed", suppressed));
}

static void metadata_on_topics(struct op *op) {
    struct metadata *m = container_of(op, struct metadata, topics.op);
    hint_at_auto_creation(m);

    /* Leaders that were chosen now could be outdated when a waiting Fetch lets the response go (D4-12). */
    if (!brokers_are_several(m->request) || request_has_turn(m->request, metadata_on_turn))
        metadata_on_turn(m->request);
}

/* ---- the request ---- */

/* v10, v11: names only. From v12: a name or an id (K5-2). */
static bool topics_are_valid(const struct request *r) {
    const struct metadata_req *in = metadata_in(r);
    for (int32_t i = 0; i < in->topics_count; i++) {
        bool has_name = in->topics[i].name.len >= 0, has_id = !uuid_is_zero(&in->topics[i].topic_id);
        if (r->version < ASK_BY_ID_FROM ? has_id || !has_name : !has_id && !has_name)
            return false;
    }
    return true;
}

/* If a request has ids, its names are ignored, as on Kafka. */
static void parts_fill(struct metadata *m) {
    const struct metadata_req *in = metadata_in(m->request);
    bool by_id = false;
    for (int32_t i = 0; i < in->topics_count; i++)
        by_id |= !uuid_is_zero(&in->topics[i].topic_id);
    for (int32_t i = 0; i < in->topics_count; i++) {
        const struct metadata_req_topic *from = &in->topics[i];
        if (by_id && uuid_is_zero(&from->topic_id))
            continue;
        struct backend_topics_part *part = &m->topics.parts[m->topics.parts_count++];
        part->topic = by_id ? STR_NULL : from->name;
        part->id = from->topic_id;
        part->must_exist = topic_name_is_internal(part->topic);
        if (!by_id && !topic_name_is_valid(part->topic) && !request_has_stub(m->request)) /* D4-8 */
            part->status = ST_BAD_NAME;
    }
}

void metadata_handle(struct request *r) {
    const struct metadata_req *in = metadata_in(r);
    const struct kafka_settings *settings = &r->kafka->settings;
    if (!topics_are_valid(r)) {
        metadata_refuse(r, r->version < ASK_BY_ID_FROM ? KERR_INVALID_REQUEST : KERR_UNKNOWN_SERVER_ERROR);
        return;
    }
    admin_allow_listing(r);
    int32_t count = in->topics_count > 0 ? in->topics_count : 0;
    struct metadata *m = request_array(r, struct metadata, 1);
    struct backend_topics_part *parts = request_array(r, struct backend_topics_part, count);
    if (!parts)
        return;
    m->request = r;
    r->state = m;
    m->topics = (struct backend_topics){.user = r->user,
                                        .arena = &r->arena,
                                        .all = in->topics_count < 0 || (r->version == 0 && count == 0),
                                        .partitions_default = settings->partitions_default,
                                        .parts = parts,
                                        .deadline_ms = r->arrived_ms + METADATA_WAIT_MS};
    if (settings->auto_create_topics && in->allow_auto_topic_creation) {
        int32_t created_max = ADMIN_REQUEST_PARTITIONS_MAX / settings->partitions_default;
        m->topics.create_max = created_max < CREATED_MAX ? created_max : CREATED_MAX;
        r->failure.creates_topics = m->topics.create_max > 0;
    }
    parts_fill(m);
    op_init(&m->topics.op, r->loop, metadata_on_topics);
    m->topics.with_replicas = true;
    backend_topics(r->kafka->settings.backend, &m->topics);
}
