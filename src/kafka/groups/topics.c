#include "kafka/groups/topics.h"

#include <stdatomic.h>
#include <stdlib.h>

#include <xxhash.h>

#include "backend/coordination.h"
#include "base/mem.h"
#include "base/sorted.h"
#include "kafka/groups/patterns.h"
#include "kafka/topic_name.h"

#define LOOKUP_BYTES_MAX ((size_t)8 << 20)  /* GROUP_TOPICS_LOOKUP_MAX names with their topics */
#define LIST_BYTES_MAX   ((size_t)64 << 20) /* GROUP_TOPICS_MAX topics */

struct topic_row {
    struct str name;          /* first, for compare_str; the text follows the struct */
    struct group_topic topic; /* id zero: there is no such topic */
    bool is_known;            /* the backend has answered for this name */
    int64_t lookup_ms;        /* next lookup; 0: as soon as possible */
    int64_t used_ms;          /* when a group last used the name */
};

struct group_topics {
    struct group_topics_settings settings;
    struct group_patterns *patterns; /* owned */
    struct sorted rows;              /* struct topic_row *, by name; owned */
    struct sorted new_rows;          /* not sorted yet: rows_merge moves them to rows; owned */
    int64_t now_ms;                  /* of the latest call */
    int64_t refresh_ms;              /* no lookup before this time */
    _Atomic int32_t changes;
    int32_t changes_seen;
    _Atomic bool is_stopped;

    struct backend_topics list; /* of all topics, with CLUSTER=on */
    struct arena list_arena;
    int64_t list_ms;    /* no list before this time; INT64_MAX while one is read */
    uint64_t list_hash; /* of the last one */

    bool is_looking_up; /* the rest is in use */
    struct backend_topics lookup;
    struct groups_job job;
    struct arena arena;
};

enum status group_topics_new(const struct group_topics_settings *settings, struct group_topics **out) {
    struct group_topics *t = mem_take_zeroed(1, sizeof *t);
    if (!t)
        return ST_NO_MEMORY;
    t->settings = *settings;
    enum status st = group_patterns_new(settings, t, &t->patterns);
    if (st) {
        group_topics_free(t);
        return st;
    }
    *out = t;
    return ST_OK;
}

void group_topics_free(struct group_topics *t) {
    if (!t)
        return;
    for (size_t i = 0; i < t->rows.count; i++)
        mem_free(t->rows.rows[i]);
    for (size_t i = 0; i < t->new_rows.count; i++)
        mem_free(t->new_rows.rows[i]);
    sorted_release(&t->rows);
    sorted_release(&t->new_rows);
    group_patterns_free(t->patterns);
    arena_release(&t->arena);
    arena_release(&t->list_arena);
    mem_free(t);
}

void group_topics_invalidate(struct group_topics *t) {
    if (t)
        atomic_fetch_add(&t->changes, 1);
}

int32_t group_topics_changes(const struct group_topics *t) {
    return atomic_load(&t->changes);
}

void group_topics_stop(struct group_topics *t) {
    atomic_store(&t->is_stopped, true);
}

bool group_topics_is_stopped(const struct group_topics *t) {
    return atomic_load(&t->is_stopped);
}

struct group_patterns *group_topics_patterns(struct group_topics *t) {
    return t->patterns;
}

/* ---- rows ---- */

static const void *row_key(const void *row) {
    return row;
}

static int compare_rows(const void *a, const void *b) {
    return compare_str(*(void *const *)a, *(void *const *)b);
}

static bool row_exists(const struct topic_row *row) {
    return !uuid_is_zero(&row->topic.id);
}

/* Removes names without a topic, and names that were last used before a time. */
static void rows_remove(struct group_topics *t, bool missing, int64_t used_before_ms) {
    size_t kept = 0;
    for (size_t i = 0; i < t->rows.count; i++) {
        struct topic_row *row = t->rows.rows[i];
        if ((missing && !row_exists(row)) || row->used_ms < used_before_ms)
            mem_free(row);
        else
            t->rows.rows[kept++] = row;
    }
    t->rows.count = kept;
}

