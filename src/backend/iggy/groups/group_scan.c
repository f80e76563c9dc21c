/*
 *   group_scan_start -> listing_get -> for each topic: get_group, or get_groups page by page -> [delete_group] -> scan_end
 */
#include "backend/iggy/groups/group_scan.h"

#include <stdlib.h>

#include "backend/iggy/groups/external_offsets.h"
#include "base/mem.h"
#include "net/loop.h"

#define ANSWER_BYTES_MAX ((size_t)64 << 20) /* a decoded page of groups */

static void call_on_answer(struct op *op);

static void call_request(struct scan_call *c, uint32_t command, const void *body) {
    c->request = (struct iggy_request){.deadline_ms = c->scan->deadline_ms, .at_leader = true};
    bridge_call(c->scan->loop, &c->request, command, body, call_on_answer);
}

static void call_ask(struct scan_call *c) {
    struct group_scan *s = c->scan;
    struct iggy_place place;
    topic_map_find(s->loop->bridge->settings.topic_map, s->listing->topics[c->topic].name, &place);
    c->deleting = false;
    if (c->name.len < 0) {
        c->groups = (struct iggy_get_groups_req){iggy_by_name(place.stream), iggy_by_name(place.topic),
                                                 .page = list_page(&c->cursor)};
        call_request(c, IGGY_CMD_get_groups, &c->groups);
    } else {
        c->group = (struct iggy_group_req){iggy_by_name(place.stream), iggy_by_name(place.topic),
                                           iggy_by_name(external_group_name(c->name, c->iggy_name))};
        call_request(c, IGGY_CMD_get_group, &c->group);
    }
}

/* A list takes one request for each topic, but grows with the groups. Names may add one round of requests. */
static bool scan_is_by_name(const struct group_scan *s) {
    return s->wanted && s->listing &&
           (int64_t)(s->wanted_count - 1) * s->listing->topics_count <= SCAN_CALLS_MAX;
}

/* After an error, the remaining topics are skipped. So they are for a wanted group that has been found. */
static bool call_begin(struct fan_out *fan, void *worker, int32_t index) {
    struct group_scan *s = container_of(fan, struct group_scan, fan);
    struct scan_call *c = worker;
    if (s->status)
        return false;

    c->scan = s;
    c->topic = index % s->listing->topics_count;
    c->name = s->group;
    if (scan_is_by_name(s)) {
        c->name = s->wanted[index / s->listing->topics_count];
        if (!external_offsets_supported(s->loop, c->name) || sorted_find(&s->names, compare_str, &c->name))
            return false;
    }

    c->cursor.len = 0;
    call_ask(c);
    return true;
}

static void scan_end(struct fan_out *fan) {
    struct group_scan *s = container_of(fan, struct group_scan, fan);
    op_complete(&s->op, s->status);
}

static void scan_on_listing(struct op *op) {
    struct group_scan *s = container_of(op, struct group_scan, lookup.op);
    s->listing = s->lookup.listing;
    s->status = op->status;
    if (s->listing) {
        s->has_group = mem_take_zeroed((size_t)s->listing->topics_count + 1, sizeof *s->has_group);
        s->status = s->has_group ? ST_OK : ST_NO_MEMORY;
    }

    const int32_t calls_per_topic = scan_is_by_name(s) ? s->wanted_count : 1;
    const int32_t count = s->listing ? s->listing->topics_count * calls_per_topic : 0;
    s->fan = (struct fan_out){.items_count = count, .begin = call_begin, .done = scan_end};
    fan_out_start(&s->fan, s->calls, SCAN_CALLS_MAX, sizeof s->calls[0]);
}

void group_scan_start(struct bridge_loop *l, struct group_scan *s, op_fn *done) {
    op_init(&s->op, l->loop, done);
    op_start(&s->op, NULL);
    s->loop = l;
    s->lookup = (struct listing_lookup){
        .newer_than_ms = loop_now_ms(l->loop), .deadline_ms = s->deadline_ms, .at_leader = true};
    listing_get(l, &s->lookup, scan_on_listing);
}

/* ---- answers ---- */

/* NULL: no memory. */
static struct scanned_group *scanned_group_new(struct group_scan *s, struct str name) {
    struct scanned_group *g = arena_take(s->arena, sizeof *g);
    if (g)
        g->name = arena_text(s->arena, name);
    return g && g->name.len >= 0 ? g : NULL;
}

