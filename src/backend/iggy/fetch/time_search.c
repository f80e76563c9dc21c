/*
 * The searches of a partition take turns, and only the one whose turn it is reads or changes the summary:
 *
 *   time_search_start -> search_on_arrived -> search_on_metadata -> turn_offer -> turns_admit -> search_on_page
 *                                                                       ^                            |
 *                                                                       +--------- turn_end <--------+
 *
 *   TURN_START    polls the first message, which gives the start and the end. Each search begins with it
 *   TURN_STRETCH  reads the first stretch that may have a match
 *   TURN_SCAN     adds a page to the summary
 *
 * A stretch is read from its first message on, and a scan from the last message of the summary. If that message
 * is still the same, so are all before it, and the result is exact. Otherwise another TURN_START shows whether
 * retention has removed it. If not, the partition has lost records, and the summary starts over.
 *
 * A scan can get an empty page below the end. Two probes explain it (pages/empty_page.h). Unless no message
 * follows, the search fails.
 */
#include "backend/iggy/fetch/time_search.h"

#include <sys/param.h>

#define XXH_INLINE_ALL
#include <xxhash.h>

#include "backend/iggy/core/stalls.h"
#include "backend/iggy/fetch/fetch_loop.h"
#include "backend/iggy/pages/empty_page.h"
#include "backend/iggy/pages/topic_polls.h"
#include "base/mem.h"
#include "mapping/message_map.h"
#include "net/loop.h"

/* Other clients wait in Iggy behind each page. So pages, and all turns together, grow only with the round trip. */
#define PAGE_BYTES_MIN    ((int64_t)256 << 10)
#define PAGE_BYTES_MAX    ((int64_t)1 << 20)
#define READING_BYTES_MAX ((int64_t)16 << 20)
#define BYTES_PER_US      250
#define TURN_BYTES_MIN    ((int64_t)8 << 10) /* limits the number of small turns */
#define PAGE_MESSAGES_MIN 32                 /* as far as they fit, because each page repeats one */
#define PAGE_MESSAGES_MAX 10000

#define LINGER_WAITS  2  /* a scan outlasts its request by this multiple of the request's time */
#define RESTARTS_MAX  2  /* of the summary, in one search */
#define HEADER_BYTES  64 /* about what Iggy adds to a message */
#define PAYLOAD_BYTES 64 /* in a fingerprint */

enum search_turn { TURN_NONE, TURN_START, TURN_STRETCH, TURN_SCAN };

struct timed_search {
    struct bridge_loop *loop;
    struct op arrived;
    struct topic_lookup lookup; /* its metadata is a counted reference */
    struct poll_request poll;

    /* Both are NULL after the deadline. Then the search only scans, until ends_ms. */
    struct op *done;
    struct backend_offset_part *part;
    struct timer deadline;
    int64_t ends_ms; /* monotonic */

    int32_t partition;
    bool wants_greatest;
    int64_t wanted_ms;           /* with wants_greatest: INT64_MIN until the scan has reached the end */
    int64_t end;                 /* of the partition when the search began; INT64_MAX: not known yet */
    int64_t message_bytes;       /* to expect after the last page; 0: there was none */
    uint64_t scanned_generation; /* of the summary, when this search has seen it reach the end */
    int32_t restarts_count;

    struct time_summary *summary;
    struct link user; /* of the summary; the first one has the turn */
    struct link link; /* in time_searches.waiting */

    /* The present turn. */
    enum search_turn turn;
    int64_t turn_bytes;               /* its share of time_searches.reading_bytes */
    int32_t stretch;                  /* of TURN_STRETCH */
    struct message_fingerprint known; /* the last message that was read, or the first one to read */
    int64_t next;                     /* the first offset that was not compared */
    bool overlaps;                    /* the poll begins at `known` */
    bool has_missed;                  /* such a poll has not found it */
    int64_t greatest_ms, read_bytes;
    struct empty_page empty; /* that has ended the scan */
};

static void turn_offer(struct timed_search *s);
static void turns_admit(struct bridge_loop *l);

static struct time_searches *searches_of(const struct timed_search *s) {
    return &s->loop->fetch->searches;
}

