#include "backend/iggy/commits/commits.h"

#include "backend/iggy/commits/commits_impl.h"
#include "backend/iggy/settings/group_settings.h"
#include "base/clock.h"
#include "base/logging.h"
#include "base/mem.h"
#include "base/metrics.h"
#include "net/loop.h"

/* ---- the tick ---- */

static void upkeep_next(struct commits *c, int64_t now_ms) {
    c->upkeep_ms = now_ms + COMMITS_UPKEEP_MS / CLUSTER_SLOTS;
    c->upkeep_slot = (c->upkeep_slot + 1) % CLUSTER_SLOTS;

    struct commits_slot *s = &c->slots[c->upkeep_slot];
    if (s->state == COMMITS_READY) {
        s->needs_survey = true;
        room_invalidate(&s->room);
        mirror_scan(c, s);
    }
    sweep_run(c);
}

static void commits_on_tick(struct timer *t);

static void tick_set(struct commits *c, int64_t due_ms) {
    if (timer_set(loop_timers(c->loop->loop), &c->tick, commits_on_tick, due_ms))
        log_line(LOG_ERROR, "cluster", "no memory for a timer: offsets are no longer imported or mirrored");
}

static void commits_on_tick(struct timer *t) {
    struct commits *c = container_of(t, struct commits, tick);
    int64_t now_ms = loop_now_ms(c->loop->loop);
    if (c->loop->stopping)
        return;

    tick_set(c, now_ms + COMMITS_TICK_MS);
    import_run(c);
    commits_run_calls(c);
    mirror_tick(c);
    group_settings_renew(c->loop->bridge); /* any group may move here, with the next heartbeat due at once */
    if (now_ms >= c->upkeep_ms)
        upkeep_next(c, now_ms);

    c->gauged_slot = (c->gauged_slot + 1) % CLUSTER_SLOTS;
    room_gauge(c, &c->slots[c->gauged_slot]);
}

/* ---- slots ---- */

void commits_slot_open(struct commits *c, struct commits_slot *s) {
    assert(s->tenure != 0);
    s->state = COMMITS_READY;
    s->needs_survey = true;
    room_invalidate(&s->room);
    mirror_scan(c, s);
    commits_run_calls(c);
}

static void slot_on_won(struct cluster_log_hooks *hooks, int32_t slot) {
    struct commits *c = container_of(hooks, struct commits, hooks);
    struct commits_slot *s = &c->slots[slot];
    assert(s->state == COMMITS_ELSEWHERE);
    s->tenure = cluster_log_tenure(c->log, slot);
    tick_set(c, loop_now_ms(c->loop->loop));

    if (!entries_of_slot(c->log, slot, NULL, NULL)) {
        s->state = COMMITS_UNREADABLE;
        log_line(LOG_ERROR, "cluster", "the log has offsets of an unknown version: upgrade this gateway",
                 LINT("slot", slot));
    } else if (import_is_needed(c, s)) {
        s->state = COMMITS_IMPORTING;
    } else {
        commits_slot_open(c, s);
    }
}

static void slot_on_flush(struct cluster_log_hooks *hooks, int32_t slot) {
    struct commits *c = container_of(hooks, struct commits, hooks);
    struct commits_slot *s = &c->slots[slot];
    if (s->state != COMMITS_READY) {
        cluster_log_flushed(c->log, slot);
        return;
    }

    s->state = COMMITS_FLUSHING;
    mirror_scan(c, s);
    mirror_run(c);
}

static void slot_on_lost(struct cluster_log_hooks *hooks, int32_t slot) {
    struct commits *c = container_of(hooks, struct commits, hooks);
    struct commits_slot *s = &c->slots[slot];
    if (s->state == COMMITS_FLUSHING && s->behind.count > 0)
        log_line_limited(LOG_WARN, "cluster",
                         "the mirror of offsets stays behind until the slot has a new owner",
                         LINT("slot", slot), LINT("groups", (int64_t)s->behind.count));

    s->state = COMMITS_ELSEWHERE;
    s->tenure = 0;
    s->lacks_era = false;
    held_drop(s);
    mirror_drop(c, s);
    sweep_drop(s);
    commits_run_calls(c);
}

/* The time is in the same write as the members, so the next owner of the slot finds one or the other. */
static bool group_on_emptying(struct cluster_log_hooks *hooks, struct str group,
                              uint8_t room[CLUSTER_LOG_EMPTYING_BYTES], struct slot_change *out) {
    struct commits *c = container_of(hooks, struct commits, hooks);
    struct commits_slot *s = commits_slot_of(c, group);
    if (s->tenure == 0 || s->state == COMMITS_UNREADABLE || entries_count_offsets(c->log, group) == 0)
        return false;

    const struct commit_entry e = {.key.kind = ENTRY_EMPTIED, .number = clock_wall_ms()};
    *out = (struct slot_change){
        SLOT_SET, group, {room, ENTRY_KEY_BYTES}, {room + ENTRY_KEY_BYTES, entry_value_bytes(&e)}};
    assert(out->key.len + out->value.len <= CLUSTER_LOG_EMPTYING_BYTES);
    entry_key_write(&e.key, room);
    entry_value_write(&e, room + ENTRY_KEY_BYTES);

    s->emptying_count++;
    return true;
}

static void group_on_emptied(struct cluster_log_hooks *hooks, int32_t slot, enum status st) {
    struct commits_slot *s = &container_of(hooks, struct commits, hooks)->slots[slot];
    assert(s->emptying_count > 0);

    s->emptying_count--;
    if (st && st != ST_POLICY) /* a full slot needs expiry to get room */
        s->emptying_failed_wall_ms = clock_wall_ms();
}

/* ---- one for the bridge ---- */

enum status commits_new(struct cluster_log *log, struct commits **out) {
    struct commits *c = mem_take_zeroed(1, sizeof *c);
    if (!c)
        return ST_NO_MEMORY;

    c->log = log;
    c->loop = cluster_log_loop(log);
    list_init(&c->lists);
    for (int32_t i = 0; i < CLUSTER_SLOTS; i++) {
        c->slots[i].index = i;
        list_init(&c->slots[i].waiting);
        list_init(&c->slots[i].writing);
        list_init(&c->slots[i].due);
    }

    c->hooks = (struct cluster_log_hooks){.won = slot_on_won,
                                          .flush = slot_on_flush,
                                          .lost = slot_on_lost,
                                          .emptying = group_on_emptying,
                                          .emptied = group_on_emptied};
    cluster_log_set_hooks(log, &c->hooks);
    *out = c;
    return ST_OK;
}

void commits_free(struct commits *c) {
    for (int32_t i = 0; c && i < CLUSTER_SLOTS; i++) {
        held_drop(&c->slots[i]);
        mirror_drop(c, &c->slots[i]);
        sweep_drop(&c->slots[i]);
    }
    mem_free(c);
}

void commits_write_metrics(const struct commits *c, FILE *to) {
    metric_single(to, GATEWAY "cluster_unmirrored_groups", METRIC_GAUGE,
                  "Groups with commits that a gateway without CLUSTER would not read yet.",
                  atomic_load(&c->behind_count));
}
