/* G-22. env: PRODUCER_SEED (the first; a failure prints its own), RETRY_HISTORIES */
#include "backend/iggy/produce/last_batches.h"

#include "testing/test.h"

#define BATCHES     60 /* of a history, with two records each */
#define CONNECTIONS 20
#define GATEWAYS    2

/* A partition with one producer, whose batches have two records. */
static struct model_log {
    int32_t sequences[BATCHES]; /* the first of each batch */
    int32_t count, reads_count;
    int64_t now_us;
    struct last_batches last[GATEWAYS];
    struct partition_tail tail[GATEWAYS];
} m;

/* Reads only one batch of the tail at a time. */
static void model_read(int gateway, const struct batch_attempt *a, enum attempt_verdict kind) {
    struct last_batches *l = &m.last[gateway];
    struct partition_tail *t = &m.tail[gateway];
    const int64_t offset = a->wanted.until - 1;
    m.reads_count++;
    m.now_us++;

    if (kind == ATTEMPT_READ_END) {
        *t = (struct partition_tail){t->known, (int64_t)m.count * 2, m.now_us, .term = a->term};
        return;
    }
    if (kind == ATTEMPT_READ_BATCH) {
        l->sought_offset = offset;
        l->sought_us = m.now_us;
    }

    const struct logged_batch batch = {offset, sequence_plus(m.sequences[offset / 2], 1), 2,
                                       .read_us = m.now_us, .nodes_count = 1};
    if (offset / 2 < m.count)
        last_batches_add(l, &batch, 1);
    range_set_add(&t->known, (struct number_range){offset - 1, offset + 1});
}

static struct batch_attempt attempt_of(uint64_t connection, int32_t sequence, const void *writer) {
    m.now_us++;
    return (struct batch_attempt){sequence, 2, connection, writer, 1, m.now_us, m.now_us, .is_cluster = true};
}

static enum attempt_verdict model_judge(int gateway, struct batch_attempt *a, bool joins) {
    enum attempt_verdict verdict;
    while ((verdict = last_batches_judge(&m.last[gateway], &m.tail[gateway], a)) > ATTEMPT_WAIT && !joins)
        model_read(gateway, a, verdict);

    if (verdict == ATTEMPT_WRITE || !joins)
        last_batches_begin(&m.last[gateway], a, verdict);
    return verdict;
}

static void model_store(int gateway, const struct batch_attempt *a, bool is_confirmed) {
    const int64_t offset = (int64_t)m.count * 2;
    m.sequences[m.count++] = a->sequence;
    last_batches_end(&m.last[gateway], &m.tail[gateway], a, is_confirmed, is_confirmed ? offset : -1);
    if (is_confirmed)
        partition_tail_written(&m.tail[gateway], (struct number_range){offset, offset + 2}, m.now_us);
}

static enum attempt_verdict offer_attempt(int gateway, struct batch_attempt a) {
    const enum attempt_verdict verdict = model_judge(gateway, &a, false);
    if (verdict == ATTEMPT_WRITE)
        model_store(gateway, &a, true);
    return verdict;
}

static enum attempt_verdict offer(int gateway, uint64_t connection, int32_t sequence) {
    return offer_attempt(gateway, attempt_of(connection, sequence, &m));
}

static enum attempt_verdict offer_again(int32_t sequence) {
    struct batch_attempt a = attempt_of(1, sequence, &m);
    a.begins_retry = true;
    return offer_attempt(0, a);
}

static void begin_with_one_batch(void) {
    m = (struct model_log){0};
    CHECK_EQ(offer(0, 1, 0), ATTEMPT_WRITE);
}

TEST(steady_writes_and_new_producers_read_nothing) {
    begin_with_one_batch();
    CHECK_EQ(offer(0, 1, 2), ATTEMPT_WRITE);
    m.last[0] = (struct last_batches){0};
    CHECK_EQ(offer(0, 2, 0), ATTEMPT_WRITE);
    CHECK_EQ(m.reads_count, 1);
}

TEST(the_retry_of_a_failed_first_batch_is_not_searched_among_older_messages) { /* G-41 */
    m = (struct model_log){.count = 20};
    struct batch_attempt a = attempt_of(1, 0, &m);
    a.known_end = 40;
    a.is_issued_here = true;
    CHECK_EQ(model_judge(0, &a, false), ATTEMPT_WRITE);
    CHECK_EQ(m.reads_count, 0);

    last_batches_end(&m.last[0], &m.tail[0], &a, false, -1);
    CHECK_EQ(offer_again(0), ATTEMPT_WRITE);
    CHECK_EQ(m.reads_count, 1);
}

