#include "kafka/configs/alter.h"

#include "base/search.h"
#include "kafka/admin.h"
#include "kafka/configs/defaults.h"
#include "kafka/configs/group_configs.h"
#include "kafka/errors.h"
#include "kafka/names.h"
#include "kafka/topic_name.h"
#include "net/loop.h"

#define ALTER_WAIT_MS 20000 /* D9-2 */

struct alter *alter_new(struct request *r, int32_t resources_count) {
    struct alter *a = request_array(r, struct alter, 1);
    if (!a)
        return NULL;
    a->request = r;
    a->resources_count = a->topics.parts_count = a->configure.parts_count = a->groups.parts_count =
        resources_count;
    bool has_memory =
        (a->resources = request_array(r, struct alter_resource, resources_count)) &&
        (a->topics.parts = request_array(r, struct backend_topics_part, resources_count)) &&
        (a->configure.parts = request_array(r, struct backend_configure_part, resources_count)) &&
        (a->groups.parts = request_array(r, struct backend_group_change, resources_count)) &&
        (a->shown = request_array(r, struct config_entry, topic_configs_count()));
    return has_memory ? a : NULL;
}

/* ---- errors that need no backend; the texts are Kafka's ---- */

static void set_outcome(struct alter_resource *x, int16_t code, struct str message) {
    x->is_open = false;
    x->error_code = code;
    x->error_message = message;
}

/* Without memory for the message there is none. */
#define print_outcome(a, x, code, ...) \
    set_outcome((x), (code), arena_printf(&(a)->request->arena, __VA_ARGS__))

/* The first thing that is wrong with the entries of any resource; len -1: nothing. */
static struct str entries_problem(struct alter *a, const struct alter_resource *x,
                                  const struct name_place *places) {
    struct arena *arena = &a->request->arena;
    for (int32_t i = 0; i < x->entries_count; i++)
        if (places[i].repeated)
            return STR("Error due to duplicate config keys");
    for (const struct config_edit *e = x->entries; e < x->entries + x->entries_count; e++) {
        if (e->verb != CONFIG_DELETE && e->value.len < 0)
            return arena_printf(arena, "Null value not supported for : %.*s", e->key.len, e->key.ptr);
        if (e->verb < CONFIG_SET || e->verb > CONFIG_SUBTRACT)
            return arena_printf(arena, "Unknown config operation %d", e->verb);
    }
    return STR_NULL;
}

/* A broker without an error stays open. */
static void check_node(struct alter *a, struct alter_resource *x) {
    bool is_broker = x->type == RESOURCE_BROKER;
    struct str problem = admin_node_problem(a->request, x->name, is_broker);
    if (problem.len >= 0)
        set_outcome(x, KERR_INVALID_REQUEST, problem);
    else if (!is_broker && x->entries_count > 0 && str_equal(x->entries[0].key, STR("root")))
        set_outcome(x, KERR_INVALID_CONFIG,
                    STR("The log level is set at the start, with IGGY_KAFKA_LOG_LEVEL."));
    else if (!is_broker && x->entries_count > 0)
        print_outcome(a, x, KERR_INVALID_CONFIG, "Logger %.*s does not exist!", x->entries[0].key.len,
                      x->entries[0].key.ptr);
    else if (!is_broker)
        set_outcome(x, KERR_NONE, STR_NULL);
}

static void refuse_client_metrics(struct request *r, struct alter_resource *x) {
    set_outcome(x, KERR_INVALID_REQUEST, STR("This server does not collect metrics of clients."));
    missing_warn(r, MISSING_CLIENT_METRICS);
}

