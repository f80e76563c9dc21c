/* A request to the API: a free place -> the login -> the parameters -> the route -> JSON */
#include "console/console.h"

#include "base/clock.h"
#include "base/logging.h"
#include "base/mem.h"
#include "console/page_files.h"
#include "console/visit.h"

#define PREFIX          "/api/v1/"
#define VISITS_MAX      10 /* fewer than the connections of one address, so that health checks find room */
#define VISIT_MS        5000
#define VISIT_BYTES_MAX ((size_t)64 << 20)

struct console {
    struct console_settings settings;
    struct recent_logins logins;
    pthread_mutex_t lock; /* protects the members below */
    pthread_cond_t left;
    int visits_count;
    bool is_open;
};

static const struct console_route {
    const char *path;
    json_t *(*answer)(struct visit *v);
    struct query_rules rules;
} routes[] = {
    {PREFIX "overview", route_overview, {"", NULL, "", 0, 0}},
    {PREFIX "topics", route_topics, {"search, sort, skip, limit", NULL, "name, size, records", 100, 1000}},
    {PREFIX "topic", route_topic, {"name, skip, limit", "name", "", 100, 1000}},
    {PREFIX "ends", route_ends, {"topic, skip, limit", "topic", "", 1000, 1000}},
    {PREFIX "records",
     route_records,
     {"topic, partition, offset, time, before, limit, bytes, skip, headers_skip, search, in, read_bytes",
      "topic", "", 50, 500}},
    {PREFIX "groups",
     route_groups,
     {"search, topic, sort, skip, limit", NULL, "name, lag, rebalances", 100, 1000}},
    {PREFIX "group", route_group, {"id, skip, limit, members_skip", "id", "", 100, 1000}},
    {PREFIX "clients",
     route_clients,
     {"search, sort, skip, limit", NULL, "name, connections, requests, bytes_in, bytes_out, error", 100,
      1000}},
};

/* ---- life ---- */

enum status console_new(struct console **out) {
    struct console *c = mem_take_zeroed(1, sizeof *c);
    if (!c)
        return ST_NO_MEMORY;

    json_object_seed(0); /* before several threads use jansson */
    recent_logins_init(&c->logins);
    pthread_mutex_init(&c->lock, NULL);
    pthread_cond_init(&c->left, NULL);
    *out = c;
    return ST_OK;
}

void console_free(struct console *c) {
    if (!c)
        return;
    assert(!c->is_open);
    recent_logins_release(&c->logins);
    pthread_cond_destroy(&c->left);
    pthread_mutex_destroy(&c->lock);
    mem_free(c);
}

void console_start(struct console *c, const struct console_settings *settings) {
    c->settings = *settings;

    pthread_mutex_lock(&c->lock);
    c->is_open = true;
    pthread_mutex_unlock(&c->lock);
}

void console_stop(struct console *c) {
    pthread_mutex_lock(&c->lock);
    c->is_open = false;
    while (c->visits_count > 0)
        pthread_cond_wait(&c->left, &c->lock);
    pthread_mutex_unlock(&c->lock);
}

static bool console_enter(struct console *c) {
    pthread_mutex_lock(&c->lock);
    const bool has_room = c->is_open && c->visits_count < VISITS_MAX;
    c->visits_count += has_room;
    pthread_mutex_unlock(&c->lock);
    return has_room;
}

static void console_leave(struct console *c) {
    pthread_mutex_lock(&c->lock);
    c->visits_count--;
    pthread_cond_signal(&c->left);
    pthread_mutex_unlock(&c->lock);
}

/* ---- logins ---- */

