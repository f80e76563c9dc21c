/* fake server -> on_frame: each fault that matches changes the frame -> queue -> step: the socket */
#include "faulty_iggy.h"

#include <errno.h>
#include <poll.h>
#include <sys/param.h>
#include <sys/socket.h>
#include <unistd.h>

#include "backend/iggy/testing/fake_log_test.h"
#include "base/clock.h"
#include "base/le.h"
#include "base/list.h"
#include "base/mem.h"
#include "choices.h"
#include "iggy/codec.h"
#include "iggy/errors.h"
#include "iggy/tlv.h"

#define FAULTS_MAX       16
#define ARENA_BYTES_MAX  ((size_t)64 << 20)
#define FRAME_SIZE_AT    48
#define LATENCY_MS       1
#define FLOOD_WINDOW_MS  10000
#define FLOOD_FRAMES_MAX 8000 /* in that window; more show a retry without a pause or an end */

/* A frame on its way. */
struct reply {
    struct link link;
    int conn, serial; /* as in the fake server */
    int64_t due_ms;
    bool hangs_up;  /* after its bytes */
    uint8_t *bytes; /* owned */
    size_t len, sent;
};

struct fault;
typedef void fault_fn(const struct fault *fault, const struct iggy_command *command, struct reply *r);

struct fault {
    fault_fn *apply;
    uint32_t command; /* 0: any */
    int skips_left, times_left;
    uint32_t place; /* which field, byte or code */
    uint8_t how;
    struct bytes bytes;
};

static struct fake_server server;

static struct {
    struct link replies; /* oldest first */
    struct fault faults[FAULTS_MAX];
    int faults_count;
    uint8_t closed_ports; /* a bit for each node */
    int64_t window_ms;
    int window_frames_count;
} iggy;

/* ---- numbers and bytes ---- */

static uint64_t changed_number(uint64_t old, uint8_t how) {
    static const uint64_t edges[] = {0,          1,          2,
                                     3,          255,        1000,
                                     1001,       65535,      1 << 20,
                                     INT32_MAX,  1U << 31,   UINT32_MAX,
                                     1ULL << 32, 1ULL << 62, INT64_MAX - 1,
                                     INT64_MAX,  1ULL << 63, UINT64_MAX - 1,
                                     UINT64_MAX};
    if (how < 128)
        return edges[how % COUNT_OF(edges)];
    return how < 192 ? old + how - 160 : old ^ 1ULL << how % 64;
}

/* Writes the fault's bytes at its place, or changes the number there. */
static void change_bytes(const struct fault *fault, size_t place, uint8_t *bytes, size_t len) {
    if (len == 0)
        return;

    const size_t at = place % len;
    const unsigned width = (unsigned)MIN(at % 8 == 0 ? 8 : 4, len - at);
    if (fault->bytes.len > 0)
        memcpy(bytes + at, fault->bytes.ptr, MIN((size_t)fault->bytes.len, len - at));
    else
        le_set(bytes + at, width, changed_number(le_get(bytes + at, width), fault->how));
}

/* Keeps the header, and gives the frame room for a body of this size. Returns the body. */
static uint8_t *reply_resize(struct reply *r, size_t body_bytes) {
    r->len = IGGY_HEADER_BYTES + body_bytes;
    r->bytes = mem_grow(r->bytes, r->len);
    le_set32(r->bytes + FRAME_SIZE_AT, (uint32_t)r->len);
    return r->bytes + IGGY_HEADER_BYTES;
}

/* out may borrow from the old body. Releases out. */
static void reply_set_body(struct reply *r, struct wbuf *out) {
    uint8_t *old = r->bytes;
    r->bytes = memcpy(mem_take(IGGY_HEADER_BYTES), old, IGGY_HEADER_BYTES);
    wbuf_flatten(out, reply_resize(r, out->bytes));
    wbuf_release(out);
    mem_free(old);
}

/* ---- one field of a well-formed response ---- */

struct field_walk {
    const struct fault *fault;
    struct arena *arena;
    int64_t fields_left; /* before the one to change */
};

