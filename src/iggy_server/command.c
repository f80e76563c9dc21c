/*
 * frame -> command_run: type of the command, login, body, request number -> handler -> response
 *
 * Iggy's own server drops requests that it cannot read. This one answers them: error 4 for a bad header, 3 for an unknown command or a bad body.
 */
#include "base/clock.h"
#include "base/le.h"
#include "base/logging.h"
#include "base/mem.h"
#include "iggy/codec.h"
#include "iggy_server/client.h"
#include "iggy_server/groups.h"
#include "net/loop.h"

#define ROOM_BYTES        2352 /* of a command and the beginning of its arena */
#define DECODED_BYTES_MIN ((size_t)1 << 20)
#define DECODED_FACTOR    4 /* a decoded body takes at most 4 times the frame and 1 MiB */
#define HANDLED_BYTES_MIN ((size_t)64 << 20)
#define HANDLED_FACTOR \
    16 /* and all of the arena 16 times the frame and 64 MiB: lists are as long as the catalog */
#define RESPONSE_BYTES_MAX ((size_t)INT32_MAX)
#define SIZE_OFFSET        48 /* of the frame's size in the header */
#define SIZE_END           64
#define OLD_LOGIN          38 /* commands of protocol 0.10 and before */
#define OLD_TOKEN          44
#define GET_SNAPSHOT       11

#define ON_LOOP (-1)
static const struct {
    void (*handle)(struct command *cmd);
    int where; /* ON_LOOP, or an enum work_kind */
} handlers[IGGY_COMMANDS_COUNT] = {
#define HANDLER(name, where) [IGGY_PLACE_##name] = {command_##name, (where)},
#include "iggy_server/handlers.def"
#undef HANDLER
};

struct command *command_new(struct client *c, struct frame *f) {
    struct command *cmd = mem_take(ROOM_BYTES);
    struct iggy_header h;
    if (!cmd)
        return NULL;
    iggy_header_decode(f->data, &h);
    *cmd = (struct command){
        .server = c->server,
        .loop = conn_loop(c->conn),
        .client = c,
        .header = h.request,
        .body = {f->data + IGGY_HEADER_BYTES, (int32_t)(f->size_bytes - IGGY_HEADER_BYTES)},
        .frame = f,
    };
    arena_init(&cmd->arena, cmd + 1, ROOM_BYTES - sizeof *cmd,
               (size_t)f->size_bytes * DECODED_FACTOR + DECODED_BYTES_MIN);
    return cmd;
}

void command_free(struct command *cmd) {
    if (cmd->at_end)
        cmd->at_end(cmd);
    if (cmd->reserved_bytes > 0)
        budget_give(cmd->server->settings.budget, cmd->reserved_bytes);
    wbuf_release(&cmd->write.out);
    topic_unref(cmd->topic);
    session_unref(cmd->session);
    frame_free(cmd->frame);
    arena_release(&cmd->arena);
    mem_free(cmd);
}

/* ---- the response ---- */

static void finish_on_loop(struct op *op) {
    struct command *cmd = container_of(op, struct command, back_on_loop);
    if (cmd->tracked)
        dedup_end(&cmd->session->dedup, iggy_command_plane(cmd->type), cmd->header.request, cmd->final,
                  &cmd->write.out, cmd->has_confirmation ? &cmd->confirmation : NULL);
    cmd->tracked = false;
    client_send(cmd->client, cmd);
}

/* With the response, if there is one, in write.out. Its memory counts until it is written. */
static void command_finish(struct command *cmd) {
    cmd->reserved_bytes = (int64_t)(cmd->write.out.bytes - cmd->tail_bytes + cmd->arena.taken_bytes);
    if (cmd->reserved_bytes > 0)
        budget_force(cmd->server->settings.budget, cmd->reserved_bytes);
    if (loop_current() == cmd->loop) {
        finish_on_loop(&cmd->back_on_loop);
        return;
    }
    op_init(&cmd->back_on_loop, cmd->loop, finish_on_loop);
    loop_post(&cmd->back_on_loop);
}

struct response {
    uint32_t status; /* error code in the header; there is no body */
    uint32_t result; /* error code in the result section of the body; there is no payload */
    const void *answer;
    const struct wbuf *tail;
    bool empty; /* no result section */
};

