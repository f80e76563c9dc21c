#include "base/mem.h"
#include "cluster/slot_table_impl.h"

struct slot_group {
    struct str name;       /* first, for compare_str */
    struct sorted entries; /* owned */
    char text[];
};

static int compare_key(const void *key, const void *row) {
    const struct bytes *k = key;
    const struct slot_entry *entry = row;
    return str_compare((struct str){(const char *)k->ptr, k->len},
                       (struct str){(const char *)entry->data, entry->key_len});
}

static int64_t cost_of(struct slot_change set) {
    return (int64_t)SLOT_KEY_OVERHEAD_BYTES + set.group.len + set.key.len + set.value.len;
}

/* ---- reading ---- */

struct slot_change slot_entry_copy(const struct slot_entry *entry) {
    struct bytes key = {entry->data, entry->key_len}, value = {entry->data + key.len, entry->value_len};
    return (struct slot_change){SLOT_SET, entry->group->name, key, value};
}

const struct slot_group *slot_table_find(const struct slot_table *t, struct str group) {
    return sorted_find(&t->groups, compare_str, &group);
}

struct bytes slot_table_get(const struct slot_table *t, struct str group, struct bytes key) {
    const struct slot_group *g = slot_table_find(t, group);
    const struct slot_entry *entry = g ? sorted_find(&g->entries, compare_key, &key) : NULL;
    return entry ? slot_entry_copy(entry).value : BYTES_NULL;
}

size_t slot_table_count(const struct slot_table *t) {
    return t->groups.count;
}

const struct slot_group *slot_table_at(const struct slot_table *t, size_t index) {
    assert(index < t->groups.count);
    return t->groups.rows[index];
}

int64_t slot_table_bytes(const struct slot_table *t) {
    return t->bytes;
}

struct str slot_group_name(const struct slot_group *g) {
    return g->name;
}

size_t slot_group_count(const struct slot_group *g) {
    return g->entries.count;
}

struct slot_pair slot_group_at(const struct slot_group *g, size_t index) {
    assert(index < g->entries.count);
    struct slot_change set = slot_entry_copy(g->entries.rows[index]);
    return (struct slot_pair){set.key, set.value};
}

const struct slot_entry *slot_table_newer(const struct slot_table *t, const struct slot_entry *entry) {
    struct link *next = entry ? entry->by_age.next : t->by_age.next;
    return next == &t->by_age ? NULL : container_of(next, struct slot_entry, by_age);
}

int64_t slot_table_growth(const struct slot_table *t, const struct slot_change *change) {
    if (change->action != SLOT_SET)
        return 0;

    struct bytes old = slot_table_get(t, change->group, change->key);
    if (old.len < 0)
        return cost_of(*change);
    return change->value.len > old.len ? change->value.len - old.len : 0;
}

/* ---- changing ---- */

static void free_entry(struct slot_table *t, struct slot_entry *entry) {
    t->bytes -= cost_of(slot_entry_copy(entry));
    list_remove(&entry->by_age);
    mem_free(entry);
}

static void remove_group(struct slot_table *t, struct slot_group *g) {
    sorted_take(&t->groups, sorted_place(&t->groups, compare_str, &g->name), 1);
    for (size_t i = 0; i < g->entries.count; i++)
        free_entry(t, g->entries.rows[i]);
    sorted_release(&g->entries);
    mem_free(g);
}

static struct slot_group *add_group(struct slot_table *t, struct str name) {
    if (sorted_reserve(&t->groups, 1))
        return NULL;
    struct slot_group *g = mem_take_zeroed(1, sizeof *g + (size_t)name.len);
    if (!g)
        return NULL;

    g->name = (struct str){memcpy(g->text, name.ptr, (size_t)name.len), name.len};
    sorted_put(&t->groups, sorted_place(&t->groups, compare_str, &name), g);
    return g;
}

static enum status set_key(struct slot_table *t, struct slot_group *g, const struct slot_change *set,
                           struct slot_origin origin) {
    if (sorted_reserve(&g->entries, 1))
        return ST_NO_MEMORY;
    struct slot_entry *entry = mem_take(sizeof *entry + (size_t)set->key.len + (size_t)set->value.len);
    if (!entry)
        return ST_NO_MEMORY;

    *entry = (struct slot_entry){
        .group = g, .origin = origin, .key_len = set->key.len, .value_len = set->value.len};
    memcpy(mempcpy(entry->data, set->key.ptr, (size_t)set->key.len), set->value.ptr, (size_t)set->value.len);
    list_push_tail(&t->by_age, &entry->by_age);
    t->bytes += cost_of(*set);

    size_t place = sorted_place(&g->entries, compare_key, &set->key);
    if (place < g->entries.count && compare_key(&set->key, g->entries.rows[place]) == 0) {
        free_entry(t, g->entries.rows[place]);
        g->entries.rows[place] = entry;
    } else {
        sorted_put(&g->entries, place, entry);
    }
    return ST_OK;
}

static void delete_key(struct slot_table *t, struct slot_group *g, struct bytes key) {
    struct slot_entry *entry = sorted_find(&g->entries, compare_key, &key);
    if (!entry)
        return;

    sorted_take(&g->entries, sorted_place(&g->entries, compare_key, &key), 1);
    free_entry(t, entry);
}

enum status slot_table_apply(struct slot_table *t, const struct slot_change *change,
                             struct slot_origin origin) {
    struct slot_group *g = sorted_find(&t->groups, compare_str, &change->group);
    enum status st = ST_OK;

    if (change->action == SLOT_SET) {
        g = g ? g : add_group(t, change->group);
        st = g ? set_key(t, g, change, origin) : ST_NO_MEMORY;
    } else if (g && change->action == SLOT_DELETE_KEY) {
        delete_key(t, g, change->key);
    }

    if (g && (change->action == SLOT_DELETE_GROUP || g->entries.count == 0))
        remove_group(t, g);
    return st;
}

void slot_table_init(struct slot_table *t) {
    *t = (struct slot_table){0};
    list_init(&t->by_age);
}

void slot_table_clear(struct slot_table *t) {
    while (t->groups.count > 0)
        remove_group(t, t->groups.rows[t->groups.count - 1]);
    sorted_release(&t->groups);
    assert(t->bytes == 0 && list_empty(&t->by_age));
}
