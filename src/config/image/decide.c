/*
 * Whether Kafka's variables apply:
 *
 *   through a start script of Kafka's or Confluent's image   always
 *   a start without a command                                if reason_to_ignore finds none
 *   a command, such as backup or the health check            if they have applied to its log
 *   a start by the program's name or path                    never
 *
 * Each start ends with protection_check.
 */
#include "config/image/container.h"

static bool has_value(struct container *c, const char *name) {
    return container_value(c, name)[0];
}

/*
 * An application's variables can name ZooKeeper too, but only a broker advertises an address. A marked log needs
 * only its listeners.
 */
static bool is_kafka_broker(struct container *c) {
    const bool advertises =
        has_value(c, "KAFKA_ADVERTISED_LISTENERS") || has_value(c, "KAFKA_ADVERTISED_HOST_NAME");
    return has_value(c, "KAFKA_PROCESS_ROLES") || (advertises && has_value(c, "KAFKA_ZOOKEEPER_CONNECT")) ||
           (c->directory.has_marker && (advertises || has_value(c, "KAFKA_LISTENERS")));
}

static bool has_own_settings(const struct container *c) {
    for (char **entry = c->call->environment; *entry; entry++)
        if (config_is_setting_entry(*entry) && !config_is_image_entry(*entry))
            return true;
    return c->has_options;
}

/* A leftover variable must not move the port of a broker, or shorten the retention of its log. NULL: none. */
static const char *reason_to_ignore(struct container *c) {
    if (c->directory.has_log && !c->directory.has_marker)
        return container_printf(c,
                                "the log in %s was created without them, has run without them, or was "
                                "restored from a backup of 0.6.0 or older",
                                c->directory.path);
    if (has_own_settings(c))
        return "the container has options or IGGY_KAFKA_* variables";
    return is_kafka_broker(c) ? NULL : "KAFKA_PROCESS_ROLES is not set";
}

static bool has_translated_log(const struct container *c) {
    return c->directory.has_marker || (c->is_elsewhere && c->directory.has_log);
}

/* `docker compose run` replaces the service's command, which a translated log may have had. */
static void read_arguments(struct container *c) {
    const bool checks_start = c->call->entry == ENTRY_DEFAULT && container_has_option(c, "--check-config") &&
                              !has_translated_log(c);
    c->starts_broker = !c->call->has_command && (checks_start || !container_has_option(c, "--check-"));

    for (char **each = c->call->argv + 1; *each; each++)
        c->has_options |= strcmp(*each, "--check-config") != 0;
}

static bool should_translate(struct container *c) {
    const enum image_entry entry = c->call->entry;
    if (entry == ENTRY_RUN || entry == ENTRY_CONFLUENT)
        return true;
    if (entry == ENTRY_PATH || container_has_option(c, "--for-tests"))
        return false;
    if (c->starts_broker)
        return entry == ENTRY_DEFAULT && !reason_to_ignore(c);
    return has_translated_log(c);
}

/* ---- with Kafka's variables ---- */

/* Loads the present variables, with a copy of the options, since config_load erases passwords. Release *out. */
static enum status try_load(struct container *c, struct config *out) {
    size_t count = 0;
    while (c->call->argv[count])
        count++;

    char **argv = arena_take_array(&c->plan->arena, char *, count + 1);
    for (size_t i = 0; argv && i < count; i++)
        argv[i] = (char *)container_printf(c, "%s", c->call->argv[i]);

    struct config_report unused;
    const enum status st = argv ? config_load(argv, c->plan->environment, out, &unused) : ST_NO_MEMORY;
    c->lacks_memory |= st == ST_NO_MEMORY;
    return st;
}

/*
 * A start script or an option may have given the broker settings that a command lacks. Without a host, a
 * listener needs no advertised address. If the listeners are still invalid, the command runs without them.
 */
