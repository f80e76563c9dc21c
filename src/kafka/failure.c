#include "kafka/failure.h"

#include "base/clock.h"
#include "base/logging.h"
#include "base/utf8.h"
#include "kafka/failure_access.h"
#include "kafka/failure_rules.h"
#include "kafka/session.h"

#define REPORTS_MAX    8 /* of each severity for one response, which can have thousands of errors */
#define RESOURCE_TOPIC 2 /* resource_type of the APIs for configs; a topic has the same one in ACLs */
#define RESOURCE_GROUP 32

/* A struct of a request or response. */
struct message_part {
    const struct schema *schema;
    const uint8_t *at;
    int16_t version;
};

/* What the enclosing structs say that an error is about. Empty or NULL: not known. */
struct failure_subject {
    struct str topic, group;
    const struct uuid *topic_id;
};

struct failure_walk {
    struct request *request;
    int reports_count[SEVERITY_WARNING + 1];
    int16_t missing_code; /* the error that stands for request.missing; KERR_NONE: not found yet */
    int16_t last_code;    /* with last_subject: the partitions of a topic usually fail together */
    struct failure_subject last_subject;
};

/* ---- fields ---- */

static bool field_is_present(const struct field *f, int16_t version) {
    return version >= f->on.first && version <= f->on.last;
}

/* NULL: the struct has no such field in this version. */
static const void *part_field(struct message_part part, enum field_kind kind, const char *name) {
    const struct field *fields = part.schema->fields;
    for (const struct field *f = fields; f < fields + part.schema->field_count; f++)
        if (f->kind == kind && field_is_present(f, part.version) && strcmp(f->name, name) == 0)
            return part.at + f->offset;
    return NULL;
}

static struct str part_text(struct message_part part, const char *name, struct str otherwise) {
    const struct str *text = part_field(part, FK_STRING, name);
    return text && text->len > 0 ? *text : otherwise;
}

/* Each struct with an error code, or around one, names its topic or group by one of these fields. */
static struct failure_subject subject_within(struct failure_subject s, struct message_part part) {
    const struct uuid *id = part_field(part, FK_UUID, "topic_id");
    const int8_t *type = part_field(part, FK_INT8, "resource_type");

    s.topic = part_text(part, "name", part_text(part, "topic", part_text(part, "topic_name", s.topic)));
    s.group = part_text(part, "group_id", part_text(part, "key", s.group));
    if (id && !uuid_is_zero(id))
        s.topic_id = id;
    if (type && *type == RESOURCE_TOPIC)
        s.topic = part_text(part, "resource_name", s.topic);
    if (type && *type == RESOURCE_GROUP)
        s.group = part_text(part, "resource_name", s.group);
    return s;
}

/* ---- one error ---- */

/* own_user: the gateway's Iggy user, if Iggy has refused it; otherwise NULL. */
static void failure_log(const struct request *r, const struct client_error *e, const char *own_user) {
    const bool is_warning = e->is_refusal;

    /* One window for each level, so that the lines of an outage leave room for warnings. */
    static struct log_window windows[] = {LOG_WINDOW_INIT, LOG_WINDOW_INIT};
    const enum log_level level = is_warning ? LOG_WARN : LOG_INFO;
    const struct session *s = r->session;
    const uint32_t kind = log_key(log_key(0, str_of(e->api)), str_of(e->name));
    const uint32_t user = log_key(log_key(0, str_of(s->login.user.name)), str_of(e->reason));
    const uint32_t subject = log_key(log_key(user, str_of(e->topic)), str_of(e->group));

    int64_t suppressed = 0;
    if (!log_enabled(level) ||
        !session_may_log(s, &windows[is_warning], str_of(s->name), kind, subject, &suppressed))
        return;

    const struct log_field optional[] = {
        LNAME("user", str_of(s->login.user.name)),
        LNAME("group", str_of(e->group)),
        LNAME("topic", str_of(e->topic)),
        LNAME("cause", str_of(e->cause)),
        {.key = "reason", .kind = LOG_FIELD_CLIENT, .number = sizeof e->reason, .text = str_of(e->reason)},
        LNAME("gateway_user", str_of(own_user ? own_user : "")),
        LTEXT("setting", e->setting ? e->setting : ""),
    };
    struct log_field fields[COUNT_OF(optional) + 6] = {LNAME("client", str_of(s->name)),
                                                       LTEXT("peer", s->peer), LTEXT("api", e->api),
                                                       LTEXT("error", e->name)};
    struct log_field *next = fields + 4;
    for (size_t i = 0; i < COUNT_OF(optional); i++)
        if (optional[i].text.len > 0)
            *next++ = optional[i];

    *next = LINT("suppressed", suppressed);
    log_write(level, "kafka", "a client's request failed", fields);
}

/* The response has only the id of a topic in the newer versions of several APIs. */
static void error_set_topic(struct client_error *e, struct request *r, const struct failure_subject *s) {
    static_assert(sizeof e->topic >= UUID_TEXT_BYTES, "an id fits where a name does");
    struct str name = s->topic;
    if (name.len <= 0 && s->topic_id)
        name = backend_topic_name(r->kafka->settings.backend, s->topic_id, &r->arena);

    if (name.len <= 0 && s->topic_id)
        uuid_text(s->topic_id, e->topic);
    else
        utf8_copy(name, e->topic, sizeof e->topic);
}

