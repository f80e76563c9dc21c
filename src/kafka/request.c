#include "kafka/request.h"

#include <stdio.h>

#include "access/access.h"
#include "base/address.h"
#include "base/be.h"
#include "base/clock.h"
#include "base/logging.h"
#include "base/mem.h"
#include "kafka/login_hint.h"
#include "kafka/metrics.h"
#include "kafka/session.h"
#include "net/loop.h"
#include "wire/codec.h"
#include "wire/header.h"

#define BLOCK_BYTES     4096                 /* the struct, and the first part of its arena */
#define SURE_BYTES      ((int64_t)64 * 1024) /* never refused, so a small request always gets a response */
#define ARENA_DECODED   4                 /* times the size of the frame: limit for the decoded body (B-41) */
#define ARENA_HANDLED   16                /* the same with what the handler needs */
#define ARENA_BYTES_MIN ((size_t)1 << 20) /* more than both limits */
#define RESPONSE_MAX    ((size_t)INT32_MAX)
#define ELEMENTS_MAX    65536 /* B-41 */
#define STRING_MAX      65536
#define TOKEN_API_KEY   36
#define SMALL_ELEMENTS  2048                 /* more may keep a loop busy for milliseconds */
#define SMALL_BYTES     ((int64_t)64 * 1024) /* smaller requests never count as large */

static_assert(REQUEST_OWN_BYTES >= BLOCK_BYTES + 1024, "a short response needs no further reservation");

/* ---- memory ---- */

bool request_reserve(struct request *r, int64_t bytes) {
    struct budget *budget = r->kafka->settings.budget;
    int64_t wanted = r->own_bytes + bytes, missing = wanted - r->reserved_bytes;
    if (missing <= 0)
        return true;
    if (wanted <= SURE_BYTES) {
        budget_force(budget, missing);
    } else if (!budget_grow(budget, missing)) {
        r->over_budget = true;
        return false;
    }
    r->reserved_bytes = wanted;
    return true;
}

static bool request_count(struct quota *quota, size_t bytes) {
    struct request *r = container_of(quota, struct request, quota);
    r->own_bytes += (int64_t)bytes;
    return request_reserve(r, 0);
}

static void request_init_arena(struct request *r) {
    arena_init(&r->arena, r + 1, BLOCK_BYTES - sizeof *r,
               (size_t)r->frame->size_bytes * ARENA_DECODED + ARENA_BYTES_MIN);
    r->arena.quota = &r->quota;
}

struct request *request_new(struct session *s, struct frame *f, int64_t now_ms) {
    struct request *r = mem_take(BLOCK_BYTES);
    if (!r)
        return NULL;
    *r = (struct request){
        .kafka = s->kafka,
        .session = s,
        .listener = s->listener,
        .connection = s->number,
        .loop = conn_loop(s->conn),
        .conn_loop = conn_loop(s->conn),
        .arrived_ms = now_ms,
        .started_us = clock_us(),
        .frame = f,
        .frame_bytes = f->size_bytes,
        .quota.take = request_count,
        .own_bytes = BLOCK_BYTES,
        .reserved_bytes = REQUEST_OWN_BYTES,
    };
    request_init_arena(r);
    budget_force(s->kafka->settings.budget, REQUEST_OWN_BYTES);
    return r;
}

static void request_move(struct request *r, struct loop *to, op_fn *next) {
    op_init(&r->move, to, next);
    loop_post(&r->move);
}

static void request_release(struct op *op) {
    struct request *r = container_of(op, struct request, move);
    if (r->at_end)
        r->at_end(r);
    struct budget *budget = r->kafka->settings.budget;
    int64_t reserved_bytes = r->reserved_bytes;
    wbuf_release(&r->write.out);
    frame_free(r->frame);
    arena_release(&r->arena);
    mem_free(r);
    budget_give(budget, reserved_bytes);
}

/* On the handler's loop, because freeing much memory takes long. */
void request_free(struct request *r) {
    if (r->loop == r->conn_loop)
        request_release(&r->move);
    else
        request_move(r, r->loop, request_release);
}

