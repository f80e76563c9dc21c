#include "backend/iggy/produce/tail_search.h"

#include <sys/param.h>

/* Pages grow, because a restarted Iggy can read a whole segment for each poll. */
#define PAGE_BYTES_MIN    ((int64_t)256 << 10)
#define PAGE_BYTES_MAX    ((int64_t)4 << 20)
#define PAGE_MESSAGES_MAX 32768

static int64_t length_of(struct number_range r) {
    return r.until - r.from;
}

int64_t tail_page_count(int64_t read_bytes, int64_t message_bytes) {
    assert(read_bytes >= 0 && message_bytes > 0);
    const int64_t bytes = MIN(PAGE_BYTES_MIN + 3 * read_bytes, PAGE_BYTES_MAX);
    return MAX(MIN(bytes / message_bytes, PAGE_MESSAGES_MAX), 1);
}

void tail_search_init(struct tail_search *s, struct number_range wanted, int64_t message_bytes) {
    assert(wanted.from >= 0 && length_of(wanted) > 0);

    /* The first page can span several small unknown ranges. */
    const int64_t count = tail_page_count(0, message_bytes), from = MAX(wanted.until - count, 0);
    *s = (struct tail_search){wanted, {from, from + count}, .gap_from = -1};
}

/* The offsets that need no further poll after this page. */
static struct number_range search_cover(struct tail_search *s, const struct tail_page *page) {
    const bool is_empty = length_of(page->offsets) <= 0, was_probe = s->gap_from >= 0;
    if (page->has_failed && !was_probe) {
        s->failed.from = length_of(s->failed) > 0 ? s->failed.from : s->poll.from;
        s->failed.until = s->poll.from + 1;
        return s->failed;
    }

    const bool is_unused = is_empty || page->offsets.from >= s->wanted.until;
    if (was_probe && !is_unused)
        s->gap_from = page->offsets.until;
    else if (!was_probe && is_unused && length_of(s->failed) == 0)
        s->gap_from = s->wanted.from;
    return (struct number_range){s->poll.from, is_empty ? s->wanted.until : page->offsets.until};
}

/*
 * A corrupt batch fails each poll that begins in it, and a binary search finds the first message behind it.
 * A crash or retention leaves unused offsets, and a binary search finds the last message before them.
 */
static void search_choose(struct tail_search *s, struct number_range unread, int64_t count, bool was_probe) {
    if (length_of(s->failed) > 0 && s->failed.until >= unread.until) {
        s->gap_from = s->failed.from == unread.until ? unread.from : -1;
        s->failed = (struct number_range){0};
    }
    if (s->gap_from >= 0)
        s->gap_from = s->gap_from < unread.until ? MAX(s->gap_from, unread.from) : -1;

    if (s->gap_from >= 0) {
        const int64_t from = s->gap_from + (was_probe ? (unread.until - s->gap_from) / 2 : 0);
        s->poll = (struct number_range){from, from + 1};
        return;
    }

    if (length_of(s->failed) > 0)
        count = MIN(count, (unread.until - s->failed.until + 1) / 2);
    s->poll = (struct number_range){MAX(unread.until - count, unread.from), unread.until};
}

enum tail_result tail_search_step(struct tail_search *s, struct range_set *known,
                                  const struct tail_page *page) {
    const bool has_messages = length_of(page->offsets) > 0, was_probe = s->gap_from >= 0;
    const bool is_short = has_messages && page->offsets.until < MIN(s->poll.until, s->wanted.until);
    assert(!has_messages || (page->offsets.from >= s->poll.from && !page->has_failed));
    assert(page->found_offset < s->wanted.until);

    /* The producer can have a later batch than the one found, so higher offsets are still searched. */
    struct number_range unread;
    s->wanted.from = MAX(s->wanted.from, page->found_offset);
    range_set_add(known, search_cover(s, page));
    if (!range_set_last_missing(known, s->wanted, &unread))
        return TAIL_DONE;
    s->wanted.until = unread.until;

    /* A short page leaves newer messages unread, so neither its size nor its age ends the search. */
    s->read_bytes += MAX(is_short ? MIN(page->bytes, PAGE_BYTES_MAX) : page->bytes, PAGE_BYTES_MIN);
    const bool has_read_much = s->read_bytes >= TAIL_BYTES_MAX;
    if (has_read_much && !s->is_resumable)
        return TAIL_AT_LIMIT;
    if (has_messages && !was_probe && !is_short) {
        s->newest_us = MAX(s->newest_us, page->appended_us);
        if (s->newest_us - page->appended_us > TAIL_AGE_US && (has_read_much || !s->is_resumable))
            return s->is_resumable ? TAIL_AT_LIMIT : TAIL_DONE;
    }

    const int64_t count = tail_page_count(s->read_bytes, page->message_bytes);
    search_choose(s, unread, is_short ? MIN(count, length_of(page->offsets)) : count, was_probe);
    assert(unread.from <= s->poll.from && length_of(s->poll) > 0 && s->poll.until <= unread.until);
    return TAIL_POLLS;
}
