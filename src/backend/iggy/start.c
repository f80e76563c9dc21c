/* bridge_connect: log_in -> find_stream -> [log_topic_find] -> find_cluster_id. While the server does not answer, all steps are repeated after a pause. */
#include "backend/iggy/start.h"

#include <stdio.h>

#define XXH_INLINE_ALL
#include <xxhash.h>

#include "backend/iggy/cluster/log_topic.h"
#include "backend/iggy/cluster_id.h"
#include "backend/iggy/core/abilities.h"
#include "backend/iggy/metadata/meta_topic.h"
#include "backend/iggy/metadata/other_streams.h"
#include "base/clock.h"
#include "base/le.h"
#include "base/logging.h"
#include "base/mem.h"
#include "iggy/errors.h"
#include "iggy_client/blocking.h"

#define ANSWER_BYTES_MAX ((size_t)64 << 20)
#define REASON_BYTES     512
#define NAMES_BYTES_MAX  512                          /* of topics in one warning */
#define NEW_STREAM_US    ((uint64_t)10 * 1000 * 1000) /* another gateway has created it, and is still starting */

/* The topics that are at risk, and as many of their names as fit. */
struct topic_tally {
    int64_t count;
    char names[NAMES_BYTES_MAX];
};

struct start {
    struct bridge *bridge;
    struct blocking server;
    int64_t deadline_ms;
    struct str stream; /* the default stream */
    bool is_new;       /* no gateway has served clients from it */
    char *reason;      /* REASON_BYTES */
    struct topic_tally refusing, records_at_risk, offsets_at_risk;
};

/* Writes the reason, as one sentence. Returns st. */
static enum status start_fail(const struct start *s, enum status st, const char *what, const char *why) {
    const struct iggy_backend_settings *settings = &s->bridge->settings;
    snprintf(s->reason, REASON_BYTES, "%s %s: %s", what, iggy_cluster_addresses(settings->cluster),
             why[0] ? why : status_text(st));
    return st;
}

/* If Iggy has denied the request, appends the global permission that allows it to the reason. Returns st. */
static enum status start_name_permission(const struct start *s, enum status st, const char *permission,
                                         const char *alternative) {
    const char *user = s->bridge->settings.username;
    const size_t len = strlen(s->reason);
    assert(len < REASON_BYTES);

    if (st == ST_DENIED)
        snprintf(
            s->reason + len, REASON_BYTES - len,
            "; the gateway's own Iggy user %s needs the permission %s (users grant %s --permissions %s), "
            "or %s %.*s",
            user, permission, user, permission, alternative, s->stream.len, s->stream.ptr);
    return st;
}

static const char *error_of(const struct start *s) {
    return s->server.request.code ? iggy_error_name(s->server.request.code) : "";
}

static enum status call(struct start *s, uint32_t command, const void *body) {
    blocking_call(&s->server, command, body, s->deadline_ms);
    return bridge_status(&s->server.request, IGGY_CALL_ADMIN);
}

static enum status session_open(struct start *s) {
    const struct iggy_backend_settings *settings = &s->bridge->settings;
    const struct iggy_client_settings client = {.cluster = settings->cluster,
                                                .username = settings->username,
                                                .password = settings->password,
                                                .in_flight_max = 1,
                                                .budget = settings->budget};
    return blocking_open(&s->server, &client);
}

/* Replaces the owned *text by a copy of *literal, which is cleared. False: out of memory. */
static bool take_literal(const char **text, const char **literal) {
    char *copy = *literal ? mem_text(str_of(*literal)) : NULL;
    if (!copy)
        return !*literal;

    mem_free((void *)(uintptr_t)*text);
    *text = copy;
    *literal = NULL;
    return true;
}

static enum status connect_literally(struct start *s) {
    struct iggy_backend_settings *settings = &s->bridge->settings;
    log_line(LOG_WARN, "iggy",
             "IGGY_KAFKA_IGGY_USERNAME and IGGY_KAFKA_IGGY_PASSWORD are used literally, because "
             "the Iggy server has refused the clean values");

