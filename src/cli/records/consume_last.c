/*
 * consume --last. Compaction and transactions leave offsets without records, so the end minus N can be too
 * late a start. The search counts the records in stretches of offsets, backwards from the end. Each stretch
 * is twice as long as the one before.
 */
#include "base/mem.h"
#include "cli/records/consume.h"

struct last_search {
    int64_t log_start_offset;
    int64_t from_offset, to_offset; /* the stretch, without to_offset */
    int32_t missing_count;          /* records that the later stretches did not have */

    /* The stretch's records so far, and a ring with the offsets of the newest missing_count ones. */
    int64_t seen_count, *offsets;
    int32_t offsets_room;
};

static int64_t begin_stretch(struct last_search *s, int64_t to_offset, int64_t length) {
    assert(length > 0 && s->missing_count > 0);
    s->to_offset = to_offset;
    s->from_offset = to_offset - s->log_start_offset > length ? to_offset - length : s->log_start_offset;
    s->seen_count = 0;
    return s->from_offset;
}

int64_t last_search_start(struct consumed_partition *p, int64_t log_start_offset, int32_t count) {
    assert(!p->search && count > 0);
    if (p->end_offset - log_start_offset <= count)
        return log_start_offset;

    p->search = needed(mem_take_zeroed(1, sizeof *p->search));
    *p->search = (struct last_search){.log_start_offset = log_start_offset, .missing_count = count};
    return begin_stretch(p->search, p->end_offset, count);
}

int64_t last_search_take(struct consumed_partition *p, const rd_kafka_message_t *message) {
    struct last_search *s = p->search;
    const bool is_record = !message->err;

    if (is_record && message->offset < s->to_offset) {
        const int32_t place = (int32_t)(s->seen_count++ % s->missing_count);
        if (!MEM_RESERVE(s->offsets, s->offsets_room, place + 1))
            needed(nullptr);
        s->offsets[place] = message->offset;
    }
    if (message->offset + is_record < s->to_offset)
        return -1;

    const bool has_enough = s->seen_count >= s->missing_count;
    if (!has_enough && s->from_offset > s->log_start_offset) {
        s->missing_count -= (int32_t)s->seen_count;
        return begin_stretch(s, s->from_offset, 2 * (s->to_offset - s->from_offset));
    }

    const int64_t first_offset = has_enough ? s->offsets[s->seen_count % s->missing_count] : s->from_offset;
    mem_free(s->offsets);
    mem_free(s);
    p->search = nullptr;
    return first_offset;
}
