/* session.h explains the phases. A call moves from queued to sent, and then to the caller. */
#include "iggy/session.h"

#include <stdio.h>
#include <sys/param.h>

#include "base/le.h"
#include "iggy/codec.h"
#include "iggy/errors.h"

#define OWN_BYTES_MAX 2048

static struct iggy_call *call_of(struct link *l) {
    return container_of(l, struct iggy_call, link);
}

static bool speaks_p12(const struct iggy_session *s) {
    return s->version >= IGGY_0_12_0;
}

void iggy_session_init(struct iggy_session *s, const struct iggy_session_config *config, uint32_t version,
                       struct iggy_numbers *numbers) {
    s->config = config;
    s->version = version;
    s->numbers = numbers;
    list_init(&s->queued);
    list_init(&s->queued_bulk);
    list_init(&s->sent);
    list_init(&s->failed);
}

void iggy_session_release(struct iggy_session *s) {
    struct link *lists[] = {&s->queued, &s->queued_bulk, &s->sent, &s->failed};
    if (!s->config)
        return;
    for (size_t i = 0; i < COUNT_OF(lists); i++)
        for (struct link *l; (l = list_pop_head(lists[i]));)
            call_of(l)->state = IGGY_CALL_IDLE;
    wbuf_release(&s->own.body);
    s->config = NULL;
}

/* ---- ends ---- */

static void call_fail(struct iggy_session *s, struct iggy_call *c) {
    list_remove(&c->link);
    c->state = IGGY_CALL_FAILED;
    list_push_tail(&s->failed, &c->link);
}

/* Calls that were sent end after the socket was closed, because it may still be writing their frames. */
static void session_end(struct iggy_session *s, enum iggy_end end, uint32_t code) {
    s->phase = IGGY_ENDING;
    s->end_due = true;
    s->end = end;
    s->end_code = code;
}

/* ---- the session's own calls ---- */

/* msg NULL: no body; then it cannot fail. */
static enum status own_start(struct iggy_session *s, uint32_t code, const void *msg) {
    struct iggy_call *own = &s->own;
    wbuf_release(&own->body);
    wbuf_init(&own->body, OWN_BYTES_MAX);
    own->command = iggy_command_by_code(code, s->version);
    own->state = IGGY_CALL_QUEUED;
    own->number = 0;
    return msg ? iggy_encode(own->command->request(), s->version, msg, &own->body) : ST_OK;
}

enum status iggy_session_connected(struct iggy_session *s, const uint8_t random[IGGY_SESSION_RANDOM_BYTES],
                                   int64_t now_ms) {
    const struct iggy_session_config *config = s->config;
    const struct iggy_client_version client = {
        .protocol = s->version, .sdk_name = config->sdk_name, .sdk_version = config->sdk_version};
    s->last_sent_ms = s->heard_ms = now_ms;
    if (speaks_p12(s) && s->identity.session != 0) {
        s->phase = IGGY_BINDING;
        const struct iggy_bind_session_req bind = {.client = client,
                                                   .client_id = s->identity.client,
                                                   .session = s->identity.session,
                                                   .metadata_watermark = s->numbers->watermark,
                                                   .bind_secret = s->identity.secret};
        return own_start(s, IGGY_CMD_bind_session, &bind);
    }
    if (!s->repeats_login) {
        memcpy(s->identity.client.b, random, sizeof s->identity.client.b);
        memcpy(s->identity.secret.b, random + 16, sizeof s->identity.secret.b);
        memcpy(s->identity.checksum_seed.b, random + 48, sizeof s->identity.checksum_seed.b);
    }
    s->identity.client.b[15] |= 1; /* neither may be 0 */
    s->identity.checksum_seed.b[15] |= 1;
    s->phase = IGGY_LOGGING_IN;
    const struct iggy_login_token_req token = {
        .client = client, .bind_secret = s->identity.secret, .token = config->token};
    const struct iggy_login_password_req password = {.client = client,
                                                     .bind_secret = s->identity.secret,
                                                     .username = config->username,
                                                     .password = config->password};
    return config->token.len > 0 ? own_start(s, IGGY_CMD_login_token, &token)
                                 : own_start(s, IGGY_CMD_login_password, &password);
}

void iggy_session_disconnected(struct iggy_session *s) {
    s->phase = IGGY_OFFLINE;
    s->end_due = false;
    s->in_flight = 0;

    while (!list_empty(&s->sent))
        call_fail(s, call_of(s->sent.next));
    while (!list_empty(&s->queued))
        call_fail(s, call_of(s->queued.next));
    while (!list_empty(&s->queued_bulk))
        call_fail(s, call_of(s->queued_bulk.next));
}

void iggy_session_log_out(struct iggy_session *s) {
    assert(s->phase == IGGY_READY);
    s->phase = IGGY_LOGGING_OUT;
    (void)own_start(s, IGGY_CMD_logout, NULL);
}

