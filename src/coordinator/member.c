/* Members of both protocols: their place in the tables of the group, their ids, and their waiting calls. */
#include "base/utf8.h"
#include "coordinator/classic.h"
#include "coordinator/consumer.h"

#include <stdio.h>

#define CLIENT_TEXT_BYTES_MAX 255

struct str text_cut(struct str s) {
    return utf8_cut(s, CLIENT_TEXT_BYTES_MAX);
}

/* Copies of all texts in one block, which begins with the id. False: out of memory. */
static bool names_copy(struct coordinator *c, const struct member_names *from, struct member_names *to) {
    struct member_names names = {from->id, from->instance, text_cut(from->client_id), text_cut(from->host),
                                 text_cut(from->rack)};
    struct str *const texts[] = {&names.id, &names.instance, &names.client_id, &names.host, &names.rack};
    size_t size = 0;
    for (size_t i = 0; i < COUNT_OF(texts); i++)
        size += texts[i]->len > 0 ? (size_t)texts[i]->len : 0;
    char *at = counted_alloc(c, size);
    if (!at)
        return false;
    for (size_t i = 0; i < COUNT_OF(texts); i++) {
        size_t len = texts[i]->len > 0 ? (size_t)texts[i]->len : 0;
        if (len > 0)
            memcpy(at, texts[i]->ptr, len);
        texts[i]->ptr = at;
        at += len;
    }
    *to = names;
    return true;
}

static void session_due(struct deadline *d) {
    struct group_member *m = container_of(d, struct group_member, session);
    if (group_postpones(m->group, d))
        return;
    if (m->group->type == GROUP_CONSUMER)
        consumer_member_expire(m, REBALANCE_SESSION_TIMEOUT, STR_NULL);
    else if (!list_empty(&m->waiting)) /* D11-17 */
        session_restart(m);
    else
        classic_member_leave(m, REBALANCE_SESSION_TIMEOUT, STR_NULL);
}

void session_restart(struct group_member *m) {
    struct coordinator *c = m->group->c;
    deadline_set(&c->deadlines, &m->session, c->now_ms + m->session_ms);
}

struct group_member *member_add(struct group *g, const struct member_names *names) {
    if (sorted_reserve(&g->members, 1) || sorted_reserve(&g->instances, 1))
        return NULL;
    struct group_member *m = counted_alloc(g->c, sizeof *m);
    if (!m || !names_copy(g->c, names, &m->names)) {
        counted_free(g->c, m);
        return NULL;
    }
    m->group = g;
    m->session.due = session_due;
    m->revoke.due = consumer_revoke_due;
    m->assignor = ASSIGNOR_NONE;
    list_init(&m->waiting);
    named_put(&g->members, m);
    if (names->instance.len >= 0)
        named_put(&g->instances, &m->names.instance);
    g->c->members_count++;
    return m;
}

void member_remove(struct group_member *m, enum group_outcome outcome) {
    struct group *g = m->group;
    group_changed(g);
    named_take(&g->members, m);
    if (m->names.instance.len >= 0)
        named_take(&g->instances, &m->names.instance);
    g->c->members_count--;
    if (g->leader == m)
        g->leader = NULL;
    member_calls_end(m, outcome);
    member_sent_set(m, 0);
    consumer_member_clear(m);
    protocols_drop(g, &m->protocols);
    deadline_clear(&g->c->deadlines, &m->session);
    counted_free(g->c, m->assignment.ptr);
    counted_free(g->c, m->names.id.ptr);
    counted_free(g->c, m);
}

bool member_rename(struct group_member *m, const struct member_names *names, const void **old_texts) {
    const void *old = m->names.id.ptr;
    struct member_names copy;
    if (!names_copy(m->group->c, names, &copy))
        return false;
    named_take(&m->group->members, m);
    m->names = copy;
    named_put(&m->group->members, m);
    group_changed(m->group);
    *old_texts = old;
    return true;
}

void group_call_wait(struct group_member *m, struct group_call *call) {
    call->member = m;
    list_push_tail(&m->waiting, &call->link);
    m->group->c->waiting_count++;
}

void member_calls_end(struct group_member *m, enum group_outcome outcome) {
    while (!list_empty(&m->waiting))
        group_call_end(m->group->c, container_of(m->waiting.next, struct group_call, link), outcome);
}

struct group_member *member_find(const struct group *g, struct str id) {
    return named_find(&g->members, id);
}

struct group_member *member_of_instance(const struct group *g, struct str instance) {
    struct str *found = instance.len >= 0 ? named_find(&g->instances, instance) : NULL;
    return found ? container_of(found, struct group_member, names.instance) : NULL;
}

enum group_outcome member_validate(const struct group *g, struct str id, struct str instance) {
    const struct group_member *m = member_find(g, id);
    if (instance.len < 0)
        return m ? GROUP_OK : GROUP_UNKNOWN_MEMBER;
    const struct group_member *holder = member_of_instance(g, instance);
    return !holder ? GROUP_UNKNOWN_MEMBER : holder == m ? GROUP_OK : GROUP_FENCED_INSTANCE;
}

struct str member_id_make(struct coordinator *c, struct str prefix, char *out) {
    uint8_t u[16];
    char text[GROUP_UUID_TEXT_BYTES + 2];
    c->settings.random(c->settings.ctx, u);
    u[6] = (uint8_t)((u[6] & 0x0f) | 0x40); /* version 4, variant 1 */
    u[8] = (uint8_t)((u[8] & 0x3f) | 0x80);
    snprintf(text, sizeof text, "-%02x%02x%02x%02x-%02x%02x-%02x%02x-%02x%02x-%02x%02x%02x%02x%02x%02x", u[0],
             u[1], u[2], u[3], u[4], u[5], u[6], u[7], u[8], u[9], u[10], u[11], u[12], u[13], u[14], u[15]);
    if (prefix.len > 0)
        memcpy(out, prefix.ptr, (size_t)prefix.len);
    memcpy(out + prefix.len, text, GROUP_UUID_TEXT_BYTES + 1);
    return (struct str){out, prefix.len + GROUP_UUID_TEXT_BYTES + 1};
}

enum group_outcome group_has_room(const struct group *g) {
    const struct coordinator *c = g->c;
    if (limit_refuses(&c->settings, LIMIT_GROUP_SIZE,
                      g->members.count >= (size_t)c->settings.members_per_group_max))
        return GROUP_MAX_SIZE_REACHED;
    return limit_refuses(&c->settings, LIMIT_MEMBERS, c->members_count >= c->settings.members_max)
               ? GROUP_NOT_AVAILABLE
               : GROUP_OK;
}

bool roster_fits(const struct group *g, const struct group_member *m, int64_t bytes) {
    const struct coordinator_settings *s = &g->c->settings;
    return !limit_refuses(s, LIMIT_ROSTER,
                          g->roster_bytes - (m ? m->sent_bytes : 0) + bytes > s->roster_bytes_max);
}

void member_sent_set(struct group_member *m, int64_t bytes) {
    m->group->roster_bytes += bytes - m->sent_bytes;
    m->sent_bytes = bytes;
}
