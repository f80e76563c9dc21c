/* Builds the parts of the server from the configuration, in the order of `steps` below. */
#include "app/parts.h"

#include <errno.h>
#include <libgen.h>
#include <signal.h>
#include <unistd.h>

#include "access/iggy_access.h"
#include "access/users_access.h"
#include "app/listen.h"
#include "app/monitor.h"
#include "app/root_user.h"
#include "backend/embedded/embedded.h"
#include "backend/iggy/iggy_backend.h"
#include "backend/stub/stub_backend.h"
#include "base/address.h"
#include "base/logging.h"
#include "base/mem.h"
#include "config/password_file.h"
#include "config/topic_map_file.h"
#include "coordinator/coordinator.h"
#include "iggy_server/iggy_server.h"
#include "kafka/principals.h"
#include "kafka/service/service.h"
#include "net/budget.h"
#include "net/loop.h"
#include "net/tls.h"
#include "net/work.h"
#include "oauth/oauth.h"
#include "users/secrets.h"

#define MINUTE_MS            ((int64_t)60000)
#define REQUEST_PREFIX_BYTES 4  /* the length before a request */
#define RECORD_BYTES_MIN     64 /* a batch may have one record slot for this many bytes (D1-40) */
#define BATCH_BYTES_MIN      ((int64_t)4 << 20)
#define MESSAGE_BYTES_MAX    1048588              /* as on Kafka */
#define SYNC_THREADS_MIN     64                   /* one for each batch of 16 KiB in Java's largest request */
#define WORK_THREADS_MIN     16                   /* most of them wait for the disk */
#define LOGIN_THREADS_MAX    64                   /* each uses a CPU core */
#define IGGY_WAIT_MS         60000                /* for an Iggy server that starts later than this one */
#define STUB_CLUSTER_ID      "iggy-gateway-kafka" /* the stub cannot store a random one */

/* In the order of the choices in config.def. */
enum unmappable { UNMAPPABLE_STALL, UNMAPPABLE_SKIP };
enum migrations { MIGRATES_BOTH, MIGRATES_UP, MIGRATES_DOWN };
enum listen_versions { LISTEN_ANY, LISTEN_0_11, LISTEN_0_12 };

static enum status build_failed(enum status st, const char *message, const char *key, const char *value) {
    log_line(LOG_ERROR, "app", message, LTEXT(key, value), LTEXT("reason", status_text(st)));
    return st;
}

/* ---- threads and memory ---- */

/* The only request that is processed may use most of the memory budget. */
static int64_t request_bytes_max(const struct config *c) {
    int64_t most = c->memory_budget / 4 * 3, bytes = c->max_frame_size + REQUEST_PREFIX_BYTES;
    if (bytes < IGGY_FRAME_BYTES_MAX && c->backend == BACKEND_EMBEDDED)
        bytes = IGGY_FRAME_BYTES_MAX;
    return bytes < most ? bytes : most;
}

static enum status build_loops(struct parts *p) {
    const struct config *c = p->config;
    /* Each loop of the bridge has its own connections to the Iggy server, so only CLUSTER=on adds one. */
    int count = (int)c->threads + (c->backend == BACKEND_EMBEDDED || c->cluster);
    enum status st = budget_new(c->memory_budget, &p->budget);
    if (st)
        return st;
    budget_set_shares(p->budget, c->memory_budget / 8, request_bytes_max(c));
    budget_describe(p->budget, "requests", "IGGY_KAFKA_MEMORY_BUDGET");
    p->loops = mem_take_zeroed((size_t)count, sizeof *p->loops);
    if (!p->loops)
        return ST_NO_MEMORY;
    for (; p->loops_count < count; p->loops_count++) {
        st = loop_new(p->loops_count, &p->loops[p->loops_count]);
        if (st)
            return st;
    }
    p->extra_loop = count > c->threads ? p->loops[count - 1] : NULL;
    return ST_OK;
}

