/*
 * ListOffsets. The end of a partition comes from new metadata, everything else from its messages (D3-1, D3-2, D3-7).
 *
 *   iggy_offsets_op -> for each part: topic_look_up -> search_on_metadata -> [search_start -> search_on_page .. more pages] -> search_end
 *
 * A search by time begins at the first message that the server received at that time, and compares the times of the messages themselves. If
 * it finds none, it begins again an hour earlier, because records may be that far ahead of the clock. The greatest time is searched in the
 * whole partition.
 */
#include "backend/iggy/fetch/polls.h"
#include "base/clock.h"
#include "base/mem.h"
#include "mapping/message_map.h"
#include "net/loop.h"

#define PAGE_BYTES        ((int64_t)1 << 20)
#define PAGE_MESSAGES_MAX 10000

struct offsets_call;

/* The search for one part. */
struct offset_search {
    struct offsets_call *all;
    struct backend_offset_part *call;
    struct topic_lookup lookup;
    struct topic_metadata *metadata; /* a counted reference */
    struct poll_request poll;
    bool hour_earlier;
    int64_t offset, time_ms; /* the result so far; -1: none */
};

struct offsets_call {
    struct bridge_loop *loop;
    struct backend_offsets *call;
    int32_t left; /* parts that are not done, and one more while they are started */
    struct offset_search parts[];
};

static void offsets_advance(struct offsets_call *all) {
    struct backend_offsets *call = all->call;
    if (--all->left > 0)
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
    bool earliest = s->call->kind == OFFSET_EARLIEST;
    if (!earliest && message_map_time(map, b, m, &ms))
        return false;
    if (s->call->kind == OFFSET_MAX_TIME ? s->offset >= 0 && ms <= s->time_ms
                                         : !earliest && ms < s->call->timestamp_ms)
        return false;
    s->offset = offset;
    s->time_ms = ms;
    return s->call->kind != OFFSET_MAX_TIME;
}

/* Searches one page. next_out: the offset after the last message that was read. */
static bool search_page(struct offset_search *s, struct bytes messages, uint64_t *next_out) {
    struct message_map map = {0};
    struct page_iter i = {.left = messages};
    struct iggy_message m;
    uint64_t offset;
    bool found = false;
    *next_out = 0;
    while (!found && page_next(&i, &m, &offset) == ST_OK) {
        *next_out = offset + 1;
        found = search_take(s, &map, &i.batch, &m, (int64_t)offset);
    }
    message_map_release(&map);
    return found;
}

static void search_on_page(struct op *op);

static void search_poll(struct offset_search *s, uint8_t strategy, uint64_t value) {
    struct bridge_loop *l = s->all->loop;
    s->poll.body.strategy = (struct iggy_polling){strategy, value};
    s->poll.request.deadline_ms = s->all->call->deadline_ms;
    poll_start(&s->poll, l, s->metadata, (uint32_t)s->call->partition, search_on_page);
}

static void search_start(struct offset_search *s) {
    int64_t now_ms = clock_wall_ms();
    int64_t from_ms = s->call->timestamp_ms < now_ms ? s->call->timestamp_ms : now_ms;
    from_ms -= s->hour_earlier ? BACKEND_TIMESTAMP_AHEAD_MS : 0;
    if (s->call->kind == OFFSET_BY_TIME)
        search_poll(s, IGGY_FROM_TIMESTAMP, from_ms > 0 ? (uint64_t)from_ms * 1000 : 0);
    else
        search_poll(s, IGGY_FROM_FIRST, 0);
}

static void search_on_page(struct op *op) {
    struct offset_search *s = container_of(op, struct offset_search, poll.request.op);
    const struct iggy_polling from = s->poll.body.strategy;
    struct message_page page;
    uint64_t next;
    if (poll_reduce(&s->poll)) {
        search_poll(s, from.kind, from.value);
        return;
    }
    enum status st = poll_result(&s->poll, &page);
    if (st || search_page(s, page.messages, &next)) {
        search_end(s, st);
        return;
    }
    bool progress = next > (from.kind == IGGY_FROM_OFFSET ? from.value : 0);
    if (progress && (int64_t)next < metadata_end(&s->metadata->partitions[s->call->partition])) {
        search_poll(s, IGGY_FROM_OFFSET, next);
    } else if (s->call->kind == OFFSET_BY_TIME && !s->hour_earlier) {
        s->hour_earlier = true;
        search_start(s);
    } else {
        search_end(s, ST_OK);
    }
}

static void search_on_metadata(struct op *op) {
    struct offset_search *s = container_of(op, struct offset_search, lookup.op);
    int32_t partition = s->call->partition;
    s->metadata = s->lookup.metadata;
    if (op->status || partition < 0 || (uint32_t)partition >= s->metadata->partitions_count) {
        search_end(s, op->status ? op->status : ST_NOT_FOUND);
        return;
    }
    const struct partition_metadata *seen = &s->metadata->partitions[partition];
    if (s->call->kind == OFFSET_LATEST || s->call->kind == OFFSET_EARLIEST)
        s->offset = metadata_end(seen); /* also the start, if no message is left */
    s->poll.body.count =
        s->call->kind == OFFSET_EARLIEST ? 1 : poll_count(seen, PAGE_BYTES, PAGE_MESSAGES_MAX);
    if (s->call->kind == OFFSET_LATEST || seen->messages_count == 0)
        search_end(s, ST_OK);
    else
        search_start(s);
}

void iggy_offsets_op(struct backend *backend, struct backend_offsets *call) {
    struct bridge_loop *l = bridge_here(bridge_of(backend));
    op_start(&call->op, NULL);
    struct offsets_call *all =
        mem_take_zeroed(1, sizeof *all + (size_t)call->parts_count * sizeof all->parts[0]);
    if (all)
        *all = (struct offsets_call){.loop = l, .call = call, .left = call->parts_count + 1};
    for (int32_t i = 0; i < call->parts_count; i++) {
        struct backend_offset_part *part = &call->parts[i];
        part->offset = -1;
        if (!all && !part->status)
            part->status = ST_UNAVAILABLE;
        if (part->status) {
            if (all)
                all->left--;
            continue;
        }
        struct offset_search *s = &all->parts[i];
        *s = (struct offset_search){.all = all, .call = part, .offset = -1, .time_ms = -1};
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
