#include "console/clients.h"

#include <stdlib.h>

#include "base/clock.h"
#include "kafka/clients.h"
#include "kafka/service/service.h"
#include "net/refusals.h"

#define TEXT_BYTES_MAX  512
#define HIDDEN_CAUSE    "To see the cause, you need Describe on the topic or group of this error."
#define REFUSAL_LEAD_MS 300000 /* a refusal ranks before other errors that are up to this much newer */

struct client_row {
    struct visit *visit;
    const struct client_view *client;
    double rank; /* the greatest comes first */
};

/* Also the values of `sort`. */
static const char *const load_names[LOAD_KINDS] = {"requests", "bytes_in", "bytes_out"};

static json_t *known(struct str text) {
    return shown_text(text.len > 0 ? text : STR_NULL, TEXT_BYTES_MAX);
}

static json_t *known_if(bool is_visible, const char *text) {
    return known(is_visible && text ? str_of(text) : STR_NULL);
}

/* ---- permissions ---- */

static bool sees_all_clients(struct visit *v) {
    return visit_may(v, RIGHT_READ_SERVER, STR_NULL) && visit_may(v, RIGHT_READ_USERS, STR_NULL);
}

static bool is_own(const struct access_user *user, const struct client_identity *identity) {
    return identity->user_id == user->id && identity->user_created_us == user->created_us &&
           str_equal(identity->texts[CLIENT_USER], str_of(user->name));
}

/* The cause of an error can repeat these names, so it is hidden with them. */
static bool sees_subject(struct visit *v, const char *topic, const char *group) {
    if (group[0] && !visit_may(v, RIGHT_DESCRIBE_GROUPS, str_of(group)))
        return false;

    const struct survey *topics = v->held[SURVEY_TOPICS];
    const struct backend_topic_usage *found =
        topics && !topics->status ? usage_find(&topics->snapshot.usage, str_of(topic)) : NULL;
    return !topic[0] || visit_sees_name(v, found, str_of(topic));
}

/* ---- refusals ---- */

json_t *refusals_show(struct visit *v) {
    struct refused_client *rows = sees_all_clients(v) ? visit_take(v, REFUSALS_MAX, sizeof *rows) : NULL;
    if (!rows)
        return json_null();

    json_t *shown = json_array();
    for (const struct refused_client *r = rows, *end = rows + refusals_list(rows); r < end; r++) {
        const bool sees = sees_subject(v, r->topic, r->group);
        shown_append(&shown,
                     SHOWN_OBJECT({"at", shown_count(r->wall_ms)}, {"count", shown_count(r->count)},
                                  {"peer", known(str_of(r->peer))}, {"client", known(str_of(r->client))},
                                  {"user", known(str_of(r->user))},
                                  {"reason", known_if(true, sees ? r->reason : HIDDEN_CAUSE)},
                                  {"error", known_if(true, r->error)}, {"topic", known_if(sees, r->topic)},
                                  {"group", known_if(sees, r->group)},
                                  {"setting", known_if(sees, r->setting)}));
    }
    return shown;
}

/* ---- clients ---- */

static json_t *error_show(struct visit *v, const struct client_error *e) {
    if (!e)
        return json_null();

    /* The reason is about ACLs, so it needs the right to list all of them. The Iggy backend has no ACLs. */
    const bool sees = sees_subject(v, e->topic, e->group);
    const bool sees_reason = e->reason[0] && (v->iggy || visit_may(v, RIGHT_READ_USERS, STR_NULL));
    char cause[sizeof e->cause + sizeof e->reason];
    snprintf(cause, sizeof cause, "%s%s%s", e->cause, sees_reason ? " " : "", sees_reason ? e->reason : "");

    return SHOWN_OBJECT({"at", shown_count(e->wall_ms)}, {"api", known_if(true, e->api)},
                        {"error", known_if(true, e->name)}, {"is_refusal", json_boolean(e->is_refusal)},
                        {"topic", known_if(sees, e->topic)}, {"group", known_if(sees, e->group)},
                        {"cause", known_if(true, sees ? cause : HIDDEN_CAUSE)},
                        {"setting", known_if(sees, e->setting)});
}

