/* G-22. env: PRODUCER_SEED (the first; a failure prints its own), RETRY_HISTORIES */
#include "backend/iggy/produce/last_batches.h"

#include "testing/test.h"

#define BATCHES     60 /* of a history, with two records each */
#define CONNECTIONS 20

static struct last_batches last;

/* Asks for a batch, and stores it if the verdict allows that. */
static enum attempt_verdict offer_attempt(const struct batch_attempt *attempt) {
    struct written_batch batch = {.range = attempt->range};
    const enum attempt_verdict verdict = last_batches_begin(&last, attempt, &batch);

    if (verdict == ATTEMPT_WRITE) {
        last_batches_add(&last, &batch, attempt->connection);
        last_batches_end(&last);
    }
    return verdict;
}

/* A batch of two records. */
static enum attempt_verdict offer(uint64_t connection, int16_t epoch, int32_t sequence) {
    const struct batch_attempt attempt = {{sequence, 2, epoch}, connection, &last, .joins = false};
    return offer_attempt(&attempt);
}

TEST(a_gap_or_another_epoch_is_no_retry_and_no_error) {
    last = (struct last_batches){0};
    CHECK_EQ(offer(1, 0, 0), ATTEMPT_WRITE);
    CHECK_EQ(offer(2, 1, 0), ATTEMPT_WRITE);
    CHECK_EQ(offer(2, 1, 100), ATTEMPT_WRITE);
    CHECK_EQ(offer(2, 1, 50), ATTEMPT_WRITE);
    CHECK_EQ(offer(1, 1, 52), ATTEMPT_WRITE);
    CHECK_EQ(offer(3, 1, 0), ATTEMPT_REPEATED);
}

TEST(a_late_batch_is_written_when_its_retry_shows_that_the_connection_is_open) {
    last = (struct last_batches){0};
    CHECK_EQ(offer(2, 1, 0), ATTEMPT_WRITE);
    CHECK_EQ(offer(1, 0, 8), ATTEMPT_LATE);
    CHECK_EQ(offer(1, 0, 8), ATTEMPT_WRITE);
    CHECK_EQ(offer(1, 0, 10), ATTEMPT_WRITE);
}

static enum attempt_verdict offer_in_cluster(uint64_t connection, int16_t epoch, int32_t sequence,
                                             int32_t count) {
    const struct batch_attempt attempt = {{sequence, count, epoch}, connection, &last, .may_overtake = true};
    return offer_attempt(&attempt);
}

TEST(in_a_cluster_a_gap_is_refused_once_also_if_the_retry_has_a_new_connection_and_size) {
    last = (struct last_batches){0};
    CHECK_EQ(offer_in_cluster(1, 0, INT32_MAX - 2, 2), ATTEMPT_EARLY);
    CHECK_EQ(offer_in_cluster(2, 0, INT32_MAX - 2, 3), ATTEMPT_WRITE);
    CHECK_EQ(offer_in_cluster(2, 0, 0, 2), ATTEMPT_WRITE);

    CHECK_EQ(offer_in_cluster(2, 0, 4, 2), ATTEMPT_EARLY);
    CHECK_EQ(offer_in_cluster(2, 0, 2, 2), ATTEMPT_WRITE);
    CHECK_EQ(offer_in_cluster(2, 0, 4, 2), ATTEMPT_WRITE);

    CHECK_EQ(offer_in_cluster(2, 1, 0, 2), ATTEMPT_WRITE);
    CHECK_EQ(offer_in_cluster(2, 2, 2, 2), ATTEMPT_EARLY);
}

/* ---- histories: the batches of closed connections arrive at any later time ---- */

struct model_connection {
    int32_t next, end; /* batches that the gateway has not answered */
    int32_t writing;   /* how many of them are in flight to Iggy */
};

static struct retry_history {
    uint32_t seed, random;
    struct model_connection all[CONNECTIONS];
    int32_t open;          /* the producer's connection */
    int32_t acked, stored; /* numbers of batches */
} h;

static int32_t below(int32_t limit) {
    h.random = h.random * 1664525 + 1013904223;
    return (int32_t)(h.random >> 8) % limit;
}

/* The sequence numbers wrap inside a batch. */
static struct sequence_range range_of(int32_t batch) {
    return (struct sequence_range){(int32_t)(((int64_t)INT32_MAX - BATCHES + (int64_t)batch * 2) & INT32_MAX),
                                   2, 0};
}

/* The batches after a failed one fail too (G-6). The producer sends them again on its open connection. */
static void model_end_write(struct model_connection *c, bool is_stored) {
    for (; c->writing > 0; c->writing--) {
        last_batches_end(&last);
        if (!is_stored)
            continue;

        if (c->next != h.stored)
            fail_msg("seed %u: batch %d is stored where %d is next", h.seed, c->next, h.stored);
        const struct written_batch batch = {.range = range_of(c->next++), .base_offset = h.stored++};
        last_batches_add(&last, &batch, (uint64_t)(c - h.all) + 1);
    }
    if (!is_stored)
        c->end = c->next;
}

static void model_begin(struct model_connection *c) {
    const struct batch_attempt attempt = {range_of(c->next + c->writing), (uint64_t)(c - h.all) + 1, c,
                                          .joins = c->writing > 0};
    struct written_batch first;
    const enum attempt_verdict verdict = last_batches_begin(&last, &attempt, &first);

    if (verdict == ATTEMPT_WRITE) {
        c->writing++;
    } else if (verdict == ATTEMPT_REPEATED && !attempt.joins) {
        if (first.base_offset != c->next++)
            fail_msg("seed %u: a retry gets the offset of another batch", h.seed);
    } else if (verdict == ATTEMPT_LATE && !attempt.joins) {
        if (c == &h.all[h.open])
            fail_msg("seed %u: a batch of the open connection is refused", h.seed);
        c->end = c->next;
    }
}

static void model_step(void) {
    struct model_connection *open = &h.all[h.open];
    if (open->end < BATCHES && open->end - h.acked < LAST_BATCHES_MAX)
        open->end++;
    if (h.acked < open->next && below(2) == 0)
        h.acked++;
    if (h.open + 1 < CONNECTIONS && below(20) == 0)
        h.all[++h.open] = (struct model_connection){h.acked, h.acked, 0};

    struct model_connection *c = &h.all[below(2) == 0 ? h.open : below(h.open + 1)];
    if (c->writing > 0 && below(2) == 0)
        model_end_write(c, below(8) > 0);
    else if (c->next + c->writing < c->end)
        model_begin(c);
}

TEST(histories_of_retries_store_each_batch_once_and_in_order) {
    const uint64_t first = test_number("PRODUCER_SEED", 1), count = test_number("RETRY_HISTORIES", 2000);
    for (uint64_t seed = first; seed < first + count; seed++) {
        last = (struct last_batches){0};
        h = (struct retry_history){.seed = (uint32_t)seed, .random = (uint32_t)seed};

        for (int steps = 0; h.acked < BATCHES; steps++) {
            if (steps == 100000)
                fail_msg("seed %u: no end", h.seed);
            model_step();
        }
        CHECK_EQ(h.stored, BATCHES);
    }
}
