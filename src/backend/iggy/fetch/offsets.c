/*
 * ListOffsets. Every answer comes from polls, because the counters of the metadata can be late (D3-1, D3-7).
 *
 *   iggy_offsets_op -> for each part: topic_look_up -> search_on_metadata -> search_on_page .. -> search_end
 *
 * Iggy finds a message only by the time when it has received it. The time of a record can be earlier or later:
 *
 *   STEP_ARRIVAL  finds the first message that was received at the wanted time
 *   STEP_HALVE    a binary search before it, by the times of the records in small pages
 *   STEP_SCAN     compares each record, from a margin before that place on, because times are not quite sorted
 *
 * A scan that has used half of its time is far behind: it halves the rest of the partition, and goes on there.
 * The greatest time is searched in the whole partition.
 *
 * A scan can get an empty page below the end. STEP_FIRST and STEP_LAST are the polls that explain it
 * (pages/empty_page.h). Unless no message follows, the search fails.
 */
#include <sys/param.h>

#include "backend/iggy/core/stalls.h"
#include "backend/iggy/fetch/fetch.h"
#include "backend/iggy/fetch/resets.h"
#include "backend/iggy/pages/empty_page.h"
#include "backend/iggy/pages/topic_polls.h"
#include "base/clock.h"
#include "base/mem.h"
#include "mapping/message_map.h"
#include "net/loop.h"
#include "net/op_join.h"

#define PAGE_BYTES        ((int64_t)1 << 20)
#define PAGE_MESSAGES_MAX 10000
#define SAMPLE_BYTES      ((int64_t)64 << 10)

/* The margin of one search, and the margins of a request together. Each has at least SAMPLE_BYTES. */
#define SEEK_MARGIN_BYTES  ((int64_t)8 << 20)
#define SEEK_MARGINS_BYTES ((int64_t)64 << 20)

enum search_step {
    STEP_EDGE,  /* the start or the end */
    STEP_RESET, /* in place of the end: where the new records begin (resets.h) */
    STEP_ARRIVAL,
    STEP_HALVE,
    STEP_SCAN,
    STEP_FIRST,
    STEP_LAST
};

struct offsets_call;

/* The search for one part. */
struct offset_search {
    struct offsets_call *all;
    struct backend_offset_part *call;
    struct topic_lookup lookup;
    struct topic_metadata *metadata; /* a counted reference */
    struct poll_request poll;
    enum search_step step;
    int64_t end;               /* of the partition when the search began */
    int64_t low, high;         /* the offsets that are left to STEP_HALVE */
    int64_t hurry_ms;          /* monotonic: half of the time is used */
    int64_t offset, time_ms;   /* the result so far; -1: none */
    int64_t message_bytes;     /* to expect after the last page; 0: there was none */
    struct reset_target reset; /* of STEP_RESET */
    struct empty_page empty;   /* that has ended the scan */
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
        s->call->timestamp_ms = s->time_ms;
    }
    s->call->status = st;
    iggy_request_release(&s->poll.request);
    metadata_unref(s->metadata);
    offsets_advance(s->all);
}

/* Returns true if m is the message that was searched for. Messages that can't be Kafka records have no time. */
static bool search_take(struct offset_search *s, struct message_map *map, const struct iggy_batch *b,
                        const struct iggy_message *m, int64_t offset) {
    int64_t ms = -1;
    if (message_map_time(map, b, m, &ms))
        return false;
    if (s->call->kind == OFFSET_MAX_TIME ? s->offset >= 0 && ms <= s->time_ms : ms < s->call->timestamp_ms)
        return false;
    s->offset = offset;
    s->time_ms = ms;
    return s->call->kind != OFFSET_MAX_TIME;
}

/* Searches one page. next_out: the offset after the last message that was read. */
static bool search_page(struct offset_search *s, struct bytes messages, int64_t *next_out) {
    struct message_map map = {0};
    struct page_iter i = {.left = messages};
    struct iggy_message m;
    uint64_t offset;
    bool found = false;
    *next_out = 0;
    while (!found && page_next(&i, &m, &offset) == ST_OK && offset < INT64_MAX) {
        *next_out = (int64_t)offset + 1;
        found = search_take(s, &map, &i.batch, &m, (int64_t)offset);
    }
    message_map_release(&map);
    return found;
}

static void search_on_page(struct op *op);

static const struct partition_metadata *search_partition(const struct offset_search *s) {
    return &s->metadata->partitions[s->call->partition];
}

