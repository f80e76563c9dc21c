#include "backend/iggy/produce/record_gaps.h"

#include <stdlib.h>

#include "backend/gap_table.h"
#include "base/logging.h"
#include "wire/records.h"

#define REQUEST_MS_MAX 20000 /* D1-3 */
#define SLOTS_MIN      16

struct missing_record {
    uint64_t mark;
    uint32_t request; /* the low bits of the number of the first request that had it */
    int32_t place;    /* orders the records of one request */
};

/* Equal records count as one. */
struct record_gap {
    struct gap_key key;
    int64_t until_ms;               /* for the arrival of a request */
    struct missing_record *records; /* owned; in the order of their arrival */
    int32_t count, room;
    int32_t next;         /* the records before this one are stored */
    int32_t *slots;       /* owned; open addressing by mark: 1 + the index of a record, or 0 */
    uint32_t slots_count; /* a power of two, at least twice count */
    UT_hash_handle hh;
};

struct record_source record_source_of(struct record_gaps *g, const struct backend_append *a, int64_t now_ms) {
    return (struct record_source){
        .connection = a->overlaps ? a->connection : 0, .number = ++g->requests_count, .arrived_ms = now_ms};
}

/* ---- marks ---- */

static uint64_t mark_add(uint64_t mark, struct bytes b) {
    return b.len > 0 ? XXH3_64bits_withSeed(b.ptr, (size_t)b.len, mark) : mark * 3 + (uint64_t)b.len;
}

static void marks_fill(struct record_marks *marks, uint64_t seed, struct bytes body, int32_t count) {
    struct records_iter it;
    struct record r;
    marks->all = count <= body.len ? mem_take((size_t)count * sizeof *marks->all) : NULL;

    records_iter_init(&it, body, count);
    while (marks->all && records_next(&it, &r) == ST_OK)
        marks->all[marks->count++] = mark_add(mark_add(mark_add(seed, r.key), r.value), r.headers);
}

/* False: the batch has sequence numbers, is damaged or is over a limit. */
static bool marks_make(const struct record_gaps *g, struct record_source *source,
                       const struct backend_append_part *part, struct record_marks *marks) {
    struct scratch scratch = {0};
    struct batch batch;
    struct bytes body;
    if (marks->all)
        return true;
    if (source->marked_bytes >= MARKED_BYTES_MAX || batch_read(part->records, &batch) ||
        (batch.producer_id >= 0 && batch.base_sequence >= 0) || batch.records_count < 1 ||
        batch.records_count > GAP_RECORDS_MAX)
        return false;

    if (batch_records(&batch, MARKED_BYTES_MAX - source->marked_bytes, &scratch, &body) == ST_OK) {
        source->marked_bytes += body.len;
        marks_fill(marks, g->seed, body, batch.records_count);
    } else {
        source->marked_bytes = MARKED_BYTES_MAX;
    }
    scratch_release(&scratch);
    return marks->all != NULL;
}

/* ---- the records of a gap ---- */

/* The slot that has the mark, or the free one that would get it. */
static int32_t *slot_of(const struct record_gap *gap, uint64_t mark) {
    uint64_t mask = gap->slots_count - 1, i = mark & mask;
    assert(gap->slots && (uint32_t)gap->count < gap->slots_count);

    while (gap->slots[i] != 0 && gap->records[gap->slots[i] - 1].mark != mark)
        i = (i + 1) & mask;
    return &gap->slots[i];
}

/* Builds the slots anew, for this many records. False: no memory. */
static bool gap_index(struct record_gap *gap, int32_t count) {
    gap->slots_count = SLOTS_MIN;
    while (gap->slots_count < 2 * (uint32_t)count)
        gap->slots_count *= 2;

    mem_free(gap->slots);
    gap->slots = mem_take_zeroed(gap->slots_count, sizeof *gap->slots);
    for (int32_t i = 0; gap->slots && i < gap->count; i++)
        *slot_of(gap, gap->records[i].mark) = i + 1;
    return gap->slots != NULL;
}

static bool came_after(const struct missing_record *r, const struct record_source *source) {
    return (int32_t)(r->request - (uint32_t)source->number) > 0;
}

static int by_arrival(const void *left, const void *right) {
    const struct missing_record *a = left, *b = right;
    return a->request != b->request ? (int32_t)(a->request - b->request) : a->place - b->place;
}

