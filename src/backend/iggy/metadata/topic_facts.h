/* What the Iggy server says about a topic, in one form for all its versions, and how Kafka's settings become those of Iggy. */
#ifndef BACKEND_IGGY_TOPIC_FACTS_H
#define BACKEND_IGGY_TOPIC_FACTS_H

#include "backend/iggy/core/iggy_impl.h"
#include "backend/topic_use.h"

#define OFFSETS_TOPIC "__kafka_offsets" /* Kafka's name of the topic in groups/offsets_topic.h */

struct topic_facts {
    /* Kafka's. Derived from the cluster, the stream, the topic's number and its creation time, so a recreated topic has another id. */
    struct uuid id;
    uint32_t stream; /* topic_map_stream_number */
    uint32_t topic_id, partitions_count;
    uint64_t created_us;
    uint64_t messages_count, size_bytes;             /* of all partitions */
    uint64_t message_expiry_us, max_topic_size;      /* IGGY_NEVER: unlimited; 0: the server's default */
    uint64_t segment_size;                           /* 0: unknown */
    bool expiry_is_set, size_is_set, segment_is_set; /* by a client */
    bool keeps_options;                              /* protocol 0.11: a removed option can stay set */
    bool is_internal;                                /* OFFSETS_TOPIC */
    bool persisted;               /* messages are on stable storage before they are acknowledged */
    bool persists_offsets;        /* the same for the offsets that Iggy stores for groups */
    bool is_persisted_by_default; /* it has the options that TOPIC_DURABILITY=auto gives it */
    bool relies_on_replicas;      /* it has several, which is enough for TOPIC_DURABILITY=replicated */
    bool is_buffered;             /* a kill of Iggy can lose acknowledged messages, however old they are */
    bool refuses_acks_all;        /* that holds for its only replica, and no setting accepts it (D1-60) */
    bool may_skip_offsets;        /* after a kill, Iggy continues behind the offsets that it has reserved */
    int32_t replicas_count;       /* copies of each partition */
};

/* Whether both describe the same topic, with the same number of partitions. */
static inline bool facts_have_same_partitions(const struct topic_facts *a, const struct topic_facts *b) {
    return uuid_equal(&a->id, &b->id) && a->partitions_count == b->partitions_count;
}

/* Whether both are of one topic, and show no message added or removed. */
static inline bool facts_have_same_messages(const struct topic_facts *a, const struct topic_facts *b) {
    return facts_have_same_partitions(a, b) && a->messages_count == b->messages_count &&
           a->size_bytes == b->size_bytes;
}

/* Whether Iggy deletes messages of the topic by their age or size. Its own defaults are unlimited. */
static inline bool facts_have_retention(const struct topic_facts *f) {
    return (f->message_expiry_us != 0 && f->message_expiry_us != IGGY_NEVER) ||
           (f->max_topic_size != 0 && f->max_topic_size != IGGY_NEVER);
}

/* version: of the layout of t. stream: one of the topic map. */
void topic_facts_of(const struct bridge *b, uint32_t version, struct str stream, const struct iggy_topic *t,
                    struct topic_facts *out);

/* Whether the gateway refuses acks=all for a buffered topic with replicas_count replicas. Any thread. */
bool bridge_guards_acks_all(const struct bridge *b, int32_t replicas_count);

/* For a client and for the log. */
#define VOLATILE_SOLUTION \
    "replace the topic by a persisted one, or start the gateway with IGGY_KAFKA_ACCEPT_VOLATILE=true"

/*
 * Warns that these topics have is_buffered, unless the process has done so before or
 * TOPIC_DURABILITY is buffered.
 * names: of the first ones, for the log. Any thread.
 */
void topics_warn_of_buffers(struct bridge *b, struct str names, int64_t count);

/*
 * access_may for a topic, and for a name without a topic. On a loop.
 * ST_BAD_NAME: no Kafka client may create, write, change or delete OFFSETS_TOPIC (D12-25)
 */
MUST_USE enum status facts_may(struct topic_use use, const struct topic_facts *f);
MUST_USE enum status name_may(const struct bridge *b, struct topic_use use, struct str name);

#define KEY_RETENTION_MS    STR("retention.ms")
#define KEY_RETENTION_BYTES STR("retention.bytes")
#define RETENTION_OF_IGGY   INT64_MIN /* in struct topic_rules: the Iggy server's default applies */
#define FACTS_SETTINGS_MAX  6

