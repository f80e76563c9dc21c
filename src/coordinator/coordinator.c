/* The coordinator: memory, tables, calls, groups, time. */
#include "coordinator/classic.h"
#include "coordinator/consumer.h"

#include "base/mem.h"
#include "base/search.h"

/* Empty groups that one new group may evict. 64 small groups free enough memory for the longest group id. */
#define EVICTIONS_MAX 64

void coordinator_settings_default(struct coordinator_settings *out) {
    *out = (struct coordinator_settings){
        .session_min_ms = 6000,
        .session_max_ms = 30 * 60 * 1000,
        .rebalance_max_ms = INT32_MAX,
        .initial_delay_ms = 3000,
        .empty_keep_ms = 10 * 60 * 1000,
        .groups_max = 100000,
        .members_per_group_max = INT32_MAX,
        .members_max = INT32_MAX,
        .protocols_max = 16,
        .blob_bytes_max = 1 << 20,
        .roster_bytes_max = 32 << 20,
        .bytes_max = 256 << 20,
        .can_upgrade = true,
        .can_downgrade = true,
        .consumer_session_ms = 45000,
        .consumer_heartbeat_ms = 5000,
        .consumer_refresh_ms = 60000,
    };
}

enum status coordinator_new(const struct coordinator_settings *settings, struct coordinator **out) {
    const struct coordinator_settings *s = settings;
    const int32_t positive[] = {
        s->session_min_ms,      s->session_max_ms,   s->rebalance_max_ms,    s->empty_keep_ms,
        s->groups_max,          s->members_max,      s->protocols_max,       s->members_per_group_max,
        s->blob_bytes_max,      s->roster_bytes_max, s->consumer_session_ms, s->consumer_heartbeat_ms,
        s->consumer_refresh_ms,
    };
    if (!s->random || s->initial_delay_ms < 0 || s->bytes_max <= 0)
        return ST_INVALID;
    for (size_t i = 0; i < COUNT_OF(positive); i++) {
        if (positive[i] <= 0)
            return ST_INVALID;
    }
    struct coordinator *c = mem_take_zeroed(1, sizeof *c);
    if (!c)
        return ST_NO_MEMORY;
    c->settings = *settings;
    c->now_ms = INT64_MIN;
    c->unrestored_ms = -1;
    list_init(&c->unclaimed);
    list_init(&c->events);
    *out = c;
    return ST_OK;
}

/* --- memory and tables --------------------------------------------------------------------------------------------------------- */

/* Stands before each block. */
struct counted {
    alignas(max_align_t) size_t size;
};

bool limit_refuses(const struct coordinator_settings *s, enum group_limit limit, bool is_exceeded) {
    if (is_exceeded && s->refused)
        s->refused(s->ctx, limit);
    return is_exceeded;
}

int32_t rebalance_ms_allowed(const struct group *g, int32_t asked_ms) {
    const struct coordinator_settings *s = &g->c->settings;
    if (asked_ms <= s->rebalance_max_ms)
        return asked_ms;

    if (s->reduced)
        s->reduced(s->ctx, g->id, asked_ms, s->rebalance_max_ms);
    return s->rebalance_max_ms;
}

void *counted_alloc(struct coordinator *c, size_t size) {
    size_t whole = size + sizeof(struct counted);
    if (whole < size || whole > (uint64_t)INT64_MAX ||
        limit_refuses(&c->settings, LIMIT_MEMORY, (int64_t)whole > c->settings.bytes_max - c->bytes))
        return NULL;
    struct counted *block = mem_take_zeroed(1, whole);
    if (!block)
        return NULL;
    block->size = whole;
    c->bytes += (int64_t)whole;
    return block + 1;
}

void *counted_copy(struct coordinator *c, const void *from, int32_t len) {
    void *copy = counted_alloc(c, (size_t)len);
    if (copy && len > 0)
        memcpy(copy, from, (size_t)len);
    return copy;
}

void counted_free(struct coordinator *c, const void *ptr) {
    if (!ptr)
        return;
    struct counted *block = (struct counted *)ptr - 1;
    c->bytes -= (int64_t)block->size;
    mem_free(block);
}

void *named_new(struct coordinator *c, size_t size, struct str name) {
    char *row = counted_alloc(c, size + (size_t)name.len);
    if (!row)
        return NULL;
    if (name.len > 0)
        memcpy(row + size, name.ptr, (size_t)name.len);
    *(struct str *)(void *)row = (struct str){row + size, name.len};
    return row;
}

void *named_find(const struct sorted *table, struct str name) {
    return sorted_find(table, compare_str, &name);
}

void named_put(struct sorted *table, void *row) {
    sorted_put(table, sorted_place(table, compare_str, row), row);
}

