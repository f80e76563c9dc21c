/* Variables of Apache's own Kafka gateway with other names. They are accepted in the environment, so that its users can keep theirs. */
#include <inttypes.h>

#include "app/config_impl.h"
#include "app/text.h"

#define NOT_OURS (-1)

static const struct apache_variable {
    const char *name;
    int same_as;          /* enum config_variable, which gets the value, or NOT_OURS */
    const char *accepted; /* of NOT_OURS: the only value that is accepted; NULL: all are */
    const char *why;      /* of NOT_OURS: why it has no effect, and why other values are refused */
} apache_variables[] = {
    {"AUTO_CREATE_TOPICS_ENABLED", CONFIG_AUTO_CREATE_TOPICS, NULL, NULL},
    {"AUTO_CREATE_TOPICS_PARTITIONS", CONFIG_DEFAULT_PARTITIONS, NULL, NULL},
    {"TOPIC_RETENTION_MS", CONFIG_RETENTION_MS, NULL, NULL},
    {"TOPIC_RETENTION_BYTES", CONFIG_RETENTION_BYTES, NULL, NULL},
    {"FETCH_SLOTS", NOT_OURS, NULL, "IGGY_KAFKA_MEMORY_BUDGET limits Fetch requests"},
    {"IDEMPOTENT_PRODUCERS", NOT_OURS, NULL, "idempotent producers always work"},
    {"COORDINATOR_LOG", NOT_OURS, "false", "each gateway is a Kafka cluster with consumer groups of its own"},
    {"BROKERS", NOT_OURS, NULL, "this gateway is the only broker, and clients get its advertised address"},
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
    const struct str one = text_clean(str_of(a)), other = text_clean(str_of(b));
    return one.len == other.len && strncasecmp(one.ptr, other.ptr, (size_t)one.len) == 0;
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
        if (a->same_as == NOT_OURS) {
            if (a->accepted && !is_same_value(a->accepted, text))
                report_add(report, "%s=\"%.100s\": %s", spelled, text, a->why);
            return APACHE_TAKEN;
        }
        const char *own = environment_value(environment, config_variables[a->same_as].name);
        if (own && !is_same_value(own, text))
            report_add(report, "%s and " CONFIG_PREFIX "%s are the same setting, but have different values",
                       spelled, config_variables[a->same_as].name);
        return a->same_as;
    }
    return APACHE_UNKNOWN;
}

/* An entry is ID@HOST:PORT. With several listeners, a node has one ID@PROTOCOL://HOST:PORT for each. */
void apache_check_brokers(const struct config *c, char *const *environment, struct config_report *report) {
    const char *brokers = environment_value(environment, "BROKERS");
    if (!brokers)
        return;

    char own[24];
    int own_len = snprintf(own, sizeof own, "%" PRId64 "@", c->node_id);

    struct str rest = text_clean(str_of(brokers)), entry;
    while (str_next_part(&rest, ',', &entry)) {
        entry = str_trimmed(entry);
        if (entry.len == 0 || (entry.len > own_len && memcmp(entry.ptr, own, (size_t)own_len) == 0))
            continue;

        report_add(report,
                   "IGGY_KAFKA_BROKERS=\"%.100s\" may list only this node, as %sHOST:PORT: each gateway is a "
                   "Kafka cluster of its own, and its clients must name no other",
                   brokers, own);
        return;
    }
}

void config_notes(char *const *environment, struct config_report *report) {
    memset(report, 0, sizeof *report);
    for (size_t i = 0; i < COUNT_OF(apache_variables); i++) {
        const struct apache_variable *a = &apache_variables[i];
        if (a->same_as == NOT_OURS && environment_value(environment, a->name))
            report_add(report, CONFIG_PREFIX "%s has no effect: %s", a->name, a->why);
    }
}