void iggy_session_call(struct iggy_session *s, struct iggy_call *call) {
    call->was_sent = false;
    call->link = (struct link){0};
    call->state = IGGY_CALL_QUEUED;
    list_push_tail(call->is_bulk ? &s->queued_bulk : &s->queued, &call->link);
    if (call->body.bytes > IGGY_FRAME_BYTES_MAX - IGGY_HEADER_BYTES)
        call_fail(s, call);
}

void iggy_session_cancel(struct iggy_session *s, struct iggy_call *call) {
    if (call->state == IGGY_CALL_SENT) {
        uint16_t code = call->command->code;
        bool deferred = code == IGGY_CMD_poll_messages_deferred || code == IGGY_CMD_fetch_messages;
        s->in_flight--;
        if (deferred && s->phase == IGGY_READY && s->cancels_count < IGGY_SESSION_CANCELS_MAX)
            s->cancels[s->cancels_count++] = call->number;
    }
    list_remove(&call->link);
    call->state = IGGY_CALL_IDLE;
}

void iggy_session_hand_over(struct iggy_call *call, struct iggy_call *heir) {
    assert(call->state == IGGY_CALL_SENT && heir->state == IGGY_CALL_IDLE);
    *heir = (struct iggy_call){.command = call->command,
                               .number = call->number,
                               .state = IGGY_CALL_SENT,
                               .sent_ms = call->sent_ms,
                               .was_sent = true};

    list_push_tail(&call->link, &heir->link);
    list_remove(&call->link);
    call->state = IGGY_CALL_IDLE;
}

/* ---- out ---- */

/* 0.12: the partition, and the metadata change that a node must know before it answers. */
static void stamp_context(const struct iggy_session *s, const struct iggy_call *c,
                          struct iggy_request_header *r) {
    switch (c->command->code) {
    case IGGY_CMD_send_messages:
    case IGGY_CMD_poll_messages:
    case IGGY_CMD_poll_messages_deferred:
    case IGGY_CMD_store_consumer_offset:
    case IGGY_CMD_get_consumer_offset:
    case IGGY_CMD_delete_consumer_offset:
        r->partition_incarnation = c->context.incarnation;
        r->owner_generation = c->context.owner_generation;
        [[fallthrough]];
    case IGGY_CMD_get_stream:
    case IGGY_CMD_get_streams:
    case IGGY_CMD_get_topic:
    case IGGY_CMD_get_topics:
    case IGGY_CMD_get_partition_route:
    case IGGY_CMD_fetch_messages:
        r->metadata_op_min =
            c->context.metadata_op > s->numbers->watermark ? c->context.metadata_op : s->numbers->watermark;
        break;
    default:
        break;
    }
}

static struct iggy_call *call_send(struct iggy_session *s, struct iggy_call *c, int64_t now_ms) {
    struct iggy_header h = {
        .frame = {.size = (uint32_t)(IGGY_HEADER_BYTES + c->body.bytes), .kind = IGGY_REQUEST}};
    iggy_command_stamp(c->command, &h.request);
    h.request.client = s->identity.client;
    if (h.request.operation != IGGY_OP_REGISTER) {
        if (c->number == 0)
            c->number = ++s->numbers->last_request;
        h.request.request = c->number;
        h.request.session = s->identity.session;
    }
    struct iggy_u128 request_id = s->identity.checksum_seed; /* a repeated request must have the same id */
    le_set64(request_id.b, le_get64(request_id.b) ^ c->number);
    if (speaks_p12(s)) {
        if (iggy_command_plane(c->command) == IGGY_PLANE_METADATA)
            h.request.request_checksum = request_id;
        stamp_context(s, c, &h.request);
    }
    iggy_header_encode(&h, c->head);
    c->state = IGGY_CALL_SENT;
    c->sent_ms = s->last_sent_ms = now_ms;
    c->was_sent = true;
    return c;
}

/* It has the number of the request that it cancels, and no response. */
static struct iggy_call *cancel_send(struct iggy_session *s, int64_t now_ms) {
    s->cancel = (struct iggy_call){
        .command = iggy_command_by_code(IGGY_CMD_cancel_deferred_request, s->version),
        .number = s->cancels[--s->cancels_count],
    };
    return call_send(s, &s->cancel, now_ms);
}

static bool bulk_may_leave(const struct iggy_session *s) {
    if (list_empty(&s->queued_bulk))
        return false;
    if (s->bulk_flight_max == 0 || s->in_flight < s->bulk_flight_max)
        return true;

    int32_t count = 0;
    for (struct link *l = s->sent.next; l != &s->sent; l = l->next)
        count += call_of(l)->is_bulk;
    return count < s->bulk_flight_max;
}

