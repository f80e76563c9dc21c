/*
 * The producer states of a partition between restarts: the saved state (store/partition_state.h), plus the
 * batches after it. They are loaded at the first use, and stay loaded.
 *
 * The write job holds the lock from the check of a numbered batch until that batch is stored or undone. So
 * every other holder sees exactly the numbered batches before partition_end. Unnumbered batches change no
 * state, and their appends need neither the lock nor loaded states.
 */
#ifndef BACKEND_EMBEDDED_PRODUCERS_H
#define BACKEND_EMBEDDED_PRODUCERS_H

#include <pthread.h>
#include <stdatomic.h>

#include "backend/embedded/producer_states.h"
#include "net/work.h"
#include "store/store.h"

#define PRODUCERS_LAG_BYTES ((int64_t)16 << 20) /* after this many appended bytes, a save is due */

/* After this many bytes of synced appends, a save does not wait for the upkeep. It costs up to three syncs. */
#define PRODUCERS_SYNCED_BYTES ((int64_t)64 << 20)

/* A member of struct partition_writer. */
struct partition_producers {
    /* Held over I/O, so a loop may only try it. Taken after the store's front_lock, before its write_lock. */
    pthread_mutex_t lock;
    struct producer_states states;
    _Atomic bool is_loaded;
    /* The offset of the first append since the start; INT64_MAX: none yet. Loading ends there. */
    _Atomic int64_t appended_from;
    int64_t started_ms; /* monotonic; no batch that is loaded was appended later */

    int64_t synced_bytes; /* since save_work was last submitted; only the sync job uses this */
    struct work save_work;
    struct topic *_Atomic save_topic; /* held while that work is queued or runs; otherwise NULL */
};

void partition_producers_init(struct partition_producers *producers); /* on zeroed memory */
void partition_producers_release(struct partition_producers *producers);

/* Load the states of an open partition, once. With the lock. Blocks. ST_NOT_FOUND, ST_IO, ST_NO_MEMORY. */
MUST_USE enum status partition_producers_load(struct partition *p);

/* store_settings.user_state */
MUST_USE enum status partition_producers_state(struct partition *p, struct store_state *out);

/*
 * Count appends that have become durable, and save the states in the background after PRODUCERS_SYNCED_BYTES.
 * That limits what a load reads after a crash. Only for the partition's sync job. Does not block.
 */
void partition_producers_note_synced(struct partition *p, struct topic *t, int64_t bytes);

struct embedded;

/* Remove expired producers, and save the states if that is due. For each_partition. Blocks. */
void partition_producers_upkeep(struct embedded *b, struct topic *t, struct partition *p, void *user);

/* Give the memory of expired producers back to the system, after the upkeep of all partitions. */
void producers_upkeep_end(struct embedded *b);
#endif
