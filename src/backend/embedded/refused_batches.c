#include "backend/embedded/refused_batches.h"

#include <assert.h>

#include "wire/records.h"

#define SWEEP_PERIOD_MS 10000

void refused_batches_init(struct refused_batches *r) {
    pthread_mutex_init(&r->lock, NULL);
}

void refused_batches_release(struct refused_batches *r) {
    sequence_gaps_sweep(&r->gaps, INT64_MAX);
    pthread_mutex_destroy(&r->lock);
}

/* The sequence number of an idempotent Kafka producer's batch; otherwise negative. */
static int32_t sequence_of(const struct backend_append *append, const struct backend_append_part *part) {
    struct batch batch;
    const bool is_read = append->format == FORMAT_KAFKA && batch_read(part->records, &batch) == ST_OK;
    return is_read && batch.producer_id >= 0 ? batch.base_sequence : -1;
}

/* Whether clients report this refusal to the application, instead of sending the same batch again. */
static bool is_final(enum status st) {
    return st == ST_TOO_BIG || st == ST_BAD_RECORD || st == ST_BAD_TIMESTAMP || st == ST_NO_KEY ||
           st == ST_BAD_CODEC || st == ST_DENIED;
}

void refused_batches_note(struct refused_batches *r, const struct backend_append *append,
                          const struct backend_append_part *part, enum status result, int64_t now_ms) {
    /* After these two, the producer's state refuses the later batches as well, with Kafka's error. */
    if (result == ST_BAD_SEQUENCE || result == ST_FENCED || sequence_of(append, part) < 0)
        return;

    pthread_mutex_lock(&r->lock);
    sequence_gaps_note(&r->gaps, append->connection, part, result == ST_OK, now_ms);
    if (is_final(result))
        sequence_gaps_note_final(&r->gaps, append->connection, part);
    if (now_ms >= r->sweep_ms) {
        sequence_gaps_sweep(&r->gaps, now_ms);
        r->sweep_ms = now_ms + SWEEP_PERIOD_MS;
    }

    atomic_store(&r->is_used, r->gaps.all || now_ms < r->gaps.incomplete_until_ms);
    pthread_mutex_unlock(&r->lock);
}

bool refused_batches_precede(struct refused_batches *r, const struct backend_append *append,
                             const struct backend_append_part *part, int64_t now_ms) {
    if (sequence_of(append, part) < 0)
        return false;

    pthread_mutex_lock(&r->lock);
    sequence_gaps_arrive(&r->gaps, append->connection, part, false);

    const bool is_missing = sequence_gaps_before(&r->gaps, append->connection, part, now_ms) ||
                            sequence_gaps_before_epoch(&r->gaps, append->connection, part, now_ms) ||
                            sequence_gaps_may_lack(&r->gaps, append->connection, part, now_ms);
    pthread_mutex_unlock(&r->lock);
    return is_missing;
}

bool refused_batches_begin_with(struct refused_batches *r, const struct backend_append *append,
                                const struct backend_append_part *part) {
    pthread_mutex_lock(&r->lock);
    const bool begins = sequence_gaps_begins_retry(&r->gaps, append->connection, part);
    pthread_mutex_unlock(&r->lock);
    return begins;
}

void refused_batches_note_early(struct refused_batches *r, const struct backend_append *append,
                                const struct backend_append_part *part, int64_t now_ms) {
    assert(part->status != ST_OK);

    /* The part may be the retry that ends the wait for an earlier batch. Later parts then wait for this one. */
    (void)refused_batches_precede(r, append, part, now_ms);
    refused_batches_note(r, append, part, part->status, now_ms);
}