static enum iggy_plane command_plane(const struct command *cmd) {
    return cmd->type ? iggy_command_plane(cmd->type) : IGGY_PLANE_READ;
}

static uint64_t command_commit_us(const struct command *cmd) {
    return cmd->commit_us != 0 ? cmd->commit_us : (uint64_t)clock_wall_us();
}

static void response_header(struct command *cmd, const struct response *response, struct iggy_header *out) {
    const struct iggy_request_header *h = &cmd->header;
    enum iggy_plane plane = command_plane(cmd);
    bool done = response->status == 0 && response->result == 0, committed = done && plane != IGGY_PLANE_READ;
    bool changed = done && plane == IGGY_PLANE_METADATA && cmd->tracked;
    /* SDKs of 0.12 accept the response to a repeated request only if it is final and op equals commit. Errors that are not final are in the
     * status. */
    bool is_final = cmd->version >= IGGY_0_12_0 && response->status == 0 && plane != IGGY_PLANE_READ;
    uint64_t op =
        changed ? atomic_fetch_add(&cmd->server->metadata_op, 1) + 1 : atomic_load(&cmd->server->metadata_op);

    /* Kafka clients change topics too, and a gateway takes an equal number for unchanged metadata. */
    uint64_t oldest = 0, newest = 0;
    store_changes_known(cmd->server->settings.store, &oldest, &newest);
    op += newest;

    *out = (struct iggy_header){
        .frame = {.kind = IGGY_REPLY, .cluster = committed ? cmd->server->cluster : (struct iggy_u128){{0}}},
        .reply = {.request_checksum = h->request_checksum,
                  .client = h->client,
                  .op = plane == IGGY_PLANE_METADATA || is_final ? op : 0,
                  .commit = cmd->session ? op : 0,
                  .timestamp_us = committed ? command_commit_us(cmd) : h->timestamp_us,
                  .request = h->request,
                  .operation = cmd->type ? cmd->type->reply_operation : h->operation,
                  .status = response->status,
                  .is_final = is_final,
                  .partition_incarnation = cmd->version >= IGGY_0_12_0 ? h->partition_incarnation : 0}};
}

static enum status response_write(struct command *cmd, const struct response *response) {
    struct wbuf *w = &cmd->write.out;
    struct iggy_header header;
    uint8_t bytes[IGGY_HEADER_BYTES];
    wbuf_init(w, RESPONSE_BYTES_MAX);
    response_header(cmd, response, &header);
    iggy_header_encode(&header, bytes);
    uint8_t *start = wbuf_reserve(w, SIZE_END); /* in one piece, because the size is filled in at the end */
    enum status st = start ? wbuf_put(w, bytes + SIZE_END, sizeof bytes - SIZE_END) : ST_NO_MEMORY;
    bool has_body = response->status == 0 && !response->empty;
    if (!st && has_body && cmd->type)
        st = iggy_reply_begin(cmd->type->reply_operation, response->result, w);
    if (!st && has_body && response->result == 0 && response->answer)
        st = iggy_encode(cmd->type->answer(), cmd->version, response->answer, w);
    for (int32_t i = 0; !st && response->tail && i < response->tail->pieces_count; i++)
        st = wbuf_borrow(w, response->tail->pieces[i].iov_base, response->tail->pieces[i].iov_len);
    if (st) {
        wbuf_release(w);
        return st;
    }
    memcpy(start, bytes, SIZE_END);
    le_set32(start + SIZE_OFFSET, (uint32_t)w->bytes);
    cmd->tail_bytes = response->tail ? response->tail->bytes : 0;
    return ST_OK;
}

static void command_respond(struct command *cmd, const struct response *response) {
    uint32_t code = response->status ? response->status : response->result;
    cmd->final =
        code == 0 || (command_plane(cmd) == IGGY_PLANE_METADATA && iggy_error_retry(code) == IGGY_RETRY_NO);
    enum status st = response_write(cmd, response);
    if (st) {
        const struct response failed = {.status = IGGY_ERR_ERROR};
        log_line_limited(LOG_WARN, "iggy", "a response could not be written",
                         LTEXT("command", cmd->type ? cmd->type->name : "?"),
                         LTEXT("reason", status_text(st)));
        st = response_write(cmd, &failed);
    }
    command_finish(cmd); /* without a response the connection is closed */
}

