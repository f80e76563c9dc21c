/*
 * Committed offsets in memory: a hash table of owners, each with its offsets in a treap (a search tree balanced by random priorities), by topic and partition.
 * No locks, no files. Only functions that can return NULL allocate, so that a change can be prepared before it is written.
 */
#ifndef STORE_OFFSETS_TABLE_H
#define STORE_OFFSETS_TABLE_H

#include "base/arena.h"
#include "store/core/hash_table.h"
#include "store/offsets/offset.h"

#define OFFSET_RECORD_BYTES 48 /* of an offset in the file, without owner and metadata */

struct offset_node {
    struct offset_node *left, *right;
    struct uuid topic; /* the fields down to priority are read by searches: few cache lines */
    int32_t partition;
    uint32_t priority;
    int64_t offset, committed_ms;
    int32_t leader_epoch;
    uint16_t metadata_len;
    uint8_t kind; /* enum store_offset_kind */
    char metadata[];
};

struct offset_owner {
    struct offset_node *root; /* owned; NULL only while a change is prepared */
    UT_hash_handle hh;
    int32_t name_len;
    char name[];
};

struct offset_table {
    struct offset_owner *owners; /* owned */
    uint64_t random;             /* for priorities; never 0 */
    int64_t count;               /* offsets */
    int64_t memory_bytes;        /* approximately */
    int64_t file_bytes;          /* size of a new file, approximately */
    struct {                     /* position of the iteration in pieces */
        struct offset_owner *owner;
        bool begun; /* after this topic and partition of the owner */
        struct uuid topic;
        int32_t partition;
    } cursor;
};

/* Selects offsets: of one owner or all (len -1); of the partitions first to last of a topic, or of all topics (NULL). */
struct offset_match {
    struct str owner;
    const struct uuid *topic;
    int32_t first, last;
};

typedef enum status offset_fn(void *user, const struct store_offset *o);

void offset_table_init(struct offset_table *t, uint64_t random);
void offset_table_release(struct offset_table *t);

/* NULL: none. */
struct offset_owner *offset_table_owner(const struct offset_table *t, struct str name);
/* Find the owner, or add it. NULL: out of memory. */
MUST_USE struct offset_owner *offset_table_ensure_owner(struct offset_table *t, struct str name);
/* Remove the owner if it has no offsets. */
void offset_table_drop_if_empty(struct offset_table *t, struct offset_owner *owner);

/* An offset that is not in the table yet (mem_free). NULL: out of memory. */
MUST_USE struct offset_node *offset_node_new(const struct store_offset *o);
int64_t offset_node_bytes(const struct offset_node *n); /* in memory, approximately */

/* Add the offset, or replace the old one. Takes over node. */
void offset_table_put(struct offset_table *t, struct offset_owner *owner, struct offset_node *node);

struct offset_node *offset_owner_find(const struct offset_owner *owner, const struct uuid *topic,
                                      int32_t partition);
/* Whether one of the owner's offsets matches. This and the next function ignore the owner in m. */
bool offset_owner_has(const struct offset_owner *owner, const struct offset_match *m);
/* Remove matching offsets, and with the last one the owner. Returns how many there were. */
int32_t offset_owner_remove(struct offset_table *t, struct offset_owner *owner, const struct offset_match *m);
/* The first topic after `behind` (NULL: the first of all) of which the owner has an offset. NULL: none. */
const struct uuid *offset_owner_next_topic(const struct offset_owner *owner, const struct uuid *behind);

void offset_view(const struct offset_owner *owner, const struct offset_node *n, struct store_offset *out);
/* Call fn in order. A status other than ST_OK ends the iteration and is returned. */
MUST_USE enum status offset_owner_each(const struct offset_owner *owner, offset_fn *fn, void *user);

/*
 * Iterate over all offsets in pieces: begin, then continue until ST_OK. fn ends a piece with ST_AGAIN after it has used its offset. The table may change between pieces:
 * an offset that exists all the time is passed once, others maybe.
 */
void offset_table_begin(struct offset_table *t);
MUST_USE enum status offset_table_continue(struct offset_table *t, offset_fn *fn, void *user);
#endif