static void search_poll(struct offset_search *s, enum search_step step, uint8_t strategy, int64_t value) {
    const int64_t bytes = step == STEP_SCAN ? PAGE_BYTES : step == STEP_HALVE ? SAMPLE_BYTES : 0;
    const int64_t count_max = MIN(bytes / MAX(s->message_bytes, 1) + 1, PAGE_MESSAGES_MAX);
    s->poll.body.count = poll_count(search_partition(s), bytes, (uint32_t)count_max);

    s->step = step;
    s->poll.body.strategy = (struct iggy_polling){strategy, (uint64_t)value};
    s->poll.request.deadline_ms = s->all->call->deadline_ms;
    poll_start(&s->poll, s->all->loop, s->metadata, (uint32_t)s->call->partition, search_on_page);
}

/* Continues the binary search between these offsets, or begins the scan. */
static void search_halve(struct offset_search *s, int64_t low, int64_t high) {
    int64_t bytes = SEEK_MARGINS_BYTES / s->all->call->parts_count;
    bytes = bytes < SAMPLE_BYTES ? SAMPLE_BYTES : bytes < SEEK_MARGIN_BYTES ? bytes : SEEK_MARGIN_BYTES;
    int64_t margin = poll_count(search_partition(s), bytes, UINT32_MAX);

    s->low = low;
    s->high = high;
    if (high > margin && high - low > margin / 8)
        search_poll(s, STEP_HALVE, IGGY_FROM_OFFSET, low + (high - low) / 2);
    else
        search_poll(s, STEP_SCAN, IGGY_FROM_OFFSET, low > margin ? low - margin : 0);
}

static void search_on_sample(struct offset_search *s, const struct message_page *page, int64_t from) {
    int64_t next;
    if (search_page(s, page->messages, &next) || next <= from)
        search_halve(s, s->low, from);
    else
        search_halve(s, next < s->high ? next : s->high, s->high);
}

static void search_stall(struct offset_search *s, int64_t offset) {
    stall_note(&s->poll, offset);
    search_end(s, ST_UNAVAILABLE);
}

static void search_explain_empty(struct offset_search *s) {
    const enum empty_verdict verdict = empty_page_explain(&s->empty);
    assert(verdict != EMPTY_ASK_COUNTERS);

    if (verdict == EMPTY_ASK_FIRST)
        search_poll(s, STEP_FIRST, IGGY_FROM_FIRST, 0);
    else if (verdict == EMPTY_ASK_LAST)
        search_poll(s, STEP_LAST, IGGY_FROM_OFFSET, s->empty.end - 1);
    else if (verdict == EMPTY_EXPIRED || verdict == EMPTY_FALSE_END)
        search_end(s, ST_OK);
    else
        search_stall(s, s->empty.offset);
}

/* The counters were loaded for this request. Our listener counts the offsets of a repair's gap as messages. */
static void search_on_empty(struct offset_search *s, int64_t offset) {
    struct iggy_cluster *iggy = s->all->loop->bridge->settings.cluster;
    s->empty = (struct empty_page){.offset = offset,
                                   .end = s->end,
                                   .reports_faults = iggy_cluster_is_own_listener(iggy),
                                   .counters = search_partition(s)};
    search_explain_empty(s);
}

static void search_on_probe(struct offset_search *s, const struct message_page *page) {
    assert(s->step == STEP_FIRST || s->step == STEP_LAST);
    struct page_head head;
    if (s->step == STEP_LAST) {
        s->empty.last = page->count > 0 ? PROBE_HAS_MESSAGE : PROBE_EMPTY;
    } else if (page_head(page, &head)) {
        s->empty.first = PROBE_HAS_MESSAGE;
        s->empty.start = head.offset;
    } else {
        s->empty.first = PROBE_EMPTY;
    }
    search_explain_empty(s);
}

