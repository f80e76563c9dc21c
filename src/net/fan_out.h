/*
 * A bounded fan-out: a fixed number of workers share a range of items. Each worker has one item at a time,
 * and the items begin in the order of their indexes.
 *
 *   fan_out_start -> for each worker: begin -> .. -> fan_out_continue -> [all workers are idle] -> done
 *                                       ^-------------------'
 *
 * Ownership  The caller owns the fan-out and the workers, which stay in place until `done`. A worker is any
 *            struct with the state of one item. The fan-out allocates nothing.
 * Errors     No function fails. The caller keeps statuses and deadlines, and ends early with fan_out_stop.
 * Threads    All calls for one fan-out, and its callbacks, are on one loop.
 */
#ifndef NET_FAN_OUT_H
#define NET_FAN_OUT_H

#include "net/op_join.h"

struct fan_out {
    int32_t items_count;

    /*
     * Begins an item. True: an operation runs, and fan_out_continue follows after `begin` has returned.
     * False: the item needs no operation, so the worker gets the next one.
     */
    bool (*begin)(struct fan_out *fan, void *worker, int32_t index);

    /*
     * Runs once, and may free the fan-out and the workers. Unlike the `done` of an op, it is called directly:
     * by the last fan_out_continue, or by fan_out_start if no item needs an operation.
     */
    void (*done)(struct fan_out *fan);

    /* private */
    int32_t next;        /* the index of the next item to begin */
    struct op_join busy; /* a branch for each worker that has an item */
};

/* The caller has set the public fields. workers: an array with at least one element of worker_bytes. */
void fan_out_start(struct fan_out *fan, void *workers, int32_t workers_count, size_t worker_bytes);

/* The worker has finished its item, and gets the next one. The fan-out may be freed when this returns. */
void fan_out_continue(struct fan_out *fan, void *worker);

/*
 * Sets the index of the next item, from 0 to items_count. So `begin` can take several adjacent items, and a
 * fan-out with one worker can repeat an item.
 */
void fan_out_seek(struct fan_out *fan, int32_t index);

/* Skips all items that have not begun. `done` still waits for the others. */
void fan_out_stop(struct fan_out *fan);
#endif