void *request_take(struct request *r, size_t count, size_t size) {
    if (r->ended != REQUEST_RUNNING)
        return NULL;
    void *p = arena_take_many(&r->arena, count, size);
    if (!p)
        request_close(r, status_text(ST_NO_MEMORY));
    return p;
}

struct frame *request_detach_frame(struct request *r) {
    struct frame *f = r->frame;
    r->frame = NULL;
    r->client_id = STR_NULL;
    return f;
}

/* ---- the start ---- */

/* Statuses as kmsg_decode. */
static enum status request_decode(struct request *r, int32_t elements_max) {
    const struct decode_limits limits = {.elements_max = elements_max, .string_max = STRING_MAX};
    const struct schema *schema = r->api->request();
    void *body = arena_take(&r->arena, schema->size);
    enum status st =
        body ? kmsg_decode(schema, r->version, &limits, &r->body, &r->arena, body) : ST_NO_MEMORY;
    r->in = body;
    r->arena.bytes_max = (size_t)r->frame->size_bytes * ARENA_HANDLED + ARENA_BYTES_MIN;
    return st;
}

static void request_start(struct op *op) {
    struct request *r = container_of(op, struct request, move);
    enum status st = request_decode(r, ELEMENTS_MAX);
    if (st)
        request_close(r, status_text(st));
    else
        r->api->handle(r);
}

/* Fetches and group members wait together with their connection, so they stay on its loop. */
static bool request_may_be_large(const struct request *r) {
    static void (*const staying[])(struct request *) = {fetch_handle, join_group_handle, sync_group_handle,
                                                        consumer_group_heartbeat_handle};
    for (size_t i = 0; i < COUNT_OF(staying); i++)
        if (r->api->handle == staying[i])
            return false;
    return r->frame_bytes > SMALL_BYTES && r->kafka->settings.large_loop;
}

static void request_start_on_large_loop(struct request *r) {
    r->arrived_ms = loop_now_ms(r->loop); /* it may have waited for its turn */
    r->loop = r->kafka->settings.large_loop;
    request_move(r, r->loop, request_start);
}

/* A large request may have few elements, for example a Produce request with much data. Then it stays. */
static void request_start_large(struct request *r) {
    const struct rbuf body = r->body;
    if (request_decode(r, SMALL_ELEMENTS) == ST_OK) {
        r->api->handle(r);
        return;
    }
    r->body = body;
    arena_release(&r->arena);
    request_init_arena(r);
    r->session->alone = r;
    if (request_has_turn(r, request_start_on_large_loop))
        request_start_on_large_loop(r);
}

static void request_start_bare(struct request *r) {
    struct sasl_authenticate_req *in = request_array(r, struct sasl_authenticate_req, 1);
    if (!in)
        return;

    in->auth_bytes = (struct bytes){r->body.at, (int32_t)rbuf_left(&r->body)};
    r->in = in;
    r->is_bare = true;
    r->client_id = STR_NULL;
    r->user = login_user(r->session);
    r->api = api_find(TOKEN_API_KEY);
    r->api->handle(r);
}

/* Checks the user and the version, and calls the handler. */
static void request_begin(struct request *r) {
    r->user = login_user(r->session);
    if (!access_is_active(r->user))
        request_close(r, "the user was deleted or deactivated");
    else if (r->version < r->api->version_min || r->version > r->api->version_max)
        r->api->unserved(r);
    else if (request_may_be_large(r))
        request_start_large(r);
    else
        request_start(&r->move);
}

/* The request counts as read only now: its timeout begins, and on a closed connection it has no effect. */
static void request_begin_alone(struct request *r) {
    assert(r->session->alone == r);
    r->arrived_ms = loop_now_ms(r->loop);
    if (request_has_client(r))
        request_begin(r);
    else
        request_no_reply(r);
}

static void request_handle_again(struct request *r) {
    r->arrived_ms = loop_now_ms(r->loop);
    r->api->handle(r);
}

bool request_go_alone(struct request *r) {
    if (r->session->alone == r) /* then it has had its turn, and may be on another loop */
        return true;

    assert(r->loop == r->conn_loop && !r->session->alone);
    r->session->alone = r;
    return request_has_turn(r, request_handle_again);
}

