/*
 * The Iggy server's feed of metadata changes (from 0.12.2 on). One small request confirms everything that a loop knows about topics, which would
 * otherwise be read again. It needs a permission; without an answer, data is read again as with older servers.
 */
#ifndef BACKEND_IGGY_FEED_H
#define BACKEND_IGGY_FEED_H

#include "backend/iggy/metadata/waiters.h"

/*
 * Until when names, ids, settings and partitions that were requested at requested_ms are known to be true; requested_ms if the feed does not cover
 * them. Says nothing about messages. Monotonic times.
 */
int64_t feed_true_ms(const struct bridge_loop *l, int64_t requested_ms);

/*
 * Ask the feed whether data that was requested at requested_ms is still true. Returns true if w waits for that: retry runs after the answer.
 * Returns false if the feed cannot tell; then w has not changed.
 */
bool feed_wait(int64_t requested_ms, struct waiter *w, void (*retry)(struct waiter *w));

MUST_USE enum status feed_new(struct bridge_loop *l, struct feed **out);
void feed_free(struct feed *f); /* takes NULL */
#endif
