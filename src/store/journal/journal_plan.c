#include "store/journal/journal_plan.h"

#include <sys/param.h>

#define FILE_FREE_SHARE 64 /* a file takes at most 1/64 of the free space, and all take as much as two */

/* A start after a crash has each entry in memory. So a smaller one counts as this, to hasten the checkpoint. */
#define ENTRY_BYTES_MIN 512

struct totals {
    int files_count;
    int64_t bytes, ready_bytes;
    int64_t closed_bytes; /* that are used */
    bool has_closed, has_idle_closed;
};

static struct totals totals_of(const struct journal_plan *plan) {
    struct totals t = {0};
    for (const struct planned_file *f = plan->files; f < plan->files + JOURNAL_FILES_MAX; f++) {
        if (f->state == JOURNAL_ABSENT)
            continue;
        assert(f->size_bytes >= JOURNAL_FILE_BYTES_MIN && f->size_bytes <= JOURNAL_FILE_BYTES_MAX);
        t.files_count++;
        t.bytes += f->size_bytes;

        if (f->state == JOURNAL_READY)
            t.ready_bytes += f->size_bytes;
        if (f->state == JOURNAL_CLOSED) {
            t.closed_bytes += MAX(f->used_bytes, (int64_t)f->entries_count * ENTRY_BYTES_MIN);
            t.has_closed = true;
            t.has_idle_closed |= f->idle_ms >= JOURNAL_IDLE_MS;
        }
    }
    return t;
}

/* The journal's own bytes count as free, so that the result does not change when it grows or shrinks. */
static int64_t allowed_bytes(const struct journal_plan *plan, const struct totals *t) {
    const int64_t share = FILE_FREE_SHARE / JOURNAL_FILES_MIN;
    return plan->is_disk_full ? 0 : MIN(plan->free_bytes / share + t->bytes / share, JOURNAL_BYTES_MAX);
}

static int64_t wanted_bytes(const struct journal_plan *plan) {
    return 2 * JOURNAL_PARTITION_BYTES * MAX(plan->partitions_count, plan->last_partitions_count);
}

/* A new file about doubles a small journal, so it is there before the small files are full. A power of two. */
static int32_t next_file_bytes(int64_t journal_bytes) {
    int32_t bytes = JOURNAL_FILE_BYTES_MIN;
    while (bytes < JOURNAL_FILE_BYTES_MAX && 2 * (int64_t)bytes <= journal_bytes)
        bytes *= 2;
    return bytes;
}

/* Whether the READY files would be full before a new one is there. */
static bool is_short(int64_t journal_bytes, int64_t ready_bytes) {
    return ready_bytes < next_file_bytes(journal_bytes) / 2;
}

enum journal_growth journal_plan_growth(const struct journal_plan *plan, int32_t *bytes_out) {
    const struct totals t = totals_of(plan);
    *bytes_out = next_file_bytes(t.bytes);
    if (t.files_count < JOURNAL_FILES_MIN || !is_short(t.bytes, t.ready_bytes) ||
        t.bytes >= wanted_bytes(plan))
        return GROWTH_NONE;

    if (t.files_count == JOURNAL_FILES_MAX || t.bytes + *bytes_out > JOURNAL_BYTES_MAX)
        return GROWTH_NONE;
    return t.bytes + *bytes_out <= allowed_bytes(plan, &t) ? GROWTH_DUE : GROWTH_NO_SPACE;
}

bool journal_plan_may_begin(const struct journal_plan *plan) {
    return JOURNAL_FILE_BYTES_MIN <= plan->free_bytes / FILE_FREE_SHARE;
}

bool journal_plan_doubles(const struct journal_plan *plan, int file) {
    const struct totals t = totals_of(plan);
    const struct planned_file *f = &plan->files[file];
    const int32_t doubled = 2 * f->size_bytes;
    assert(f->state == JOURNAL_CLOSED);

    if (f->used_bytes <= f->size_bytes / 2 || doubled > JOURNAL_FILE_BYTES_MAX ||
        doubled > plan->free_bytes / FILE_FREE_SHARE)
        return false;
    return t.files_count <= JOURNAL_FILES_MIN ||
           (f->idle_ms < JOURNAL_IDLE_MS && t.bytes + f->size_bytes <= allowed_bytes(plan, &t));
}

/* A file stays if the journal would have to replace it at once, unless the disk needs the space. */
static bool is_surplus(const struct journal_plan *plan, const struct totals *t,
                       const struct planned_file *f) {
    const int64_t rest_bytes = t->bytes - f->size_bytes;
    if (t->bytes > allowed_bytes(plan, t))
        return true;

    const bool is_needless = rest_bytes >= wanted_bytes(plan) || f->idle_ms >= JOURNAL_IDLE_MS;
    return is_needless && !is_short(rest_bytes, t->ready_bytes - f->size_bytes);
}

int journal_plan_surplus(const struct journal_plan *plan) {
    const struct totals t = totals_of(plan);
    int smallest = -1;

    for (int i = 0; t.files_count > JOURNAL_FILES_MIN && i < JOURNAL_FILES_MAX; i++) {
        const struct planned_file *f = &plan->files[i];
        if (f->state == JOURNAL_READY && is_surplus(plan, &t, f) &&
            (smallest < 0 || f->size_bytes <= plan->files[smallest].size_bytes))
            smallest = i;
    }
    return smallest;
}

bool journal_plan_needs_checkpoint(const struct journal_plan *plan) {
    const struct totals t = totals_of(plan);
    const int64_t allowed = allowed_bytes(plan, &t);
    if (!t.has_closed)
        return false;

    int32_t next_bytes;
    const bool will_grow = journal_plan_growth(plan, &next_bytes) == GROWTH_DUE && !plan->is_growth_refused;
    const bool lacks_room = t.closed_bytes >= allowed / 2 || t.bytes > allowed ||
                            (is_short(t.bytes, t.ready_bytes) && !will_grow);

    const bool pays = t.closed_bytes >= JOURNAL_PARTITION_BYTES * plan->partitions_count;
    return pays || lacks_room || t.has_idle_closed;
}
