/*
 * The log of groups in Iggy (CLUSTER=on), as a table: (group, key) -> value. Each group is in a slot, and
 * one gateway at a time owns a slot. A tenure is one period in which this gateway owns a slot; its number is
 * never 0 and never used again. Call everything on cluster_log_loop, unless a comment says otherwise.
 */
#ifndef BACKEND_IGGY_CLUSTER_LOG_H
#define BACKEND_IGGY_CLUSTER_LOG_H

#include "backend/coordination.h"
#include "backend/iggy/core/iggy_impl.h"
#include "cluster/cluster.h"

/* The first byte of a key is its kind. This kind holds the members of a group; the hooks own all others. */
#define CLUSTER_LOG_MEMBERS 1

/* The members of all groups in a slot may grow to this size. The rest of the slot belongs to the hooks. */
#define CLUSTER_LOG_MEMBERS_BYTES_MAX (4 << 20)

struct cluster_log;

/* Before the loops run; cluster_log_join starts the log. Sets the backend's coordination. ST_NO_MEMORY. */
MUST_USE enum status cluster_log_new(struct bridge_loop *l, struct cluster_log **out);
void cluster_log_free(struct cluster_log *log); /* after the loops have stopped; takes NULL */

/* As iggy_backend_join and iggy_backend_leave. Both block, so do not call them on a loop. */
MUST_USE enum status cluster_log_join(struct cluster_log *log, const struct iggy_membership *membership,
                                      char reason_out[512]);
void cluster_log_leave(struct cluster_log *log);

/* Whether Iggy has confirmed this gateway's place in the list lately. Any thread, as the next three. */
bool cluster_log_has_lease(const struct cluster_log *log);
bool cluster_log_is_standby(const struct cluster_log *log); /* as cluster_is_standby */
bool cluster_log_is_gone(const struct cluster_log *log);    /* as iggy_backend_has_lost_log */
void cluster_log_write_metrics(const struct cluster_log *log, FILE *to);

/*
 * Whether the process has stood still for longer than a lease since a request arrived, or just before. The
 * request may then be much older, and its client may have gone on at another gateway (G-17). Any thread.
 */
bool cluster_log_was_away(const struct cluster_log *log, int64_t arrived_ms, int64_t now_ms);

/* Any thread, as the next function. */
struct bridge_loop *cluster_log_loop(const struct cluster_log *log);
enum group_place cluster_log_place(const struct cluster_log *log, int32_t slot, int64_t now_ms);

/* 0: this gateway does not own the slot, or still reads it. A tenure outlasts an expired lease. */
uint64_t cluster_log_tenure(const struct cluster_log *log, int32_t slot);

/* Has the confirmed writes. NULL: no tenure. Valid until the caller returns to its loop. */
const struct slot_table *cluster_log_table(const struct cluster_log *log, int32_t slot);

/* Measures the members of a slot. cluster_log_write_limits shows the fullest slot, on any thread. */
void cluster_log_gauge_members(struct cluster_log *log, int32_t slot);
void cluster_log_write_limits(const struct cluster_log *log, FILE *to);

/* As cluster_era; known before the first tenure. */
uint64_t cluster_log_era(const struct cluster_log *log);

/*
 * A cluster_write as an operation, with its statuses, and ST_TOO_BIG. The caller calls op_init, and sets
 * slot, tenure, changes, changes_count and deadline_ms.
 */
struct cluster_log_write {
    struct cluster_write;
    struct op op;
};
void cluster_log_write(struct cluster_log *log, struct cluster_log_write *w);

/* ---- slots that come and go ---- */

#define CLUSTER_LOG_EMPTYING_BYTES 64

/* No hook runs inside cluster_log_write. */
struct cluster_log_hooks {
    /* A tenure has begun, and the table is complete. The place becomes PLACE_HERE after this call. */
    void (*won)(struct cluster_log_hooks *hooks, int32_t slot);

    /*
     * The slot is about to be released, also at a stop. Its place is no longer PLACE_HERE, but writes may be
     * open, and new ones count. Call cluster_log_flushed, at once or later. The log waits a limited time.
     */
    void (*flush)(struct cluster_log_hooks *hooks, int32_t slot);

    /* The tenure has ended. Follows each `won`, at the latest at the stop. */
    void (*lost)(struct cluster_log_hooks *hooks, int32_t slot);

    /*
     * In a tenure: the group is about to be saved without members. True: `out` becomes part of that write, and
     * `emptied` follows with its status, possibly after the tenure. The key and the value are in `room`.
     */
    bool (*emptying)(struct cluster_log_hooks *hooks, struct str group,
                     uint8_t room[CLUSTER_LOG_EMPTYING_BYTES], struct slot_change *out);
    void (*emptied)(struct cluster_log_hooks *hooks, int32_t slot, enum status st);
};

/* Once, before the loops run. hooks: borrowed until the stop. */
void cluster_log_set_hooks(struct cluster_log *log, struct cluster_log_hooks *hooks);

/* No effect if the log does not wait for a flush of the slot. */
void cluster_log_flushed(struct cluster_log *log, int32_t slot);
#endif
