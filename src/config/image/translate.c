/* Kafka's variables become ours, by the table in config_kafka.c. A variable of the user wins, even an empty one. */
#include <ctype.h>
#include <stdlib.h>

#include "config/image/container.h"

#define LISTENERS       "KAFKA_LISTENERS"
#define ADVERTISED      "KAFKA_ADVERTISED_LISTENERS"
#define MAP             "KAFKA_LISTENER_SECURITY_PROTOCOL_MAP"
#define CONTROLLERS     "KAFKA_CONTROLLER_LISTENER_NAMES"
#define HTTP_PORT       9096
#define NAMES_BYTES_MAX 300 /* in one warning, before its last name */

/* False: the variable is set already. */
static bool set_default(struct container *c, enum config_variable v, const char *value) {
    char name[CONFIG_NAME_BYTES];
    variable_spell(config_variables[v].name, FROM_ENVIRONMENT, name);
    if (container_get(c, name))
        return false;

    container_set(c, name, value);
    c->is_translated[v] = true;
    return true;
}

static bool has_image_value(struct container *c, const char *name) {
    const char *value = container_get(c, name);
    return value && config_is_image_entry(container_printf(c, "%s=%s", name, value));
}

/* ---- listeners ---- */

bool translate_is_controller(struct container *c, const char *entry, const char *names) {
    const struct str name = str_trimmed((struct str){entry, (int32_t)strcspn(entry, ":")});
    for (const char *const *each = container_split(c, names[0] ? names : "CONTROLLER", ", \t\r\n"); *each;
         each++)
        if (str_equal_ignoring_case(name, str_of(*each)))
            return true;
    return false;
}

/* On Kafka a controller's listener serves no records, and often has no authentication. It must stay closed. */
static void drop_controllers(struct container *c, const char *name) {
    const char *list = container_value(c, name), *dense = "", *kept = "";
    if (!list[0])
        return;

    for (const char *const *word = container_split(c, list, " \t\r\n"); *word; word++)
        dense = container_printf(c, "%s%s", dense, *word);
    for (const char *const *entry = container_split(c, dense, ","); *entry; entry++)
        if (!translate_is_controller(c, *entry, container_value(c, CONTROLLERS)))
            kept = container_printf(c, "%s%s%s", kept, kept[0] ? "," : "", *entry);

    if (!kept[0])
        container_refuse(c, "%s has only controllers. This server needs none, so remove this container",
                         name);
    container_set(c, name, kept);
}

/* As in Confluent's image, each advertised port is opened on every address. */
static const char *listeners_of_advertised(struct container *c, const char *advertised) {
    const char *list = "";
    for (const char *const *entry = container_split(c, advertised, ","); *entry; entry++) {
        const char *slashes = strstr(*entry, "://"), *port = strrchr(*entry, ':'), *listener = *entry;
        if (slashes && port > slashes)
            listener = container_printf(c, "%.*s://0.0.0.0%s", (int)(slashes - *entry), *entry, port);
        list = container_printf(c, "%s%s%s", list, list[0] ? "," : "", listener);
    }
    return list;
}

/* Kafka has had these two settings up to version 2.8. */
static void take_advertised_host(struct container *c) {
    const char *host = container_value(c, "KAFKA_ADVERTISED_HOST_NAME");
    const char *port = container_value(c, "KAFKA_ADVERTISED_PORT");
    if (!host[0] || container_value(c, ADVERTISED)[0])
        return;

    container_set(c, ADVERTISED, container_printf(c, "PLAINTEXT://%s:%s", host, port[0] ? port : "9092"));
    container_set(c, "KAFKA_ADVERTISED_HOST_NAME", NULL);
    container_set(c, "KAFKA_ADVERTISED_PORT", NULL);
    if (!container_value(c, LISTENERS)[0])
        container_set(c, LISTENERS, "PLAINTEXT://:9092");
}

/*
 * Without Kafka's listeners, only the port of the image's own listener changes, so its TLS and SASL still apply.
 * Returns the name of the variable from which KAFKA_LISTENERS comes, or NULL.
 */
