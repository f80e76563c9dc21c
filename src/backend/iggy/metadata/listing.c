/*
 *   listing_get -> the last list is recent enough, or feed_wait (feed.h) confirms it: done
 *               -> followers_serve: another loop reads a list that will do -> listings_on_woken: done
 *               -> run_begin -> run_request: get_topics for each stream and page -> run_on_topics .. -> run_confirm -> run_end
 *
 * Pages are no snapshot. So a topic that the last list has and the new one lacks is looked up alone before it counts as deleted.
 */
#include "backend/iggy/metadata/listing.h"

#include <stdlib.h>

#include "backend/iggy/metadata/feed.h"
#include "backend/iggy/metadata/shared_listing.h"
#include "backend/iggy/metadata/topic_metadata.h"
#include "base/mem.h"
#include "base/search.h"
#include "net/loop.h"
#include "net/op_join.h"

#define LIST_BYTES_MAX   ((size_t)256 << 20) /* of names, and of one decoded answer */
#define TOPICS_ROOM_MIN  64
#define TOPICS_COUNT_MAX ((int32_t)1 << 24)

struct listings {
    struct bridge_loop *loop;
    struct link waiters;  /* listing_lookup */
    struct listing *last; /* a counted reference; NULL: none yet */
    bool last_invalid;    /* last is only good for run_confirm */

    struct listing_member member;
    struct link followers; /* listing_lookup: the list of any loop will do */
    struct timer patience; /* with the loop that they follow */

    /* The list that is being read. */
    struct listing *next; /* owned; NULL: none */
    bool next_invalid;    /* a topic has changed since it was begun */
    bool at_leader;
    size_t streams_done;
    struct str stream;
    struct list_cursor cursor;
    struct iggy_get_topics_req body;
    struct iggy_request request;
    int32_t found_count; /* topics in the pages */
    struct op_join join; /* of the lookups of missing topics */
    enum status status;
};

/* A topic that only the last list has. */
struct missing_topic {
    struct listings *listings;
    const struct listed_topic *before; /* in listings->last */
    struct topic_lookup lookup;
};

static void run_next_stream(struct listings *ls);
static void run_on_topics(struct op *op);
static void run_confirm(struct listings *ls);

/* ---- callers ---- */

static void lookup_end(struct waiter *w, struct listing *list, enum status st) {
    if (!st) {
        ((struct listing_lookup *)w)->listing = list;
        list->refs++;
    }
    waiter_end(w, st);
}

static void run_begin(struct listings *ls) {
    struct listing *list = mem_take_zeroed(1, sizeof *list);
    ls->at_leader = waiters_cover(&ls->waiters);
    if (!list) {
        shared_listing_end(ls->loop->bridge->shared_listing, &ls->member, NULL);
        for (struct waiter *w; (w = waiters_take(&ls->waiters, 0));)
            waiter_end(w, ST_NO_MEMORY);
        return;
    }
    list->refs = 1;
    list->requested_ms = loop_now_ms(ls->loop->loop);
    arena_init(&list->memory, NULL, 0, LIST_BYTES_MAX);
    ls->next = list;
    ls->next_invalid = false;
    ls->streams_done = 0;
    run_next_stream(ls);
}

static void listings_on_patience(struct timer *timer);

/* Ends the followers for which there is a list. For the others, this loop reads one, or waits for one. */
static void followers_serve(struct listings *ls) {
    struct loop *loop = ls->loop->loop;
    enum listing_step step = LISTING_TAKE;
    int64_t due_ms = 0;
    timer_clear(loop_timers(loop), &ls->patience);

    while (step == LISTING_TAKE) {
        struct listing *seen = ls->member.seen;
        for (struct waiter *w; seen && (w = waiters_take(&ls->followers, seen->requested_ms));)
            lookup_end(w, seen, ST_OK);
        if (list_empty(&ls->followers))
            return;

        step = shared_listing_next(ls->loop->bridge->shared_listing, &ls->member, !ls->next,
                                   loop_now_ms(loop), &due_ms);
    }

    if (ls->next)
        return;
    if (step == LISTING_READ || timer_set(loop_timers(loop), &ls->patience, listings_on_patience, due_ms)) {
        list_move_all(&ls->waiters, &ls->followers);
        run_begin(ls);
    }
}

static void listings_on_patience(struct timer *timer) {
    followers_serve(container_of(timer, struct listings, patience));
}

static void listings_on_woken(struct op *op) {
    struct listings *ls = container_of(op, struct listings, member.woken);
    shared_listing_woken(ls->loop->bridge->shared_listing, &ls->member);
    followers_serve(ls);
}

/*
 * False: the lookup needs a list of this loop, or that is under way. A loop's time stands still during an
 * iteration, so it does not show whether another loop has asked after the lookup began.
 */