struct iggy_call *iggy_session_upcoming(const struct iggy_session *s) {
    if (s->phase != IGGY_READY || s->in_flight >= s->config->in_flight_max)
        return NULL;
    if ((list_empty(&s->queued) || !s->was_bulk) && bulk_may_leave(s))
        return call_of(s->queued_bulk.next);
    return list_empty(&s->queued) ? NULL : call_of(s->queued.next);
}

struct iggy_call *iggy_session_output(struct iggy_session *s, int64_t now_ms) {
    if (s->phase == IGGY_OFFLINE || s->phase >= IGGY_ENDING)
        return NULL;
    if (s->own.state == IGGY_CALL_QUEUED)
        return call_send(s, &s->own, now_ms);
    if (s->phase == IGGY_READY && s->cancels_count > 0)
        return cancel_send(s, now_ms);
    struct iggy_call *c = iggy_session_upcoming(s);
    if (!c)
        return NULL;
    list_remove(&c->link);
    s->was_bulk = c->is_bulk;
    list_push_tail(&s->sent, &c->link);
    s->in_flight++;
    return call_send(s, c, now_ms);
}

/* ---- in: login ---- */

/* The newest known version that the server accepts; 0: none. */
static uint32_t version_within(uint32_t least, uint32_t most) {
    static const uint32_t newest_first[] = {IGGY_0_12_3, IGGY_0_12_2, IGGY_0_11};
    for (size_t i = 0; i < COUNT_OF(newest_first); i++)
        if (least <= newest_first[i] && newest_first[i] <= most)
            return newest_first[i];
    return 0;
}

/* Logs in again with another version, or ends with code if there is none. */
static void version_change(struct iggy_session *s, uint32_t version, uint32_t code) {
    if (version == 0 || version == s->version) {
        session_end(s, IGGY_END_REFUSED, code);
        return;
    }
    s->version = version;
    session_end(s, IGGY_END_VERSION, code);
}

static bool is_transient(uint32_t code) {
    enum iggy_retry retry = iggy_error_retry(code);
    return retry != IGGY_RETRY_NO && retry != IGGY_RETRY_LOG_IN;
}

static void on_login(struct iggy_session *s, const struct iggy_header *h, const struct iggy_outcome *o) {
    struct iggy_login_res res;
    struct arena none = {0};
    if (is_transient(o->code)) {
        session_end(s, IGGY_END_BUSY, o->code);
    } else if (o->code == IGGY_ERR_INVALID_FORMAT && speaks_p12(s)) {
        version_change(s, IGGY_0_11, o->code); /* the server took the request id for a checksum */
    } else if (o->code != 0) {
        session_end(s, IGGY_END_REFUSED, o->code);
    } else if (iggy_decode_body(iggy_login_res_schema(), s->version, o->payload, &none, &res) ||
               res.session == 0) {
        session_end(s, IGGY_END_BROKEN, 0);
    } else {
        s->identity.session = res.session;
        s->identity.user_id = res.user_id;
        s->identity.cluster = h->frame.cluster;
        snprintf(s->server_version, sizeof s->server_version, "%.*s", res.server_version.len,
                 res.server_version.ptr);
        /* The login follows all earlier changes. A server with new storage counts from the start again. */
        s->numbers->watermark = h->reply.commit;
        s->phase = IGGY_LISTING;
        (void)own_start(s, IGGY_CMD_get_cluster_metadata, NULL);
    }
}

/* True: out is an event. */
static bool on_own(struct iggy_session *s, const struct iggy_header *h, const struct iggy_outcome *o,
                   struct iggy_event *out) {
    s->own.state = IGGY_CALL_IDLE;
    s->has_heard = true;

    if (s->phase == IGGY_LOGGING_IN) {
        on_login(s, h, o);
    } else if (s->phase == IGGY_LOGGING_OUT) {
        session_end(s, IGGY_END_SESSION, o->code);
    } else if (s->phase == IGGY_BINDING && o->code != 0) {
        session_end(s, is_transient(o->code) ? IGGY_END_BUSY : IGGY_END_SESSION, o->code);
    } else if (s->phase != IGGY_READY) {
        *out = (struct iggy_event){.kind = IGGY_EVENT_READY};
        if (s->phase == IGGY_LISTING && o->code == 0)
            out->outcome = *o;
        s->phase = IGGY_READY;
        return true;
    }
    return false;
}

static void on_eviction(struct iggy_session *s, const struct iggy_eviction_header *e) {
    uint32_t code = iggy_error_of_eviction(e->reason);
    bool login = s->phase == IGGY_LOGGING_IN;
    s->accepted_min = e->protocol_min;
    s->accepted_max = e->protocol_max;

    if (e->reason == IGGY_EVICTED_INCOMPATIBLE_PROTOCOL)
        version_change(s, version_within(e->protocol_min, e->protocol_max), code);
    else if (login && e->reason == IGGY_EVICTED_MALFORMED_LOGIN)
        version_change(s, speaks_p12(s) ? IGGY_0_11 : 0, code);
    else if (login &&
             (code == IGGY_ERR_INVALID_CREDENTIALS || code == IGGY_ERR_INVALID_PERSONAL_ACCESS_TOKEN ||
              e->reason == IGGY_EVICTED_USER_INACTIVE))
        session_end(s, IGGY_END_REFUSED, code);
    else
        session_end(s, IGGY_END_SESSION, code);
}