static enum status build_threads(struct parts *p) {
    const struct config *c = p->config;
    int threads = (int)c->threads * 4, logins = (int)c->max_concurrent_authentications;
    work_set_threads(WORK_SYNCS, threads < SYNC_THREADS_MIN ? SYNC_THREADS_MIN : threads);
    work_set_threads(WORK_PASSWORDS, logins < LOGIN_THREADS_MAX ? logins : LOGIN_THREADS_MAX);
    enum status st = work_start(threads < WORK_THREADS_MIN ? WORK_THREADS_MIN : threads);
    p->work_started = st == ST_OK;
    if (!st)
        st = build_loops(p);
    return st ? build_failed(st, "can't start the threads", "threads", c->texts[CONFIG_THREADS]) : ST_OK;
}

static enum status build_tls(struct parts *p) {
    enum status st = listen_tls_build(&p->listen_tls, p->config);
    p->has_wrong_file = st == ST_INVALID;
    return st;
}

static enum status build_oauth(struct parts *p) {
    const struct config *c = p->config;
    const struct oauth_settings settings = {
        .rules = {.issuer = c->oauth_issuer,
                  .audiences = c->oauth_audiences,
                  .name_claim = c->oauth_name_claim,
                  .skew_ms = c->oauth_skew_secs * 1000},
        .source = c->oauth_source,
        .ca_file = c->oauth_ca_file,
        .refresh_ms = c->oauth_refresh_ms,
        .age_ms_max = c->oauth_keys_age_secs * 1000,
    };
    char reason[OAUTH_REASON_BYTES] = "";

    const enum status st = c->oauth_source ? oauth_new(&settings, &p->oauth, reason) : ST_OK;
    p->has_wrong_file = st == ST_INVALID;
    if (st)
        log_line(LOG_ERROR, "app", "can't use the OAuth provider's keys", LTEXT("source", c->oauth_source),
                 LTEXT("reason", st == ST_INVALID ? reason : status_text(st)));
    return st;
}

static enum status start_oauth(struct parts *p) {
    const enum status st = p->oauth ? oauth_start(p->oauth) : ST_OK;
    return st ? build_failed(st, "can't start a thread", "for", "OAuth") : ST_OK;
}

/* ---- the backend ---- */

static void data_dir_failed(const struct config *c, const char *reason, bool in_use) {
    log_line(LOG_ERROR, "app", "can't open the data folder", LTEXT("data_dir", c->data_dir),
             LTEXT("reason", reason),
             in_use ? LTEXT("solution", "stop that process. For a second broker with its own topics, "
                                        "--data-dir=FOLDER selects another folder")
                    : (struct log_field){0});
}

/* A new log beside Kafka's files would look as if all topics were lost. */
static bool refuses_kafka_files(const struct config *c) {
    if (!config_data_is_of_kafka(c))
        return false;

    data_dir_failed(c,
                    "the directory has the files of Apache Kafka, which this broker cannot read. Nothing was "
                    "changed. Use an empty directory or volume; `iggy-gateway-kafka import` then copies the "
                    "topics from a running Kafka",
                    false);
    return true;
}

/* Largest record batch after decompression (D1-40). The bridge stores it uncompressed, in one message to the Iggy server. */
static int64_t batch_bytes_max(const struct config *c) {
    int64_t bytes = c->memory_budget / 4;
    if (bytes < BATCH_BYTES_MIN)
        bytes = BATCH_BYTES_MIN;
    if (bytes > INT32_MAX)
        bytes = INT32_MAX;
    return c->backend == BACKEND_IGGY && c->iggy_max_message_size < bytes ? c->iggy_max_message_size : bytes;
}

/* Largest record batch as clients send it, in topics without max.message.bytes. */
static int64_t message_bytes_max(const struct config *c) {
    return c->backend == BACKEND_IGGY ? c->iggy_max_message_size : MESSAGE_BYTES_MAX;
}

