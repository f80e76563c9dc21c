/*
 *   write_search_start -> scan_poll -> scan_on_page -> [confirm_begin -> confirm_poll for each node] -> done
 *                             ^-------------'
 */
#include "backend/iggy/produce/write_search.h"

#include <sys/param.h>

#include "base/logging.h"
#include "net/loop.h"

#define PAGE_MESSAGES_MAX 4096

/* For replicas that lag, and for empty pages, which Iggy also sends after a failed read and while it loads. */
#define PAUSE_MS   100
#define PAUSES_MIN 3
#define PAUSES_MAX 20

static void scan_on_page(struct op *op);
static void confirm_on_page(struct op *op);

static void write_search_end(struct write_search *s, enum status st) {
    s->base_offset = st ? -1 : s->next - (s->messages_count - 1);
    ASSERT_ALWAYS(st || s->base_offset >= s->from_offset);

    iggy_request_release(&s->poll.request);
    op_complete(&s->op, st);
}

static void write_search_poll(struct write_search *s, uint32_t count, op_fn *done) {
    const struct iggy_place place = {s->metadata->stream, s->metadata->topic};
    s->poll.body.strategy = (struct iggy_polling){IGGY_FROM_OFFSET, (uint64_t)s->next};
    s->poll.body.count = count;
    poll_start_at(&s->poll, s->loop, &place, (uint32_t)s->partition, NULL, done);
}

/*
 * Repeats a step after a pause. If the answer is the same after PAUSES_MAX pauses, the write counts as not
 * stored. A client with a short timeout reaches its deadline earlier. Then more than PAUSES_MIN pauses are
 * enough, if the write was sent over PAUSES_MAX * PAUSE_MS ago.
 * must_wait  the answer cannot count yet
 */
static void write_search_pause(struct write_search *s, call_pause_fn *again, bool must_wait) {
    const int64_t due_ms = loop_now_ms(s->loop->loop) + PAUSE_MS;
    const bool is_late = due_ms >= s->deadline_ms;
    const bool is_old = s->sent_ms != 0 && due_ms - s->sent_ms > (int64_t)PAUSES_MAX * PAUSE_MS;

    if (!must_wait &&
        (s->pauses_count++ == PAUSES_MAX || (is_late && is_old && s->pauses_count > PAUSES_MIN)))
        write_search_end(s, ST_NOT_FOUND);
    else if (is_late || !call_pause_start(s->loop, &s->pause, due_ms, again))
        write_search_end(s, ST_UNAVAILABLE);
}

/* Whether the page has the message, at `next` or later. Sets `next` to its offset, or else behind the page. */
static bool page_has_id(const struct message_page *page, const struct iggy_u128 *id, int64_t *next) {
    struct page_iter it = {.left = page->messages};
    struct iggy_message m;

    for (uint64_t offset; page_next(&it, &m, &offset) == ST_OK && offset < INT64_MAX;) {
        if ((int64_t)offset < *next)
            continue;

        const bool is_found = memcmp(m.id.b, id->b, sizeof id->b) == 0;
        *next = (int64_t)offset + !is_found;
        if (is_found)
            return true;
    }
    return false;
}

/* ---- the majority: a former primary can keep a write that the cluster has dropped ---- */

static void confirm_begin(struct call_pause *pause);

/* A follower shows a message only after it has learned of the commit. */
static void confirm_poll(struct write_search *s) {
    const int32_t nodes_count = poll_copies_count(s->loop);
    if (nodes_count == 1 || s->confirmations > nodes_count / 2) {
        write_search_end(s, ST_OK);
    } else if (s->poll.copy >= nodes_count) {
        write_search_pause(s, confirm_begin, false);
    } else {
        s->poll.copy++;
        write_search_poll(s, 1, confirm_on_page);
    }
}

static void confirm_begin(struct call_pause *pause) {
    struct write_search *s = container_of(pause, struct write_search, pause);
    s->poll.copy = s->confirmations = 0;
    confirm_poll(s);
}