static const struct partition_metadata *search_partition(const struct timed_search *s) {
    return &s->lookup.metadata->partitions[s->partition];
}

static struct timed_search *first_user(const struct time_summary *summary) {
    return container_of(summary->users.next, struct timed_search, user);
}

/* ---- the end of a search ---- */

static void search_answer(struct timed_search *s, enum status st) {
    if (!s->done)
        return;

    const bool is_late = loop_now_ms(s->loop->loop) >= s->lookup.deadline_ms;
    timer_clear(loop_timers(s->loop->loop), &s->deadline);
    op_complete(s->done, st == ST_UNAVAILABLE && is_late ? ST_TIMED_OUT : st);
    s->done = NULL;
    s->part = NULL;
}

static void search_free(struct timed_search *s) {
    assert(!s->done && s->turn_bytes == 0 && !link_in_list(&s->link));
    if (s->summary)
        time_summary_leave(s->summary, &s->user);
    iggy_request_release(&s->poll.request);
    metadata_unref(s->lookup.metadata);
    mem_free(s);
}

/* A partition keeps only the newest search that has passed its deadline. */
static void search_on_deadline(struct timer *t) {
    struct timed_search *s = container_of(t, struct timed_search, deadline);
    const struct link *users = &s->summary->users;
    for (struct link *at = users->next, *next; at != users; at = next) {
        struct timed_search *other = container_of(at, struct timed_search, user);
        next = at->next;
        if (!other->done && at == users->next)
            other->ends_ms = 0;
        else if (!other->done)
            search_free(other);
    }
    search_answer(s, ST_TIMED_OUT);
}

/* ---- turns ---- */

/* Sets the next turn from the summary. TURN_NONE: no record matches, or the search has expired. */
static enum search_turn search_plan(struct timed_search *s) {
    const struct time_summary *summary = s->summary;
    const bool is_scanned = s->scanned_generation == summary->generation;
    if (s->wants_greatest)
        s->wanted_ms = is_scanned ? time_summary_greatest_ms(summary) : INT64_MIN;
    s->stretch = s->wanted_ms == INT64_MIN ? -1 : time_summary_find(summary, s->wanted_ms);

    if (s->end == INT64_MAX)
        s->turn = TURN_START;
    else if (s->stretch >= 0)
        s->turn = s->done ? TURN_STRETCH : TURN_NONE;
    else
        s->turn = is_scanned ? TURN_NONE : TURN_SCAN;

    if (!s->done && loop_now_ms(s->loop->loop) >= s->ends_ms)
        s->turn = TURN_NONE;
    return s->turn;
}

/* Ends the turn, and the search too if it has failed or is complete. s may be freed when this returns. */
static void turn_end(struct timed_search *s, enum status st, bool is_complete) {
    struct bridge_loop *l = s->loop;
    struct link *users = &s->summary->users;
    assert(first_user(s->summary) == s);
    searches_of(s)->reading_bytes -= s->turn_bytes;
    s->turn_bytes = 0;
    iggy_request_release(&s->poll.request);

    struct timed_search *next =
        s->user.next == users ? NULL : container_of(s->user.next, struct timed_search, user);
    if (st || is_complete || search_plan(s) == TURN_NONE) {
        search_answer(s, st);
        search_free(s);
    } else {
        list_remove(&s->user);
        list_push_tail(users, &s->user);
        next = first_user(s->summary);
    }

    if (next)
        turn_offer(next);
    turns_admit(l);
}

static void search_fail(struct timed_search *s, enum status st) {
    assert(st != ST_OK);
    turn_end(s, st, true);
}

/* ---- polls ---- */

static void search_on_page(struct op *op);
static void search_on_probe(struct op *op);

