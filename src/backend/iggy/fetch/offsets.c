/*
 * ListOffsets. Every answer comes from polls, because the counters of the metadata can be late (D3-1, D3-7).
 *
 *   iggy_offsets_op -> for each part: topic_look_up -> search_on_metadata -> search_on_page -> search_end
 *
 * One poll gives the start or the end. time_search.h answers the parts that ask for a time.
 */
#include <sys/param.h>

#include "backend/iggy/core/stalls.h"
#include "backend/iggy/fetch/fetch.h"
#include "backend/iggy/fetch/resets.h"
#include "backend/iggy/fetch/time_search.h"
#include "backend/iggy/pages/empty_page.h"
#include "backend/iggy/pages/topic_polls.h"
#include "base/mem.h"
#include "net/loop.h"
#include "net/op_join.h"

struct offsets_call;

/* The search for one part. */
struct offset_search {
    struct offsets_call *all;
    struct backend_offset_part *call;
    struct topic_lookup lookup;
    struct topic_metadata *metadata; /* a counted reference */
    struct poll_request poll;
    int64_t offset;            /* the result */
    bool is_reset;             /* in place of the end: where the new records begin (resets.h) */
    struct reset_target reset; /* with is_reset */
    struct op by_time;
};

struct offsets_call {
    struct bridge_loop *loop;
    struct backend_offsets *call;
    struct op_join join; /* of the searches */
    struct offset_search parts[];
};

static void offsets_advance(struct offsets_call *all) {
    struct backend_offsets *call = all->call;
    if (!op_join_arrive(&all->join))
        return;
    mem_free(all);
    op_complete(&call->op, ST_OK);
}

static void search_end(struct offset_search *s, enum status st) {
    if (st == ST_UNAVAILABLE && loop_now_ms(s->all->loop->loop) >= s->all->call->deadline_ms)
        st = ST_TIMED_OUT; /* D3-5, D3-7 */
    if (!st) {
        s->call->offset = s->offset;
        s->call->timestamp_ms = -1;
    }
    s->call->status = st;
    iggy_request_release(&s->poll.request);
    metadata_unref(s->metadata);
    offsets_advance(s->all);
}

static void search_on_page(struct op *op);

static const struct partition_metadata *search_partition(const struct offset_search *s) {
    return &s->metadata->partitions[s->call->partition];
}

static void search_poll(struct offset_search *s, uint8_t strategy, int64_t value) {
    s->poll.body.count = 1;
    s->poll.body.strategy = (struct iggy_polling){strategy, (uint64_t)value};
    s->poll.request.deadline_ms = s->all->call->deadline_ms;
    s->poll.request.replicas = search_partition(s)->replicas;
    poll_start_exact(&s->poll, s->all->loop, s->metadata, (uint32_t)s->call->partition, search_on_page);
}

/*
 * A client that validates its position seeks back to a lower end, and would skip a new log up to there.
 * Without an end, its next Fetch decides. All records have epoch 0, so only that one concerns it (D4-11).
 */
static bool search_hides_end(const struct offset_search *s, int64_t end) {
    if (!s->call->validates || s->call->leader_epoch != 0)
        return false;

    struct bridge *b = s->all->loop->bridge;
    return s->call->kind == OFFSET_EPOCH_END || !topic_is_loaded(b, s->metadata) ||
           end < ends_get(b->ends, s->metadata, s->call->partition).highest;
}

/* The poll for the first message has returned none, and this end. */
static bool search_finds_all_expired(const struct offset_search *s, int64_t end) {
    const struct empty_page evidence = {
        .offset = end - 1, .end = end, .first = PROBE_EMPTY, .counters = search_partition(s)};
    return end == 0 || empty_page_explain(&evidence) == EMPTY_EXPIRED;
}

/* Without a first message, the start is the end. */
static void search_on_edge(struct offset_search *s, const struct message_page *page, int64_t end) {
    struct page_head head;
    if (s->call->kind == OFFSET_EPOCH_END || s->call->kind == OFFSET_LATEST) {
        const struct known_end known = ends_get(s->all->loop->bridge->ends, s->metadata, s->call->partition);
        s->offset = search_hides_end(s, end) ? INT64_MAX : end;
        if (known.is_denied && s->offset != INT64_MAX) {
            search_end(s, ST_UNAVAILABLE);
            return;
        }
    } else if (page_head(page, &head)) {
        s->offset = head.offset;
    } else if (search_finds_all_expired(s, page_end(page))) {
        s->offset = page_end(page);
    } else {
        stall_note(&s->poll, 0);
        search_end(s, ST_UNAVAILABLE);
        return;
    }
    search_end(s, ST_OK);
}

