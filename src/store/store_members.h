/*
 * The members of Kafka groups, as rows of the catalog whose bytes the store does not look into.
 *
 * A start discards all rows if the last save has failed, or if records may have been lost: a member that has
 * to join again gives up its position, which may be beyond the surviving records.
 *
 * All calls block, and can be made on any thread. Errors: ST_IO, ST_NO_SPACE, ST_READ_ONLY, ST_CORRUPT,
 * ST_NO_MEMORY.
 */
#ifndef STORE_STORE_MEMBERS_H
#define STORE_STORE_MEMBERS_H

#include "store/store.h"

struct store_members {
    struct str group;
    struct bytes state; /* length 0: the row is removed */
};

/* Gets one row, borrowed until it returns. Another status than ST_OK ends the list. */
typedef enum status store_members_fn(void *arg, const struct store_members *row);

/* Calls fn for each row, and returns its status. fn must not call the store. */
MUST_USE enum status store_each_members(struct store *s, store_members_fn *fn, void *arg);

/* Gives the nth row of a save. */
typedef struct store_members store_members_at_fn(const void *arg, int32_t nth);

/*
 * One transaction, on stable storage at the return. After an error, the next call must have all groups that
 * have changed since the last success.
 */
MUST_USE enum status store_members_save(struct store *s, store_members_at_fn *at, const void *arg,
                                        int32_t count);

/* Whether the start has discarded rows because records may have been lost. */
bool store_members_were_dropped(const struct store *s);
#endif