TEST(a_write_of_the_gateway_shows_the_end_unless_another_one_has_written) {
    for (int other = 0; other < 2; other++) {
        begin_with_one_batch();
        m.count += other;
        m.now_us += NEW_END_US;
        CHECK_EQ(offer(0, 1, 2), ATTEMPT_WRITE);

        struct batch_attempt a = attempt_of(2, 0, &m);
        CHECK_EQ(last_batches_judge(&(struct last_batches){0}, &m.tail[0], &a),
                 other ? ATTEMPT_READ_END : ATTEMPT_WRITE);
    }
}

TEST(after_the_start_of_a_single_gateway_a_producer_continues_without_a_read_of_its_own) {
    begin_with_one_batch();
    CHECK_EQ(offer(1, 2, 0), ATTEMPT_REPEATED);

    struct batch_attempt a = attempt_of(2, 2, &m);
    CHECK_EQ(last_batches_judge(&m.last[1], &m.tail[1], &a), ATTEMPT_READ_END);
    a.is_cluster = false;
    CHECK_EQ(last_batches_judge(&m.last[1], &m.tail[1], &a), ATTEMPT_WRITE);
}

TEST(a_retry_on_the_old_connection_is_recognized_in_a_new_term_or_while_cut_off) {
    for (int is_cut_off = 0; is_cut_off < 2; is_cut_off++) {
        begin_with_one_batch();
        CHECK_EQ(offer(1, 2, 2), ATTEMPT_WRITE);

        struct batch_attempt a = attempt_of(1, 2, &m);
        a.is_cut_off = is_cut_off;
        a.term += !is_cut_off;
        CHECK_EQ(offer_attempt(0, a), ATTEMPT_REPEATED);
    }
}

TEST(a_response_that_comes_after_the_read_of_its_batch_does_not_make_that_batch_missing) {
    begin_with_one_batch();
    struct batch_attempt first = attempt_of(1, 2, &first), retry = attempt_of(2, 2, &retry);
    CHECK_EQ(model_judge(0, &first, false), ATTEMPT_WRITE);
    m.sequences[m.count++] = 2;

    retry.wanted = (struct number_range){2, 4};
    model_read(0, &retry, ATTEMPT_READ_BATCH);
    last_batches_end(&m.last[0], &m.tail[0], &first, true, 2);
    CHECK_EQ(model_judge(0, &retry, false), ATTEMPT_REPEATED);
}

TEST(a_gap_is_refused_until_the_producer_repeats_it_first) {
    begin_with_one_batch();
    CHECK_EQ(offer(0, 1, 4), ATTEMPT_REFUSED);
    CHECK_EQ(offer(0, 1, 0), ATTEMPT_REPEATED);
    CHECK_EQ(offer_again(4), ATTEMPT_REFUSED);
    CHECK_EQ(offer_again(4), ATTEMPT_WRITE);

    CHECK_EQ(offer(0, 2, 8), ATTEMPT_REFUSED);
    CHECK_EQ(offer(0, 3, 8), ATTEMPT_REFUSED);
}

TEST(a_batch_of_a_former_epoch_is_refused_once) {
    begin_with_one_batch();
    m.last[0].is_fenced = true;
    CHECK_EQ(offer(0, 1, 2), ATTEMPT_REFUSED);
    CHECK_EQ(offer_again(2), ATTEMPT_WRITE);
}

TEST(an_unknown_producer_is_not_refused_while_active_ones_are_removed) {
    m = (struct model_log){0};
    struct batch_attempt a = attempt_of(1, 8, &m);
    a.is_crowded = true;
    CHECK_EQ(offer_attempt(0, a), ATTEMPT_WRITE);
}

TEST(a_batch_from_before_the_sequence_has_wrapped_is_no_first_attempt) {
    begin_with_one_batch();
    struct batch_attempt a = attempt_of(2, 0, &m);
    m.tail[0].end = (int64_t)INT32_MAX + 1;
    m.tail[0].end_us = a.arrived_us + 1;
    range_set_add(&m.tail[0].known, (struct number_range){0, m.tail[0].end});
    CHECK_EQ(offer_attempt(0, a), ATTEMPT_REFUSED);
}

/* ---- histories: the batches of closed connections arrive at any later time ---- */