    blocking_close(&s->server);
    const bool copied = take_literal(&settings->username, &settings->literal_username) &&
                        take_literal(&settings->password, &settings->literal_password);
    enum status st = session_open(s);
    if (!copied)
        return ST_NO_MEMORY;
    return st ? st : blocking_connect(&s->server, s->deadline_ms);
}

static enum status log_in(struct start *s) {
    struct bridge *b = s->bridge;
    enum status st = blocking_connect(&s->server, s->deadline_ms);
    if (st == ST_LOGIN_REFUSED && (b->settings.literal_username || b->settings.literal_password))
        st = connect_literally(s);
    if (st == ST_LOGIN_REFUSED) {
        char why[REASON_BYTES / 2];
        snprintf(why, sizeof why, "%.150s; the gateway's own Iggy user is %.50s",
                 s->server.failed[0] ? s->server.failed : status_text(st), b->settings.username);
        return start_fail(s, st, "can't log in with this user name and password to the Iggy server at", why);
    }
    if (st)
        return start_fail(s, st, "can't connect to the Iggy server at", s->server.failed);
    b->version = s->server.version;
    return ST_OK;
}

/* ---- the default stream ---- */

static void set_cluster(struct start *s, const struct iggy_stream *stream) {
    struct uuid *cluster = &s->bridge->cluster;
    uint8_t in[12];
    s->bridge->stream_created_us = stream->created_at_us;
    s->bridge->stream_topics_count = stream->topics_count;
    memcpy(cluster->b, s->server.cluster.b, sizeof cluster->b);
    if (!iggy_u128_is_zero(&s->server.cluster))
        return;
    le_set32(in, stream->id);
    le_set64(in + 4, stream->created_at_us);
    XXH128_canonicalFromHash((XXH128_canonical_t *)(void *)cluster->b, XXH3_128bits(in, sizeof in));
}

static void tally_add(struct topic_tally *t, struct str name) {
    log_line(LOG_DEBUG, "iggy", "a topic is at risk", LSTR("topic", name));

    const size_t len = strlen(t->names);
    t->count++;
    if (len + 1 + (size_t)name.len < sizeof t->names)
        snprintf(t->names + len, sizeof t->names - len, "%s%.*s", len > 0 ? "," : "", name.len, name.ptr);
}

static void tally_stream(struct start *s, struct str stream, const struct iggy_get_stream_res *res) {
    const uint32_t version = s->server.request.version;
    for (uint32_t i = 0; i < res->stream.topics_count; i++) {
        const struct iggy_place place = {stream, res->topics[i].name};
        struct str name;
        bool shadowed;
        if (!topic_map_name_of(s->bridge->settings.topic_map, &place, &name, &shadowed))
            continue;

        struct topic_facts f;
        topic_facts_of(s->bridge, version, stream, &res->topics[i], &f);
        if (f.refuses_acks_all)
            tally_add(&s->refusing, name);
        else if (f.is_buffered)
            tally_add(&s->records_at_risk, name);
        else if (protocol_has_external_groups(version) && !f.relies_on_replicas && !f.persists_offsets &&
                 !f.is_internal)
            tally_add(&s->offsets_at_risk, name);
    }
}

/* The topic map can give the name of a topic of this stream to another Iggy topic. */
static void warn_of_hidden(const struct start *s, const struct iggy_get_stream_res *res) {
    for (uint32_t i = 0; i < res->stream.topics_count; i++) {
        const struct iggy_place place = {s->stream, res->topics[i].name};
        struct str name;
        bool shadowed;
        if (!topic_map_name_of(s->bridge->settings.topic_map, &place, &name, &shadowed) && shadowed)
            log_line(LOG_WARN, "iggy",
                     "the topic map hides a topic from Kafka clients: its name leads to another one",
                     LSTR("stream", s->stream), LSTR("topic", place.topic),
                     LTEXT("solution", "give the hidden topic another Kafka name in the map; a Kafka client "
                                       "that deletes the present name deletes the other topic"));
    }
}