static enum status build_embedded(struct parts *p) {
    const struct config *c = p->config;
    if (refuses_kafka_files(c))
        return ST_INVALID;

    const struct embedded_settings settings = {
        .data_dir = c->data_dir,
        .compaction_bytes = c->compaction_memory,
        .segment_bytes = c->segment_bytes,
        .segment_ms = c->segment_ms,
        .topic_defaults = c->defaults,
        .node_id = (int32_t)c->node_id,
        .files_max = p->store_files_max,
        .retention_ms = c->retention_ms,
        .retention_bytes = c->retention_bytes,
        .upkeep_ms = c->retention_check_ms,
        .fsync = (enum fsync_policy)c->fsync.policy,
        .fsync_interval_ms = c->fsync.interval_ms,
        .stream = c->iggy_stream,
        .literal_stream = c->literals[CONFIG_IGGY_STREAM],
        .message_bytes_max = message_bytes_max(c),
        .batch_bytes_max = batch_bytes_max(c),
        .slots_max = batch_bytes_max(c) / RECORD_BYTES_MIN,
        .budget = p->budget,
        .skip_unmappable = c->unmappable == UNMAPPABLE_SKIP,
        .cluster_id = c->cluster_id,
        .home = p->loops[0],
    };
    struct store_error error = {""};
    enum status st = embedded_new(&settings, &p->backend, &error);
    if (st)
        data_dir_failed(c, error.text[0] ? error.text : status_text(st), st == ST_IN_USE);
    return st;
}

/* One line for every cause. */
static enum status bridge_failed(enum status st, const char *reason) {
    log_line(LOG_ERROR, "app", "can't start the bridge",
             LTEXT("reason", reason[0] ? reason : status_text(st)));
    return st;
}

/* The address of the Iggy server, its TLS context, and the topic map. */
static enum status build_bridge_parts(struct parts *p) {
    const struct config *c = p->config;
    char reason[TOPIC_MAP_REASON_BYTES] = "";
    enum status st = ST_OK;
    if (c->backend == BACKEND_IGGY)
        st = topic_map_load(c->topic_map_path, c->iggy_stream, &p->topic_map, reason);
    if (!st && c->backend != BACKEND_EMBEDDED && c->iggy_tls_enabled)
        st = tls_client_new(c->iggy_tls_ca_file, &p->iggy_tls, reason);
    p->has_wrong_file = st == ST_INVALID;
    if (st)
        return bridge_failed(st, reason);
    listen_tls_watch_bridge(&p->listen_tls, c, p->iggy_tls);

    const struct iggy_cluster_settings cluster = {
        .addresses = c->iggy_addr,
        .tls = p->iggy_tls,
        .tls_name = c->iggy_tls_domain && c->iggy_tls_domain[0] ? c->iggy_tls_domain : NULL};
    st = c->backend == BACKEND_EMBEDDED ? ST_OK : iggy_cluster_new(&cluster, &p->iggy_cluster);
    return st ? build_failed(st, "can't use the address of Iggy", "address", c->iggy_addr) : ST_OK;
}

/* Called after each failed attempt to reach the Iggy server. False: a signal ends the start. */
static bool pause_start(void *user) {
    static const struct timespec pause = {.tv_sec = IGGY_START_PAUSE_MS / 1000};
    struct parts *p = user;
    sigset_t stopping;
    monitor_waits(p->monitor, MONITOR_WAITS_FOR_IGGY);
    sigemptyset(&stopping);
    sigaddset(&stopping, SIGINT);
    sigaddset(&stopping, SIGTERM);
    return sigtimedwait(&stopping, NULL, &pause) < 0;
}

static enum status build_bridge(struct parts *p) {
    const struct config *c = p->config;
    char reason[TOPIC_MAP_REASON_BYTES] = "";
    const char *literal = c->topic_map_path ? NULL : c->literals[CONFIG_IGGY_STREAM];
    enum status literal_st = literal ? topic_map_load(NULL, literal, &p->literal_map, reason) : ST_NOT_FOUND;
    if (literal_st == ST_NO_MEMORY)
        return bridge_failed(literal_st, reason);

