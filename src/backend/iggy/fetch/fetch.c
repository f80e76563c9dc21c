/*
 * One FetchMessages (0.12.1) reads all partitions of a group, and may wait for messages at the server. The
 * request names the incarnation of each partition, so the server refuses it for a topic that was recreated.
 * The response has a section only for a partition that was read or refused.
 */
#include "backend/iggy/fetch/prefetch.h"
#include "base/mem.h"
#include "iggy/errors.h"
#include "net/loop.h"

#define DECODED_BYTES_MAX  ((size_t)1 << 20) /* at most 1000 partitions of about 100 bytes */
#define RESPONSE_WITHIN_MS 10000             /* after the wait, as in Iggy's SDK; less than CALL_MS */

static uint32_t limit_u32(int64_t bytes) {
    if (bytes < (int64_t)IGGY_POLL_BYTES_MIN)
        return IGGY_POLL_BYTES_MIN;
    return bytes > INT32_MAX ? INT32_MAX : (uint32_t)bytes;
}

static struct iggy_fetch_messages_req fetch_body(const struct topic_metadata *metadata,
                                                 const struct fetch_terms *terms) {
    return (struct iggy_fetch_messages_req){
        .consumer = {.kind = IGGY_CONSUMER, .id = iggy_by_name(STR(POLL_CONSUMER))},
        .stream = iggy_by_name(metadata->stream),
        .topic = iggy_by_name(metadata->topic),
        .wait_us = (uint64_t)terms->wait_ms * 1000,
        .request_timeout_us = (uint64_t)(terms->wait_ms + RESPONSE_WITHIN_MS) * 1000,
        .min_count = terms->min_count,
        .count = UINT32_MAX,
        .bytes_max = limit_u32(terms->bytes_max),
    };
}

static struct iggy_fetch_partition fetch_partition(const struct topic_metadata *metadata, uint32_t partition,
                                                   int64_t offset, int64_t bytes_max) {
    return (struct iggy_fetch_partition){
        .partition_id = partition,
        .strategy = {.kind = IGGY_FROM_OFFSET, .value = (uint64_t)offset},
        .bytes_max = limit_u32(bytes_max),
        .incarnation = metadata->partitions[partition].context.incarnation,
        .owner_generation = metadata->partitions[partition].context.owner_generation,
    };
}

void fetch_one(const struct topic_metadata *metadata, uint32_t partition, int64_t offset, int64_t bytes_max,
               struct iggy_fetch_messages_req *out, struct iggy_fetch_partition *partition_out) {
    const struct fetch_terms terms = {.min_count = 1, .bytes_max = bytes_max};
    *partition_out = fetch_partition(metadata, partition, offset, bytes_max);
    *out = fetch_body(metadata, &terms);
    out->partitions = partition_out;
    out->partitions_count = 1;
}

/*
 * The server prefers the first partitions of a request. So the order changes for a connection whenever one of
 * its partitions may have been left out. The steps are irregular, because many clients rotate, too.
 */
static uint32_t *turn_of(const struct read_topic *t) {
    return &t->loop->fetch_turns[t->connection % FETCH_TURNS];
}

static void turn_advance(const struct read_topic *t) {
    *turn_of(t) = *turn_of(t) * 1664525U + 1013904223U;
}

static void fetch_on_answer(struct op *op);

bool fetch_start(struct read_topic *t, const struct fetch_terms *terms) {
    mem_free(t->fetch.partitions);
    t->fetch = fetch_body(t->metadata, terms);
    t->fetch.partitions = mem_take_zeroed((size_t)t->parts_count, sizeof *t->fetch.partitions);

    int32_t first = (int32_t)(*turn_of(t) >> 16);
    for (int32_t i = 0; t->fetch.partitions && i < t->parts_count; i++) {
        const struct read_part *p = &t->parts[(first + i) % t->parts_count];
        int64_t bytes_max = p->bytes_max < terms->bytes_max ? p->bytes_max : terms->bytes_max;
        if (!p->settled)
            t->fetch.partitions[t->fetch.partitions_count++] =
                fetch_partition(t->metadata, (uint32_t)p->partition, p->offset, bytes_max);
    }
    if (t->fetch.partitions_count == 0)
        return false;

    /* With the context, a primary that does not know a new topic yet says so, and does not call it missing. */
    iggy_request_release(&t->request);
    t->request = (struct iggy_request){
        .deadline_ms = t->deadline_ms,
        .context = t->metadata->partitions[t->fetch.partitions[0].partition_id].context};
    bridge_call(t->loop, &t->request, IGGY_CMD_fetch_messages, &t->fetch, fetch_on_answer);
    return true;
}

/* The next unsettled part with this partition, from *at on. The response usually has the order of the request. */
static struct read_part *part_find(struct read_topic *t, uint32_t partition, int32_t *at) {
    for (int32_t n = 0; n < t->parts_count; n++) {
        int32_t i = (*at + n) % t->parts_count;
        struct read_part *p = &t->parts[i];
        if (p->settled || (uint32_t)p->partition != partition)
            continue;
        *at = i + 1;
        return p;
    }
    return NULL;
}

