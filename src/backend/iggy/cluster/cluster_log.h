/*
 * The log of groups in Iggy (CLUSTER=on), as a table: (group, key) -> value. Each group belongs to a slot, and
 * one gateway at a time owns a slot. A tenure is one period in which this gateway owns a slot; its number is
 * never 0 and never used again. Call everything on cluster_log_loop, unless a comment says otherwise.
 */
#ifndef BACKEND_IGGY_CLUSTER_LOG_H
#define BACKEND_IGGY_CLUSTER_LOG_H

#include "backend/coordination.h"
#include "backend/iggy/iggy_impl.h"

#define CLUSTER_LOG_SLOTS 16

/* The first byte of a key is its kind. This kind holds the members of a group; the hooks own all others. */
#define CLUSTER_LOG_MEMBERS 'm'

struct cluster_log;

/* Any thread, as the next two. */
struct bridge_loop *cluster_log_loop(const struct cluster_log *log);
int32_t cluster_log_slot(struct str group); /* from 0 */
enum group_place cluster_log_place(const struct cluster_log *log, int32_t slot, int64_t now_ms);

/* 0: this gateway does not own the slot, or still reads it. A lease that has run out does not end a tenure. */
uint64_t cluster_log_tenure(const struct cluster_log *log, int32_t slot);

/* ---- reading: only in a tenure. The table has confirmed writes. Results are valid until the loop goes on ---- */

/* False: the key has no value. */
bool cluster_log_get(const struct cluster_log *log, struct str group, struct bytes key, struct bytes *out);

/* Visits the entries of a group, or with STR_NULL those of the slot, group by group. fn may start writes. */
typedef void cluster_log_fn(void *user, struct str group, struct bytes key, struct bytes value);
void cluster_log_walk(const struct cluster_log *log, int32_t slot, struct str group, cluster_log_fn *fn,
                      void *user);

/* ---- writing ---- */

struct cluster_log_change {
    struct bytes key;
    struct bytes value; /* length 0: delete the key */
};

/*
 * Changes keys of one group. The writes of a slot count in the order of the calls, and many share one append.
 * Everything is borrowed until done. op: op_init'ed by the caller, on cluster_log_loop.
 *
 * op.status  ST_OK               the changes count, and the table has them
 *            ST_NOT_COORDINATOR  the tenure has ended
 *            ST_TIMED_OUT        the changes may still count
 *            ST_TOO_BIG, ST_NO_SPACE, ST_UNAVAILABLE, ST_NO_MEMORY  refused at a limit; nothing has changed
 */
struct cluster_log_write {
    struct op op;
    uint64_t tenure;
    struct str group;
    const struct cluster_log_change *changes;
    int32_t changes_count; /* at least 1 */
    int64_t deadline_ms;   /* monotonic */

    uint64_t ticket; /* private */
};
void cluster_log_write(struct cluster_log *log, struct cluster_log_write *w);

/* ---- slots that come and go ---- */

/* No hook runs inside cluster_log_write. */
struct cluster_log_hooks {
    /* A tenure has begun, and the table is complete. The place becomes PLACE_HERE after this call. */
    void (*won)(struct cluster_log_hooks *hooks, int32_t slot);

    /*
     * The slot is about to be released, also at a stop. Its place is no longer PLACE_HERE, and earlier writes
     * have ended; the tenure lasts. Call cluster_log_flushed, at once or later. The log waits a limited time.
     */
    void (*flush)(struct cluster_log_hooks *hooks, int32_t slot);

    /* The tenure has ended. Follows each `won`, at the latest at the stop. */
    void (*lost)(struct cluster_log_hooks *hooks, int32_t slot);
};

/* Once, before the loops run. hooks: borrowed until the stop. */
void cluster_log_set_hooks(struct cluster_log *log, struct cluster_log_hooks *hooks);

/* No effect if the log does not wait for a flush of the slot. */
void cluster_log_flushed(struct cluster_log *log, int32_t slot);
#endif
