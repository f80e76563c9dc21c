#include <stdio.h>
#include <stdlib.h>

#include "base/search.h"
#include "cli/admin/admin.h"
#include "cli/admin/requests.h"
#include "cli/admin/values.h"
#include "cli/client/option_values.h"
#include "properties/syntax.h"

#define KEY_LETTERS "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789._-$"
#define FOR_USERS   ". Manage users and their passwords with iggy-gateway-kafka users"

enum { EDIT_SET, EDIT_DELETE };
enum { SOURCE_TOPIC = 1, SOURCE_BROKER, SOURCE_ALL_BROKERS, SOURCE_GROUP = 8 };

static const char *const source_names[] = {
    "UNKNOWN",
    "DYNAMIC_TOPIC_CONFIG",
    "DYNAMIC_BROKER_CONFIG",
    "DYNAMIC_DEFAULT_BROKER_CONFIG",
    "STATIC_BROKER_CONFIG",
    "DEFAULT_CONFIG",
    "DYNAMIC_BROKER_LOGGER_CONFIG",
    "DYNAMIC_CLIENT_METRICS_CONFIG",
    "DYNAMIC_GROUP_CONFIG",
};

static const struct entity_kind {
    const char *plural, *singular;
    enum admin_option option;
    int8_t type, source; /* source: of the settings that were changed for one such entity */
} kinds[] = {
    {"topics", "topic", ARG_CONFIGS_TOPIC, ENTITY_TOPIC, SOURCE_TOPIC},
    {"groups", "group", ARG_CONFIGS_GROUP, ENTITY_GROUP, SOURCE_GROUP},
    {"brokers", "broker", ARG_CONFIGS_BROKER, ENTITY_BROKER, SOURCE_BROKER},
};

/* The settings whose default for all topics has another name. A test compares them with kafka/configs. */
static const struct setting_names {
    const char *of_topic, *of_broker;
} setting_names[] = {
    {"cleanup.policy", "log.cleanup.policy"},
    {"delete.retention.ms", "log.cleaner.delete.retention.ms"},
    {"file.delete.delay.ms", "log.segment.delete.delay.ms"},
    {"flush.messages", "log.flush.interval.messages"},
    {"flush.ms", "log.flush.interval.ms"},
    {"index.interval.bytes", "log.index.interval.bytes"},
    {"local.retention.bytes", "log.local.retention.bytes"},
    {"local.retention.ms", "log.local.retention.ms"},
    {"max.compaction.lag.ms", "log.cleaner.max.compaction.lag.ms"},
    {"max.message.bytes", "message.max.bytes"},
    {"message.timestamp.after.max.ms", "log.message.timestamp.after.max.ms"},
    {"message.timestamp.before.max.ms", "log.message.timestamp.before.max.ms"},
    {"message.timestamp.type", "log.message.timestamp.type"},
    {"min.cleanable.dirty.ratio", "log.cleaner.min.cleanable.ratio"},
    {"min.compaction.lag.ms", "log.cleaner.min.compaction.lag.ms"},
    {"preallocate", "log.preallocate"},
    {"remote.copy.lag.bytes", "log.remote.copy.lag.bytes"},
    {"remote.copy.lag.ms", "log.remote.copy.lag.ms"},
    {"retention.bytes", "log.retention.bytes"},
    {"retention.ms", "log.retention.ms"},
    {"segment.bytes", "log.segment.bytes"},
    {"segment.index.bytes", "log.index.size.max.bytes"},
    {"segment.jitter.ms", "log.roll.jitter.ms"},
    {"segment.ms", "log.roll.ms"},
};

struct config_entity {
    const struct entity_kind *kind;
    const char *name; /* NULL: each one; "": the defaults of all brokers */
};

/* ---- the command line ---- */

static const struct entity_kind *kind_named(const char *plural) {
    for (size_t i = 0; i < COUNT_OF(kinds); i++)
        if (strcmp(kinds[i].plural, plural) == 0)
            return &kinds[i];
    return NULL;
}