static void change_list(struct field_walk *walk, const struct iggy_field *f, uint8_t *message) {
    static const uint32_t counts[] = {0, 1, 2, 3, 4, 5, 9, 40};
    uint8_t **items = (uint8_t **)(void *)(message + f->offset);
    const size_t size = f->part()->size;
    const uint32_t old_count = le_get32(message + f->count_offset);
    const uint32_t count = counts[walk->fault->how % COUNT_OF(counts)];

    /* The new items repeat the old ones, from any of them on. */
    uint8_t *changed = memset(arena_take(walk->arena, count * size + 1), 0, count * size);
    for (uint32_t i = 0; old_count > 0 && i < count; i++)
        memcpy(changed + i * size, *items + (i + walk->fault->how / 8) % old_count * size, size);

    *items = changed;
    le_set32(message + f->count_offset, count);
    if (f->kind == IK_TIMES)
        le_set32(message + f->times_offset, count);
}

static void change_field(struct field_walk *walk, const struct iggy_field *f, uint8_t *message) {
    static const unsigned widths[] = {[IK_U8] = 1, [IK_U16] = 2, [IK_U32] = 4, [IK_U64] = 8, [IK_F32] = 4};
    const struct fault *fault = walk->fault;
    uint8_t *at = message + f->offset;

    if (f->kind <= IK_F32)
        le_set(at, widths[f->kind], changed_number(le_get(at, widths[f->kind]), fault->how));
    else if (f->kind <= IK_FOUND)
        *at = !*at;
    else if (f->kind == IK_U128)
        *at ^= fault->how;
    else if (f->kind >= IK_NAME8 && f->kind <= IK_REST)
        memcpy(at, &fault->bytes, sizeof fault->bytes); /* a struct str has the same form */
    else if (f->kind >= IK_LIST && f->kind <= IK_UNTIL_END)
        change_list(walk, f, message);
}

/* NOLINTNEXTLINE(misc-no-recursion): as deep as the schema */
static void walk_fields(struct field_walk *walk, const struct iggy_schema *s, uint8_t *message) {
    for (const struct iggy_field *f = s->fields; f < s->fields + s->field_count; f++) {
        if (server.version < f->on.first || server.version > f->on.last)
            continue;

        if (f->kind == IK_INLINE || f->kind == IK_SIZED)
            walk_fields(walk, f->part(), message + f->offset);
        else if (walk->fields_left-- == 0)
            change_field(walk, f, message);

        const bool is_list = f->kind >= IK_LIST && f->kind <= IK_UNTIL_END;
        for (size_t i = 0; is_list && i < le_get32(message + f->count_offset); i++)
            walk_fields(walk, f->part(), *(uint8_t **)(void *)(message + f->offset) + i * f->part()->size);
    }
}

static void fault_field(const struct fault *fault, const struct iggy_command *command, struct reply *r) {
    const struct iggy_schema *s = command->answer();
    const struct bytes body = {r->bytes + IGGY_HEADER_BYTES, (int32_t)(r->len - IGGY_HEADER_BYTES)};
    struct iggy_header h;
    struct iggy_outcome outcome;
    iggy_header_decode(r->bytes, &h);
    if (iggy_reply_open(&h.reply, body, &outcome) || outcome.code)
        return;

    struct arena arena;
    arena_init(&arena, NULL, 0, ARENA_BYTES_MAX);
    uint8_t *message = arena_take(&arena, s->size);
    if (!iggy_decode(s, server.version, outcome.payload, &arena, message)) {
        /* The first walk only counts the fields. */
        struct field_walk walk = {fault, &arena, -1};
        walk_fields(&walk, s, message);
        walk.fields_left = fault->place % MAX(-1 - walk.fields_left, 1);
        walk_fields(&walk, s, message);

        struct wbuf out;
        wbuf_init(&out, ARENA_BYTES_MAX);
        if (!iggy_reply_begin(command->operation, 0, &out) && !iggy_encode(s, server.version, message, &out))
            reply_set_body(r, &out);
        else
            wbuf_release(&out);
    }
    arena_release(&arena);
}

/* ---- other faults ---- */

static void fault_refuse(const struct fault *fault, const struct iggy_command *command, struct reply *r) {
    static const uint32_t codes[] = {
#define ERROR(number, ...) number,
#include "iggy/errors.def"
#undef ERROR
        UINT32_MAX};
    const uint32_t code = codes[fault->place % COUNT_OF(codes)];
    struct iggy_header h;
    struct wbuf out;
    iggy_header_decode(r->bytes, &h);
    wbuf_init(&out, ARENA_BYTES_MAX);

    if (iggy_operation_has_result(command->operation) && fault->how % 2)
        ASSERT_ALWAYS(!iggy_reply_begin(command->operation, code, &out));
    else
        h.reply.status = code;
    h.reply.is_final = fault->how / 2 % 2;
    iggy_header_encode(&h, r->bytes);
    reply_set_body(r, &out);
}