static void search_poll(struct timed_search *s, uint8_t strategy, int64_t offset, uint32_t count,
                        op_fn *done) {
    const bool is_first = s->end == INT64_MAX;
    s->poll.body.count = count;
    s->poll.body.strategy = (struct iggy_polling){strategy, (uint64_t)offset};
    s->poll.expected_bytes = strategy == IGGY_FROM_OFFSET && done == search_on_page ? PAGE_BYTES_MAX : 0;
    s->poll.reports_faults = done == search_on_page; /* there, an empty page hides records */
    s->poll.request.deadline_ms = MAX(s->lookup.deadline_ms, loop_now_ms(s->loop->loop) + CALL_MS);
    s->poll.request.is_bulk = s->turn != TURN_START;

    /* The first page gives the end of the search, and the later ones come from the same node. */
    s->poll.wants_end = is_first;
    s->poll.request.replicas = is_first ? search_partition(s)->replicas : (struct iggy_replicas){};
    poll_start_exact(&s->poll, s->loop, s->lookup.metadata, (uint32_t)s->partition, done);
}

static void search_poll_start(struct timed_search *s) {
    s->turn = TURN_START;
    search_poll(s, IGGY_FROM_FIRST, 0, 1, search_on_page);
}

/* The offset at which the turn has nothing more to read. */
static int64_t turn_limit(const struct timed_search *s) {
    return s->turn == TURN_STRETCH ? time_summary_stretch_end(s->summary, s->stretch) : s->end;
}

static int64_t turn_from(const struct timed_search *s) {
    return s->overlaps ? s->known.offset : s->next;
}

static int64_t reading_bytes_max(const struct bridge_loop *l) {
    const int64_t distant_bytes = iggy_cluster_round_trip_us(l->bridge->settings.cluster) * BYTES_PER_US;
    return MIN(MAX(distant_bytes, PAGE_BYTES_MIN), READING_BYTES_MAX);
}

/* The number of messages for the next poll. A stretch usually needs only one. */
static uint32_t turn_count(const struct timed_search *s) {
    const int64_t message_bytes = MAX(s->message_bytes, metadata_message_bytes(search_partition(s)));
    const int64_t scan_bytes =
        MAX(reading_bytes_max(s->loop), MIN(message_bytes, PAGE_BYTES_MAX) * PAGE_MESSAGES_MIN);
    const int64_t bytes = s->turn == TURN_SCAN ? MIN(scan_bytes, PAGE_BYTES_MAX) : PAGE_BYTES_MAX;
    const int64_t count = MIN(MAX(bytes / MAX(message_bytes, 1), 1), PAGE_MESSAGES_MAX);
    return (uint32_t)MAX(MIN(count + (s->next - turn_from(s)), turn_limit(s) - turn_from(s)), 1);
}

static void turn_poll(struct timed_search *s) {
    search_poll(s, IGGY_FROM_OFFSET, turn_from(s), turn_count(s), search_on_page);
}

static int64_t turn_expected_bytes(const struct timed_search *s) {
    const int64_t message_bytes = MIN(metadata_message_bytes(search_partition(s)), READING_BYTES_MAX);
    return MAX(turn_count(s) * message_bytes, TURN_BYTES_MIN);
}

/* The two queues alternate, so that a search with a summary does not wait for the scans of all partitions. */
static void turns_admit(struct bridge_loop *l) {
    struct time_searches *all = &l->fetch->searches;
    while (all->reading_bytes < reading_bytes_max(l)) {
        struct link *link = list_pop_head(&all->waiting[all->next_queue]);
        if (link)
            all->next_queue = !all->next_queue;
        else
            link = list_pop_head(&all->waiting[!all->next_queue]);
        if (!link)
            return;

        struct timed_search *s = container_of(link, struct timed_search, link);
        s->turn_bytes = turn_expected_bytes(s);
        all->reading_bytes += s->turn_bytes;
        turn_poll(s);
    }
}

/*
 * The turn passes to s, or further if s has nothing left to read. turns_admit must follow. TURN_START needs no
 * room, so a partition without a primary holds up no other.
 */
static void turn_offer(struct timed_search *s) {
    struct time_summary *summary = s->summary;
    while (search_plan(s) == TURN_NONE) {
        const bool is_last = s->user.next == &summary->users;
        search_answer(s, ST_OK);
        search_free(s);
        if (is_last)
            return;
        s = first_user(summary);
    }

    if (s->turn == TURN_START) {
        search_poll_start(s);
        return;
    }

    const bool scans = s->turn == TURN_SCAN;
    s->known = scans ? summary->last : summary->stretches[s->stretch].first;
    s->next = scans ? s->known.offset + 1 : s->known.offset;
    s->overlaps = true;
    s->greatest_ms = INT64_MIN;
    s->read_bytes = 0;

    const bool is_long = scans && turn_count(s) <= s->end - s->next;
    list_push_tail(&searches_of(s)->waiting[is_long], &s->link);
}