/* 136 years. A longer retention.ms is unlimited in Iggy, which adds it to a time without a check (D6-11). */
#define RETENTION_MS_MAX ((int64_t)UINT32_MAX * 1000)
/* Such a retention.ms is stored as -1, and this key has the value that reads back. */
#define KEY_RETENTION_MS_LONG STR("server.retention.ms.long")

/* The rules of a topic without any settings or defaults. Sizes and times of records have no limit. */
struct topic_rules bridge_rules(const struct bridge *b);

/* Whether these rules make a new topic persisted (D6-19). */
static inline bool rules_ask_for_sync(const struct topic_rules *rules) {
    return rules->flush_messages == 1 || rules->flush_ms == 0;
}

/* Whether this setting alone does so. */
bool setting_asks_for_sync(struct backend_setting setting);

/*
 * Removes the settings without effect from a topic's view: flush.messages=1 and flush.ms=0 if the topic is not
 * persisted, and a default cleanup.policy without delete while Iggy still applies the topic's retention.
 * defaults  the rules of a topic without own settings
 * view      of settings_view
 */
void topic_view_correct(const struct topic_facts *f, const struct topic_rules *defaults,
                        struct backend_topic *view);

/* Whether Iggy's limit is the one that results from these rules. */
bool topic_expiry_follows(const struct topic_facts *f, const struct topic_rules *rules);
bool topic_size_follows(const struct topic_facts *f, const struct topic_rules *rules);

/*
 * Iggy's values as Kafka's settings (D9-4): retention.ms, retention.bytes, segment.bytes, flush.messages, and with accept_compact cleanup.policy. A retention time that
 * is not a whole number of milliseconds has the value null. Below one millisecond it is 0, which Apache's gateway stores as one microsecond.
 * out  settings and defaults, in the arena, each with room for FACTS_SETTINGS_MAX
 * ST_NO_MEMORY
 */
MUST_USE enum status topic_facts_settings(const struct topic_facts *f, bool accept_compact, struct arena *a,
                                          struct backend_topic *out);

/* A new topic. */
struct topic_plan {
    const struct backend_setting *settings; /* Kafka's; borrowed */
    const struct topic_rules *defaults;     /* borrowed; NULL: bridge_rules */
    int32_t settings_count, partitions_count;
    int32_t replicas_count; /* 0: the server chooses */
};

/*
 * Write the options of a new topic as TLVs. Returns their size.
 *
 *   retention.ms                        message_expiry
 *   retention.bytes (of one partition)  max_topic_size (of all), and a smaller segment_size if it is less than one segment
 *   segment.bytes                       segment_size, the next lower one that Iggy allows
 *   cleanup.policy without delete       neither time nor size is limited (D6-14)
 *   flush.messages=1, flush.ms=0        durability=persisted
 *   otherwise                           what TOPIC_DURABILITY needs on this server (D6-20, D6-22)
 *
 * Iggy has no other settings of Kafka. Where the plan has none, its defaults apply.
 */
#define TOPIC_OPTIONS_BYTES_MAX 256
int32_t topic_options_write(const struct bridge *b, const struct topic_plan *plan,
                            uint8_t out[TOPIC_OPTIONS_BYTES_MAX]);

/* NULL: no change has this key. */
const struct backend_change *change_find(const struct backend_change *changes, int32_t count, struct str key);

/*
 * Write an update of a topic. Settings become options as above, but the size of segments cannot change, and
 * the size limit is at least one segment. Limits that the changes do not concern are left out.
 * f        the topic before the update
 * version  of the server's layouts
 */
struct topic_changes {
    const struct backend_change *changes;
    int32_t count;
    struct setting_list shown; /* the topic's own settings before the changes */
    struct topic_rules before, after;
};
struct topic_update {
    uint8_t options[TOPIC_OPTIONS_BYTES_MAX];
    int32_t options_len;
    struct iggy_reset_option reset[2];
    uint32_t reset_count;
    bool sets_expiry, sets_size; /* afterwards this limit follows from the rules */
};
void topic_update_write(const struct topic_facts *f, uint32_t version, const struct topic_changes *changes,
                        struct topic_update *out);

/*
 * Before 0.12, the value 0 means the server's default. Our listener applies it, but Iggy 0.9 ignores it. So an
 * update first lifts the limit. True: the update now has the zeros; send it again.
 */
MUST_USE bool topic_update_continue(struct topic_update *update, uint32_t version);

/* The max_topic_size with which each of this many partitions keeps as much as one of f does. Never less than now. */
uint64_t topic_size_for(const struct topic_facts *f, uint32_t partitions_count);

/* Write an update that only sets max_topic_size. */
void topic_update_size(uint64_t size_bytes, struct topic_update *out);
#endif
