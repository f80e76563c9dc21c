/* The inside of a slot's table, and the functions that change it. */
#ifndef CLUSTER_SLOT_TABLE_IMPL_H
#define CLUSTER_SLOT_TABLE_IMPL_H

#include "base/list.h"
#include "base/sorted.h"
#include "cluster/slot_table.h"

/* The record that last set a key. */
struct slot_origin {
    int64_t offset;
    int64_t end_bytes; /* the fold's log_bytes after that record */
};

struct slot_entry {
    struct link by_age;
    const struct slot_group *group;
    struct slot_origin origin;
    int32_t key_len, value_len;
    uint8_t data[]; /* key, then value */
};

struct slot_table {
    struct sorted groups; /* owned */
    struct link by_age;   /* all entries, oldest origin first */
    int64_t bytes;
};

void slot_table_init(struct slot_table *t);
void slot_table_clear(struct slot_table *t); /* frees all memory; the table stays usable */

/* ST_NO_MEMORY: nothing has changed. */
MUST_USE enum status slot_table_apply(struct slot_table *t, const struct slot_change *change,
                                      struct slot_origin origin);

/* The bytes that a change would add to the table; at least 0. */
int64_t slot_table_growth(const struct slot_table *t, const struct slot_change *change);

/* The entry that was set after `entry`, or for NULL the oldest one. NULL: no more. */
const struct slot_entry *slot_table_newer(const struct slot_table *t, const struct slot_entry *entry);

/* The change that sets the entry again. */
struct slot_change slot_entry_copy(const struct slot_entry *entry);
#endif
