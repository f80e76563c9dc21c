/*
 * One FetchMessages (0.12.1) reads all partitions of a topic, and may wait for messages at the server. The request names the incarnation of
 * each partition that the metadata show. For a topic that was recreated, the server answers with IGGY_ERR_PARTITION_HISTORY_CHANGED.
 */
#include "backend/iggy/fetch/prefetch.h"
#include "base/mem.h"
#include "iggy/errors.h"
#include "net/loop.h"

#define DECODED_BYTES_MAX  ((size_t)1 << 20) /* at most 1000 partitions of about 100 bytes */
#define TOPIC_BYTES_MIN    ((int64_t)64 << 10)
#define RESPONSE_WITHIN_MS 2000 /* after the wait */

static uint32_t limit_u32(int64_t bytes) {
    if (bytes < (int64_t)IGGY_POLL_BYTES_MIN)
        return IGGY_POLL_BYTES_MIN;
    return bytes > INT32_MAX ? INT32_MAX : (uint32_t)bytes;
}

/* Twice the equal share, because most topics have nothing new. */
int64_t fetch_bytes_max(const struct reading *r) {
    int64_t share = r->call->bytes_max / (r->topics_count > 1 ? (r->topics_count + 1) / 2 : 1);
    share = share > TOPIC_BYTES_MIN ? share : TOPIC_BYTES_MIN;
    return share < r->call->bytes_max ? share : r->call->bytes_max;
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

enum status fetch_prepare(struct read_topic *t, const struct fetch_terms *terms) {
    mem_free(t->fetch.partitions);
    t->fetch = fetch_body(t->metadata, terms);
    t->fetch.partitions = mem_take_zeroed((size_t)t->parts_count, sizeof *t->fetch.partitions);
    if (!t->fetch.partitions)
        return ST_NO_MEMORY;
    for (int32_t i = 0; i < t->parts_count; i++) {
        const struct backend_read_part *part = t->parts[i].call;
        if (!t->parts[i].settled)
            t->fetch.partitions[t->fetch.partitions_count++] =
                fetch_partition(t->metadata, (uint32_t)part->partition, part->offset, part->bytes_max);
    }
    return ST_OK;
}

/* The next unsettled part with this partition, from *at on. The response usually has the order of the request. */
static struct read_part *part_find(struct read_topic *t, uint32_t partition, int32_t *at) {
    for (int32_t n = 0; n < t->parts_count; n++) {
        int32_t i = (*at + n) % t->parts_count;
        struct read_part *p = &t->parts[i];
        if (p->settled || (uint32_t)p->call->partition != partition)
            continue;
        *at = i + 1;
        return p;
    }
    return NULL;
}

static void take_sections(struct read_topic *t, const struct iggy_fetch_messages_res *res) {
    struct bytes left = res->batches;
    int32_t at = 0;
    t->has_messages = left.len > 0;
    for (uint32_t i = 0; i < res->sections_count; i++) {
        const struct iggy_fetch_section *s = &res->sections[i];
        if (s->batches_bytes > (uint32_t)(left.len > 0 ? left.len : 0))
            return;
        const struct message_page page = {
            {left.ptr, (int32_t)s->batches_bytes}, s->messages_count, s->current_offset};
        left = (struct bytes){left.ptr + page.messages.len, left.len - page.messages.len};
        struct read_part *p = part_find(t, s->partition_id, &at);
        if (p && s->status)
            read_part_fail(p, iggy_status_of(s->status, IGGY_CALL_READ));
        else if (p)
            read_part_answer(p, &page);
    }
}

/* The partition was recreated, or has another owner, since the metadata were read. */
static bool code_is_outdated(uint32_t code) {
    return code == IGGY_ERR_HISTORY_UNAVAILABLE || code == IGGY_ERR_NOT_PRIMARY ||
           code == IGGY_ERR_PARTITION_HISTORY_CHANGED;
}

bool fetch_take(struct read_topic *t) {
    struct arena arena;
    struct iggy_fetch_messages_res res;
    enum status st = bridge_status(&t->request, IGGY_CALL_READ);
    bool outdated = t->request.op.status == ST_OK && code_is_outdated(t->request.code);
    arena_init(&arena, NULL, 0, DECODED_BYTES_MAX);
    if (!st)
        st = iggy_request_decode(&t->request, &arena, &res);
    for (uint32_t i = 0; !st && i < res.sections_count; i++)
        outdated |= code_is_outdated(res.sections[i].status);
    outdated &= !t->refreshed;
    if (!st && !outdated)
        take_sections(t, &res);
    arena_release(&arena);
    if (outdated)
        return false;
    read_topic_fail(t, st ? st : ST_REFUSED); /* partitions that the response leaves out */
    frame_free(t->frame);
    t->frame = iggy_request_take_frame(&t->request);
    iggy_request_release(&t->request);
    return true;
}

static void fetch_on_answer(struct op *op) {
    struct read_topic *t = container_of(op, struct read_topic, request.op);
    if (!fetch_take(t)) {
        read_topic_refresh(t);
        return;
    }
    if (t->parts_count == 1 && t->parts[0].answered)
        prefetch_next(&t->parts[0], 0);
    read_topic_done(t);
}

static void fetch_request(struct read_topic *t) {
    struct bridge_loop *l = t->reading->loop;
    const struct fetch_terms terms = {.min_count = 1, .bytes_max = fetch_bytes_max(t->reading)};
    enum status st = fetch_prepare(t, &terms);
    if (st || t->fetch.partitions_count == 0) {
        read_topic_fail(t, st);
        read_topic_done(t);
        return;
    }
    iggy_request_release(&t->request);
    t->request = (struct iggy_request){.deadline_ms = loop_now_ms(l->loop) + CALL_MS};
    if (t->reading->call->deadline_ms < t->request.deadline_ms)
        t->request.deadline_ms = t->reading->call->deadline_ms;
    bridge_call(l, &t->request, IGGY_CMD_fetch_messages, &t->fetch, fetch_on_answer);
}

static void fetch_on_prefetched(struct op *op) {
    struct read_topic *t = container_of(op, struct read_part, prefetch_op)->topic;
    if (prefetch_use(&t->parts[0]))
        read_topic_done(t);
    else
        fetch_request(t);
}

/* Only reads of a single partition use prefetched pages. */
void topic_fetch(struct read_topic *t) {
    bool single = t->parts_count == 1 && !t->parts[0].settled;
    enum prefetch_state state = single ? prefetch_claim(&t->parts[0], fetch_on_prefetched) : PREFETCH_MISS;
    if (state == PREFETCH_USED)
        read_topic_done(t);
    else if (state == PREFETCH_MISS)
        fetch_request(t);
}