    const struct iggy_backend_settings settings = {
        .cluster = p->iggy_cluster,
        .username = c->iggy_username,
        .password = c->iggy_password,
        .topic_map = &p->topic_map,
        .literal_username = c->literals[CONFIG_IGGY_USERNAME],
        .literal_password = c->literals[CONFIG_IGGY_PASSWORD],
        .literal_map = literal_st ? NULL : &p->literal_map,
        .send_bytes_max = c->iggy_max_message_size,
        .batch_bytes_max = batch_bytes_max(c),
        .slots_max = batch_bytes_max(c) / RECORD_BYTES_MIN,
        .produce_sessions = (int32_t)c->produce_sessions,
        .join_idempotent_batches = c->join_idempotent_batches,
        .produce_session_idle_ms = c->produce_session_idle_secs * 1000,
        .beyond_end_ms = c->fetch_beyond_end_wait_ms,
        .below_start = (enum below_start)c->fetch_below_start,
        .accept_compact = c->accept_compact,
        .skip_unmappable = c->unmappable == UNMAPPABLE_SKIP,
        .retention_ms = c->retention_ms,
        .retention_bytes = c->retention_bytes,
        .node_id = (int32_t)c->node_id,
        .topic_defaults = c->defaults,
        .durability = (enum topic_durability)c->topic_durability,
        .accept_volatile = c->accept_volatile,
        .accept_any_replication = c->accept_any_replication,
        .cluster_id = c->cluster_id,
        .start_ms = IGGY_WAIT_MS,
        .start_pause = pause_start,
        .start_user = p,
        .budget = p->budget,
        .loops = p->loops,
        .loops_count = p->loops_count,
        .has_cluster_log = c->cluster,
    };
    enum status st = iggy_backend_new(&settings, &p->backend, reason);
    if (!st && c->iggy_password_file)
        iggy_password_follow(p->iggy_cluster, password_file_reread, c->iggy_password_file, c->iggy_password);
    if (st == ST_CANCELED)
        log_line(LOG_INFO, "app", "stopped before the Iggy server answered");
    return st && st != ST_CANCELED ? bridge_failed(st, reason) : st;
}

static enum status build_backend(struct parts *p) {
    if (p->config->backend == BACKEND_EMBEDDED)
        return build_embedded(p);
    if (p->config->backend == BACKEND_IGGY)
        return build_bridge(p);
    enum status st = stub_backend_new(&p->backend);
    return st ? build_failed(st, "can't start the backend", "backend", "stub") : ST_OK;
}

const char *parts_cluster_id(const struct parts *p) {
    if (p->config->backend == BACKEND_EMBEDDED)
        return embedded_cluster_id(p->backend);
    if (p->config->backend == BACKEND_IGGY)
        return iggy_backend_cluster_id(p->backend);
    return p->config->cluster_id ? p->config->cluster_id : STUB_CLUSTER_ID;
}

/* ---- the Kafka listeners ---- */

/* The other fields keep their defaults. */
static void group_settings(const struct config *c, struct coordinator_settings *out) {
    coordinator_settings_default(out);
    out->session_min_ms = (int32_t)c->group_min_session_timeout_ms;
    out->session_max_ms = (int32_t)c->group_max_session_timeout_ms;
    out->rebalance_max_ms = (int32_t)c->group_max_rebalance_timeout_ms;
    out->initial_delay_ms = (int32_t)c->group_initial_rebalance_delay_ms;
    out->consumer_session_ms = (int32_t)c->group_consumer_session_timeout_ms;
    out->consumer_heartbeat_ms = (int32_t)c->group_consumer_heartbeat_interval_ms;
    int64_t migrates = c->group_consumer_migration_policy;
    out->can_upgrade = migrates == MIGRATES_BOTH || migrates == MIGRATES_UP;
    out->can_downgrade = migrates == MIGRATES_BOTH || migrates == MIGRATES_DOWN;
    out->groups_max = (int32_t)c->group_max_groups;
    out->members_per_group_max = (int32_t)c->group_max_size;
    out->members_max = (int32_t)c->group_max_members;
    out->blob_bytes_max = (int32_t)c->group_max_metadata_size;
    out->roster_bytes_max = (int32_t)c->group_max_roster_size;
    out->bytes_max = c->group_memory;
}

