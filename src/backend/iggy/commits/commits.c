#include "backend/iggy/commits/commits.h"

#include "backend/iggy/commits/commits_impl.h"
#include "base/clock.h"
#include "base/logging.h"
#include "base/mem.h"
#include "base/metrics.h"
#include "net/loop.h"

#define UPKEEP_MS          ((int64_t)60000) /* for all slots, one after the other */
#define UPKEEP_DELETES_MAX 1000
/* A missing topic may only be hidden by a topic map, so its offsets stay this long after their commit. */
#define ORPHAN_KEEP_MS ((int64_t)7 * 24 * 3600 * 1000)

/* ---- upkeep: entries that have no use ---- */

struct commits_sweep {
    struct cluster_log *log;
    const struct listing *topics;
    int64_t wall_ms;
    int32_t deletes_count;
};

static void sweep_entry(void *user, struct str group, const struct commit_entry *e) {
    struct commits_sweep *sweep = user;
    bool is_useless = false;
    if (e->key.kind == ENTRY_EMPTIED)
        is_useless = entries_count_offsets(sweep->log, group) == 0;
    else if (e->key.kind == ENTRY_OFFSET && sweep->wall_ms - e->logged.wall_ms > ORPHAN_KEEP_MS)
        is_useless = !entry_listed_topic(e, sweep->topics);

    if (is_useless && sweep->deletes_count++ < UPKEEP_DELETES_MAX)
        edit_in_background(sweep->log, group, e, true);
}

static void upkeep_on_topics(struct op *op) {
    struct commits *c = container_of(op, struct commits, upkeep_topics.op);
    struct commits_sweep sweep = {c->log, c->upkeep_topics.listing, clock_wall_ms(), 0};
    if (!op->status && c->slots[c->upkeep_slot].state == COMMITS_READY)
        entries_of_slot(c->log, c->upkeep_slot, sweep_entry, &sweep);
    listing_unref(c->upkeep_topics.listing);
}

static void upkeep_next(struct commits *c, int64_t now_ms) {
    c->upkeep_ms = now_ms + UPKEEP_MS / CLUSTER_SLOTS;
    c->upkeep_slot = (c->upkeep_slot + 1) % CLUSTER_SLOTS;
    if (c->slots[c->upkeep_slot].state != COMMITS_READY)
        return;

    mirror_scan(c, &c->slots[c->upkeep_slot]);
    c->upkeep_topics =
        (struct listing_lookup){.newer_than_ms = now_ms - UPKEEP_MS, .deadline_ms = now_ms + CALL_MS};
    listing_get(c->loop, &c->upkeep_topics, upkeep_on_topics);
}

/* ---- the tick ---- */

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
    if (now_ms >= c->upkeep_ms && !c->upkeep_topics.op.pending)
        upkeep_next(c, now_ms);
}

/* ---- slots ---- */

void commits_slot_open(struct commits *c, struct commits_slot *s) {
    assert(s->tenure != 0);
    s->state = COMMITS_READY;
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
    mirror_drop(c, s);
    commits_run_calls(c);
}

static void group_on_emptied(struct cluster_log_hooks *hooks, struct str group) {
    struct commits *c = container_of(hooks, struct commits, hooks);
    const struct commits_slot *s = commits_slot_of(c, group);
    const struct commit_entry emptied = {.key.kind = ENTRY_EMPTIED, .number = clock_wall_ms()};
    if (s->tenure != 0 && s->state != COMMITS_UNREADABLE && entries_count_offsets(c->log, group) > 0)
        edit_in_background(c->log, group, &emptied, false);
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

    c->hooks = (struct cluster_log_hooks){
        .won = slot_on_won, .flush = slot_on_flush, .lost = slot_on_lost, .emptied = group_on_emptied};
    cluster_log_set_hooks(log, &c->hooks);
    *out = c;
    return ST_OK;
}

void commits_free(struct commits *c) {
    for (int32_t i = 0; c && i < CLUSTER_SLOTS; i++)
        mirror_drop(c, &c->slots[i]);
    mem_free(c);
}

void commits_write_metrics(const struct commits *c, FILE *to) {
    metric_single(to, GATEWAY "cluster_unmirrored_groups", METRIC_GAUGE,
                  "Groups with commits that a gateway without CLUSTER would not read yet.",
                  atomic_load(&c->behind_count));
}
