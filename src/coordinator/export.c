/* Writes a group in the layout of state.h. */
#include "base/crc32c.h"
#include "coordinator/consumer.h"
#include "coordinator/state.h"

struct state_writer {
    const struct group *group;
    uint8_t *to; /* NULL: only len is computed */
    size_t len;
};

static void put_number(struct state_writer *w, int64_t number) {
    uint32_t rest = (uint32_t)number;
    do {
        if (w->to)
            w->to[w->len] = (uint8_t)(rest > 0x7f ? rest | 0x80 : rest);
        w->len++;
        rest >>= 7;
    } while (rest > 0);
}

static void put_bytes(struct state_writer *w, const void *from, int32_t len) {
    put_number(w, len + 1);
    if (len <= 0)
        return;

    if (w->to)
        memcpy(w->to + w->len, from, (size_t)len);
    w->len += (size_t)len;
}

static void put_text(struct state_writer *w, struct str text) {
    put_bytes(w, text.ptr, text.len);
}

/* row begins with its name, or is NULL. */
static void put_reference(struct state_writer *w, const struct sorted *table, const void *row) {
    put_number(w, row ? (int64_t)sorted_place(table, compare_str, row) + 1 : 0);
}

static void put_member(struct state_writer *w, const struct group_member *m) {
    put_text(w, m->names.id);
    put_text(w, m->names.instance);
    put_text(w, m->names.client_id);
    put_text(w, m->names.host);
    put_text(w, m->names.rack);

    put_number(w, m->session_ms);
    put_number(w, m->rebalance_ms);
    put_number(w, m->sent_bytes);
    put_number(w, m->epoch);

    put_number(w, m->protocols.count);
    for (int32_t i = 0; i < m->protocols.count; i++) {
        const struct member_protocol *p = &m->protocols.at[i];
        put_text(w, p->protocol->name);
        put_bytes(w, p->metadata.ptr, p->metadata.len);
    }
}

static void put_classic(struct state_writer *w) {
    const struct group *g = w->group;
    put_number(w, g->state);

    put_number(w, (int64_t)g->members.count);
    for (size_t i = 0; i < g->members.count; i++) {
        const struct group_member *m = member_at(g, i);
        put_member(w, m);
        put_number(w, m->id_unsent);
        put_bytes(w, m->assignment.ptr, m->assignment.len);
    }

    put_text(w, g->leader ? g->leader->names.id : STR_NULL);
    put_text(w, g->chosen ? g->chosen->name : STR_NULL);
}

static void put_names(struct state_writer *w, const struct subscribed_names *names) {
    put_number(w, names->count);
    for (int32_t i = 0; i < names->count; i++)
        put_reference(w, &w->group->names, names->at[i]);
}

static void put_partitions(struct state_writer *w, const struct partitions *p) {
    put_number(w, p->count);
    for (uint32_t i = 0; i < p->count; i++) {
        put_number(w, key_topic(w->group, p->keys[i])->index);
        put_number(w, key_part(p->keys[i]));
    }
}

static void put_topic(struct state_writer *w, const struct consumer_topic *t) {
    if (!t) {
        put_text(w, STR_NULL);
        return;
    }

    put_bytes(w, &t->id, sizeof t->id);
    put_number(w, t->owners_room);
    put_number(w, t->parts_count);
    put_reference(w, &w->group->names, t->name);
}

static void put_consumer(struct state_writer *w) {
    const struct group *g = w->group;
    put_number(w, g->target_epoch);

    put_number(w, (int64_t)g->names.count);
    for (size_t i = 0; i < g->names.count; i++)
        put_text(w, ((const struct subscribed_name *)g->names.rows[i])->name);

    put_number(w, g->topics_room);
    for (int32_t i = 0; i < g->topics_room; i++)
        put_topic(w, g->topics[i]);

    put_number(w, (int64_t)g->patterns.count);
    for (size_t i = 0; i < g->patterns.count; i++) {
        const struct consumer_pattern *p = g->patterns.rows[i];
        put_text(w, p->text);
        put_names(w, &p->topics);
    }

    put_number(w, (int64_t)g->members.count);
    for (size_t i = 0; i < g->members.count; i++) {
        const struct group_member *m = member_at(g, i);
        put_member(w, m);
        put_number(w, m->previous_epoch);
        put_number(w, m->step);
        put_number(w, m->assignor + 1);
        put_names(w, &m->topics);
        put_reference(w, &g->patterns, m->pattern);
        put_partitions(w, &m->assigned);
        put_partitions(w, &m->revoking);
        put_partitions(w, &m->target);
    }
}

static void put_group(struct state_writer *w) {
    w->len = STATE_HEADER_BYTES;
    put_number(w, w->group->type);
    put_number(w, w->group->epoch);
    put_text(w, w->group->protocol_type);

    if (w->group->type == GROUP_CLASSIC)
        put_classic(w);
    else
        put_consumer(w);
}

bool coordinator_has_members(const struct coordinator *c, struct str group) {
    const struct group *g = group_find(c, group);
    return g && g->members.count > 0;
}

enum status coordinator_export(const struct coordinator *c, struct str group, struct arena *arena,
                               struct bytes *out) {
    ASSERT_ALWAYS(!c->busy && !c->stopped);
    struct state_writer w = {.group = group_find(c, group)};
    if (!w.group || (w.group->members.count == 0 && c->settings.omits_empty)) {
        *out = (struct bytes){NULL, 0};
        return ST_OK;
    }

    put_group(&w);
    w.to = w.len <= INT32_MAX ? arena_take(arena, w.len) : NULL;
    if (!w.to)
        return ST_NO_MEMORY;

    put_group(&w);
    w.to[0] = STATE_VERSION;
    be_set(w.to + 1, 4, crc32c(0, w.to + STATE_HEADER_BYTES, w.len - STATE_HEADER_BYTES));
    *out = (struct bytes){w.to, (int32_t)w.len};
    return ST_OK;
}
