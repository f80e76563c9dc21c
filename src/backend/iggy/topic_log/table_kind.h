/* What a topic log needs to know about its table. All functions are free of I/O, clocks and locks. */
#ifndef BACKEND_IGGY_TABLE_KIND_H
#define BACKEND_IGGY_TABLE_KIND_H

#include "base/arena.h"

#define LOG_MARK_BYTES_MAX   64
#define LOG_COPIES_BYTES     (64 << 10) /* of one append of copies, unless a single row is larger */
#define LOG_MESSAGE_OVERHEAD 64         /* bytes that Iggy stores with each payload */

/* Messages that repeat rows of a table. */
struct log_copies {
    struct arena memory; /* for the payloads */
    struct bytes *items; /* owned */
    int32_t count, room;
    int64_t bytes, bytes_max; /* as Iggy stores them */
    size_t rows_left; /* where log_copies_walk continues, counted from the last row; 0: at the first */
};

/* bytes_max: what one append can take. */
void log_copies_init(struct log_copies *copies, int64_t bytes_max);
void log_copies_release(struct log_copies *copies); /* copies may be zeroed, or released already */

/* payload: in copies->memory. ST_NO_MEMORY. */
MUST_USE enum status log_copies_add(struct log_copies *copies, struct bytes payload);

/* The rows of a shadow and then those of its table, numbered from 0. */
struct log_rows {
    const void *table, *shadow;
    size_t count;

    /* Adds the copies that one row needs. ST_AGAIN: some of them, because the next would exceed bytes_max. */
    enum status (*copy)(const struct log_rows *rows, size_t number, struct log_copies *out);
};

/* Does the work of table_kind.copy. out: empty. ST_NO_MEMORY. */
MUST_USE enum status log_copies_walk(struct log_copies *out, const struct log_rows *rows);

struct table_kind {
    size_t size; /* of the table's struct, which is an empty table when it is zeroed */

    /*
     * ST_AGAIN: the message does not count; ST_INVALID: it is from another program; ST_UNSUPPORTED: it has a
     * later version; ST_POLICY: the table would be too large, and is unchanged; ST_NO_MEMORY.
     */
    enum status (*apply)(void *table, struct bytes payload);

    /* Whether a reader that applies this copy can then differ from the table. Changes no value. */
    bool (*check_copy)(void *table, struct bytes payload);

    /*
     * Adds messages that make `shadow` equal to `table`, and none only if the two are equal. Continues at
     * out->rows_left, and ends before the row that does not fit, unless that is the first. ST_NO_MEMORY.
     */
    enum status (*copy)(const void *table, const void *shadow, struct log_copies *out);

    /* About how many bytes the copies of all rows take in Iggy. */
    int64_t (*bytes)(const void *table);
    size_t (*rows_count)(const void *table);

    void (*release)(void *table);

    /* Writes a message that changes no table, and returns its size. */
    int32_t (*mark)(uint64_t nonce, uint8_t out[LOG_MARK_BYTES_MAX]);
};
#endif
