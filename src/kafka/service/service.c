#include "kafka/server.h"

#include "backend/coordination.h"
#include "base/address.h"
#include "base/clock.h"
#include "base/logging.h"
#include "base/mem.h"
#include "base/random.h"
#include "kafka/configs/group_configs.h"
#include "kafka/groups/groups.h"
#include "kafka/groups/offset_expiry.h"
#include "kafka/groups/patterns.h"
#include "kafka/groups/rebalance_log.h"
#include "kafka/metrics.h"
#include "kafka/service/service.h"
#include "kafka/session.h"
#include "net/loop.h"

/* l is zeroed. The caller releases it also after an error. */
static enum status kafka_listener_bind(struct kafka *k, const struct kafka_listener_settings *from,
                                       struct kafka_listener *l) {
    const struct kafka_settings *settings = &k->settings;
    const struct listener_settings listen = {
        .address = from->bind_address,
        .connections_max = settings->connections_max,
        .connections_per_ip_max = settings->connections_per_ip_max,
        .protocol = &session_protocol,
        .conn = {.frame_bytes_max = settings->request_bytes_max,
                 .idle_ms = settings->idle_ms,
                 .read_ms = settings->read_ms,
                 .write_ms = settings->write_ms,
                 .budget = settings->budget,
                 .answers = k->fetches.large,
                 .tls = from->tls},
        .user = l,
        .loops = settings->loops,
        .loops_count = settings->loops_count,
    };
    char *name = mem_text(str_of(from->name));
    char *host = mem_text(from->advertised_host ? str_of(from->advertised_host)
                                                : address_parse(from->bind_address).host);
    l->kafka = k;
    l->name = name ? str_of(name) : STR_NULL;
    l->advertised_host = host ? str_of(host) : STR_NULL;
    l->has_tls = from->tls != NULL;
    l->has_logins = from->has_logins;
    l->is_public = !address_is_loopback(from->bind_address);
    l->principals = from->principals;
    l->only_reads_and_writes = from->only_reads_and_writes;
    assert(!l->only_reads_and_writes || (!l->has_logins && !l->principals));
    if (!name || !host)
        return ST_NO_MEMORY;
    if (!from->advertised_host && address_is_wildcard(host))
        return ST_INVALID; /* */
    enum status st = listener_new(&listen, &l->listener);
    if (!st)
        l->advertised_port = from->advertised_port > 0 ? from->advertised_port : listener_port(l->listener);
    return st;
}

/* ---- the group coordinator; the functions are for struct coordinator_settings ---- */

static void groups_random(void *, uint8_t out[16]) {
    random_fill(out, 16);
}

static bool groups_topic_find(void *ctx, struct str name, struct group_topic *out) {
    return group_topics_find(((struct kafka *)ctx)->group_topics, name, out);
}

static enum group_pattern groups_pattern_find(void *ctx, struct str pattern, struct group_matches *out) {
    return group_patterns_find(group_topics_patterns(((struct kafka *)ctx)->group_topics), pattern, out);
}

static bool groups_has_offsets(void *ctx, struct str group) {
    return backend_group_has_offsets(((struct kafka *)ctx)->settings.backend, group);
}

static void groups_times_find(void *ctx, struct str group, struct group_times *times) {
    const struct kafka *k = ctx;
    const struct backend_group_settings own = backend_group_settings(k->settings.backend, group);
    group_configs_apply(k, &own, times);
}

static enum group_outcome groups_place(void *ctx, struct str group, int64_t now_ms) {
    static const enum group_outcome outcomes[] = {
        [PLACE_HERE] = GROUP_OK, [PLACE_LOADING] = GROUP_LOADING, [PLACE_ELSEWHERE] = GROUP_NOT_COORDINATOR};
    struct coordination *c = ((struct kafka *)ctx)->settings.backend->coordination;
    return c ? outcomes[c->place(c, group, now_ms)] : GROUP_OK;
}

static void groups_on_change(void *ctx, struct str group) {
    groups_changed(((struct kafka *)ctx)->groups, group);
}

