/* The state that a slot's records give when they are read in order, from any record that has counted. */
#ifndef CLUSTER_FOLD_H
#define CLUSTER_FOLD_H

#include "cluster/format.h"
#include "cluster/slot_table_impl.h"

#define FOLD_OVERHEAD_BYTES 384 /* of a stored record: its head, and Iggy's headers of batch and message */

struct slot_fold {
    struct slot_table table;
    struct log_mark head; /* the last record that counted */
    uint64_t owner;       /* the incarnation that wrote the head */
    int64_t log_bytes;    /* of all records read, also those that did not count */
};

void fold_init(struct slot_fold *f);
void fold_clear(struct slot_fold *f); /* frees all memory; the fold stays usable */

/* The record has counted if it is the head afterwards. After ST_NO_MEMORY the fold must be cleared. */
MUST_USE enum status fold_step(struct slot_fold *f, const struct cluster_record *r);

/* The offset from which a reader gets the same table; -1: nothing was read. */
int64_t fold_base(const struct slot_fold *f);

/* Whether the log after an entry exceeds twice the table plus slack_bytes. False for NULL. */
bool fold_is_old(const struct slot_fold *f, const struct slot_entry *entry, int64_t slack_bytes);

/* Where a fold begins. The table is whole when the witness has counted. */
struct fold_start {
    int64_t base; /* -1: not known */
    struct log_mark witness;
};

/* Finds a start among all retained records, for a log whose last records name none. Begins zeroed. */
struct fold_search {
    struct log_mark *marks; /* owned; of all records read */
    int32_t marks_count, marks_room;
    struct fold_start start; /* the best so far; valid after the first record */
    bool has_counted;        /* a later record proves that the start has counted */
    bool is_partial;         /* keys from before the start may be lost */
};

MUST_USE enum status fold_search_step(struct fold_search *s,
                                      const struct cluster_record *r); /* ST_NO_MEMORY */
void fold_search_release(struct fold_search *s);
#endif