/* An empty page with a lower end comes from a failed read, or from a replica that lags. */
static void search_on_reset(struct offset_search *s, const struct message_page *page, int64_t end) {
    struct page_head head;
    const bool has_head = page_head(page, &head);
    const bool has_start_moved =
        s->reset.since_us == 0 &&
        (has_head ? head.offset != s->reset.offset_max : search_finds_all_expired(s, page_end(page)));
    s->offset = has_start_moved ? end : MIN(has_head ? head.offset : end, s->reset.offset_max);
    search_end(s, has_head || page_end(page) >= end ? ST_OK : ST_UNAVAILABLE);
}

static void search_on_page(struct op *op) {
    struct offset_search *s = container_of(op, struct offset_search, poll.request.op);
    struct message_page page;
    enum status st = poll_result(&s->poll, &page);
    if (st) {
        search_end(s, st);
        return;
    }

    int64_t end = page_report(s->all->loop->bridge, s->metadata, s->call->partition, &page);
    if (s->is_reset)
        search_on_reset(s, &page, end);
    else
        search_on_edge(s, &page, end);
}

static void search_start(struct offset_search *s) {
    struct bridge_loop *l = s->all->loop;

    /* All records belong to the first epoch, so each epoch ends where the log ends (D4-11). */
    s->poll.wants_end = s->call->kind == OFFSET_LATEST || s->call->kind == OFFSET_EPOCH_END;
    const struct cache_key consumer =
        consumer_key(s->metadata->name, s->call->partition, s->all->call->connection);
    s->is_reset = s->call->kind == OFFSET_LATEST && resets_find(l->fetch, consumer, &s->reset);
    if (s->is_reset)
        search_poll(s, IGGY_FROM_TIMESTAMP, (int64_t)MIN(s->reset.since_us, INT64_MAX - 1) + 1);
    else if (s->poll.wants_end)
        search_poll(s, IGGY_FROM_OFFSET, ends_get(l->bridge->ends, s->metadata, s->call->partition).offset);
    else
        search_poll(s, IGGY_FROM_FIRST, 0);
}

static void search_on_metadata(struct op *op) {
    struct offset_search *s = container_of(op, struct offset_search, lookup.op);
    int32_t partition = s->call->partition;
    s->metadata = s->lookup.metadata;
    if (op->status || partition < 0 || (uint32_t)partition >= s->metadata->partitions_count) {
        search_end(s, op->status ? op->status : ST_NOT_FOUND);
        return;
    }
    search_start(s);
}

static void search_on_time_found(struct op *op) {
    struct offset_search *s = container_of(op, struct offset_search, by_time);
    s->call->status = op->status;
    offsets_advance(s->all);
}

void iggy_offsets_op(struct backend *backend, struct backend_offsets *call) {
    struct bridge_loop *l = bridge_here(bridge_of(backend));
    op_start(&call->op, NULL);
    struct offsets_call *all =
        mem_take_zeroed(1, sizeof *all + (size_t)call->parts_count * sizeof all->parts[0]);
    if (all) {
        *all = (struct offsets_call){.loop = l, .call = call};
        op_join_init(&all->join);
    }
    for (int32_t i = 0; i < call->parts_count; i++) {
        struct backend_offset_part *part = &call->parts[i];
        part->offset = -1;
        if (!all && !part->status)
            part->status = ST_UNAVAILABLE;
        if (part->status)
            continue;
        struct offset_search *s = &all->parts[i];
        *s = (struct offset_search){.all = all, .call = part, .offset = -1};
        op_join_add(&all->join);
        if (part->kind == OFFSET_BY_TIME || part->kind == OFFSET_MAX_TIME) {
            op_init(&s->by_time, l->loop, search_on_time_found);
            time_search_start(l, call, part, &s->by_time);
            continue;
        }

        s->lookup = (struct topic_lookup){.name = part->topic,
                                          .id = part->id,
                                          .newer_than_ms = loop_now_ms(l->loop),
                                          .deadline_ms = call->deadline_ms,
                                          .use = {call->user, ACTION_DESCRIBE_TOPIC}};
        topic_look_up(l, &s->lookup, search_on_metadata);
    }
    if (all)
        offsets_advance(all);
    else
        op_complete(&call->op, ST_OK);
}
