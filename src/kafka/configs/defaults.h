/*
 * The settings of brokers that clients can change: defaults for all topics, and the rates that
 * kafka-reassign-partitions.sh sets and removes (D9-5). A backend stores a default under the name of the
 * topic's setting (topic_rules_set_defaults). Results are static, in the arena, or borrowed from the
 * arguments. Any thread.
 */
#ifndef KAFKA_DEFAULTS_H
#define KAFKA_DEFAULTS_H

#include "kafka/configs/configs.h"

/*
 * Reads defaults for all topics: "message.max.bytes=5000000,cleanup.policy=[compact,delete]". A name is that
 * of a topic's or of a broker's setting. settings say which values are accepted. out is in the arena, and
 * borrows from text. ST_INVALID: problem_out says why; ST_NO_MEMORY.
 */
MUST_USE enum status kafka_topic_defaults(const struct kafka_settings *settings, struct arena *a,
                                          const char *text, struct setting_list *out,
                                          struct str *problem_out);

/* A broker resource of a request. */
struct broker_scope {
    const struct kafka *kafka;
    struct setting_list stored; /* backend_defaults */
    bool is_cluster;            /* the broker "", which stands for all; otherwise this node */
    const char *listed_acls;    /* the value of iggy.listed.acls for the client that asks; NULL: not shown */
};

/* The settings in name order. The cluster has only those that were set for it. ST_NO_MEMORY. */
MUST_USE enum status broker_configs_show(const struct broker_scope *scope,
                                         const struct kafka_listener *listener, struct arena *a,
                                         struct config_entry **out, int32_t *count_out);

/*
 * Translates edits to a part for the backend, perhaps without changes. Deleting an unknown key is accepted.
 * With problem_out: ST_INVALID for a key or value, ST_UNSUPPORTED for a list operation. Also ST_NO_MEMORY.
 */
MUST_USE enum status broker_configs_change(const struct broker_scope *scope, struct arena *a,
                                           const struct config_edits *edits,
                                           struct backend_configure_part *out, struct str *problem_out);

/* The rules of a topic without settings, for topic_rules_check. */
struct topic_rules default_rules(const struct kafka *k, struct setting_list stored);

/*
 * Refuses a change after which two settings contradict each other. A contradiction that was there before
 * does not block other changes. ST_INVALID: problem_out says why; ST_NO_MEMORY.
 */
MUST_USE enum status topic_rules_check(struct arena *a, const struct topic_rules *before,
                                       const struct topic_rules *after, struct str *problem_out);
#endif
