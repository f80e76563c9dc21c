#include "cluster/fold.h"

#include "base/mem.h"

void fold_init(struct slot_fold *f) {
    *f = (struct slot_fold){.head = MARK_NONE};
    slot_table_init(&f->table);
}

void fold_clear(struct slot_fold *f) {
    slot_table_clear(&f->table);
    fold_init(f);
}

/* The fencing rule. */
static bool follows_head(const struct slot_fold *f, const struct cluster_record *r) {
    return f->head.offset < 0 || mark_equal(r->previous, f->head);
}

enum status fold_step(struct slot_fold *f, const struct cluster_record *r) {
    f->log_bytes += (int64_t)FOLD_OVERHEAD_BYTES + r->body.len;
    if (!follows_head(f, r))
        return ST_OK;

    f->head = r->mark;
    f->owner = r->incarnation;

    enum status st = ST_OK;
    struct slot_change change;
    for (struct bytes body = r->body; !st && format_next_change(&body, &change);)
        st = slot_table_apply(&f->table, &change, (struct slot_origin){r->mark.offset, f->log_bytes});
    return st;
}

int64_t fold_base(const struct slot_fold *f) {
    const struct slot_entry *oldest = slot_table_newer(&f->table, NULL);
    return oldest ? oldest->origin.offset : f->head.offset;
}

bool fold_is_old(const struct slot_fold *f, const struct slot_entry *entry, int64_t slack_bytes) {
    return entry && f->log_bytes - entry->origin.end_bytes > 2 * f->table.bytes + slack_bytes;
}

static const struct log_mark *find_mark(const struct fold_search *s, int64_t offset) {
    uint64_t key = (uint64_t)offset;
    return search_find(&key, s->marks, (size_t)s->marks_count, sizeof *s->marks, compare_u64);
}

enum status fold_search_step(struct fold_search *s, const struct cluster_record *r) {
    if (!MEM_RESERVE(s->marks, s->marks_room, s->marks_count + 1))
        return ST_NO_MEMORY;

    const struct log_mark *previous = find_mark(s, r->previous.offset);
    if (s->marks_count == 0) {
        s->start = (struct fold_start){r->mark.offset, r->mark};
        s->is_partial = r->previous.offset >= 0;
    } else if (previous && mark_equal(*previous, r->previous)) {
        if (find_mark(s, r->base)) {
            s->start = (struct fold_start){r->base, r->previous};
            s->is_partial = false;
        } else if (!s->has_counted) {
            s->start = (struct fold_start){r->previous.offset, r->previous};
            s->is_partial = true;
        }
        s->has_counted = true;
    }

    s->marks[s->marks_count++] = r->mark;
    return ST_OK;
}

void fold_search_release(struct fold_search *s) {
    mem_free(s->marks);
    *s = (struct fold_search){0};
}
