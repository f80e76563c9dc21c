/*
 * A container that asks for SASL, TLS or an authorizer gets that, or stops. The check compares Kafka's
 * settings with the listeners that would open, so it does not depend on how these came about.
 */
#include <ctype.h>
#include <fnmatch.h>

#include "config/image/container.h"
#include "config/text.h"
#include "properties/syntax.h"

#define APACHE_FILES_COUNT 4 /* the first files; the others are those of Confluent's and Bitnami's images */
#define MAP                "listener.security.protocol.map"
#define FILE_ADVICE        "%s is not read. Write its settings as KAFKA_* variables, and then remove the mount"

static const char *const files[] = {
    "/mnt/shared/config/server.properties",
    "/etc/kafka/docker/server.properties",
    "/opt/kafka/config/server.properties",
    "/opt/kafka/config/kraft/server.properties",
    "/etc/kafka/server.properties",
    "/etc/kafka/kraft/server.properties",
    "/etc/kafka/kafka.properties",
    "/bitnami/kafka/config/server.properties",
    "/opt/bitnami/kafka/config/server.properties",
    "/opt/bitnami/kafka/config/kraft/server.properties",
};

enum kafka_protection {
    WITH_SASL,
    WITH_TLS,
    WITH_CERTIFICATES,
    WITH_PRINCIPALS,
    WITH_AUTHORIZER,
    PROTECTIONS_COUNT
};

static const struct {
    const char *name, *remedy;
} protections[PROTECTIONS_COUNT] = {
    [WITH_SASL] = {"SASL", ""},
    [WITH_TLS] = {"TLS", ". Set IGGY_KAFKA_TLS_CERT_FILE and IGGY_KAFKA_TLS_KEY_FILE to PEM files"},
    [WITH_CERTIFICATES] = {"client certificates",
                           ". Set IGGY_KAFKA_TLS_CLIENT_CA_FILE, and no IGGY_KAFKA_TLS_CLIENT_AUTH*"},
    [WITH_PRINCIPALS] = {"ACLs", ". Set IGGY_KAFKA_TLS_PRINCIPAL_MAPPING_RULES=DEFAULT"},
    [WITH_AUTHORIZER] = {"ACLs", ". Use SASL on each listener, in KAFKA_LISTENER_SECURITY_PROTOCOL_MAP"},
};

/* One place with Kafka's settings, and the first protection that it asks for in vain. */
struct protection_source {
    struct container *container;
    const struct config *config;
    struct setting_list variables;       /* KAFKA_*, which Kafka's images merge with a file */
    struct setting_list winning, losing; /* the two parts of a merge */

    const struct config_listener *open; /* NULL: nothing is missing */
    enum kafka_protection missing;
};

/* ---- Kafka's settings ---- */

/* The keys lack the prefix. */
static struct setting_list variables_with(struct container *c, struct str prefix) {
    struct backend_setting *items =
        arena_take_array(&c->plan->arena, struct backend_setting, c->variables_max);
    int32_t count = 0;
    c->lacks_memory |= !items;

    for (char **each = c->call->environment; items && *each; each++) {
        const char *entry = text_clean(str_of(*each)).ptr, *sign = strchr(entry, '=');
        if (sign && str_begins_with(str_of(entry), prefix))
            items[count++] = (struct backend_setting){
                {entry + prefix.len, (int32_t)(sign - entry) - prefix.len}, text_clean(str_of(sign + 1))};
    }
    return (struct setting_list){items, count};
}

/* Only letters and digits count, because a variable spells each other character as one to three underscores. */
static bool is_same_key(struct str key, const char *name) {
    for (int32_t i = 0;; i++, name++) {
        while (i < key.len && !isalnum((unsigned char)key.ptr[i]))
            i++;
        while (*name && !isalnum((unsigned char)*name))
            name++;

        if (i == key.len || tolower((unsigned char)key.ptr[i]) != tolower((unsigned char)*name))
            return i == key.len && !*name;
    }
}