/* A poll can go on to other nodes by itself. Their answers do not count for this one. */
static void confirm_on_page(struct op *op) {
    struct write_search *s = container_of(op, struct write_search, poll.request.op);
    struct message_page page;
    int64_t offset = s->next;

    s->confirmations += s->poll.request.copy == s->poll.copy && poll_result(&s->poll, &page) == ST_OK &&
                        page_has_id(&page, &s->last_id, &offset) && offset == s->next;
    confirm_poll(s);
}

/* ---- the scan ---- */

/* Usually nothing was written in between, so the first page has only one message. */
static void scan_poll(struct write_search *s) {
    const struct partition_metadata *partition = &s->metadata->partitions[s->partition];
    const uint32_t count = s->pages_count == 0 ? 1
                           : s->pages_count == 1
                               ? poll_count(partition, WRITE_SEARCH_PAGE_BYTES, PAGE_MESSAGES_MAX)
                               : s->poll.body.count;

    /* from_offset is far too low if other clients write, and this gateway has not seen the end for long. */
    if (s->pages_count == WRITE_SEARCH_PAGES_MAX / 2)
        s->next = MAX(s->next, s->end - (int64_t)count * (WRITE_SEARCH_PAGES_MAX / 2));
    write_search_poll(s, count, scan_on_page);
}

static void scan_on_pause(struct call_pause *pause) {
    scan_poll(container_of(pause, struct write_search, pause));
}

/* Pauses if an empty page does not prove that the message is missing. Returns whether it has. */
static bool scan_doubts_page(struct write_search *s, const struct message_page *page) {
    if (page->count > 0)
        return false;

    const int64_t end = page_end(page);
    const bool has_shrunk = end <= 1 && MAX(s->from_offset, s->end) > 1;
    const bool may_load =
        end <= 1 && poll_copies_count(s->loop) == 1 && !topic_is_loaded(s->loop->bridge, s->metadata);
    const bool has_failed = end > MAX(s->next, 1);
    if (!has_shrunk && !may_load && !has_failed)
        return false;

    write_search_pause(s, scan_on_pause, has_shrunk && may_load);
    return true;
}

static void scan_on_page(struct op *op) {
    struct write_search *s = container_of(op, struct write_search, poll.request.op);
    struct message_page page;
    const enum status st = poll_result(&s->poll, &page);
    if (st) {
        write_search_end(s, st);
        return;
    }

    if (scan_doubts_page(s, &page))
        return;

    const int64_t asked = s->next;
    s->poll.wants_end = false; /* the later pages come from the same node */
    if (page_has_id(&page, &s->last_id, &s->next)) {
        confirm_begin(&s->pause);
        return;
    }

    /* Messages that are written during the search do not prolong it. */
    if (s->pages_count++ == 0)
        s->end = page_end(&page);
    if (s->pages_count == WRITE_SEARCH_PAGES_MAX)
        log_line_limited(
            LOG_WARN, "bridge",
            "the search for a write without a result has reached its limit: a retry may be stored twice",
            LSTR("topic", s->metadata->name), LINT("partition", s->partition));

    if (s->next == asked || s->next >= s->end || s->pages_count == WRITE_SEARCH_PAGES_MAX)
        write_search_end(s, ST_NOT_FOUND);
    else
        scan_poll(s);
}

void write_search_start(struct bridge_loop *l, struct write_search *s, op_fn *done) {
    assert(s->messages_count > 0 && s->from_offset >= 0 &&
           (uint32_t)s->partition < s->metadata->partitions_count);
    op_init(&s->op, l->loop, done);
    op_start(&s->op, NULL);

    s->loop = l;
    s->from_offset = MIN(s->from_offset, INT64_MAX - s->messages_count);
    s->next = s->from_offset + s->messages_count - 1;

    /* Other reads wait for memory, which the request of this write holds. A node's replica may lag. */
    s->poll.request.for_offsets = true;
    s->poll.request.deadline_ms = s->deadline_ms;
    s->poll.request.awaits_restart = s->awaits_restart;
    s->poll.wants_end = true;
    scan_poll(s);
}
