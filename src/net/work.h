/* The work pool: threads for everything that would block a loop. Each kind of work has its own queue and threads, so no kind delays another. */
#ifndef NET_WORK_H
#define NET_WORK_H

#include "base/base.h"
#include "base/list.h"

struct work;
typedef void work_fn(struct work *w);

enum work_kind {
    WORK_RECORDS,    /* for producers and consumers; never waits for a sync or the catalog */
    WORK_SYNCS,      /* waits for stable storage */
    WORK_JOURNAL,    /* two threads: for the blocks of the journal, and for its checkpoints */
    WORK_OPENINGS,   /* the first write to a partition since the start, which may read much of it */
    WORK_ADMIN,      /* changes to topics, users or settings, and reports about all of them */
    WORK_PASSWORDS,  /* hashes a password, which takes a core and 20 MB */
    WORK_COMPACTION, /* one thread, with a low priority */
    WORK_KINDS_COUNT
};

/* Embedded by its user; zeroed before the first use. May be submitted again as soon as run is called. */
struct work {
    work_fn *run;
    struct link link;
};

/*
 * Start threads_count threads for each of records, syncs and openings, and a few for the others. Before the
 * first work_submit. ST_NO_MEMORY, ST_IO.
 */
enum status work_start(int threads_count) MUST_USE;

/* The number of threads for one kind. Before work_start. */
void work_set_threads(enum work_kind kind, int threads_count);

/* Run everything that was submitted, also by other work, and end the threads. Blocks. */
void work_stop(void);

/* Queue w, which must stay in place until run is called. Work of one kind starts in this order. run must not wait for other work. Any thread. */
void work_submit(enum work_kind kind, struct work *w, work_fn *run);
#endif
