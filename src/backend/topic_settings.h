/*
 * What the settings of a topic mean, for both backends. Settings are stored as texts, which
 * kafka/configs has checked. A backend turns them into rules, layer by layer:
 *
 *   topic_rules_standard < the backend's options < topic_rules_set_defaults < the topic's own settings
 *
 * No function allocates or fails. Any thread.
 */
#ifndef BACKEND_TOPIC_SETTINGS_H
#define BACKEND_TOPIC_SETTINGS_H

#include "base/base.h"
#include "wire/records.h"

struct backend_setting {
    struct str key, value; /* value len -1: null */
};

/* Borrowed. Each key once. */
struct setting_list {
    const struct backend_setting *items;
    int32_t count;
};

#define BACKEND_REPLICAS_MAX 32

#define TOPIC_KEY_POLICY "cleanup.policy"
/* A backend stores the next three among the settings of a topic. Clients can neither set nor see them. */
#define TOPIC_KEY_REPLICAS   "server.replication.factor"
#define TOPIC_KEY_ASSIGNMENT "server.assignment" /* kafka/assignment.h */
#define TOPIC_KEY_KEEPS_ALL \
    "server.keeps.all" /* the topic got its policy from a release without compaction */

struct topic_rules {
    bool deletes;       /* the policy has "delete": retention applies */
    bool keys_required; /* the policy has "compact" */
    bool keeps_all;     /* TOPIC_KEY_KEEPS_ALL */
    bool compacts;      /* keys_required, and not keeps_all */
    bool append_time;   /* message.timestamp.type=LogAppendTime */
    bool recodes;       /* compression.type is not "producer": batches are stored in codec */
    enum codec codec;
    int64_t retention_ms, retention_bytes; /* below 0: no limit. Only with deletes */
    int64_t segment_bytes, segment_ms;
    int64_t message_bytes_max;           /* of a batch */
    int64_t before_ms_max, after_ms_max; /* between the time of a record and the clock */
    int64_t flush_messages, flush_ms;
    int64_t compaction_lag_ms_min, compaction_lag_ms_max, delete_retention_ms;
    double dirty_ratio_min;
    int64_t replicas_count; /* TOPIC_KEY_REPLICAS; 0: not stored */
};

/* Kafka's defaults, except that retention has no limit. */
struct topic_rules topic_rules_standard(void);

/* Applies one setting, or a list. A key without an effect, a null and a malformed number change nothing. */
void topic_rules_set(struct topic_rules *rules, struct str key, struct str value);
void topic_rules_set_all(struct topic_rules *rules, struct setting_list settings);

/*
 * Applies the defaults for all topics.
 * start   TOPIC_DEFAULTS
 * stored  set by clients, and above start. The key "retention.ms" is for all nodes; "7/retention.ms" is for
 *         node 7, and wins there
 */
void topic_rules_set_defaults(struct topic_rules *rules, struct setting_list start,
                              struct setting_list stored, int32_t node_id);

#define SETTING_NODE_PREFIX "%d/" /* printf format of that start of a key */

/* The value of a key; len -1: not set. */
struct str setting_value(struct setting_list settings, struct str key);

/* Sets timestamp_min and timestamp_max for batch_check. now_ms: the wall clock. */
void topic_rules_limit_times(const struct topic_rules *rules, int64_t now_ms, struct batch_limits *limits);
#endif
