/*
 *   group_scan_start -> listing_get -> for each topic: get_group, or get_groups page by page -> [delete_group] -> scan_end
 */
#include "backend/iggy/groups/group_scan.h"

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
    if (s->group.len < 0) {
        c->groups = (struct iggy_get_groups_req){iggy_by_name(place.stream), iggy_by_name(place.topic),
                                                 .page = list_page(&c->cursor)};
        call_request(c, IGGY_CMD_get_groups, &c->groups);
    } else {
        c->group = (struct iggy_group_req){iggy_by_name(place.stream), iggy_by_name(place.topic),
                                           iggy_by_name(s->iggy_group)};
        call_request(c, IGGY_CMD_get_group, &c->group);
    }
}

/* After an error, the remaining topics are skipped. */
static bool call_begin(struct fan_out *fan, void *worker, int32_t index) {
    struct group_scan *s = container_of(fan, struct group_scan, fan);
    struct scan_call *c = worker;
    if (s->status)
        return false;

    c->scan = s;
    c->topic = index;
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

    const int32_t count = s->listing ? s->listing->topics_count : 0;
    s->fan = (struct fan_out){.items_count = count, .begin = call_begin, .done = scan_end};
    fan_out_start(&s->fan, s->calls, SCAN_CALLS_MAX, sizeof s->calls[0]);
}

void group_scan_start(struct bridge_loop *l, struct group_scan *s, op_fn *done) {
    op_init(&s->op, l->loop, done);
    op_start(&s->op, NULL);
    s->loop = l;
    if (s->group.len >= 0)
        s->iggy_group = external_group_name(s->group, s->iggy_group_text);
    s->lookup = (struct listing_lookup){
        .newer_than_ms = loop_now_ms(l->loop), .deadline_ms = s->deadline_ms, .at_leader = true};
    listing_get(l, &s->lookup, scan_on_listing);
}

/* ---- answers ---- */

struct scanned_group *group_scan_add_name(struct group_scan *s, struct str name) {
    struct scanned_group *g = sorted_find(&s->names, compare_str, &name);
    if (g || sorted_reserve(&s->names, 1))
        return g;

    g = arena_take(s->arena, sizeof *g);
    if (!g)
        return NULL;
    *g = (struct scanned_group){.name = arena_text(s->arena, name)};
    if (g->name.len < 0)
        return NULL;
    sorted_put(&s->names, sorted_place(&s->names, compare_str, &name), g);
    return g;
}

static enum status call_add_group(const struct scan_call *c, struct str name) {
    struct scanned_group *g = group_scan_add_name(c->scan, name);
    if (!g || !c->scan->with_topics)
        return g ? ST_OK : ST_NO_MEMORY;

    struct scanned_topic *t = arena_take(c->scan->arena, sizeof *t);
    if (!t)
        return ST_NO_MEMORY;
    *t = (struct scanned_topic){g->topics, c->topic};
    g->topics = t;
    return ST_OK;
}

/* Adds the names of the Kafka groups in a page. */
static enum status groups_read(struct scan_call *c, struct arena *a, bool *more_out) {
    const int32_t prefix = (int32_t)sizeof EXTERNAL_GROUP_PREFIX - 1;
    struct iggy_get_groups_res res;
    enum status st = iggy_request_decode(&c->request, a, &res);
    for (uint32_t i = 0; !st && i < res.groups_count; i++) {
        struct str name = res.groups[i].name;
        if (name.len > prefix && memcmp(name.ptr, EXTERNAL_GROUP_PREFIX, (size_t)prefix) == 0)
            st = call_add_group(c, (struct str){name.ptr + prefix, name.len - prefix});
    }
    return st ? st : list_advance(&c->cursor, res.next, more_out);
}

static enum status group_read(struct scan_call *c, struct arena *a) {
    struct iggy_get_group_res res;
    enum status st = iggy_request_decode(&c->request, a, &res);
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
        st = s->group.len < 0 ? groups_read(c, &a, &more) : group_read(c, &a);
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
