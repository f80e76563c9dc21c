/*
 * Builds a group from the layout of state.h. The first error is kept in the reader, and ends all loops. After
 * each step the group is consistent enough for group_drop.
 */
#include "base/crc32c.h"
#include "coordinator/classic.h"
#include "coordinator/consumer.h"
#include "coordinator/state.h"

#define EPOCH_MAX (INT32_MAX - (1 << 20)) /* leaves room for the next rebalances */

struct state_reader {
    struct rbuf in;
    enum status status;
    struct group *group;
    struct arena arena;
    struct subscribed_names names; /* holds all names of the group until its members refer to them */
};

/* Both return false after any error so far. */
static bool is_valid(struct state_reader *r, bool condition) {
    if (!condition && !r->status)
        r->status = ST_CORRUPT;
    return condition && !r->status;
}

static bool has_memory(struct state_reader *r, bool allocated) {
    if (!allocated && !r->status)
        r->status = ST_NO_MEMORY;
    return allocated && !r->status;
}

/* Returns min after an error. */
static int32_t get_number(struct state_reader *r, int32_t min, int32_t max) {
    uint32_t bits = 0;
    bool is_read = rbuf_uvarint(&r->in, &bits) == ST_OK;
    return is_valid(r, is_read && (int32_t)bits >= min && (int32_t)bits <= max) ? (int32_t)bits : min;
}

/* Each element has at least one byte. */
static int32_t get_count(struct state_reader *r) {
    return get_number(r, 0, (int32_t)rbuf_left(&r->in));
}

/* len_min -1 allows null. */
static struct str get_text(struct state_reader *r, int32_t len_min) {
    int32_t len = get_number(r, len_min + 1, INT32_MAX) - 1;
    if (!is_valid(r, len <= (int32_t)rbuf_left(&r->in)))
        return STR("");

    struct str text = {(const char *)r->in.at, len};
    r->in.at += len > 0 ? len : 0;
    return text;
}

static struct bytes get_bytes(struct state_reader *r) {
    struct str text = get_text(r, 0);
    return (struct bytes){(const uint8_t *)text.ptr, text.len};
}

static void *get_reference(struct state_reader *r, const struct sorted *table) {
    int32_t reference = get_number(r, 0, (int32_t)table->count);
    return reference > 0 ? table->rows[reference - 1] : NULL;
}

/* ---- members of both types of groups ---- */

static void get_protocols(struct state_reader *r, struct group_member *m) {
    int32_t count = get_number(r, r->group->type == GROUP_CLASSIC, r->group->c->settings.protocols_max);
    struct group_protocol *protocols = arena_take_array(&r->arena, struct group_protocol, count);
    if (count == 0 || !has_memory(r, protocols))
        return;

    for (int32_t i = 0; i < count; i++) {
        protocols[i].name = get_text(r, 0);
        protocols[i].metadata = get_bytes(r);
    }
    has_memory(r, protocols_set(m, &(struct group_join){.protocols = protocols, .protocols_count = count}));
}

/* NULL: an error. */
static struct group_member *get_member(struct state_reader *r) {
    struct group *g = r->group;
    struct member_names names;
    names.id = get_text(r, 1);
    names.instance = get_text(r, -1);
    names.client_id = get_text(r, -1);
    names.host = get_text(r, -1);
    names.rack = get_text(r, -1);
    if (!is_valid(r, !member_find(g, names.id) && !member_of_instance(g, names.instance)))
        return NULL;

    struct group_member *m = member_add(g, &names);
    if (!has_memory(r, m))
        return NULL;

    m->session_ms = get_number(r, 0, INT32_MAX);
    m->rebalance_ms = get_number(r, 0, INT32_MAX);
    member_sent_set(m, get_number(r, 0, INT32_MAX));
    m->epoch = get_number(r, EPOCH_LEAVE_STATIC, EPOCH_MAX);
    get_protocols(r, m);
    return r->status ? NULL : m;
}

/* ---- classic groups ---- */

static void get_classic_member(struct state_reader *r) {
    struct group_member *m = get_member(r);
    if (!m)
        return;

    m->unsynced = r->group->state == GROUP_STATE_COMPLETING_REBALANCE;
    m->id_unsent = get_number(r, 0, 1);
    struct bytes assignment = get_bytes(r);
    m->assignment = (struct bytes){counted_copy(r->group->c, assignment.ptr, assignment.len), assignment.len};
    has_memory(r, m->assignment.ptr);
}