/* Topics and groups without an error stay open. Rights on topics are checked by the backend. */
static void check_resource(struct alter *a, struct alter_resource *x, bool repeated,
                           const struct name_place *entries) {
    struct request *r = a->request;
    bool is_topic = x->type == RESOURCE_TOPIC, is_group = x->type == RESOURCE_GROUP;
    bool is_node = x->type == RESOURCE_BROKER || (x->type == RESOURCE_BROKER_LOGGER && !a->replaces);
    int16_t refusal = is_topic   ? KERR_NONE
                      : is_group ? right_refusal(r, RIGHT_CONFIGURE_GROUPS, x->name)
                                 : right_refusal(r, RIGHT_CHANGE_SERVER, STR_NULL);
    struct str problem = STR_NULL;
    x->error_message = STR_NULL;
    x->is_open = true;
    if (!refusal)
        problem = repeated ? STR("Each resource must appear at most once.") : entries_problem(a, x, entries);
    if (refusal)
        set_outcome(x, refusal, is_group ? refusal_text(refusal) : STR_NULL);
    else if ((is_topic || is_group) && request_has_stub(r))
        set_outcome(x, KERR_NOT_CONTROLLER, admin_message(ST_NOT_CONTROLLER));
    else if (problem.ptr)
        set_outcome(x, KERR_INVALID_REQUEST, problem);
    else if (is_node)
        check_node(a, x);
    else if (x->type == RESOURCE_CLIENT_METRICS)
        refuse_client_metrics(r, x);
    else if (!is_topic && !is_group)
        print_outcome(a, x, KERR_INVALID_REQUEST, "Unknown resource type %d", x->type);
    else if (x->name.len == 0)
        print_outcome(a, x, KERR_INVALID_REQUEST, "Default %s resources are not allowed.",
                      is_topic ? "topic" : "group");
    else if (is_topic && !topic_name_is_valid(x->name))
        set_outcome(x, KERR_INVALID_TOPIC_EXCEPTION, topic_name_problem(&r->arena, x->name));
    else if (is_group && x->name.len > BACKEND_GROUP_BYTES_MAX)
        set_outcome(x, KERR_INVALID_GROUP_ID, STR("The group id has more than 32767 bytes."));
}

/* ---- groups ---- */

static void alter_on_groups(struct op *op);

static void set_group_outcome(struct alter *a, struct alter_resource *x, enum status st) {
    if (st == ST_POLICY)
        print_outcome(a, x, KERR_POLICY_VIOLATION, "Settings are kept of %d groups at most.",
                      BACKEND_CONFIGURED_GROUPS_MAX);
    else
        set_outcome(x, kerr_of(st), admin_message(st));
}

/* Sets the outcome, unless the backend has something to do. */
static void prepare_group(struct alter *a, struct alter_resource *x, struct backend_group_change *change) {
    struct request *r = a->request;
    struct backend *backend = r->kafka->settings.backend;
    const struct config_edits edits = {x->entries, x->entries_count, a->replaces};
    struct str problem = STR_NULL;
    *change =
        (struct backend_group_change){.group = x->name, .before = backend_group_settings(backend, x->name)};
    enum status st = a->topics.settings_status;
    if (!st)
        st = group_configs_change(r->kafka, &r->arena, &change->before, &edits, &change->settings, &problem);
    for (const struct config_edit *e = x->entries; st == ST_INVALID && e < x->entries + x->entries_count; e++)
        missing_warn(r, str_begins_with(e->key, STR("share."))     ? MISSING_SHARE_GROUPS
                        : str_begins_with(e->key, STR("streams.")) ? MISSING_STREAMS_GROUPS
                                                                   : MISSING_NOTHING);

    if (st == ST_INVALID)
        set_outcome(x, KERR_INVALID_CONFIG, problem);
    else if (st || a->validate_only)
        set_group_outcome(a, x, st);
}

static void alter_groups(struct alter *a) {
    struct request *r = a->request;
    bool any = false;
    for (int32_t i = 0; i < a->resources_count; i++) {
        struct alter_resource *x = &a->resources[i];
        if (x->is_open)
            prepare_group(a, x, &a->groups.parts[i]);
        a->groups.parts[i].status = x->is_open ? ST_OK : ST_INVALID;
        any |= x->is_open;
    }
    if (!any) {
        op_complete(&a->op, ST_OK);
        return;
    }
    op_init(&a->groups.op, r->loop, alter_on_groups);
    backend_configure_groups(r->kafka->settings.backend, &a->groups);
}

static void alter_on_groups(struct op *op) {
    struct alter *a = container_of(op, struct alter, groups.op);
    for (int32_t i = 0; i < a->resources_count; i++) {
        const struct backend_group_change *part = &a->groups.parts[i];
        if (a->resources[i].is_open && part->reason)
            set_outcome(&a->resources[i], KERR_INVALID_CONFIG, str_of(part->reason));
        else if (a->resources[i].is_open && part->status != ST_AGAIN)
            set_group_outcome(a, &a->resources[i], part->status);
    }
    alter_groups(a);
}

/* ---- topics and brokers ---- */

static void alter_topics(struct alter *a);