static void fault_evict(const struct fault *fault, const struct iggy_command *, struct reply *r) {
    static const uint32_t versions[] = {IGGY_0_11, IGGY_0_12_0, IGGY_0_12_1, IGGY_NEWEST, 0, UINT32_MAX};
    const struct iggy_header h = {.frame = {.kind = IGGY_EVICTION},
                                  .eviction = {.reason = fault->how % 32,
                                               .protocol_min = versions[fault->place % 6],
                                               .protocol_max = versions[fault->place / 6 % 6]}};
    iggy_header_encode(&h, r->bytes);
    reply_resize(r, 0);
}

static void fault_header(const struct fault *fault, const struct iggy_command *, struct reply *r) {
    change_bytes(fault, (size_t)fault->place * 4, r->bytes, IGGY_HEADER_BYTES);
}

static void fault_body(const struct fault *fault, const struct iggy_command *, struct reply *r) {
    change_bytes(fault, fault->place, r->bytes + IGGY_HEADER_BYTES, r->len - IGGY_HEADER_BYTES);
}

/* Replaces the end of the body, or all of it. */
static void fault_tail(const struct fault *fault, const struct iggy_command *, struct reply *r) {
    const size_t kept = fault->place % (r->len - IGGY_HEADER_BYTES + 1);
    memcpy(reply_resize(r, kept + (size_t)fault->bytes.len) + kept, fault->bytes.ptr,
           (size_t)fault->bytes.len);
}

/* The rest of the frame is lost, or all of it. */
static void fault_cut(const struct fault *fault, const struct iggy_command *, struct reply *r) {
    r->len = fault->how & 2 ? 0 : fault->place % (r->len + 1);
    r->hangs_up = fault->how & 1;
}

/* Later responses overtake this one. */
static void fault_delay(const struct fault *fault, const struct iggy_command *, struct reply *r) {
    r->due_ms += (int64_t)fault->how * (fault->place % 2 ? 50 : 1);
}

static void fault_repeat(const struct fault *fault, const struct iggy_command *, struct reply *r) {
    struct reply *copy = mem_take(sizeof *copy);
    *copy = (struct reply){.conn = r->conn, .serial = r->serial, .due_ms = r->due_ms + fault->how};
    copy->len = r->len;
    copy->bytes = memcpy(mem_take(r->len), r->bytes, r->len);
    list_push_tail(&iggy.replies, &copy->link);
}

void faulty_iggy_add_fault(struct rbuf *in) {
    static fault_fn *const kinds[] = {fault_field,  fault_field, fault_field,  fault_field, fault_refuse,
                                      fault_refuse, fault_body,  fault_body,   fault_tail,  fault_header,
                                      fault_cut,    fault_delay, fault_repeat, fault_evict};
#define C(name) IGGY_CMD_##name
    static const uint32_t commands[] = {0,
                                        C(get_topic),
                                        C(poll_messages),
                                        C(poll_messages_deferred),
                                        C(fetch_messages),
                                        C(send_messages),
                                        C(get_topic),
                                        C(get_topics),
                                        C(get_stream),
                                        C(get_streams),
                                        C(get_cluster_metadata),
                                        C(get_partition_route),
                                        C(get_metadata_changes),
                                        C(login_password),
                                        C(bind_session),
                                        C(ping),
                                        C(get_user),
                                        C(get_users),
                                        C(get_group),
                                        C(get_groups),
                                        C(create_group),
                                        C(delete_group),
                                        C(get_consumer_offset),
                                        C(store_consumer_offset),
                                        C(delete_consumer_offset),
                                        C(create_stream),
                                        C(create_topic),
                                        C(delete_topic),
                                        C(create_partitions),
                                        C(update_topic),
                                        C(update_resource),
                                        C(describe_options)};
#undef C
    static const int times[] = {1, 1, 2, 3, 10, 1, 30, INT32_MAX};
    struct fault fault = {.apply = CHOOSE(in, kinds)};
    fault.command = CHOOSE(in, commands);

    const uint8_t when = choose_byte(in);
    fault.times_left = times[when % 8];
    fault.skips_left = MAX(when / 8 - 16, 0);
    fault.place = choose_byte(in);
    fault.how = choose_byte(in);

    const uint8_t more = choose_byte(in);
    fault.place += more % 8 * 256U;
    fault.bytes = choose_bytes(in, more < 192 ? 0 : choose_byte(in));
    iggy.faults[iggy.faults_count++ % FAULTS_MAX] = fault;
}

/* ---- the peer ---- */