/* rules: NULL if unset. */
static enum status read_principals(const char *rules, struct principals **out) {
    const char *problem = "";
    const enum status st = rules ? principals_new(rules, out, &problem) : ST_OK;
    return st ? build_failed(st, "can't read the principal mapping rules", "rules", rules) : ST_OK;
}

static enum status build_principals(struct parts *p) {
    const struct config *c = p->config;
    const enum status st = read_principals(c->tls_principal_mapping_rules, &p->principals);
    return st || !p->oauth ? st : read_principals(c->oauth_mapping_rules, &p->token_principals);
}

static void listener_settings(const struct parts *p, struct kafka_listener_settings out[]) {
    for (int i = 0; i < p->config->kafka_count; i++) {
        const struct config_listener *l = &p->config->kafka[i];
        out[i] = (struct kafka_listener_settings){
            .name = l->name,
            .bind_address = l->address,
            .advertised_host = l->advertised_host,
            .advertised_port = l->advertised_port,
            .tls = listen_tls_context(&p->listen_tls, l),
            .only_reads_and_writes = config_limits_anonymous(p->config, l),
            .has_logins = l->has_logins,
            .principals = config_certificates_name_users(p->config, l) ? p->principals : NULL};
    }
}

static enum status build_kafka(struct parts *p) {
    const struct config *c = p->config;
    bool keeps_log = c->backend == BACKEND_EMBEDDED;
    struct coordinator_settings groups;
    struct kafka_listener_settings listeners[CONFIG_LISTENERS_MAX];
    int failed;
    group_settings(c, &groups);
    listener_settings(p, listeners);
    const struct kafka_settings settings = {
        .listeners = listeners,
        .listeners_count = c->kafka_count,
        .connections_max = p->connections_max,
        .connections_per_ip_max = c->max_connections_per_ip,
        .request_bytes_max = c->max_frame_size,
        .message_bytes_max = message_bytes_max(c),
        .batch_bytes_max = batch_bytes_max(c),
        .idle_ms = c->idle_timeout_secs * 1000,
        .read_ms = c->read_timeout_secs * 1000,
        .write_ms = c->write_timeout_secs * 1000,
        .login_idle_ms = c->pre_auth_timeout_secs * 1000,
        .sasl_mechanisms = c->sasl_mechanisms ? kafka_sasl_mechanisms(c->sasl_mechanisms) : 0,
        .login_lifetime_ms = c->sasl_max_reauth_secs * 1000,
        .oauth = p->oauth,
        .token_principals = p->token_principals,
        .tokens_may_name_root = c->oauth_allows_superuser,
        .in_flight_max = (int32_t)c->max_in_flight,
        .admits_small_extras = c->sources[CONFIG_MAX_IN_FLIGHT] == FROM_DEFAULT,
        .instance_id = (uint16_t)c->instance_id,
        .node_id = (int32_t)c->node_id,
        .rack = c->broker_rack,
        .auto_create_topics = c->auto_create_topics,
        .partitions_default = (int32_t)c->default_partitions,
        .accept_compact = keeps_log || c->accept_compact,
        .accept_any_replication = c->accept_any_replication,
        .replicates = c->backend == BACKEND_IGGY,
        .replicas_max = p->iggy_cluster ? iggy_cluster_nodes_count(p->iggy_cluster) : 1,
        .groups_have_owners = c->group_owners == OWNERS_PREFIX,
        .keeps_log = keeps_log,
        .topic_defaults = c->defaults,
        .retention_ms = c->retention_ms,
        .retention_bytes = c->retention_bytes,
        .segment_bytes = keeps_log ? c->segment_bytes : 0,
        .segment_ms = keeps_log ? c->segment_ms : 0,
        .offsets_retention_ms = keeps_log || c->cluster ? c->offsets_retention_minutes * MINUTE_MS : 0,
        .groups = &groups,
        .cluster_id = parts_cluster_id(p),
        .backend = p->backend,
        .budget = p->budget,
        .loops = p->loops,
        .loops_count = (int)c->threads,
        .large_loop = keeps_log ? p->extra_loop : NULL, /* the bridge keeps a producer on one loop */
        .groups_loop = p->extra_loop,
    };
    errno = 0;
    enum status st = kafka_new(&settings, &p->kafka, &failed);
    if (st)
        listen_failed(c, LISTEN_KAFKA, c->kafka[failed < 0 ? 0 : failed].address, st);
    return st;
}