struct scanned_group *group_scan_add_name(struct group_scan *s, struct str name) {
    struct scanned_group *g = sorted_find(&s->names, compare_str, &name);
    if (g || sorted_reserve(&s->names, 1))
        return g;

    g = scanned_group_new(s, name);
    if (g)
        sorted_put(&s->names, sorted_place(&s->names, compare_str, &name), g);
    return g;
}

/* g NULL: there was no memory for the group. */
static enum status call_add_topic(const struct scan_call *c, struct scanned_group *g) {
    if (!g || !c->scan->with_topics)
        return g ? ST_OK : ST_NO_MEMORY;

    struct scanned_topic *t = arena_take(c->scan->arena, sizeof *t);
    if (!t)
        return ST_NO_MEMORY;
    *t = (struct scanned_topic){g->topics, c->topic};
    g->topics = t;
    return ST_OK;
}

static const void *name_of_row(const void *row) {
    return &((const struct scanned_group *)row)->name;
}

/* Inserts the new names together, because each single insertion moves half of all rows. */
static enum status call_add_groups(const struct scan_call *c, struct str *names, size_t count,
                                   struct arena *a) {
    struct group_scan *s = c->scan;
    void **added = arena_take_array(a, void *, count);
    size_t added_count = 0;
    enum status st = added ? sorted_reserve(&s->names, count) : ST_NO_MEMORY;

    qsort(names, count, sizeof *names, compare_str);
    for (size_t i = 0; !st && i < count; i++) {
        if (i > 0 && str_equal(names[i - 1], names[i]))
            continue;

        struct scanned_group *g = sorted_find(&s->names, compare_str, &names[i]);
        if (!g)
            added[added_count++] = g = scanned_group_new(s, names[i]);
        st = call_add_topic(c, g);
    }

    if (!st)
        sorted_merge(&s->names, compare_str, name_of_row, added, added_count);
    return st;
}

/* Adds the names of the Kafka groups in a page. */
static enum status groups_read(struct scan_call *c, struct arena *a, bool *more_out) {
    const int32_t prefix = (int32_t)sizeof EXTERNAL_GROUP_PREFIX - 1;
    struct iggy_get_groups_res res;
    enum status st = iggy_request_decode(&c->request, a, &res);
    struct str *names = st ? NULL : arena_take_array(a, struct str, res.groups_count);
    if (!names)
        return st ? st : ST_NO_MEMORY;

    const struct group_scan *s = c->scan;
    size_t count = 0;
    for (uint32_t i = 0; i < res.groups_count; i++) {
        struct str name = res.groups[i].name;
        if (name.len <= prefix || memcmp(name.ptr, EXTERNAL_GROUP_PREFIX, (size_t)prefix) != 0)
            continue;

        name = (struct str){name.ptr + prefix, name.len - prefix};
        if (!s->wanted || search_find(&name, s->wanted, (size_t)s->wanted_count, sizeof name, compare_str))
            names[count++] = name;
    }

    st = call_add_groups(c, names, count, a);
    return st ? st : list_advance(&c->cursor, res.next, more_out);
}

static enum status group_read(struct scan_call *c, struct arena *a) {
    struct iggy_get_group_res res;
    enum status st = iggy_request_decode(&c->request, a, &res);
    if (!st && res.found && c->scan->wanted)
        return group_scan_add_name(c->scan, c->name) ? ST_OK : ST_NO_MEMORY;
    if (!st && res.found) {
        c->scan->has_group[c->topic] = true;
        c->scan->topics_found++;
    }
    return st;
}

static void call_on_answer(struct op *op) {
    struct scan_call *c = container_of(op, struct scan_call, request.op);
    struct group_scan *s = c->scan;
    struct arena a;
    bool more = false;
    enum status st = bridge_status(&c->request, c->deleting ? IGGY_CALL_ADMIN : IGGY_CALL_READ);
    arena_init(&a, NULL, 0, ANSWER_BYTES_MAX);
    if (!st && !c->deleting)
        st = c->name.len < 0 ? groups_read(c, &a, &more) : group_read(c, &a);
    arena_release(&a);
    iggy_request_release(&c->request);
    if (st && st != ST_NOT_FOUND && st != ST_NO_GROUP && !s->status)
        s->status = st;
    if (!st && s->delete_group && !c->deleting && s->has_group[c->topic]) {
        c->deleting = true;
        call_request(c, IGGY_CMD_delete_group, &c->group);
    } else if (!st && more) {
        call_ask(c);
    } else {
        fan_out_continue(&s->fan, c);
    }
}
