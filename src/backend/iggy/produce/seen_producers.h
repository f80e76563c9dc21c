/*
 * The idempotent producers whose batches this gateway has stored, for backend_producers: Iggy has no command
 * that lists producers (D18-4). In memory, and shared by all loops. Any thread.
 */
#ifndef BACKEND_IGGY_SEEN_PRODUCERS_H
#define BACKEND_IGGY_SEEN_PRODUCERS_H

#include "backend/backend.h"

/* Pairs of producer and partition. At the limit, the pair that has been inactive longest is removed. */
#define SEEN_PRODUCERS_MAX 16384

struct seen_producers;

enum status seen_producers_new(struct seen_producers **out) MUST_USE; /* ST_NO_MEMORY */
void seen_producers_free(struct seen_producers *s);                   /* takes NULL */

/* Call this with each stored batch. Without a sequence number, or without memory, the batch is ignored. */
void seen_producers_note(struct seen_producers *s, const struct uuid *topic,
                         const struct backend_append_part *part);

/* Copies the producers of part->partition, which exists, into the arena and sets them in part. ST_NO_MEMORY. */
enum status seen_producers_list(struct seen_producers *s, const struct uuid *topic, struct arena *a,
                                struct backend_producers_part *part) MUST_USE;
#endif
