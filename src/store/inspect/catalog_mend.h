/* Makes a salvaged catalog in memory usable for a server. No I/O; any thread. Calls fail with ST_NO_MEMORY. */
#ifndef STORE_CATALOG_MEND_H
#define STORE_CATALOG_MEND_H

#include "store/catalog/catalog.h"
#include "store/inspect/store_inspect.h"

#define CATALOG_NAME_BYTES 256

/*
 * Remove the rows that a start would refuse, and add the streams of all topics. Without the root user all users
 * are removed, so that the start creates a new one.
 * may_lack_users  certificates whose name has ACLs but no user are locked out
 */
MUST_USE enum status catalog_mend(struct catalog *c, const struct store_repair *rules, bool may_lack_users,
                                  bool *has_users_out);

/* The last step of catalog_mend: add the missing streams. first_name: for the stream 1. */
MUST_USE enum status catalog_add_streams(struct catalog *c, const char *first_name);

/* Whether the catalog has given this number to a topic that no longer exists. */
MUST_USE enum status catalog_has_deleted(struct catalog *c, struct topic_number topic, bool *out);

/* Whether a partition exists, or is listed for deletion. */
MUST_USE enum status catalog_has_directory(struct catalog *c, struct topic_number topic, int32_t partition,
                                           bool *out);

/* Take a topic, with its stream and settings, from another catalog, unless c has that number. */
MUST_USE enum status catalog_copy_topic(struct catalog *from, struct topic_number topic, struct catalog *c);

/* Let a topic have at least so many partitions. An unknown topic gets a new name and id, and no retention. */
MUST_USE enum status catalog_adopt(struct catalog *c, struct topic_number topic, int32_t partitions_count,
                                   char name_out[CATALOG_NAME_BYTES]);

/* A single value, cut to the room. False: it is empty or missing, or can't be read. */
bool catalog_read_value(struct catalog *c, const char *key, char out[CATALOG_NAME_BYTES]);

/* False: both catalogs have a cluster id, the ids differ, and they share no topic. */
bool catalog_is_related(struct catalog *a, struct catalog *b);

/* Whether `older` has this topic of c, and the partition has not been removed since. */
MUST_USE enum status catalog_has_same_partition(struct catalog *c, struct catalog *older,
                                                const struct catalog_topic *topic, int32_t partition,
                                                bool *out);
#endif
