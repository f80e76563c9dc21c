/* The file of IGGY_KAFKA_TOPIC_MAP_PATH: default_stream, and [topics.NAME] tables with stream and topic. */
#ifndef CONFIG_TOPIC_MAP_FILE_H
#define CONFIG_TOPIC_MAP_FILE_H

#include "mapping/topic_map.h"

#define TOPIC_MAP_REASON_BYTES 768

/*
 * Read the topic map at path. If path is NULL, the map has only the default stream.
 *
 * out         zeroed; call topic_map_release, after an error as well
 * reason_out  on failure one sentence, with path and line if possible
 * Returns ST_OK, ST_INVALID or ST_NO_MEMORY. Blocks.
 */
MUST_USE enum status topic_map_load(const char *path, const char *default_stream, struct topic_map *out,
                                    char reason_out[TOPIC_MAP_REASON_BYTES]);
#endif
