#include "kafka/configs/configs.h"

#include <ctype.h>
#include <errno.h>
#include <inttypes.h>
#include <stdlib.h>
#include <strings.h>

#include "base/search.h"

#define NUMBER_BYTES_MAX 64    /* of the text of a number */
#define LIST_BYTES_MAX   16384 /* room for an entry for each partition of a topic */

/* The next two accept every valid value if the server's settings say so. */
enum config_rule {
    RULE_COMPACTION,
    RULE_REPLICATION,
    RULE_KEPT,
    RULE_NOT_ZERO,     /* 0 is not valid */
    RULE_RETENTION_MS, /* its default may not be 0 */
    RULE_REPLICAS,     /* "*", or a list of partition:broker */
};

struct config_row {
    struct str name, default_value;
    int64_t min, max;
    const char *choices, *accepted; /* separated by |; NULL: all */
    const char *server_name;
    const char *on_log, *on_bridge; /* what the setting does; on_bridge NULL: the same */
    enum config_type type;
    enum config_rule rule;
};

static const struct config_row rows[] = {
#define CONFIG(name_, type_, default_, min_, max_, choices_, accepted_, rule_, server_name_, log_, bridge_) \
    {.name = STR(name_),                                                                                    \
     .default_value = STR(default_),                                                                        \
     .min = (min_),                                                                                         \
     .max = (max_),                                                                                         \
     .choices = (choices_),                                                                                 \
     .accepted = (accepted_),                                                                               \
     .server_name = (server_name_),                                                                         \
     .on_log = (log_),                                                                                      \
     .on_bridge = (bridge_),                                                                                \
     .type = CONFIG_##type_,                                                                                \
     .rule = RULE_##rule_},
#include "kafka/configs/configs.def"
#undef CONFIG
};

int32_t topic_configs_count(void) {
    return (int32_t)COUNT_OF(rows);
}

int32_t topic_config_find(struct str name) {
    const struct config_row *row = search_find(&name, rows, COUNT_OF(rows), sizeof rows[0], compare_str);
    return row ? (int32_t)(row - rows) : -1;
}

struct str topic_default_name(struct str name) {
    for (const struct config_row *row = rows; row < rows + COUNT_OF(rows); row++)
        if (row->server_name && (str_equal(name, row->name) || str_equal(name, str_of(row->server_name))))
            return row->name;
    return STR_NULL;
}

/* ---- is a value valid, and accepted by this server? The texts are Kafka's. ---- */

struct check {
    const struct kafka_settings *settings;
    struct arena *arena;
    const struct config_row *row;
    struct str value;
    struct str *problem_out;
};

#define refuse(c, format, ...)                                                                      \
    config_refuse((c)->arena, (c)->problem_out, "Invalid value %.*s for configuration %s: " format, \
                  (c)->value.len, (c)->value.ptr, (c)->row->name.ptr, ##__VA_ARGS__)

static bool is_one_of(struct str s, const char *choices) {
    struct str rest = str_of(choices), choice;
    while (str_next_part(&rest, '|', &choice))
        if (str_equal(s, choice))
            return true;
    return false;
}

/* Copies the text of a number for the C library. False: it is empty, or too long to be one. */
static bool number_text(struct str s, char text[NUMBER_BYTES_MAX]) {
    if (s.len <= 0 || s.len >= NUMBER_BYTES_MAX)
        return false;
    memcpy(text, s.ptr, (size_t)s.len);
    text[s.len] = '\0';
    return true;
}

/* As Java: a decimal number that fills the whole text, with or without a sign. */
static bool number_parse(struct str s, int64_t *out) {
    char text[NUMBER_BYTES_MAX], *end;
    if (!number_text(s, text) || (!isdigit((unsigned char)text[0]) && text[0] != '-' && text[0] != '+'))
        return false;
    errno = 0;
    *out = strtoll(text, &end, 10);
    return errno == 0 && end == text + s.len;
}

static enum status check_number(const struct check *c, int64_t *out) {
    const struct config_row *row = c->row;
    const int64_t max = row->max;
    bool is_int = row->type == CONFIG_INT;
    if (!number_parse(c->value, out) || (is_int && (*out > INT32_MAX || *out < INT32_MIN)))
        return refuse(c, "Not a number of type %s", is_int ? "INT" : "LONG");
    if (row->rule == RULE_NOT_ZERO && (*out == 0 || *out < row->min || *out > max))
        return refuse(c, "Value must be between 1 and 9 or equal to -1");
    if (*out < row->min)
        return refuse(c, "Value must be at least %" PRId64, row->min);
    return *out > max ? refuse(c, "Value must be no more than %" PRId64, max) : ST_OK;
}

static enum status check_double(const struct check *c) {
    char text[NUMBER_BYTES_MAX], *end = text;
    double number = number_text(c->value, text) ? strtod(text, &end) : 0;
    if (end == text || end != text + c->value.len)
        return refuse(c, "Not a number of type DOUBLE");
    if (!(number >= (double)c->row->min))
        return refuse(c, "Value must be at least %" PRId64, c->row->min);
    return number > (double)c->row->max ? refuse(c, "Value must be no more than %" PRId64, c->row->max)
                                        : ST_OK;
}

static enum status check_choice(const struct check *c) {
    struct str rest = str_of(c->row->choices), choice, list = STR("");
    if (is_one_of(c->value, c->row->choices))
        return ST_OK;
    while (list.ptr && str_next_part(&rest, '|', &choice))
        list = arena_printf(c->arena, "%s%s%.*s", list.ptr, list.len > 0 ? ", " : "", choice.len, choice.ptr);
    return list.ptr ? refuse(c, "String must be one of: %s", list.ptr) : ST_NO_MEMORY;
}

/* "partition:broker" */
static bool is_replica(struct str s) {
    struct str partition;
    int64_t number;
    return str_next_part(&s, ':', &partition) && number_parse(partition, &number) && number_parse(s, &number);
}

/* Without the value, because it is long. */
static enum status refuse_length(struct arena *a, struct str name, struct str *problem_out) {
    return config_refuse(a, problem_out,
                         "Invalid value for configuration %.*s: The list must have no more than %d bytes",
                         name.len, name.ptr, LIST_BYTES_MAX);
}

static enum status check_list(const struct check *c) {
    bool has_replicas = c->row->rule == RULE_REPLICAS;
    struct str rest = c->value;
    struct check part = *c;
    if (c->value.len > LIST_BYTES_MAX)
        return refuse_length(c->arena, c->row->name, c->problem_out);
    if (c->value.len == 0 || (has_replicas && str_equal(c->value, STR("*"))))
        return ST_OK;
    while (str_next_part(&rest, ',', &part.value)) {
        part.value = str_trimmed(part.value);
        if (has_replicas && !is_replica(part.value))
            return refuse(c, "it must be '*' or a list of [partitionId]:[brokerId]");
        if (part.value.len == 0)
            return config_refuse(c->arena, c->problem_out, "Configuration '%s' values must not be empty.",
                                 c->row->name.ptr);
        enum status st = has_replicas ? ST_OK : check_choice(&part);
        if (st)
            return st;
    }
    return ST_OK;
}

static bool is_text(struct str s, const char *text) {
    return str_equal_ignoring_case(s, str_of(text));
}

static enum status check_type(const struct check *c) {
    int64_t ignored;
    switch (c->row->type) {
    case CONFIG_BOOLEAN:
        return is_text(c->value, "true") || is_text(c->value, "false")
                   ? ST_OK
                   : refuse(c, "Expected value to be either true or false");
    case CONFIG_INT:
    case CONFIG_LONG:
        return check_number(c, &ignored);
    case CONFIG_DOUBLE:
        return check_double(c);
    case CONFIG_LIST:
        return check_list(c);
    case CONFIG_STRING:
        break;
    }
    return check_choice(c);
}

/* Iggy acknowledges a record when half of its copies have it, but at least two and at most three (D6-5). */
static enum status check_in_sync(const struct check *c) {
    int64_t wanted;
    int quorum = replicas_write_quorum(c->settings->replicas_max);
    assert(c->settings->replicas_max > 1);
    if (number_parse(c->value, &wanted) && wanted <= quorum)
        return ST_OK;
    return refuse(c,
                  "the Iggy cluster acknowledges a record when %d nodes have it; "
                  "IGGY_KAFKA_ACCEPT_ANY_REPLICATION accepts more",
                  quorum);
}

static enum status check_accepted(const struct check *c) {
    const struct kafka_settings *s = c->settings;
    const struct config_row *row = c->row;
    const bool accepts_all[] = {
        [RULE_COMPACTION] = s->accept_compact, [RULE_REPLICATION] = s->accept_any_replication};
    if (!row->accepted || (row->rule < COUNT_OF(accepts_all) && accepts_all[row->rule]) ||
        is_one_of(c->value, row->accepted) ||
        (row->type == CONFIG_BOOLEAN && is_text(c->value, row->accepted)))
        return ST_OK;
    if (row->rule == RULE_REPLICATION && s->replicas_max > 1)
        return check_in_sync(c);
    if (row->rule == RULE_COMPACTION && !str_list_has(c->value, STR("compact")))
        return ST_OK;
    if (row->rule == RULE_COMPACTION)
        return refuse(c, "an Iggy server does not compact; with IGGY_KAFKA_ACCEPT_COMPACT, such a topic "
                         "keeps all records");
    return refuse(c, "this server only does %s%s", row->accepted,
                  row->rule == RULE_REPLICATION ? "; IGGY_KAFKA_ACCEPT_ANY_REPLICATION accepts more" : "");
}

enum status config_int_parse(struct arena *a, const struct backend_setting *from, int32_t *out,
                             struct str *problem_out) {
    const struct config_row row = {
        .name = from->key, .min = 1, .max = INT32_MAX, .type = CONFIG_INT, .rule = RULE_KEPT};
    const struct check c = {NULL, a, &row, str_trimmed(from->value), problem_out};
    int64_t number;
    enum status st = check_number(&c, &number);
    if (!st)
        *out = (int32_t)number;
    return st;
}

enum status config_rate_check(struct arena *a, const struct backend_setting *from, struct str *problem_out) {
    const struct config_row row = {
        .name = from->key, .max = INT64_MAX, .type = CONFIG_LONG, .rule = RULE_KEPT};
    return check_type(&(struct check){NULL, a, &row, from->value, problem_out});
}

enum status topic_default_check(const struct kafka_settings *settings, struct arena *a, int32_t index,
                                const struct backend_setting *from, struct str *problem_out) {
    assert(index >= 0 && index < topic_configs_count());
    struct config_row row = rows[index];
    row.name = from->key;
    const struct check c = {settings, a, &row, from->value, problem_out};

    /* Kafka allows this only for a single topic. */
    int64_t number;
    if (row.rule == RULE_RETENTION_MS && number_parse(c.value, &number) && number == 0)
        return refuse(&c, "Value must be -1 for no limit, or at least 1");

    enum status st = check_type(&c);
    return st ? st : check_accepted(&c);
}

enum status topic_configs_check(const struct kafka_settings *settings, struct arena *a,
                                const struct backend_setting *wanted, int32_t wanted_count,
                                struct backend_setting *out, int32_t *out_count, struct str *problem_out) {
    struct str values[COUNT_OF(rows)]; /* ptr NULL: not wanted */
    memset(values, 0, sizeof values);
    *out_count = 0;
    for (const struct backend_setting *w = wanted; w < wanted + wanted_count; w++) {
        int32_t row = topic_config_find(w->key);
        if (row < 0)
            return config_refuse(a, problem_out, "Unknown topic config name: %.*s", w->key.len, w->key.ptr);
        if (w->value.len < 0)
            return config_refuse(a, problem_out, "Null value not supported for topic configs: %.*s",
                                 w->key.len, w->key.ptr);
        values[row] = w->value.len > 0 ? str_trimmed(w->value) : STR("");
    }
    for (size_t row = 0; row < COUNT_OF(rows); row++) {
        const struct check c = {settings, a, &rows[row], values[row], problem_out};
        if (!values[row].ptr)
            continue;
        enum status st = check_type(&c);
        if (!st)
            st = check_accepted(&c);
        if (st)
            return st;
        const struct str value = topic_config_plain(a, (int32_t)row, values[row]);
        if (!value.ptr)
            return ST_NO_MEMORY;
        out[(*out_count)++] = (struct backend_setting){rows[row].name, value};
    }
    return ST_OK;
}

enum missing_feature topic_config_missing(const struct kafka_settings *settings, struct arena *a,
                                          const struct backend_setting *wanted) {
    const int32_t index = wanted->key.len > 0 && wanted->value.len > 0 ? topic_config_find(wanted->key) : -1;
    if (index < 0 || !rows[index].accepted)
        return MISSING_NOTHING;

    struct str problem;
    const struct check c = {settings, a, &rows[index], str_trimmed(wanted->value), &problem};
    if (check_type(&c) || check_accepted(&c) != ST_INVALID)
        return MISSING_NOTHING;
    return c.row->rule == RULE_COMPACTION    ? MISSING_COMPACTION
           : c.row->rule == RULE_REPLICATION ? MISSING_REPLICAS
                                             : MISSING_TIERED_STORAGE;
}

/* ---- changes ---- */

/* An entry of a list, with its place in the old list and the edit together. */
struct list_part {
    struct str text;
    int32_t place;
};

static int32_t parts_add(struct list_part *parts, int32_t count, struct str list) {
    for (struct str part; str_next_part(&list, ',', &part); count++)
        parts[count] = (struct list_part){str_trimmed(part), count};
    return count;
}

static int compare_part(const void *a, const void *b) {
    const struct list_part *x = a, *y = b;
    int order = str_compare(x->text, y->text);
    return order != 0 ? order : (x->place > y->place) - (x->place < y->place);
}

/* The old list with or without the entries of another one. Each entry stays once, in order. In O(n log n). len -1: no memory. */
static struct str list_change(struct arena *a, struct str old, struct str other, bool append) {
    size_t parts_max = (size_t)old.len + (size_t)other.len + 2;
    struct list_part *parts = arena_take_array(a, struct list_part, parts_max);
    struct str *kept = arena_take_array(a, struct str, parts_max);
    char *text = arena_take(a, parts_max);
    if (!parts || !kept || !text)
        return STR_NULL;
    int32_t old_count = parts_add(parts, 0, old), count = parts_add(parts, old_count, other), len = 0;
    qsort(parts, (size_t)count, sizeof *parts, compare_part);
    for (int32_t i = 0, next; i < count;
         i = next) { /* i to next: equal entries, of which the first one stays */
        for (next = i + 1; next < count && str_equal(parts[next].text, parts[i].text);)
            next++;
        if (append || parts[next - 1].place < old_count)
            kept[parts[i].place] = parts[i].text;
    }
    for (int32_t i = 0; i < count; i++) {
        if (kept[i].len <= 0)
            continue;
        if (len > 0)
            text[len++] = ',';
        memcpy(text + len, kept[i].ptr, (size_t)kept[i].len);
        len += kept[i].len;
    }
    return (struct str){text, len};
}

struct str topic_config_plain(struct arena *a, int32_t index, struct str value) {
    assert(index >= 0 && index < topic_configs_count() && value.len >= 0);
    return rows[index].rule == RULE_COMPACTION ? list_change(a, value, STR(""), true) : value;
}

enum status config_list_edit(struct arena *a, struct str old, const struct config_edit *edit, struct str *out,
                             struct str *problem_out) {
    if (old.len + edit->value.len > LIST_BYTES_MAX)
        return refuse_length(a, edit->key, problem_out);

    *out = list_change(a, old, edit->value, edit->verb == CONFIG_APPEND);
    return out->ptr ? ST_OK : ST_NO_MEMORY;
}

enum status config_refuse_list(struct arena *a, const struct config_edit *edit, struct str *problem_out) {
    return config_refuse(a, problem_out, "Can't %s to key %.*s because its type is not LIST.",
                         edit->verb == CONFIG_APPEND ? "APPEND" : "SUBTRACT", edit->key.len, edit->key.ptr);
}

enum status topic_configs_change(const struct kafka_settings *settings, struct arena *a,
                                 const struct config_entry *now, const struct config_edits *edits,
                                 struct backend_change *out, int32_t *out_count, struct str *problem_out) {
    struct backend_change changes[COUNT_OF(rows)];
    bool is_changed[COUNT_OF(rows)];
    struct backend_setting valid[COUNT_OF(rows)];
    struct backend_setting *wanted = arena_take_array(a, struct backend_setting, edits->count);
    int32_t wanted_count = 0, valid_count;
    *out_count = 0;
    if (!wanted)
        return ST_NO_MEMORY;
    for (size_t row = 0; row < COUNT_OF(rows); row++) {
        changes[row] = (struct backend_change){.key = rows[row].name, .value = STR_NULL, .before = STR_NULL};
        is_changed[row] = edits->replaces;
    }
    for (const struct config_edit *e = edits->items; e < edits->items + edits->count; e++) {
        int32_t row = topic_config_find(e->key);
        struct str value = e->value;
        if (e->verb == CONFIG_DELETE) {
            if (row >= 0)
                is_changed[row] = true;
            continue;
        }
        if (e->verb == CONFIG_APPEND || e->verb == CONFIG_SUBTRACT) {
            if (row < 0 || rows[row].type != CONFIG_LIST)
                return config_refuse_list(a, e, problem_out);
            enum status edited = config_list_edit(a, now[row].value, e, &value, problem_out);
            if (edited)
                return edited;
            changes[row].check_before = true;
            changes[row].before = now[row].source == CONFIG_OF_TOPIC ? now[row].value : STR_NULL;
        }
        wanted[wanted_count++] = (struct backend_setting){e->key, value};
    }
    enum status st = topic_configs_check(settings, a, wanted, wanted_count, valid, &valid_count, problem_out);
    for (int32_t i = 0; !st && i < valid_count; i++) {
        int32_t row = topic_config_find(valid[i].key);
        is_changed[row] = true;
        changes[row].value = valid[i].value;
    }
    for (size_t row = 0; !st && row < COUNT_OF(rows); row++)
        if (is_changed[row])
            out[(*out_count)++] = changes[row];
    return st;
}

/* ---- for DescribeConfigs ---- */

void config_entry_layer(const struct kafka *k, struct setting_list stored, struct config_entry *entry) {
    entry->server_value = setting_value(k->settings.topic_defaults, entry->name);
    entry->cluster_value = setting_value(stored, entry->name);

    char key[128] = "";
    if (stored.count > 0)
        snprintf(key, sizeof key, SETTING_NODE_PREFIX "%s", (int)k->node_id, entry->name.ptr);
    entry->node_value = setting_value(stored, str_of(key));

    const struct str values[] = {[CONFIG_OF_NODE] = entry->node_value,
                                 [CONFIG_OF_CLUSTER] = entry->cluster_value,
                                 [CONFIG_OF_SERVER] = entry->server_value,
                                 [CONFIG_DEFAULT] = entry->default_value};
    int source = CONFIG_OF_NODE;
    while (source < CONFIG_DEFAULT && !values[source].ptr)
        source++;
    entry->value = values[source];
    entry->source = (int8_t)source;
}

/* Built-in defaults that follow from options of this server, and from its backend. */
static enum status options_show(const struct kafka_settings *s, struct arena *a, struct config_entry *out) {
    const struct {
        const char *name;
        int64_t value;
        bool applies;
    } own[] = {
        {"retention.ms", s->retention_ms, s->keeps_log || s->retention_ms != 0},
        {"retention.bytes", s->retention_bytes, s->keeps_log || s->retention_bytes != 0},
        {"segment.bytes", s->segment_bytes, s->segment_bytes > 0},
        {"segment.ms", s->segment_ms, s->segment_ms > 0},
        {"max.message.bytes", s->message_bytes_max, s->message_bytes_max > 0},
        {"max.decompressed.message.bytes", s->batch_bytes_max, s->batch_bytes_max > 0}, /* D1-40 */
        {"message.timestamp.after.max.ms", INT64_MAX, s->replicates},                   /* D1-12 */
    };

    for (size_t i = 0; i < COUNT_OF(own); i++) {
        struct config_entry *entry = &out[topic_config_find(str_of(own[i].name))];
        if (own[i].applies)
            entry->default_value = arena_printf(a, "%" PRId64, own[i].value);
        if (!entry->default_value.ptr)
            return ST_NO_MEMORY;
    }
    return ST_OK;
}

/* The storage does not follow the defaults here, so its own value is the true one. */
static void entry_overrule(struct config_entry *entry, struct str value) {
    if (str_equal(entry->value, value))
        return;

    entry->value = entry->default_value = value;
    entry->node_value = entry->cluster_value = entry->server_value = STR_NULL;
    entry->source = CONFIG_DEFAULT;
}

/* D6-17 */
static void write_quorum_show(const struct kafka_settings *s, const struct backend_topic *topic,
                              struct config_entry *out) {
    static const char *const quorums[] = {"1", "2", "3"};
    if (topic->copies_count > 0 && s->replicas_max > 1 &&
        strcmp(backend_iggy_protocol(s->backend), "0.11") != 0)
        entry_overrule(&out[topic_config_find(STR("min.insync.replicas"))],
                       str_of(quorums[replicas_write_quorum(topic->copies_count) - 1]));
}

enum status topic_configs_show(const struct kafka *k, struct arena *a, struct setting_list stored,
                               const struct backend_topic *topic, struct config_entry *out) {
    for (size_t i = 0; i < COUNT_OF(rows); i++) {
        const bool as_on_log = k->settings.keeps_log || !rows[i].on_bridge;
        out[i] =
            (struct config_entry){.name = rows[i].name,
                                  .default_value = rows[i].default_value,
                                  .server_name = rows[i].server_name ? str_of(rows[i].server_name) : STR_NULL,
                                  .documentation = str_of(as_on_log ? rows[i].on_log : rows[i].on_bridge),
                                  .type = (int8_t)rows[i].type};
    }
    if (options_show(&k->settings, a, out))
        return ST_NO_MEMORY;
    for (size_t i = 0; i < COUNT_OF(rows); i++)
        config_entry_layer(k, stored, &out[i]);

    for (int32_t i = 0; i < topic->defaults_count; i++)
        entry_overrule(&out[topic_config_find(topic->defaults[i].key)], topic->defaults[i].value);
    write_quorum_show(&k->settings, topic, out);

    for (int32_t i = 0; i < topic->settings_count; i++) {
        int32_t row = topic_config_find(topic->settings[i].key);
        if (row < 0)
            continue; /* the backend's own, or set by a newer version */
        out[row].value = topic->settings[i].value;
        out[row].source = CONFIG_OF_TOPIC;
    }
    return ST_OK;
}

enum status server_configs_show(const struct kafka *k, const struct kafka_listener *listener,
                                const char *listed_acls, struct arena *a, struct config_entry **out,
                                int32_t *count_out) {
    const struct kafka_settings *s = &k->settings;
    const int8_t set = CONFIG_OF_SERVER, fixed = CONFIG_DEFAULT;
    const struct str address = arena_printf(a, "%s://%.*s:%d", listener->has_tls ? "SSL" : "PLAINTEXT",
                                            listener->advertised_host.len, listener->advertised_host.ptr,
                                            (int)listener->advertised_port);
    const struct {
        const char *name;
        enum config_type type;
        int8_t source;
        int64_t number;
        struct str text; /* ptr NULL: the number */
    } own[] = {
        {"advertised.listeners", CONFIG_LIST, set, 0, address},
        {"auto.create.topics.enable", CONFIG_BOOLEAN, set, s->auto_create_topics, {0}},
        {"broker.id", CONFIG_INT, set, k->node_id, {0}},
        {"broker.rack", CONFIG_STRING, set, 0, s->rack ? str_of(s->rack) : STR("")},
        {"connections.max.idle.ms", CONFIG_LONG, set, s->idle_ms, {0}},
        {"default.replication.factor", CONFIG_INT, fixed, 1, {0}},
        {"delete.topic.enable", CONFIG_BOOLEAN, fixed, s->backend->ops->controller, {0}},
        {"iggy.listed.acls", CONFIG_STRING, fixed, 0, str_of(listed_acls ? listed_acls : "")},
        {"iggy.protocol.version", CONFIG_STRING, set, 0, str_of(backend_iggy_protocol(s->backend))},
        {"max.connections", CONFIG_INT, set, s->connections_max, {0}},
        {"node.id", CONFIG_INT, set, k->node_id, {0}},
        {"num.partitions", CONFIG_INT, set, s->partitions_default, {0}},
        {"socket.request.max.bytes", CONFIG_INT, set, s->request_bytes_max, {0}},
    };
    *count_out = 0;
    *out = arena_take_array(a, struct config_entry, COUNT_OF(own));
    if (!*out || !address.ptr)
        return ST_NO_MEMORY;
    for (size_t i = 0; i < COUNT_OF(own); i++) {
        struct str name = str_of(own[i].name), value = own[i].text;
        if (value.ptr && value.len == 0) /* not set */
            continue;
        if (!value.ptr && own[i].type == CONFIG_BOOLEAN)
            value = own[i].number ? STR("true") : STR("false");
        else if (!value.ptr)
            value = arena_printf(a, "%" PRId64, own[i].number);
        if (!value.ptr)
            return ST_NO_MEMORY;
        (*out)[(*count_out)++] =
            (struct config_entry){.name = name,
                                  .value = value,
                                  .default_value = own[i].source == fixed ? value : STR_NULL,
                                  .server_value = own[i].source == set ? value : STR_NULL,
                                  .is_read_only = true,
                                  .server_name = name,
                                  .documentation = STR_NULL,
                                  .type = (int8_t)own[i].type,
                                  .source = own[i].source};
    }
    return ST_OK;
}
