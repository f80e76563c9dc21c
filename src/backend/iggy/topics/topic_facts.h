/* What the Iggy server says about a topic, in one form for all its versions, and how Kafka's settings become those of Iggy. */
#ifndef BACKEND_IGGY_TOPIC_FACTS_H
#define BACKEND_IGGY_TOPIC_FACTS_H

#include "backend/iggy/iggy_impl.h"
#include "backend/topic_use.h"

#define OFFSETS_TOPIC "__kafka_offsets" /* Kafka's name of the topic in groups/offsets_topic.h */

struct topic_facts {
    /* Kafka's. Derived from the cluster, the stream, the topic's number and its creation time, so a recreated topic has another id. */
    struct uuid id;
    uint32_t stream; /* topic_map_stream_number */
    uint32_t topic_id, partitions_count;
    uint64_t created_us;
    uint64_t message_expiry_us, max_topic_size;      /* IGGY_NEVER: unlimited; 0: the server's default */
    uint64_t segment_size;                           /* 0: unknown */
    bool expiry_is_set, size_is_set, segment_is_set; /* by a client */
    bool is_internal;                                /* OFFSETS_TOPIC */
    bool persisted;         /* messages are on stable storage before they are acknowledged */
    int32_t replicas_count; /* copies of each partition */
};

/* version: of the layout of t. stream: one of the topic map. */
void topic_facts_of(const struct bridge *b, uint32_t version, struct str stream, const struct iggy_topic *t,
                    struct topic_facts *out);

/*
 * access_may for a topic, and for a name without a topic. On a loop.
 * ST_BAD_NAME: no Kafka client may create, write, change or delete OFFSETS_TOPIC (D12-25)
 */
enum status facts_may(struct topic_use use, const struct topic_facts *f) MUST_USE;
enum status name_may(const struct bridge *b, struct topic_use use, struct str name) MUST_USE;

/*
 * Kafka's settings of the topic (D9-4): retention.ms, retention.bytes, segment.bytes, flush.messages, and with accept_compact cleanup.policy. A retention time that
 * is not a whole number of milliseconds has the value null.
 * out  settings and defaults, in the arena
 * ST_NO_MEMORY
 */
enum status topic_facts_settings(const struct topic_facts *f, bool accept_compact, struct arena *a,
                                 struct backend_topic *out) MUST_USE;

/* A new topic. */
struct topic_plan {
    const struct backend_setting *settings; /* Kafka's; borrowed */
    int32_t settings_count, partitions_count;
    int32_t replicas_count; /* 0: the server chooses */
    bool save_at_once;      /* otherwise the server first collects a thousand messages in memory */
    bool by_fsync;          /* the server has the option enforce_fsync in place of durability */
};

/*
 * Servers of 0.11 have one of two options for durability, and refuse the other one. Returns true if the
 * CreateTopic r has ended for that reason. Then the plan was changed: send it again.
 */
bool topic_plan_adapt(struct topic_plan *plan, const struct iggy_request *r) MUST_USE;

/*
 * Write the options of a new topic as TLVs. Returns their size.
 *
 *   retention.ms                        message_expiry
 *   retention.bytes (of one partition)  max_topic_size (of all), and a smaller segment_size if it is less than one segment
 *   segment.bytes                       segment_size, the next lower one that Iggy allows
 *   cleanup.policy without delete       neither time nor size is limited (D6-14)
 *   flush.messages=1, flush.ms=0        durability=persisted, or enforce_fsync for each message
 *
 * Iggy has no other settings of Kafka. Where the plan has none, the settings of b apply.
 */
#define TOPIC_OPTIONS_BYTES_MAX 256
int32_t topic_options_write(const struct bridge *b, const struct topic_plan *plan,
                            uint8_t out[TOPIC_OPTIONS_BYTES_MAX]);

/*
 * Write an update of a topic. Settings become options as above, but the size of segments cannot change. A setting that is removed gets the
 * server's default.
 * f        the topic before the update
 * version  of the server's layouts
 * ST_INVALID: retention.bytes is less than one segment, which the server always keeps
 */
struct topic_changes {
    const struct backend_change *changes;
    int32_t count;
    bool
        accept_compact; /* a topic without limits is a compacted one, and stays so when its retention changes (D6-14) */
};
struct topic_update {
    uint8_t options[TOPIC_OPTIONS_BYTES_MAX];
    int32_t options_len;
    struct iggy_reset_option reset[2]; /* none before 0.12 */
    uint32_t reset_count;
};
enum status topic_update_write(const struct topic_facts *f, uint32_t version,
                               const struct topic_changes *changes, struct topic_update *out) MUST_USE;

/* The max_topic_size with which each of this many partitions keeps as much as one of f does. Never less than now. */
uint64_t topic_size_for(const struct topic_facts *f, uint32_t partitions_count);

/* Write an update that only sets max_topic_size. */
void topic_update_size(uint64_t size_bytes, struct topic_update *out);
#endif
