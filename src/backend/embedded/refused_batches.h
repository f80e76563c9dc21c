/*
 * The refused batches of idempotent Kafka producers, so that no later batch is stored before them (G-6). This
 * is the table of sequence_gaps.h for several threads: a loop refuses a batch for a missing topic or right,
 * and a write job for all other causes. Any thread; allowed on a loop. Times are monotonic.
 */
#ifndef BACKEND_EMBEDDED_REFUSED_BATCHES_H
#define BACKEND_EMBEDDED_REFUSED_BATCHES_H

#include <pthread.h>
#include <stdatomic.h>

#include "backend/sequence_gaps.h"

/* One for the whole log. */
struct refused_batches {
    _Atomic bool is_used; /* false: nothing is missing, and stored batches need no lock */
    pthread_mutex_t lock; /* for the following; never held over I/O */
    struct sequence_gaps gaps;
    int64_t sweep_ms; /* when expired gaps are freed next */
};

void refused_batches_init(struct refused_batches *r); /* on zeroed memory */
void refused_batches_release(struct refused_batches *r);

/* Whether any batch may be missing. If not, only refusals need a call of refused_batches_note. */
static inline bool refused_batches_exist(const struct refused_batches *r) {
    return atomic_load(&r->is_used);
}

/* Call this with the result of a part, before a later batch of its producer and partition is checked. */
void refused_batches_note(struct refused_batches *r, const struct backend_append *append,
                          const struct backend_append_part *part, enum status result, int64_t now_ms);

/* The same for a part that is refused with its status before refused_batches_precede has seen it. */
void refused_batches_note_early(struct refused_batches *r, const struct backend_append *append,
                                const struct backend_append_part *part, int64_t now_ms);

/* Whether the part must wait for an earlier batch that was refused. */
bool refused_batches_precede(struct refused_batches *r, const struct backend_append *append,
                             const struct backend_append_part *part, int64_t now_ms);

/* As sequence_gaps_begins_retry. Call it after refused_batches_precede. */
bool refused_batches_begin_with(struct refused_batches *r, const struct backend_append *append,
                                const struct backend_append_part *part);
#endif