static void relax_listeners(struct container *c) {
    struct config trial = {0};
    container_replace_wildcards(c, CONFIG_PREFIX "LISTENERS", "");

    if (try_load(c, &trial) && trial.action != CONFIG_CHECK) {
        container_set(c, CONFIG_PREFIX "LISTENERS", NULL);
        container_set(c, CONFIG_PREFIX "ADVERTISED_LISTENERS", NULL);
        container_set(c, CONFIG_PREFIX "LISTENER_SECURITY_PROTOCOL_MAP", NULL);
    }
    config_release(&trial);
}

static void translate(struct container *c) {
    const bool is_checked = c->starts_broker || c->call->entry >= ENTRY_CONFLUENT;
    c->is_implicit = is_checked && c->call->entry != ENTRY_RUN;

    /* Our settings alone may be incomplete, but they choose the backend. */
    struct config own = {0};
    (void)try_load(c, &own);
    c->keeps_old_settings = !c->is_elsewhere && c->directory.has_log && !c->directory.has_marker;
    if (own.backend != BACKEND_EMBEDDED && !c->directory.has_log) {
        c->directory = (struct image_directory){.path = ""};
        c->volume.path = NULL;
        c->is_elsewhere = false;
        c->keeps_old_settings = true;
    }

    if (is_checked) {
        single_node_check(c);
        directory_check(c);
        protection_check_variables(c, &own);
        protection_check_mounts(c, c->is_implicit);
    }
    directory_apply(c);
    translate_variables(c, &own);
    config_release(&own);

    /* The variable that has chosen the translation has an effect. */
    if (c->call->entry == ENTRY_DEFAULT)
        container_set(
            c, has_value(c, "KAFKA_PROCESS_ROLES") ? "KAFKA_PROCESS_ROLES" : "KAFKA_ZOOKEEPER_CONNECT", NULL);

    if (is_checked)
        translate_warn_of_rest(c);
    else
        relax_listeners(c);
}

/* ---- without them ---- */

static bool has_protection(const struct config *config) {
    return config->tls_cert_file || config_checks_clients(config);
}

/* A start without a command says why it is not the one of Kafka's image. */
static void explain_default_start(struct container *c, const struct config *config) {
    const struct image_directory *d = &c->directory;
    const bool is_new = !d->has_log && !has_own_settings(c);
    protection_check_mounts(c, is_new);

    if (is_kafka_broker(c) || has_value(c, "KAFKA_LISTENERS") || has_value(c, "KAFKA_ADVERTISED_LISTENERS") ||
        has_value(c, "KAFKA_LOG_DIRS")) {
        const char *reason = reason_to_ignore(c), *advice = protection_command_advice(c);
        assert(reason);
        if (has_protection(config))
            advice = container_printf(
                c,
                "Kafka's listeners can replace yours, so first give them your TLS and SASL in "
                "KAFKA_LISTENER_SECURITY_PROTOCOL_MAP. %s",
                advice);

        /* The broker would hide the volume's records, or serve them on another port. */
        if (d->has_log && (c->is_elsewhere || (d->has_marker && is_kafka_broker(c))))
            container_refuse(c, "KAFKA_* variables have no effect, because %s. %s", reason, advice);
        else
            container_warn(c, "KAFKA_* variables have no effect, because %s. %s", reason, advice);
    } else if (is_new) {
        container_warn(
            c, "the Kafka port is 9093. For port 9092, as in apache/kafka, set the container's command to %s",
            IMAGE_RUN);
    } else {
        return;
    }

    if (c->volume.path && config->backend == BACKEND_EMBEDDED)
        directory_warn_of_anonymous(c);
}

/* Whether the broker must open the log that directory_find has found. */
static bool follows_directory(const struct config *config) {
    return config->backend == BACKEND_EMBEDDED && config->sources[CONFIG_DATA_DIR] != FROM_OPTION;
}

