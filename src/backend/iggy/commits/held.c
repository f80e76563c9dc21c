/*
 * The offsets of an open slot that an import could not read in the mirror. The log may lack a change of them,
 * so they are neither shown nor mirrored. An offset is released by a later import, or by a commit.
 *
 * The set only shrinks while a slot is open, and is not stored: the slot lacks the era until the set is empty,
 * so its next owner imports again.
 */
#include "backend/iggy/commits/commits_impl.h"
#include "base/mem.h"

struct held_group {
    struct str name;    /* first, for compare_str */
    bool is_whole;      /* all offsets are held except `keys`; else only those */
    struct sorted keys; /* of struct entry_key; owned */
    char text[];
};

/* The kind is ignored. */
static int compare_partition_keys(const void *left, const void *right) {
    const struct entry_key *a = left, *b = right;
    const int order = memcmp(a->topic_id.b, b->topic_id.b, sizeof a->topic_id.b);
    return order ? order : (a->partition > b->partition) - (a->partition < b->partition);
}

/* ---- a group ---- */

struct held_group *held_group_new(struct str name, bool is_whole) {
    struct held_group *g = mem_take_zeroed(1, sizeof *g + (size_t)name.len);
    if (g) {
        g->name = (struct str){memcpy(g->text, name.ptr, (size_t)name.len), name.len};
        g->is_whole = is_whole;
    }
    return g;
}

void held_group_free(struct held_group *g) {
    if (!g)
        return;

    for (size_t i = 0; i < g->keys.count; i++)
        mem_free(g->keys.rows[i]);
    sorted_release(&g->keys);
    mem_free(g);
}

static bool group_holds(const struct held_group *g, const struct entry_key *key) {
    return g && g->is_whole != (sorted_find(&g->keys, compare_partition_keys, key) != nullptr);
}

enum status held_group_set(struct held_group *g, struct entry_key key, bool is_held) {
    if (group_holds(g, &key) == is_held)
        return ST_OK;

    const size_t place = sorted_place(&g->keys, compare_partition_keys, &key);
    if (is_held == g->is_whole) {
        mem_free(g->keys.rows[place]);
        sorted_take(&g->keys, place, 1);
        return ST_OK;
    }

    struct entry_key *copy = sorted_reserve(&g->keys, 1) ? nullptr : mem_take(sizeof *copy);
    if (!copy)
        return ST_NO_MEMORY;
    *copy = key;
    sorted_put(&g->keys, place, copy);
    return ST_OK;
}

/* ---- a slot ---- */

static struct held_group *group_find(const struct commits_slot *s, struct str group) {
    return sorted_find(&s->held, compare_str, &group);
}

static void group_remove(struct commits_slot *s, struct held_group *g) {
    sorted_take(&s->held, sorted_place(&s->held, compare_str, &g->name), 1);
    held_group_free(g);
}

static bool group_is_empty(const struct held_group *g) {
    return !g->is_whole && g->keys.count == 0;
}

bool held_has(const struct commits_slot *s, struct str group, struct entry_key key) {
    return group_holds(group_find(s, group), &key);
}

bool held_has_group(const struct commits_slot *s, struct str group) {
    return group_find(s, group) != nullptr;
}

struct str held_name(const struct commits_slot *s, size_t index) {
    assert(index < s->held.count);
    return ((const struct held_group *)s->held.rows[index])->name;
}

enum status held_add(struct commits_slot *s, struct held_group *g) {
    assert(s->state == COMMITS_IMPORTING && !group_find(s, g->name));
    const enum status st = sorted_reserve(&s->held, 1);
    if (st || group_is_empty(g))
        held_group_free(g);
    else
        sorted_put(&s->held, sorted_place(&s->held, compare_str, &g->name), g);
    return st;
}

bool held_narrow(struct commits_slot *s, struct held_group *g) {
    assert(!g->is_whole);
    struct held_group *old = group_find(s, g->name);

    size_t kept = 0;
    for (size_t i = 0; i < g->keys.count; i++) {
        if (group_holds(old, g->keys.rows[i]))
            g->keys.rows[kept++] = g->keys.rows[i];
        else
            mem_free(g->keys.rows[i]);
    }
    g->keys.count = kept;

    const bool has_released = old && (old->is_whole || kept < old->keys.count);
    if (old)
        group_remove(s, old);
    if (group_is_empty(g))
        held_group_free(g);
    else
        sorted_put(&s->held, sorted_place(&s->held, compare_str, &g->name), g); /* in the room of `old` */
    return has_released;
}

void held_release(struct commits_slot *s, struct str group, struct entry_key key) {
    struct held_group *g = group_find(s, group);
    if (g && !held_group_set(g, key, false) && group_is_empty(g))
        group_remove(s, g);
}

void held_drop(struct commits_slot *s) {
    for (size_t i = 0; i < s->held.count; i++)
        held_group_free(s->held.rows[i]);
    sorted_release(&s->held);
}