/* ---- Iggy clients, and logins ---- */

static enum status build_iggy_server(struct parts *p) {
    const struct config *c = p->config;
    if (!config_has_iggy_listener(c))
        return ST_OK;
    const struct iggy_server_settings settings = {
        .bind_address = c->iggy_listen_addr,
        .connections_max = p->iggy_connections_max,
        .connections_per_ip_max = c->max_connections_per_ip,
        .read_ms = c->read_timeout_secs * 1000,
        .write_ms = c->write_timeout_secs * 1000,
        .version_least = c->iggy_listen_versions == LISTEN_0_12 ? IGGY_0_12_0 : IGGY_0_11,
        .version_newest = c->iggy_listen_versions == LISTEN_0_11 ? IGGY_0_11 : IGGY_NEWEST,
        .cluster_id = embedded_cluster_id(p->backend),
        .data_dir = c->data_dir,
        .store = embedded_store(p->backend),
        .backend = p->backend,
        .tls = c->iggy_listen_tls ? p->listen_tls.one_way : NULL,
        .budget = p->budget,
        .loops = p->loops,
        .loops_count = (int)c->threads,
    };
    errno = 0;
    enum status st = iggy_server_new(&settings, &p->iggy_server);
    if (st)
        listen_failed(c, LISTEN_IGGY, c->iggy_listen_addr, st);
    return listen_is_optional(c, LISTEN_IGGY) ? ST_OK : st;
}

/* Comes after the steps that often fail, because it prints a generated password only once. */
static enum status build_users(struct parts *p) {
    const struct config *c = p->config;
    char generated[USERS_PASSWORD_BYTES] = "";
    if (!config_has_users(c))
        return ST_OK;
    enum status st =
        users_open(embedded_store(p->backend), c->root_username, c->root_password, &p->users, generated);
    if (st)
        return build_failed(st, "can't load the Iggy users", "data_dir", c->data_dir);
    if (generated[0]) /* the operator has no other way to get it */
        fprintf(stderr,
                "iggy-gateway-kafka: created the Iggy user %s with the password %s - it is not shown again\n",
                c->root_username, generated);
    explicit_bzero(generated, sizeof generated);
    root_user_warn(c, p->users);
    return ST_OK;
}

/* Only the gateway's own name and password are valid. The hash makes each check take as long as with users_access. */
static enum status own_user_check(void *bridge_settings, struct access_login *l) {
    const struct iggy_backend_settings *bridge = bridge_settings;
    char changed[IGGY_OWN_PASSWORD_BYTES];
    const bool has_changed = bridge && iggy_password_copy(bridge->cluster, changed) > 0;
    bool good = bridge && str_equal(l->name, str_of(bridge->username)) &&
                str_equal(l->password, str_of(has_changed ? changed : bridge->password));
    explicit_bzero(changed, sizeof changed);

    (void)password_check(NULL, l->password);
    return good ? ST_OK : ST_LOGIN_REFUSED;
}

