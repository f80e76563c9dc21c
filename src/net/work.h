/* The work pool: threads for everything that would block a loop. Each kind of work has its own queue and threads, so no kind delays another. */
#ifndef NET_WORK_H
#define NET_WORK_H

#include "base/base.h"
#include "base/list.h"

struct work;
typedef void work_fn(struct work *w);

enum work_kind {
    WORK_RECORDS,     /* for producers and consumers; never waits for a sync, a cold read or the catalog */
    WORK_COLD_READS,  /* reads of records that may not be in the page cache */
    WORK_SYNCS,       /* waits until records are on stable storage */
    WORK_JOURNAL,     /* two threads: for the blocks of the journal, and for its checkpoints */
    WORK_OPENINGS,    /* the first use of a partition since the start, which may read much of it */
    WORK_COMMITS,     /* writes and reads committed offsets */
    WORK_GROUP_SYNCS, /* waits until committed offsets or the members of groups are on stable storage */
    WORK_HEALTH,      /* one thread, for health checks */
    WORK_ADMIN,       /* changes to topics, users or settings, and reports about all of them */
    WORK_TRIMS,       /* deletes records for a client, with syncs for each partition */
    WORK_PASSWORDS,   /* hashes a password, which takes a core and 20 MB */
    WORK_COMPACTION,  /* one thread, with a low priority */
    WORK_KINDS_COUNT
};

/* Embedded by its user; zeroed before the first use. May be submitted again as soon as run is called. */
struct work {
    work_fn *run;
    struct link link;
    bool is_bulk; /* one of very many for one client. Such work and the other work of its kind take turns */
};

/*
 * Start one thread for each kind. A kind gets more when all of its threads are busy, and keeps them: at most
 * threads_count, unless it has its own limit. Before the first work_submit. ST_NO_MEMORY, ST_IO.
 */
MUST_USE enum status work_start(int threads_count);

/* The most threads that one kind may have. Before work_start. */
void work_set_threads(enum work_kind kind, int threads_count);

/*
 * Run everything that was submitted, also by other work, and end the threads. Blocks. Work that another thread
 * submits once the pool is idle, as a loop can for a client that has left, does not run.
 */
void work_stop(void);

/* Queue w, which must stay in place until run is called. Work of one kind starts in this order, unless is_bulk differs. run must not wait for other work. Any thread. */
void work_submit(enum work_kind kind, struct work *w, work_fn *run);
#endif
