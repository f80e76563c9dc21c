/*
 * Iggy's consumer groups. Names and ids are stored on disk. Members are only in memory: a member is a session and leaves when the session ends.
 *
 * assignment.h says which member owns which partition. A member learns its partitions from sync_group.
 *
 * Any thread. Functions that block on the disk say so; all others may run on an event loop.
 * Functions that return uint32_t return an Iggy error code (iggy/errors.h), 0: success. All can return 58: no memory.
 */
#ifndef IGGY_SERVER_GROUPS_H
#define IGGY_SERVER_GROUPS_H

#include <stdio.h>

#include "base/arena.h"
#include "iggy/message.h"
#include "iggy_server/assignment.h"
#include "store/store.h"

/* Limits of the server. Above them: error 5010. */
#define GROUPS_MAX             100000
#define GROUPS_MEMBERS_MAX     100000
#define GROUPS_PER_SESSION_MAX 1000
#define GROUPS_ASSIGNED_MAX    1000000 /* partitions of all groups that have members; 80 bytes each */

struct iggy_groups;

/* Loads the groups from the store. Blocks. ST_NO_MEMORY, and errors of the store. */
MUST_USE enum status groups_open(struct store *store, struct iggy_groups **out);
void groups_close(struct iggy_groups *g); /* takes NULL */

/* 5000: no group of the topic has this id; 5003: this name. */
MUST_USE uint32_t groups_find(struct iggy_groups *g, const struct topic *t, const struct iggy_identifier *id,
                              uint32_t *group_id_out);

/* What the session may do with the partition. OWNERSHIP_NONE also if it is no member, or the group is deleted. */
enum ownership groups_ownership(struct iggy_groups *g, const struct topic *t, uint32_t group_id,
                                uint64_t session_number, uint32_t partition);

/*
 * Call before a member gets a partition's messages, up to this offset. False: it may no longer poll the
 * partition, and must not get them. may_prefetch: see ASSIGNMENT_PREFETCHED_MS.
 */
MUST_USE bool groups_note_poll(struct iggy_groups *g, const struct topic *t, uint32_t group_id,
                               uint64_t session_number, uint32_t partition, int64_t offset,
                               bool may_prefetch);
/* Call after the group's offset was stored. A revoked partition may then go to its successor. */
void groups_note_commit(struct iggy_groups *g, const struct topic *t, uint32_t group_id, uint32_t partition);
/* Call after all messages of the topic were deleted. Its revoked partitions go to their successors. */
void groups_note_purge(struct iggy_groups *g, const struct topic *t);
/* Call after partitions were added or deleted. Without it, a group sees their number at its next use. */
void groups_note_resize(struct iggy_groups *g, const struct topic *t);

/* Round robin through the member's partitions, for polls that name no partition. False: it may poll none. */
bool groups_next_partition(struct iggy_groups *g, const struct topic *t, uint32_t group_id,
                           uint64_t session_number, uint32_t *partition_out);

/* A group with its members, or at most count_max groups of a topic by id, from first_id on. Results are in the arena. */
MUST_USE uint32_t groups_get(struct iggy_groups *g, const struct topic *t, const struct iggy_identifier *id,
                             struct arena *a, struct iggy_get_group_res *out);
MUST_USE uint32_t groups_list(struct iggy_groups *g, const struct topic *t, uint32_t first_id,
                              uint32_t count_max, struct arena *a, struct iggy_get_groups_res *out);

/* Blocks. 5004: the name exists; 5005: it is not 1..255 bytes long; 5010: too many groups; 2010: the topic was deleted. */
MUST_USE uint32_t groups_create(struct iggy_groups *g, const struct topic *t, struct str name,
                                uint32_t *group_id_out);
/* Deletes the group and its committed offsets. Blocks. 5000, 5003. */
MUST_USE uint32_t groups_delete(struct iggy_groups *g, const struct topic *t,
                                const struct iggy_identifier *id);

/* Has no effect on a member. now_ms: of clock_ms. 5000, 5003; 5010: too many members or assigned partitions. */
MUST_USE uint32_t groups_join(struct iggy_groups *g, const struct topic *t, const struct iggy_identifier *id,
                              uint64_t session_number, int64_t now_ms);
/* 5000, 5003; 5006: not a member. */
MUST_USE uint32_t groups_leave(struct iggy_groups *g, const struct topic *t, const struct iggy_identifier *id,
                               uint64_t session_number);
/*
 * The generation and the partitions that the member may poll, in the arena. is_member false: no such group, or
 * not a member. 5010: the topic has new partitions, and too many are assigned.
 */
MUST_USE uint32_t groups_sync(struct iggy_groups *g, const struct topic *t, const struct iggy_identifier *id,
                              uint64_t session_number, struct arena *a, struct iggy_sync_group_res *out);

/* The groups of a session, in the arena. */
MUST_USE uint32_t groups_of_session(struct iggy_groups *g, uint64_t session_number, struct arena *a,
                                    struct iggy_client_group **out, uint32_t *count_out);
/* A session that has ended leaves its groups. */
void groups_forget_session(struct iggy_groups *g, uint64_t session_number);
/* Drops the groups of a deleted topic, or with topic_id UINT32_MAX of a deleted stream. The store deletes its rows itself. */
void groups_forget_topic(struct iggy_groups *g, uint32_t stream_id, uint32_t topic_id);
uint32_t groups_count(struct iggy_groups *g);
/* Calls limit_write for the number of groups. */
void groups_write_limit(struct iggy_groups *g, FILE *to);
#endif
