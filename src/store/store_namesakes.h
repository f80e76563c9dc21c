/* Topics of one name in several streams. */
#ifndef STORE_STORE_NAMESAKES_H
#define STORE_STORE_NAMESAKES_H

#include "store/store.h"

/* A search looks into this many streams, the oldest ones, so that a client cannot keep a loop busy with it. */
#define STORE_NAMESAKE_STREAMS_MAX 100

/* Finds a stream other than `except` with a topic of this name. False: none was found. Allowed on a loop. */
bool store_stream_with_topic(struct store *store, struct str except, struct str topic,
                             struct stream_info *out);
#endif
