#include "kafka/fetch_turn.h"

#include "testing/test.h"

enum { PARTS = 12, LIMIT = 1000, ASKED = 50000 };

/* A consumer of two topics with the same partition numbers. An offset is one batch of LIMIT bytes. */
struct turn_client {
    struct fetch_turn turn;
    int64_t offsets[PARTS], ends[PARTS];
};

static struct turn_client with_backlog_in_every(int step) {
    struct turn_client c = {0};
    for (int i = 0; i < PARTS; i += step)
        c.ends[i] = 1000;
    return c;
}

static void name_parts(const struct turn_client *c, int from, struct backend_read_part *parts) {
    for (int i = 0; i < PARTS; i++) {
        int n = (from + i) % PARTS;
        parts[i] = (struct backend_read_part){.topic = n < PARTS / 2 ? STR("a") : STR("b"),
                                              .partition = n % (PARTS / 2),
                                              .offset = c->offsets[n],
                                              .high_watermark = c->ends[n]};
    }
}

/* One Fetch whose request begins with the part `from`. Returns the size of the response. */
static int64_t fetch_once(struct turn_client *c, int from, int64_t memory_bytes, int64_t asked_bytes) {
    struct backend_read_part parts[PARTS];
    struct backend_read read = {.parts = parts, .parts_count = PARTS};
    name_parts(c, from, parts);
    int32_t first = fetch_turn_begin(&c->turn, &read);
    name_parts(c, from + first, parts);

    read.bytes_max = (int64_t)LIMIT * fetch_turn_shares(&c->turn);
    read.bytes_max = read.bytes_max < memory_bytes ? read.bytes_max : memory_bytes;
    for (int i = 0; i < PARTS && read.bytes < read.bytes_max; i++) {
        if (parts[i].offset == parts[i].high_watermark)
            continue;
        parts[i].bytes = LIMIT;
        read.bytes += LIMIT;
        c->offsets[(from + first + i) % PARTS]++;
    }

    fetch_turn_end(&c->turn, &read, first, asked_bytes);
    return read.bytes;
}

TEST(a_client_with_a_fixed_order_gets_room_for_each_backlog_until_it_has_caught_up) { /* D2-4 */
    struct turn_client c = with_backlog_in_every(3);
    CHECK_EQ(fetch_once(&c, 0, ASKED, ASKED), LIMIT);
    for (int i = 0; i < 999; i++)
        CHECK_EQ(fetch_once(&c, 0, ASKED, ASKED) / LIMIT, 4);

    CHECK_EQ(fetch_once(&c, 0, ASKED, ASKED) / LIMIT, 3);
    CHECK_EQ(fetch_once(&c, 0, ASKED, ASKED), 0);
    CHECK_EQ(fetch_turn_shares(&c.turn), 1);
}

TEST(partitions_take_turns_when_memory_is_short) {
    struct turn_client c = with_backlog_in_every(1);
    for (int i = 0; i < 5 * PARTS; i++)
        fetch_once(&c, 0, LIMIT, ASKED);
    for (int i = 0; i < PARTS; i++)
        CHECK_EQ(c.offsets[i], 5);
}

TEST(a_client_that_rotates_keeps_small_responses_and_its_backlogs_get_equal_turns) {
    struct turn_client c = with_backlog_in_every(PARTS - 1);
    for (int i = 0; i < 2 * PARTS; i++)
        CHECK_EQ(fetch_once(&c, i, ASKED, ASKED), LIMIT);
    CHECK_EQ(c.offsets[0], c.offsets[PARTS - 1]);
}

TEST(under_the_limit_of_the_client_its_order_decides) {
    struct turn_client c = with_backlog_in_every(1);
    for (int i = 0; i < 3; i++)
        fetch_once(&c, 0, LIMIT, LIMIT);
    CHECK_EQ(c.offsets[0], 3);
}
