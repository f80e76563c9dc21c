/*
 * The offsets of external groups that this gateway has last stored (D12-40). They show which commits may be
 * repetitions. Another gateway may have changed an offset since, so only a read from Iggy can confirm that.
 *
 * The table has a limit, and a missing entry only costs a write. No I/O; any thread.
 */
#ifndef BACKEND_IGGY_LAST_COMMITS_H
#define BACKEND_IGGY_LAST_COMMITS_H

#include "base/base.h"
#include "base/cache.h"

struct last_commits;

/* One change of one offset. The fields are private. */
struct last_commit {
    struct cache_key key;
    uint64_t number;
};

/*
 * Begins a change of an offset, before its request is sent. topic: the id of its incarnation.
 * Returns the offset of the previous change if Iggy has acknowledged that change. Returns -1 if it has failed,
 * is under way or in doubt, has deleted the offset, or is not in the table.
 */
int64_t last_commits_begin(struct last_commits *all, struct str group, const struct uuid *topic,
                           int32_t partition, struct last_commit *out);

/* Iggy has this offset now. No effect if a later change of the offset has begun. */
void last_commits_confirm(struct last_commits *all, const struct last_commit *change, int64_t offset);

/* Call it before the group is deleted: no change that has begun until now counts as acknowledged. */
void last_commits_forget(struct last_commits *all, struct str group);

MUST_USE enum status last_commits_new(struct last_commits **out); /* ST_NO_MEMORY */
void last_commits_free(struct last_commits *all);                 /* takes NULL */
#endif
