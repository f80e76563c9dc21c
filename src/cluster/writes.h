/* The open writes of a slot, and the body of the owner's next record: copies of old keys, then writes. */
#ifndef CLUSTER_WRITES_H
#define CLUSTER_WRITES_H

#include "cluster/context.h"
#include "cluster/fold.h"

struct slot_writes {
    struct cluster_context *context;
    const struct slot_fold *fold;
    struct link queued, chosen; /* chosen: in the record that is under way */
    int32_t copies_count;       /* in that record */
    int64_t deadline_ms;        /* no write has an earlier one */
};

void writes_init(struct slot_writes *w, struct cluster_context *x, const struct slot_fold *fold);

/* ST_TOO_BIG. */
MUST_USE enum status writes_add(struct slot_writes *w, struct cluster_write *write);

bool writes_are_open(const struct slot_writes *w);

/* Whether writes or copies need a record. */
bool writes_are_due(const struct slot_writes *w);

/* Choose the next body, and return its size. Writes that would overfill the table end here. */
int64_t writes_choose(struct slot_writes *w);

/* Encode the chosen body, and return its end. */
uint8_t *writes_put(const struct slot_writes *w, uint8_t *at);

/* The chosen writes end with ST_OK, or return to the front of the queue. */
void writes_settle(struct slot_writes *w, bool have_counted);

/* End the writes whose deadline has passed, or all writes. */
void writes_expire(struct slot_writes *w);
void writes_fail(struct slot_writes *w, enum status st);
#endif
