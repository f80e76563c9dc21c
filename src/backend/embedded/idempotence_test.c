/* Batches of idempotent Kafka producers on the embedded log. D1-13. */
#include "backend/embedded/embedded_impl.h"
#include "backend/embedded/rig_test.h"
#include "base/mem.h"
#include "testing/test.h"
#include "wire/records.h"

#define PARTS_MAX 5

/* A batch of producer 77 for the topic "orders". */
struct sent {
    int32_t sequence;
    int16_t epoch;
    int32_t count;       /* of records; 0: two */
    int32_t value_bytes; /* of each */
    int32_t partition;
    bool has_bad_crc, is_late;
    enum status status; /* result */
    int64_t offset;     /* result */
};

static struct bytes build(const struct sent *s, struct scratch *out) {
    static const uint8_t zeros[RIG_MESSAGE_BYTES];
    struct batch_builder k;
    struct bytes made;
    CHECK_EQ(batch_builder_init(&k, out, TIMESTAMP_MS), ST_OK);
    k.producer_id = 77;
    k.producer_epoch = s->epoch;
    k.base_sequence = s->sequence;

    const struct bytes value = {zeros, s->value_bytes};
    for (int i = 0; i < (s->count ? s->count : 2); i++)
        CHECK_EQ(batch_builder_add(&k, TIMESTAMP_MS, -1, BYTES_NULL, value, NULL, 0), ST_OK);
    CHECK_EQ(batch_builder_finish(&k, 0, CODEC_NONE, NULL, &made), ST_OK);
    out->ptr[made.len - 1] ^= s->has_bad_crc;
    return made;
}

/* One call, so the later batches are in the writer's queue when the first one is checked. */
static void send_together(struct rig *rig, struct sent *all, int32_t count) {
    struct scratch memory[PARTS_MAX] = {0};
    struct backend_append_part parts[PARTS_MAX];
    for (int32_t i = 0; i < count; i++)
        parts[i] = (struct backend_append_part){
            .topic = STR("orders"), .partition = all[i].partition, .records = build(&all[i], &memory[i])};

    struct backend_append append = append_of(rig, parts, count);
    append.durable = true;
    if (all->is_late)
        append.deadline_ms = 0;
    RUN(rig, append, &append);

    for (int32_t i = 0; i < count; i++) {
        all[i].status = parts[i].status;
        all[i].offset = parts[i].base_offset;
        scratch_release(&memory[i]);
    }
}

static enum status send_one(struct rig *rig, struct sent s) {
    send_together(rig, &s, 1);
    return s.status;
}

/* Two records. What comes of it; *offset: where. */
static enum status append_idempotent(struct rig *rig, int32_t sequence, int64_t *offset) {
    struct sent s = {.sequence = sequence};
    send_together(rig, &s, 1);
    *offset = s.offset;
    return s.status;
}

static void open_orders(struct rig *rig, const char *dir) {
    rig_open(rig, dir, false);
    make_topic(rig, "orders", 1);
}

TEST(an_idempotent_kafka_batch_is_stored_once_and_in_order) { /* D1-13 */
    struct rig rig;
    int64_t offset;
    rig_open(&rig, test_dir(), false);
    make_topic(&rig, "orders", 1);
    CHECK_EQ(append_idempotent(&rig, 0, &offset), ST_OK);
    CHECK_EQ(append_records(&rig, "orders", 0, 1, 10, 5), 2); /* another's between them changes nothing */
    CHECK_EQ(append_idempotent(&rig, 2, &offset), ST_OK);
    CHECK_EQ(offset, 3);
    CHECK_EQ(append_idempotent(&rig, 0, &offset), ST_OK); /* again: where it is */
    CHECK_EQ(offset, 0);
    CHECK_EQ(append_idempotent(&rig, 6, &offset), ST_BAD_SEQUENCE);
    CHECK_EQ(append_idempotent(&rig, 1, &offset), ST_BAD_SEQUENCE);
    CHECK_EQ(offset, -1);
    CHECK_EQ(append_records(&rig, "orders", 0, 1, 10, 5), 5);
    rig_close(&rig);
}

TEST(an_idempotent_kafka_batch_is_known_after_a_restart_too) {
    struct rig rig;
    const char *dir = test_dir();
    int64_t offset;
    rig_open(&rig, dir, false);
    make_topic(&rig, "orders", 1);
    for (int32_t sequence = 0; sequence < 6; sequence += 2)
        CHECK_EQ(append_idempotent(&rig, sequence, &offset), ST_OK);
    rig_close(&rig);
    rig_open(&rig, dir, false);
    CHECK_EQ(append_idempotent(&rig, 8, &offset), ST_BAD_SEQUENCE);
    CHECK_EQ(append_idempotent(&rig, 2, &offset), ST_OK);
    CHECK_EQ(offset, 2);
    CHECK_EQ(append_idempotent(&rig, 6, &offset), ST_OK);
    CHECK_EQ(offset, 6);
    rig_close(&rig);
}

/* ---- after a refusal (G-6) ---- */

