/*
 * The life of a prefetched page:
 *
 *   prefetch_next -> HINT       a consumer may continue at this offset; nothing is requested yet
 *                 -> IN_FLIGHT  the consumer did continue: the page is requested -> prefetch_on_answer -> READY
 *
 * prefetch_claim removes a page from the list and gives it to one read. A page that no read claims expires after METADATA_FRESH_MS.
 */
#include "backend/iggy/fetch/prefetch.h"

#include "base/mem.h"
#include "iggy/batch.h"
#include "net/loop.h"

/* Hints and pages of one loop. */
#define PREFETCHES_MAX 32

/* Pages of one partition that are requested or wait to be claimed: one travels while the other is converted. */
#define PAGES_PER_PARTITION_MAX 2

/* Prefetch only while this much of the memory for answers is free, and while less than half of a connection's requests are in use. */
#define FREE_BYTES_MIN ((int64_t)128 << 20)
#define IN_FLIGHT_MAX  32

/* The framing of a Kafka record is at least this much smaller than the header of an Iggy message. */
#define FRAMING_SAVED_BYTES (IGGY_MESSAGE_HEADER_BYTES - 32)

#define DECODED_BYTES_MAX 4096

enum progress { HINT, IN_FLIGHT, READY };

struct prefetch {
    struct prefetcher *prefetcher;
    struct link link;                /* in prefetcher->entries until a read claims it */
    struct topic_metadata *metadata; /* a counted reference */
    uint32_t partition;
    int64_t offset;      /* that is asked for */
    int64_t last_offset; /* of the partition, as far as we know */
    int64_t bytes_max;   /* what the consumer accepts in one response */
    enum progress progress;
    struct timer expiry;
    struct op *claimed_by; /* completed when the page arrives; NULL while no read waits */

    struct poll_request poll; /* body.count is 0, and only the request is used, with FetchMessages */
    struct iggy_fetch_messages_req fetch;
    struct iggy_fetch_partition fetch_partition;
    bool failed;
    struct message_page page;
};

struct prefetcher {
    struct bridge_loop *loop;
    struct link entries; /* oldest first */
    int32_t count;
    bool stopping;
};

static void prefetch_request(struct prefetch *f);

/* ---- the list of one loop ---- */

static void prefetch_remove(struct prefetch *f) {
    f->prefetcher->count -= link_in_list(&f->link);
    list_remove(&f->link);
    timer_clear(loop_timers(f->prefetcher->loop->loop), &f->expiry);
}

static void prefetch_free(struct prefetch *f) {
    prefetch_remove(f);
    iggy_request_release(&f->poll.request);
    metadata_unref(f->metadata);
    mem_free(f);
}

/*
 * Adds an entry for the page at offset, of the same consumer as `before`. If the list is full, the new entry replaces the oldest one, but
 * only if that is a hint. Returns NULL if there is no room.
 */
static struct prefetch *prefetch_add(const struct prefetch *before, int64_t offset) {
    struct prefetcher *prefetcher = before->prefetcher;
    if (prefetcher->count == PREFETCHES_MAX) {
        struct prefetch *oldest = container_of(prefetcher->entries.next, struct prefetch, link);
        if (oldest->progress != HINT)
            return NULL;
        prefetch_free(oldest);
    }
    struct prefetch *f = mem_take_zeroed(1, sizeof *f);
    if (!f)
        return NULL;
    f->prefetcher = prefetcher;
    f->metadata = before->metadata;
    f->partition = before->partition;
    f->offset = offset;
    f->last_offset = before->last_offset;
    f->bytes_max = before->bytes_max;
    f->poll.body.count = before->poll.body.count;
    metadata_ref(f->metadata);
    list_push_tail(&prefetcher->entries, &f->link);
    prefetcher->count++;
    return f;
}

/* The entry that begins at offset, or NULL. pages_out: how many pages of this partition are requested or ready. */
static struct prefetch *prefetch_find(struct prefetcher *prefetcher, const struct topic_metadata *metadata,
                                      uint32_t partition, int64_t offset, int32_t *pages_out) {
    struct prefetch *found = NULL;
    *pages_out = 0;
    for (struct link *l = prefetcher->entries.next; l != &prefetcher->entries; l = l->next) {
        struct prefetch *f = container_of(l, struct prefetch, link);
        if (f->partition != partition || !uuid_equal(&f->metadata->facts.id, &metadata->facts.id))
            continue;
        *pages_out += f->progress != HINT;
        if (f->offset == offset)
            found = f;
    }
    return found;
}

