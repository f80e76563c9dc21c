#include "backend/iggy/produce/sequence_gaps.h"

#define XXH_INLINE_ALL
#include <xxhash.h>

#include "wire/records.h"

/* Sequence numbers go from 0 to INT32_MAX and then begin again, so a number is before another one if the way to that is the shorter one. */
#define SEQUENCE_MASK ((uint32_t)INT32_MAX)

static bool is_before(uint32_t a, uint32_t b) {
    return a != b && ((b - a) & SEQUENCE_MASK) < UINT32_C(1) << 30;
}

/* The batch as a gap. Returns false if it has no sequence number. */
static bool gap_of(uint64_t connection, const struct backend_append_part *part, struct sequence_gap *out) {
    struct batch batch;
    if (batch_read(part->records, &batch) || batch.producer_id < 0 || batch.base_sequence < 0)
        return false;
    *out = (struct sequence_gap){
        .connection = connection,
        .producer_id = batch.producer_id,
        .topic_hash = part->topic.len < 0 ? XXH3_64bits_withSeed(part->id.b, sizeof part->id.b, 1)
                                          : XXH3_64bits(part->topic.ptr, (size_t)part->topic.len),
        .partition = part->partition,
        .epoch = batch.producer_epoch,
        .first = (uint32_t)batch.base_sequence,
        .end = ((uint32_t)batch.base_sequence + (uint32_t)batch.last_offset_delta + 1) & SEQUENCE_MASK};
    return true;
}

/* The place of the gap of the same producer and partition; count: there is none. */
static int32_t gap_find(const struct sequence_gaps *g, const struct sequence_gap *b) {
    int32_t i = 0;
    for (; i < g->count; i++) {
        const struct sequence_gap *gap = &g->all[i];
        if (gap->connection == b->connection && gap->producer_id == b->producer_id &&
            gap->topic_hash == b->topic_hash && gap->partition == b->partition)
            break;
    }
    return i;
}

void sequence_gaps_note(struct sequence_gaps *g, uint64_t connection, const struct backend_append_part *part,
                        bool stored, int64_t now_ms) {
    struct sequence_gap batch;
    if ((stored && g->count == 0) || !gap_of(connection, part, &batch))
        return;
    int32_t i = gap_find(g, &batch);
    struct sequence_gap *gap = i < g->count ? &g->all[i] : NULL;
    bool valid = gap && gap->epoch == batch.epoch && now_ms < gap->until_ms;
    batch.until_ms = now_ms + SEQUENCE_GAP_MS_MAX;
    if (stored && gap) { /* also everything before this batch is stored */
        uint32_t end = valid ? batch.end : gap->end;
        if (is_before(gap->first, end))
            gap->first = end;
        if (!is_before(gap->first, gap->end))
            *gap = g->all[--g->count];
    } else if (!stored && valid) {
        if (!is_before(gap->first, batch.first)) {
            gap->first = batch.first;
            gap->until_ms = batch.until_ms;
        }
        if (is_before(gap->end, batch.end))
            gap->end = batch.end;
    } else if (!stored) {
        if (!gap && g->count < SEQUENCE_GAPS_MAX)
            gap = &g->all[g->count++];
        if (!gap) {
            gap = &g->all[g->oldest];
            g->oldest = (g->oldest + 1) % SEQUENCE_GAPS_MAX;
        }
        *gap = batch;
    }
}

bool sequence_gaps_before(const struct sequence_gaps *g, uint64_t connection,
                          const struct backend_append_part *part, int64_t now_ms) {
    struct sequence_gap batch;
    if (g->count == 0 || !gap_of(connection, part, &batch))
        return false;
    int32_t i = gap_find(g, &batch);
    return i < g->count && g->all[i].epoch == batch.epoch && now_ms < g->all[i].until_ms &&
           is_before(g->all[i].first, batch.first);
}
