/*
 * struct coordination of the embedded log, which coordinates all groups and stores them in the catalog.
 *
 * An offset may keep its age over a restart only if the stored group has its members, or the offset has the
 * time at which the last one left (D11-67). So the uptime is a row among the groups, and is discarded with
 * them. That row has no name: releases that do not store that time delete such a row at their start.
 */
#include "backend/embedded/embedded_impl.h"
#include "store/store_members.h"
#include "store/store_offsets.h"

#define UPTIME_ROW STR("")

struct loaded_group {
    struct link link;
    struct str name, state;
};

static void members_attach(struct coordination *c, struct coordination_events *events) {
    struct stored_groups *groups = container_of(c, struct stored_groups, coordination);
    for (struct link *l; (l = list_pop_head(&groups->loaded));) {
        const struct loaded_group *g = container_of(l, struct loaded_group, link);
        events->restore(events, g->name, (struct bytes){(const uint8_t *)g->state.ptr, g->state.len});
    }

    arena_release(&groups->arena);
}

/* The row after the parts deletes the uptime. */
static struct store_members part_at(const void *user, int32_t nth) {
    const struct coordination_save *call = user;
    if (nth == call->parts_count)
        return (struct store_members){.group = UPTIME_ROW};
    return (struct store_members){call->parts[nth].group, call->parts[nth].state};
}

static enum status reset_ages_of_empty(struct embedded *b, const struct coordination_save *call) {
    enum status st = ST_OK;
    bool has_changed = false;
    for (int32_t i = 0; !st && i < call->parts_count; i++) {
        int32_t count = 0;
        if (!call->parts[i].has_members)
            st = offset_ages_reset_group(b, call->parts[i].group, &count);
        has_changed |= count > 0;
    }

    if (!st && has_changed)
        st = store_offsets_sync(b->store);
    if (st)
        log_line_limited(LOG_WARN, "store", "cannot save when a group became empty; offsets expire later",
                         LTEXT("cause", status_text(st)));
    return st;
}

static void save_run(struct embedded *b, void *user) {
    struct coordination_save *call = user;
    struct stored_groups *groups = &b->stored_groups;
    pthread_mutex_lock(&groups->saving);

    /* A failed save is repeated each second, which must not fill the rest of the disk with offsets. */
    const bool resets_all = groups->is_failing || reset_ages_of_empty(b, call) != ST_OK;
    if (resets_all)
        offset_ages_reset(&b->offset_changes);

    const enum status st = store_members_save(b->store, part_at, call, call->parts_count + resets_all);
    groups->is_failing = st != ST_OK;
    pthread_mutex_unlock(&groups->saving);

    for (int32_t i = 0; i < call->parts_count; i++)
        call->parts[i].status = st;
}

static struct store_members uptime_row(const void *state, int32_t) {
    return (struct store_members){UPTIME_ROW, *(const struct bytes *)state};
}

static enum status save_uptime_row(struct embedded *b) {
    uint8_t room[UPTIME_BYTES_MAX];
    const struct uptime uptime = offset_ages_uptime(&b->offset_changes);
    const struct bytes state = uptime_encode(&uptime, room);

    const enum status st = store_members_save(b->store, uptime_row, &state, 1);
    if (st)
        log_line_limited(LOG_WARN, "store", "cannot save the uptime; offsets may expire later",
                         LTEXT("cause", status_text(st)));
    return st;
}

static enum status stop_at_owner(void *, struct str) {
    return ST_EXISTS;
}

void stored_groups_save_uptime(struct embedded *b, int64_t unsaved_ms) {
    struct stored_groups *groups = &b->stored_groups;
    pthread_mutex_lock(&groups->saving);
    const int64_t run_ms = b->offset_changes.now_ms() - b->offset_changes.start_ms;
    const bool is_due = run_ms - groups->saved_run_ms >= unsaved_ms &&
                        store_offsets_owners(b->store, stop_at_owner, NULL) == ST_EXISTS;

    /* A success would make outdated groups valid again, and a failure on a full disk current ones invalid. */
    if (is_due && !groups->is_failing && !store_lacks_reserve(b->store) && save_uptime_row(b) == ST_OK)
        groups->saved_run_ms = run_ms;
    pthread_mutex_unlock(&groups->saving);
}

static void members_save(struct coordination *c, struct coordination_save *call) {
    job_start(WORK_GROUP_SYNCS, &container_of(c, struct embedded, stored_groups.coordination)->base, call,
              save_run);
}

static enum group_place members_place(struct coordination *, struct str, int64_t) {
    return PLACE_HERE;
}

static enum status load_one(void *user, const struct store_members *row) {
    struct embedded *b = user;
    if (str_equal(row->group, UPTIME_ROW)) {
        b->offset_changes.earlier_runs = uptime_decode(row->state);
        return ST_OK;
    }

    struct stored_groups *groups = &b->stored_groups;
    struct loaded_group *g = arena_take(&groups->arena, sizeof *g);
    if (!g)
        return ST_NO_MEMORY;

    g->name = arena_text(&groups->arena, row->group);
    g->state = arena_text(&groups->arena, (struct str){(const char *)row->state.ptr, row->state.len});
    list_push_tail(&groups->loaded, &g->link);
    return g->name.len < 0 || g->state.len < 0 ? ST_NO_MEMORY : ST_OK;
}

enum status stored_groups_load(struct embedded *b) {
    struct stored_groups *groups = &b->stored_groups;
    groups->coordination =
        (struct coordination){.attach = members_attach, .save = members_save, .place = members_place};
    b->base.coordination = &groups->coordination;
    list_init(&groups->loaded);
    arena_init(&groups->arena, NULL, 0, SIZE_MAX);

    if (store_members_were_dropped(b->store))
        log_line(LOG_WARN, "store",
                 "records may have been lost, so the members of groups have to join again");
    const enum status st = store_each_members(b->store, load_one, b);

    /*
     * If the clock has gone back, the next start would add stored periods to the age of this run's commits.
     * After a failure, that start or the next save discards the row.
     */
    const struct offset_changes *c = &b->offset_changes;
    if (!st && uptime_since(&c->earlier_runs, c->start_ms + c->wall_ahead_ms) > 0)
        groups->is_failing = save_uptime_row(b) != ST_OK;
    return st;
}