static int visit_log_in(void *visit, const struct http_request *r, struct str name, struct str password,
                        FILE *) {
    struct visit *v = visit;

    /* A web page could have sent this login, by DNS rebinding (http.h). */
    int status = 401;
    if (!r->has_safe_host && str_equal(password, STR(WELL_KNOWN_PASSWORD)))
        status = 403;
    else if (name.len >= 0)
        status = recent_logins_check(v->logins, v->kafka, r, name, password, &v->login);

    if (status == 200)
        v->user = &v->login;
    else if (status == 401)
        visit_refuse(v, status, "the console needs the name and password of a user");
    else if (status == 403)
        visit_refuse(v, status,
                     "this password is well known, so the URL must have localhost or an IP address");
    else if (status == 429)
        visit_refuse(v, status, ACCESS_BLOCKED_TEXT);
    else
        visit_refuse(v, status, "the login could not be checked%s", v->iggy ? " by Iggy" : "");

    if (status != 200 && name.len >= 0)
        log_line_limited(LOG_WARN, "console", "refused a login to the console", LSTR("user", name),
                         LTEXT("peer", r->peer), LINT("status", status));
    return status;
}

/* ---- requests ---- */

static json_t *visit_run(struct visit *v, const struct http_request *r, const char *path) {
    if ((v->needs_login || !r->local) && http_log_in(r, visit_log_in, v, NULL) != 200)
        return NULL;

    const struct console_route *route = routes;
    while (route < routes + COUNT_OF(routes) && strcmp(route->path, path) != 0)
        route++;
    if (route == routes + COUNT_OF(routes))
        return visit_fail(v, ST_NOT_FOUND, "route");

    struct http_pair pairs[QUERY_PAIRS_MAX];
    if (!query_read(&route->rules, pairs, http_arguments(r, pairs, QUERY_PAIRS_MAX), &v->query, v->reason)) {
        v->status = 400;
        return NULL;
    }

    v->deadline_ms = clock_ms() + VISIT_MS;
    json_t *answer = route->answer(v);

    /* The browser's clock can differ from ours. */
    if (json_object_get(answer, "taken_at") &&
        json_object_set_new(answer, "age_ms", json_integer(clock_wall_ms() - visit_taken_wall_ms(v))) != 0)
        visit_refuse(v, 503, "%s", status_text(ST_NO_MEMORY));
    return answer ? answer : visit_refuse(v, 503, "%s", status_text(ST_NO_MEMORY));
}

static int write_api(struct console *c, const char *not_ready, const struct http_request *r, const char *path,
                     FILE *to) {
    struct visit v = {.logins = &c->logins, .status = 200};
    json_t *answer = NULL;

    if (!not_ready && console_enter(c)) {
        *(struct console_settings *)&v = c->settings;
        arena_init(&v.arena, NULL, 0, VISIT_BYTES_MAX);
        answer = visit_run(&v, r, path);
        arena_release(&v.arena);
        for (int i = 0; i < SURVEY_KINDS; i++)
            survey_unref(v.held[i]);
        console_leave(c);
    } else {
        visit_refuse(&v, 503, "%s", not_ready ? not_ready : "the console is busy");
    }

    if (v.status != 200) {
        json_decref(answer);
        answer = SHOWN_OBJECT({"error", shown_text(str_of(v.reason), QUERY_REASON_BYTES)});
        if (v.is_pending)
            json_object_set_new(answer, "is_pending", json_true());
    }
    const bool is_written = json_dumpf(answer, to, SHOWN_FORMAT) == 0;
    json_decref(answer);
    return is_written ? v.status : 503;
}

int console_answer(struct console *c, const char *not_ready, const struct http_request *r, const char *path,
                   const char **type_out, FILE *to) {
    if (str_begins_with(str_of(path), STR(PREFIX))) {
        *type_out = "application/json";
        return write_api(c, not_ready, r, path, to);
    }

    for (const struct page_file *file = page_files; file < page_files + page_files_count; file++) {
        if (strcmp(file->path, path) == 0) {
            *type_out = file->type;
            fwrite(file->bytes, 1, file->size_bytes, to);
            return 200;
        }
    }
    return 0;
}