/* The line of the failed request names the setting. A restored group or an assignment has no request. */
static void groups_on_refusal(void *ctx, enum group_limit limit) {
    static const char *const settings[] = {[LIMIT_SESSION_MIN] = "IGGY_KAFKA_GROUP_MIN_SESSION_TIMEOUT_MS",
                                           [LIMIT_SESSION_MAX] = "IGGY_KAFKA_GROUP_MAX_SESSION_TIMEOUT_MS",
                                           [LIMIT_GROUPS] = "IGGY_KAFKA_GROUP_MAX_GROUPS",
                                           [LIMIT_GROUP_SIZE] = "IGGY_KAFKA_GROUP_MAX_SIZE",
                                           [LIMIT_MEMBERS] = "IGGY_KAFKA_GROUP_MAX_MEMBERS",
                                           [LIMIT_BLOB] = "IGGY_KAFKA_GROUP_MAX_METADATA_SIZE",
                                           [LIMIT_ROSTER] = "IGGY_KAFKA_GROUP_MAX_ROSTER_SIZE",
                                           [LIMIT_MEMORY] = "IGGY_KAFKA_GROUP_MEMORY",
                                           [LIMIT_UPGRADE] = "IGGY_KAFKA_GROUP_CONSUMER_MIGRATION_POLICY"};
    static struct log_limit lines[COUNT_OF(settings)];
    int64_t suppressed;
    assert(limit < COUNT_OF(settings));

    if (!groups_note_setting(((struct kafka *)ctx)->groups, settings[limit]) &&
        log_limit_pass(&lines[limit], LOG_LIMIT_MS, &suppressed))
        log_line(LOG_WARN, "kafka", "a setting refuses a member of a consumer group",
                 LTEXT("setting", settings[limit]), LINT("suppressed", suppressed));
}

static void groups_on_reduction(void *, struct str group, int32_t asked_ms, int32_t used_ms) {
    log_line_limited(LOG_WARN, "kafka",
                     "a member's rebalance timeout was reduced, so a long job can lose its partitions",
                     LSTR("group", group), LINT("asked_ms", asked_ms), LINT("used_ms", used_ms),
                     LTEXT("setting", "IGGY_KAFKA_GROUP_MAX_REBALANCE_TIMEOUT_MS"));
}

static enum status kafka_init_groups(struct kafka *k) {
    const struct kafka_settings *s = &k->settings;
    /* Some calls of the coordinator take 10 ms and more, so it should not share a loop with connections. */
    struct loop *loop = s->groups_loop ? s->groups_loop : s->large_loop ? s->large_loop : s->loops[0];
    const struct group_topics_settings topics = {s->backend, loop, &k->groups, &k->access};
    struct coordinator_settings settings;
    coordinator_settings_default(&settings);
    if (s->groups)
        settings = *s->groups;
    k->settings.groups = NULL; /* copied */
    k->group_times = (struct group_times){settings.consumer_session_ms, settings.consumer_heartbeat_ms};
    settings.random = groups_random;
    settings.topic_find = groups_topic_find;
    settings.has_offsets = s->backend->ops->group_has_offsets ? groups_has_offsets : NULL;
    settings.pattern_find = groups_pattern_find;
    settings.times_find = groups_times_find;
    /* A cluster stores when the members of a group were removed, for the expiry of its offsets. */
    settings.omits_empty = coordination_is_cluster(s->backend->coordination);
    settings.place = groups_place;
    settings.changed = groups_on_change;
    settings.refused = groups_on_refusal;
    settings.reduced = groups_on_reduction;
    settings.rebalanced = rebalance_log;
    settings.ctx = k;
    enum status st = group_topics_new(&topics, &k->group_topics);
    if (!st)
        st = groups_new(&settings, loop, &k->groups);
    if (st || s->offsets_retention_ms <= 0)
        return st;
    const struct offset_expiry_settings expiry = {s->backend, k->groups, loop, s->offsets_retention_ms};
    return offset_expiry_new(&expiry, &k->offset_expiry);
}

/* ---- the stop ----
 *
 * Each loop first drains its connections, and the groups end after the last loop has stopped reading. So a heartbeat or commit that was read gets its real
 * response, and later ones a closed connection, as from Kafka. Some clients (kafkajs) give up if a stopping server sends them to another coordinator.
 */

static void kafka_on_loop_stop(struct op *op) {
    struct kafka_loop *here = container_of(op, struct kafka_loop, stop);
    struct kafka *k = here->kafka;
    for (struct link *l = here->sessions.next; l != &here->sessions; l = l->next)
        session_cancel(container_of(l, struct session, link));
    if (atomic_fetch_sub(&k->reading, 1) == 1)
        groups_stop(k->groups);
}

/* On loop 0, from which the drain was posted to the other loops before. */
static void kafka_on_stop(struct op *op) {
    struct kafka *k = container_of(op, struct kafka, stop);
    for (int i = 0; i < k->settings.loops_count; i++)
        loop_post(&k->per_loop[i].stop);
}

