#include "kafka/fetch_turn.h"

/* Batches are returned whole, so a response counts as full when less than an eighth of its limit is free. */
#define FULL_DIVISOR 8

int32_t fetch_turn_begin(struct fetch_turn *turn, const struct backend_read *read) {
    for (int32_t i = 0; turn->is_owed && i < read->parts_count; i++) {
        const struct backend_read_part *part = &read->parts[i];
        if (part->partition == turn->partition && read_part_topic_hash(part) == turn->topic_hash) {
            turn->is_fixed = i == turn->place;
            return i;
        }
    }
    return 0;
}

int32_t fetch_turn_shares(const struct fetch_turn *turn) {
    assert(!turn->is_fixed || turn->backlogs > 0);
    return turn->is_fixed ? turn->backlogs : 1;
}

void fetch_turn_end(struct fetch_turn *turn, const struct backend_read *read, int32_t first,
                    int64_t asked_bytes) {
    struct fetch_turn next = {0};
    int64_t bytes = 0;

    /* Under the client's own limit, the order of the request decides (KIP-74). */
    bool takes_turns = read->bytes_max < asked_bytes || turn->is_fixed;
    for (int32_t i = 0; takes_turns && i < read->parts_count; i++) {
        const struct backend_read_part *part = &read->parts[i];
        if (part->status || (part->bytes == 0 && part->offset >= part->high_watermark))
            continue;

        const int64_t part_bytes = part->bytes + part->saved_bytes;
        bytes += part_bytes;
        bool is_full = read->bytes_max - bytes < read->bytes_max / FULL_DIVISOR;
        /* The first part has had its turn, even if its Iggy node has not answered. */
        bool lacks_room = part->bytes == 0 ? i > 0 && read->bytes > 0 : is_full && bytes > part_bytes;

        next.backlogs++;
        if (lacks_room && !next.is_owed) {
            next.is_owed = true;
            next.topic_hash = read_part_topic_hash(part);
            next.partition = part->partition;
            next.place = (first + i) % read->parts_count;
        }
    }

    next.is_fixed = turn->is_fixed && next.backlogs > 1;
    *turn = next;
}

const struct backend_read_part *fetch_turn_next(const struct fetch_turn *turn,
                                                const struct backend_read *read, int32_t first) {
    if (turn->is_owed)
        return &read->parts[(turn->place + read->parts_count - first) % read->parts_count];

    for (int32_t i = 0; read->bytes > 0 && i < read->parts_count; i++)
        if (!read->parts[i].status && read->parts[i].bytes > 0)
            return &read->parts[i];
    return NULL;
}