static void check_untranslated_start(struct container *c, const struct config *config) {
    if (c->call->entry == ENTRY_DEFAULT)
        explain_default_start(c, config);

    if (!c->refusals.count && c->is_elsewhere && c->directory.has_log && follows_directory(config))
        container_refuse(c,
                         "a new log in %s would hide the one in %s. Set IGGY_KAFKA_DATA_DIR=%s. "
                         "If it has no records that you need, remove that mount instead",
                         config->data_dir, c->directory.path, c->directory.path);
}

/* ---- the decision ---- */

/* Later starts and commands must treat Kafka's variables as this start does. */
static enum image_marker choose_marker(const struct container *c, const struct config *config) {
    if (!c->starts_broker || config->action != CONFIG_RUN || config->is_for_tests)
        return MARKER_STAYS;

    if (c->plan->translates) {
        const bool opens_it =
            config->backend == BACKEND_EMBEDDED && strcmp(config->data_dir, c->directory.path) == 0;
        const bool needs_it = !c->keeps_old_settings && !c->directory.has_marker && c->directory.is_writable;
        return opens_it && needs_it ? MARKER_CREATE : MARKER_STAYS;
    }

    if (!config->data_dir || config->sources[CONFIG_DATA_DIR] == FROM_OPTION)
        return MARKER_STAYS;
    const struct image_directory own = c->call->system->directory(config->data_dir);
    return own.has_marker && own.is_writable && (c->call->entry != ENTRY_PATH || !own.has_log) ? MARKER_REMOVE
                                                                                               : MARKER_STAYS;
}

static void check_loaded(struct container *c, const struct config *config) {
    const enum image_entry entry = c->call->entry;
    if (!c->starts_broker && (config->action != CONFIG_CHECK || entry < ENTRY_CONFLUENT))
        return;

    protection_check(c, config);
    if (!c->refusals.count && entry != ENTRY_PATH && !config->is_for_tests) {
        if (c->directory.is_closed && follows_directory(config))
            directory_refuse_closed(c);
        else if (!c->plan->translates)
            check_untranslated_start(c, config);
    }

    if (container_has_prefix(c, "KAFKA_CFG_"))
        container_warn(c, "Bitnami's variables are not translated: remove CFG_ from their names");
    if (container_has_prefix(c, "RPK_") || container_has_prefix(c, "REDPANDA_"))
        container_warn(c, "Redpanda's settings are not translated: write them as KAFKA_* variables");
}

enum status image_decide(const struct image_call *call, struct image_plan *plan_out,
                         struct config *config_out, struct config_report *report) {
    struct container c;
    report->count = 0;
    enum status st = container_init(&c, call, plan_out);
    if (st)
        return st;

    directory_find(&c);
    read_arguments(&c);
    assert(config_asked_text(call->argv) == CONFIG_RUN && (config_out || !c.starts_broker));
    if (call->entry != ENTRY_PATH)
        chart_apply(&c);

    plan_out->translates = should_translate(&c);
    if (plan_out->translates)
        translate(&c);
    else if (call->creates_log && call->entry != ENTRY_PATH && c.is_elsewhere)
        container_set(&c, CONFIG_PREFIX "DATA_DIR", c.directory.path);

    if (config_out)
        st = config_load(call->argv, plan_out->environment, config_out, report);
    if (config_out && !st && !c.refusals.count)
        check_loaded(&c, config_out);
    if (c.lacks_memory)
        return ST_NO_MEMORY;

    if (c.refusals.count) {
        *report = c.refusals;
        st = ST_INVALID;
    }
    if (st == ST_INVALID && c.is_implicit && call->entry == ENTRY_DEFAULT &&
        strstr(report->lines[0], CONFIG_PREFIX))
        report_add(report,
                   "if you add an IGGY_KAFKA_* variable, also set the container's command to " IMAGE_RUN);
    if (config_out && !st)
        plan_out->marker = choose_marker(&c, config_out);
    return st;
}
