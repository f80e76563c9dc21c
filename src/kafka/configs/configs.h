/*
 * The settings of topics and of this server, as CreateTopics, DescribeConfigs and the two AlterConfigs handle them. configs.def lists those of topics;
 * group_configs.h has those of groups. Any thread.
 */
#ifndef KAFKA_CONFIGS_H
#define KAFKA_CONFIGS_H

#include "kafka/missing.h"
#include "kafka/server.h"

enum config_type { /* Kafka's numbers (KIP-569) */
                   CONFIG_BOOLEAN = 1,
                   CONFIG_STRING = 2,
                   CONFIG_INT = 3,
                   CONFIG_LONG = 5,
                   CONFIG_DOUBLE = 6,
                   CONFIG_LIST = 7,
};

enum config_source { /* Kafka's numbers (KIP-226) */
                     CONFIG_OF_TOPIC = 1,
                     CONFIG_OF_NODE = 2,    /* set by a client for this broker */
                     CONFIG_OF_CLUSTER = 3, /* the same for all brokers */
                     CONFIG_OF_SERVER = 4,  /* a start-up setting */
                     CONFIG_DEFAULT = 5,
                     CONFIG_OF_LOGGER = 6,
                     CONFIG_OF_GROUP = 8,
};

/* A setting with its value. Texts are static, in the arena, or the topic's. */
struct config_entry {
    struct str name, value, default_value;
    struct str server_name; /* of the same setting of a Kafka broker; len -1: none */
    struct str node_value, cluster_value, server_value; /* of these sources; ptr NULL: not set */
    struct str documentation;
    int8_t type, source;
    bool is_read_only;
};

/* Sets value, source and the values of all sources, by name and default_value. stored: backend_defaults. */
void config_entry_layer(const struct kafka *k, struct setting_list stored, struct config_entry *entry);

/* Sets the error_message of a response, with the arguments of printf. Returns ST_INVALID, or ST_NO_MEMORY. */
static inline enum status config_refuse_text(struct str *problem_out, struct str problem) {
    *problem_out = problem;
    return problem.ptr ? ST_INVALID : ST_NO_MEMORY;
}
#define config_refuse(a, problem_out, ...) config_refuse_text((problem_out), arena_printf((a), __VA_ARGS__))

/* Reads an INT of at least 1. The key must be terminated. ST_INVALID: problem_out says why; ST_NO_MEMORY. */
MUST_USE enum status config_int_parse(struct arena *a, const struct backend_setting *from, int32_t *out,
                                      struct str *problem_out);

/* The same check for a LONG of at least 0. */
MUST_USE enum status config_rate_check(struct arena *a, const struct backend_setting *from,
                                       struct str *problem_out);

/* The number of topic settings, and the index of one of them in name order; -1: it does not exist. */
int32_t topic_configs_count(void);
int32_t topic_config_find(struct str name);

/* The topic's name for a setting that has a default, given by that name or the broker's; otherwise len -1. */
struct str topic_default_name(struct str name);

/* A valid value as it is stored: a cleanup.policy without blanks and repetitions. ptr NULL: no memory. */
struct str topic_config_plain(struct arena *a, int32_t index, struct str value);

/* Checks a default for the topic setting with this index. Key and statuses as config_int_parse. */
MUST_USE enum status topic_default_check(const struct kafka_settings *settings, struct arena *a,
                                         int32_t index, const struct backend_setting *from,
                                         struct str *problem_out);

/* All settings of a topic, in name order: out has room for topic_configs_count(). ST_NO_MEMORY. */
MUST_USE enum status topic_configs_show(const struct kafka *k, struct arena *a, struct setting_list stored,
                                        const struct backend_topic *topic, struct config_entry *out);

/*
 * Checks settings for a topic (D6-3). If a key is there twice, the last one counts.
 * out          the settings to store, in name order; room for topic_configs_count()
 * problem_out  with ST_INVALID: what is wrong with the first bad setting
 * ST_INVALID: unknown key, or a value that is not valid or not accepted; ST_NO_MEMORY
 */
MUST_USE enum status topic_configs_check(const struct kafka_settings *settings, struct arena *a,
                                         const struct backend_setting *wanted, int32_t wanted_count,
                                         struct backend_setting *out, int32_t *out_count,
                                         struct str *problem_out);

/* The feature for whose lack topic_configs_check refuses this setting; otherwise MISSING_NOTHING. */
enum missing_feature topic_config_missing(const struct kafka_settings *settings, struct arena *a,
                                          const struct backend_setting *wanted);

enum config_verb { /* Kafka's numbers (KIP-339) */
                   CONFIG_SET = 0,
                   CONFIG_DELETE = 1,
                   CONFIG_APPEND = 2,
                   CONFIG_SUBTRACT = 3,
};

/* A change that a client wants. Texts are borrowed. */
struct config_edit {
    struct str key, value; /* value len -1: only with CONFIG_DELETE */
    int8_t verb;
};
struct config_edits {
    const struct config_edit *items; /* each key once */
    int32_t count;
    bool replaces; /* reset all settings that are not named */
};

/*
 * Translates edits to changes for the backend (D9-7, D9-10). Deleting an unknown key is accepted.
 * now  topic_configs_show of the topic
 * out  in name order; room for topic_configs_count()
 * Others as topic_configs_check.
 */
MUST_USE enum status topic_configs_change(const struct kafka_settings *settings, struct arena *a,
                                          const struct config_entry *now, const struct config_edits *edits,
                                          struct backend_change *out, int32_t *out_count,
                                          struct str *problem_out);

/* Refuses CONFIG_APPEND and CONFIG_SUBTRACT for a setting that is not a list. */
MUST_USE enum status config_refuse_list(struct arena *a, const struct config_edit *edit,
                                        struct str *problem_out);

/* A list after CONFIG_APPEND or CONFIG_SUBTRACT. ST_INVALID: too long, see problem_out; ST_NO_MEMORY. */
MUST_USE enum status config_list_edit(struct arena *a, struct str old, const struct config_edit *edit,
                                      struct str *out, struct str *problem_out);

/* The read-only settings of this server; defaults.h has the others, and explains listed_acls. ST_NO_MEMORY. */
MUST_USE enum status server_configs_show(const struct kafka *k, const struct kafka_listener *listener,
                                         const char *listed_acls, struct arena *a, struct config_entry **out,
                                         int32_t *count_out);
#endif