void named_take(struct sorted *table, const void *row) {
    sorted_take(table, sorted_place(table, compare_str, row), 1);
}

/* --- groups -------------------------------------------------------------------------------------------------------------------- */

struct group *group_find(const struct coordinator *c, struct str id) {
    return named_find(&c->groups, id);
}

static bool group_has_offsets(const struct group *g) {
    const struct coordinator_settings *s = &g->c->settings;
    return s->has_offsets ? s->has_offsets(s->ctx, g->id) : g->committed;
}

/* Removes the group that has been Empty for the longest time. False: all groups have members. */
static bool group_evict(struct coordinator *c) {
    struct group *oldest = NULL;
    for (size_t i = 0; i < c->groups.count; i++) {
        struct group *g = c->groups.rows[i];
        if (g->members.count == 0 && (!oldest || g->empty_since_ms < oldest->empty_since_ms))
            oldest = g;
    }
    if (!oldest)
        return false;
    group_remove(oldest, GROUP_UNKNOWN_MEMBER);
    return true;
}

/* Empty groups must leave memory for members. One with an unclaimed id is about to get a member. */
static void groups_evict_for_memory(struct coordinator *c) {
    int evicted = 0;
    for (size_t i = c->groups.count;
         i-- > 0 && evicted < EVICTIONS_MAX && c->bytes > c->settings.bytes_max / 2;) {
        struct group *g = c->groups.rows[i];
        if (g->members.count == 0 && g->unclaimed.count == 0) {
            group_remove(g, GROUP_UNKNOWN_MEMBER);
            evicted++;
        }
    }
}

void group_emptied(struct group *g) {
    struct coordinator *c = g->c;
    g->empty_since_ms = c->now_ms;
    deadline_set(&c->deadlines, &g->window, c->now_ms + c->settings.empty_keep_ms);
}

static void group_window_due(struct deadline *d) {
    struct group *g = container_of(d, struct group, window);
    if (group_postpones(g, d))
        return;
    if (g->type == GROUP_CLASSIC && g->state != GROUP_STATE_EMPTY)
        classic_window_due(g);
    else if (g->members.count == 0 && g->unclaimed.count == 0 && !group_has_offsets(g))
        group_remove(g, GROUP_UNKNOWN_MEMBER);
    else
        deadline_set(&g->c->deadlines, d, g->c->now_ms + g->c->settings.empty_keep_ms);
}

void group_changed(struct group *g) {
    const struct coordinator_settings *s = &g->c->settings;
    g->is_stored = true;
    if (s->changed && !g->is_silent)
        s->changed(s->ctx, g->id);
}

struct group *group_add(struct coordinator *c, struct str id) {
    struct group *g = sorted_reserve(&c->groups, 1) ? NULL : named_new(c, sizeof *g, id);
    if (!g)
        return NULL;

    g->c = c;
    g->state = GROUP_STATE_EMPTY;
    g->window.due = group_window_due;
    list_init(&g->history.events);
    named_put(&c->groups, g);
    group_emptied(g);
    return g;
}

static enum group_outcome group_create_unused(struct coordinator *c, struct str id, enum group_type type,
                                              struct group **out) {
    groups_evict_for_memory(c);
    if (limit_refuses(&c->settings, LIMIT_GROUPS,
                      c->groups.count >= (size_t)c->settings.groups_max && !group_evict(c)))
        return GROUP_NOT_AVAILABLE;
    struct group *g = group_add(c, id);
    if (!g)
        return GROUP_NOT_AVAILABLE;
    g->type = type;
    if (type == GROUP_CONSUMER && !protocol_type_set(g, STR(CONSUMER_TYPE))) {
        group_remove(g, GROUP_NOT_AVAILABLE);
        return GROUP_NOT_AVAILABLE;
    }
    *out = g;
    return GROUP_OK;
}

enum group_outcome group_create(struct coordinator *c, struct str id, enum group_type type,
                                struct group **out) {
    struct group *old = group_find(c, id);
    if (!old)
        return group_create_unused(c, id, type, out);

    struct rebalance_history history;
    rebalance_history_move(&old->history, &history);
    group_remove(old, GROUP_UNKNOWN_MEMBER);

    const enum group_outcome outcome = group_create_unused(c, id, type, out);
    if (!outcome)
        rebalance_history_move(&history, &(*out)->history);
    rebalance_history_release(&history, c);
    return outcome;
}