static void on_frame(struct fake_server *f, int conn, const struct iggy_command *command,
                     struct bytes frame) {
    if (clock_ms() >= iggy.window_ms + FLOOD_WINDOW_MS) {
        iggy.window_ms = clock_ms();
        iggy.window_frames_count = 0;
    }
    ASSERT_ALWAYS(++iggy.window_frames_count < FLOOD_FRAMES_MAX);

    struct reply *r = mem_take(sizeof *r);
    *r = (struct reply){.conn = conn, .serial = f->conns[conn].serial, .due_ms = clock_ms() + LATENCY_MS};
    r->len = (size_t)frame.len;
    r->bytes = memcpy(mem_take(r->len), frame.ptr, r->len);
    list_push_tail(&iggy.replies, &r->link);

    for (struct fault *fault = iggy.faults; command && fault < iggy.faults + FAULTS_MAX; fault++) {
        const bool matches = fault->command == 0 || fault->command == command->code;
        if (fault->times_left > 0 && matches && r->len >= IGGY_HEADER_BYTES && fault->skips_left-- <= 0) {
            fault->times_left--;
            fault->apply(fault, command, r);
        }
    }
}

static void reply_free(struct reply *r) {
    list_remove(&r->link);
    mem_free(r->bytes);
    mem_free(r);
}

/* Sends what the socket takes, and frees a reply that is done. False: the socket is full. */
static bool reply_send(struct reply *r) {
    const struct fake_conn *conn = &server.conns[r->conn];
    while (conn->serial == r->serial && r->sent < r->len) {
        const ssize_t len = send(conn->fd, r->bytes + r->sent, r->len - r->sent, MSG_NOSIGNAL);
        if (len < 0 && errno == EAGAIN)
            return false;
        r->sent = len < 0 ? r->len : r->sent + (size_t)len;
    }

    if (conn->serial == r->serial && r->hangs_up)
        fake_hang_up(&server, r->conn);
    reply_free(r);
    return true;
}

/* Returns whether a socket had an event. */
static bool read_requests(void) {
    struct pollfd sockets[FAKE_CONNS_MAX];
    nfds_t count = 0;
    for (int seen = 0; seen < server.conns_count; count++) {
        sockets[count] = (struct pollfd){.fd = server.conns[count].fd, .events = POLLIN};
        seen += sockets[count].fd >= 0;
    }

    int events_count;
    while ((events_count = poll(sockets, count, 0)) < 0)
        ASSERT_ALWAYS(errno == EINTR);
    for (nfds_t i = 0; i < count; i++)
        if (sockets[i].revents && server.conns[i].fd >= 0)
            fake_read(&server, (int)i);
    return events_count > 0;
}

static int peer_step(void) {
    bool is_busy = read_requests();
    if (fake_log_timeout_ms(&server) == 0)
        fake_log_expire(&server);

    int wait_ms = fake_log_timeout_ms(&server);
    uint64_t full = 0; /* a bit for each connection */
    for (struct link *l = iggy.replies.next, *next; l != &iggy.replies; l = next) {
        struct reply *r = container_of(l, struct reply, link);
        const int left_ms = (int)(r->due_ms - clock_ms());
        const size_t sent = r->sent;
        next = l->next;

        if (left_ms > 0) {
            wait_ms = wait_ms < 0 ? left_ms : MIN(wait_ms, left_ms);
        } else if (full >> r->conn & 1 || !reply_send(r)) {
            full |= 1ULL << r->conn;
            is_busy |= r->sent > sent;
        } else {
            is_busy = true;
        }
    }
    return is_busy ? 0 : wait_ms;
}

static bool peer_accept(int fd, int port) {
    const bool is_open = port >= 1 && port <= FAKE_NODES_MAX && !(iggy.closed_ports >> (port - 1) & 1);
    if (is_open)
        fake_accept(&server, fd);
    else
        close(fd);
    return is_open;
}

const struct simulated_peer faulty_iggy = {.accept = peer_accept, .step = peer_step};

struct fake_server *faulty_iggy_begin(uint32_t version, bool is_cluster) {
    memset(&iggy, 0, sizeof iggy);
    list_init(&iggy.replies);

    fake_init(&server, version);
    server.writer = on_frame;
    server.port = 1;
    for (int i = 0; is_cluster && i < FAKE_NODES_MAX; i++)
        server.cluster_ports[i] = 1 + i;
    return &server;
}