void command_answer(struct command *cmd, uint32_t code, const void *answer) {
    if (code)
        command_refuse(cmd, code);
    else
        command_answer_tail(cmd, answer, NULL);
}

void command_answer_tail(struct command *cmd, const void *answer, const struct wbuf *tail) {
    if (answer && cmd->type->code == IGGY_CMD_send_messages) {
        const struct iggy_send_messages_res *sent = answer;
        cmd->has_confirmation = sent->offset_known && sent->confirmations_count == 1;
        if (cmd->has_confirmation)
            cmd->confirmation = sent->confirmations[0];
    }
    command_respond(cmd, &(struct response){.answer = answer, .tail = tail});
}

void command_not_found(struct command *cmd) {
    command_respond(cmd, &(struct response){.empty = true});
}

static void log_refused(const struct command *cmd, uint32_t code) {
    const struct conn *conn = loop_current() == cmd->loop ? cmd->client->conn : NULL;
    log_line(LOG_DEBUG, "iggy", "request refused", LTEXT("command", cmd->type ? cmd->type->name : "?"),
             LTEXT("error", iggy_error_name(code)), LINT("code", code),
             LINT("operation", cmd->header.operation), LTEXT("peer", conn ? conn_peer(conn) : "?"));
}

void command_refuse_early(struct command *cmd, uint32_t code) {
    log_refused(cmd, code);
    command_respond(cmd, &(struct response){.status = code});
}

/* Iggy's own server finds these errors before it commits a change, and so writes them to the status. */
static bool is_found_early(uint32_t code) {
    switch (code) {
    case IGGY_ERR_INVALID_COMMAND:
    case IGGY_ERR_INVALID_FORMAT:
    case IGGY_ERR_FEATURE_UNAVAILABLE:
    case IGGY_ERR_UNAUTHENTICATED:
    case IGGY_ERR_PERSONAL_ACCESS_TOKENS_LIMIT_REACHED:
    case IGGY_ERR_INVALID_TOPIC_SIZE:
    case IGGY_ERR_TOO_MANY_PARTITIONS:
    case IGGY_ERR_UNSUPPORTED_OPTION_KEY:
    case IGGY_ERR_INVALID_OPTION_VALUE:
    case IGGY_ERR_OPTIONS_BLOCK_TOO_LARGE:
    case IGGY_ERR_OPTION_NOT_UPDATABLE:
    case IGGY_ERR_OPTION_NOT_RESETTABLE:
    case IGGY_ERR_READ_ONLY_OPTION:
    case IGGY_ERR_STREAM_ENCRYPTION_UNAVAILABLE:
        return true;
    default:
        return iggy_error_retry(code) != IGGY_RETRY_NO && iggy_error_retry(code) != IGGY_RETRY_DONE;
    }
}

void command_refuse(struct command *cmd, uint32_t code) {
    bool in_result = command_plane(cmd) == IGGY_PLANE_METADATA &&
                     iggy_operation_has_result(cmd->type->reply_operation) && !is_found_early(code);
    log_refused(cmd, code);
    if (code == IGGY_ERR_UNAUTHORIZED)
        command_log_unauthorized(cmd);
    command_respond(cmd, in_result ? &(struct response){.result = code} : &(struct response){.status = code});
}

enum status eviction_write(const struct iggy_server *s, const struct iggy_u128 *client_id, uint8_t reason,
                           struct wbuf *out) {
    uint8_t bytes[IGGY_HEADER_BYTES];
    bool versions = reason == IGGY_EVICTED_INCOMPATIBLE_PROTOCOL;
    struct iggy_header h = {.frame = {.kind = IGGY_EVICTION, .size = IGGY_HEADER_BYTES},
                            .eviction = {.client = *client_id,
                                         .protocol_max = versions ? s->settings.version_newest : 0,
                                         .protocol_min = versions ? s->settings.version_least : 0,
                                         .reason = reason}};
    iggy_header_encode(&h, bytes);
    wbuf_init(out, RESPONSE_BYTES_MAX);
    return wbuf_put(out, bytes, sizeof bytes);
}