static struct shown_field load_show(const struct client_view *c, enum client_load kind) {
    return (struct shown_field){load_names[kind], SHOWN_OBJECT({"total", shown_count(c->totals[kind])},
                                                               {"per_second", json_real(c->rates[kind])})};
}

static json_t *client_show(const void *rows, int64_t index) {
    const struct client_row *row = (const struct client_row *)rows + index;
    const struct client_view *c = row->client;
    const struct str *texts = c->identity.texts;
    const int64_t seen_wall_ms = c->seen_ms > 0 ? clock_wall_ms() - (clock_ms() - c->seen_ms) : -1;

    return SHOWN_OBJECT(
        {"client", known(texts[CLIENT_ID])}, {"peer", known(texts[CLIENT_HOST])},
        {"user", known(texts[CLIENT_USER])}, {"library", known(texts[CLIENT_LIBRARY])},
        {"version", known(texts[CLIENT_VERSION])}, {"connections", shown_count(c->connections_count)},
        {"seen_at", shown_count(seen_wall_ms)}, load_show(c, LOAD_REQUESTS), load_show(c, LOAD_BYTES_IN),
        load_show(c, LOAD_BYTES_OUT), {"errors", shown_count(c->errors_count)},
        {"last_error", error_show(row->visit, c->last_error)});
}

static double rank_of(const struct client_view *c, struct str sort) {
    /* Idle clients follow the active ones, in the order of their totals. */
    for (int i = 0; i < LOAD_KINDS; i++)
        if (str_equal(sort, str_of(load_names[i])))
            return c->rates[i] > 0 ? c->rates[i] : -1 / (double)(c->totals[i] + 1);

    if (str_equal(sort, STR("error")) && c->last_error)
        return (double)(c->last_error->wall_ms + (c->last_error->is_refusal ? REFUSAL_LEAD_MS : 0));
    return str_equal(sort, STR("connections")) ? (double)c->connections_count : 0;
}

static int compare_rows(const void *left, const void *right) {
    const struct client_row *a = left, *b = right;
    int order = (a->rank < b->rank) - (a->rank > b->rank);
    for (int i = 0; i < CLIENT_TEXTS && order == 0; i++)
        order = str_compare(a->client->identity.texts[i], b->client->identity.texts[i]);
    return order;
}

/* A hidden name matches nothing, or a user could guess it. */
static bool client_matches(struct visit *v, const struct client_view *c) {
    const struct query *q = &v->query;
    for (int i = 0; i < CLIENT_TEXTS; i++)
        if (query_matches(q, c->identity.texts[i]))
            return true;

    const struct client_error *e = c->last_error;
    if (e && e->name && query_matches(q, str_of(e->name)))
        return true;
    return e && (query_matches(q, str_of(e->topic)) || query_matches(q, str_of(e->group))) &&
           sees_subject(v, e->topic, e->group);
}

json_t *route_clients(struct visit *v) {
    const struct query *q = &v->query;
    struct client_view *clients;
    int32_t all_count;
    const enum status st = client_table_list(v->kafka->clients, clock_ms(), &v->arena, &clients, &all_count);
    if (st)
        return visit_fail(v, st, "client");

    struct client_row *rows = visit_take(v, all_count, sizeof *rows);
    if (!rows)
        return NULL;

    /* For sees_subject, because Iggy's permissions name a topic by its number. An outage must not delay the page. */
    struct backend_check check = {0};
    if (v->user && v->iggy)
        kafka_check(v->kafka, &check);
    if (v->user && !check.summary)
        visit_snapshot(v, SURVEY_TOPICS, false);

    const bool sees_all = sees_all_clients(v);
    int64_t count = 0;
    assert(sees_all || v->user);
    for (const struct client_view *c = clients; c < clients + all_count; c++)
        if ((sees_all || is_own(v->user, &c->identity)) && client_matches(v, c))
            rows[count++] = (struct client_row){v, c, rank_of(c, q->sort)};
    qsort(rows, (size_t)count, sizeof *rows, compare_rows);

    return SHOWN_OBJECT({"node_id", shown_count(v->kafka->node_id)}, {"sees_all", json_boolean(sees_all)},
                        {"clients", shown_list(client_show, rows, count, q->skip, q->limit)});
}
