#include "iggy_server/iggy_server.h"

#include <errno.h>

#include "base/clock.h"
#include "base/mem.h"
#include "base/random.h"
#include "iggy/header.h"
#include "iggy_server/client.h"
#include "iggy_server/command.h"
#include "iggy_server/groups.h"
#include "net/listener.h"
#include "net/loop.h"
#include "store/store_limits.h"

#define CHECK_MS 2000 /* between checks for silent members and old sessions */

static enum status copy_texts(struct iggy_server *s) {
    const struct iggy_server_settings settings = s->settings;
    s->settings.cluster_id = mem_text(str_of(settings.cluster_id));
    s->settings.data_dir = settings.data_dir ? mem_text(str_of(settings.data_dir)) : NULL;
    if (!s->settings.cluster_id || (settings.data_dir && !s->settings.data_dir))
        return ST_NO_MEMORY;
    s->cluster = iggy_body_checksum(
        (struct bytes){(const uint8_t *)settings.cluster_id, (int32_t)strlen(settings.cluster_id)});
    return ST_OK;
}

static enum status iggy_server_listen(struct iggy_server *s) {
    const struct iggy_server_settings *from = &s->settings;
    const struct listener_settings listen = {
        .address = from->bind_address,
        .connections_max = from->connections_max,
        .connections_per_ip_max = from->connections_per_ip_max,
        .protocol = &client_protocol,
        .conn = {.frame_bytes_max = IGGY_FRAME_BYTES_MAX,
                 .idle_ms = CLIENT_LOGIN_MS,
                 .read_ms = from->read_ms,
                 .write_ms = from->write_ms,
                 .budget = from->budget,
                 .answers = s->polls.large,
                 .tls = from->tls},
        .user = s,
        .loops = from->loops,
        .loops_count = from->loops_count,
    };
    return listener_new(&listen, &s->listener);
}

enum status iggy_server_new(const struct iggy_server_settings *settings, struct iggy_server **out) {
    struct iggy_server *s = mem_take_zeroed(1, sizeof *s);
    if (!s)
        return ST_NO_MEMORY;
    s->settings = *settings;
    s->memory_bytes = budget_free_bytes(settings->budget);
    /* Numbers continue above those of an earlier process, which cannot have used more than one in a millisecond. */
    int64_t now_ms = clock_wall_ms();
    uint64_t first = now_ms > 0 ? (uint64_t)now_ms : 1;
    s->started_us = now_ms * 1000;
    random_fill(&s->changes_log, sizeof s->changes_log);
    atomic_store(&s->metadata_op, first);
    atomic_store(&s->next_client, 1);
    enum status st = copy_texts(s);
    s->per_loop = mem_take_zeroed((size_t)settings->loops_count, sizeof *s->per_loop);
    for (int i = 0; s->per_loop && i < settings->loops_count; i++) {
        s->per_loop[i].server = s;
        list_init(&s->per_loop[i].clients);
    }
    if (!st && !s->per_loop)
        st = ST_NO_MEMORY;
    if (!st)
        st = records_memory_init(&s->polls, s->memory_bytes / 2, "polls of Iggy clients");
    if (!st)
        st = sessions_new(s, first, &s->sessions);
    if (!st)
        st = groups_open(settings->store, &s->groups);
    if (!st)
        st = iggy_server_listen(s);
    if (!st) {
        *out = s;
        return ST_OK;
    }
    int err = errno; /* of the listener */
    iggy_server_free(s);
    errno = err;
    return st;
}

int iggy_server_port(const struct iggy_server *s) {
    return listener_port(s->listener);
}

void iggy_server_write_limits(struct iggy_server *s, FILE *to) {
    /* Kafka clients may exceed the limit in their stream, which must not raise the alert. */
    const uint32_t kafka_stream_id = backend_stream_id(s->settings.backend);

    limit_write(&stream_topics_limit, store_most_topics(s->settings.store, kafka_stream_id), to);
    groups_write_limit(s->groups, to);
}

const struct listener *iggy_server_listener(const struct iggy_server *s) {
    return s->listener;
}

void iggy_server_free(struct iggy_server *s) {
    if (!s)
        return;
    listener_free(s->listener);
    groups_close(s->groups);
    sessions_free(s->sessions);
    records_memory_release(&s->polls);
    mem_free(s->per_loop);
    mem_free((void *)(uintptr_t)s->settings.cluster_id);
    mem_free((void *)(uintptr_t)s->settings.data_dir);
    mem_free(s);
}

/* ---- on each loop ---- */

static void loop_on_timer(struct timer *t) {
    struct iggy_loop *here = container_of(t, struct iggy_loop, timer);
    struct loop *loop = here->open.loop;
    int64_t now_ms = loop_now_ms(loop);
    for (struct link *l = here->clients.next; l != &here->clients; l = l->next)
        client_check_silence(container_of(l, struct client, link), now_ms);
    if (here == here->server->per_loop)
        sessions_sweep(here->server->sessions, now_ms);
    /* without memory the checks end */
    (void)timer_set(loop_timers(loop), t, loop_on_timer, now_ms + CHECK_MS);
}

static void loop_on_open(struct op *op) {
    struct iggy_loop *here = container_of(op, struct iggy_loop, open);
    if (!atomic_load(&here->server->stopping))
        loop_on_timer(&here->timer);
}

void iggy_server_open(struct iggy_server *s, struct users *users, struct access *access) {
    s->users = users;
    s->access = access;
    for (int i = 0; i < s->settings.loops_count; i++) {
        op_init(&s->per_loop[i].open, s->settings.loops[i], loop_on_open);
        loop_post(&s->per_loop[i].open);
    }
    listener_open(s->listener);
}

static void loop_on_stop(struct op *op) {
    struct iggy_loop *here = container_of(op, struct iggy_loop, stop);
    timer_clear(loop_timers(op->loop), &here->timer);
    for (struct link *l = here->clients.next; l != &here->clients; l = l->next)
        client_cancel(container_of(l, struct client, link));
}

void iggy_server_stop(struct iggy_server *s, int64_t drain_ms, struct op *done) {
    atomic_store(&s->stopping, true);
    listener_drain(s->listener, drain_ms, done);
    for (int i = 0; i < s->settings.loops_count; i++) {
        op_init(&s->per_loop[i].stop, s->settings.loops[i], loop_on_stop);
        loop_post(&s->per_loop[i].stop);
    }
}
