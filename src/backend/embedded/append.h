/* An append on its way through the jobs of its partitions. Any thread. */
#ifndef BACKEND_EMBEDDED_APPEND_H
#define BACKEND_EMBEDDED_APPEND_H

#include "backend/embedded/embedded_impl.h"

/* One part of an append, in the queue of its partition. */
struct append_item {
    struct link link;
    struct append_call *call;
    struct backend_append_part *part;
    struct topic *topic; /* held */
    struct partition *partition;
    int32_t records_count;
    int64_t max_timestamp;
    uint64_t append_us; /* Iggy batches */
    uint8_t *batch;     /* to store: the part's records, or recoded */
    int32_t size_bytes;
    struct scratch recoded; /* owned until it is written; empty: the batch is stored as it came */
    bool was_read;          /* the response may say where the log starts (K2-1) */
    bool is_good;           /* its result depends on the write and the sync of this round */
};

/* A backend_append until it is done, in the request's arena. */
struct append_call {
    struct backend_append *append;
    int64_t size_bytes; /* of the records of all parts */
    _Atomic int32_t items_left;
    _Atomic int64_t used_bytes, used_slots; /* after decompression (D1-41) */
    struct append_item items[];
};

static inline bool append_item_is_bulk(const struct append_item *item) {
    return item - item->call->items >= BACKEND_BULK_AFTER;
}

static inline uint8_t item_format(const struct append_item *item) {
    return item->call->append->format == FORMAT_IGGY ? STORE_FORMAT_IGGY : STORE_FORMAT_KAFKA;
}

/*
 * From the write job: check the item's batch, and set the fields that its write needs. Statuses as
 * backend_append. ST_AGAIN, only on a loop: nothing has changed, and the work pool must check the item.
 */
MUST_USE enum status append_item_check(const struct partition_writer *w, struct append_item *item);

/* Set the result of an item, which is in no list. The last item of a call completes the call. */
void append_item_done(struct append_item *item, enum status st);

/* The write job of a partition, as partition_writer.write_work. */
void writer_write_run(struct work *work);

/* Take the written items from a list, and finish them when they are durable. */
void writer_sync_items(struct embedded *b, struct topic *t, struct partition *p, struct link *written);

/* From the write job: submit partition_write_back if it is due, unless that is queued or runs. */
void writer_write_back(struct partition_writer *w);

/* With the writer's lock. Only once, because running jobs read these fields without it. */
static inline void writer_bind(struct partition_writer *w, struct embedded *b, struct partition *p) {
    if (w->partition)
        return;
    w->backend = b;
    w->partition = p;
}
#endif