/* Comes before the parser, whose first complaint about a quota would be the second --entity-type. */
static void refuse_other_entities(char **words) {
    const struct admin_tool t = {.command = words[0]};
    for (char **word = words + 1; *word; word++) {
        const char *option = *word + strspn(*word, "-"), *sign = strchr(option, '=');
        const struct str name = {option, option > *word ? (int32_t)strcspn(option, "=") : 0};
        const char *type = !str_equal(name, STR("entity-type")) ? NULL : sign ? sign + 1 : word[1];

        char mistake[200];
        if (str_equal(name, STR("user")) || str_equal(name, STR("user-defaults")))
            snprintf(mistake, sizeof mistake, "the option --%.*s is not supported" FOR_USERS, name.len,
                     option);
        else if (type && type[0] && type[0] != '-' && !kind_named(type))
            snprintf(mistake, sizeof mistake, "the entity type %.40s is not supported%s", type,
                     strcmp(type, "users") == 0 ? FOR_USERS : ". Give topics, groups or brokers");
        else
            continue;
        tool_refuse(&t, mistake);
    }
}

static struct config_entity entity_of(struct admin_tool *t) {
    const char *const *given = t->args.value;
    if (admin_arguments_count(&t->args, ARG_CONFIGS_TOPIC, ARG_ENTITY_TYPE) != 1)
        tool_refuse(t, "give exactly one of --topic, --group, --broker, --broker-defaults and --entity-type");
    if (admin_arguments_count(&t->args, ARG_ENTITY_NAME, ARG_ENTITY_DEFAULT) > !!given[ARG_ENTITY_TYPE])
        tool_refuse(t, "--entity-name and --entity-default need --entity-type, and exclude each other");

    struct config_entity e = {kind_named(given[ARG_ENTITY_TYPE] ? given[ARG_ENTITY_TYPE] : "brokers"),
                              given[ARG_ENTITY_NAME]};
    for (size_t i = 0; i < COUNT_OF(kinds); i++)
        if (given[kinds[i].option])
            e = (struct config_entity){&kinds[i], given[kinds[i].option]};
    if (!e.kind)
        tool_refuse(t, "--entity-type needs topics, groups or brokers");

    int64_t id = 0;
    if (e.kind->type == ENTITY_BROKER && e.name) {
        if (!option_parse_number(e.name, 0, INT32_MAX, &id))
            tool_refuse(t, "the name of a broker is its ID, a number");
        e.name = TOOL_TEXT(t, "%" PRId64, id);
    }

    if (given[ARG_ENTITY_DEFAULT] && e.kind->type != ENTITY_BROKER)
        tool_refuse(t, "--entity-default needs --entity-type brokers, which has the defaults of topics too");
    if (given[ARG_ENTITY_DEFAULT] || given[ARG_BROKER_DEFAULTS])
        e.name = "";
    if (!e.name && t->args.action == DO_ALTER)
        tool_refuse(t, "--alter needs --entity-name or --entity-default");
    return e;
}

static struct setting_list settings_of_file(struct admin_tool *t, const char *path) {
    struct str text;
    const char *problem = properties_file_read(&t->arena, path, &text);

    struct setting_list settings = {0};
    if (!problem)
        problem = properties_parse(&t->arena, text, &settings);
    if (problem)
        tool_refuse(t, TOOL_TEXT(t, "--add-config-file %s: %s", path, problem));
    return settings;
}

/* No message has a value or a wrong key, because either can be a password. */
static struct setting_list added_settings(struct admin_tool *t) {
    const char *list = t->args.value[ARG_ADD_CONFIG], *path = t->args.value[ARG_ADD_CONFIG_FILE];
    if (list && path)
        tool_refuse(t, "--add-config and --add-config-file exclude each other");

    struct setting_list added = path ? settings_of_file(t, path) : (struct setting_list){0};
    if (list && !admin_parse_settings(&t->arena, list, &added))
        tool_refuse(t,
                    "--add-config needs KEY=VALUE, or several with commas. Put a value that has a comma or "
                    "an equals sign in brackets: KEY=[A,B]");

