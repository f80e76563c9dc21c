/*
 * ListOffsets. Every answer comes from polls, because the counters of the metadata can be late (D3-1, D3-7).
 *
 *   iggy_offsets_op -> for each part: topic_look_up -> search_on_metadata -> search_on_page .. -> search_end
 *
 * A search by time has three kinds of poll, and time_seek.h chooses their offsets:
 *
 *   STEP_ARRIVAL  finds the first message that Iggy has received at the wanted time
 *   STEP_SAMPLE   reads the times of a few records
 *   STEP_SCAN     compares each record of a page
 *
 * The search for the greatest time scans the whole partition.
 *
 * A scan can get an empty page below the end. STEP_FIRST and STEP_LAST are the polls that explain it
 * (pages/empty_page.h). Unless no message follows, the search fails.
 */
#include <sys/param.h>

#include "backend/iggy/core/stalls.h"
#include "backend/iggy/fetch/fetch.h"
#include "backend/iggy/fetch/resets.h"
#include "backend/iggy/fetch/time_seek.h"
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

/* In a topic up to this size, a scan continues to its result. */
#define SCANNED_TOPIC_BYTES_MAX ((uint64_t)64 << 20)

enum search_step {
    STEP_EDGE,  /* the start or the end */
    STEP_RESET, /* in place of the end: where the new records begin (resets.h) */
    STEP_ARRIVAL,
    STEP_SAMPLE,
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
    int64_t hurry_ms;          /* monotonic: half of the time is used */
    int64_t offset, time_ms;   /* the result so far; -1: none */
    int64_t message_bytes;     /* to expect after the last page; 0: there was none */
    struct reset_target reset; /* of STEP_RESET */
    struct time_seek by_time;  /* from STEP_ARRIVAL on */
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

/* Returns true if this record is the one that was searched for. */
static bool search_take(struct offset_search *s, int64_t offset, int64_t ms) {
    if (s->call->kind == OFFSET_MAX_TIME ? s->offset >= 0 && ms <= s->time_ms : ms < s->call->timestamp_ms)
        return false;
    s->offset = offset;
    s->time_ms = ms;
    return s->call->kind != OFFSET_MAX_TIME;
}

/* Searches one page, up to its first match. Messages that can't be Kafka records have no time. */
static struct time_page search_page(struct offset_search *s, struct bytes messages) {
    struct time_page seen = {.match = -1, .greatest_ms = INT64_MIN};
    struct message_map map = {0};
    struct page_iter i = {.left = messages};
    struct iggy_message m;
    uint64_t offset;

    while (seen.match < 0 && page_next(&i, &m, &offset) == ST_OK && offset < INT64_MAX) {
        int64_t ms = -1;
        seen.next = (int64_t)offset + 1;
        seen.count++;
        if (message_map_time(&map, &i.batch, &m, &ms))
            continue;

        seen.greatest_ms = MAX(seen.greatest_ms, ms);
        if (search_take(s, (int64_t)offset, ms))
            seen.match = (int64_t)offset;
    }

    message_map_release(&map);
    return seen;
}

static void search_on_page(struct op *op);

static const struct partition_metadata *search_partition(const struct offset_search *s) {
    return &s->metadata->partitions[s->call->partition];
}

static void search_poll(struct offset_search *s, enum search_step step, uint8_t strategy, int64_t value) {
    const int64_t bytes = step == STEP_SCAN ? PAGE_BYTES : step == STEP_SAMPLE ? SAMPLE_BYTES : 0;
    const int64_t count_max = MIN(bytes / MAX(s->message_bytes, 1) + 1, PAGE_MESSAGES_MAX);
    s->poll.body.count = poll_count(search_partition(s), bytes, (uint32_t)count_max);

    s->step = step;
    s->poll.body.strategy = (struct iggy_polling){strategy, (uint64_t)value};
    s->poll.request.deadline_ms = s->all->call->deadline_ms;
    s->poll.reports_faults =
        step == STEP_ARRIVAL || step == STEP_SCAN; /* there, an empty page hides records */
    s->poll.expected_bytes = bytes;

    /* The first page gives the end of the search. */
    s->poll.request.replicas = s->end == INT64_MAX ? search_partition(s)->replicas : (struct iggy_replicas){};
    poll_start_exact(&s->poll, s->all->loop, s->metadata, (uint32_t)s->call->partition, search_on_page);
}

static void search_poll_by_time(struct offset_search *s) {
    search_poll(s, s->by_time.is_sample ? STEP_SAMPLE : STEP_SCAN, IGGY_FROM_OFFSET, s->by_time.from);
}

static bool topic_is_small(const struct topic_metadata *m) {
    uint64_t bytes = 0;
    for (uint32_t i = 0; i < m->partitions_count && bytes <= SCANNED_TOPIC_BYTES_MAX; i++)
        bytes += MIN(m->partitions[i].size_bytes, SCANNED_TOPIC_BYTES_MAX + 1);
    return bytes <= SCANNED_TOPIC_BYTES_MAX;
}

static void search_on_arrival(struct offset_search *s, const struct message_page *page) {
    const struct partition_metadata *partition = search_partition(s);
    const int64_t share_bytes = SEEK_MARGINS_BYTES / s->all->call->parts_count;
    const int64_t margin_bytes = MAX(MIN(share_bytes, SEEK_MARGIN_BYTES), SAMPLE_BYTES);

    struct page_head head;
    const struct time_plan plan = {.arrival = page_head(page, &head) ? head.offset : s->end,
                                   .end = s->end,
                                   .messages_count = (int64_t)MIN(partition->messages_count, INT64_MAX),
                                   .margin = poll_count(partition, margin_bytes, UINT32_MAX),
                                   .stride_min =
                                       poll_count(partition, MAX(margin_bytes, PAGE_BYTES), UINT32_MAX),
                                   .scans_all = topic_is_small(s->metadata)};
    time_seek_init(&s->by_time, &plan);
    search_poll_by_time(s);
}

static void search_step_by_time(struct offset_search *s, struct time_page seen) {
    assert(s->call->kind == OFFSET_BY_TIME);
    if (time_seek_step(&s->by_time, &seen, loop_now_ms(s->all->loop->loop) >= s->hurry_ms))
        search_end(s, ST_OK);
    else
        search_poll_by_time(s);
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
    const struct time_page seen = search_page(s, page->messages);
    const bool is_empty = seen.match < 0 && seen.next <= from;

    if (seen.match < 0 && MAX(seen.next, from) >= s->end)
        search_end(s, ST_OK);
    else if (is_empty && s->end > 1 && page_end(page) < s->end)
        search_end(s, ST_UNAVAILABLE); /* a late copy does not prove that there is no such record */
    else if (is_empty)
        search_on_empty(s, from);
    else if (s->call->kind == OFFSET_BY_TIME)
        search_step_by_time(s, seen);
    else
        search_poll(s, STEP_SCAN, IGGY_FROM_OFFSET, seen.next);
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
        search_stall(s, 0);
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
    int64_t from = (int64_t)s->poll.body.strategy.value;
    struct message_page page;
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
        search_on_arrival(s, &page);
    else if (s->step == STEP_SAMPLE)
        search_step_by_time(s, search_page(s, page.messages));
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
