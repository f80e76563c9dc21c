/* The store's limits on things that accumulate (base/limit.h). The functions wait for no I/O. Any thread. */
#ifndef STORE_STORE_LIMITS_H
#define STORE_STORE_LIMITS_H

#include "base/limit.h"

struct store;

extern struct limit store_offsets_limit; /* bytes of memory */
extern struct limit store_streams_limit;
extern struct limit store_parts_limit;   /* names and partitions of all topics */
extern struct limit store_names_limit;   /* names that one topic has had since the start */
extern struct limit store_retired_limit; /* partitions that were removed from one topic since the start */

/* Calls limit_write for each of them. Reads two counters of each topic. */
void store_write_limits(struct store *s, FILE *to);

/* The highest number of topics in one stream, apart from the stream with this id. 0: there is no other. */
int32_t store_most_topics(struct store *s, uint32_t ignored_stream_id);
#endif