static bool lookup_follow(struct listings *ls, struct waiter *w) {
    struct listing *seen = ls->member.seen;
    if (w->at_leader || w->newer_than_ms >= loop_now_ms(w->loop->loop))
        return false;

    if (seen && waiter_accepts(w, seen->requested_ms)) {
        lookup_end(w, seen, ST_OK);
        return true;
    }
    if (ls->next && waiter_accepts(w, ls->next->requested_ms))
        return false;

    const bool is_first = list_empty(&ls->followers);
    waiter_join(&ls->followers, w);
    if (is_first)
        followers_serve(ls);
    ((struct listing_lookup *)w)->has_followed = !ls->next;
    return true;
}

static void lookup_continue(struct waiter *w) {
    struct listings *ls = w->loop->listings;
    struct listing *last = ls->last_invalid ? NULL : ls->last;
    const bool uses_feed = !((struct listing_lookup *)w)->with_counts;
    if (last &&
        (uses_feed ? feed_true_ms(w->loop, last->requested_ms) : last->requested_ms) > w->newer_than_ms) {
        lookup_end(w, last, ST_OK);
        return;
    }
    if (last && uses_feed && !ls->next && feed_wait(last->requested_ms, w, lookup_continue))
        return;
    if (!uses_feed && lookup_follow(ls, w))
        return;
    if (ls->next && ls->next_invalid && w->newer_than_ms < ls->next->requested_ms)
        w->newer_than_ms = ls->next->requested_ms;
    waiter_join(&ls->waiters, w);
    if (!ls->next && !list_empty(&ls->waiters))
        run_begin(ls);
}

void listing_get(struct bridge_loop *l, struct listing_lookup *lookup, op_fn *done) {
    waiter_start((struct waiter *)lookup, l, done);
    lookup->listing = NULL;
    lookup->has_followed = false;
    lookup_continue((struct waiter *)lookup);
}

/* By name; of topics with the same name, the newest first. */
static int compare_listed(const void *a, const void *b) {
    const struct listed_topic *left = a, *right = b;
    int order = str_compare(left->name, right->name);
    return order ? order
                 : (left->facts.created_us < right->facts.created_us) -
                       (left->facts.created_us > right->facts.created_us);
}

/* A topic that was deleted and created again between two pages may be in both. */
static void list_sort(struct listing *list) {
    int32_t count = 0;
    if (list->topics_count > 1)
        qsort(list->topics, (size_t)list->topics_count, sizeof *list->topics, compare_listed);
    for (int32_t i = 0; i < list->topics_count; i++)
        if (count == 0 || !str_equal(list->topics[count - 1].name, list->topics[i].name))
            list->topics[count++] = list->topics[i];
    list->topics_count = count;
}

static void run_end(struct listings *ls, enum status st) {
    struct listing *list = ls->next;
    ls->next = NULL;
    shared_listing_end(ls->loop->bridge->shared_listing, &ls->member, st ? NULL : list);
    for (struct waiter *w; (w = waiters_take(&ls->waiters, list->requested_ms));)
        lookup_end(w, list, st);
    if (!st && !ls->next_invalid) {
        listing_unref(ls->last);
        ls->last = list;
        ls->last_invalid = false;
    } else {
        listing_unref(list);
    }
    if (!list_empty(&ls->waiters))
        run_begin(ls);
    followers_serve(ls);
}

/* ---- get_topics ---- */

static void run_request(struct listings *ls) {
    ls->body =
        (struct iggy_get_topics_req){.stream = iggy_by_name(ls->stream), .page = list_page(&ls->cursor)};
    ls->request = (struct iggy_request){.deadline_ms = loop_now_ms(ls->loop->loop) + CALL_MS,
                                        .at_leader = ls->at_leader};
    bridge_call(ls->loop, &ls->request, IGGY_CMD_get_topics, &ls->body, run_on_topics);
}

static void run_next_stream(struct listings *ls) {
    ls->cursor.len = 0;
    if (topic_map_next_stream(ls->loop->bridge->settings.topic_map, &ls->streams_done, &ls->stream))
        run_request(ls);
    else
        run_confirm(ls);
}

static enum status list_add(struct listing *list, struct str name, const struct topic_facts *facts) {
    if (list->topics_count == list->topics_room) {
        int32_t room = list->topics_room > 0 ? list->topics_room * 2 : TOPICS_ROOM_MIN;
        struct listed_topic *topics =
            room > TOPICS_COUNT_MAX ? NULL : mem_grow(list->topics, (size_t)room * sizeof *topics);
        if (!topics)
            return ST_NO_MEMORY;
        list->topics = topics;
        list->topics_room = room;
    }
    struct str copy = arena_text(&list->memory, name);
    if (copy.len < 0)
        return ST_NO_MEMORY;
    list->topics[list->topics_count++] = (struct listed_topic){copy, *facts};
    return ST_OK;
}