/* One heartbeat may bring 65,536 new names, so they are sorted together. Of equal names the first row stays. */
static void rows_merge(struct group_topics *t) {
    size_t kept = 0;
    if (t->new_rows.count == 0)
        return;
    qsort(t->new_rows.rows, t->new_rows.count, sizeof *t->new_rows.rows, compare_rows);
    for (size_t i = 0; i < t->new_rows.count; i++) {
        struct topic_row *row = t->new_rows.rows[i];
        if ((kept > 0 && compare_str(&row->name, t->new_rows.rows[kept - 1]) == 0) ||
            sorted_find(&t->rows, compare_str, &row->name))
            mem_free(row);
        else
            t->new_rows.rows[kept++] = row;
    }
    sorted_merge(&t->rows, compare_str, row_key, t->new_rows.rows, kept);
    t->new_rows.count = 0;
}

/* NULL: no room, or no memory. The name is then added when a group uses it again. */
static struct topic_row *row_add(struct group_topics *t, struct str name) {
    if (t->rows.count + t->new_rows.count >= GROUP_TOPICS_MAX)
        rows_remove(t, true, INT64_MIN);
    if (t->rows.count + t->new_rows.count >= GROUP_TOPICS_MAX || sorted_reserve(&t->new_rows, 1) ||
        sorted_reserve(&t->rows, t->new_rows.count + 1))
        return NULL;
    struct topic_row *row = mem_take_zeroed(1, sizeof *row + (size_t)name.len);
    if (!row)
        return NULL;
    memcpy(row + 1, name.ptr, (size_t)name.len);
    row->name = (struct str){(const char *)(row + 1), name.len};
    row->used_ms = t->now_ms;
    t->new_rows.rows[t->new_rows.count++] = row;
    return row;
}

bool group_topics_find(struct group_topics *t, struct str name, struct group_topic *out) {
    if (!topic_name_is_valid(name))
        return false;
    struct topic_row *row = sorted_find(&t->rows, compare_str, &name);
    if (row)
        row->used_ms = t->now_ms;
    else
        row_add(t, name);
    if (!row || !row->is_known)
        out->parts_count = -1;
    else if (row_exists(row))
        *out = row->topic;
    return row && row_exists(row);
}

/* Returns whether the topic is another one than before, was created, or was deleted. */
static bool row_update(struct topic_row *row, const struct backend_topics_part *part) {
    struct group_topic now = {.parts_count = 0}, before = row->topic;
    if (part->status != ST_OK && part->status != ST_NOT_FOUND && part->status != ST_BAD_NAME)
        return false;
    if (part->status == ST_OK && !uuid_is_zero(&part->found.id)) /* clients name a topic by its id */
        now = (struct group_topic){part->found.id, part->found.partitions_count};
    row->is_known = true;
    row->topic = now;
    return !uuid_equal(&now.id, &before.id) || now.parts_count != before.parts_count;
}

void group_topics_put(struct group_topics *t, struct coordinator *c, const struct backend_topics_part *parts,
                      int32_t count, int64_t now_ms) {
    bool changed = false;
    t->now_ms = now_ms;
    rows_merge(t);
    for (int32_t i = 0; i < count; i++) {
        struct topic_row *row = sorted_find(&t->rows, compare_str, &parts[i].topic);
        bool is_new = !row;
        if (is_new && parts[i].status == ST_OK && parts[i].topic.len > 0)
            row = row_add(t, parts[i].topic);
        if (!row)
            continue;
        changed |= row_update(row, &parts[i]) && !is_new; /* no group has seen a new one */
        row->lookup_ms = now_ms + (row_exists(row) ? GROUP_TOPICS_KNOWN_MS : GROUP_TOPICS_MISSING_MS);
    }
    rows_merge(t);
    if (changed)
        coordinator_topics_changed(c);
}

/* ---- changes through other gateways ---- */

static void list_on_topics(struct op *op) {
    struct group_topics *t = container_of(op, struct group_topics, list.op);
    uint64_t hash = 0;
    for (int32_t i = 0; i < t->list.topics_count; i++) {
        const struct backend_topic *topic = &t->list.topics[i];
        hash += XXH64(topic->id.b, sizeof topic->id.b, (uint64_t)topic->partitions_count);
    }

    if (!t->list.status && hash != t->list_hash) {
        t->list_hash = hash;
        group_topics_invalidate(t);
    }
    arena_release(&t->list_arena);
    t->list_ms = t->now_ms + GROUP_TOPICS_LIST_MS;
}