enum status kafka_new(const struct kafka_settings *settings, struct kafka **out, int *failed_out) {
    struct kafka *k = mem_take_zeroed(1, sizeof *k);
    *failed_out = -1;
    if (!k)
        return ST_NO_MEMORY;
    k->settings = *settings;
    k->memory_bytes = budget_free_bytes(settings->budget);
    k->node_id = settings->node_id;
    char *cluster_id = mem_text(str_of(settings->cluster_id));
    k->cluster_id = cluster_id ? str_of(cluster_id) : STR_NULL;
    k->clients = client_table_new();
    enum status st = cluster_id && k->clients ? ST_OK : ST_NO_MEMORY;
    if (!st)
        st = records_memory_init(&k->fetches, k->memory_bytes / 2, "records for Kafka consumers");
    if (!st)
        st = kafka_init_groups(k);
    if (st)
        goto fail;

    k->per_loop = mem_take_zeroed((size_t)settings->loops_count + 1, sizeof *k->per_loop);
    st = ST_NO_MEMORY;
    if (!k->per_loop)
        goto fail;
    for (int i = 0; i <= settings->loops_count; i++) {
        struct kafka_loop *l = &k->per_loop[i];
        l->kafka = k;
        l->metrics = metrics_new();
        if (!l->metrics)
            goto fail;
        list_init(&l->sessions);
        if (i < settings->loops_count)
            op_init(&l->stop, settings->loops[i], kafka_on_loop_stop);
    }
    op_init(&k->stop, settings->loops[0], kafka_on_stop);
    atomic_store(&k->reading, settings->loops_count);
    k->listeners = mem_take_zeroed((size_t)settings->listeners_count, sizeof *k->listeners);
    if (!k->listeners)
        goto fail;
    for (int i = 0; i < settings->listeners_count; i++) {
        k->listeners_count++;
        st = kafka_listener_bind(k, &settings->listeners[i], &k->listeners[i]);
        if (st) {
            *failed_out = i;
            goto fail;
        }
    }
    groups_use_locks(k->groups, settings->backend->locks,
                     address_parse(settings->listeners[0].bind_address).host,
                     listener_port(k->listeners[0].listener));
    k->settings.listeners = NULL; /* copied */
    *out = k;
    return ST_OK;

fail:
    kafka_free(k);
    return st;
}

const struct kafka_listener *kafka_listeners(const struct kafka *k, int *count_out) {
    *count_out = k->listeners_count;
    return k->listeners;
}

void kafka_open(struct kafka *k, struct access *access) {
    k->access = access;
    groups_attach(k->groups, k->settings.backend->coordination);
    offset_expiry_start(k->offset_expiry);
    for (int i = 0; i < k->listeners_count; i++)
        listener_open(k->listeners[i].listener);
}

static void kafka_on_drained(struct op *op) {
    struct kafka *k = container_of(op, struct kafka_listener, drained)->kafka;
    if (atomic_fetch_sub(&k->draining, 1) == 1)
        op_complete(k->stopped, ST_OK);
}

void kafka_stop(struct kafka *k, int64_t drain_ms, struct op *done) {
    atomic_store(&k->stopping, true);
    group_topics_stop(k->group_topics);
    offset_expiry_stop(k->offset_expiry);
    op_start(done, NULL);
    k->stopped = done;
    atomic_store(&k->draining, k->listeners_count);
    for (int i = 0; i < k->listeners_count; i++) {
        op_init(&k->listeners[i].drained, k->settings.loops[0], kafka_on_drained);
        listener_drain(k->listeners[i].listener, drain_ms, &k->listeners[i].drained);
    }
    loop_post(&k->stop);
}

void kafka_free(struct kafka *k) {
    if (!k)
        return;
    for (int i = 0; i < k->listeners_count; i++) {
        listener_free(k->listeners[i].listener);
        mem_free((void *)(uintptr_t)k->listeners[i].name.ptr);
        mem_free((void *)(uintptr_t)k->listeners[i].advertised_host.ptr);
    }
    mem_free(k->listeners);
    mem_free((void *)(uintptr_t)k->cluster_id.ptr);
    for (int i = 0; k->per_loop && i <= k->settings.loops_count; i++)
        metrics_free(k->per_loop[i].metrics);
    mem_free(k->per_loop);
    client_table_free(k->clients);
    records_memory_release(&k->fetches);
    offset_expiry_free(k->offset_expiry);
    groups_free(k->groups);
    group_topics_free(k->group_topics);
    mem_free(k);
}
