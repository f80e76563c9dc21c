/*
 * Counts the topics of the default stream, which Iggy limits (D6-23). From 80 % of the limit on, it warns, and
 * creates OFFSETS_TOPIC, which the first commit could not create in a full stream. The work runs on the first
 * loop. All functions except new and free are for any thread.
 */
#ifndef BACKEND_IGGY_STREAM_ROOM_H
#define BACKEND_IGGY_STREAM_ROOM_H

#include <stdio.h>

#include "backend/iggy/core/iggy_impl.h"

/* Sets b->stream_room, after b->per_loop is built. The first count is that of the start. ST_NO_MEMORY. */
MUST_USE enum status stream_room_new(struct bridge *b);

/* After the loops have stopped. Takes NULL. */
void stream_room_free(struct stream_room *room);

/* Begins to count every few minutes, until the loop stops. Call it once, while the loops run. */
void stream_room_watch(struct bridge *b);

/* Notes an attempt of this gateway to create a topic. Many attempts cause a count before its time. */
void stream_room_note_creation(struct bridge *b);

/* Writes the sample of the limit stream_topics, from the last count. */
void stream_room_write_limit(const struct bridge *b, FILE *to);
#endif
