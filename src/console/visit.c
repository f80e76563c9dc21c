#include "console/visit.h"

#include <stdarg.h>

#include "backend/coordination.h"
#include "base/address.h"
#include "base/clock.h"
#include "base/search.h"

#define FEW_TOPICS 1000 /* up to this number, every route waits for the first snapshot of the groups */

json_t *visit_refuse(struct visit *v, int status, const char *format, ...) {
    assert(status >= 400);
    if (v->status != 200)
        return NULL;

    va_list arguments;
    va_start(arguments, format);
    vsnprintf(v->reason, sizeof v->reason, format, arguments);
    va_end(arguments);
    v->status = status;
    return NULL;
}

json_t *visit_fail(struct visit *v, enum status st, const char *subject) {
    assert(st != ST_OK);
    if (st == ST_DENIED)
        return visit_refuse(v, 403, "this user may not read the %s", subject);
    if (st == ST_NOT_FOUND || st == ST_BAD_NAME)
        return visit_refuse(v, 404, "the %s does not exist", subject);

    const bool is_outage = v->iggy && (st == ST_UNAVAILABLE || st == ST_TIMED_OUT);
    return visit_refuse(v, 503, "can't read the %s now: %s", subject,
                        is_outage ? "Iggy does not answer" : status_text(st));
}

json_t *visit_deny(struct visit *v, const char *subject, const char *permission) {
    return visit_refuse(v, 403, "this user may not read the %s, which needs %s", subject, permission);
}

/* Iggy can also refuse the gateway's own user. */
json_t *visit_fail_topic(struct visit *v, enum status st, struct str name) {
    const struct snapshot *s = st == ST_DENIED && v->user ? visit_snapshot(v, SURVEY_TOPICS, false) : NULL;
    if (s && !visit_sees_name(v, usage_find(&s->usage, name), name))
        return visit_deny(v, "topic", "Describe on the topic");
    return visit_fail(v, st, "topic");
}

void *visit_take(struct visit *v, int64_t count, size_t size_bytes) {
    void *memory = arena_take_many(&v->arena, (size_t)count, size_bytes);
    if (!memory)
        visit_refuse(v, 503, "%s", status_text(ST_NO_MEMORY));
    return memory;
}

static bool is_allowed(struct visit *v, enum status decision) {
    if (decision && decision != ST_DENIED)
        visit_fail(v, decision, "user's permissions");
    return decision == ST_OK;
}

bool visit_may(struct visit *v, enum right right, struct str name) {
    return is_allowed(v, right_of_user(v->kafka, v->user, right, name));
}

bool visit_may_ask(struct visit *v, const struct question *q) {
    return is_allowed(v, access_ask(v->user, q));
}

bool visit_sees(struct visit *v, const struct backend_topic_usage *topic) {
    return topic && visit_may_ask(v, &(struct question){ACTION_DESCRIBE_TOPIC, topic->stream_id,
                                                        topic->topic_id, topic->name});
}

bool visit_sees_name(struct visit *v, const struct backend_topic_usage *topic, struct str name) {
    if (topic)
        return visit_sees(v, topic);

    const uint32_t stream_id = backend_stream_id_of(v->kafka->settings.backend, name);
    return visit_may_ask(v, &(struct question){ACTION_DESCRIBE_TOPIC, stream_id, ACCESS_NO_TOPIC, name});
}

static bool sees_each_topic(struct visit *v, const struct snapshot *s) {
    for (int32_t i = 0; s && i < s->usage.topics_count; i++)
        if (!visit_sees(v, &s->usage.topics[i]))
            return false;
    return true;
}

bool visit_sees_all_topics(struct visit *v) {
    const struct snapshot *s = visit_snapshot(v, SURVEY_TOPICS, false);
    return !v->user || (s && sees_each_topic(v, s));
}

static const struct snapshot *held_snapshot(const struct visit *v, enum survey_kind kind) {
    return v->held[kind] && !v->held[kind]->status ? &v->held[kind]->snapshot : NULL;
}

static json_t *need_show(bool is_granted, const char *operation, const char *iggy_permission) {
    return is_granted ? json_null()
                      : json_sprintf("%s, or the Iggy permission %s", operation, iggy_permission);
}

