#include "backend/iggy/groups/offset_metadata_table.h"

#include "base/mem.h"

constexpr int64_t ROW_OVERHEAD_BYTES = 24; /* the allocator's header, and the pointer in the sorted array */

static int compare_places(const void *left, const void *right) {
    const struct offset_metadata *a = left, *b = right;
    const int order = memcmp(a->topic.b, b->topic.b, sizeof a->topic.b);
    return order ? order : (a->partition > b->partition) - (a->partition < b->partition);
}

static int64_t row_bytes(const struct offset_metadata *m) {
    return m && m->text.len > 0 ? ROW_OVERHEAD_BYTES + (int64_t)sizeof *m + m->text.len : 0;
}

static int64_t group_bytes(struct str name) {
    return ROW_OVERHEAD_BYTES + (int64_t)sizeof(struct offset_metadata_group) + name.len;
}

/* ---- reading ---- */

const struct offset_metadata_group *offset_metadata_of_group(const struct offset_metadata_table *t,
                                                             struct str group) {
    return sorted_find(&t->groups, compare_str, &group);
}

const struct offset_metadata *offset_metadata_find(const struct offset_metadata_table *t, struct str group,
                                                   const struct uuid *topic, int32_t partition) {
    const struct offset_metadata_group *g = offset_metadata_of_group(t, group);
    const struct offset_metadata key = {.topic = *topic, .partition = partition};
    return g ? sorted_find(&g->rows, compare_places, &key) : nullptr;
}

bool offset_metadata_differs(const struct offset_metadata_table *t, struct str group,
                             const struct offset_metadata *m) {
    const struct offset_metadata *row = offset_metadata_find(t, group, &m->topic, m->partition);
    if (!row)
        return m->text.len > 0;

    return row->offset != m->offset || row->leader_epoch != m->leader_epoch || !str_equal(row->text, m->text);
}

int64_t offset_metadata_growth(const struct offset_metadata_table *t, struct str group,
                               const struct offset_metadata *m) {
    if (!offset_metadata_of_group(t, group))
        return m->text.len > 0 ? group_bytes(group) + row_bytes(m) : 0;

    return row_bytes(m) - row_bytes(offset_metadata_find(t, group, &m->topic, m->partition));
}

/* ---- changes ---- */

void offset_metadata_drop_group(struct offset_metadata_table *t, struct str group) {
    struct offset_metadata_group *g = sorted_find(&t->groups, compare_str, &group);
    if (!g)
        return;

    for (size_t i = 0; i < g->rows.count; i++) {
        t->bytes -= row_bytes(g->rows.rows[i]);
        mem_free(g->rows.rows[i]);
    }

    sorted_take(&t->groups, sorted_place(&t->groups, compare_str, &group), 1);
    t->bytes -= group_bytes(group);
    sorted_release(&g->rows);
    mem_free(g);
}

/* nullptr: no memory. */
static struct offset_metadata_group *group_add(struct offset_metadata_table *t, struct str name) {
    struct offset_metadata_group *g =
        sorted_reserve(&t->groups, 1) ? nullptr : mem_take_zeroed(1, sizeof *g + (size_t)name.len);
    if (!g)
        return nullptr;

    g->name = (struct str){memcpy(g + 1, name.ptr, (size_t)name.len), name.len};
    sorted_put(&t->groups, sorted_place(&t->groups, compare_str, &name), g);
    t->bytes += group_bytes(name);
    return g;
}

static enum status row_set(struct offset_metadata_table *t, struct offset_metadata_group *g,
                           const struct offset_metadata *m) {
    struct offset_metadata *old = sorted_find(&g->rows, compare_places, m), *row = nullptr;
    if (m->text.len > 0) {
        row = sorted_reserve(&g->rows, 1) ? nullptr : mem_take(sizeof *row + (size_t)m->text.len);
        if (!row)
            return ST_NO_MEMORY;

        *row = *m;
        row->text.ptr = memcpy(row + 1, m->text.ptr, (size_t)m->text.len);
    }

    const size_t place = sorted_place(&g->rows, compare_places, m);
    if (old && row)
        g->rows.rows[place] = row;
    else if (row)
        sorted_put(&g->rows, place, row);
    else if (old)
        sorted_take(&g->rows, place, 1);

    t->bytes += row_bytes(row) - row_bytes(old);
    mem_free(old);
    return ST_OK;
}

enum status offset_metadata_set(struct offset_metadata_table *t, struct str group,
                                const struct offset_metadata *m) {
    assert(group.len > 0 && m->partition >= 0);
    struct offset_metadata_group *g = sorted_find(&t->groups, compare_str, &group);
    if (!g && m->text.len <= 0)
        return ST_OK;
    if (!g)
        g = group_add(t, group);
    if (!g)
        return ST_NO_MEMORY;

    const enum status st = row_set(t, g, m);
    if (g->rows.count == 0)
        offset_metadata_drop_group(t, group);
    return st;
}

void offset_metadata_clear(struct offset_metadata_table *t) {
    while (t->groups.count > 0) {
        const struct offset_metadata_group *last = t->groups.rows[t->groups.count - 1];
        offset_metadata_drop_group(t, last->name);
    }

    assert(t->bytes == 0);
    sorted_release(&t->groups);
}
