/* One request to the API, on its own thread, and the routes that answer it. All functions may block. */
#ifndef CONSOLE_VISIT_H
#define CONSOLE_VISIT_H

#include "console/console.h"
#include "console/logins.h"
#include "console/query.h"
#include "console/values.h"
#include "kafka/rights.h"
#include "kafka/server.h"
#include "kafka/service/ask.h"
#include "kafka/service/survey.h"

/* No topic can have this name, so only a permission for all topics covers it. For groups it is the wildcard. */
#define ANY_NAME STR("*")

struct visit {
    struct console_settings;
    struct recent_logins *logins;
    struct survey *held[SURVEY_KINDS]; /* references; NULL: not asked for */
    const struct access_user *user;    /* NULL: no login is needed, and everything is allowed */
    struct access_user login;
    struct query query;
    struct arena arena;
    int64_t deadline_ms;
    int status; /* of HTTP; after a failure, reason is the answer, whatever the route returns */
    char reason[QUERY_REASON_BYTES];
    bool is_pending; /* with 503: a search by time is still running, so the page repeats the request */
};

/* These record the first failure of a visit, and return NULL. subject: a noun, such as "topic". */
json_t *visit_refuse(struct visit *v, int status, const char *format, ...)
    __attribute__((format(printf, 3, 4)));
json_t *visit_fail(struct visit *v, enum status st, const char *subject);
json_t *visit_deny(struct visit *v, const char *subject, const char *permission);
json_t *visit_fail_topic(struct visit *v, enum status st, struct str name); /* after visit_find_topic */

/* Zeroed memory of the visit. NULL: the visit has failed. */
MUST_USE void *visit_take(struct visit *v, int64_t count, size_t size_bytes);

/* The decisions of the Kafka port. If the user's rights are not known, the visit fails. */
bool visit_may(struct visit *v, enum right right, struct str name);
bool visit_may_ask(struct visit *v, const struct question *q);
bool visit_sees(struct visit *v, const struct backend_topic_usage *topic /* NULL: false */);

/* Whether the user may describe this name. topic: the one with that name; NULL: it does not exist. */
bool visit_sees_name(struct visit *v, const struct backend_topic_usage *topic, struct str name);

/* Whether the user may describe every topic that exists. */
bool visit_sees_all_topics(struct visit *v);

/* The permissions without which lists and sums can be incomplete. Call it after taking the snapshots. */
json_t *visit_needs(struct visit *v);

/* Of all users; valid as long as the visit. NULL: not available, which with is_needed fails the visit. */
const struct snapshot *visit_snapshot(struct visit *v, enum survey_kind kind, bool is_needed);

/* The time of the oldest snapshot that the visit has used, or else the present. */
int64_t visit_taken_wall_ms(const struct visit *v);
json_t *visit_taken_at(const struct visit *v);

/* Looks a topic up as the user, and never creates it. Statuses as in backend.h. */
MUST_USE enum status visit_find_topic(struct visit *v, struct str name, bool with_settings,
                                      struct backend_topic *out);

/* Measures topics now, as the user. names: sorted, each once. A failure gives no topics. */
struct backend_usage visit_measure(struct visit *v, const struct str *names, int32_t count);

/* The live gateways, each with the address of its first listener. */
json_t *visit_gateways(struct visit *v);

/* NULL: u has no such topic. */
const struct backend_topic_usage *usage_find(const struct backend_usage *u, struct str name);

/* ---- routes; NULL without a failure of the visit: no memory ---- */

json_t *route_overview(struct visit *v);
json_t *route_topics(struct visit *v);
json_t *route_topic(struct visit *v);
json_t *route_ends(struct visit *v);
json_t *route_records(struct visit *v);
json_t *route_groups(struct visit *v);
json_t *route_group(struct visit *v);
json_t *route_clients(struct visit *v);
#endif
