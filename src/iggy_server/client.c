#include "iggy_server/client.h"

#include "base/le.h"
#include "base/logging.h"
#include "base/mem.h"
#include "iggy_server/groups.h"
#include "net/guess.h"
#include "net/listener.h"
#include "net/loop.h"

#define SIZE_OFFSET 48 /* in the header of a frame */
#define KIND_OFFSET 60
#define KIND_MAX    29

static void client_free_if_done(struct client *c) {
    if (c->conn || c->in_flight > 0)
        return;
    list_remove(&c->link);
    mem_free(c);
}

void client_close(struct client *c, const char *why) {
    if (!c->conn || c->closing)
        return;
    log_line_limited(LOG_WARN, "iggy", "connection closes", LTEXT("why", why),
                     LTEXT("peer", conn_peer(c->conn)));
    c->closing = true;
    conn_close(c->conn);
}

void client_set_session(struct client *c, struct client_session *session, uint32_t version) {
    session_unref(c->session);
    c->session = session;
    c->version = version;
    if (!c->conn)
        return;
    conn_set_idle_ms(c->conn, session ? CLIENT_IDLE_MS : CLIENT_LOGIN_MS);
    if (session) /* not undone at the end of the session: the client must get an error for whatever it sends next */
        conn_set_frame_bytes_max(c->conn, IGGY_FRAME_BYTES_MAX);
}

bool client_has_session(struct client *c) {
    if (c->session && !session_is_of(c->session, c->number))
        client_set_session(c, NULL, 0);
    return c->session != NULL;
}

/* ---- commands ---- */

/* Responses get their memory without a wait, so those that nobody reads could take that of small requests. */
static bool client_holds_up_others(const struct client *c) {
    const struct iggy_server *s = c->server;
    return c->unsent_bytes > CLIENT_UNSENT_BYTES &&
           budget_free_bytes(s->settings.budget) < s->memory_bytes / 2;
}

static void client_update_reading(struct client *c) {
    if (!c->conn || c->closing)
        return;
    if (c->alone || c->in_flight >= CLIENT_IN_FLIGHT || client_holds_up_others(c))
        conn_pause(c->conn);
    else
        conn_resume(c->conn);
}

void client_run_alone(struct client *c, struct command *cmd) {
    c->alone = cmd->alone = true;
    client_update_reading(c);
}

static void client_on_written(struct op *op) {
    struct command *cmd = container_of(op, struct command, write.op);
    struct client *c = cmd->client;
    c->unsent_bytes -= cmd->reserved_bytes;
    command_free(cmd);
    c->in_flight--;
    client_update_reading(c);
    if (c->conn && !c->closing && c->in_flight == 0) {
        conn_set_busy(c->conn, false);
        if (c->ending)
            conn_close_gently(c->conn);
    }
    client_free_if_done(c);
}

void client_send(struct client *c, struct command *cmd) {
    cmd->waiting = NULL;
    list_remove(&cmd->link);
    c->unsent_bytes += cmd->reserved_bytes;
    if (cmd->alone)
        c->alone = false;
    if (cmd->deferred)
        c->deferred--;
    op_init(&cmd->write.op, cmd->loop, client_on_written);
    if (cmd->write.out.bytes == 0 && !cmd->no_response)
        client_close(c, "no memory for an answer");
    if (cmd->write.out.bytes > 0 && c->conn && !c->closing) {
        conn_write(c->conn, &cmd->write);
    } else { /* posted, so that the command is not freed while its handler runs */
        wbuf_release(&cmd->write.out);
        loop_post(&cmd->write.op);
    }
    client_update_reading(c);
}

void client_cancel(struct client *c) {
    for (struct link *l = c->commands.next; l != &c->commands; l = l->next) {
        struct command *cmd = container_of(l, struct command, link);
        if (cmd->waiting)
            op_cancel(cmd->waiting);
    }
}

void client_cancel_number(struct client *c, uint64_t number) {
    for (struct link *l = c->commands.next; l != &c->commands; l = l->next) {
        struct command *cmd = container_of(l, struct command, link);
        if (!cmd->deferred || cmd->header.request != number)
            continue;
        cmd->canceled = true; /* for a poll that is reading now and would wait afterwards */
        if (cmd->waiting)
            op_cancel(cmd->waiting);
    }
}

/* ---- the connection; on_open may have failed, then there is no client ---- */

/* Only frames that Iggy knows; anything else closes the connection. */
static int64_t client_frame_bytes(const uint8_t *head, int64_t frame_bytes_max) {
    uint32_t size = le_get32(head + SIZE_OFFSET);
    bool good = size >= IGGY_HEADER_BYTES && size <= frame_bytes_max && head[KIND_OFFSET] <= KIND_MAX;
    return good ? (int64_t)size : -1;
}

