/*
 * The newest records of partitions that several connections read. A page is the result of one read from the
 * store, so its checksums were verified once. Responses borrow its memory instead of reading it again.
 *
 * Pages are served only for the active segment, whose batches never change. So nothing has to invalidate them.
 * All functions are allowed on any thread. Only a request with `wait` blocks.
 */
#ifndef BACKEND_EMBEDDED_SHARED_PAGES_H
#define BACKEND_EMBEDDED_SHARED_PAGES_H

#include <pthread.h>
#include <stdatomic.h>

#include "base/list.h"
#include "store/store.h"

/* Of all pages, including the borrowed ones. Only this many bytes at the end of a partition are shared. */
#define SHARED_PAGES_BYTES_MAX ((int64_t)12 << 20)
/* Of one loan, and the newest pages of a partition that a lookup considers. */
#define LOAN_PAGES_MAX 64

/* The pages of all partitions. */
struct shared_pages {
    pthread_mutex_t lock; /* for the rest, and for all pages and their lists; never held over I/O */
    struct link by_age;   /* struct shared_page, oldest first */
    int64_t size_bytes;
    bool was_large; /* over half of the limit, since the last shared_pages_trim */
    bool owes_trim; /* the same for the interval before */
};

/* The pages of one partition. */
struct partition_pages {
    struct shared_pages *home;    /* NULL: it has never had a page */
    struct link by_age;           /* struct shared_page, oldest first */
    _Atomic int32_t count;        /* can be read without the lock */
    _Atomic uint64_t last_reader; /* the connection that has last got records; 0: none. The caller sets it */
};

/* Whole Kafka batches in borrowed pages. */
struct page_loan {
    struct shared_pages *home;
    struct bytes *slices; /* owned; each has one or more batches */
    int32_t slices_count, slices_room;
    int64_t size_bytes;  /* of all slices. 0: the first batch is larger than bytes_max */
    int64_t next_offset; /* after the last batch */
    bool has_seen_page;  /* also one that it has no batch of */
    int32_t pages_count;
    struct shared_page *pages[LOAN_PAGES_MAX];
};

/* A read of Kafka batches, beginning with the one that contains offset. */
struct shared_page_query {
    struct partition *partition; /* open */
    struct partition_pages *pages;
    uint64_t connection;
    int64_t offset, end; /* offset is in the log, which ends at `end` */
    int64_t bytes_max;
    bool wait;     /* as in partition_read */
    bool is_first; /* the first batch may be larger than bytes_max (KIP-74) */
    /* The response is nearly full. A batch that cannot be read at once is left for the next response. */
    bool is_optional;
};

/* On zeroed memory. Release it after all partitions. */
void shared_pages_init(struct shared_pages *home);
void shared_pages_release(struct shared_pages *home);

/* Free the pages that are not borrowed. After heavy use and a quiet interval, the system gets the memory. */
void shared_pages_trim(struct shared_pages *home);

/* On zeroed memory. Release it after all its loans have ended. */
void partition_pages_init(struct partition_pages *pages);
void partition_pages_release(struct partition_pages *pages);

/* Whether the offset is in the active segment of a partition that has pages or another reader. */
bool shared_pages_apply(struct partition_pages *pages, struct partition *p, uint64_t connection,
                        int64_t offset);

/*
 * Borrow the batches from the pages, and read at most one new page. The loan is valid until
 * page_loan_free, and the partition must be held until then.
 *
 * NULL: the caller must read the store, which also reports any error. If this call has read batches that are
 * not all Kafka's, they are in *data_out, which was empty.
 */
MUST_USE struct page_loan *shared_pages_borrow(struct shared_pages *home,
                                               const struct shared_page_query *request,
                                               struct store_read *data_out);
void page_loan_free(struct page_loan *loan); /* takes NULL */
#endif