static void check_stream(struct start *s, const struct iggy_get_stream_res *res) {
    warn_of_hidden(s, res);
    set_cluster(s, &res->stream);
    s->refusing = s->records_at_risk = s->offsets_at_risk = (struct topic_tally){0};
    tally_stream(s, s->stream, res);
    s->is_new |= res->stream.topics_count == 0 &&
                 res->stream.created_at_us > (uint64_t)clock_wall_us() - NEW_STREAM_US;
}

/* out is valid until the next request. */
static enum status get_stream(struct start *s, struct str stream, struct arena *a,
                              struct iggy_get_stream_res *out) {
    const struct iggy_stream_req in = {.stream = iggy_by_name(stream)};
    enum status st = call(s, IGGY_CMD_get_stream, &in);
    if (!st)
        st = iggy_request_decode(&s->server.request, a, out);
    return !st && !out->found ? ST_NOT_FOUND : st;
}

/* ST_NOT_FOUND: the stream does not exist; then no reason is written. */
static enum status read_stream(struct start *s) {
    struct iggy_get_stream_res res = {.found = false};
    struct arena a;
    arena_init(&a, NULL, 0, ANSWER_BYTES_MAX);
    const enum status st = get_stream(s, s->stream, &a, &res);
    if (!st)
        check_stream(s, &res);
    else if (st != ST_NOT_FOUND)
        start_fail(s, st, "the default stream can't be read from the Iggy server at", error_of(s));
    arena_release(&a);
    return start_name_permission(s, st, "read_streams", "read_stream for the stream");
}

/* A stream that the user may not read cannot be the one that an earlier release has used. */
static enum status choose_topic_map(struct start *s) {
    struct iggy_backend_settings *settings = &s->bridge->settings;
    s->stream = settings->literal_map->default_stream;

    enum status st = read_stream(s);
    if (!st) {
        settings->topic_map = settings->literal_map;
        log_line(LOG_WARN, "iggy", "IGGY_KAFKA_IGGY_STREAM is used literally, because that stream exists",
                 LTEXT("stream", s->stream.ptr));
    }

    s->stream = settings->topic_map->default_stream;
    return st == ST_NOT_FOUND || st == ST_DENIED ? ST_OK : st;
}

/* Another gateway may create the stream at the same time. */
static enum status find_stream(struct start *s) {
    const struct iggy_create_stream_req in = {.name = s->stream};
    enum status st = read_stream(s);
    if (st != ST_NOT_FOUND)
        return st;
    st = call(s, IGGY_CMD_create_stream, &in);
    if (st && st != ST_EXISTS) {
        start_fail(s, st, "the default stream can't be created on the Iggy server at", error_of(s));
        return start_name_permission(s, st, "manage_streams", "another user must create the stream");
    }
    s->is_new |= !st;
    st = read_stream(s);
    if (st == ST_NOT_FOUND) /* a late follower has answered */
        return start_fail(s, ST_UNAVAILABLE, "the default stream can't be read from the Iggy server at", "");
    return st;
}

static enum status find_cluster_id(struct start *s) {
    char id[CLUSTER_ID_BYTES_MAX + 1];
    enum status st = cluster_id_find(s->bridge, &s->server, s->is_new, s->deadline_ms, id);
    if (st)
        return start_fail(s, st, "the cluster id can't be read from the Iggy server at", error_of(s));
    s->bridge->settings.cluster_id = mem_text(str_of(id));
    return s->bridge->settings.cluster_id ? ST_OK : ST_NO_MEMORY;
}

/* An outage of the log's partition must not keep a gateway from starting that does not use the log. */
static void find_epoch(struct start *s) {
    if (log_topic_epoch(s->bridge, &s->server, clock_ms() + CALL_MS / 3, &s->bridge->base.leader_epoch))
        log_line(LOG_WARN, "iggy", "the cluster log can't be read; restart clients that ran with CLUSTER=on");
}

