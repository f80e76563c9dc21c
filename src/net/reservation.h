/*
 * Memory for records, from their read until their response was sent. A client that reads slowly holds it for
 * long, so it has two parts:
 *
 *   large  three quarters. Responses get it in the order of their requests
 *   small  for the time in which the large part is used up. It has no queue. A response gets only a fraction
 *          of its free bytes, so responses of any size leave room for smaller ones
 *
 * A request never waits before it has found records:
 *
 *   reservation_begin -> read, with reservation_fit for the first batch -> reservation_set -> response
 *                         ^                      | it does not fit
 *                         +-- reservation_wait <-+
 */
#ifndef NET_RESERVATION_H
#define NET_RESERVATION_H

#include "net/budget.h"

#define RESERVATION_BYTES_MIN ((int64_t)4 << 10) /* a read gets these even if both parts are used up */

/* Shared by all threads. */
struct records_memory {
    struct budget *large, *small; /* owned */
    int64_t bytes_max;            /* of both */
};

/* On zeroed memory. purpose: as in budget_describe. ST_NO_MEMORY. */
MUST_USE enum status records_memory_init(struct records_memory *m, int64_t bytes_max, const char *purpose);
void records_memory_release(struct records_memory *m);
int64_t records_memory_used_bytes(const struct records_memory *m);

/* The memory of one response. Zero it, and set `memory`. One thread at a time may use it. */
struct reservation {
    struct records_memory *memory; /* borrowed */
    struct budget *part;           /* that has the bytes */
    int64_t bytes;
    int64_t kept_bytes;    /* of them, for the records of earlier reads; the owner sets it */
    int64_t lacking_bytes; /* that reservation_fit has refused; 0: none */
    struct budget_wait wait;
};

/* Reserves at most wanted_bytes at once, and returns how many. The reservation must have no bytes. */
int64_t reservation_begin(struct reservation *r, int64_t wanted_bytes);

/* How often reservation_begin has not found the wanted bytes in a large part, since the start. Any thread. */
int64_t reservation_short_reads_count(void);

/* Has at least so many bytes afterwards, if they are free now. False: nothing has changed. */
MUST_USE bool reservation_grow(struct reservation *r, int64_t bytes);

/*
 * Makes room for the first batch of a read, which may exceed the read's limit (KIP-74). False: the read must
 * return no records. That holds for all further calls, until the next reservation_begin or reservation_wait.
 * Without a reservation (NULL), everything fits.
 */
MUST_USE bool reservation_fit(struct reservation *r, int64_t batch_bytes);

static inline bool reservation_lacks(const struct reservation *r) {
    return r && r->lacking_bytes > 0;
}

/*
 * Waits for what reservation_fit has refused, or for wanted_bytes if that is more. On `loop`. r->wait.op can
 * be cancelled. `done` must call reservation_resume, which returns false after a cancellation.
 */
void reservation_wait(struct reservation *r, int64_t wanted_bytes, struct loop *loop, op_fn *done);
MUST_USE bool reservation_resume(struct reservation *r);

/* Changes the bytes to those in use, even if they are not free. 0 returns all, and ends a reservation. */
void reservation_set(struct reservation *r, int64_t bytes);
#endif