/* ---- empty pages ---- */

static void scan_end(struct timed_search *s) {
    s->scanned_generation = s->summary->generation;
    turn_end(s, ST_OK, false);
}

static void search_explain_empty(struct timed_search *s) {
    const enum empty_verdict verdict = empty_page_explain(&s->empty);
    assert(verdict != EMPTY_ASK_COUNTERS);

    if (verdict == EMPTY_ASK_FIRST) {
        search_poll(s, IGGY_FROM_FIRST, 0, 1, search_on_probe);
    } else if (verdict == EMPTY_ASK_LAST) {
        search_poll(s, IGGY_FROM_OFFSET, s->empty.end - 1, 1, search_on_probe);
    } else if (verdict == EMPTY_FALSE_END && s->turn == TURN_SCAN) {
        scan_end(s);
    } else if (verdict == EMPTY_FALSE_END || verdict == EMPTY_EXPIRED) {
        turn_end(s, ST_OK, true);
    } else {
        stall_note(&s->poll, s->empty.offset);
        search_fail(s, ST_UNAVAILABLE);
    }
}

/* The counters were loaded for this search. Our listener counts the offsets of a repair's gap as messages. */
static void search_on_empty(struct timed_search *s, int64_t offset) {
    s->empty =
        (struct empty_page){.offset = offset,
                            .end = s->end,
                            .reports_faults = iggy_cluster_is_own_listener(s->loop->bridge->settings.cluster),
                            .counters = search_partition(s)};
    search_explain_empty(s);
}

/* False: the search has ended. */
static bool search_take_page(struct timed_search *s, struct message_page *page_out) {
    const enum status st = poll_result(&s->poll, page_out);
    if (st) {
        search_fail(s, st);
        return false;
    }

    const int64_t end = page_report(s->loop->bridge, s->lookup.metadata, s->partition, page_out);
    s->end = MIN(s->end, MIN(end, INT64_MAX - 1));

    /* A replica that lags, or a partition that still loads, does not prove that there is no such record. */
    if (page_out->count == 0 && s->end > 1 && page_end(page_out) < s->end) {
        search_fail(s, ST_UNAVAILABLE);
        return false;
    }
    return true;
}

static void search_on_probe(struct op *op) {
    struct timed_search *s = container_of(op, struct timed_search, poll.request.op);
    struct message_page page;
    if (!search_take_page(s, &page))
        return;

    struct page_head head;
    if (s->empty.first != PROBE_NOT_SENT) {
        s->empty.last = page.count > 0 ? PROBE_HAS_MESSAGE : PROBE_EMPTY;
    } else if (page_head(&page, &head)) {
        s->empty.first = PROBE_HAS_MESSAGE;
        s->empty.start = head.offset;
    } else {
        s->empty.first = PROBE_EMPTY;
    }
    search_explain_empty(s);
}

/* ---- pages ---- */

struct timed_messages {
    struct page_iter page;
    struct message_map map;
};

/* ST_NOT_FOUND: the page has no further message that can be read. ST_NO_MEMORY. */
static enum status timed_messages_next(struct timed_messages *i, struct timed_message *out) {
    struct iggy_message m;
    uint64_t offset;
    if (page_next(&i->page, &m, &offset) || offset >= INT64_MAX - 1)
        return ST_NOT_FOUND;

    const struct iggy_batch *b = &i->page.batch;
    int64_t time_ms = INT64_MIN;
    if (message_map_time(&i->map, b, &m, &time_ms) == ST_NO_MEMORY)
        return ST_NO_MEMORY;

