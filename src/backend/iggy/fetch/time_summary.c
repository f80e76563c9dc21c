#include "backend/iggy/fetch/time_summary.h"

#include <limits.h>
#include <sys/param.h>

#include "base/mem.h"

#define STRETCHES_MIN 4
#define ENTRY_BYTES   128 /* an estimate for the table's entry and the allocator */

static int64_t stretches_bytes(int32_t count) {
    return count * (int64_t)sizeof(struct time_stretch);
}

static int64_t summary_bytes(int32_t stretches_room) {
    return ENTRY_BYTES + (int64_t)sizeof(struct time_summary) + stretches_bytes(stretches_room);
}

/* ---- memory ---- */

static bool summary_resize(struct time_summary *s, int32_t room) {
    assert(room >= s->stretches_count && room >= STRETCHES_MIN && room <= STRETCHES_MAX);
    struct time_stretch *stretches = mem_grow(s->stretches, (size_t)stretches_bytes(room));
    if (!stretches)
        return false;

    s->table->size_bytes += stretches_bytes(room - s->stretches_room);
    s->stretches = stretches;
    s->stretches_room = room;
    return true;
}

static void summary_merge_pairs(struct time_summary *s) {
    for (int32_t i = 0; i < s->stretches_count; i++) {
        struct time_stretch *merged = &s->stretches[i / 2];
        if (i % 2 == 0)
            *merged = s->stretches[i];
        else
            merged->greatest_ms = MAX(merged->greatest_ms, s->stretches[i].greatest_ms);
    }

    if (s->stretches_count % 2 == 0)
        s->last_bytes += s->stretch_bytes;
    s->stretches_count = (s->stretches_count + 1) / 2;
    s->stretch_bytes *= 2;
}

static void summary_free(struct time_summary *s) {
    assert(list_empty(&s->users));
    struct time_summaries *table = s->table;
    table->size_bytes -= summary_bytes(s->stretches_room);
    cache_remove(&table->by_key, cache_find(&table->by_key, s->key));
    list_remove(&s->link);
    mem_free(s->stretches);
    mem_free(s);
}

/* False: it has its smallest form. */
static bool summary_halve(struct time_summary *s) {
    const int32_t room = s->stretches_room / 2;
    if (room < STRETCHES_MIN)
        return false;

    if (s->stretches_count > room)
        summary_merge_pairs(s);
    return summary_resize(s, room);
}

/* Idle summaries take turns, because a coarser one still saves most of a scan. False: there is no room. */
static bool summaries_make_room(struct time_summaries *table, int64_t bytes) {
    while (table->size_bytes + bytes > table->bytes_max && !list_empty(&table->idle)) {
        struct time_summary *s = container_of(list_pop_head(&table->idle), struct time_summary, link);
        if (summary_halve(s))
            list_push_tail(&table->idle, &s->link);
        else
            summary_free(s);
    }
    return table->size_bytes + bytes <= table->bytes_max;
}

/* ---- the table ---- */

void time_summaries_init(struct time_summaries *table, int64_t bytes_max) {
    *table = (struct time_summaries){.bytes_max = bytes_max};
    list_init(&table->idle);
}

void time_summaries_release(struct time_summaries *table) {
    while (!list_empty(&table->idle))
        summary_free(container_of(list_pop_head(&table->idle), struct time_summary, link));
    cache_release(&table->by_key);
}

static struct time_summary *summary_new(struct time_summaries *table, struct cache_key key) {
    (void)summaries_make_room(table, summary_bytes(STRETCHES_MIN));
    struct time_summary *s = mem_take(sizeof *s);
    if (!s)
        return NULL;

    *s = (struct time_summary){.table = table, .key = key, .generation = 1};
    list_init(&s->users);
    table->size_bytes += summary_bytes(0);

    struct time_summary **entry = cache_take(&table->by_key, key, sizeof(struct time_summary *), UINT_MAX);
    if (!entry || !summary_resize(s, STRETCHES_MIN)) {
        summary_free(s);
        return NULL;
    }
    *entry = s;
    return s;
}

struct time_summary *time_summaries_join(struct time_summaries *table, struct cache_key key,
                                         struct link *user) {
    struct time_summary **entry = cache_find(&table->by_key, key);
    struct time_summary *s = entry ? *entry : summary_new(table, key);
    if (!s)
        return NULL;

    list_remove(&s->link);
    list_push_tail(&s->users, user);
    return s;
}

void time_summary_leave(struct time_summary *s, struct link *user) {
    list_remove(user);
    if (!list_empty(&s->users))
        return;

    struct time_summaries *table = s->table;
    if (s->stretches_count > 0)
        list_push_tail(&table->idle, &s->link);
    else
        summary_free(s);
    (void)summaries_make_room(table, 0);
}

/* ---- stretches ---- */

void time_summary_start_over(struct time_summary *s, const struct timed_message *first) {
    s->stretches[0] = (struct time_stretch){first->fingerprint, first->time_ms};
    s->stretches_count = 1;
    s->last = first->fingerprint;
    s->stretch_bytes = STRETCH_BYTES;
    s->last_bytes = first->size_bytes;
    s->generation++;
}

void time_summary_set_start(struct time_summary *s, const struct timed_message *first) {
    if (s->stretches_count > 0 && fingerprint_equal(s->stretches[0].first, first->fingerprint))
        return;

    const int64_t start = first->fingerprint.offset;
    if (s->stretches_count == 0 || start <= s->stretches[0].first.offset || start >= s->last.offset) {
        time_summary_start_over(s, first);
        return;
    }

    int32_t expired_count = 0;
    while (time_summary_stretch_end(s, expired_count) <= start)
        expired_count++;

    s->stretches_count -= expired_count;
    memmove(s->stretches, s->stretches + expired_count, (size_t)stretches_bytes(s->stretches_count));
    s->stretches[0].first = first->fingerprint;
}

static bool summary_grow(struct time_summary *s) {
    return s->stretches_room < STRETCHES_MAX &&
           summaries_make_room(s->table, stretches_bytes(s->stretches_room)) &&
           summary_resize(s, 2 * s->stretches_room);
}

void time_summary_add(struct time_summary *s, const struct timed_message *m) {
    assert(!list_empty(&s->users) && s->stretches_count > 0 && m->fingerprint.offset > s->last.offset);
    if (s->last_bytes >= s->stretch_bytes) {
        if (s->stretches_count == s->stretches_room && !summary_grow(s))
            summary_merge_pairs(s);
        s->stretches[s->stretches_count++] = (struct time_stretch){m->fingerprint, INT64_MIN};
        s->last_bytes = 0;
    }

    struct time_stretch *stretch = &s->stretches[s->stretches_count - 1];
    stretch->greatest_ms = MAX(stretch->greatest_ms, m->time_ms);
    s->last = m->fingerprint;
    s->last_bytes += m->size_bytes;
}

int32_t time_summary_find(const struct time_summary *s, int64_t time_ms) {
    for (int32_t i = 0; i < s->stretches_count; i++)
        if (s->stretches[i].greatest_ms >= time_ms)
            return i;
    return -1;
}

int64_t time_summary_greatest_ms(const struct time_summary *s) {
    int64_t greatest_ms = INT64_MIN;
    for (int32_t i = 0; i < s->stretches_count; i++)
        greatest_ms = MAX(greatest_ms, s->stretches[i].greatest_ms);
    return greatest_ms;
}

int64_t time_summary_stretch_end(const struct time_summary *s, int32_t index) {
    assert(index >= 0 && index < s->stretches_count);
    return index + 1 < s->stretches_count ? s->stretches[index + 1].first.offset : s->last.offset + 1;
}
