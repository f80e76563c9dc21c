#include "backend/embedded/producer_states.h"

#define HASH_NONFATAL_OOM          1
#define uthash_malloc(size)        mem_take(size)
#define uthash_free(ptr, size)     mem_free(ptr)
#define HASH_FUNCTION(key, len, h) ((h) = id_hash(key))
#include <uthash.h>

#include "backend/embedded/convert.h"
#include "base/mem.h"

#define BATCHES_KEPT  5                     /* Kafka clients have at most this many in flight */
#define SEQUENCE_MASK ((uint32_t)INT32_MAX) /* after INT32_MAX sequences continue with 0 */
#define SEQUENCE_HALF (UINT32_C(1) << 30)   /* a greater distance behind means that the sequence is ahead */
#define LOAD_BYTES    ((int64_t)32 << 20)
#define READ_BYTES    ((int64_t)4 << 20)

struct kept_batch {
    uint32_t base_sequence;
    int32_t count; /* 0: none */
    int64_t base_offset;
};

struct producer_state {
    UT_hash_handle hh;
    struct link link; /* in recent */
    uint64_t id;
    int32_t epoch;
    uint32_t next_sequence;
    int64_t timestamp_ms;
    int32_t newest; /* of batches */
    struct kept_batch batches[BATCHES_KEPT];
};

static unsigned id_hash(const void *key) {
    uint64_t id;
    memcpy(&id, key, sizeof id);
    return (unsigned)((id * UINT64_C(0x9e3779b97f4a7c15)) >> 32);
}

static void state_remove(struct producer_states *ps, struct producer_state *p) {
    HASH_DEL(ps->by_id, p);
    list_remove(&p->link);
    mem_free(p);
}

/* Move the producer to the end of `recent`. NULL: unknown. */
static struct producer_state *state_find(struct producer_states *ps, uint64_t id) {
    struct producer_state *p;
    HASH_FIND(hh, ps->by_id, &id, sizeof id, p);
    if (p) {
        list_remove(&p->link);
        list_push_tail(&ps->recent, &p->link);
    }
    return p;
}

static void state_update(struct producer_state *p, const struct numbered_batch *b) {
    if (p->epoch != b->producer_epoch)
        memset(p->batches, 0, sizeof p->batches);
    p->epoch = b->producer_epoch;
    p->timestamp_ms = b->timestamp_ms;
    p->next_sequence = (b->base_sequence + (uint32_t)b->count) & SEQUENCE_MASK;
    p->newest = (p->newest + 1) % BATCHES_KEPT;
    p->batches[p->newest] = (struct kept_batch){b->base_sequence, b->count, b->base_offset};
}

/* Without memory the batch is accepted but not remembered. */
static void state_add(struct producer_states *ps, const struct numbered_batch *b) {
    struct producer_state *p = mem_take_zeroed(1, sizeof *p);
    if (!p)
        return;
    if (!ps->by_id)
        list_init(&ps->recent);
    p->id = b->producer_id;
    HASH_ADD(hh, ps->by_id, id, sizeof p->id, p);
    if (!p->hh.tbl) {
        mem_free(p);
        return;
    }
    list_push_tail(&ps->recent, &p->link);
    if (HASH_COUNT(ps->by_id) > PRODUCER_STATES_MAX)
        state_remove(ps, container_of(ps->recent.next, struct producer_state, link));
    state_update(p, b);
}

/* Check a batch that does not begin after the last one. */
static enum status sequence_check(const struct producer_state *p, const struct numbered_batch *b,
                                  int64_t *offset_out) {
    uint32_t behind = (p->next_sequence - b->base_sequence) & SEQUENCE_MASK;
    for (int i = 0; i < BATCHES_KEPT; i++)
        if (p->batches[i].count == b->count && p->batches[i].base_sequence == b->base_sequence) {
            *offset_out = p->batches[i].base_offset;
            return ST_EXISTS;
        }
    if (b->kafka || behind >= SEQUENCE_HALF || behind < (uint32_t)b->count)
        return ST_BAD_SEQUENCE;
    *offset_out = -1;
    return ST_EXISTS;
}

/* Whether the batch skips sequence numbers, and compaction may have removed the batches that had them. */
static bool follows_gap(const struct producer_states *ps, const struct producer_state *p,
                        const struct numbered_batch *b) {
    uint32_t behind = (p->next_sequence - b->base_sequence) & SEQUENCE_MASK;
    return p->batches[p->newest].base_offset < ps->gap_end &&
           (b->producer_epoch > p->epoch || behind >= SEQUENCE_HALF);
}

