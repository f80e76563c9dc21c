/*
 * Read-ahead for consumers with a backlog. While a consumer handles a response, its loop reads and verifies
 * the first partition of the next one.
 *
 * Each large response leaves a prediction of the next read. Records are read only if the connection has
 * followed its last prediction soon, and has wasted few reads by seeking or pausing.
 *
 * All functions are allowed on any thread, and none waits for the disk. A failure only means that the next
 * Fetch reads the records itself, and reports the error.
 */
#ifndef BACKEND_EMBEDDED_READ_AHEAD_H
#define BACKEND_EMBEDDED_READ_AHEAD_H

#include <pthread.h>
#include <stdatomic.h>

#include "net/budget.h"
#include "net/timer.h"
#include "store/store.h"

#define READ_AHEAD_SLOTS     127 /* a connection has the slot at its number modulo this */
#define READ_AHEAD_READS_MAX 8   /* in memory at a time; each has at most STORE_NOWAIT_BYTES_MAX */

/* The first read of a response, with the arguments of gaps_read. */
struct predicted_read {
    uint64_t connection;
    struct partition *partition;
    int64_t offset, bytes_max;
};

/* Records that wait for their Fetch. Zeroed: none. */
struct prefetched_records {
    struct topic *topic;   /* held, so that no new partition has the address of the predicted one */
    uint32_t merges_count; /* of the partition, before the read */
    struct store_read data;
};

struct read_ahead_slot {
    _Atomic bool is_pending; /* the prediction awaits the next read; can be read without the lock */
    bool was_followed;
    int32_t penalty; /* rises with each wasted read, and falls with each followed prediction */
    struct predicted_read prediction;
    int64_t predicted_ms; /* monotonic */
    struct prefetched_records records;
};

struct read_ahead {
    struct budget *budget;
    struct loop *home;        /* runs the timer */
    int64_t soon_ms, keep_ms; /* after a prediction: to follow it, and until its records are freed */
    _Atomic int32_t reads_count;
    struct op timer_op;
    struct timer timer;

    pthread_mutex_t lock; /* for the rest; never held over I/O */
    bool has_timer;       /* it is set, or timer_op is posted */
    struct read_ahead_slot slots[READ_AHEAD_SLOTS];
};

/* On zeroed memory. Release it after `home` has stopped, and before the store is closed. */
void read_ahead_init(struct read_ahead *a, struct budget *budget, struct loop *home);
void read_ahead_release(struct read_ahead *a);

/* After a response was sent: note the next read, and maybe do it now. The caller holds the topic. */
void read_ahead_predict(struct read_ahead *a, struct topic *t, struct predicted_read next);

/*
 * End the connection's prediction. If exactly this read was done ahead, *out, which was empty, owns its
 * result. The caller has checked the permission, and that the offset is in the log.
 */
void read_ahead_take(struct read_ahead *a, struct predicted_read read, struct store_read *out);
#endif