static enum status take_sections(struct read_topic *t, const struct iggy_fetch_messages_res *res) {
    struct bytes left = res->batches;
    int32_t at = 0;
    t->has_messages = left.len > 0;
    for (uint32_t i = 0; i < res->sections_count; i++) {
        const struct iggy_fetch_section *s = &res->sections[i];
        if (s->batches_bytes > (uint32_t)(left.len > 0 ? left.len : 0))
            return ST_REFUSED;
        const struct message_page page = {
            {left.ptr, (int32_t)s->batches_bytes}, s->messages_count, s->current_offset, t->request.began_us};
        left = (struct bytes){left.ptr + page.messages.len, left.len - page.messages.len};
        struct read_part *p = part_find(t, s->partition_id, &at);
        if (p && s->status)
            read_part_fail(p, iggy_status_of(s->status, IGGY_CALL_READ));
        else if (p)
            read_part_answer(p, &page);
    }

    bool is_crowded = false;
    for (int32_t i = 0; i < t->parts_count; i++) {
        struct read_part *p = &t->parts[i];
        if (!p->settled)
            read_part_omitted(p);
        is_crowded |= !p->status && p->page.count == 0 && p->offset < p->end;
    }
    if (is_crowded && t->has_messages)
        turn_advance(t);
    return ST_OK;
}

/* What the refusals of a response say. */
struct refusals {
    bool has_moved;   /* a partition may have another primary */
    bool is_outdated; /* one was recreated, or has another owner, since the metadata were read */
};

static void refusal_note(const struct read_topic *t, uint32_t partition, uint32_t code,
                         struct refusals *out) {
    const struct iggy_get_partition_route_req place = {t->fetch.stream, t->fetch.topic, partition};
    if (iggy_router_refused(t->loop->router, &t->request, &place, code))
        out->has_moved = true;
    else if (code == IGGY_ERR_HISTORY_UNAVAILABLE || code == IGGY_ERR_NOT_PRIMARY ||
             code == IGGY_ERR_PARTITION_HISTORY_CHANGED)
        out->is_outdated = true;
}

/* Gives the response to the parts. If the result has a field set, it has not: ask again. */
static struct refusals fetch_take(struct read_topic *t) {
    struct arena arena;
    struct iggy_fetch_messages_res res;
    struct refusals found = {0};
    enum status st = bridge_status(&t->request, IGGY_CALL_READ);
    arena_init(&arena, NULL, 0, DECODED_BYTES_MAX);
    if (!st)
        st = iggy_request_decode(&t->request, &arena, &res);

    for (uint32_t i = 0; t->request.code != 0 && i < t->fetch.partitions_count; i++)
        refusal_note(t, t->fetch.partitions[i].partition_id, t->request.code, &found);
    for (uint32_t i = 0; !st && i < res.sections_count; i++)
        refusal_note(t, res.sections[i].partition_id, res.sections[i].status, &found);

    /* A partition that is refused again and again must not hold back the messages of the others. */
    found.has_moved &= t->tries < READ_TRIES_MAX && (st || res.batches.len <= 0);
    found.is_outdated &= !t->refreshed;
    if (!found.has_moved && !found.is_outdated)
        read_topic_fail(t, st ? st : take_sections(t, &res));
    arena_release(&arena);
    return found;
}

static void fetch_on_answer(struct op *op) {
    struct read_topic *t = container_of(op, struct read_topic, request.op);
    if (t->is_canceled) {
        read_topic_done(t, TOPIC_IDLE);
        return;
    }
    if (t->state == TOPIC_WAITING)
        t->state = TOPIC_LATE; /* more requests may follow */

    const struct refusals found = fetch_take(t);
    if (found.is_outdated) {
        read_topic_refresh(t);
    } else if (found.has_moved) {
        read_topic_done(t, TOPIC_IDLE);
    } else {
        if (t->parts_count == 1 && t->fetch.wait_us == 0)
            prefetch_next(&t->parts[0], 0);
        read_topic_judge(t);
    }
}

static void fetch_request(struct read_topic *t) {
    const struct fetch_terms terms = {.min_count = 1, .bytes_max = t->bytes_max};
    if (fetch_start(t, &terms))
        return;
    read_topic_fail(t, ST_NO_MEMORY);
    read_topic_done(t, TOPIC_ANSWERED);
}

static void fetch_on_prefetched(struct op *op) {
    struct read_topic *t = container_of(op, struct read_part, prefetch_op)->topic;
    if (prefetch_use(&t->parts[0]))
        read_topic_judge(t);
    else
        fetch_request(t);
}

/* Only reads of a single partition use prefetched pages. */
void topic_fetch(struct read_topic *t) {
    bool single = t->parts_count == 1 && !t->parts[0].settled;
    enum prefetch_state state = single ? prefetch_claim(&t->parts[0], fetch_on_prefetched) : PREFETCH_MISS;
    if (state == PREFETCH_USED)
        read_topic_judge(t);
    else if (state == PREFETCH_MISS)
        fetch_request(t);
}