bool producer_states_reach(struct producer_states *ps, const struct numbered_batch *b) {
    const struct producer_state *p = state_find(ps, b->producer_id);
    if (!p || b->producer_epoch != p->epoch)
        return p && b->producer_epoch < p->epoch;
    return ((p->next_sequence - b->base_sequence) & SEQUENCE_MASK) < SEQUENCE_HALF;
}

bool producer_states_have(struct producer_states *ps, const struct numbered_batch *b) {
    const struct producer_state *p = state_find(ps, b->producer_id);
    for (int i = 0; p && i < BATCHES_KEPT; i++)
        if (p->batches[i].count > 0 && p->batches[i].base_offset == b->base_offset)
            return true;
    return false;
}

enum status producer_states_check(struct producer_states *ps, const struct numbered_batch *b,
                                  int64_t *offset_out) {
    struct producer_state *p = state_find(ps, b->producer_id);
    if (!p) {
        if (!b->kafka && b->base_sequence != 0)
            return ST_UNKNOWN_PRODUCER;
        state_add(ps, b);
        return ST_OK;
    }
    if (b->producer_epoch < p->epoch)
        return ST_FENCED;
    if (follows_gap(ps, p, b)) {
        state_update(p, b);
        return ST_OK;
    }
    if (b->producer_epoch == p->epoch && b->base_sequence != p->next_sequence)
        return sequence_check(p, b, offset_out);
    if (b->producer_epoch != p->epoch && b->base_sequence != 0)
        return ST_BAD_SEQUENCE;
    state_update(p, b);
    return ST_OK;
}

/* *offset: the end of the previous batch; moves on. */
static void load_run(struct producer_states *ps, const struct store_run *run, int64_t *offset) {
    struct any_batch b;
    for (struct bytes left = run->bytes;
         left.len > 0 && any_batch_read_stored(left, run->format, &b) == ST_OK;
         left = (struct bytes){left.ptr + b.size_bytes, left.len - b.size_bytes}) {
        if (b.base_offset > *offset)
            ps->gap_end = b.base_offset;
        *offset = b.next_offset;

        struct producer_state *p = b.is_numbered ? state_find(ps, b.numbered.producer_id) : NULL;
        if (p)
            state_update(p, &b.numbered);
        else if (b.is_numbered)
            state_add(ps, &b.numbered);
    }
}

/* About the first offset with at most LOAD_BYTES after it. The partition's start offset does not matter to producers. */
static int64_t load_begin(struct partition *p) {
    int64_t low = partition_stored_start(p), high = partition_end(p);
    while (low < high) {
        int64_t middle = low + (high - low) / 2;
        if (partition_bytes_after(p, middle) > LOAD_BYTES)
            low = middle + 1;
        else
            high = middle;
    }
    return low;
}

enum status producer_states_load(struct producer_states *ps, struct partition *p) {
    int64_t end = partition_end(p);
    if (ps->is_loaded)
        return ST_OK;
    ps->is_loaded = true;
    for (int64_t offset = load_begin(p), next; offset < end; offset = next) {
        struct store_read data = {0};
        enum status st = partition_read_stored(p, offset, READ_BYTES, &data);
        next = partition_stored_start(p);
        if (st == ST_OUT_OF_RANGE && next > offset) /* removed in the meantime */
            continue;
        if (st == ST_NO_MEMORY ||
            st == ST_IO) { /* without the states, a repeated batch would be stored twice */
            producer_states_release(ps);
            return st;
        }
        if (st)
            break;
        for (int32_t i = 0; i < data.runs_count; i++)
            load_run(ps, &data.runs[i], &offset);
        next = data.runs_count > 0 ? data.next_offset : end;
        store_read_release(&data);
    }
    return ST_OK;
}

enum status producer_states_list(const struct producer_states *ps, struct arena *a,
                                 struct backend_producer **out, int32_t *count_out) {
    struct backend_producer *all = arena_take_array(a, struct backend_producer, HASH_COUNT(ps->by_id));
    int32_t count = 0;
    if (!all)
        return ST_NO_MEMORY;

    for (const struct producer_state *p = ps->by_id; p; p = p->hh.next)
        all[count++] = (struct backend_producer){
            (int64_t)p->id, p->epoch, (int32_t)((p->next_sequence - 1) & SEQUENCE_MASK), p->timestamp_ms};
    *out = all;
    *count_out = count;
    return ST_OK;
}

void producer_states_release(struct producer_states *ps) {
    struct producer_state *p, *next;
    HASH_ITER(hh, ps->by_id, p, next)
    state_remove(ps, p);
    *ps = (struct producer_states){0};
}
