#include "backend/iggy/cluster_id.h"

#include <stdio.h>

#include "backend/iggy/core/abilities.h"
#include "backend/iggy/core/sends.h"
#include "backend/iggy/metadata/meta_topic.h"
#include "base/logging.h"
#include "base/random.h"
#include "base/utf8.h"
#include "iggy/batch.h"
#include "iggy/errors.h"

#define TOPIC            STR("cluster_id")
#define ANSWER_BYTES_MAX ((size_t)1 << 20)
#define WRITE_DENIED                                                                                      \
    "the gateway's own Iggy user needs the permission send_messages, and manage_topics for a new topic, " \
    "or manage_streams for a new stream"

struct search {
    const struct bridge *bridge;
    struct blocking *server;
    int64_t deadline_ms;
    char stream[META_STREAM_BYTES];
    char *id; /* the caller's; "": none was found */
};

static enum status call(struct search *f, enum iggy_call_kind kind, uint32_t code, const void *in) {
    blocking_call(f->server, code, in, f->deadline_ms);
    return bridge_status(&f->server->request, kind);
}

/* ---- the message ---- */

static enum status take_id(struct search *f, struct bytes batches) {
    struct iggy_batch batch;
    struct iggy_messages_iter it;
    struct iggy_message m;
    enum status st = iggy_batch_read(batches, protocol_has_producers(f->server->request.version), &batch);
    if (st)
        return st;
    iggy_messages_init(&it, &batch);
    st = iggy_messages_next(&it, &m);
    if (st)
        return st;
    if (m.payload.len < 1 || m.payload.len > CLUSTER_ID_BYTES_MAX ||
        !utf8_is_valid((const char *)m.payload.ptr, (size_t)m.payload.len))
        return ST_CORRUPT;
    snprintf(f->id, CLUSTER_ID_BYTES_MAX + 1, "%.*s", (int)m.payload.len, (const char *)m.payload.ptr);
    return ST_OK;
}

/* ST_NOT_FOUND: the topic or its stream does not exist. */
static enum status read_id(struct search *f) {
    const struct iggy_poll_messages_req poll = {
        .consumer = {.kind = IGGY_CONSUMER, .id = iggy_by_name(STR("iggy-gateway-kafka"))},
        .stream = iggy_by_name(str_of(f->stream)),
        .topic = iggy_by_name(TOPIC),
        .partition = {.present = true},
        .strategy = {.kind = IGGY_FROM_FIRST},
        .count = 1,
    };
    struct iggy_poll_messages_res res = {0};
    struct arena a;
    enum status st = call(f, IGGY_CALL_READ, IGGY_CMD_poll_messages, &poll);
    arena_init(&a, NULL, 0, ANSWER_BYTES_MAX);
    if (!st)
        st = iggy_request_decode(&f->server->request, &a, &res);
    if (!st && res.messages_count > 0)
        st = take_id(f, res.batches);
    arena_release(&a);
    return st;
}

static enum status send_id(struct search *f, const char *id) {
    const struct iggy_place place = {str_of(f->stream), TOPIC};
    struct topic_send send;
    topic_send_init(&send, &place, 0);
    enum status st =
        topic_send_add(&send, (struct bytes){(const uint8_t *)id, (int32_t)strlen(id)}, (struct bytes){0});
    if (!st)
        st = call(f, IGGY_CALL_SEND, IGGY_CMD_send_messages, topic_send_finish(&send));
    topic_send_release(&send);
    return st;
}

/* ---- the topic ---- */

static enum status create_topic(struct search *f) {
    struct topic_plan plan = meta_plan_keep_all();
    return meta_topic_create(f->bridge, f->server, TOPIC, &plan, f->deadline_ms);
}

/* ---- the id ---- */

/* Without '-', which command lines would take for an option. */
static void random_id(char out[UUID_TEXT_BYTES]) {
    struct uuid id;
    do {
        random_fill(id.b, sizeof id.b);
        uuid_text(&id, out);
    } while (strchr(out, '-'));
}

/*
 * The first message counts, so a second one does no harm: that of another gateway, or after a late follower
 * has shown no id. With 0.11, a poll of a missing topic is empty, too.
 */
static enum status store_id(struct search *f, const char *id) {
    enum status created = create_topic(f);
    if (created && created != ST_DENIED) /* a user who may not create the topic may still write to it */
        return created;

    enum status st = send_id(f, id);
    if (st && created)
        return st == ST_NOT_FOUND ? created : st;
    if (!st)
        st = read_id(f);
    return st == ST_NOT_FOUND || (!st && !f->id[0]) ? ST_UNAVAILABLE : st;
}

enum status cluster_id_find(const struct bridge *b, struct blocking *server, bool is_new, int64_t deadline_ms,
                            char out[CLUSTER_ID_BYTES_MAX + 1]) {
    struct search f = {.bridge = b, .server = server, .deadline_ms = deadline_ms, .id = out};
    char derived[UUID_TEXT_BYTES], chosen[UUID_TEXT_BYTES];
    uuid_text(&b->cluster, derived);
    random_id(chosen);
    meta_stream_name(b, f.stream);
    out[0] = '\0';

    enum status st = read_id(&f);
    const bool may_read = st != ST_DENIED;
    if (st == ST_NOT_FOUND || (!st && !out[0]))
        st = store_id(&f, is_new ? chosen : derived);
    if (st == ST_UNAVAILABLE || st == ST_TIMED_OUT)
        return st;
    if (st) {
        const char *reason = server->request.code ? iggy_error_name(server->request.code) : status_text(st);
        if (st == ST_DENIED)
            reason =
                may_read ? WRITE_DENIED : "the gateway's own Iggy user needs the permission poll_messages";

        log_line(LOG_WARN, "iggy",
                 "the cluster id cannot be kept on the Iggy server; this gateway derives it from the server",
                 LTEXT("stream", f.stream), LSTR("topic", TOPIC), LTEXT("user", b->settings.username),
                 LTEXT("reason", reason));
        memcpy(out, derived, sizeof derived);
    }
    return ST_OK;
}
