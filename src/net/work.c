/* uv_queue_work would be slower for a queue of disk writes: the next piece of work could only be submitted by the loop, after the previous one. */
#include "net/work.h"

#include <pthread.h>
#include <stdio.h>
#include <unistd.h>

#include "base/crash.h"
#include "base/logging.h"
#include "base/mem.h"

#define ADMIN_THREADS    4 /* so that the deletion of a large topic does not delay all other changes */
#define TRIM_THREADS     4
#define PASSWORD_THREADS 4
/* A tenth of a busy core. With less, a loaded server would fill its disk, and wait for the thread's locks. */
#define COMPACTION_NICENESS 10

struct kind {
    const char *name;              /* of its threads */
    int threads_max;               /* 0: the argument of work_start */
    int threads_count;             /* with those that are being started */
    pthread_cond_t more;           /* the queue has work, or the threads must end */
    struct link queue, bulk_queue; /* struct work, oldest first */
    bool was_bulk;                 /* the work that was started last */
    int busy_count;                /* threads that have taken work */
};
#define KIND(kind, text, count)                                            \
    [kind] = {.name = (text),                                              \
              .threads_max = (count),                                      \
              .more = PTHREAD_COND_INITIALIZER,                            \
              .queue = {&pool.kinds[kind].queue, &pool.kinds[kind].queue}, \
              .bulk_queue = {&pool.kinds[kind].bulk_queue, &pool.kinds[kind].bulk_queue}}

static struct {
    pthread_mutex_t lock;
    struct kind kinds[WORK_KINDS_COUNT];
    int unfinished_count; /* all work that is queued or runs */
    bool stopping;
    bool has_ended;       /* it was stopping without work; all threads end, whatever is submitted later */
    int kind_threads_max; /* the argument of work_start */
    pthread_t *threads;   /* owned; with room for the limits of all kinds */
    int threads_count;
} pool = {
    .lock = PTHREAD_MUTEX_INITIALIZER,
    .kinds = {KIND(WORK_RECORDS, "records", 0), KIND(WORK_COLD_READS, "cold-reads", 0),
              KIND(WORK_SYNCS, "syncs", 0), KIND(WORK_JOURNAL, "journal", 2),
              KIND(WORK_OPENINGS, "openings", 0), KIND(WORK_COMMITS, "commits", 0),
              KIND(WORK_GROUP_SYNCS, "group-syncs", 0), KIND(WORK_HEALTH, "health", 1),
              KIND(WORK_ADMIN, "admin", ADMIN_THREADS), KIND(WORK_TRIMS, "trims", TRIM_THREADS),
              KIND(WORK_PASSWORDS, "passwords", PASSWORD_THREADS), KIND(WORK_COMPACTION, "compaction", 1)},
};

/* NULL: the thread must end. With the lock. */
static struct work *work_next(struct kind *kind) {
    while (list_empty(&kind->queue) && list_empty(&kind->bulk_queue) && !pool.has_ended)
        pthread_cond_wait(&kind->more, &pool.lock);
    if (pool.has_ended)
        return NULL;

    kind->was_bulk = list_empty(&kind->queue) || (!kind->was_bulk && !list_empty(&kind->bulk_queue));
    struct link *l = list_pop_head(kind->was_bulk ? &kind->bulk_queue : &kind->queue);
    return l ? container_of(l, struct work, link) : NULL;
}

/* One decision for all threads, because a kind without threads could not finish later work. With the lock. */
static void end_if_done(void) {
    if (!pool.stopping || pool.unfinished_count > 0)
        return;

    pool.has_ended = true;
    for (int i = 0; i < WORK_KINDS_COUNT; i++)
        pthread_cond_broadcast(&pool.kinds[i].more);
}

static int kind_threads_max(const struct kind *kind) {
    return kind->threads_max ? kind->threads_max : pool.kind_threads_max;
}

static void *work_main(void *arg);

/* With the lock, which is released meanwhile. ST_IO: the system refuses the thread. */
static enum status kind_add_thread(struct kind *kind) {
    char name[32]; /* Linux uses the first 15 bytes */
    pthread_t thread;
    assert(kind->threads_count < kind_threads_max(kind));
    snprintf(name, sizeof name, "%s-%d", kind->name, kind->threads_count++);