void command_evict(struct command *cmd, uint8_t reason) {
    log_line(LOG_DEBUG, "iggy", "client evicted",
             LTEXT("error", iggy_error_name(iggy_error_of_eviction(reason))), LINT("reason", reason),
             LINT("operation", cmd->header.operation));
    if (eviction_write(cmd->server, &cmd->header.client, reason, &cmd->write.out))
        wbuf_release(&cmd->write.out);
    command_finish(cmd);
}

/* ---- checks before the handler; each returns false after it has ended the command ---- */

static bool command_decode(struct command *cmd) {
    const struct iggy_schema *schema = cmd->type->request();
    void *in = arena_take(&cmd->arena, schema->size);
    enum status st = in ? iggy_decode_body(schema, cmd->version, cmd->body, &cmd->arena, in) : ST_NO_MEMORY;
    if (st) {
        log_line(LOG_DEBUG, "iggy", "a body can't be read", LTEXT("command", cmd->type->name),
                 LTEXT("reason", status_text(st)));
        command_refuse_early(cmd, IGGY_ERR_INVALID_COMMAND);
        return false;
    }
    cmd->in = in;
    cmd->arena.bytes_max = (size_t)cmd->frame->size_bytes * HANDLED_FACTOR + HANDLED_BYTES_MIN;
    return true;
}

/* Limits how many polls of a client wait for messages. */
static bool command_may_wait(struct command *cmd) {
    uint16_t code = cmd->type->code;
    uint64_t wait_us = code == IGGY_CMD_poll_messages_deferred ? poll_messages_deferred_in(cmd)->wait_us
                       : code == IGGY_CMD_wait_for_messages    ? wait_for_messages_in(cmd)->wait_us
                       : code == IGGY_CMD_fetch_messages       ? fetch_messages_in(cmd)->wait_us
                                                               : 0;
    if (wait_us == 0)
        return true;
    cmd->deferred = cmd->client->deferred < CLIENT_DEFERRED;
    if (cmd->deferred)
        cmd->client->deferred++;
    else
        command_refuse_early(cmd, IGGY_ERR_DEFERRED_POLL_CAPACITY_EXCEEDED);
    return cmd->deferred;
}

/* Sends the response of the first execution again. */
static void command_repeat(struct command *cmd, struct dedup_answer *answer) {
    if (answer->response) {
        wbuf_init(&cmd->write.out, RESPONSE_BYTES_MAX);
        if (wbuf_put(&cmd->write.out, answer->response, answer->response_bytes))
            wbuf_release(&cmd->write.out);
        mem_free(answer->response);
        command_finish(cmd);
        return;
    }
    const struct iggy_send_messages_res sent = {.offset_known = answer->offset_known,
                                                .confirmations = &answer->confirmation,
                                                .confirmations_count = 1};
    command_answer(cmd, 0, cmd->type->code == IGGY_CMD_send_messages ? &sent : NULL);
}

/*
 * Changes, and with 0.12 sends and stored offsets, are executed once for each request number. Some SDKs of 0.11
 * give all their sends and offsets the same number.
 */
static bool command_is_new(struct command *cmd) {
    struct dedup_answer answer;
    if (command_plane(cmd) == IGGY_PLANE_READ ||
        (command_plane(cmd) == IGGY_PLANE_PARTITION && cmd->version < IGGY_0_12_0))
        return true;
    switch (dedup_begin(&cmd->session->dedup, command_plane(cmd), cmd->header.request,
                        cmd->header.partition_incarnation, &answer)) {
    case DEDUP_NEW:
        cmd->tracked = true;
        return true;
    case DEDUP_REFUSED:
        command_refuse(cmd, answer.code);
        return false;
    case DEDUP_REPEATED:
        break;
    }
    /* A session without a connection leaves its groups, so it must join again. Joining twice does no harm. */
    if (cmd->type->code == IGGY_CMD_join_group) {
        mem_free(answer.response);
        return true;
    }
    command_repeat(cmd, &answer);
    return false;
}

/* ---- running ---- */

static void run_in_pool(struct work *w) {
    struct command *cmd = container_of(w, struct command, work);
    handlers[iggy_command_place(cmd->type)].handle(cmd);
}