static const char *settle_listeners(struct container *c, const struct config *own) {
    if (c->call->entry == ENTRY_DEFAULT && !container_value(c, "KAFKA_PROCESS_ROLES")[0])
        take_advertised_host(c);

    drop_controllers(c, LISTENERS);
    drop_controllers(c, ADVERTISED);
    container_set(c, CONTROLLERS, NULL);
    if (container_value(c, LISTENERS)[0])
        return LISTENERS;

    const char *advertised = container_value(c, ADVERTISED);
    const bool has_own =
        config_has_value(own, CONFIG_LISTENERS) || config_has_value(own, CONFIG_INTERNAL_LISTENER) ||
        config_has_value(own, CONFIG_TLS_CERT_FILE) || config_is_chosen(own, CONFIG_BIND_ADDR);
    if (advertised[0]) {
        container_set(c, LISTENERS, listeners_of_advertised(c, advertised));
        return ADVERTISED;
    }
    if (container_value(c, MAP)[0] && (c->is_implicit || !has_own)) {
        container_set(c, LISTENERS, "PLAINTEXT://:9092");
        return MAP;
    }

    if (!container_value(c, CONFIG_PREFIX "LISTENERS")[0] && has_image_value(c, CONFIG_PREFIX "BIND_ADDR"))
        container_set(c, CONFIG_PREFIX "BIND_ADDR", "0.0.0.0:9092");
    return NULL;
}

/* The port depends on this variable even if one of ours has replaced its value, so no warning may list it. */
static void drop_source_of_ports(struct container *c, const char *name) {
    const bool has_listeners = container_value(c, CONFIG_PREFIX "LISTENERS")[0];
    if (has_listeners && !c->is_translated[CONFIG_LISTENERS])
        return;

    if (!has_listeners)
        container_warn(
            c,
            "the empty IGGY_KAFKA_LISTENERS wins over %s. To open Kafka's ports, remove the empty variable",
            name);
    container_set(c, name, NULL);
    container_set(c, LISTENERS, NULL);
}

/* A start script may have built the listeners from KAFKA_PORT. If they have that port, it needs no warning. */
static void drop_fulfilled_port(struct container *c) {
    const char *listeners = container_printf(c, "%s,", container_value(c, CONFIG_PREFIX "LISTENERS"));
    if (strstr(listeners, container_printf(c, ":%s,", container_value(c, "KAFKA_PORT"))))
        container_set(c, "KAFKA_PORT", NULL);
}

/* Kafka has no HTTP listener, but the health check needs ours. Unless asked for, it stays on loopback. */
static void settle_http(struct container *c) {
    const char *name = CONFIG_PREFIX "HTTP_ADDR";
    const char *listeners = container_printf(c, "%s,", container_value(c, CONFIG_PREFIX "LISTENERS"));
    int port = HTTP_PORT;
    while (strstr(listeners, container_printf(c, ":%d,", port)) && !c->lacks_memory)
        port++;

    if (has_image_value(c, name))
        container_set(c, name, container_printf(c, "%s:%d", c->is_implicit ? "127.0.0.1" : "0.0.0.0", port));
    if (!c->is_implicit)
        return;

    /* The default does not stop the start if the host's network has that port in use. */
    if (strcmp(container_value(c, name), config_variables[CONFIG_HTTP_ADDR].type.default_text) == 0)
        container_set(c, name, NULL);
    set_default(c, CONFIG_HTTP_LOGIN, "always");
}

/* ---- the table ---- */

static void spell_property(const struct broker_property *p, char out[CONFIG_NAME_BYTES]) {
    assert(strlen("KAFKA_") + strlen(p->name) < CONFIG_NAME_BYTES);
    (void)snprintf(out, CONFIG_NAME_BYTES, "KAFKA_%s", p->name);
    for (; *out; out++)
        *out = (char)(*out == '.' ? '_' : toupper((unsigned char)*out));
}