static const struct access_source own_user = {.check = own_user_check};

static enum status build_access(struct parts *p) {
    const struct config *c = p->config;
    const struct iggy_backend_settings *bridge =
        c->backend == BACKEND_IGGY ? iggy_backend_chosen(p->backend) : NULL;
    const struct iggy_access_settings iggy = {
        .cluster = p->iggy_cluster,
        .username = bridge ? bridge->username : NULL,
        .password = bridge ? bridge->password : NULL,
        .topic_map = bridge ? bridge->topic_map : NULL,
        .groups_have_owners = c->group_owners == OWNERS_PREFIX,
    };
    struct access_settings settings = {
        .source = &own_user,
        .ctx = (void *)(uintptr_t)bridge,
        .own_name = iggy.username,
        .checks_max = c->max_concurrent_authentications,
        .wait_ms = c->pre_auth_timeout_secs * 1000,
        .by_gateway = c->authorization == BY_GATEWAY,
    };
    if (p->users) {
        settings.source = &users_access;
        settings.ctx = settings.users = p->users;
    } else if ((c->sasl_enabled && c->backend != BACKEND_EMBEDDED) ||
               (c->backend == BACKEND_IGGY && p->principals && c->tls_client_ca_file)) {
        enum status st = iggy_access_new(&iggy, &p->iggy_access);
        if (st)
            return st;
        settings.source = &iggy_access;
        settings.ctx = p->iggy_access;
    }
    return access_new(&settings, &p->access);
}

/* ---- everything ---- */

enum status parts_build(struct parts *p) {
    static enum status (*const steps[])(struct parts *) = {
        build_threads,    build_tls,   build_oauth,       start_oauth, build_bridge_parts, build_backend,
        build_principals, build_kafka, build_iggy_server, build_users, build_access};
    enum status st = ST_OK;
    for (size_t i = 0; i < COUNT_OF(steps) && !st; i++)
        st = steps[i](p);
    return st;
}

void parts_release(struct parts *p) {
    kafka_free(p->kafka);
    oauth_free(p->oauth);
    principals_free(p->principals);
    principals_free(p->token_principals);
    access_free(p->access);
    iggy_access_free(p->iggy_access);
    iggy_server_free(p->iggy_server);
    users_close(p->users);
    if (p->config->backend == BACKEND_EMBEDDED)
        embedded_free(p->backend);
    else if (p->config->backend == BACKEND_IGGY)
        iggy_backend_free(p->backend);
    else
        stub_backend_free(p->backend);
    topic_map_release(&p->topic_map);
    topic_map_release(&p->literal_map);
    iggy_cluster_free(p->iggy_cluster);
    tls_free(p->iggy_tls);
    listen_tls_release(&p->listen_tls);
    budget_free(p->budget);
    for (int i = 0; i < p->loops_count; i++)
        loop_free(p->loops[i]);
    mem_free(p->loops);
}

/* A start creates missing folders, so the nearest existing one must be writable. */
static bool data_dir_is_usable(const struct config *c) {
    char path[4096], *folder = path;
    if (c->backend != BACKEND_EMBEDDED)
        return true;
    if (refuses_kafka_files(c))
        return false;

    snprintf(path, sizeof path, "%s/.", c->data_dir);
    while (access(folder, W_OK | X_OK) != 0) {
        if (errno != ENOENT) {
            data_dir_failed(c, strerror(errno), false);
            return false;
        }
        folder = dirname(folder);
    }
    return true;
}

bool parts_check(const struct config *config) {
    struct parts p = {.config = config};
    bool good = build_tls(&p) == ST_OK;
    good &= build_oauth(&p) == ST_OK;
    if (p.oauth)
        oauth_warn_of_file(p.oauth);
    good &= build_bridge_parts(&p) == ST_OK;
    good &= data_dir_is_usable(config);
    good &= listen_check(config);
    parts_release(&p);
    return good;
}
