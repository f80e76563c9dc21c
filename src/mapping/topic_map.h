/*
 * Which Iggy topic each Kafka topic is stored in: the topic of the same name in a default stream, with exceptions from a file.
 * Built on one thread; after topic_map_seal, any thread may read.
 */
#ifndef MAPPING_TOPIC_MAP_H
#define MAPPING_TOPIC_MAP_H

#include "base/base.h"

/* An Iggy topic. Borrowed from the map, or from the name that was looked up. */
struct iggy_place {
    struct str stream, topic;
};

struct topic_map {
    struct str default_stream;        /* owned, as all texts, and terminated; length 0: not set */
    struct topic_map_entry *by_name;  /* owned; sorted by Kafka name after topic_map_seal */
    struct topic_map_place *by_place; /* owned; the same entries, sorted by Iggy topic */
    size_t entries_count, entries_room;
    char problem[512]; /* one sentence after ST_INVALID */
};

/*
 * Sets one key of the file.
 * topic  the Kafka name of [topics.NAME]; length -1: a key of the top level
 * key    "default_stream" at the top level; "stream" or "topic" of a topic
 * ST_INVALID: an unknown or repeated key, or an invalid name, as `problem` says; ST_NO_MEMORY.
 */
MUST_USE enum status topic_map_set(struct topic_map *m, struct str topic, struct str key, struct str value);

/*
 * Ends the changes. ST_INVALID: no default stream, a topic without stream or topic, or two Kafka names for one Iggy topic;
 * ST_NO_MEMORY.
 */
MUST_USE enum status topic_map_seal(struct topic_map *m);

/* Whether Kafka allows a topic of this name. Clients see no other topics. */
bool topic_map_is_kafka_name(struct str name);

/* The Iggy topic for a valid Kafka name, which must stay valid while out is used. */
void topic_map_find(const struct topic_map *m, struct str name, struct iggy_place *out);

/*
 * The Kafka name of an Iggy topic. False: it has none. shadowed_out: because an entry maps its name to another topic, so that no Kafka
 * client can reach this one (a start-up error, A-53).
 */
bool topic_map_name_of(const struct topic_map *m, const struct iggy_place *place, struct str *name_out,
                       bool *shadowed_out);

/* Iterates over the streams of the map, without repetitions, the default stream first. Begin with *at = 0. False: no more. */
bool topic_map_next_stream(const struct topic_map *m, size_t *at, struct str *out);

/* The number of a stream in that order, from 0; the number of all streams if the map does not have it. */
uint32_t topic_map_stream_number(const struct topic_map *m, struct str stream);

void topic_map_release(struct topic_map *m); /* takes zeroed, half-built and released maps */
#endif