static void search_on_scan(struct offset_search *s, const struct message_page *page, int64_t from) {
    int64_t next;
    if (search_page(s, page->messages, &next) || MAX(next, from) >= s->end) {
        search_end(s, ST_OK);
    } else if (next <= from && s->end > 1 && page_end(page) < s->end) {
        search_end(s, ST_UNAVAILABLE); /* a late copy does not prove that there is no such record */
    } else if (next <= from) {
        search_on_empty(s, from);
    } else if (s->call->kind == OFFSET_BY_TIME && loop_now_ms(s->all->loop->loop) >= s->hurry_ms) {
        s->hurry_ms = INT64_MAX;
        search_halve(s, next, s->end);
    } else {
        search_poll(s, STEP_SCAN, IGGY_FROM_OFFSET, next);
    }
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
        s->offset = search_hides_end(s, end) ? INT64_MAX : end;
    } else if (page_head(page, &head)) {
        s->offset = head.offset;
    } else if (search_finds_all_expired(s, page_end(page))) {
        s->offset = page_end(page);
    } else {
        search_stall(s, 0);
        return;
    }
    search_end(s, ST_OK);
}

/* An empty page with a lower end comes from a failed read, or from a replica that lags. */
static void search_on_reset(struct offset_search *s, const struct message_page *page, int64_t end) {
    struct page_head head;
    const bool has_head = page_head(page, &head);
    const bool has_start_moved = has_head && s->reset.since_us == 0 && head.offset != s->reset.offset_max;
    s->offset = has_start_moved ? end : MIN(has_head ? head.offset : end, s->reset.offset_max);
    search_end(s, has_head || page_end(page) >= end ? ST_OK : ST_UNAVAILABLE);
}

static void search_on_page(struct op *op) {
    struct offset_search *s = container_of(op, struct offset_search, poll.request.op);
    int64_t from = (int64_t)s->poll.body.strategy.value;
    struct message_page page;
    struct page_head head;
    enum status st = poll_result(&s->poll, &page);
    if (st) {
        search_end(s, st);
        return;
    }

    int64_t end = page_report(s->all->loop->bridge, s->metadata, s->call->partition, &page);
    s->end = end < s->end ? end : s->end;
    s->message_bytes = page_message_bytes(&page);
    if (s->step == STEP_EDGE)
        search_on_edge(s, &page, end);
    else if (s->step == STEP_RESET)
        search_on_reset(s, &page, end);
    else if (s->step == STEP_ARRIVAL)
        search_halve(s, 0, page_head(&page, &head) ? head.offset : end);
    else if (s->step == STEP_HALVE)
        search_on_sample(s, &page, from);
    else if (s->step == STEP_SCAN)
        search_on_scan(s, &page, from);
    else
        search_on_probe(s, &page);
}

static void search_start(struct offset_search *s) {
    struct bridge_loop *l = s->all->loop;
    int64_t wall_ms = clock_wall_ms();
    int64_t from_ms = s->call->timestamp_ms < wall_ms ? s->call->timestamp_ms : wall_ms;
    s->end = INT64_MAX;
    s->hurry_ms = loop_now_ms(l->loop) / 2 + s->all->call->deadline_ms / 2;

    /* All records belong to the first epoch, so each epoch ends where the log ends (D4-11). */
    s->poll.wants_end = s->call->kind == OFFSET_LATEST || s->call->kind == OFFSET_EPOCH_END;
    const struct cache_key consumer =
        consumer_key(s->metadata->name, s->call->partition, s->all->call->connection);
    if (s->call->kind == OFFSET_LATEST && resets_find(l->fetch, consumer, &s->reset))
        search_poll(s, STEP_RESET, IGGY_FROM_TIMESTAMP, (int64_t)MIN(s->reset.since_us, INT64_MAX - 1) + 1);
    else if (s->poll.wants_end)
        search_poll(s, STEP_EDGE, IGGY_FROM_OFFSET,
                    ends_get(l->bridge->ends, s->metadata, s->call->partition).offset);
    else if (s->call->kind == OFFSET_BY_TIME)
        search_poll(s, STEP_ARRIVAL, IGGY_FROM_TIMESTAMP, from_ms > 0 ? from_ms * 1000 : 0);
    else
        search_poll(s, s->call->kind == OFFSET_EARLIEST ? STEP_EDGE : STEP_SCAN, IGGY_FROM_FIRST, 0);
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
        *s = (struct offset_search){.all = all, .call = part, .offset = -1, .time_ms = -1};
        s->lookup = (struct topic_lookup){.name = part->topic,
                                          .id = part->id,
                                          .newer_than_ms = loop_now_ms(l->loop),
                                          .deadline_ms = call->deadline_ms,
                                          .use = {call->user, ACTION_DESCRIBE_TOPIC}};
        op_join_add(&all->join);
        topic_look_up(l, &s->lookup, search_on_metadata);
    }
    if (all)
        offsets_advance(all);
    else
        op_complete(&call->op, ST_OK);
}
