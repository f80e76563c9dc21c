/*
 * The messages of the topic group_locks, and the table that results from them. The format is in
 * docs/internals/MAPPING.md. No I/O and no locks of threads.
 *
 * A change names the version of the row that its writer has read, and counts only if the row still has it. So
 * of two gateways that take a lock only the first one succeeds.
 */
#ifndef BACKEND_IGGY_LOCK_TABLE_H
#define BACKEND_IGGY_LOCK_TABLE_H

#include "backend/iggy/topic_log/table_kind.h"
#include "base/sorted.h"

#define LOCK_ROWS_MAX          250000
#define LOCK_ADDRESS_BYTES_MAX 255
#define LOCK_HEAD_BYTES        47
#define LOCK_MESSAGE_BYTES_MAX (LOCK_HEAD_BYTES + LOCK_ADDRESS_BYTES_MAX)

#define LOCK_VERSION_NONE 0          /* there is no row */
#define LOCK_VERSION_ANY  UINT64_MAX /* the change always counts */

/* One run of a gateway. */
struct lock_holder {
    struct str address; /* its machine's name, and its first listener */
    uint64_t started_wall_us;
};

struct lock_row {
    struct uuid key;  /* first, for lock_key_compare */
    uint64_t version; /* random; only the holder chooses it */
    bool is_asked;    /* another gateway waits for a new version, which shows that the holder runs */
    struct lock_holder holder;
};

enum lock_action {
    LOCK_MARK,   /* changes nothing */
    LOCK_SET,    /* adds or replaces the row */
    LOCK_DELETE, /* removes the row */
    LOCK_EVICT,  /* removes all rows of row.holder */
};

struct lock_change {
    enum lock_action action;
    uint64_t expected; /* the version that the row with row.key must have */
    struct lock_row row;
};

/* Zeroed: empty. */
struct lock_table {
    struct sorted rows; /* struct lock_row *, by key; owned */
    int64_t bytes;      /* of their messages */
};

extern const struct table_kind lock_table_kind;

/* The key of a group's row. */
struct uuid lock_key_of(struct str group);

/* A compare_fn for a key, and a struct that begins with one. */
int lock_key_compare(const void *key, const void *row);

bool lock_holder_equal(const struct lock_holder *a, const struct lock_holder *b);

/* Returns the message, which is in `out`. */
struct bytes lock_change_write(const struct lock_change *change, uint8_t out[LOCK_MESSAGE_BYTES_MAX]);

/* Valid until the table changes. NULL: no gateway has the lock. */
const struct lock_row *lock_table_find(const struct lock_table *t, const struct uuid *key);
#endif