void faulty_iggy_end(void) {
    while (read_requests())
        continue;
    ASSERT_ALWAYS(server.conns_count == 0);

    for (struct link *l; (l = list_pop_head(&iggy.replies));)
        reply_free(container_of(l, struct reply, link));
    fake_release(&server);
}

/* ---- changes of the server ---- */

/* One message with any payload, and with headers that the gateway interprets. */
static void write_message(struct rbuf *in, struct fake_topic *t) {
    static const char *const keys[] = {"kafka.v",         "kafka.key", "kafka.value", "kafka.ts",
                                       "kafka.ts.append", "kafka.h.a", "a",           "kafka.envelope"};
    uint8_t headers[3 * (TLV_ENTRY_OVERHEAD + 32)], *end = headers, *body;
    for (int left = choose_byte(in) % 4; left > 0; left--) {
        const char *key = CHOOSE(in, keys);
        struct tlv_entry e = {
            TLV_STRING, 1 + choose_byte(in) % 15, {(const uint8_t *)key, str_of(key).len}, {0}};
        e.value = choose_bytes(in, 1 + choose_byte(in) % 16);
        end = e.value.len > 0 ? tlv_write(end, &e) : end;
    }

    const uint64_t time_us = changed_number(server.now_us, choose_byte(in));
    const struct bytes payload = choose_bytes(in, choose_byte(in));
    struct iggy_batch_builder builder = {0};
    ASSERT_ALWAYS(!iggy_batch_builder_init(&builder, time_us, 0));
    ASSERT_ALWAYS(
        !iggy_batch_builder_add(&builder, NULL, time_us, payload.len, (int32_t)(end - headers), &body));
    memcpy(body, payload.ptr, (size_t)payload.len);
    memcpy(body + payload.len, headers, (size_t)(end - headers));

    struct bytes made;
    struct iggy_batch batch;
    iggy_batch_builder_finish(&builder, &made);
    ASSERT_ALWAYS(!iggy_batch_read(made, true, &batch));
    fake_store(&server, t, 0, &batch);
    iggy_batch_builder_release(&builder);
}

static void change_topic(struct rbuf *in, uint8_t kind, struct fake_topic *t) {
    const uint8_t amount = choose_byte(in);
    if (kind == 0)
        write_message(in, t);
    else if (kind == 1)
        fake_write(&server, t->name, 0,
                   (struct fake_messages){.count = amount / 8, .len = 1 << amount % 8 * 2});
    else if (kind == 2)
        t->start[0] = MIN(t->start[0] + amount, t->next_offset[0] - t->lost[0]);
    else if (kind == 3)
        fake_set_end(&server, t->name, 0,
                     t->next_offset[0] - MIN(amount % 8U, t->next_offset[0] - t->start[0]));
    else if (kind == 4)
        fake_raise_end(&server, t->name, 0, 1ULL << amount % 20);
    else if (kind == 5)
        t->mute[0] = !t->mute[0];
    else if (kind == 6)
        t->incarnation++, t->created_us += amount % 2;
    else if (kind == 7)
        fake_remove_topic(&server, t->name);
    else if (server.stored_count > 0)
        server.stored[amount % server.stored_count].is_corrupt ^= true;
    fake_log_changed(&server);
}

void faulty_iggy_change(struct rbuf *in) {
    const uint8_t kind = choose_byte(in) % 14, which = choose_byte(in);
    if (kind <= 8) {
        struct fake_topic *t = &server.topics[which % server.next_topic];
        if (t->there)
            change_topic(in, kind, t);
    } else if (kind == 9) { /* a restart, which may end sessions and leave nodes down */
        for (int i = 0; i < FAKE_CONNS_MAX; i++)
            fake_hang_up(&server, i);
        server.era += which / 8 % 2;
        iggy.closed_ports = which % 8;
    } else if (kind == 10) {
        server.page_count_max = which % 4;
        server.page_examined = which / 4 % 4;
    } else if (kind == 11 && server.cluster_ports[0]) { /* an election */
        for (int i = 0; i < FAKE_NODES_MAX; i++)
            server.cluster_ports[i] = 1 + (which + i) % FAKE_NODES_MAX;
    } else if (kind == 12) { /* a send is refused and not stored */
        static const uint32_t codes[] = {0, IGGY_ERR_DISCONNECTED, IGGY_ERR_HISTORY_UNAVAILABLE,
                                         IGGY_ERR_PRODUCER_UNKNOWN};
        fake_refuse(&server, IGGY_CMD_send_messages, codes[which % 4], 1 + which / 4 % 4);
    } else {
        server.password = which % 2 ? "changed" : "secret";
    }
}
