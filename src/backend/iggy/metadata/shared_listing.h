/*
 * The gateway's newest list of topics, and the loop that reads the next one (D2-95). The other loops follow that
 * one: they wait for its list. All loops ask as the gateway's own user, so any list serves each of them.
 *
 * This file has no I/O and no clock. Any thread, but a member belongs to one loop. Times are monotonic.
 */
#ifndef BACKEND_IGGY_METADATA_SHARED_LISTING_H
#define BACKEND_IGGY_METADATA_SHARED_LISTING_H

#include "backend/iggy/metadata/listing.h"

/*
 * After this time, a read no longer keeps other loops from their own: its loop or its session may hang. That
 * leaves them a part of the 250 ms that a Fetch waits for metadata in a cluster (D2-51).
 */
#define FOLLOW_MS ((int64_t)150)

/* One loop. It must stay in place until all loops have stopped. */
struct listing_member {
    struct op woken;      /* the owner calls op_init; `done` must call shared_listing_woken first */
    struct listing *seen; /* a counted reference, which the owner releases; NULL: none yet */

    /* Private, under the lock. */
    struct link link; /* among the followers */
    bool is_posted;
};

enum listing_step {
    LISTING_TAKE,  /* `seen` is a newer list now */
    LISTING_READ,  /* the member reads the next list, and must call shared_listing_end */
    LISTING_FOLLOW /* `woken` is posted when any read has ended */
};

/*
 * What a member does if `seen` is too old for it. may_read: it has no read under way.
 * With LISTING_FOLLOW and may_read, it must ask again at *due_ms_out, unless it is woken before.
 */
MUST_USE enum listing_step shared_listing_next(struct shared_listing *s, struct listing_member *member,
                                               bool may_read, int64_t now_ms, int64_t *due_ms_out);

/* After each read of a member, also of one that no other follows. Takes its own reference. NULL: it failed. */
void shared_listing_end(struct shared_listing *s, const struct listing_member *member, struct listing *list);

void shared_listing_woken(struct shared_listing *s, struct listing_member *member);

MUST_USE enum status shared_listing_new(struct shared_listing **out);
void shared_listing_free(struct shared_listing *s); /* after the loops have stopped; takes NULL */
#endif