/* Our value for Kafka's variable `name`. "": the variable is empty, or not translated. */
static const char *translated_value(struct container *c, const struct broker_property *p, const char *name) {
    const char *value = container_value(c, name), *unit = "";
    const int64_t number = container_number(c, name);

    switch (p->translation) {
    case NOT_TRANSLATED:
        return "";
    case AS_FSYNC:
        return number == 1 ? "always" : number == INT64_MAX ? "never" : "";
    case AS_IT_IS:
        break;
    case IN_HOURS:
        unit = "h";
        break;
    case IN_MINUTES:
        unit = "min";
        break;
    case IN_MS_IF_NEW:
        value = c->keeps_old_settings ? "" : value;
        unit = "ms";
        break;
    }

    const bool lacks_unit = value[0] && isdigit((unsigned char)value[strlen(value) - 1]) && number != -1;
    return container_printf(c, "%s%s", value, lacks_unit ? unit : "");
}

/* From the end, because of two rows for one setting, Kafka prefers the later one. */
static void translate_table(struct container *c) {
    const char *defaults = "";
    for (size_t i = broker_properties_count; i-- > 0;) {
        const struct broker_property *p = &broker_properties[i];
        char name[CONFIG_NAME_BYTES];
        spell_property(p, name);
        const char *value = translated_value(c, p, name);
        if (!value[0])
            continue;

        if (p->ours == CONFIG_TOPIC_DEFAULTS && !container_get(c, CONFIG_PREFIX "TOPIC_DEFAULTS"))
            defaults =
                container_printf(c, strchr(value, ',') ? ",%s=[%s]%s" : ",%s=%s%s", p->name, value, defaults);
        else if (!set_default(c, p->ours, value))
            continue;
        container_set(c, name, NULL);
    }

    if (defaults[0])
        set_default(c, CONFIG_TOPIC_DEFAULTS, defaults + 1);
}

void translate_variables(struct container *c, const struct config *own) {
    const char *source_of_ports = settle_listeners(c, own);
    if (container_number(c, "KAFKA_BROKER_ID") == -1) /* Kafka's value for none */
        container_set(c, "KAFKA_BROKER_ID", NULL);
    if (container_number(c, "KAFKA_MIN_INSYNC_REPLICAS") > 1)
        set_default(c, CONFIG_ACCEPT_ANY_REPLICATION, "true");
    translate_table(c);
    if (source_of_ports)
        drop_source_of_ports(c, source_of_ports);
    drop_fulfilled_port(c);

    /* Kafka's images give this id to kafka-storage.sh. */
    static const char *const ids[] = {"KAFKA_CLUSTER_ID", "CLUSTER_ID"};
    for (size_t i = 0; i < COUNT_OF(ids); i++)
        if (container_value(c, ids[i])[0] && set_default(c, CONFIG_CLUSTER_ID, container_value(c, ids[i])))
            container_set(c, ids[i], NULL);

    set_default(c, CONFIG_AUTO_CREATE_TOPICS, "true");
    settle_http(c);
}

/* ---- the rest ---- */

static int compare_entries(const void *a, const void *b) {
    return strcmp(*(char *const *)a, *(char *const *)b);
}

void translate_warn_of_rest(struct container *c) {
    const char *names = "";
    bool has_jaas = strstr(container_value(c, "KAFKA_OPTS"), "auth.login.config");
    qsort(c->plan->environment, (size_t)c->variables_count, sizeof(char *), compare_entries);

    for (char **entry = c->plan->environment; *entry; entry++) {
        if (str_begins_with(str_of(*entry), STR("KAFKA_")))
            names = container_printf(c, "%s %.*s", names, (int)strcspn(*entry, "="), *entry);

        has_jaas |= strstr(names, "_JAAS_CONFIG") != NULL;
        if (names[0] && (!entry[1] || strlen(names) > NAMES_BYTES_MAX)) {
            container_warn(c, "these variables have no effect:%s", names);
            names = "";
        }
    }

    if (has_jaas)
        container_warn(
            c, "JAAS users are not read. Add each one in this container with `iggy-gateway-kafka users add "
               "NAME --permissions manage_topics`, which lets it use and delete every topic. For less, name "
               "other "
               "permissions, or add ACLs. `users grant` gives permissions to an existing user");
}