static const char *value_in(struct container *c, struct setting_list list, const char *name) {
    for (int32_t i = list.count; i-- > 0;)
        if (list.items[i].value.len > 0 && is_same_key(list.items[i].key, name))
            return container_text(c, arena_text(&c->plan->arena, list.items[i].value));
    return "";
}

/* An empty value wins too. */
static const char *source_value(const struct protection_source *s, const char *name) {
    for (int32_t i = 0; i < s->winning.count; i++)
        if (is_same_key(s->winning.items[i].key, name))
            return value_in(s->container, s->winning, name);
    return value_in(s->container, s->losing, name);
}

/* ---- the comparison ---- */

static bool listener_has(const struct config *config, const struct config_listener *l,
                         enum kafka_protection p) {
    switch (p) {
    case WITH_SASL:
        return l->has_logins;
    case WITH_TLS:
        return l->has_tls;
    case WITH_CERTIFICATES:
        return l->asks_certificates && config->tls_client_auth == CLIENT_AUTH_REQUIRED;
    case WITH_PRINCIPALS:
        return l->has_logins || !l->asks_certificates || config_certificates_name_users(config, l);
    default:
        return l->has_logins || l->asks_certificates;
    }
}

/* The listener with this name needs the protection. If no listener has the name, all listeners need it. */
static void demand(struct protection_source *s, const char *name, enum kafka_protection p) {
    const struct config *config = s->config;
    const struct config_listener *named = config_find_listener((struct config *)config, str_of(name));

    for (const struct config_listener *l = config->kafka; l < config->kafka + config->kafka_count; l++) {
        if (!s->open && (!named || l == named) && !listener_has(config, l, p)) {
            s->open = l;
            s->missing = p;
        }
    }
}

/* As on Kafka, the general setting does not apply to SASL_SSL. Bitnami's image has another name for it. */
static bool requires_certificates(const struct protection_source *s, const char *name, bool has_sasl) {
    const char *value =
        source_value(s, container_printf(s->container, "listener.name.%s.ssl.client.auth", name));
    if (!value[0] && !has_sasl)
        value = source_value(s, "ssl.client.auth");
    if (!value[0] && !has_sasl)
        value = source_value(s, "tls.client.auth");
    return strcasecmp(value, "required") == 0;
}

static void compare_listener(struct protection_source *s, const char *entry, const char *map) {
    struct container *c = s->container;
    const char *const *words = container_split(c, entry, ": \t\r\n\"'");
    if (!words[0] || translate_is_controller(c, words[0], source_value(s, "controller.listener.names")))
        return;

    const char *name = words[0], *protocol = words[1] && words[1][0] != '/' ? words[1] : name;
    for (const char *const *each = container_split(c, map, ","); *each; each++) {
        const char *const *pair = container_split(c, *each, ": \t\r\n\"'");
        if (pair[0] && pair[1] && strcasecmp(pair[0], name) == 0)
            protocol = pair[1];
    }

    const bool has_sasl = strcasestr(protocol, "SASL"), has_tls = strcasestr(protocol, "SSL");
    if (has_sasl)
        demand(s, name, WITH_SASL);
    if (has_tls)
        demand(s, name, WITH_TLS);
    if (has_tls && requires_certificates(s, name, has_sasl))
        demand(s, name, WITH_CERTIFICATES);
}

static const char *listeners_in(struct container *c, struct setting_list list) {
    return container_printf(c, "%s,%s", value_in(c, list, "listeners"),
                            value_in(c, list, "advertised.listeners"));
}

static bool is_anonymous_superuser(const struct protection_source *s) {
    struct str users = str_of(source_value(s, "super.users")), user;
    while (str_next_part(&users, ';', &user))
        if (str_equal(str_trimmed(user), STR("User:ANONYMOUS")))
            return true;
    return false;
}