    /* Iggy's time of the append is enough. Our listener has none for the records of its Kafka clients. */
    const uint64_t marks[] = {b->base_timestamp_us, (uint64_t)time_ms,
                              XXH3_64bits(m.payload.ptr, (size_t)MIN(MAX(m.payload.len, 0), PAYLOAD_BYTES))};
    *out = (struct timed_message){.fingerprint = {(int64_t)offset, XXH3_64bits(marks, sizeof marks)},
                                  .time_ms = time_ms,
                                  .size_bytes = (int64_t)HEADER_BYTES + m.payload.len + m.headers.len};
    return ST_OK;
}

/* Returns whether m is the result. Only the first match counts. */
static bool search_compare(struct timed_search *s, const struct timed_message *m) {
    if (s->wanted_ms == INT64_MIN || m->time_ms < s->wanted_ms)
        return false;

    if (s->part) {
        s->part->offset = m->fingerprint.offset;
        s->part->timestamp_ms = m->time_ms;
    }
    return true;
}

/* first NULL: the page is empty. */
static void search_on_start(struct timed_search *s, const struct timed_message *first) {
    struct time_summary *summary = s->summary;
    const bool has_missed = s->has_missed;
    s->has_missed = false;

    if (!first && s->end == 0) {
        turn_end(s, ST_OK, true);
    } else if (!first) {
        search_on_empty(s, 0);
    } else if (has_missed && first->fingerprint.offset <= turn_from(s)) {
        time_summary_start_over(summary, first);
        turn_end(s, ++s->restarts_count > RESTARTS_MAX ? ST_UNAVAILABLE : ST_OK, false);
    } else {
        time_summary_set_start(summary, first);
        turn_end(s, ST_OK, !s->wants_greatest && search_compare(s, first));
    }
}

/*
 * Compares m and the rest of its page. A scan adds them all to the summary.
 * ST_OK: one is the result. ST_NOT_FOUND: none. ST_NO_MEMORY.
 */
static enum status turn_read(struct timed_search *s, struct timed_messages *rest, struct timed_message m) {
    const int64_t limit = s->turn == TURN_STRETCH ? turn_limit(s) : INT64_MAX;
    bool has_match = false;
    enum status st = ST_OK;

    for (; !st; st = timed_messages_next(rest, &m)) {
        if (m.fingerprint.offset < s->next)
            continue;

        s->next = m.fingerprint.offset + 1;
        if (s->next > limit)
            break;

        s->known = m.fingerprint;
        s->read_bytes += m.size_bytes;
        s->greatest_ms = MAX(s->greatest_ms, m.time_ms);
        has_match = has_match || search_compare(s, &m);
        if (s->turn == TURN_SCAN)
            time_summary_add(s->summary, &m);
        else if (has_match)
            break;
    }
    return has_match ? ST_OK : st == ST_NO_MEMORY ? st : ST_NOT_FOUND;
}

/* After a page without a match. If that has had a single message, an overlap would get no further. */
static void turn_continue(struct timed_search *s, const struct message_page *page, bool has_advanced) {
    const bool is_at_limit = s->next >= turn_limit(s);
    s->overlaps = has_advanced && page->count > 1;

    if (is_at_limit && s->turn == TURN_SCAN) {
        scan_end(s);
    } else if (is_at_limit) {
        s->summary->stretches[s->stretch].greatest_ms = s->greatest_ms; /* retention has removed the match */
        turn_end(s, ST_OK, false);
    } else if (s->turn == TURN_SCAN && (s->overlaps || s->read_bytes >= PAGE_BYTES_MAX)) {
        turn_end(s, ST_OK, false);
    } else {
        turn_poll(s);
    }
}

/* head NULL: the page is empty. */
static void turn_on_page(struct timed_search *s, const struct message_page *page, struct timed_messages *rest,
                         const struct timed_message *head) {
    const bool is_as_expected = head && (s->overlaps ? fingerprint_equal(head->fingerprint, s->known)
                                                     : head->fingerprint.offset >= s->next);
    if (!head && !s->overlaps && s->turn == TURN_SCAN) {
        search_on_empty(s, s->next);
        return;
    }
    if (!is_as_expected) {
        s->has_missed = true;
        search_poll_start(s);
        return;
    }

    const int64_t before = s->next;
    const enum status st = turn_read(s, rest, *head);
    s->message_bytes = page_message_bytes(page);
    if (st == ST_NOT_FOUND)
        turn_continue(s, page, s->next > before);
    else
        turn_end(s, st, true);
}