static void get_classic(struct state_reader *r) {
    struct group *g = r->group;
    g->state = (enum group_state)get_number(r, GROUP_STATE_EMPTY, GROUP_STATE_STABLE);
    for (int32_t left = get_count(r); left > 0 && !r->status; left--)
        get_classic_member(r);

    g->leader = member_find(g, get_text(r, -1));
    chosen_set(g, named_find(&g->protocols, get_text(r, -1)));
    if (!is_valid(r, (g->state == GROUP_STATE_EMPTY) == (g->members.count == 0)))
        return;

    if (g->state == GROUP_STATE_PREPARING_REBALANCE)
        group_record(g, (struct rebalance_reason){.cause = REBALANCE_RESTORED});

    /* A client that never received its id joins as a new member, as after coordinator_cancel. */
    for (size_t i = g->members.count; i-- > 0;) {
        struct group_member *m = member_at(g, i);
        if (m->id_unsent && m->names.instance.len < 0)
            classic_member_leave(m, REBALANCE_DISCONNECTED, STR_NULL);
    }
}

/* ---- consumer groups ---- */

static void get_all_names(struct state_reader *r) {
    int32_t count = get_count(r);
    struct str *names = arena_take_array(&r->arena, struct str, count);
    if (!has_memory(r, names))
        return;

    for (int32_t i = 0; i < count; i++) {
        names[i] = get_text(r, 0);
        if (!is_valid(r, i == 0 || str_compare(names[i - 1], names[i]) < 0))
            return;
    }
    has_memory(r, subscribed_names_make(r->group, names, count, &r->names));
}

static void get_names(struct state_reader *r, struct subscribed_names *out) {
    int32_t count = get_count(r), reference = 0;
    out->at = counted_alloc(r->group->c, (size_t)count * sizeof(struct subscribed_name *));
    if (!has_memory(r, out->at))
        return;

    while (out->count < count) {
        reference = get_number(r, reference + 1, r->names.count);
        if (r->status)
            return;
        out->at[out->count] = r->names.at[reference - 1];
        out->at[out->count++]->refs++;
    }
}

static void get_topic(struct state_reader *r, int32_t index) {
    struct group *g = r->group;
    struct group_topic room;
    struct str id = get_text(r, -1);
    if (id.len < 0 || !is_valid(r, id.len == sizeof room.id))
        return;

    memcpy(&room.id, id.ptr, sizeof room.id);
    room.parts_count = get_number(r, 0, INT32_MAX);
    int32_t parts_count = get_number(r, 0, room.parts_count);
    struct subscribed_name *name = get_reference(r, &g->names);
    if (!is_valid(r, !consumer_topic_find(g, &room.id) && !(name && name->topic)))
        return;

    g->topics_full = index; /* the place that a new topic takes */
    struct consumer_topic *t = consumer_topic_open(g, &room);
    g->topics_full = 0;
    if (!has_memory(r, t))
        return;

    assert(t->index == index);
    t->parts_count = parts_count;
    t->name = name;
    if (name)
        name->topic = t;
}

/* The pattern keeps its stored topics until pattern_find has a result. The reader holds one reference. */
static void get_pattern(struct state_reader *r) {
    struct group *g = r->group;
    struct str text = get_text(r, 1);
    bool is_last = sorted_place(&g->patterns, compare_str, &text) == g->patterns.count;
    if (!is_valid(r, is_last && g->c->settings.pattern_find))
        return;

    struct consumer_pattern *p = consumer_pattern_add(g, text);
    if (!has_memory(r, p))
        return;

    p->subscribers_count++;
    get_names(r, &p->topics);
}

/* owner NULL: a target, whose partitions other members may still own. */
static void get_partitions(struct state_reader *r, struct group_member *owner, struct partitions *out) {
    struct group *g = r->group;
    uint32_t count = (uint32_t)get_count(r);
    out->keys = counted_alloc(g->c, count * sizeof *out->keys);
    if (!has_memory(r, out->keys))
        return;

    while (out->count < count) {
        int32_t index = get_number(r, 0, g->topics_room - 1);
        if (r->status || !is_valid(r, g->topics[index]))
            return;

        uint64_t key = part_key(index, get_number(r, 0, g->topics[index]->owners_room - 1));
        if (!is_valid(r, out->count == 0 || out->keys[out->count - 1] < key) ||
            !is_valid(r, !owner || !partition_owner(g, key)))
            return;

        out->keys[out->count++] = key;
        if (owner)
            partition_own(g, key, owner);
    }
}

