/*
 * The options of a topic as Iggy clients see them, and as the store keeps them: settings with a key and a value, both text.
 *
 * Options that the log obeys are kept under Kafka's names, so that both kinds of clients see the same values: segment_size as segment.bytes,
 * message_expiry as retention.ms (rounded up), and max_topic_size as retention.bytes, divided by the number of partitions. The exact values are kept
 * as iggy.message_expiry and iggy.max_topic_size, and are ignored after a Kafka client has changed the setting. Other options are kept as iggy.KEY.
 */
#ifndef IGGY_SERVER_TOPIC_OPTIONS_H
#define IGGY_SERVER_TOPIC_OPTIONS_H

#include "backend/topic_settings.h"
#include "base/arena.h"
#include "iggy/message.h"
#include "store/store.h"

/* All settings of a topic, in the arena. */
struct topic_settings {
    struct arena *arena;
    struct store_setting *items;
    int32_t count, room;
    uint64_t version; /* of the topic's settings when they were read */
    bool no_memory;
};

struct topic_patch {
    struct bytes options;
    const struct iggy_reset_option *reset;
    uint32_t reset_count;
    uint32_t version, partitions_count; /* version: the client's protocol */
    bool created;                       /* the topic is being created */
    const struct topic_rules *rules;    /* that apply before the change; NULL for a new topic */
    struct str name;                    /* out: the new name in options (0.12), borrowed; len -1: none */
};

/* Reads the settings of t. NULL: a new topic, which has none. */
void topic_settings_load(struct topic_settings *s, struct arena *a, const struct topic *t);

/*
 * Changes the settings as the client asks. 0; an error of options_check; 58: no memory, also in topic_settings_load; 4042: a value is not
 * allowed; 2014: the name is no text; 2018: replication_factor; 1019: max_topic_size falls below segment_size; 3: an update of 0.12 that changes
 * nothing.
 */
uint32_t topic_settings_apply(struct topic_settings *s, struct topic_patch *patch);

/* Fills in the fields of a topic that show its options, with the values that apply. They are in the arena. ST_NO_MEMORY. */
MUST_USE enum status topic_options_show(const struct topic *t, const struct topic_rules *rules,
                                        uint32_t version, struct arena *a, struct iggy_topic *out);
#endif