/* One list costs less than a lookup of each name. */
static void list_refresh(struct group_topics *t) {
    const struct coordination *c = t->settings.backend->coordination;
    if (!coordination_is_cluster(c) || t->now_ms < t->list_ms || group_topics_is_stopped(t))
        return;

    t->list_ms = INT64_MAX;
    arena_init(&t->list_arena, NULL, 0, LIST_BYTES_MAX);
    t->list = (struct backend_topics){
        .arena = &t->list_arena, .all = true, .deadline_ms = t->now_ms + GROUP_TOPICS_WAIT_MS};
    op_init(&t->list.op, t->settings.loop, list_on_topics);
    backend_topics(t->settings.backend, &t->list);
}

/* ---- lookups ---- */

static void lookup_put(struct groups_job *job, struct coordinator *c, int64_t now_ms) {
    struct group_topics *t = container_of(job, struct group_topics, job);
    group_topics_put(t, c, t->lookup.parts, t->lookup.parts_count, now_ms);
    groups_job_end(job);
}

static void lookup_end(struct op *op) {
    struct group_topics *t = container_of(op, struct group_topics, job.op);
    arena_release(&t->arena);
    t->is_looking_up = false;
}

static void lookup_on_topics(struct op *op) {
    struct group_topics *t = container_of(op, struct group_topics, lookup.op);
    groups_submit(*t->settings.groups, &t->job, lookup_put, t->settings.loop, lookup_end);
}

/* Copies the names that are due, because their rows may be removed before the backend answers. False: none is due, or there is no memory. */
static bool lookup_fill(struct group_topics *t) {
    struct backend_topics *lookup = &t->lookup;
    lookup->parts = arena_take_array(&t->arena, struct backend_topics_part, GROUP_TOPICS_LOOKUP_MAX);
    for (size_t i = 0; lookup->parts && i < t->rows.count; i++) {
        const struct topic_row *row = t->rows.rows[i];
        if (row->lookup_ms > t->now_ms || lookup->parts_count == GROUP_TOPICS_LOOKUP_MAX)
            continue;
        struct str name = arena_text(&t->arena, row->name);
        if (name.len < 0)
            return false;
        lookup->parts[lookup->parts_count++].topic = name;
    }
    return lookup->parts_count > 0;
}

void group_topics_refresh(struct group_topics *t, int64_t now_ms) {
    int32_t changes = group_topics_changes(t);
    t->now_ms = now_ms;
    group_patterns_refresh(t->patterns, now_ms);
    list_refresh(t);
    if (t->is_looking_up || now_ms < t->refresh_ms || group_topics_is_stopped(t))
        return;
    t->refresh_ms = now_ms + GROUP_TOPICS_REFRESH_MS;
    rows_merge(t);
    rows_remove(t, false, now_ms - GROUP_TOPICS_UNUSED_MS);
    for (size_t i = 0; changes != t->changes_seen && i < t->rows.count; i++)
        ((struct topic_row *)t->rows.rows[i])->lookup_ms = 0;
    t->changes_seen = changes;
    arena_init(&t->arena, NULL, 0, LOOKUP_BYTES_MAX);
    t->lookup = (struct backend_topics){.arena = &t->arena, .deadline_ms = now_ms + GROUP_TOPICS_WAIT_MS};
    t->is_looking_up = lookup_fill(t);
    if (t->is_looking_up) {
        op_init(&t->lookup.op, t->settings.loop, lookup_on_topics);
        backend_topics(t->settings.backend, &t->lookup);
    } else {
        arena_release(&t->arena);
    }
}

/* ---- assignments ---- */

void group_parts_count(struct group_parts parts, int32_t *topics_out, int32_t *parts_out) {
    struct group_part part;
    struct uuid last = {{0}};
    *topics_out = *parts_out = 0;
    while (group_parts_next(&parts, &part)) {
        *topics_out += *parts_out == 0 || !uuid_equal(&part.topic_id, &last);
        last = part.topic_id;
        ++*parts_out;
    }
}
