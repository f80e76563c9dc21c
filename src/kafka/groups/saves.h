/*
 * Saves changed groups through the backend, and holds back the responses that depend on a save (D11-101).
 *
 * One save runs at a time, with all groups that have changed meanwhile. A group is saved whole, so a pause in
 * proportion to its size follows: the larger a group, the more of its changes share a save.
 *
 * Only for groups.c, which calls all functions on the coordinator's loop with its lock. Times are monotonic.
 */
#ifndef KAFKA_GROUP_SAVES_H
#define KAFKA_GROUP_SAVES_H

#include "backend/coordination.h"
#include "base/sorted.h"
#include "kafka/groups/groups.h"

#define GROUP_SAVE_BYTES_PER_MS 4096   /* of one group: sets the pause after its save */
#define GROUP_SAVE_PAUSE_MS_MAX 1000   /* also the pause after a failed save */
#define GROUP_SAVE_WAIT_MS      5000   /* the time that the backend has for a save */
#define GROUP_SAVES_MAX         100000 /* groups with unsaved changes */

/* Zeroed: saves nothing. The owner sets `coordination`, and calls op_init for call.op. */
struct group_saves {
    struct coordination *coordination; /* borrowed */
    struct coordination_save call;     /* its `done` must call group_saves_end */

    struct arena arena; /* of the call */
    struct sorted rows; /* struct save_row *, by name; owned */
    int64_t due_ms;
    bool is_saving, is_stopped;
    bool is_failing; /* without a cluster: the last save has failed, and the stored members are invalid */
    bool has_missed; /* a change got no row, so a group without a row may be unsaved */
};

/* After the loops have stopped. */
void group_saves_release(struct group_saves *s);

/* The group has changed, or was removed. */
void group_saves_note(struct group_saves *s, struct str group);

/* Whether all noted changes of the group are saved. */
bool group_saves_is_saved(const struct group_saves *s, struct str group);

/* Calls groups_job_end when the present state of the group is saved, or after setting job->refusal. */
void group_saves_wait(struct group_saves *s, struct str group, struct groups_job *job);

/* When group_saves_begin must be called next; INT64_MAX: never. */
int64_t group_saves_due_ms(const struct group_saves *s);

/* Starts a save if one is due. Not inside a call of the coordinator. */
void group_saves_begin(struct group_saves *s, const struct coordinator *c, int64_t now_ms);
void group_saves_end(struct group_saves *s, int64_t now_ms);

/* Discards the changes of groups at PLACE_ELSEWHERE. Their jobs end with GROUP_NOT_COORDINATOR. */
void group_saves_moved(struct group_saves *s, int64_t now_ms);

/* The same for all groups, for good. A running save continues. */
void group_saves_stop(struct group_saves *s);
#endif