static void get_consumer_member(struct state_reader *r) {
    struct group_member *m = get_member(r);
    if (!m)
        return;

    m->previous_epoch = get_number(r, EPOCH_LEAVE_STATIC, EPOCH_MAX);
    m->step = (enum consumer_step)get_number(r, STEP_STABLE, STEP_UNRELEASED);
    m->assignor = (enum assignor)(get_number(r, 0, ASSIGNOR_RANGE + 1) - 1);

    get_names(r, &m->topics);
    m->pattern = get_reference(r, &r->group->patterns);
    if (m->pattern)
        m->pattern->subscribers_count++;

    get_partitions(r, m, &m->assigned);
    get_partitions(r, m, &m->revoking);
    get_partitions(r, NULL, &m->target);
}

static void get_consumer(struct state_reader *r) {
    struct group *g = r->group;
    g->target_epoch = get_number(r, 0, g->epoch);
    g->refresh_ms = g->c->now_ms;
    get_all_names(r);

    int32_t topics_room = get_count(r);
    g->topics = counted_alloc(g->c, (size_t)topics_room * sizeof(struct consumer_topic *));
    g->topics_room = has_memory(r, g->topics) ? topics_room : 0;
    for (int32_t i = 0; i < g->topics_room && !r->status; i++)
        get_topic(r, i);

    for (int32_t left = get_count(r); left > 0 && !r->status; left--)
        get_pattern(r);
    for (int32_t left = get_count(r); left > 0 && !r->status; left--)
        get_consumer_member(r);

    for (size_t i = g->patterns.count; i-- > 0;)
        consumer_pattern_unref(g, g->patterns.rows[i]);
    subscribed_names_drop(g, &r->names);
}

/* ---- the group ---- */

static void get_group(struct state_reader *r) {
    struct group *g = r->group;
    g->type = (enum group_type)get_number(r, GROUP_CLASSIC, GROUP_CONSUMER);
    g->epoch = get_number(r, 0, EPOCH_MAX);
    has_memory(r, protocol_type_set(g, get_text(r, 0)));

    if (g->type == GROUP_CLASSIC)
        get_classic(r);
    else
        get_consumer(r);
    is_valid(r, rbuf_left(&r->in) == 0);
}

static enum status check_header(struct bytes state) {
    if (state.len > 0 && state.ptr[0] > STATE_VERSION)
        return ST_UNSUPPORTED;
    if (state.len < STATE_HEADER_BYTES || state.ptr[0] != STATE_VERSION)
        return ST_CORRUPT;

    uint32_t crc = crc32c(0, state.ptr + STATE_HEADER_BYTES, (size_t)state.len - STATE_HEADER_BYTES);
    return crc == be_get(state.ptr + 1, 4) ? ST_OK : ST_CORRUPT;
}

static enum status restore(struct coordinator *c, struct str group, struct bytes state, int64_t now_ms) {
    enum status st = group.len > 0 ? check_header(state) : ST_CORRUPT;
    if (st || c->stopped)
        return st;

    (void)coordinator_tick(c, now_ms);
    struct group *g = group_find(c, group);
    if (g)
        group_drop(g);
    g = group_add(c, group);
    if (!g)
        return ST_NO_MEMORY;

    struct state_reader r = {.in = {state.ptr + STATE_HEADER_BYTES, state.ptr + state.len}, .group = g};
    arena_init(&r.arena, NULL, 0, SIZE_MAX);
    g->is_silent = true;
    g->empty_since_ms = -1;
    get_group(&r);
    arena_release(&r.arena);
    if (r.status) {
        group_drop(g);
        return r.status;
    }

    g->is_silent = false;
    g->is_stored = true;
    group_deadlines_restart(g);
    (void)group_place_check(g);
    return ST_OK;
}

enum status coordinator_restore(struct coordinator *c, struct str group, struct bytes state, int64_t now_ms) {
    const enum status st = restore(c, group, state, now_ms);
    if (st)
        c->unrestored_ms = now_ms;
    return st;
}