static void prefetch_on_expiry(struct timer *t) {
    prefetch_free(container_of(t, struct prefetch, expiry));
}

/* Returns false if no timer could be set. The entry is freed then. */
static bool prefetch_set_expiry(struct prefetch *f) {
    struct loop *loop = f->prefetcher->loop->loop;
    if (!timer_set(loop_timers(loop), &f->expiry, prefetch_on_expiry, loop_now_ms(loop) + METADATA_FRESH_MS))
        return true;
    prefetch_free(f);
    return false;
}

/* ---- requesting pages ---- */

/*
 * The offset of the page after f, or -1 if no page is to be requested. While a poll is in flight, assume that it returns as many messages as
 * it asked for. If the consumer cannot get all messages of f in one response, its next read begins inside f.
 */
static int64_t prefetch_end(const struct prefetch *f) {
    int64_t count = f->progress == READY ? (int64_t)f->page.count : (int64_t)f->poll.body.count;
    bool fits = f->progress != READY || f->page.messages.len - count * FRAMING_SAVED_BYTES <= f->bytes_max;
    if (count == 0 || !fits || f->offset > f->last_offset || count > f->last_offset - f->offset)
        return -1;

    int64_t next = f->progress == READY ? page_next_offset(&f->page) : f->offset + count; /* gaps */
    return next > f->offset && next <= f->last_offset ? next : -1;
}

/* Requests the pages after f, as far as the limits allow. */
static void prefetch_extend(const struct prefetch *f) {
    struct prefetcher *prefetcher = f->prefetcher;
    for (int64_t next; (next = prefetch_end(f)) >= 0;) {
        int32_t pages;
        struct prefetch *after = prefetch_find(prefetcher, f->metadata, f->partition, next, &pages);
        if (!after) {
            bool allowed = !prefetcher->stopping && pages < PAGES_PER_PARTITION_MAX &&
                           iggy_router_reads_count(prefetcher->loop->router, f->metadata->stream,
                                                   f->metadata->topic) < IN_FLIGHT_MAX &&
                           budget_free_bytes(prefetcher->loop->bridge->settings.budget) >= FREE_BYTES_MIN;
            after = allowed ? prefetch_add(f, next) : NULL;
            if (!after)
                return;
            prefetch_request(after);
        }
        if (after->progress == HINT)
            return;
        f = after;
    }
}

void prefetch_next(const struct read_part *p, uint32_t count) {
    const struct read_topic *t = p->topic;
    int64_t bytes_max = t->bytes_max;
    int32_t pages;
    const struct prefetch here = {.prefetcher = t->loop->prefetcher,
                                  .metadata = p->topic->metadata,
                                  .partition = (uint32_t)p->partition,
                                  .offset = p->offset,
                                  .last_offset = (int64_t)p->page.last_offset,
                                  .bytes_max = p->bytes_max < bytes_max ? p->bytes_max : bytes_max,
                                  .progress = READY,
                                  .poll.body.count = count,
                                  .page = p->page};
    int64_t next = p->status ? -1 : prefetch_end(&here);
    if (next < 0 || here.prefetcher->stopping)
        return;
    if (p->sequential)
        prefetch_extend(&here);
    if (prefetch_find(here.prefetcher, here.metadata, here.partition, next, &pages))
        return;
    struct prefetch *hint = prefetch_add(&here, next);
    if (hint)
        prefetch_set_expiry(hint);
}

/* ---- answers ---- */

static enum status fetch_result(const struct prefetch *f, struct message_page *out) {
    struct iggy_fetch_messages_res res;
    struct arena arena;
    enum status st = bridge_status(&f->poll.request, IGGY_CALL_READ);
    if (st)
        return st;
    arena_init(&arena, NULL, 0, DECODED_BYTES_MAX);
    st = iggy_request_decode(&f->poll.request, &arena, &res);
    const struct iggy_fetch_section *s = !st && res.sections_count == 1 ? &res.sections[0] : NULL;
    if (s && !s->status && s->partition_id == f->partition && (int64_t)s->batches_bytes == res.batches.len)
        *out = (struct message_page){res.batches, s->messages_count, s->current_offset,
                                     f->poll.request.began_us};
    else
        st = ST_REFUSED;
    arena_release(&arena);
    return st;
}