json_t *visit_needs(struct visit *v) {
    const struct snapshot *topics = held_snapshot(v, SURVEY_TOPICS),
                          *groups = held_snapshot(v, SURVEY_GROUPS);
    const bool sees_topics = !v->user || (visit_sees_name(v, NULL, ANY_NAME) && sees_each_topic(v, topics));

    bool sees_groups = visit_may(v, RIGHT_DESCRIBE_GROUPS, ANY_NAME);
    for (const struct snapshot_group *g = v->user && groups ? groups->groups : NULL; g && sees_groups;
         g = g->next)
        sees_groups = visit_may(v, RIGHT_DESCRIBE_GROUPS, g->name);

    const char *for_groups = v->kafka->settings.groups_have_owners ? "manage_topics" : "poll_messages";
    return SHOWN_OBJECT({"topics", need_show(sees_topics, "Describe on all topics", "read_topics")},
                        {"groups", need_show(sees_groups, "Describe on all groups", for_groups)},
                        {"cluster", need_show(visit_may(v, RIGHT_READ_SERVER, STR_NULL),
                                              "Describe on the cluster", "read_servers")});
}

const struct snapshot *visit_snapshot(struct visit *v, enum survey_kind kind, bool is_needed) {
    struct survey **topics = &v->held[SURVEY_TOPICS];
    if (!*topics && v->status == 200 && (kind == SURVEY_TOPICS || !is_needed))
        *topics = surveys_get(v->surveys, SURVEY_TOPICS, true);

    const bool is_small = *topics && (*topics)->snapshot.usage.topics_count <= FEW_TOPICS;
    if (!v->held[kind] && v->status == 200)
        v->held[kind] = surveys_get(v->surveys, kind, is_needed || is_small);

    const enum status st = v->held[kind] ? v->held[kind]->status : ST_NO_MEMORY;
    if (st && is_needed)
        visit_fail(v, st, kind == SURVEY_TOPICS ? "topics" : "groups");
    return st ? NULL : &v->held[kind]->snapshot;
}

int64_t visit_taken_wall_ms(const struct visit *v) {
    int64_t wall_ms = clock_wall_ms();
    for (int i = 0; i < SURVEY_KINDS; i++)
        if (v->held[i] && v->held[i]->taken_wall_ms < wall_ms)
            wall_ms = v->held[i]->taken_wall_ms;
    return wall_ms;
}

json_t *visit_taken_at(const struct visit *v) {
    return json_integer(visit_taken_wall_ms(v));
}

enum status visit_find_topic(struct visit *v, struct str name, bool with_settings,
                             struct backend_topic *out) {
    struct backend_topics_part part = {.topic = name, .must_exist = true};
    struct ask a = {.topics = {.user = v->user,
                               .arena = &v->arena,
                               .deadline_ms = v->deadline_ms,
                               .with_settings = with_settings,
                               .parts = &part,
                               .parts_count = 1}};
    ask(v->kafka, &a, ask_topics);

    if (!part.status)
        *out = part.found;
    return part.status;
}

struct backend_usage visit_measure(struct visit *v, const struct str *names, int32_t count) {
    struct ask a = {.usage = {.user = v->user,
                              .arena = &v->arena,
                              .deadline_ms = v->deadline_ms,
                              .names = names,
                              .names_count = count}};
    if (count > 0)
        ask(v->kafka, &a, ask_usage);

    if (a.usage.status)
        visit_fail(v, a.usage.status, "topic");
    return a.usage;
}

struct gateways_ask {
    struct ask ask;
    json_t *shown;
};

static json_t *gateway_show(const struct kafka *k, int32_t node_id, struct str host, int32_t port) {
    char address[ADDRESS_TEXT_BYTES];
    address_print(host, port, address, sizeof address);
    return SHOWN_OBJECT({"node_id", shown_count(node_id)}, {"address", shown_name(str_of(address))},
                        {"is_this", json_boolean(node_id == k->node_id)});
}

static void gateways_on_loop(struct kafka *k, struct ask *a) {
    json_t **shown = &container_of(a, struct gateways_ask, ask)->shown;
    struct coordination *c = k->settings.backend->coordination;
    if (!coordination_is_cluster(c)) {
        shown_append(
            shown, gateway_show(k, k->node_id, k->listeners->advertised_host, k->listeners->advertised_port));
        return;
    }

    const struct gateways live = c->gateways(c);
    for (const struct gateway *g = live.all; g < live.all + live.count; g++)
        if (g->listeners_count > 0)
            shown_append(shown, gateway_show(k, g->node_id, g->listeners->host, g->listeners->port));
}

json_t *visit_gateways(struct visit *v) {
    struct gateways_ask gateways = {.shown = json_array()};
    ask_on_loop(v->kafka, &gateways.ask, gateways_on_loop);
    return gateways.shown;
}

const struct backend_topic_usage *usage_find(const struct backend_usage *u, struct str name) {
    return search_find(&name, u->topics, (size_t)u->topics_count, sizeof *u->topics, compare_str);
}