static void compare_merge(struct protection_source *s, struct setting_list winning,
                          struct setting_list losing) {
    struct container *c = s->container;
    s->winning = winning;
    s->losing = losing;

    const char *map = container_printf(c, "%s,%s", value_in(c, losing, MAP), value_in(c, winning, MAP));
    const char *list = container_printf(c, "%s,%s", listeners_in(c, losing), listeners_in(c, winning));
    const char *const *entry = container_split(c, list, ",");
    if (!*entry)
        compare_listener(s, "PLAINTEXT", map); /* Kafka's default */
    for (; *entry; entry++)
        compare_listener(s, *entry, map);

    if (source_value(s, "authorizer.class.name")[0]) {
        demand(s, "", WITH_PRINCIPALS);
        if (!is_anonymous_superuser(s))
            demand(s, "", WITH_AUTHORIZER);
    }
}

/*
 * Returns whether a protection is missing. In Apache's image a variable wins over the file, but a Kafka that is
 * started with the file ignores the variables. So the listeners must satisfy both merges.
 */
static bool compare(struct protection_source *s, struct setting_list settings) {
    compare_merge(s, settings, s->variables);
    compare_merge(s, s->variables, settings);
    return s->open != NULL;
}

/* ---- messages ---- */

const char *protection_command_advice(struct container *c) {
    if (c->call->entry == ENTRY_PATH || c->call->entry == ENTRY_NAME)
        return "To apply Kafka's variables, start " IMAGE_RUN " in place of iggy-gateway-kafka";

    return container_printf(c, "To apply Kafka's variables%s, set the container's command to " IMAGE_RUN "%s",
                            c->directory.has_log && !c->directory.has_marker ? ", including their retention"
                                                                             : "",
                            c->has_options ? ", followed by its present options" : "");
}

/* The listeners then differ from Kafka's on purpose. */
static bool has_own_listeners(const struct protection_source *s) {
    static const enum config_variable settings[] = {CONFIG_LISTENERS, CONFIG_LISTENER_SECURITY_PROTOCOL_MAP,
                                                    CONFIG_SASL_ENABLED};
    for (size_t i = 0; i < COUNT_OF(settings); i++) {
        const enum config_variable v = settings[i];
        if (config_has_value(s->config, v) &&
            (!s->container->is_translated[v] || s->config->sources[v] == FROM_OPTION))
            return true;
    }
    return false;
}

/* advice: "", or sentences that each begin with the full stop of the one before. */
static void report_missing(const struct protection_source *s, const char *asker, const char *advice) {
    struct container *c = s->container;
    const char *name = protections[s->missing].name;
    assert(s->open);
    if (has_own_listeners(s)) {
        container_warn(
            c,
            "a listener has less protection than Kafka's settings ask for: %s asks for %s, but your "
            "own settings define the listener %s",
            asker, name, s->open->name);
        return;
    }

    const char *last = "";
    if (c->call->entry < ENTRY_CONFLUENT)
        last = container_printf(c, ". %s", protection_command_advice(c));
    else if (!advice[0] && s->missing <= WITH_TLS)
        last = ". Remove each empty IGGY_KAFKA_* variable or option, because it wins over Kafka's";
    container_refuse(c, "%s asks for %s, which the listener on %s would lack%s%s%s", asker, name,
                     s->open->address, advice, protections[s->missing].remedy, last);
}

/* A closed directory may be a volume for data, except the first one, which exists only for this file. */
static enum status read_mounted(const struct container *c, const char *path, char **out) {
    const enum status st = c->call->system->read(path, out);
    return st == ST_DENIED && path != files[0] ? ST_NOT_FOUND : st;
}