/* An empty page counts as a failure: the consumer's own read finds out why there are no messages. */
static void prefetch_on_answer(struct op *op) {
    struct prefetch *f = container_of(op, struct prefetch, poll.request.op);
    enum status st =
        metadata_fetches(f->metadata) ? fetch_result(f, &f->page) : poll_result(&f->poll, &f->page);
    f->progress = READY;
    f->failed = st || f->page.count == 0 || f->page.last_offset > INT64_MAX;
    if (!f->failed)
        f->last_offset = (int64_t)f->page.last_offset;
    if (f->claimed_by)
        op_complete(f->claimed_by, ST_OK);
    else if (f->failed || f->prefetcher->stopping)
        prefetch_free(f);
    else if (prefetch_set_expiry(f))
        prefetch_extend(f);
}

static void prefetch_request(struct prefetch *f) {
    struct bridge_loop *l = f->prefetcher->loop;
    struct iggy_request *r = &f->poll.request;
    f->progress = IN_FLIGHT;
    r->deadline_ms = loop_now_ms(l->loop) + CALL_MS;
    if (metadata_fetches(f->metadata)) {
        fetch_one(f->metadata, f->partition, f->offset, f->bytes_max, &f->fetch, &f->fetch_partition);
        r->once = true; /* after a lost connection, the consumer's own read asks again */
        bridge_call(l, r, IGGY_CMD_fetch_messages, &f->fetch, prefetch_on_answer);
    } else {
        f->poll.body.strategy = (struct iggy_polling){IGGY_FROM_OFFSET, (uint64_t)f->offset};
        poll_start(&f->poll, l, f->metadata, f->partition, prefetch_on_answer);
    }
}

/* ---- reads that claim a page ---- */

enum prefetch_state prefetch_claim(struct read_part *p, op_fn *done) {
    const struct read_topic *t = p->topic;
    int32_t pages;
    struct prefetch *f =
        prefetch_find(t->loop->prefetcher, p->topic->metadata, (uint32_t)p->partition, p->offset, &pages);
    p->sequential = f != NULL;
    if (f && f->progress == HINT)
        prefetch_free(f);
    else if (f && !metadata_fetches(f->metadata) && f->poll.body.count <= p->poll.body.count / 2)
        return PREFETCH_MISS; /* all pages after it would be as small */
    else if (f && (f->progress == READY || f->poll.request.deadline_ms <= t->deadline_ms))
        p->prefetch = f; /* a page in flight must arrive before the deadline of the read */
    if (!p->prefetch)
        return PREFETCH_MISS;
    prefetch_remove(f);
    if (f->progress == READY)
        return prefetch_use(p) ? PREFETCH_USED : PREFETCH_MISS;
    op_init(&p->prefetch_op, t->loop->loop, done);
    op_start(&p->prefetch_op, NULL);
    f->claimed_by = &p->prefetch_op;
    return PREFETCH_IN_FLIGHT;
}

bool prefetch_use(struct read_part *p) {
    struct prefetch *f = p->prefetch;
    bool good = !f->failed;
    p->prefetch = NULL;
    if (good) {
        read_part_answer(p, &f->page);
        frame_free(p->frame);
        p->frame = iggy_request_take_frame(&f->poll.request);
        prefetch_next(p, f->poll.body.count);
    }
    prefetch_free(f);
    return good;
}

/* ---- the prefetcher of a loop ---- */

enum status prefetcher_new(struct bridge_loop *l, struct prefetcher **out) {
    struct prefetcher *prefetcher = mem_take_zeroed(1, sizeof *prefetcher);
    if (!prefetcher)
        return ST_NO_MEMORY;
    prefetcher->loop = l;
    list_init(&prefetcher->entries);
    *out = prefetcher;
    return ST_OK;
}

void prefetcher_stop(struct prefetcher *prefetcher) {
    prefetcher->stopping = true;
    for (struct link *l = prefetcher->entries.next, *next; l != &prefetcher->entries; l = next) {
        struct prefetch *f = container_of(l, struct prefetch, link);
        next = l->next;
        if (f->progress != IN_FLIGHT)
            prefetch_free(f);
    }
}

void prefetcher_free(struct prefetcher *prefetcher) {
    if (!prefetcher)
        return;
    for (struct link *l; (l = list_pop_head(&prefetcher->entries));) {
        struct prefetch *f = container_of(l, struct prefetch, link);
        metadata_unref(f->metadata);
        mem_free(f);
    }
    mem_free(prefetcher);
}