    for (int32_t i = 0; i < added.count; i++) {
        const struct str key = added.items[i].key;
        if (key.len == 0 || strspn(key.ptr, KEY_LETTERS) != (size_t)key.len)
            tool_refuse(t, "the key of a setting needs letters, digits, dots, dashes or underscores");
    }
    return added;
}

static struct incremental_alter_configs_req_resource edits_of(struct admin_tool *t, struct config_entity e) {
    const struct admin_names deleted = t->args.values[ARG_DELETE_CONFIG];
    if (!deleted.count && !t->args.value[ARG_ADD_CONFIG] && !t->args.value[ARG_ADD_CONFIG_FILE])
        tool_refuse(t, "--alter needs --add-config, --add-config-file or --delete-config");

    const struct setting_list added = added_settings(t);
    size_t count_max = (size_t)added.count;
    for (int i = 0; i < deleted.count; i++)
        count_max += strlen(deleted.items[i]) + 1;

    struct incremental_alter_configs_req_config *edits =
        NEEDED_ARRAY(&t->arena, struct incremental_alter_configs_req_config, count_max);
    int32_t count = 0;
    for (int i = 0; i < deleted.count; i++) {
        if (strchr(deleted.items[i], '='))
            tool_refuse(t, "--delete-config needs keys without values");
        for (struct str rest = str_of(deleted.items[i]), key; str_next_part(&rest, ',', &key);)
            if (str_trimmed(key).len > 0)
                edits[count++] = (typeof(*edits)){str_trimmed(key), EDIT_DELETE, STR("")};
    }
    for (int32_t i = 0; i < added.count; i++)
        edits[count++] = (typeof(*edits)){added.items[i].key, EDIT_SET, added.items[i].value};

    assert((size_t)count <= count_max);
    return (struct incremental_alter_configs_req_resource){e.kind->type, str_of(e.name), edits, count};
}

/* ---- entities ---- */

static bool has_name(struct admin_names names, const char *name) {
    for (int i = 0; i < names.count; i++)
        if (strcmp(names.items[i], name) == 0)
            return true;
    return false;
}

static void add_room(struct admin_tool *t, struct admin_names *names, int more) {
    const char **items = NEEDED_ARRAY(&t->arena, const char *, names->count + more);
    for (int i = 0; i < names->count; i++)
        items[i] = names->items[i];
    names->items = items;
}

static void add_name(struct admin_tool *t, struct admin_names *names, struct str name) {
    if (name.len > 0)
        names->items[names->count++] = needed((char *)arena_text(&t->arena, name).ptr);
}

/* A group can have settings before it exists. False: the broker does not list such groups for this user. */
static bool add_configured_groups(struct admin_tool *t, struct admin_names *names) {
    if (tool_request_version(t, list_config_resources_req_schema()) < 1)
        return false;

    struct list_config_resources_res listed;
    const struct list_config_resources_req request = {{(int8_t[]){ENTITY_GROUP}, 1}};
    tool_request(t, ANY_BROKER, list_config_resources_req_schema(), &request, &listed);

    add_room(t, names, listed.config_resources_count);
    for (int32_t i = 0; i < listed.config_resources_count; i++)
        add_name(t, names, listed.config_resources[i].resource_name);
    return listed.error_code == KERR_NONE;
}

static void add_groups(struct admin_tool *t, struct admin_names *names) {
    for (int b = 0; b < t->metadata->broker_cnt;) {
        const int stalls_count = t->stalls_count;
        struct list_groups_res listed;
        if (!tool_request(t, t->metadata->brokers[b].id, list_groups_req_schema(),
                          &(struct list_groups_req){0}, &listed)) {
            b = 0;
            continue;
        }
        if (tool_repeats(t, NULL, (rd_kafka_resp_err_t)listed.error_code))
            continue;

        if (listed.error_code)
            tool_fail(t, "the list of groups: %s", tool_error_text(t, listed.error_code, STR_NULL));
        add_room(t, names, listed.groups_count);
        for (int32_t i = 0; i < listed.groups_count; i++)
            add_name(t, names, listed.groups[i].group_id);

        /* During a wait, groups can move to a broker that was already asked. */
        b = t->stalls_count == stalls_count ? b + 1 : 0;
    }
}