TEST(queued_batches_do_not_pass_a_refused_one_and_their_retries_are_stored_together) {
    struct rig rig;
    open_orders(&rig, test_dir());

    /* First the partition does not know the producer, then it does. */
    for (int32_t first = 10; first <= 16; first += 6) {
        struct sent all[] = {
            {.sequence = first, .has_bad_crc = true}, {.sequence = first + 2}, {.sequence = first + 4}};
        send_together(&rig, all, 3);
        CHECK_EQ(all[0].status, ST_BAD_CRC);
        CHECK_EQ(all[1].status, ST_TIMED_OUT);
        CHECK_EQ(all[2].status, ST_TIMED_OUT);

        all[0].has_bad_crc = false;
        send_together(&rig, all, 3);
        for (int32_t i = 0; i < 3; i++)
            CHECK_EQ(all[i].offset, all[i].sequence - 10);
    }
    CHECK(!refused_batches_exist(&embedded_of(rig.backend)->refused));
    rig_close(&rig);
}

TEST(a_batch_does_not_pass_one_that_has_timed_out) {
    struct rig rig;
    open_orders(&rig, test_dir());
    CHECK_EQ(send_one(&rig, (struct sent){.sequence = 0, .is_late = true}), ST_TIMED_OUT);
    CHECK_EQ(send_one(&rig, (struct sent){.sequence = 2}), ST_TIMED_OUT);
    CHECK_EQ(send_one(&rig, (struct sent){.sequence = 0}), ST_OK);
    CHECK_EQ(send_one(&rig, (struct sent){.sequence = 2}), ST_OK);
    rig_close(&rig);
}

TEST(a_batch_does_not_pass_one_that_came_before_its_topic) {
    struct rig rig;
    rig_open(&rig, test_dir(), false);
    CHECK_EQ(send_one(&rig, (struct sent){.sequence = 40}), ST_NOT_FOUND);

    make_topic(&rig, "orders", 2);
    CHECK_EQ(send_one(&rig, (struct sent){.sequence = 42}), ST_TIMED_OUT);
    CHECK_EQ(send_one(&rig, (struct sent){.sequence = 42, .partition = 1}), ST_OK);
    CHECK_EQ(send_one(&rig, (struct sent){.sequence = 40}), ST_OK);
    CHECK_EQ(send_one(&rig, (struct sent){.sequence = 42}), ST_OK);
    rig_close(&rig);
}

TEST(after_a_batch_that_is_too_large_a_producer_goes_on_with_its_halves_or_a_new_epoch) {
    struct rig rig;
    const int32_t half = RIG_MESSAGE_BYTES / 2;
    open_orders(&rig, test_dir());
    CHECK_EQ(send_one(&rig, (struct sent){.sequence = 0, .value_bytes = half}), ST_TOO_BIG);
    CHECK_EQ(send_one(&rig, (struct sent){.sequence = 2}), ST_TIMED_OUT);

    CHECK_EQ(send_one(&rig, (struct sent){.sequence = 0, .count = 1, .value_bytes = half}), ST_OK);
    CHECK_EQ(send_one(&rig, (struct sent){.sequence = 2}), ST_TIMED_OUT);
    CHECK_EQ(send_one(&rig, (struct sent){.sequence = 1, .count = 1, .value_bytes = half}), ST_OK);
    CHECK_EQ(send_one(&rig, (struct sent){.sequence = 2}), ST_OK);

    CHECK_EQ(send_one(&rig, (struct sent){.sequence = 4, .value_bytes = half}), ST_TOO_BIG);
    CHECK_EQ(send_one(&rig, (struct sent){.sequence = 0, .epoch = 1}), ST_OK);
    CHECK_EQ(send_one(&rig, (struct sent){.sequence = 6}), ST_FENCED);
    rig_close(&rig);
}

TEST(a_refused_repetition_does_not_delay_the_next_batch) {
    struct rig rig;
    open_orders(&rig, test_dir());
    CHECK_EQ(send_one(&rig, (struct sent){.sequence = 0}), ST_OK);
    CHECK_EQ(send_one(&rig, (struct sent){.sequence = 0, .is_late = true}), ST_TIMED_OUT);
    CHECK_EQ(send_one(&rig, (struct sent){.sequence = 2}), ST_OK);
    rig_close(&rig);
}

TEST(a_refusal_without_memory_for_its_entry_still_holds_the_later_batches_back) {
    struct refused_batches r = {0};
    struct scratch memory[2] = {0};
    const struct backend_append append = {0};
    const struct backend_append_part first = {.records = build(&(struct sent){.sequence = 0}, &memory[0])};
    const struct backend_append_part second = {.records = build(&(struct sent){.sequence = 2}, &memory[1])};
    refused_batches_init(&r);

    mem_fail_at(1);
    refused_batches_note(&r, &append, &first, ST_NO_MEMORY, 1000);
    mem_fail_at(0);
    CHECK(refused_batches_exist(&r));
    CHECK(!refused_batches_precede(&r, &append, &first, 1000));
    CHECK(refused_batches_precede(&r, &append, &second, 1000));
    CHECK(!refused_batches_precede(&r, &append, &second, 1000 + SEQUENCE_GAP_MS_MAX));

    refused_batches_release(&r);
    scratch_release(&memory[0]);
    scratch_release(&memory[1]);
}