void group_remove(struct group *g, enum group_outcome outcome) {
    struct coordinator *c = g->c;
    if (g->is_stored)
        group_changed(g);
    while (g->members.count > 0)
        member_remove(member_at(g, g->members.count - 1), outcome);
    while (g->unclaimed.count > 0)
        unclaimed_free(g->unclaimed.rows[g->unclaimed.count - 1]);
    chosen_set(g, NULL);
    consumer_topics_tidy(g);
    assert(g->protocols.count == 0 && g->names.count == 0 && g->roster_bytes == 0);
    struct sorted *const tables[] = {&g->members, &g->instances, &g->protocols,   &g->unclaimed,
                                     &g->names,   &g->patterns,  &g->topics_by_id};
    for (size_t i = 0; i < COUNT_OF(tables); i++)
        sorted_release(tables[i]);
    deadline_clear(&c->deadlines, &g->window);
    rebalance_history_release(&g->history, c);
    counted_free(c, g->topics);
    counted_free(c, g->protocol_type.ptr);
    named_take(&c->groups, g);
    counted_free(c, g);
}

void group_drop(struct group *g) {
    g->is_silent = true;
    group_remove(g, GROUP_NOT_COORDINATOR);
}

/* --- calls and time ------------------------------------------------------------------------------------------------------------ */

static void handle_due(struct coordinator *c) {
    struct deadline *d;
    while ((d = deadlines_pop(&c->deadlines, c->now_ms)))
        d->due(d);
}

static void enter(struct coordinator *c, int64_t now_ms) {
    assert(!c->busy);
    c->busy = true;
    if (now_ms > c->now_ms)
        c->now_ms = now_ms;
    handle_due(c);
}

bool group_call_begin(struct coordinator *c, struct group_call *call, struct str group, int64_t now_ms) {
    enter(c, now_ms);
    call->save_first = STR("");

    enum group_outcome outcome = c->stopped ? GROUP_NOT_COORDINATOR : GROUP_OK;
    if (!outcome && c->settings.place) {
        struct group *g = group_find(c, group);
        outcome = g ? group_place_check(g) : coordinator_place(c, group);
    }
    if (outcome)
        group_call_finish(c, call, outcome);
    return !outcome;
}

void group_call_return(struct coordinator *c) {
    handle_due(c);
    c->busy = false;
}

void group_call_end(struct coordinator *c, struct group_call *call, enum group_outcome outcome) {
    if (link_in_list(&call->link)) {
        list_remove(&call->link);
        c->waiting_count--;
    }
    call->outcome = outcome;
    call->member = NULL;
    call->done(call);
}

void group_call_finish(struct coordinator *c, struct group_call *call, enum group_outcome outcome) {
    group_call_end(c, call, outcome);
    group_call_return(c);
}

int64_t coordinator_tick(struct coordinator *c, int64_t now_ms) {
    enter(c, now_ms);
    c->busy = false;
    return coordinator_due_ms(c);
}

int64_t coordinator_due_ms(const struct coordinator *c) {
    return deadlines_next_ms(&c->deadlines);
}

static void remove_all(struct coordinator *c) {
    while (c->groups.count > 0)
        group_drop(c->groups.rows[c->groups.count - 1]);
}

void coordinator_shutdown(struct coordinator *c, int64_t now_ms) {
    enter(c, now_ms);
    c->stopped = true;
    remove_all(c);
    c->busy = false;
}

void coordinator_free(struct coordinator *c) {
    if (!c)
        return;
    remove_all(c);
    assert(c->bytes == 0 && c->events_bytes == 0 && c->waiting_count == 0 && !c->deadlines.top);
    sorted_release(&c->groups);
    mem_free(c);
}

void coordinator_cancel(struct coordinator *c, struct group_call *call, int64_t now_ms) {
    enter(c, now_ms);
    struct group_member *m = call->member;
    if (link_in_list(&call->link)) {
        group_call_end(c, call, GROUP_CANCELED);
        session_restart(m);
        if (m->id_unsent && list_empty(&m->waiting) && m->names.instance.len < 0)
            classic_member_leave(m, REBALANCE_DISCONNECTED, STR_NULL);
    }
    group_call_return(c);
}

void coordinator_topics_changed(struct coordinator *c) {
    c->topics_version++;
}

void coordinator_count(const struct coordinator *c, struct coordinator_counts *out) {
    *out = (struct coordinator_counts){
        .bytes = c->bytes,
        .groups = (int32_t)c->groups.count,
        .members = c->members_count,
        .pending = c->unclaimed_count,
        .waiting = c->waiting_count,
    };
}

void coordinator_delete(struct coordinator *c, struct group_delete *del, int64_t now_ms) {
    if (!group_call_begin(c, &del->call, del->group, now_ms))
        return;
    struct group *g = group_find(c, del->group);
    enum group_outcome outcome = g || del->has_offsets ? GROUP_OK : GROUP_ID_NOT_FOUND;
    if (g && g->members.count > 0)
        outcome = GROUP_NON_EMPTY;
    else if (g)
        group_remove(g, GROUP_UNKNOWN_MEMBER);
    group_call_finish(c, &del->call, outcome);
}
