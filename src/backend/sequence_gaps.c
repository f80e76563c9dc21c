#include "backend/sequence_gaps.h"

#include "backend/gap_table.h"
#include "wire/records.h"

/* Sequence numbers go from 0 to INT32_MAX and then begin again, so a number is before another one if the way to that is the shorter one. */
#define SEQUENCE_MASK ((uint32_t)INT32_MAX)

/* The missing batches of one producer in one partition. */
struct sequence_gap {
    struct gap_key key;
    int16_t epoch;
    uint32_t first;   /* the sequence number of the first missing batch */
    uint32_t end;     /* the one after the last failed batch */
    uint32_t arrived; /* that of the batch that has arrived last */
    uint32_t retried; /* that of the batch with which the latest retries have begun */
    uint8_t retries;  /* how many those are, since the first missing batch has failed */
    bool is_final;    /* the refusal of the first missing batch */
    int64_t until_ms;
    UT_hash_handle hh;
};

static bool is_before(uint32_t a, uint32_t b) {
    return a != b && ((b - a) & SEQUENCE_MASK) < UINT32_C(1) << 30;
}

/* The batch as a gap. Returns false if it has no sequence number. */
static bool gap_of(uint64_t connection, const struct backend_append_part *part, struct sequence_gap *out) {
    struct batch batch;
    if (batch_read(part->records, &batch) || batch.producer_id < 0 || batch.base_sequence < 0)
        return false;
    *out = (struct sequence_gap){
        .key = gap_key_of(connection, batch.producer_id, part),
        .epoch = batch.producer_epoch,
        .first = (uint32_t)batch.base_sequence,
        .arrived = (uint32_t)batch.base_sequence,
        .end = ((uint32_t)batch.base_sequence + (uint32_t)batch.last_offset_delta + 1) & SEQUENCE_MASK};
    return true;
}

/* The gap of the same producer and partition, or NULL. */
static struct sequence_gap *gap_find(const struct sequence_gaps *g, const struct sequence_gap *batch) {
    struct sequence_gap *gap = NULL;
    HASH_FIND(hh, g->all, &batch->key, sizeof batch->key, gap);
    return gap;
}

static void gap_free(struct sequence_gaps *g, struct sequence_gap *gap) {
    assert(g->all && (gap == g->all) == !gap->hh.prev);
    HASH_DEL(g->all, gap);
    mem_free(gap);
}

static void gap_add(struct sequence_gaps *g, const struct sequence_gap *batch) {
    struct sequence_gap *gap = mem_take(sizeof *gap);
    if (gap) {
        *gap = *batch;
        HASH_ADD(hh, g->all, key, sizeof gap->key, gap);
    }

    if (!gap || !gap->hh.tbl) {
        mem_free(gap);
        g->incomplete_until_ms = batch->until_ms;
    } else if (HASH_COUNT(g->all) > SEQUENCE_GAPS_MAX) {
        if (g->incomplete_until_ms < g->all->until_ms)
            g->incomplete_until_ms = g->all->until_ms;
        gap_free(g, g->all);
    }
}

static void gap_begin_at(struct sequence_gap *gap, uint32_t sequence) {
    gap->first = sequence;
    gap->retries = 0;
    gap->is_final = false;
}

void sequence_gaps_note(struct sequence_gaps *g, uint64_t connection, const struct backend_append_part *part,
                        bool stored, int64_t now_ms) {
    struct sequence_gap batch;
    if ((stored && !g->all) || !gap_of(connection, part, &batch))
        return;
    struct sequence_gap *gap = gap_find(g, &batch);
    bool valid = gap && gap->epoch == batch.epoch && now_ms < gap->until_ms;
    batch.until_ms = now_ms + SEQUENCE_GAP_MS_MAX;
    if (stored && gap) { /* also everything before this batch is stored */
        uint32_t end = valid ? batch.end : gap->end;
        if (is_before(gap->first, end))
            gap_begin_at(gap, end);
        if (!is_before(gap->first, gap->end))
            gap_free(g, gap);
    } else if (!stored && valid) {
        if (!is_before(gap->first, batch.first)) {
            gap_begin_at(gap, batch.first);
            gap->until_ms = batch.until_ms;
        }
        if (is_before(gap->end, batch.end))
            gap->end = batch.end;
    } else if (!stored) {
        if (gap)
            gap_free(g, gap);
        gap_add(g, &batch);
    }
}

void sequence_gaps_note_final(struct sequence_gaps *g, uint64_t connection,
                              const struct backend_append_part *part) {
    struct sequence_gap batch;
    struct sequence_gap *gap = gap_of(connection, part, &batch) ? gap_find(g, &batch) : NULL;
    if (gap && gap->first == batch.first) {
        gap->is_final = true;
        gap->arrived = batch.first;
    }
}

void sequence_gaps_arrive(struct sequence_gaps *g, uint64_t connection,
                          const struct backend_append_part *part, bool is_cluster) {
    struct sequence_gap batch;
    if (!g->all || !gap_of(connection, part, &batch))
        return;
    struct sequence_gap *gap = gap_find(g, &batch);
    if (!gap || gap->epoch != batch.epoch)
        return;

    bool begins_retry = !is_before(gap->arrived, batch.first);
    gap->arrived = batch.first;
    if (!begins_retry || !is_before(gap->first, batch.first))
        return;

    assert(gap->retries < SEQUENCE_GAP_RETRIES);
    gap->retries = gap->retried == batch.first ? (uint8_t)(gap->retries + 1) : 1;
    gap->retried = batch.first;
    if (is_cluster || gap->is_final || gap->retries == SEQUENCE_GAP_RETRIES)
        gap_begin_at(gap, batch.first);
}

bool sequence_gaps_before(const struct sequence_gaps *g, uint64_t connection,
                          const struct backend_append_part *part, int64_t now_ms) {
    struct sequence_gap batch;
    if (!g->all || !gap_of(connection, part, &batch))
        return false;
    const struct sequence_gap *gap = gap_find(g, &batch);
    return gap && gap->epoch == batch.epoch && now_ms < gap->until_ms && is_before(gap->first, batch.first);
}

bool sequence_gaps_before_epoch(const struct sequence_gaps *g, uint64_t connection,
                                const struct backend_append_part *part, int64_t now_ms) {
    struct sequence_gap batch;
    if (!g->all || !gap_of(connection, part, &batch))
        return false;

    const struct sequence_gap *gap = gap_find(g, &batch);
    return gap && gap->epoch < batch.epoch && now_ms < gap->until_ms && batch.first > 0;
}

bool sequence_gaps_begins_retry(const struct sequence_gaps *g, uint64_t connection,
                                const struct backend_append_part *part) {
    struct sequence_gap batch;
    if (!g->all || !gap_of(connection, part, &batch))
        return false;

    const struct sequence_gap *gap = gap_find(g, &batch);
    return gap && gap->epoch == batch.epoch && gap->first == batch.first;
}

bool sequence_gaps_may_lack(const struct sequence_gaps *g, uint64_t connection,
                            const struct backend_append_part *part, int64_t now_ms) {
    struct sequence_gap batch;
    if (now_ms >= g->incomplete_until_ms || !gap_of(connection, part, &batch))
        return false;

    return batch.first > 0 && !sequence_gaps_begins_retry(g, connection, part);
}

void sequence_gaps_sweep(struct sequence_gaps *g, int64_t now_ms) {
    for (struct sequence_gap *gap = g->all, *next; gap; gap = next) {
        next = gap->hh.next;
        if (gap->until_ms <= now_ms)
            gap_free(g, gap);
    }
}
