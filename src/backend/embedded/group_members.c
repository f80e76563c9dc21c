/* struct coordination of the embedded log, which coordinates all groups and stores them in the catalog. */
#include "backend/embedded/embedded_impl.h"
#include "store/store_members.h"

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

static struct store_members part_at(const void *call, int32_t nth) {
    const struct coordination_save_part *part = &((const struct coordination_save *)call)->parts[nth];
    return (struct store_members){part->group, part->state};
}

static void save_run(struct embedded *b, void *user) {
    struct coordination_save *call = user;
    enum status st = store_members_save(b->store, part_at, call, call->parts_count);
    for (int32_t i = 0; i < call->parts_count; i++)
        call->parts[i].status = st;
}

static void members_save(struct coordination *c, struct coordination_save *call) {
    job_start(WORK_GROUP_SYNCS, &container_of(c, struct embedded, stored_groups.coordination)->base, call,
              save_run);
}

static enum group_place members_place(struct coordination *c, struct str group, int64_t now_ms) {
    (void)c, (void)group, (void)now_ms;
    return PLACE_HERE;
}

static enum status load_one(void *user, const struct store_members *row) {
    struct stored_groups *groups = user;
    struct loaded_group *g = arena_take(&groups->arena, sizeof *g);
    if (!g)
        return ST_NO_MEMORY;

    g->name = arena_text(&groups->arena, row->group);
    g->state = arena_text(&groups->arena, (struct str){(const char *)row->state.ptr, row->state.len});
    list_push_tail(&groups->loaded, &g->link);
    return g->name.len < 0 || g->state.len < 0 ? ST_NO_MEMORY : ST_OK;
}

enum status stored_groups_load(struct stored_groups *groups, struct store *s) {
    groups->coordination =
        (struct coordination){.attach = members_attach, .save = members_save, .place = members_place};
    list_init(&groups->loaded);
    arena_init(&groups->arena, NULL, 0, SIZE_MAX);

    if (store_members_were_dropped(s))
        log_line(LOG_WARN, "store",
                 "records may have been lost, so the members of groups have to join again");
    return store_each_members(s, load_one, groups);
}