/* Sorted. The defaults of all brokers come last. */
static struct admin_names all_names(struct admin_tool *t, int8_t type) {
    struct admin_names names = {0};
    add_room(t, &names, t->metadata->topic_cnt + t->metadata->broker_cnt + 1);
    for (int i = 0; type == ENTITY_TOPIC && i < t->metadata->topic_cnt; i++)
        add_name(t, &names, str_of(t->metadata->topics[i].topic));
    for (int i = 0; type == ENTITY_BROKER && i < t->metadata->broker_cnt; i++)
        add_name(t, &names, str_of(TOOL_TEXT(t, "%d", (int)t->metadata->brokers[i].id)));

    if (type == ENTITY_GROUP && !add_configured_groups(t, &names))
        report_note("the broker does not list the groups that have only settings; name them with --group");
    if (type == ENTITY_GROUP)
        add_groups(t, &names);

    admin_names_sort(&names);
    if (type == ENTITY_BROKER)
        names.items[names.count++] = "";
    return names;
}

static bool is_missing_group(struct admin_tool *t, const char *name) {
    struct admin_names names = {0};
    if (!add_configured_groups(t, &names))
        return false;

    add_groups(t, &names);
    return !t->has_failed && !has_name(names, name);
}

/* A broker shows and checks only its own settings. */
static int32_t broker_for(struct config_entity e) {
    return e.kind->type == ENTITY_BROKER && e.name[0] ? (int32_t)strtol(e.name, NULL, 10) : ANY_BROKER;
}

/* ---- describe ---- */

static void print_setting(struct admin_tool *t, const struct describe_configs_res_config *setting) {
    printf("  %s=%s sensitive=%s synonyms={", tool_shown(t, setting->name), tool_shown(t, setting->value),
           setting->is_sensitive ? "true" : "false");

    for (int32_t i = 0; i < setting->synonyms_count; i++) {
        const struct describe_configs_res_synonym *s = &setting->synonyms[i];
        const uint8_t source = (uint8_t)s->source;
        printf("%s%s:%s=%s", i ? ", " : "", source_names[source < COUNT_OF(source_names) ? source : 0],
               tool_shown(t, s->name), tool_shown(t, s->value));
    }
    puts("}");
}

static void print_missing(struct admin_tool *t, struct config_entity e) {
    printf("The %s '%s' doesn't exist and doesn't have dynamic config.\n", e.kind->singular,
           tool_printable(t, e.name));
}

static const char *title_of(struct admin_tool *t, struct config_entity e) {
    return e.name[0] ? TOOL_TEXT(t, "%s %s", e.kind->singular, tool_printable(t, e.name))
                     : "the defaults of brokers";
}

static void fail_for_broker(struct admin_tool *t, struct config_entity e) {
    tool_fail(t, "broker %s: it is not in the cluster%s. See --describe --entity-type brokers", e.name,
              t->stalls_count > 0 && t->args.action == DO_ALTER ? ", but may have made the change" : "");
}

/* NULL: the entity is a broker that is not in the cluster. */
static struct describe_configs_res_resource *read_settings(struct admin_tool *t, struct config_entity e) {
    struct describe_configs_req_resource resource = {e.kind->type, str_of(e.name), {NULL, -1}};
    const struct describe_configs_req request = {&resource, 1, .include_synonyms = true};
    struct describe_configs_res response;
    do {
        if (!tool_request(t, broker_for(e), describe_configs_req_schema(), &request, &response))
            return NULL;
        tool_expect_results(response.results_count, 1);
    } while (tool_repeats(t, NULL, (rd_kafka_resp_err_t)response.results->error_code));
    return response.results;
}