static void warn_of_meta_stream(const struct bridge *b) {
    char meta[META_STREAM_BYTES];
    struct str stream;
    meta_stream_name(b, meta);

    for (size_t at = 0; topic_map_next_stream(b->settings.topic_map, &at, &stream);)
        if (str_equal(stream, str_of(meta)))
            log_line(LOG_WARN, "iggy",
                     "the topic map points into the stream with the gateway's own state; Kafka clients can "
                     "damage it",
                     LSTR("stream", stream));
}

/* An unreadable stream is skipped. A write to its topics warns only if no other topic has had the warning. */
static void tally_other_streams(struct start *s) {
    struct str stream;
    for (size_t at = 0; topic_map_next_stream(s->bridge->settings.topic_map, &at, &stream);) {
        struct iggy_get_stream_res res = {.found = false};
        struct arena a;
        arena_init(&a, NULL, 0, ANSWER_BYTES_MAX);
        if (!str_equal(stream, s->stream) && !get_stream(s, stream, &a, &res))
            tally_stream(s, stream, &res);
        arena_release(&a);
    }
}

static void warn_of_durability(struct start *s) {
    struct bridge *b = s->bridge;
    tally_other_streams(s);

    if (s->refusing.count > 0)
        log_line(LOG_WARN, "iggy",
                 "acks=all is refused for these topics, because Iggy keeps their newest records in memory",
                 LINT("count", s->refusing.count), LSTR("topics", str_of(s->refusing.names)),
                 LTEXT("solution", VOLATILE_SOLUTION));
    if (s->records_at_risk.count > 0)
        topics_warn_of_buffers(b, str_of(s->records_at_risk.names), s->records_at_risk.count);
    if (s->offsets_at_risk.count > 0)
        log_line(LOG_WARN, "iggy", "a crash of Iggy can lose the committed offsets of these topics",
                 LINT("count", s->offsets_at_risk.count), LSTR("topics", str_of(s->offsets_at_risk.names)));
    if (b->settings.durability == DURABILITY_REPLICATED && protocol_loses_unsynced(b->version))
        log_line(LOG_WARN, "iggy",
                 "with IGGY_KAFKA_TOPIC_DURABILITY=replicated, a kill of this Iggy server loses acknowledged "
                 "records of new topics with one replica; remove the setting");
}

enum status bridge_connect(struct bridge *b, char reason_out[512]) {
    const struct iggy_backend_settings *settings = &b->settings;
    struct start s = {.bridge = b,
                      .deadline_ms = clock_ms() + settings->start_ms,
                      .stream = settings->topic_map->default_stream,
                      .reason = reason_out};
    enum status st = session_open(&s);
    for (bool again = !st; again;) {
        st = log_in(&s);
        if (!st && settings->literal_map)
            st = choose_topic_map(&s);
        if (!st)
            st = find_stream(&s);
        if (!st && settings->has_cluster_log)
            st = log_topic_find(b, &s.server, s.deadline_ms, reason_out);
        if (!st && !settings->cluster_id)
            st = find_cluster_id(&s);
        again = (st == ST_UNAVAILABLE || st == ST_TIMED_OUT) && settings->start_pause &&
                clock_ms() + IGGY_START_PAUSE_MS < s.deadline_ms;
        if (again && !settings->start_pause(settings->start_user)) {
            st = ST_CANCELED;
            again = false;
        }
    }
    if (!st && !settings->has_cluster_log)
        find_epoch(&s);
    if (!st && settings->durability != DURABILITY_BUFFERED)
        warn_of_durability(&s);
    if (!st)
        other_streams_announce(b, &s.server, clock_ms() + CALL_MS / 3);
    s.server.hands_over = !st;
    blocking_close(&s.server);

    if (!st)
        warn_of_meta_stream(b);
    if (!st && !settings->has_cluster_log && protocol_has_external_groups(b->version) &&
        iggy_cluster_nodes_count(settings->cluster) > 1)
        log_line(LOG_WARN, "iggy",
                 "Iggy has several nodes, but high availability needs IGGY_KAFKA_CLUSTER=on",
                 LINT("nodes", iggy_cluster_nodes_count(settings->cluster)));
    return st;
}