/* Only a log line, because the checksum with which an Iggy frame begins can look like anything. */
static void client_on_first_bytes(struct conn *conn, struct bytes first) {
    static const char *const problems[] = {
        [GUESS_TLS] = "a client uses TLS at the port for Iggy clients, which has none",
        [GUESS_HTTP] = "a client speaks HTTP at the port for Iggy's binary protocol",
        [GUESS_KAFKA] = "a Kafka client has connected to the port for Iggy clients",
        [GUESS_PROXY] = proxy_advice};
    static const char *const settings[] = {[GUESS_TLS] = "IGGY_KAFKA_IGGY_LISTEN_TLS",
                                           [GUESS_HTTP] = "IGGY_KAFKA_HTTP_ADDR",
                                           [GUESS_KAFKA] = "IGGY_KAFKA_BIND_ADDR",
                                           [GUESS_PROXY] = NULL};
    const enum protocol_guess guess = protocol_guess(first);
    if (guess != GUESS_NONE &&
        (first.len < IGGY_HEADER_BYTES || client_frame_bytes(first.ptr, INT32_MAX) < 0))
        log_line_limited(LOG_WARN, "iggy", problems[guess], LTEXT("peer", conn_peer(conn)),
                         settings[guess] ? LTEXT("setting", settings[guess]) : (struct log_field){0});
}

static void client_on_open(struct conn *conn) {
    struct iggy_server *s = listener_user(conn);
    struct client *c = mem_take_zeroed(1, sizeof *c);
    if (!c) {
        conn_close(conn);
        return;
    }
    c->server = s;
    c->conn = conn;
    c->host = acl_host_of(conn_peer(conn));
    while (c->number == 0) /* 0 means none */
        c->number = atomic_fetch_add(&s->next_client, 1);
    c->heard_ms = loop_now_ms(conn_loop(conn));
    list_init(&c->commands);
    list_init(&c->polls);
    list_init(&c->sends);
    for (int i = 0; i < s->settings.loops_count; i++)
        if (s->settings.loops[i] == conn_loop(conn))
            list_push_tail(&s->per_loop[i].clients, &c->link);
    conn_set_user(conn, c);
    conn_set_frame_bytes_max(conn, CLIENT_LOGIN_BYTES);
}

static void client_on_frame(struct conn *conn, struct frame *f) {
    struct client *c = conn_user(conn);
    if (!c || c->closing || f->data[KIND_OFFSET] != IGGY_REQUEST) {
        frame_free(f); /* frames between replicas need no response */
        return;
    }
    c->heard_ms = loop_now_ms(conn_loop(conn));
    struct command *cmd = command_new(c, f);
    if (!cmd) {
        frame_free(f);
        client_close(c, "no memory for a request");
        return;
    }
    list_push_tail(&c->commands, &cmd->link);
    c->in_flight++;
    conn_set_busy(conn, true);
    client_update_reading(c);
    command_run(cmd);
}

static void client_on_hangup(struct conn *conn) {
    struct client *c = conn_user(conn);
    if (!c)
        return;
    atomic_store(&c->left, true);
    client_cancel(c);
}

static void client_on_reading_end(struct conn *conn) {
    struct client *c = conn_user(conn);
    if (!c)
        return;
    c->ending = true;
    client_on_hangup(conn);
    if (c->in_flight == 0)
        conn_close_idle(conn);
}

static void client_on_closed(struct conn *conn) {
    struct client *c = conn_user(conn);
    if (!c)
        return;
    c->conn = NULL;
    if (c->session)
        session_leave(c->server->sessions, c->session, c->number, loop_now_ms(conn_loop(conn)));
    client_set_session(c, NULL, 0);
    client_cancel(c);
    client_free_if_done(c);
}

const struct conn_protocol client_protocol = {
    .head_bytes = IGGY_HEADER_BYTES,
    .frame_bytes = client_frame_bytes,
    .on_open = client_on_open,
    .on_first_bytes = client_on_first_bytes,
    .on_frame = client_on_frame,
    .on_hangup = client_on_hangup,
    .on_reading_end = client_on_reading_end,
    .on_closed = client_on_closed,
};

/* ---- silent group members ---- */

static void eviction_on_written(struct op *op) {
    mem_free(container_of(op, struct conn_write, op));
}

static bool is_group_member(const struct client *c) {
    struct iggy_client_group *groups;
    uint32_t count = 0;
    struct arena a;
    arena_init(&a, NULL, 0, (size_t)1 << 20);
    uint32_t code = groups_of_session(c->server->groups, c->session->number, &a, &groups, &count);
    arena_release(&a);
    return code || count > 0; /* an error means that there are more groups than fit */
}

/* Whether a ping could be stuck behind a request. A deferred poll does not hold back later requests. */
static bool client_is_in_request(const struct client *c) {
    for (const struct link *l = c->commands.next; l != &c->commands; l = l->next)
        if (!container_of(l, struct command, link)->deferred)
            return true;
    return c->conn && conn_is_receiving(c->conn);
}

void client_check_silence(struct client *c, int64_t now_ms) {
    if (client_is_in_request(c))
        c->heard_ms = now_ms;

    bool silent = c->conn && !c->closing && now_ms - c->heard_ms >= CLIENT_SILENT_MS;
    if (!silent || !client_has_session(c) || !is_group_member(c))
        return;
    log_line(LOG_DEBUG, "iggy", "a silent group member is evicted", LTEXT("peer", conn_peer(c->conn)));
    struct conn_write *write = mem_take_zeroed(1, sizeof *write);
    if (write && !eviction_write(c->server, &c->session->client_id, IGGY_EVICTED_STALE_CLIENT, &write->out)) {
        op_init(&write->op, conn_loop(c->conn), eviction_on_written);
        conn_write(c->conn, write);
    } else {
        if (write)
            wbuf_release(&write->out);
        mem_free(write);
        client_close(c, "no memory for an eviction");
    }
    session_log_out(c->server->sessions, c->session);
    client_set_session(c, NULL, 0);
}