static void command_handle(struct command *cmd) {
    int where = handlers[iggy_command_place(cmd->type)].where;
    if (where != ON_LOOP || command_plane(cmd) == IGGY_PLANE_METADATA)
        client_run_alone(cmd->client, cmd);
    if (where != ON_LOOP)
        work_submit((enum work_kind)where, &cmd->work, run_in_pool);
    else
        handlers[iggy_command_place(cmd->type)].handle(cmd);
}

static void command_run_logged_in(struct command *cmd) {
    struct client *c = cmd->client;
    cmd->session = session_ref(c->session);
    cmd->user_id = cmd->session->user_id;
    if (!iggy_request_is_sound(&cmd->header)) {
        command_refuse_early(cmd, IGGY_ERR_INVALID_COMMAND);
    } else if (cmd->version < IGGY_0_12_0 && !iggy_request_checksum_is_good(&cmd->header, cmd->body)) {
        command_refuse_early(cmd, IGGY_ERR_INVALID_FORMAT);
    } else if (cmd->type->code == IGGY_CMD_logout) {
        session_log_out(cmd->server->sessions, cmd->session);
        client_set_session(c, NULL, 0);
        command_answer(cmd, 0, NULL);
    } else if (cmd->type->code == IGGY_CMD_cancel_deferred_request) {
        client_cancel_number(c, cmd->header.request);
        cmd->no_response = true;
        command_finish(cmd);
    } else if (!users_is_active(cmd->server->users, cmd->user_id)) {
        groups_forget_session(cmd->server->groups,
                              cmd->session->number); /* its pings would keep the partitions */
        command_refuse(cmd, IGGY_ERR_UNAUTHORIZED);
    } else if (command_decode(cmd) && command_may_wait(cmd) && command_is_new(cmd)) {
        command_handle(cmd);
    }
}

/* For a header without a command: 5 if the command exists but is not served, or has an operation of its own; else 3. */
static uint32_t unknown_command_code(const struct command *cmd) {
    const struct iggy_request_header *h = &cmd->header;
    bool is_known = h->operation == IGGY_OP_BY_CODE &&
                    (h->code == GET_SNAPSHOT || iggy_command_by_code(h->code, cmd->version));
    return is_known ? IGGY_ERR_FEATURE_UNAVAILABLE : IGGY_ERR_INVALID_COMMAND;
}

void command_run(struct command *cmd) {
    const struct iggy_request_header *h = &cmd->header;
    struct client *c = cmd->client;
    bool logged_in = client_has_session(c), by_code = h->operation == IGGY_OP_BY_CODE;
    cmd->version = logged_in ? c->version : cmd->server->settings.version_newest;
    cmd->type = iggy_command_of(h, cmd->version);
    if (iggy_u128_is_zero(&h->client) || h->operation == 0)
        command_refuse_early(cmd, IGGY_ERR_INVALID_FORMAT);
    else if (h->operation == IGGY_OP_REGISTER)
        command_log_in(cmd);
    else if (by_code && (h->code == OLD_LOGIN || h->code == OLD_TOKEN))
        command_evict(cmd, IGGY_EVICTED_MALFORMED_LOGIN);
    else if (cmd->type && cmd->type->code == IGGY_CMD_ping)
        command_ping(cmd);
    else if (cmd->type && cmd->type->code == IGGY_CMD_bind_session)
        command_bind_session(cmd);
    else if (!logged_in && cmd->type && cmd->type->code == IGGY_CMD_logout) /* SDKs send one before a login */
        command_answer(cmd, 0, NULL);
    else if (!logged_in && by_code)
        command_refuse_early(cmd, IGGY_ERR_UNAUTHENTICATED);
    else if (!logged_in)
        command_evict(cmd, IGGY_EVICTED_NO_SESSION);
    else if (!cmd->type)
        command_refuse_early(cmd, unknown_command_code(cmd));
    else
        command_run_logged_in(cmd);
}

/* ---- for handlers ---- */

bool command_must_end(const struct command *cmd) {
    return cmd->canceled || atomic_load(&cmd->server->stopping) || atomic_load(&cmd->client->left);
}

void *command_take(struct command *cmd, size_t count, size_t size) {
    void *p = arena_take_many(&cmd->arena, count, size);
    if (!p)
        command_refuse(cmd, IGGY_ERR_ERROR);
    return p;
}
