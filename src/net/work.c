/* uv_queue_work would be slower for a queue of disk writes: the next piece of work could only be submitted by the loop, after the previous one. */
#include "net/work.h"

#include <pthread.h>
#include <stdio.h>
#include <unistd.h>

#include "base/crash.h"
#include "base/mem.h"

#define ADMIN_THREADS    4 /* so that the deletion of a large topic does not delay all other changes */
#define PASSWORD_THREADS 4
/* A tenth of a busy core. With less, a loaded server would fill its disk, and wait for the thread's locks. */
#define COMPACTION_NICENESS 10

struct kind {
    const char *name;    /* of its threads */
    int threads_count;   /* 0: the argument of work_start */
    pthread_cond_t more; /* the queue has work, or the threads must end */
    struct link queue;   /* struct work, oldest first */
    int idle_count;      /* threads that wait for more */
};
#define KIND(kind, text, count)                 \
    [kind] = {.name = (text),                   \
              .threads_count = (count),         \
              .more = PTHREAD_COND_INITIALIZER, \
              .queue = {&pool.kinds[kind].queue, &pool.kinds[kind].queue}}

static struct {
    pthread_mutex_t lock;
    struct kind kinds[WORK_KINDS_COUNT];
    int unfinished_count; /* all work that is queued or runs */
    bool stopping;
    pthread_t *threads;
    int threads_count;
} pool = {
    .lock = PTHREAD_MUTEX_INITIALIZER,
    .kinds = {KIND(WORK_RECORDS, "records", 0), KIND(WORK_SYNCS, "syncs", 0),
              KIND(WORK_JOURNAL, "journal", 2), KIND(WORK_OPENINGS, "openings", 0),
              KIND(WORK_ADMIN, "admin", ADMIN_THREADS), KIND(WORK_PASSWORDS, "passwords", PASSWORD_THREADS),
              KIND(WORK_COMPACTION, "compaction", 1)},
};

/* NULL: the thread must end. With the lock. */
static struct work *work_next(struct kind *kind) {
    while (list_empty(&kind->queue) && !(pool.stopping && pool.unfinished_count == 0)) {
        kind->idle_count++;
        pthread_cond_wait(&kind->more, &pool.lock);
        kind->idle_count--;
    }
    struct link *l = list_pop_head(&kind->queue);
    return l ? container_of(l, struct work, link) : NULL;
}

/* With the lock. */
static void wake_all(void) {
    for (int i = 0; i < WORK_KINDS_COUNT; i++)
        pthread_cond_broadcast(&pool.kinds[i].more);
}

static void *work_main(void *arg) {
    struct kind *kind = arg;
    crash_setup_thread();
    if (kind == &pool.kinds[WORK_COMPACTION])
        (void)!nice(COMPACTION_NICENESS); /* on Linux, of this thread alone */
    pthread_mutex_lock(&pool.lock);
    for (struct work *w; (w = work_next(kind));) {
        work_fn *run = w->run;
        pthread_mutex_unlock(&pool.lock);
        run(w); /* from here on, w may be freed or submitted again */
        pthread_mutex_lock(&pool.lock);
        if (--pool.unfinished_count == 0 && pool.stopping)
            wake_all();
    }
    pthread_mutex_unlock(&pool.lock);
    return NULL;
}

static enum status kind_start(struct kind *kind, int threads_count) {
    for (int i = 0; i < threads_count; i++) {
        char name[32]; /* Linux uses the first 15 bytes */
        pthread_t *thread = &pool.threads[pool.threads_count];
        if (pthread_create(thread, NULL, work_main, kind) != 0)
            return ST_IO;
        snprintf(name, sizeof name, "%s-%d", kind->name, i);
        pthread_setname_np(*thread, name);
        pool.threads_count++;
    }
    return ST_OK;
}

void work_set_threads(enum work_kind kind, int threads_count) {
    assert(threads_count > 0 && pool.threads_count == 0);
    pool.kinds[kind].threads_count = threads_count;
}

enum status work_start(int threads_count) {
    assert(threads_count > 0 && pool.threads_count == 0);
    int counts[WORK_KINDS_COUNT], total = 0;
    for (int i = 0; i < WORK_KINDS_COUNT; i++) {
        counts[i] = pool.kinds[i].threads_count ? pool.kinds[i].threads_count : threads_count;
        total += counts[i];
    }
    pool.threads = mem_take_zeroed((size_t)total, sizeof *pool.threads);
    enum status st = pool.threads ? ST_OK : ST_NO_MEMORY;
    for (int i = 0; !st && i < WORK_KINDS_COUNT; i++)
        st = kind_start(&pool.kinds[i], counts[i]);
    if (st)
        work_stop();
    return st;
}

void work_stop(void) {
    pthread_mutex_lock(&pool.lock);
    pool.stopping = true;
    wake_all();
    pthread_mutex_unlock(&pool.lock);
    for (int i = 0; i < pool.threads_count; i++)
        pthread_join(pool.threads[i], NULL);
    mem_free(pool.threads);
    pool.threads = NULL;
    pool.threads_count = 0;
    pool.stopping = false; /* tests start the pool again */
}

void work_submit(enum work_kind kind, struct work *w, work_fn *run) {
    struct kind *k = &pool.kinds[kind];
    pthread_mutex_lock(&pool.lock);
    w->run = run;
    list_push_tail(&k->queue, &w->link);
    pool.unfinished_count++;
    if (k->idle_count > 0)
        pthread_cond_signal(&k->more);
    pthread_mutex_unlock(&pool.lock);
}
