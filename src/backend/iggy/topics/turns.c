/*
 *   turn_take -> turn_try -> [store the claim -> turn_on_claimed] -> turn_on_taken -> [log in] -> done
 *                   ^-- read the settings log <- turn_pause <--+  the slot is taken
 */
#include "backend/iggy/topics/turns.h"

#define XXH_INLINE_ALL
#include <pthread.h>
#include <xxhash.h>

#include "base/le.h"
#include "base/logging.h"
#include "base/mem.h"
#include "net/loop.h"

#define KEY_CLAIM_MS   STR("server.turn.ms")
#define CLAIM_MS_MAX   60000 /* any Iggy client may write to the log */
#define GIVE_BACK_MS   5000
#define PAUSE_MS_FIRST 4
#define PAUSE_MS_MAX   250

struct turn_slot {
    const struct topic_turn *holder; /* in this gateway; only compared */
    int64_t doubt_until_ms;          /* the last holder's request may be executed until then; 0: no doubt */
    uint64_t revision, nonce;        /* of the newest entry that was seen, */
    int64_t expires_ms;              /* and the end of its claim */
};

struct turns {
    pthread_mutex_t lock; /* of the slots */
    struct turn_slot slots[TURN_SLOTS];
};

static void turn_try(struct topic_turn *t);

static int64_t now_of(const struct topic_turn *t) {
    return loop_now_ms(t->loop->loop);
}

static struct settings_log *log_of(const struct topic_turn *t) {
    return t->loop->bridge->settings_log;
}

/* ---- slots ---- */

/* 0: the entry has no claim. */
static int64_t claim_ms_of(const struct settings_entry *entry) {
    const struct str text = setting_value(entry->settings, KEY_CLAIM_MS);
    int64_t ms = 0;
    for (int32_t i = 0; i < text.len && text.ptr[i] >= '0' && text.ptr[i] <= '9' && ms < CLAIM_MS_MAX; i++)
        ms = ms * 10 + (text.ptr[i] - '0');
    return ms < CLAIM_MS_MAX ? ms : CLAIM_MS_MAX;
}

/* Makes t the holder in this gateway, unless the slot is taken here or by the entry. */
static void slot_take(struct topic_turn *t, const struct settings_entry *entry) {
    struct turns *turns = t->loop->bridge->turns;
    struct turn_slot *slot = t->slot;
    const int64_t claim_ms = claim_ms_of(entry), now_ms = now_of(t);

    pthread_mutex_lock(&turns->lock);
    if (slot->revision != entry->revision || slot->nonce != entry->nonce) {
        slot->revision = entry->revision;
        slot->nonce = entry->nonce;
        slot->expires_ms = claim_ms > 0 ? now_ms + claim_ms : 0;
    }

    t->is_held = !slot->holder && now_ms >= slot->doubt_until_ms && now_ms >= slot->expires_ms;
    if (t->is_held) {
        slot->holder = t;
        t->claims |= claim_ms > 0; /* so that giving the turn back ends the abandoned claim for all */
        t->follows_doubt = claim_ms > 0 || slot->doubt_until_ms > 0;
    }
    pthread_mutex_unlock(&turns->lock);
}

/* An earlier doubt stays until a holder has logged in after it. */
static void slot_leave(struct topic_turn *t) {
    struct turns *turns = t->loop->bridge->turns;
    pthread_mutex_lock(&turns->lock);
    assert(t->is_held && t->slot->holder == t);
    t->slot->holder = NULL;
    if (t->is_in_doubt)
        t->slot->doubt_until_ms = t->deadline_ms + TURN_GRACE_MS;
    else if (!t->follows_doubt)
        t->slot->doubt_until_ms = 0;
    pthread_mutex_unlock(&turns->lock);

    t->is_held = false;
}

/* ---- waiting ---- */

static void turn_on_read(struct op *op) {
    turn_try(container_of(op, struct topic_turn, read.op));
}

static void turn_on_timer(struct timer *timer) {
    struct topic_turn *t = container_of(timer, struct topic_turn, timer);
    settings_read_start(t->loop, &t->read, SETTINGS_TO_APPLY, t->deadline_ms, turn_on_read);
}

static void turn_pause(struct topic_turn *t) {
    const int64_t due_ms = now_of(t) + t->pause_ms;
    t->pause_ms = 2 * t->pause_ms < PAUSE_MS_MAX ? 2 * t->pause_ms : PAUSE_MS_MAX;

    const enum status st = timer_set(loop_timers(t->loop->loop), &t->timer, turn_on_timer,
                                     due_ms < t->deadline_ms ? due_ms : t->deadline_ms);
    if (st)
        op_complete(&t->op, st);
}

/* ---- taking ---- */

static void turn_on_logged_in(struct op *op) {
    struct topic_turn *t = container_of(op, struct topic_turn, login.op);
    iggy_writer_close(t->login.writer);
    iggy_request_release(&t->login);

    t->follows_doubt = op->status != ST_OK;
    op_complete(&t->op, op->status ? ST_UNAVAILABLE : ST_OK);
}

/*
 * The request of an earlier holder may still wait for its commit in Iggy. A login is committed in the same
 * log, so the topic shows that request after it.
 */
