/*
 * Which topics have which external groups: one scan that serves all readers of a loop (D12-42).
 *
 * Each response of Iggy has the number of its last change of metadata, and creating or deleting a group, a
 * topic or a partition is such a change. So one small request shows whether the last scan is still true, also
 * if another gateway has made the change. Call everything on the loop.
 */
#ifndef BACKEND_IGGY_GROUP_INDEX_H
#define BACKEND_IGGY_GROUP_INDEX_H

#include "backend/iggy/groups/group_scan.h"

/* Counted. The public fields never change. */
struct group_index {
    struct listing *listing; /* a counted reference */
    struct sorted groups;    /* struct scanned_group, with its topics */

    /* private */
    int32_t refs;
    struct arena memory;
    uint64_t change;      /* Iggy's number before the scan; 0: unknown */
    int64_t began_ms;     /* when that number was requested */
    int64_t confirmed_ms; /* the index has all changes that were made before this time */
};

/*
 * in   newer_than_ms  the index has each change that Iggy had acknowledged at this time
 *      deadline_ms
 *      needs_all      otherwise the caller needs only groups that it can name
 * out  op.status      as of a group_scan
 *      index          a counted reference. nullptr with an error; also with ST_OK unless needs_all is set: then
 *                     the caller asks the topics for its names, which costs less than a scan of all groups
 */
struct group_index_lookup {
    struct waiter;
    bool needs_all;
    struct group_index *index;
};
void group_index_get(struct bridge_loop *l, struct group_index_lookup *lookup, op_fn *done);

/* nullptr: no topic has the group. Valid as long as the index. */
const struct scanned_group *group_index_find(const struct group_index *index, struct str group);

void group_index_unref(struct group_index *index); /* takes nullptr */

/* One for each loop. ST_NO_MEMORY. */
MUST_USE enum status group_indexer_new(struct bridge_loop *l, struct group_indexer **out);
void group_indexer_free(struct group_indexer *indexer); /* after the loop has stopped; takes nullptr */
#endif
