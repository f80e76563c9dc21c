/* The syncs of a checkpoint. Other threads can take a part of them, because a disk overlaps the syncs of files. */
#include "store/core/file.h"
#include "store/journal.h"
#include "store/partition.h"
#include "store/store_impl.h"

/* Fewer syncs are not worth other threads, whose syncs would delay those of the journal's blocks. */
#define HELPED_COUNT_MIN 128

/* False: no partition is left. A deleted one needs no sync. */
static bool sync_next(struct journal_syncs *syncs) {
    const int32_t left = atomic_fetch_sub(&syncs->left_count, 1);
    if (left <= 0)
        return false;
    assert(left <= syncs->count);

    struct partition *p = syncs->partitions[syncs->count - left];
    const enum status st = partition_sync(p);
    int expected = ST_OK;
    if (st && !partition_deleted(p) && atomic_compare_exchange_strong(&syncs->status, &expected, (int)st)) {
        syncs->error = file_last_error();
        atomic_store(&syncs->left_count, 0);
    }
    return true;
}

/* Waits for the helpers, which leave after their sync once no partition is left. */
static void syncs_set(struct journal_syncs *syncs, struct partition *const *partitions, int32_t count) {
    pthread_rwlock_wrlock(&syncs->lock);
    syncs->partitions = partitions;
    syncs->count = count;
    atomic_store(&syncs->left_count, count);
    pthread_rwlock_unlock(&syncs->lock);
}

enum status journal_sync_all(struct store *s, struct partition *const *partitions, int32_t count,
                             void (*between)(struct store *s)) {
    struct journal_syncs *syncs = &s->journal.syncs;
    assert(syncs->count == 0);
    syncs_set(syncs, partitions, count);

    do {
        if (between)
            between(s);
    } while (sync_next(syncs));

    syncs_set(syncs, NULL, 0);
    const enum status st = (enum status)atomic_exchange(&syncs->status, ST_OK);
    if (st)
        (void)file_status(syncs->error); /* for store_cause in this thread */
    return st;
}

bool store_journal_wants_help(struct store *s) {
    return atomic_load(&s->journal.syncs.left_count) >= HELPED_COUNT_MIN;
}

void store_journal_help(struct store *s) {
    struct journal_syncs *syncs = &s->journal.syncs;
    pthread_rwlock_rdlock(&syncs->lock);
    while (sync_next(syncs))
        continue;
    pthread_rwlock_unlock(&syncs->lock);
}