/* Whether this is the error of the missing feature. A request about several topics can have others too. */
static bool walk_takes_missing(struct failure_walk *w, int16_t code, const struct failure_subject *s) {
    const enum missing_feature missing = w->request->missing;
    if (missing == MISSING_OFFSETS_TOPIC)
        return str_equal(s->topic, STR("__consumer_offsets"));

    if (missing && !w->missing_code && code != KERR_INVALID_TOPIC_EXCEPTION && !kerr_is_retriable(code) &&
        refusal_text(code).len <= 0)
        w->missing_code = code;
    return code == w->missing_code;
}

static void failure_report(struct failure_walk *w, const int16_t *code, struct str message,
                           const struct failure_subject *subject) {
    struct request *r = w->request;
    const struct failure_details *details = &r->failure;
    const bool has_details =
        (!details->code || details->code == code) && (!details->error || details->error == *code);
    struct failure_rule rule = failure_rule_of(r->api, *code);

    /* A limit stays until the operator raises it, even if its error code asks for a retry. */
    if (has_details && details->setting) {
        rule.severity = SEVERITY_WARNING;
        rule.setting = details->setting;
        rule.cause = rule.cause ? rule.cause : "The request exceeds the limit of a setting.";
    }
    if (rule.severity == SEVERITY_NONE || ++w->reports_count[rule.severity] > REPORTS_MAX)
        return;

    struct client_error e = {.wall_ms = clock_wall_ms(),
                             .api = r->api->name,
                             .name = kerr_name(*code),
                             .setting = rule.setting,
                             .is_refusal = rule.severity == SEVERITY_WARNING};
    if (*code == KERR_INVALID_TOPIC_EXCEPTION)
        message = STR_NULL; /* it can name another topic, which a user of the console may not see */
    if (has_details && details->cause.len > 0)
        message = details->cause;
    utf8_copy(message.len <= 0 && rule.cause ? str_of(rule.cause) : message, e.cause, sizeof e.cause);
    utf8_copy(subject->group, e.group, sizeof e.group);
    error_set_topic(&e, r, subject);
    if (has_details && details->topic.len > 0)
        utf8_copy(details->topic, e.topic, sizeof e.topic);
    const char *own_user = failure_explain_access(r, *code, subject->group, &e);

    /* missing_warn has written the line. The error code of a missing feature often misleads. */
    if (walk_takes_missing(w, *code, subject))
        snprintf(e.cause, sizeof e.cause, "This broker does not support %s: %s.", missing_name(r->missing),
                 missing_solution(r->missing));
    else if (rule.severity >= SEVERITY_INFO)
        failure_log(r, &e, own_user);

    if (!e.cause[0])
        utf8_copy(str_of(failure_general_cause(*code)), e.cause, sizeof e.cause);
    r->is_reported |= e.is_refusal;
    session_note_error(r->session, &e);
}

/* ---- the response ---- */

static bool walk_repeats(const struct failure_walk *w, int16_t code, const struct failure_subject *s) {
    return code == w->last_code && s->topic_id == w->last_subject.topic_id &&
           str_equal(s->topic, w->last_subject.topic) && str_equal(s->group, w->last_subject.group);
}

/* NOLINTNEXTLINE(misc-no-recursion): the schema limits the depth */
static void walk_part(struct failure_walk *w, struct message_part part, struct failure_subject subject) {
    const int16_t *code = part_field(part, FK_INT16, "error_code");
    subject = subject_within(subject, part);

    if (code && *code != KERR_NONE) {
        if (!walk_repeats(w, *code, &subject))
            failure_report(w, code, part_text(part, "error_message", STR_NULL), &subject);
        w->last_code = *code;
        w->last_subject = subject;
        return;
    }

    const struct field *fields = part.schema->fields;
    for (const struct field *f = fields; f < fields + part.schema->field_count; f++) {
        if (f->kind != FK_ARRAY || !field_is_present(f, part.version))
            continue;

        const struct strs *list = (const void *)(part.at + f->offset); /* all lists have this layout */
        struct message_part item = {f->group(), (const uint8_t *)list->items, part.version};
        for (int32_t i = 0; i < list->count; i++, item.at += item.schema->size)
            walk_part(w, item, subject);
    }
}

void failures_report(struct request *r, int16_t version, const void *response) {
    assert(r->api && r->ended == REQUEST_RUNNING);

    /* The steps of authentication have their own lines, and the stub refuses everything. */
    if (r->api->handle == sasl_handshake_handle || r->api->handle == sasl_authenticate_handle ||
        request_has_stub(r))
        return;

    struct failure_subject subject = {.group = r->failure.group};
    if (r->frame && r->in)
        subject = subject_within(subject, (struct message_part){r->api->request(), r->in, r->version});
    walk_part(&(struct failure_walk){.request = r},
              (struct message_part){r->api->response(), response, version}, subject);
}

void failure_keep_group(struct request *r, struct str group) {
    r->failure.group = arena_text(&r->arena, utf8_cut(group, CLIENT_ERROR_TEXT_BYTES));
}