static void search_on_page(struct op *op) {
    struct timed_search *s = container_of(op, struct timed_search, poll.request.op);
    struct message_page page;
    if (!search_take_page(s, &page))
        return;

    struct timed_messages messages = {.page.left = page.messages};
    struct timed_message head;
    const enum status st = timed_messages_next(&messages, &head);
    if (st == ST_NO_MEMORY)
        search_fail(s, st);
    else if (s->turn == TURN_START)
        search_on_start(s, st ? NULL : &head);
    else
        turn_on_page(s, &page, &messages, st ? NULL : &head);
    message_map_release(&messages.map);
}

/* ---- the beginning of a search ---- */

static enum status search_join(struct timed_search *s) {
    const struct topic_metadata *m = s->lookup.metadata;
    if (s->partition < 0 || (uint32_t)s->partition >= m->partitions_count)
        return ST_NOT_FOUND;

    const XXH128_hash_t hash =
        XXH3_128bits_withSeed(&m->facts.id, sizeof m->facts.id, (uint64_t)s->partition);
    const struct cache_key key = {hash.low64, hash.high64};
    s->summary = time_summaries_join(&searches_of(s)->summaries, key, &s->user);
    if (!s->summary)
        return ST_NO_MEMORY;
    return timer_set(loop_timers(s->loop->loop), &s->deadline, search_on_deadline, s->lookup.deadline_ms);
}

static void search_on_metadata(struct op *op) {
    struct timed_search *s = container_of(op, struct timed_search, lookup.op);
    const enum status st = op->status ? op->status : search_join(s);
    if (st) {
        search_answer(s, st);
        search_free(s);
    } else if (first_user(s->summary) == s) {
        search_poll_start(s);
    }
}

static void search_on_arrived(struct op *op) {
    struct timed_search *s = container_of(op, struct timed_search, arrived);
    topic_look_up(s->loop, &s->lookup, search_on_metadata);
}

/* The last loop that handles records, because the first one has the group coordinator. */
static struct bridge_loop *searching_loop(struct bridge *b) {
    return &b->per_loop[MAX(b->settings.loops_count - (b->settings.has_cluster_log ? 2 : 1), 0)];
}

void time_search_start(struct bridge_loop *l, const struct backend_offsets *call,
                       struct backend_offset_part *part, struct op *done) {
    assert(part->kind == OFFSET_BY_TIME || part->kind == OFFSET_MAX_TIME);
    op_start(done, NULL);
    struct timed_search *s = mem_take(sizeof *s);
    if (!s) {
        op_complete(done, ST_UNAVAILABLE);
        return;
    }

    const int64_t now_ms = loop_now_ms(l->loop);
    *s = (struct timed_search){.loop = searching_loop(l->bridge),
                               .lookup = {.name = part->topic,
                                          .id = part->id,
                                          .newer_than_ms = now_ms,
                                          .deadline_ms = call->deadline_ms,
                                          .use = {call->user, ACTION_DESCRIBE_TOPIC}},
                               .done = done,
                               .part = part,
                               .ends_ms = call->deadline_ms + LINGER_WAITS * (call->deadline_ms - now_ms),
                               .partition = part->partition,
                               .wants_greatest = part->kind == OFFSET_MAX_TIME,
                               .wanted_ms = MAX(part->timestamp_ms, INT64_MIN + 1),
                               .end = INT64_MAX};
    part->offset = part->timestamp_ms = -1;
    op_init(&s->arrived, s->loop->loop, search_on_arrived);
    loop_post(&s->arrived);
}

void time_searches_init(struct time_searches *all) {
    *all = (struct time_searches){};
    time_summaries_init(&all->summaries, SUMMARIES_BYTES_MAX);
    for (size_t i = 0; i < COUNT_OF(all->waiting); i++)
        list_init(&all->waiting[i]);
}

void time_searches_release(struct time_searches *all) {
    time_summaries_release(&all->summaries);
}