static bool is_open_topic(const struct alter_resource *x) {
    return x->is_open && x->type == RESOURCE_TOPIC;
}

static void set_topic_outcome(struct alter *a, struct alter_resource *x, enum status st, struct str reason) {
    if (st == ST_NOT_FOUND)
        print_outcome(a, x, KERR_UNKNOWN_TOPIC_OR_PARTITION, "The topic '%.*s' does not exist.", x->name.len,
                      x->name.ptr);
    else if (st == ST_INVALID)
        set_outcome(x, KERR_INVALID_CONFIG, reason);
    else
        set_outcome(x, kerr_of(st), admin_message(st));
}

static void alter_on_configured(struct op *op) {
    struct alter *a = container_of(op, struct alter, configure.op);
    bool again = false;
    for (int32_t i = 0; i < a->resources_count; i++) {
        struct alter_resource *x = &a->resources[i];
        const struct backend_configure_part *part = &a->configure.parts[i];
        if (!x->is_open || x->type == RESOURCE_GROUP)
            continue;
        again |= part->status == ST_AGAIN;
        for (int32_t c = 0; !part->status && !a->validate_only && c < part->changes_count; c++)
            admin_warn_of_settings(a->request, x->name,
                                   &(struct backend_setting){part->changes[c].key, part->changes[c].value},
                                   1);
        if (part->status != ST_AGAIN)
            set_topic_outcome(a, x, part->status, part->reason ? str_of(part->reason) : STR_NULL);
    }
    if (again)
        alter_topics(a);
    else
        alter_groups(a);
}

static enum status check_together(struct alter *a, const struct backend_topic *topic,
                                  const struct backend_configure_part *part, struct str *problem_out) {
    struct topic_rules before = default_rules(a->request->kafka, a->stored), after = before;
    for (int32_t i = 0; i < topic->settings_count; i++) {
        const struct backend_setting *s = &topic->settings[i];
        topic_rules_set(&before, s->key, s->value);
        if (!search_find(&s->key, part->changes, (size_t)part->changes_count, sizeof *part->changes,
                         compare_str))
            topic_rules_set(&after, s->key, s->value);
    }

    for (int32_t i = 0; i < part->changes_count; i++)
        topic_rules_set(&after, part->changes[i].key, part->changes[i].value);
    return topic_rules_check(&a->request->arena, &before, &after, problem_out);
}

static void warn_of_missing(const struct alter *a, const struct alter_resource *x) {
    struct request *r = a->request;
    for (const struct config_edit *e = x->entries; e < x->entries + x->entries_count; e++) {
        const struct str key = x->type == RESOURCE_TOPIC ? e->key : topic_default_name(e->key);
        const struct backend_setting wanted = {key, e->value};
        if (e->verb == CONFIG_SET || e->verb == CONFIG_APPEND)
            missing_warn(r, topic_config_missing(&r->kafka->settings, &r->arena, &wanted));
    }
}

static enum status prepare_topic(struct alter *a, int32_t i, struct str *problem_out) {
    const struct kafka *k = a->request->kafka;
    struct arena *arena = &a->request->arena;
    const struct alter_resource *x = &a->resources[i];
    const struct config_edits edits = {x->entries, x->entries_count, a->replaces};
    struct backend_configure_part *part = &a->configure.parts[i];
    if (a->topics.parts[i].status)
        return a->topics.parts[i].status;
    struct backend_change *changes = arena_take_array(arena, struct backend_change, topic_configs_count());
    *part = (struct backend_configure_part){.topic = x->name, .changes = changes};
    if (!changes || topic_configs_show(k, arena, a->stored, &a->topics.parts[i].found, a->shown))
        return ST_NO_MEMORY;

    enum status st = topic_configs_change(&k->settings, arena, a->shown, &edits, changes,
                                          &part->changes_count, problem_out);
    if (st == ST_INVALID)
        warn_of_missing(a, x);
    return st ? st : check_together(a, &a->topics.parts[i].found, part, problem_out);
}