static void turn_on_taken(struct topic_turn *t) {
    if (!t->follows_doubt || !t->claims) {
        op_complete(&t->op, ST_OK);
        return;
    }

    t->login =
        (struct iggy_request){.deadline_ms = t->deadline_ms, .writer = iggy_writer_new(t->loop->router)};
    if (t->login.writer)
        bridge_call(t->loop, &t->login, IGGY_LOG_IN, NULL, turn_on_logged_in);
    else
        op_complete(&t->op, ST_UNAVAILABLE);
}

static void turn_on_claimed(struct op *op) {
    struct topic_turn *t = container_of(op, struct topic_turn, record.op);
    if (op->status)
        t->revision = 0;

    if (op->status == ST_OK || op->status == ST_DENIED) {
        turn_on_taken(t);
    } else if (op->status == ST_AGAIN) {
        slot_leave(t);
        turn_pause(t);
    } else {
        op_complete(&t->op, op->status);
    }
}

/* ST_POLICY: the log takes no claim. */
static enum status claim_prepare(struct topic_turn *t, uint64_t revision_before) {
    const long long claim_ms = t->deadline_ms - now_of(t) + TURN_GRACE_MS;
    const struct backend_setting claim = {KEY_CLAIM_MS, arena_printf(t->memory, "%lld", claim_ms)};
    if (claim.value.len < 0)
        return ST_NO_MEMORY;
    if (revision_before >= REVISION_DELETED - 2)
        return ST_POLICY;

    const struct settings_entry entry = {
        .id = t->id, .revision = revision_before + 1, .settings = {&claim, 1}};
    return settings_write_prepare(log_of(t), entry, t->memory, &t->record);
}

static void turn_claim(struct topic_turn *t, uint64_t revision_before) {
    const enum status st = t->claims ? claim_prepare(t, revision_before) : ST_POLICY;
    if (st == ST_POLICY) {
        turn_on_taken(t);
    } else if (st) {
        op_complete(&t->op, st);
    } else {
        t->revision = revision_before + 1;
        settings_write_start(t->loop, &t->record, t->deadline_ms, turn_on_claimed);
    }
}

/* The table may be old. Then the claim has a revision that no longer counts. */
static void turn_try(struct topic_turn *t) {
    struct arena copy;
    struct settings_entry entry;
    arena_init(&copy, NULL, 0, 4 * (size_t)SETTINGS_RECORD_BYTES_MAX);
    enum status st = settings_log_entry(log_of(t), &t->id, &copy, &entry);
    if (t->loop->stopping)
        st = ST_UNAVAILABLE;
    else if (now_of(t) >= t->deadline_ms)
        st = ST_TIMED_OUT;
    if (!st)
        slot_take(t, &entry);
    arena_release(&copy);

    if (st)
        op_complete(&t->op, st);
    else if (t->is_held)
        turn_claim(t, entry.revision);
    else
        turn_pause(t);
}

void turn_take(struct bridge_loop *l, struct topic_turn *t, const struct iggy_place *place, op_fn *done) {
    const uint64_t seed = XXH3_64bits(place->stream.ptr, (size_t)place->stream.len);
    const uint64_t number =
        XXH3_64bits_withSeed(place->topic.ptr, (size_t)place->topic.len, seed) % TURN_SLOTS;
    assert(!t->is_held && t->memory);

    t->loop = l;
    t->slot = &l->bridge->turns->slots[number];
    t->id = (struct uuid){"topic-turn"};
    le_set(t->id.b + sizeof t->id.b - 2, 2, number);
    t->pause_ms = PAUSE_MS_FIRST;

    op_init(&t->op, l->loop, done);
    op_start(&t->op, NULL);
    turn_try(t);
}

/* ---- giving back ---- */

static void turn_end(struct topic_turn *t) {
    slot_leave(t);
    op_complete(&t->op, ST_OK);
}

/* ST_AGAIN: the claim had expired, and another gateway has the turn. */
static void turn_on_given_back(struct op *op) {
    if (op->status && op->status != ST_AGAIN)
        log_line_limited(LOG_WARN, "iggy",
                         "the end of a topic's change was not stored; the next one must wait",
                         LTEXT("reason", status_text(op->status)));
    turn_end(container_of(op, struct topic_turn, record.op));
}

void turn_give_back(struct topic_turn *t, op_fn *done) {
    const struct settings_entry entry = {.id = t->id, .revision = t->revision + 1};
    assert(t->is_held);
    op_init(&t->op, t->loop->loop, done);
    op_start(&t->op, NULL);

    if (t->revision == 0 || t->is_in_doubt || t->follows_doubt ||
        settings_write_prepare(log_of(t), entry, t->memory, &t->record))
        turn_end(t);
    else
        settings_write_start(t->loop, &t->record, now_of(t) + GIVE_BACK_MS, turn_on_given_back);
}

/* ---- life ---- */

enum status turns_new(struct turns **out) {
    struct turns *turns = mem_take_zeroed(1, sizeof *turns);
    if (!turns)
        return ST_NO_MEMORY;

    pthread_mutex_init(&turns->lock, NULL);
    *out = turns;
    return ST_OK;
}

void turns_free(struct turns *turns) {
    if (turns)
        pthread_mutex_destroy(&turns->lock);
    mem_free(turns);
}