/* Returns whether it has reported something. */
static bool check_file(struct protection_source *s, const char *path) {
    struct container *c = s->container;
    struct setting_list settings = {0};
    char *text = NULL;
    const enum status st = read_mounted(c, path, &text);
    if (st == ST_NOT_FOUND)
        return false;

    /* After a wrong escape, the other values are still known. */
    const bool is_read =
        !st && (!properties_parse(&c->plan->arena, str_of(text), &settings) || settings.count > 0);
    text_free(text);
    if (is_read && compare(s, settings))
        report_missing(s, "a mounted file", container_printf(c, ". " FILE_ADVICE, path));
    else if (!is_read && !has_own_listeners(s))
        container_refuse(c, "a mounted file is unreadable, and may ask for SASL, TLS or ACLs. " FILE_ADVICE,
                         path);
    else
        return false;
    return true;
}

void protection_check(struct container *c, const struct config *config) {
    struct protection_source s = {
        .container = c, .config = config, .variables = variables_with(c, STR("KAFKA_"))};
    assert(config->kafka_count > 0);

    if (config->tls_client_ca_file && !config_checks_clients(config) && !has_own_listeners(&s)) {
        container_refuse(
            c, "IGGY_KAFKA_TLS_CLIENT_CA_FILE asks for client certificates, but Kafka's listeners lack TLS. "
               "Give them the protocol SSL in KAFKA_LISTENER_SECURITY_PROTOCOL_MAP");
    } else if (compare(&s, s.variables)) {
        report_missing(
            &s, s.missing >= WITH_PRINCIPALS ? "KAFKA_AUTHORIZER_CLASS_NAME" : "a KAFKA_* variable", "");
    } else if (compare(&s, variables_with(c, STR("KAFKA_CFG_")))) {
        report_missing(&s, "a KAFKA_CFG_* variable",
                       ". Bitnami's variables are not translated: remove CFG_ from their names");
    } else {
        for (size_t i = 0; i < COUNT_OF(files); i++)
            if (check_file(&s, files[i]))
                return;
    }
}

void protection_check_variables(struct container *c, const struct config *own) {
    for (char **entry = c->plan->environment; *entry; entry++) {
        const char *name = container_printf(c, "%.*s", (int)strcspn(*entry, "="), *entry);
        if (fnmatch("KAFKA*_SSL_CLIENT_AUTH", name, 0) == 0 &&
            strcasecmp(container_value(c, name), "required") == 0 &&
            !config_has_value(own, CONFIG_TLS_CLIENT_CA_FILE))
            container_refuse(c, "%s needs IGGY_KAFKA_TLS_CLIENT_CA_FILE, the clients' CA as a PEM file",
                             name);
    }

    /* On Kafka, 0 admits only the addresses that have a limit of their own. */
    const char *limit = container_value(c, "KAFKA_MAX_CONNECTIONS_PER_IP");
    if (!limit[0] || limit[strspn(limit, "+-0")])
        return;
    if (c->is_implicit)
        container_refuse(
            c, "KAFKA_MAX_CONNECTIONS_PER_IP=0 would admit every address here. Use a firewall or SASL, "
               "and then remove it");
    else
        container_warn(c, "KAFKA_MAX_CONNECTIONS_PER_IP=0 admits every address here. Use a firewall or SASL");
}

void protection_check_mounts(struct container *c, bool refuses) {
    for (size_t i = 0; i < COUNT_OF(files); i++) {
        char *text = NULL;
        const enum status st = read_mounted(c, files[i], &text);
        text_free(text);

        /* The file may have an authorizer, for which the start needs this variable. */
        if (st != ST_NOT_FOUND && strstr(container_value(c, "KAFKA_SUPER_USERS"), "User:ANONYMOUS"))
            container_set(c, "KAFKA_SUPER_USERS", NULL);

        if (st != ST_NOT_FOUND && refuses && i < APACHE_FILES_COUNT)
            container_refuse(c, FILE_ADVICE, files[i]);
        else if (st != ST_NOT_FOUND)
            container_warn(
                c, "a mounted file has no effect: %s is not read. Write its settings as KAFKA_* variables",
                files[i]);
    }
}