/* Adds the records that are new. False: over the limit, or no memory. */
static bool gap_extend(struct record_gaps *g, struct record_gap *gap, const struct record_source *source,
                       const struct record_marks *marks) {
    bool is_in_order = gap->count == 0 || !came_after(&gap->records[gap->count - 1], source);
    int32_t count_before = gap->count;

    for (int32_t i = 0; i < marks->count; i++) {
        if (gap->slots_count <= 2 * (uint32_t)gap->count && !gap_index(gap, gap->count + 1))
            return false;
        int32_t *slot = slot_of(gap, marks->all[i]);
        if (*slot != 0)
            continue;
        if (g->records_count == GAP_RECORDS_MAX || !MEM_RESERVE(gap->records, gap->room, gap->count + 1))
            return false;

        gap->records[gap->count] =
            (struct missing_record){marks->all[i], (uint32_t)source->number, gap->count};
        *slot = ++gap->count;
        g->records_count++;
    }
    if (is_in_order || gap->count == count_before)
        return true;

    qsort(gap->records + gap->next, (size_t)(gap->count - gap->next), sizeof *gap->records, by_arrival);
    return gap_index(gap, gap->count);
}

/* What gap->next would be after this batch. -1: the batch leaves out a record that came before it. */
static int32_t gap_follow(const struct record_gap *gap, const struct record_source *source,
                          const struct record_marks *marks) {
    int32_t next = gap->next;
    for (int32_t i = 0; i < marks->count && next < gap->count && !came_after(&gap->records[next], source);
         i++) {
        int32_t index = *slot_of(gap, marks->all[i]) - 1;
        if (index < 0 || index > next)
            return -1;
        next += index == next;
    }
    return next;
}

/* ---- the table ---- */

static struct record_gap *gap_find(const struct record_gaps *g, const struct record_source *source,
                                   const struct backend_append_part *part) {
    struct record_gap *gap = NULL;
    if (!g->all)
        return NULL;

    const struct gap_key key = gap_key_of(source->connection, -1, part);
    HASH_FIND(hh, g->all, &key, sizeof key, gap);
    return gap;
}

/* NULL: over the limit, or no memory. */
static struct record_gap *gap_new(struct record_gaps *g, const struct record_source *source,
                                  const struct backend_append_part *part) {
    struct record_gap *gap = HASH_COUNT(g->all) < RECORD_GAPS_MAX ? mem_take_zeroed(1, sizeof *gap) : NULL;
    if (!gap)
        return NULL;

    gap->key = gap_key_of(source->connection, -1, part);
    HASH_ADD(hh, g->all, key, sizeof gap->key, gap);
    if (gap->hh.tbl)
        return gap;
    mem_free(gap);
    return NULL;
}

static void gap_free(struct record_gaps *g, struct record_gap *gap) {
    assert(g->all && (gap == g->all) == !gap->hh.prev && g->records_count >= gap->count);
    g->records_count -= gap->count;
    HASH_DEL(g->all, gap);
    mem_free(gap->records);
    mem_free(gap->slots);
    mem_free(gap);
}

bool record_gaps_before(const struct record_gaps *g, struct record_source *source,
                        const struct backend_append_part *part, struct record_marks *marks) {
    const struct record_gap *gap = gap_find(g, source, part);
    return gap && source->arrived_ms < gap->until_ms && marks_make(g, source, part, marks) &&
           gap_follow(gap, source, marks) < 0;
}

/* gap: NULL if it could not be made. A batch that the client does not repeat counts as stored. */
static void gap_update(struct record_gaps *g, struct record_gap *gap, const struct record_source *source,
                       const struct record_marks *marks, bool comes_again, int64_t now_ms) {
    int32_t next = gap ? gap_follow(gap, source, marks) : -1;
    if (next >= 0)
        gap->until_ms = now_ms + RECORD_GAP_MS;
    if (next >= 0 && !comes_again)
        gap->next = next;

    bool is_kept = gap && (!comes_again || gap_extend(g, gap, source, marks));
    if (!is_kept)
        log_line_limited(LOG_WARN, "iggy", "too many records wait for a retry: their order may change");
    if (gap && (!is_kept || gap->next == gap->count))
        gap_free(g, gap);
}

void record_gaps_note(struct record_gaps *g, struct record_source *source,
                      const struct backend_append_part *part, struct record_marks *marks, enum status st,
                      int64_t now_ms) {
    struct record_gap *gap = gap_find(g, source, part);
    if (gap && source->arrived_ms >= gap->until_ms) {
        gap_free(g, gap);
        gap = NULL;
    }

    bool comes_again = st == ST_UNAVAILABLE || st == ST_TIMED_OUT || st == ST_OVER_BUDGET ||
                       st == ST_NO_MEMORY || st == ST_IO || st == ST_LOGIN_REFUSED || st == ST_BAD_REPLICAS ||
                       (gap && st == ST_NOT_FOUND);
    if (source->connection != 0 && (gap || comes_again) && marks_make(g, source, part, marks))
        gap_update(g, gap ? gap : gap_new(g, source, part), source, marks, comes_again, now_ms);

    mem_free(marks->all);
    *marks = (struct record_marks){0};
}

void record_gaps_sweep(struct record_gaps *g, int64_t now_ms) {
    for (struct record_gap *gap = g->all, *next; gap; gap = next) {
        next = gap->hh.next;
        if (gap->until_ms + REQUEST_MS_MAX < now_ms)
            gap_free(g, gap);
    }
}