/* The previous request of the same API has passed this check, so the ones before it do not matter. */
static bool request_changes_version(const struct request *r) {
    for (const struct link *l = r->link.prev; l != &r->session->requests; l = l->prev) {
        const struct request *earlier = container_of(l, const struct request, link);
        if (earlier->api == r->api)
            return earlier->version != r->version;
    }
    return false;
}

static bool request_runs_alone(const struct request *r) {
    if (r->api->order == ORDER_SAME_VERSION)
        return request_changes_version(r);
    if (r->api->order != ORDER_AFTER_OTHERS)
        return r->api->order == ORDER_ALONE;

    /* An earlier request of the same API has passed this check, so only the one before r matters. */
    const struct link *before = r->link.prev;
    return before != &r->session->requests && container_of(before, struct request, link)->api != r->api;
}

void request_run(struct request *r) {
    struct session *s = r->session;
    struct request_header header;
    r->body = (struct rbuf){r->frame->data + FRAME_PREFIX, r->frame->data + r->frame->size_bytes};
    if (s->login.state == LOGIN_TOKENS && s->login.has_bare_tokens) {
        request_start_bare(r);
        return;
    }

    if (s->may_expect_logins)
        login_hint_on_request(s);
    s->may_expect_logins = false;
    enum status st = request_header_decode(&r->body, &header);
    if (st) {
        request_close(r, "unreadable request header");
        return;
    }
    r->api = api_find(header.api_key);
    s->is_producing = r->api && r->api->handle == produce_handle;
    fetch_window_on_request(&s->fetch_window, r->api && r->api->handle == fetch_handle, r->started_us);
    r->version = header.api_version;
    r->correlation_id = header.correlation_id;
    r->client_id = header.client_id;
    if (s->name[0] == '\0' && header.client_id.len > 0)
        snprintf(s->name, sizeof s->name, "%.*s", (int)header.client_id.len, header.client_id.ptr);
    if (!r->api || !api_is_served(r->api, r)) {
        r->missing = missing_of_api(header.api_key);
        request_close(r, "this API is not served"); /* B-34 */
        return;
    }
    if (!login_allows(r))
        return;

    if (!request_runs_alone(r)) {
        request_begin(r);
        return;
    }
    s->alone = r;
    if (request_has_turn(r, request_begin_alone))
        request_begin(r);
}

/* ---- the end ---- */

static void request_measure(struct request *r) {
    const int64_t now_us = clock_us();
    metrics_request(r->session->metrics, r, now_us);
    if (r->api->handle == api_versions_handle)
        fetch_window_greet(&r->session->fetch_window, now_us);

    /* After these two, the next request may name the library: ApiVersions of an unknown version, and SASL. */
    const bool is_identified = r->in && r->api->key != TOKEN_API_KEY;
    struct client_entry *client = is_identified ? session_client(r->session) : r->session->client;
    if (client)
        client_entry_count(client, r->frame_bytes, (int64_t)r->write.out.bytes, now_us / 1000);
}

/* On the connection's loop. */
static void request_finish(struct op *op) {
    struct request *r = container_of(op, struct request, move);
    assert(r->outcome == REQUEST_RUNNING);
    r->outcome = r->ended;
    r->session->will_close |= r->outcome == REQUEST_CLOSES;
    if (r->outcome == REQUEST_CLOSES && !r->is_reported)
        session_warn(r->session, &(struct session_warning){
                                     .why = r->over_budget ? "the memory budget is used up" : r->close_reason,
                                     .setting = r->over_budget ? "IGGY_KAFKA_MEMORY_BUDGET" : NULL,
                                     .missing = r->missing,
                                     .api = r->api ? r->api->name : "?",
                                     .version = r->version,
                                     .bytes = r->frame_bytes,
                                 });
    if (r->api)
        request_measure(r);
    r->parked = NULL;
    session_advance(r->session);
}

static void request_end(struct request *r, enum request_state outcome) {
    r->ended = outcome;
    if (r->loop == r->conn_loop)
        request_finish(&r->move);
    else
        request_move(r, r->conn_loop, request_finish);
}

