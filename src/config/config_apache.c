/* Variables of Apache's own Kafka gateway with other names. They are accepted in the environment, so that its users can keep theirs. */
#include <inttypes.h>
#include <stdlib.h>

#include "config/config_impl.h"
#include "config/text.h"

#define NOT_OURS (-1)

static const struct apache_variable {
    const char *name;
    int same_as;     /* enum config_variable, which gets the value, or NOT_OURS */
    const char *why; /* of NOT_OURS: why it has no effect; NULL: apache_settle_cluster reads it */
} apache_variables[] = {
    {"AUTO_CREATE_TOPICS_ENABLED", CONFIG_AUTO_CREATE_TOPICS, NULL},
    {"AUTO_CREATE_TOPICS_PARTITIONS", CONFIG_DEFAULT_PARTITIONS, NULL},
    {"TOPIC_RETENTION_MS", CONFIG_RETENTION_MS, NULL},
    {"TOPIC_RETENTION_BYTES", CONFIG_RETENTION_BYTES, NULL},
    {"FETCH_SLOTS", NOT_OURS, "IGGY_KAFKA_MEMORY_BUDGET limits Fetch requests"},
    {"IDEMPOTENT_PRODUCERS", NOT_OURS, "idempotent producers always work"},
    {"COORDINATOR_LOG", NOT_OURS, NULL},
    {"BROKERS", NOT_OURS, NULL},
};

/* The value of IGGY_KAFKA_<name>, or NULL. */
static const char *environment_value(char *const *environment, const char *name) {
    char spelled[CONFIG_NAME_BYTES];
    variable_spell(name, FROM_ENVIRONMENT, spelled);
    size_t len = strlen(spelled);
    for (; *environment; environment++)
        if (strncmp(*environment, spelled, len) == 0 && (*environment)[len] == '=')
            return *environment + len + 1;
    return NULL;
}

static bool is_same_value(const char *a, const char *b) {
    return str_equal_ignoring_case(text_clean(str_of(a)), text_clean(str_of(b)));
}

int apache_variable_find(char *const *environment, const char *entry, size_t len,
                         struct config_report *report) {
    char spelled[CONFIG_NAME_BYTES];
    for (size_t i = 0; i < COUNT_OF(apache_variables); i++) {
        const struct apache_variable *a = &apache_variables[i];
        const char *text = entry + len + 1;
        variable_spell(a->name, FROM_ENVIRONMENT, spelled);
        if (strlen(spelled) != len || memcmp(spelled, entry, len) != 0)
            continue;
        if (a->same_as == NOT_OURS)
            return APACHE_TAKEN;
        const char *own = environment_value(environment, config_variables[a->same_as].name);
        if (own && !is_same_value(own, text))
            report_add(report, "%s and " CONFIG_PREFIX "%s are the same setting, but have different values",
                       spelled, config_variables[a->same_as].name);
        return a->same_as;
    }
    return APACHE_UNKNOWN;
}

/*
 * Whether BROKERS lists other nodes. An entry is ID@HOST:PORT. With several listeners, a node has one
 * ID@PROTOCOL://HOST:PORT for each.
 */
static bool read_brokers(const struct config *c, const char *brokers, struct config_report *report) {
    bool has_own = false, has_others = false, is_valid = true;

    struct str rest = text_clean(str_of(brokers)), entry;
    while (str_next_part(&rest, ',', &entry)) {
        entry = str_trimmed(entry);
        if (entry.len == 0)
            continue;

        const int32_t digits = (int32_t)strspn(entry.ptr, "0123456789");
        const bool is_own = strtoll(entry.ptr, NULL, 10) == c->node_id;
        is_valid &= digits > 0 && digits + 1 < entry.len && entry.ptr[digits] == '@';
        has_own |= is_own;
        has_others |= !is_own;
    }

    if (is_valid && (has_own || !has_others))
        return has_others;

    report_add(report,
               "IGGY_KAFKA_BROKERS=\"%.100s\" must be a list of ID@HOST:PORT that includes this gateway, "
               "whose IGGY_KAFKA_NODE_ID is %" PRId64,
               brokers, c->node_id);
    return false;
}

static void settle_cluster(struct config *c, const char *cause, bool is_on, struct config_report *report) {
    if (c->cluster == is_on)
        return;

    if (c->sources[CONFIG_CLUSTER] != FROM_DEFAULT) {
        report_add(report, CONFIG_PREFIX "%s and IGGY_KAFKA_CLUSTER=%s contradict each other: remove one",
                   cause, c->texts[CONFIG_CLUSTER]);
        return;
    }

    assert(is_on && strcmp(c->texts[CONFIG_CLUSTER], "off") == 0);
    c->cluster = true;
    c->sources[CONFIG_CLUSTER] = FROM_ENVIRONMENT;
    memcpy(c->texts[CONFIG_CLUSTER], "on", sizeof "on"); /* for --check-config */
}

void apache_settle_cluster(struct config *c, char *const *environment, struct config_report *report) {
    const char *brokers = environment_value(environment, "BROKERS");
    const char *log = environment_value(environment, "COORDINATOR_LOG"), *cause = "CLUSTER=on";
    const bool has_log = log && is_same_value(log, "true");
    if (log && !has_log && !is_same_value(log, "false"))
        report_add(report, "IGGY_KAFKA_COORDINATOR_LOG=\"%.100s\": must be true or false", log);

    /* Gateways share their groups only through the log, so BROKERS comes before COORDINATOR_LOG=false. */
    if (brokers && read_brokers(c, brokers, report)) {
        cause = "BROKERS with several nodes";
        settle_cluster(c, cause, true, report);
    } else if (log) {
        cause = has_log ? "COORDINATOR_LOG=true" : "COORDINATOR_LOG=false";
        settle_cluster(c, cause, has_log, report);
    } else if (brokers && strchr(brokers, '@')) {
        /* Apache's gateway would start its log. Here that would let the offsets of existing setups expire. */
        c->has_lone_broker = c->backend == BACKEND_IGGY && c->sources[CONFIG_CLUSTER] == FROM_DEFAULT;
    }

    if (c->cluster && c->backend != BACKEND_IGGY && report->count == 0)
        report_add(report,
                   CONFIG_PREFIX "%s needs IGGY_KAFKA_BACKEND=iggy: the gateways of a cluster share an "
                                 "Iggy server. For a single broker, remove the setting%s",
                   cause, config_storage_risk(c, CONFIG_BACKEND));
}

void config_notes(char *const *environment, struct config_report *report) {
    memset(report, 0, sizeof *report);
    for (size_t i = 0; i < COUNT_OF(apache_variables); i++) {
        const struct apache_variable *a = &apache_variables[i];
        if (a->why && environment_value(environment, a->name))
            report_add(report, CONFIG_PREFIX "%s has no effect: %s", a->name, a->why);
    }
}
