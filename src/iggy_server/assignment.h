/*
 * Which member of an Iggy consumer group owns which partition (L-63, L-64).
 *
 * A member that joins takes partitions from the members that have more than their share. If the group has polled
 * messages of such a partition and not committed them, the partition is revoked first: its owner may commit but
 * not poll, and the successor gets it after that commit or after a timeout. When a member leaves or the number of
 * partitions changes, all partitions are assigned round robin at once.
 *
 * No I/O, no clock and no lock: the caller serializes the calls.
 */
#ifndef IGGY_SERVER_ASSIGNMENT_H
#define IGGY_SERVER_ASSIGNMENT_H

#include "base/list.h"
#include "base/sorted.h"
#include "iggy/message.h"

/* A revocation ends after this time without the commit. It is the default of Iggy's `rebalancing_timeout`. */
#define ASSIGNMENT_REVOCATION_MS 30000

/*
 * If the messages may be prefetched, it also ends after this time without any commit of the partition. Readers
 * of protocol 0.12 drop what they have prefetched of a revoked partition, so its last commit never comes.
 */
#define ASSIGNMENT_PREFETCHED_MS 5000

/* A member. It is the caller's memory, which must stay from assignment_join to assignment_leave. */
struct assignee {
    uint32_t id;                /* the lowest number that was free in the group */
    struct link partitions;     /* that it owns, in the order in which it got them */
    uint32_t pollable_count;    /* of those, the ones that are not revoked */
    uint32_t revoked_count;     /* and the others */
    uint32_t awaited_count;     /* revoked partitions of which it is the successor */
    struct assignee *next_idle; /* during a join: the ring of the members that get partitions */
};

/* All fields may be read. It must not be moved after assignment_init. */
struct iggy_assignment {
    uint64_t generation;                   /* increases with each change */
    struct sorted members;                 /* struct assignee, by id */
    struct assigned_partition *partitions; /* owned; by partition id */
    uint32_t partitions_count;
    struct link revocations; /* the oldest first */
    int64_t deadline_ms;     /* no revocation times out before it */
};

/* What a member may do with a partition. Each level includes the one before it. */
enum ownership { OWNERSHIP_NONE, OWNERSHIP_COMMIT, OWNERSHIP_POLL };

/* Reads the group's committed offsets. read returns that of the last consumed message; -1: there is none. */
struct committed_offsets {
    int64_t (*read)(const struct committed_offsets *offsets, uint32_t partition);
};

/* Without members and partitions. */
void assignment_init(struct iggy_assignment *a);
void assignment_release(struct iggy_assignment *a);

/*
 * Sets the number of partitions, and assigns them round robin. It does not change the generation of an assignment
 * without members. ST_NO_MEMORY, only if the number grows: nothing has changed.
 */
MUST_USE enum status assignment_resize(struct iggy_assignment *a, uint32_t partitions_count);

/* now_ms is monotonic. ST_NO_MEMORY: nothing has changed. */
MUST_USE enum status assignment_join(struct iggy_assignment *a, struct assignee *m,
                                     const struct committed_offsets *offsets, int64_t now_ms);
void assignment_leave(struct iggy_assignment *a, struct assignee *m);

/* partition may be any number. */
enum ownership assignment_ownership(const struct iggy_assignment *a, const struct assignee *m,
                                    uint32_t partition);

/* Writes the partitions of which m has at least this ownership, and returns their number. */
uint32_t assignment_list(const struct iggy_assignment *a, const struct assignee *m, enum ownership least,
                         struct iggy_number *out);

/* The partition's owner, which has OWNERSHIP_POLL, gets the messages up to this offset. */
void assignment_note_poll(struct iggy_assignment *a, uint32_t partition, int64_t offset, bool may_prefetch);

/* Ends the partition's revocation if the polled messages are committed now. partition may be any number. */
void assignment_note_commit(struct iggy_assignment *a, uint32_t partition,
                            const struct committed_offsets *offsets, int64_t now_ms);

/* All messages were deleted, so no commit is outstanding. Ends all revocations. */
void assignment_note_purge(struct iggy_assignment *a);

/* Ends the revocations that have timed out. */
void assignment_expire(struct iggy_assignment *a, int64_t now_ms);
#endif