static enum status token_encode(const struct sasl_authenticate_res *out, struct wbuf *w) {
    return out->auth_bytes.len > 0 ? wbuf_put(w, out->auth_bytes.ptr, (size_t)out->auth_bytes.len) : ST_OK;
}

/* Length prefix, response header and body. */
static enum status request_encode(struct request *r, int16_t version, const void *out) {
    struct wbuf *w = &r->write.out;
    wbuf_init(w, RESPONSE_MAX);
    w->quota = &r->quota;
    uint8_t *prefix = wbuf_reserve(w, FRAME_PREFIX);
    if (!prefix)
        return ST_NO_MEMORY;
    enum status st = r->is_bare ? token_encode(out, w)
                                : response_header_encode(r->api->key, version, r->correlation_id, w);
    if (!st && !r->is_bare)
        st = kmsg_encode(r->api->response(), version, out, w);
    if (!st)
        be_set(prefix, FRAME_PREFIX, w->bytes - FRAME_PREFIX);
    return st;
}

void request_reply_as(struct request *r, int16_t version, const void *out) {
    enum status st = request_encode(r, version, out);
    if (st) {
        request_close(r, status_text(st)); /* B-45 */
        return;
    }
    if (metrics_response(request_metrics(r), r, version, out))
        failures_report(r, version, out);

    /* A bare answer has no room for an error, so a refusal only closes the connection. */
    request_end(r, r->is_bare && r->is_last ? REQUEST_SILENT : REQUEST_ANSWERED);
}

void request_reply(struct request *r, const void *out) {
    request_reply_as(r, r->version, out);
}

void request_reply_last(struct request *r, const void *out) {
    r->is_last = true;
    request_reply(r, out);
}

void request_no_reply(struct request *r) {
    request_end(r, REQUEST_SILENT);
}

void request_close(struct request *r, const char *why) {
    r->close_reason = why;
    request_end(r, REQUEST_CLOSES);
}

void request_close_version(struct request *r) {
    request_close(r, "this version is not served");
}

/* ---- for handlers ---- */

bool request_has_client(const struct request *r) {
    return r->session->conn != NULL && !r->session->closing;
}

bool request_must_end(const struct request *r) {
    return atomic_load(&r->kafka->stopping) || r->session->ending || r->session->leaving;
}

const _Atomic bool *request_end_flag(const struct request *r) {
    return &r->session->is_canceled;
}

const bool *request_left_flag(const struct request *r) {
    return &r->session->leaving;
}

bool request_has_turn(struct request *r, void (*on_turn)(struct request *r)) {
    /* A request on the large loop has waited for its turn already. */
    bool first = r->loop != r->conn_loop || r->session->requests.next == &r->link;
    r->on_turn = first ? NULL : on_turn;
    return first;
}

struct loop_metrics *request_metrics(const struct request *r) {
    const struct kafka *k = r->kafka;
    return r->loop == r->conn_loop ? r->session->metrics : k->per_loop[k->settings.loops_count].metrics;
}

int64_t request_rtt_us(const struct request *r) {
    return r->session->conn ? conn_rtt_us(r->session->conn) : 0;
}

int32_t request_count_stale(const struct request *r) {
    return ++r->session->stale_count;
}

bool request_note_alone(const struct request *r, bool is_alone) {
    return atomic_exchange(&r->session->was_alone, is_alone);
}

void request_assume_overlap(struct request *r) {
    r->overlaps = r->session->may_overlap = true;
}

struct fetch_turn *request_fetch_turn(const struct request *r) {
    return &r->session->fetch_turn;
}

struct fetch_window *request_fetch_window(const struct request *r) {
    return &r->session->fetch_window;
}

struct str request_client_host(struct request *r) {
    if (!r->session->conn)
        return STR("");
    struct str host = address_parse(conn_peer(r->session->conn)).host;
    struct str text = arena_printf(&r->arena, "/%.*s", (int)host.len, host.ptr);
    return text.len < 0 ? STR("") : text;
}

bool request_has_stub(const struct request *r) {
    return !r->kafka->settings.backend->ops->controller;
}