/* Sets the outcome, unless the backend has something to do. The error codes are Kafka's (D9-5). */
static void prepare_broker(struct alter *a, struct alter_resource *x, struct backend_configure_part *part) {
    const struct broker_scope scope = {a->request->kafka, a->stored, x->name.len == 0, NULL};
    const struct config_edits edits = {x->entries, x->entries_count, a->replaces};
    struct str problem = STR_NULL;

    enum status st = broker_configs_change(&scope, &a->request->arena, &edits, part, &problem);
    if (st)
        warn_of_missing(a, x);
    if (problem.ptr)
        set_outcome(x, st == ST_INVALID ? KERR_INVALID_REQUEST : KERR_INVALID_CONFIG, problem);
    else if (st || part->changes_count == 0)
        set_outcome(x, kerr_of(st), admin_message(st));
}

static void alter_on_topics(struct op *op) {
    struct alter *a = container_of(op, struct alter, topics.op);
    struct request *r = a->request;
    if (!admin_defaults(r, &a->stored))
        return;

    for (int32_t i = 0; i < a->resources_count; i++) {
        struct alter_resource *x = &a->resources[i];
        struct str problem = STR_NULL;
        enum status st = is_open_topic(x) ? prepare_topic(a, i, &problem) : ST_OK;
        if (st)
            set_topic_outcome(a, x, st, problem);
        else if (x->is_open && x->type == RESOURCE_BROKER)
            prepare_broker(a, x, &a->configure.parts[i]);
        a->configure.parts[i].status = x->is_open && x->type != RESOURCE_GROUP ? ST_OK : ST_INVALID;
    }
    op_init(&a->configure.op, r->loop, alter_on_configured);
    backend_configure(r->kafka->settings.backend, &a->configure);
}

static void alter_topics(struct alter *a) {
    struct request *r = a->request;
    for (int32_t i = 0; i < a->resources_count; i++)
        a->topics.parts[i] = (struct backend_topics_part){
            .topic = a->resources[i].name, .status = is_open_topic(&a->resources[i]) ? ST_OK : ST_INVALID};
    op_init(&a->topics.op, r->loop, alter_on_topics);
    backend_topics(r->kafka->settings.backend, &a->topics);
}

/* ---- the start ---- */

void alter_start(struct alter *a) {
    struct request *r = a->request;
    int32_t keys_count = a->resources_count;
    for (int32_t i = 0; i < a->resources_count; i++)
        keys_count += a->resources[i].entries_count;
    struct name_key *keys = request_array(r, struct name_key, keys_count);
    if (!keys)
        return;
    struct name_key *next = keys + a->resources_count;
    for (int32_t i = 0; i < a->resources_count; i++) {
        const struct alter_resource *x = &a->resources[i];
        keys[i] = (struct name_key){x->name, x->type};
        for (int32_t e = 0; e < x->entries_count; e++)
            *next++ = (struct name_key){x->entries[e].key, INT8_MAX + 1 + i};
    }
    const struct name_place *places = names_place(r, keys, keys_count);
    if (!places)
        return;
    const struct name_place *entries = places + a->resources_count;
    a->topics.arena = &r->arena;
    a->topics.user = a->configure.user = r->user;
    a->topics.for_change = a->topics.with_settings = true;
    a->groups.deadline_ms = a->topics.deadline_ms = a->configure.deadline_ms = r->arrived_ms + ALTER_WAIT_MS;
    a->groups.waits_unless = a->topics.waits_unless = a->configure.waits_unless = request_end_flag(r);
    a->configure.validate_only = a->validate_only;
    admin_allow_listing(r); /* each topic needs memory for all settings */
    op_start(&a->op, NULL);
    for (int32_t i = 0; i < a->resources_count; i++) {
        check_resource(a, &a->resources[i], places[i].repeated, entries);
        entries += a->resources[i].entries_count;
    }
    alter_topics(a);
}

/* ---- for the handlers ---- */

struct config_edit *alter_add(struct alter *a, int32_t i, int8_t type, struct str name,
                              int32_t entries_count) {
    struct config_edit *entries = request_array(a->request, struct config_edit, entries_count);
    a->resources[i] = (struct alter_resource){
        .name = name, .type = type, .entries = entries, .entries_count = entries_count};
    return entries;
}

struct alter_configs_res_resource *alter_outcomes(const struct alter *a) {
    struct alter_configs_res_resource *out =
        request_array(a->request, struct alter_configs_res_resource, a->resources_count);
    for (int32_t i = 0; out && i < a->resources_count; i++) {
        const struct alter_resource *from = &a->resources[i];
        out[i] = (struct alter_configs_res_resource){from->error_code, from->error_message, from->type,
                                                     from->name};
    }
    return out;
}
