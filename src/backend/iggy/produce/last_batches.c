#include "backend/iggy/produce/last_batches.h"

static bool range_equal(struct sequence_range a, struct sequence_range b) {
    return a.first == b.first && a.count == b.count && a.epoch == b.epoch;
}

/* Whether a begins at the end of b or later. Sequence numbers wrap, so the shorter distance counts. */
static bool range_is_after(struct sequence_range a, struct sequence_range b) {
    const uint32_t distance = ((uint32_t)a.first - (uint32_t)b.first - (uint32_t)b.count) & INT32_MAX;
    return a.epoch != b.epoch ? a.epoch > b.epoch : distance <= INT32_MAX / 2;
}

/* -1: not found. */
static int32_t place_of(const struct last_batches *l, struct sequence_range range) {
    int32_t place = l->count - 1;
    while (place >= 0 && !range_equal(l->all[place].range, range))
        place--;
    return place;
}

static void remove_at(struct last_batches *l, int32_t place) {
    assert(place >= 0 && place < l->count);
    l->count--;
    memmove(&l->all[place], &l->all[place + 1], (size_t)(l->count - place) * sizeof l->all[0]);
}

static bool attempt_is_late(const struct last_batches *l, const struct batch_attempt *a) {
    const bool was_refused = a->connection == l->late_connection && range_equal(a->range, l->late);
    return a->connection < l->connection && !range_is_after(a->range, l->written) && !was_refused;
}

/* A client may put other records into the retry, so only its first sequence number counts. */
static bool attempt_is_early(const struct last_batches *l, const struct batch_attempt *a) {
    const struct sequence_range last = l->writer ? l->writing : l->written;
    const uint32_t next = last.epoch == a->range.epoch ? (uint32_t)last.first + (uint32_t)last.count : 0;
    const bool was_refused =
        l->early.count > 0 && l->early.first == a->range.first && l->early.epoch == a->range.epoch;
    return a->may_overtake && (uint32_t)a->range.first != (next & INT32_MAX) && !was_refused;
}

enum attempt_verdict last_batches_begin(struct last_batches *l, const struct batch_attempt *attempt,
                                        struct written_batch *first_out) {
    assert(attempt->writer && attempt->range.first >= 0 && attempt->range.count > 0);
    assert(attempt->joins || l->writer != attempt->writer);

    /* These two come before the wait, because a busy producer always has a write in flight. */
    const int32_t place = place_of(l, attempt->range);
    if (place >= 0) {
        *first_out = l->all[place];
        return ATTEMPT_REPEATED;
    }
    if (attempt_is_late(l, attempt)) {
        if (!attempt->joins) {
            l->late = attempt->range;
            l->late_connection = attempt->connection;
        }
        return ATTEMPT_LATE;
    }

    if (l->writer && (l->writer != attempt->writer || !range_is_after(attempt->range, l->writing)))
        return ATTEMPT_WAIT;
    if (attempt_is_early(l, attempt)) {
        if (!attempt->joins)
            l->early = attempt->range;
        return ATTEMPT_EARLY;
    }

    l->writer = attempt->writer;
    l->writing = attempt->range;
    l->writing_count++;
    return ATTEMPT_WRITE;
}

void last_batches_end(struct last_batches *l) {
    assert(l->writer && l->writing_count > 0);
    if (--l->writing_count == 0)
        l->writer = NULL;
}

void last_batches_add(struct last_batches *l, const struct written_batch *batch, uint64_t connection) {
    if (!batch->is_in_doubt) {
        l->written = batch->range;
        l->connection = connection > l->connection ? connection : l->connection;
    }
    if (batch->base_offset < 0)
        return;

    const int32_t place = place_of(l, batch->range);
    if (place >= 0) {
        l->all[place] = *batch;
        return;
    }

    if (l->count == LAST_BATCHES_MAX)
        remove_at(l, 0);
    l->all[l->count++] = *batch;
}

void last_batches_remove(struct last_batches *l, const struct written_batch *batch) {
    const int32_t place = place_of(l, batch->range);
    if (place >= 0 && memcmp(l->all[place].first_id.b, batch->first_id.b, sizeof batch->first_id.b) == 0)
        remove_at(l, place);
}
