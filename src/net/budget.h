/*
 * A limit on the memory of many users, such as all requests. A user reserves bytes before it allocates memory, and returns them afterwards. If there
 * are not enough, it waits in a queue. budget_set_shares reserves parts of the budget:
 *
 *   | small_bytes: only small requests | finish_bytes: also one large request | all requests |
 *
 * Large requests reserve memory in steps, as their bytes arrive. Several of them could fill the budget and wait for each other forever. So one at a
 * time may use finish_bytes until it has arrived completely.
 */
#ifndef NET_BUDGET_H
#define NET_BUDGET_H

#include "base/base.h"
#include "net/op.h"
#include "net/timer.h"

#define BUDGET_LONG_WAIT_MS 1000 /* a longer wait is counted and logged */

struct budget;

enum budget_use {
    BUDGET_SMALL, /* all bytes */
    BUDGET_LARGE, /* all but the two shares */
    BUDGET_FINISH, /* all but small_bytes; only one user at a time has it, from budget_take to budget_finished */
};

struct budget_wait {
    struct op op;          /* ST_OK: the bytes are reserved; ST_CANCELED: op_cancel ended the wait */
    int64_t bytes;         /* set by budget_take */
    enum budget_use use;   /* set by the caller; budget_take may change BUDGET_LARGE to BUDGET_FINISH */
    struct budget *budget; /* private to budget.c, as the next ones */
    bool waiting;          /* op.link is in a queue */
    bool is_timed;         /* it was not served at once, so `ended` clears the timer before op completes */
    struct op ended;
    struct timer timer;
};

/* Without shares, each use may reserve everything. ST_NO_MEMORY. */
MUST_USE enum status budget_new(int64_t bytes_max, struct budget **out);
void budget_free(struct budget *b); /* takes NULL */

/* Before other threads use b. finish_bytes: the largest request. The sum must be below bytes_max. */
void budget_set_shares(struct budget *b, int64_t small_bytes, int64_t finish_bytes);

/* For the log line of a long wait: what the memory is for, and the setting that enlarges it. Static texts. */
void budget_describe(struct budget *b, const char *purpose, const char *setting);

/* The waits in all budgets that have lasted BUDGET_LONG_WAIT_MS, since the start. Any thread. */
int64_t budget_long_waits_count(void);

/* The largest request that always gets its memory at some time: finish_bytes; INT64_MAX without shares. Any thread. */
int64_t budget_largest(const struct budget *b);

/* Reserve now. False: there are not enough bytes, or others wait; BUDGET_FINISH ignores those. Any thread. */
MUST_USE bool budget_try_for(struct budget *b, enum budget_use use, int64_t bytes);
MUST_USE bool budget_try(struct budget *b, int64_t bytes); /* with BUDGET_SMALL */

/* Reserve now, for a request that is already being processed: all but small_bytes, even if others wait. Any thread. */
MUST_USE bool budget_grow(struct budget *b, int64_t bytes);

/* Reserve as soon as there are enough bytes. After op_init of wait->op, which can be cancelled. On wait->op.loop. */
void budget_take(struct budget *b, struct budget_wait *wait, int64_t bytes);

/* The user has all its memory. If it had BUDGET_FINISH, another one can get it. wait->op must not be pending. */
void budget_finished(struct budget *b, struct budget_wait *wait);

/* Reserve at once, even more than is free: for the first batch of a Fetch response (KIP-74). Any thread. */
void budget_force(struct budget *b, int64_t bytes);

void budget_give(struct budget *b, int64_t bytes); /* return bytes; any thread */
int64_t budget_free_bytes(struct budget *b);       /* can be negative after budget_force; any thread */
bool budget_is_short(struct budget *b);            /* some user waits; any thread */
#endif