static enum status run_read(struct listings *ls, bool *more_out) {
    const struct bridge *b = ls->loop->bridge;
    struct iggy_get_topics_res res;
    struct arena a;
    enum status st = bridge_status(&ls->request, IGGY_CALL_ADMIN);
    if (st)
        return st == ST_NOT_FOUND ? ST_OK : st; /* the stream does not exist yet */
    arena_init(&a, NULL, 0, LIST_BYTES_MAX);
    st = iggy_request_decode(&ls->request, &a, &res);
    for (uint32_t i = 0; !st && i < res.topics_count; i++) {
        const struct iggy_place place = {ls->stream, res.topics[i].name};
        struct topic_facts facts;
        struct str name;
        bool shadowed;
        if (!topic_map_name_of(b->settings.topic_map, &place, &name, &shadowed))
            continue;
        topic_facts_of(b, ls->request.version, ls->stream, &res.topics[i], &facts);
        st = list_add(ls->next, name, &facts);
    }
    if (!st)
        st = list_advance(&ls->cursor, res.next, more_out);
    arena_release(&a);
    return st;
}

static void run_on_topics(struct op *op) {
    struct listings *ls = container_of(op, struct listings, request.op);
    bool more = false;
    enum status st = run_read(ls, &more);
    iggy_request_release(&ls->request);
    if (st)
        run_end(ls, st);
    else if (more)
        run_request(ls);
    else
        run_next_stream(ls);
}

/* ---- topics that the new list lacks ---- */

static void confirm_end_one(struct listings *ls, enum status st) {
    if (st)
        ls->status = st;
    if (!op_join_arrive(&ls->join))
        return;
    if (ls->next->topics_count > ls->found_count)
        list_sort(ls->next);
    run_end(ls, ls->status);
}

/* A topic stays in the list unless the server says that it does not exist. */
static void run_on_missing(struct op *op) {
    struct missing_topic *m = container_of(op, struct missing_topic, lookup.op);
    struct listings *ls = m->listings;
    struct topic_metadata *metadata = m->lookup.metadata;
    bool deleted = op->status == ST_NOT_FOUND || op->status == ST_DENIED;
    enum status st =
        deleted ? ST_OK
                : list_add(ls->next, m->before->name, metadata ? &metadata->facts : &m->before->facts);
    metadata_unref(metadata);
    mem_free(m);
    confirm_end_one(ls, st);
}

static void run_confirm(struct listings *ls) {
    const struct listing *before = ls->last, *now = ls->next;
    int64_t now_ms = loop_now_ms(ls->loop->loop);
    list_sort(ls->next);
    ls->found_count = now->topics_count;
    op_join_init(&ls->join);
    ls->status = ST_OK;
    for (int32_t i = 0, k = 0; before && i < before->topics_count; i++) {
        while (k < now->topics_count && str_compare(now->topics[k].name, before->topics[i].name) < 0)
            k++;
        if (k < now->topics_count && str_equal(now->topics[k].name, before->topics[i].name))
            continue;
        struct missing_topic *m = mem_take_zeroed(1, sizeof *m);
        if (!m) {
            ls->status = ST_NO_MEMORY;
            break;
        }
        *m = (struct missing_topic){
            ls,
            &before->topics[i],
            {.name = before->topics[i].name, .newer_than_ms = now_ms, .deadline_ms = now_ms + CALL_MS}};
        op_join_add(&ls->join);
        topic_look_up(ls->loop, &m->lookup, run_on_missing);
    }
    confirm_end_one(ls, ST_OK);
}

/* ---- the lists of a loop ---- */

void listings_invalidate(struct listings *ls) {
    ls->last_invalid = ls->next_invalid = true;
}

const struct listed_topic *listing_find(const struct listing *list, struct str name) {
    return search_find(&name, list->topics, (size_t)list->topics_count, sizeof *list->topics, compare_str);
}

const struct listed_topic *listing_find_id(const struct listing *list, const struct uuid *id) {
    for (int32_t i = 0; i < list->topics_count; i++)
        if (uuid_equal(&list->topics[i].facts.id, id))
            return &list->topics[i];
    return NULL;
}

void listing_unref(struct listing *list) {
    if (!list || --list->refs > 0)
        return;
    arena_release(&list->memory);
    mem_free(list->topics);
    mem_free(list);
}

enum status listings_new(struct bridge_loop *l, struct listings **out) {
    struct listings *ls = mem_take_zeroed(1, sizeof *ls);
    if (!ls)
        return ST_NO_MEMORY;
    ls->loop = l;
    list_init(&ls->waiters);
    list_init(&ls->followers);
    op_init(&ls->member.woken, l->loop, listings_on_woken);
    *out = ls;
    return ST_OK;
}

void listings_free(struct listings *ls) {
    if (!ls)
        return;

    listing_unref(ls->last);
    listing_unref(ls->member.seen);
    mem_free(ls);
}