    pthread_mutex_unlock(&pool.lock);
    const int error = pthread_create(&thread, NULL, work_main, kind);
    if (error)
        log_line_limited(LOG_WARN, "net", "can't start a thread", LTEXT("name", name),
                         LTEXT("cause", strerror(error)));
    else
        pthread_setname_np(thread, name);
    pthread_mutex_lock(&pool.lock);

    if (error) {
        kind->threads_count--;
        return ST_IO;
    }
    pool.threads[pool.threads_count++] = thread;
    return ST_OK;
}

/*
 * The last free thread of a kind starts another one before it runs its work. So no loop spends time on that, and
 * the new thread inherits the priority and the signal mask of its kind.
 */
static void *work_main(void *arg) {
    struct kind *kind = arg;
    crash_setup_thread();
    if (kind == &pool.kinds[WORK_COMPACTION])
        (void)!nice(COMPACTION_NICENESS); /* on Linux, of this thread alone */
    pthread_mutex_lock(&pool.lock);
    for (struct work *w; (w = work_next(kind));) {
        work_fn *run = w->run;
        if (++kind->busy_count == kind->threads_count && kind->threads_count < kind_threads_max(kind))
            (void)kind_add_thread(kind); /* after a failure, the existing threads do all the work */

        pthread_mutex_unlock(&pool.lock);
        run(w); /* from here on, w may be freed or submitted again */
        pthread_mutex_lock(&pool.lock);

        kind->busy_count--;
        pool.unfinished_count--;
        end_if_done();
    }
    pthread_mutex_unlock(&pool.lock);
    return NULL;
}

void work_set_threads(enum work_kind kind, int threads_count) {
    assert(threads_count > 0 && pool.threads_count == 0);
    pool.kinds[kind].threads_max = threads_count;
}

enum status work_start(int threads_count) {
    assert(threads_count > 0 && pool.threads_count == 0);
    int total = 0;
    pthread_mutex_lock(&pool.lock);
    pool.kind_threads_max = threads_count;
    for (int i = 0; i < WORK_KINDS_COUNT; i++) {
        pool.kinds[i].threads_count = 0;
        total += kind_threads_max(&pool.kinds[i]);
    }

    pool.threads = mem_take_zeroed((size_t)total, sizeof *pool.threads);
    enum status st = pool.threads ? ST_OK : ST_NO_MEMORY;
    for (int i = 0; !st && i < WORK_KINDS_COUNT; i++)
        st = kind_add_thread(&pool.kinds[i]);
    pthread_mutex_unlock(&pool.lock);

    if (st)
        work_stop();
    return st;
}

void work_stop(void) {
    pthread_mutex_lock(&pool.lock);
    pool.stopping = true;
    end_if_done();

    /* The remaining work can add threads. Each is in the list before the thread that has started it ends. */
    for (int i = 0; i < pool.threads_count; i++) {
        const pthread_t thread = pool.threads[i];
        pthread_mutex_unlock(&pool.lock);
        pthread_join(thread, NULL);
        pthread_mutex_lock(&pool.lock);
    }
    pool.stopping = pool.has_ended = false; /* tests start the pool again */
    pthread_mutex_unlock(&pool.lock);

    mem_free(pool.threads);
    pool.threads = NULL;
    pool.threads_count = 0;
}

void work_submit(enum work_kind kind, struct work *w, work_fn *run) {
    struct kind *k = &pool.kinds[kind];
    pthread_mutex_lock(&pool.lock);
    w->run = run;
    list_push_tail(w->is_bulk ? &k->bulk_queue : &k->queue, &w->link);
    pool.unfinished_count++;
    const bool has_free_thread = k->busy_count < k->threads_count;
    pthread_mutex_unlock(&pool.lock);

    /*
     * The signal is a system call, and its thread needs the lock at once. By now the work may have run and the
     * pool may have stopped, but the condition is static and is never destroyed.
     */
    if (has_free_thread)
        pthread_cond_signal(&k->more);
}