struct model_connection {
    int32_t next, end; /* batches that the gateway has not answered */
    int32_t writing;   /* how many of them are in flight to Iggy */
    bool has_failed;   /* the next batch */
};

static struct retry_history {
    uint32_t seed, random;
    struct model_connection all[CONNECTIONS];
    int32_t open;  /* the producer's connection */
    int32_t acked; /* number of batches */
    int gateway;
} h;

static int32_t below(int32_t limit) {
    h.random = h.random * 1664525 + 1013904223;
    return (int32_t)(h.random >> 8) % limit;
}

/* The sequence numbers wrap inside a batch. */
static struct batch_attempt attempt_on(const struct model_connection *c, int32_t batch) {
    return attempt_of((uint64_t)(c - h.all) + 1, sequence_plus(INT32_MAX - BATCHES, (int64_t)batch * 2), c);
}

/* The batches after a failed one fail too (G-6). The producer sends them again on its open connection. */
static void model_end_write(struct model_connection *c, bool is_stored, bool is_confirmed) {
    for (int32_t i = 0; i < c->writing; i++) {
        const struct batch_attempt a = attempt_on(c, c->next + i);
        if (is_stored && c->next + i != m.count)
            fail_msg("seed %u: batch %d is stored where %d is next", h.seed, c->next + i, m.count);

        if (is_stored)
            model_store(h.gateway, &a, is_confirmed);
        else
            last_batches_end(&m.last[h.gateway], &m.tail[h.gateway], &a, false, -1);
    }

    if (is_stored && is_confirmed)
        c->next += c->writing;
    else
        c->end = c->next;
    c->has_failed = !is_stored || !is_confirmed;
    c->writing = 0;
}

static void model_begin(struct model_connection *c) {
    struct batch_attempt a = attempt_on(c, c->next + c->writing);
    const bool joins = c->writing > 0;
    a.begins_retry = c->has_failed && !joins;
    const enum attempt_verdict verdict = model_judge(h.gateway, &a, joins);

    if (verdict == ATTEMPT_WRITE) {
        c->writing++;
    } else if (verdict == ATTEMPT_REPEATED && !joins) {
        c->has_failed = false;
        if (a.repeated.last_offset / 2 != c->next++)
            fail_msg("seed %u: a retry gets the offset of another batch", h.seed);
    } else if (verdict == ATTEMPT_REFUSED && !joins) {
        if (c == &h.all[h.open] && m.count > 0)
            fail_msg("seed %u: a batch of the open connection is refused", h.seed);
        c->has_failed = true;
        c->end = c->next;
    }
}

/* The gateway loses its connections, and perhaps its memory. The producer goes to any gateway. */
static void model_take_over(void) {
    for (int32_t i = 0; i <= h.open; i++)
        model_end_write(&h.all[i], below(2) == 0, false);

    if (below(2) == 0) {
        m.last[h.gateway] = (struct last_batches){0};
        m.tail[h.gateway] = (struct partition_tail){0};
    }
    h.gateway = below(GATEWAYS);
}

static void model_step(void) {
    struct model_connection *open = &h.all[h.open];
    if (open->end < BATCHES && open->end - h.acked < LAST_BATCHES_MAX)
        open->end++;
    if (h.acked < open->next && below(2) == 0)
        h.acked++;
    if (h.open + 1 < CONNECTIONS && below(20) == 0) {
        if (below(3) == 0)
            model_take_over();
        h.all[++h.open] = (struct model_connection){h.acked, h.acked, 0, false};
    }
    m.now_us += below(50000);

    struct model_connection *c = &h.all[below(2) == 0 ? h.open : below(h.open + 1)];
    if (c->writing > 0 && below(2) == 0)
        model_end_write(c, below(8) > 0, below(8) > 0);
    else if (c->next + c->writing < c->end)
        model_begin(c);
}

TEST(histories_of_retries_store_each_batch_once_and_in_order) {
    const uint64_t first = test_number("PRODUCER_SEED", 1), count = test_number("RETRY_HISTORIES", 2000);
    for (uint64_t seed = first; seed < first + count; seed++) {
        m = (struct model_log){0};
        h = (struct retry_history){.seed = (uint32_t)seed, .random = (uint32_t)seed};

        for (int steps = 0; h.acked < BATCHES; steps++) {
            if (steps == 100000)
                fail_msg("seed %u: no end", h.seed);
            model_step();
        }
        CHECK_EQ(m.count, BATCHES);
    }
}