static void describe(struct admin_tool *t, struct config_entity e, bool is_named) {
    const bool shows_all = t->args.value[ARG_CONFIGS_ALL] != NULL;
    const int source = e.name[0] ? e.kind->source : SOURCE_ALL_BROKERS;
    const struct describe_configs_res_resource *found = read_settings(t, e);
    if (!found && is_named)
        (shows_all ? fail_for_broker : print_missing)(t, e);
    if (!found)
        return;

    /* The broker is asked first, because its lists also lack the names that the user may not see. */
    const bool may_be_unknown = is_named && e.kind->type == ENTITY_GROUP && !found->error_code;
    if (!shows_all && (found->error_code == KERR_UNKNOWN_TOPIC_OR_PARTITION ||
                       (may_be_unknown && is_missing_group(t, e.name)))) {
        print_missing(t, e);
        return;
    }
    if (found->error_code) {
        tool_fail(t, "%s: %s", title_of(t, e), tool_error_text(t, found->error_code, found->error_message));
        return;
    }

    if (e.name[0])
        printf("%s configs for %s are:\n", shows_all ? "All" : "Dynamic", title_of(t, e));
    else
        puts("Default configs for brokers in the cluster are:");

    if (found->configs_count > 0)
        qsort(found->configs, (size_t)found->configs_count, sizeof *found->configs, compare_str);
    for (int32_t i = 0; i < found->configs_count; i++)
        if (shows_all || found->configs[i].config_source == source)
            print_setting(t, &found->configs[i]);
}

/* ---- alter ---- */

/* Also for a deletion, which a broker confirms for any key. */
static void note_other_name(int8_t type, struct str key) {
    for (const struct setting_names *n = setting_names; n < setting_names + COUNT_OF(setting_names); n++) {
        if (type == ENTITY_BROKER && str_equal(key, str_of(n->of_topic)))
            report_note("%s is a setting of a topic. For the default of all topics, use %s", n->of_topic,
                        n->of_broker);
        if (type == ENTITY_TOPIC && str_equal(key, str_of(n->of_broker)))
            report_note("%s is a setting of a broker. For one topic, use %s", n->of_broker, n->of_topic);
    }
}

/* The request has only the edits, and the broker applies them together. */
static void alter(struct admin_tool *t, struct config_entity e,
                  struct incremental_alter_configs_req_resource edits) {
    const struct incremental_alter_configs_req request = {&edits, 1, .validate_only = false};
    struct incremental_alter_configs_res response;
    do {
        if (!tool_request(t, broker_for(e), incremental_alter_configs_req_schema(), &request, &response)) {
            fail_for_broker(t, e);
            return;
        }
        tool_expect_results(response.responses_count, 1);
    } while (tool_repeats(t, NULL, (rd_kafka_resp_err_t)response.responses->error_code));

    const struct alter_configs_res_resource *result = response.responses;
    if (result->error_code)
        tool_fail(t, "%s: %s", title_of(t, e), tool_error_text(t, result->error_code, result->error_message));
    else if (e.name[0])
        printf("Completed updating config for %s.\n", title_of(t, e));
    else
        puts("Completed updating default config for brokers in the cluster.");

    for (int32_t i = 0; i < edits.configs_count; i++)
        note_other_name(e.kind->type, edits.configs[i].name);
}

/* ---- the command ---- */

int configs_tool_run(char **words) {
    static struct admin_tool tool;
    struct admin_tool *t = &tool;
    refuse_other_entities(words);
    tool_init(t, words, "Error while executing config command for ");

    const struct config_entity e = entity_of(t);
    const bool alters = t->args.action == DO_ALTER;
    struct incremental_alter_configs_req_resource edits = {0};
    if (alters)
        edits = edits_of(t, e);
    tool_connect(t);

    if (!e.name) {
        const struct admin_names names = all_names(t, e.kind->type);
        for (int i = 0; i < names.count; i++)
            describe(t, (struct config_entity){e.kind, names.items[i]}, false);
    } else if (alters) {
        alter(t, e, edits);
    } else {
        describe(t, e, true);
    }
    return t->has_failed;
}
