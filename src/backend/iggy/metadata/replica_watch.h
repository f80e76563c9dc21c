/*
 * The health of all partitions that Kafka clients can see, in front of several nodes with protocol 0.12 (D4-31).
 *
 * Health changes without a change of metadata, so neither the cached topics nor the feed show it, and a list of
 * topics lacks it. The first loop therefore reads the topics in turn, whether or not clients ask.
 */
#ifndef BACKEND_IGGY_METADATA_REPLICA_WATCH_H
#define BACKEND_IGGY_METADATA_REPLICA_WATCH_H

#include "backend/iggy/metadata/listing.h"

/* Sets b->replica_watch. ST_NO_MEMORY. */
MUST_USE enum status replica_watch_new(struct bridge *b);
void replica_watch_free(struct replica_watch *w); /* after the loops have stopped; takes NULL */

/* Once, when the loops run. The watch ends with its loop. Any thread. */
void replica_watch_start(struct bridge *b);

/* Sets topic->health, in the arena, from its name, id and two counts. Any thread. ST_NO_MEMORY. */
MUST_USE enum status replica_watch_fill(struct replica_watch *w, struct arena *a,
                                        struct backend_topic *topic);

/* Whether that health has the partition as offline. Any thread. */
bool replica_watch_is_offline(struct replica_watch *w, struct str name, const struct uuid *id,
                              int32_t partition);

/* The list of topics of the last round, a counted reference. NULL: none. Any thread. */
MUST_USE struct listing *replica_watch_listing(struct replica_watch *w);

/* Not known before each topic was read once, and while Iggy cannot be asked. Any thread. */
struct backend_health replica_watch_sums(struct replica_watch *w);
#endif