/* ---- in: answers ---- */

static struct iggy_call *call_by_number(struct iggy_session *s, uint64_t number) {
    for (struct link *l = s->sent.next; l != &s->sent; l = l->next)
        if (call_of(l)->number == number)
            return call_of(l);
    return NULL;
}

/* True: out is an event. */
static bool on_answer(struct iggy_session *s, const struct iggy_reply_header *r, const struct iggy_outcome *o,
                      struct iggy_event *out) {
    struct iggy_call *c = call_by_number(s, r->request);
    if (!c) /* the call has ended. A connection with only such responses would never catch up */
        return false;
    s->has_heard = true;
    s->in_flight--;
    list_remove(&c->link);
    if (iggy_command_plane(c->command) == IGGY_PLANE_METADATA && r->commit > s->numbers->watermark)
        s->numbers->watermark = r->commit;
    if (iggy_error_retry(o->code) == IGGY_RETRY_LOG_IN)
        session_end(s, IGGY_END_SESSION, o->code);
    c->state = IGGY_CALL_IDLE;
    *out = (struct iggy_event){.kind = IGGY_EVENT_ANSWER, .call = c, .outcome = *o, .header = *r};
    return true;
}

static bool on_frame(struct iggy_session *s, const struct iggy_header *h, struct bytes body,
                     struct iggy_event *out) {
    struct iggy_outcome o;
    if (h->frame.kind == IGGY_EVICTION)
        on_eviction(s, &h->eviction);
    if (h->frame.kind != IGGY_REPLY)
        return false;
    if (iggy_reply_open(&h->reply, body, &o)) {
        session_end(s, IGGY_END_BROKEN, 0);
        return false;
    }
    if (s->own.state == IGGY_CALL_SENT && s->own.number == h->reply.request)
        return on_own(s, h, &o, out);
    return on_answer(s, &h->reply, &o, out);
}

/* ---- events ---- */

static bool event_due(struct iggy_session *s, struct iggy_event *out) {
    struct link *l = list_pop_head(&s->failed);
    *out = (struct iggy_event){0};
    if (l) {
        out->kind = IGGY_EVENT_FAILED;
        out->call = call_of(l);
        out->call->state = IGGY_CALL_IDLE;
    } else if (s->end_due) {
        out->kind = IGGY_EVENT_END;
        s->end_due = false;
    } else {
        return false;
    }
    return true;
}

bool iggy_session_next(struct iggy_session *s, struct rbuf *in, struct iggy_event *out) {
    for (;;) {
        if (event_due(s, out))
            return true;
        if (s->phase == IGGY_OFFLINE || s->phase >= IGGY_ENDING)
            return false;
        struct iggy_header h;
        struct bytes body;
        enum status st = iggy_frame_next(in, INT32_MAX, &h, &body);
        if (st == ST_AGAIN)
            return false;
        if (st)
            session_end(s, IGGY_END_BROKEN, 0);
        else if (on_frame(s, &h, body, out))
            return true;
    }
}

/* ---- time ---- */

/* A server that answers other calls is slow, not silent. Returns when to check again, as the next function. */
static int64_t tick_silence(struct iggy_session *s, int64_t now_ms) {
    const int64_t due_ms = MAX(s->own.sent_ms, s->heard_ms) + s->config->reply_ms;
    if (due_ms <= now_ms)
        session_end(s, IGGY_END_SILENT, 0);
    return due_ms;
}

static int64_t tick_idle(struct iggy_session *s, int64_t now_ms) {
    const int64_t due_ms = MIN(s->last_sent_ms, s->heard_ms) + s->config->heartbeat_ms;
    if (due_ms > now_ms)
        return due_ms;

    (void)own_start(s, IGGY_CMD_ping, NULL);
    return INT64_MAX;
}

int64_t iggy_session_tick(struct iggy_session *s, int64_t now_ms) {
    if (s->has_heard)
        s->heard_ms = now_ms;
    s->has_heard = false;

    if (s->phase == IGGY_OFFLINE || s->phase >= IGGY_ENDING)
        return INT64_MAX;
    if (s->own.state == IGGY_CALL_SENT)
        return tick_silence(s, now_ms);
    return s->phase == IGGY_READY && s->own.state == IGGY_CALL_IDLE ? tick_idle(s, now_ms) : INT64_MAX;
}
