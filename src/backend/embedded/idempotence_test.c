/* Batches of idempotent Kafka producers on the embedded log. D1-13. */
#include <fcntl.h>
#include <glob.h>
#include <signal.h>
#include <sys/resource.h>
#include <unistd.h>

#include "backend/embedded/embedded_impl.h"
#include "backend/embedded/rig_test.h"
#include "base/mem.h"
#include "store/partition_state.h"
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

/* Append a batch of two records. *offset gets the offset of the first. */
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

/* As aiokafka does it. */
TEST(after_a_final_refusal_the_retry_of_a_later_batch_is_not_held_back) {
    struct rig rig;
    const int32_t half = RIG_MESSAGE_BYTES / 2;
    open_orders(&rig, test_dir());
    CHECK_EQ(send_one(&rig, (struct sent){.sequence = 0, .value_bytes = half}), ST_TOO_BIG);
    CHECK_EQ(send_one(&rig, (struct sent){.sequence = 2}), ST_TIMED_OUT);
    CHECK_EQ(send_one(&rig, (struct sent){.sequence = 4}), ST_TIMED_OUT);
    CHECK_EQ(send_one(&rig, (struct sent){.sequence = 2}), ST_OK);
    CHECK_EQ(send_one(&rig, (struct sent){.sequence = 4}), ST_OK);

    CHECK_EQ(send_one(&rig, (struct sent){.sequence = 6, .value_bytes = half}), ST_TOO_BIG);
    CHECK_EQ(send_one(&rig, (struct sent){.sequence = 8}), ST_TIMED_OUT);
    CHECK_EQ(send_one(&rig, (struct sent){.sequence = 8}), ST_BAD_SEQUENCE);
    rig_close(&rig);
}

TEST(after_a_final_refusal_no_batch_passes_a_retry_that_is_refused_again) {
    struct rig rig;
    open_orders(&rig, test_dir());
    CHECK_EQ(send_one(&rig, (struct sent){.sequence = 0, .value_bytes = RIG_MESSAGE_BYTES / 2}), ST_TOO_BIG);
    for (int attempt = 0; attempt < 3; attempt++) {
        CHECK_EQ(send_one(&rig, (struct sent){.sequence = 2, .has_bad_crc = true}), ST_BAD_CRC);
        CHECK_EQ(send_one(&rig, (struct sent){.sequence = 4}), ST_TIMED_OUT);
    }

    CHECK_EQ(send_one(&rig, (struct sent){.sequence = 2}), ST_OK);
    CHECK_EQ(send_one(&rig, (struct sent){.sequence = 4}), ST_OK);
    rig_close(&rig);
}

/* As Java does it: the second batch is still in flight when it gets sequence 0 of the new epoch. */
TEST(a_batch_of_a_new_epoch_does_not_pass_a_refused_one_that_was_renumbered) {
    struct rig rig;
    open_orders(&rig, test_dir());
    CHECK_EQ(send_one(&rig, (struct sent){.count = 1, .value_bytes = RIG_MESSAGE_BYTES}), ST_TOO_BIG);
    CHECK_EQ(send_one(&rig, (struct sent){.sequence = 1}), ST_TIMED_OUT);
    CHECK_EQ(send_one(&rig, (struct sent){.sequence = 2, .epoch = 1}), ST_TIMED_OUT);
    CHECK_EQ(send_one(&rig, (struct sent){.sequence = 4, .epoch = 1}), ST_TIMED_OUT);

    for (int32_t sequence = 0; sequence <= 4; sequence += 2)
        CHECK_EQ(send_one(&rig, (struct sent){.sequence = sequence, .epoch = 1}), ST_OK);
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

    /* A retry that begins with the second batch ends its wait. */
    refused_batches_note(&r, &append, &second, ST_TIMED_OUT, 1000);
    CHECK(!refused_batches_precede(&r, &append, &second, 1000));

    refused_batches_release(&r);
    scratch_release(&memory[0]);
    scratch_release(&memory[1]);
}

/* ---- saved states ---- */

/* Valid until the rig is closed. */
static struct partition *orders(struct rig *rig) {
    struct topic *t = store_topic_find(embedded_store(rig->backend), STR("kafka"), STR("orders"));
    struct partition *p = topic_partition(t, 0);
    topic_unref(t);
    CHECK_EQ(partition_open(p, NULL), ST_OK);
    return p;
}

static void restart(struct rig *rig, const char *dir) {
    rig_close(rig);
    rig_open(rig, dir, false);
}

static void check_repeated(struct rig *rig, int32_t sequence, int64_t first_offset) {
    const int64_t end = partition_end(orders(rig));
    int64_t offset;
    CHECK_EQ(append_idempotent(rig, sequence, &offset), ST_OK);
    CHECK_EQ(offset, first_offset);
    CHECK_EQ(partition_end(orders(rig)), end);
}

/* Change one bit of the partition's first file that has this ending. */
static void flip(const char *dir, const char *ending, off_t position) {
    char pattern[256];
    glob_t found;
    uint8_t byte;
    snprintf(pattern, sizeof pattern, "%s/topics/*/*/0/*.%s", dir, ending);
    CHECK_EQ(glob(pattern, 0, NULL, &found), 0);
    const int fd = open(found.gl_pathv[0], O_RDWR);
    globfree(&found);

    CHECK_EQ(pread(fd, &byte, 1, position), 1);
    byte ^= 1;
    CHECK_EQ(pwrite(fd, &byte, 1, position), 1);
    close(fd);
}

TEST(a_producer_is_known_after_a_restart_when_all_its_records_are_deleted) {
    struct rig rig;
    const char *dir = test_dir();
    open_orders(&rig, dir);
    CHECK_EQ(send_one(&rig, (struct sent){.sequence = 0}), ST_OK);

    /* The second purge needs the states before any batch has loaded them. */
    for (int32_t sequence = 2; sequence <= 4; sequence += 2) {
        CHECK_EQ(send_one(&rig, (struct sent){.sequence = sequence}), ST_OK);
        if (sequence == 4)
            restart(&rig, dir);
        CHECK_EQ(partition_drop(orders(&rig), -1, NULL), ST_OK);
        restart(&rig, dir);

        CHECK_EQ(partition_stored_start(orders(&rig)), sequence + 2);
        check_repeated(&rig, sequence, sequence);
        CHECK_EQ(send_one(&rig, (struct sent){.sequence = sequence + 4}), ST_BAD_SEQUENCE);
    }
    rig_close(&rig);
}

TEST(the_states_of_a_partition_with_unnumbered_appends_are_saved_without_reading_those) {
    struct rig rig;
    const char *dir = test_dir();
    struct store_damage damage;
    open_orders(&rig, dir);
    CHECK_EQ(send_one(&rig, (struct sent){.sequence = 0}), ST_OK);
    CHECK_EQ(partition_drop(orders(&rig), -1, NULL), ST_OK);
    restart(&rig, dir);

    struct partition *p = orders(&rig);
    while (partition_size_bytes(p) < PRODUCERS_LAG_BYTES)
        append_records(&rig, "orders", 0, 1, 1000000, TIMESTAMP_MS);
    flip(dir, "log", 1000); /* a read would find this */
    rig_stop(&rig);
    CHECK_EQ(partition_state_lag_bytes(p), 0);
    CHECK(!partition_damage(p, &damage));

    rig_release(&rig);
    rig_open(&rig, dir, false);
    check_repeated(&rig, 0, 0);
    rig_close(&rig);
}

TEST(loading_passes_each_damaged_batch_and_no_whole_one) {
    struct rig rig;
    const char *dir = test_dir();
    int64_t positions[6];
    open_orders(&rig, dir);
    for (int32_t i = 0; i < 6; i++) {
        positions[i] = partition_size_bytes(orders(&rig));
        CHECK_EQ(send_one(&rig, (struct sent){.sequence = i * 100, .count = 100}), ST_OK);
    }
    append_records(&rig, "orders", 0, 1, 1048000, TIMESTAMP_MS); /* seals the segment */
    rig_close(&rig);

    flip(dir, "log", positions[1] + 20);  /* a header */
    flip(dir, "log", positions[3] + 200); /* a payload */
    flip(dir, "log", positions[5] + 200); /* the last batch of the producer, and of the segment */
    rig_open(&rig, dir, false);
    for (int32_t sequence = 0; sequence < 600; sequence += 200) {
        struct sent again = {.sequence = sequence, .count = 100};
        send_together(&rig, &again, 1);
        CHECK_EQ(again.offset, sequence);
    }

    /* The producer may skip the damaged batch, but not a refused one. */
    CHECK_EQ(send_one(&rig, (struct sent){.sequence = 600, .has_bad_crc = true}), ST_BAD_CRC);
    CHECK_EQ(send_one(&rig, (struct sent){.sequence = 602}), ST_TIMED_OUT);
    CHECK_EQ(send_one(&rig, (struct sent){.sequence = 600}), ST_OK);
    rig_close(&rig);
}

TEST(damaged_states_are_rebuilt_from_the_log_with_a_warning_and_saved_again) {
    struct rig rig;
    const char *dir = test_dir();
    open_orders(&rig, dir);
    CHECK_EQ(send_one(&rig, (struct sent){.sequence = 0}), ST_OK);
    CHECK_EQ(partition_state_save(orders(&rig)), ST_OK);
    rig_close(&rig);
    flip(dir, "producers", 40);

    const int64_t warnings = log_lines(LOG_WARN);
    for (int start = 0; start < 2; start++) {
        rig_open(&rig, dir, false);
        check_repeated(&rig, 0, 0);
        struct partition *p = orders(&rig);
        rig_stop(&rig);
        CHECK_EQ(partition_state_lag_bytes(p), 0);
        rig_release(&rig);
    }
    CHECK(log_lines(LOG_WARN) > warnings);
}

TEST(a_failed_write_undoes_only_its_own_batches) {
    struct rig rig;
    struct rlimit before;
    open_orders(&rig, test_dir());
    CHECK_EQ(send_one(&rig, (struct sent){.sequence = 0}), ST_OK);

    struct sent all[] = {{.sequence = 2, .value_bytes = 100000}, {.sequence = 4}};
    rig_await_upkeep(&rig);
    signal(SIGXFSZ, SIG_IGN);
    CHECK_EQ(getrlimit(RLIMIT_FSIZE, &before), 0);
    CHECK_EQ(setrlimit(RLIMIT_FSIZE, &(struct rlimit){100000, before.rlim_max}), 0);
    send_together(&rig, all, 2);
    CHECK_EQ(setrlimit(RLIMIT_FSIZE, &before), 0);
    CHECK(all[0].status != ST_OK && all[1].status != ST_OK);

    CHECK(atomic_load(&writer_of(orders(&rig))->producers.is_loaded));
    check_repeated(&rig, 0, 0);
    send_together(&rig, all, 2);
    CHECK(all[0].offset == 2 && all[1].offset == 4);
    CHECK_EQ(partition_end(orders(&rig)), 6);
    rig_close(&rig);
}

TEST(no_loop_waits_while_the_states_are_locked) {
    struct rig rig;
    struct scratch memory = {0};
    struct turn turn;
    open_orders(&rig, test_dir());
    CHECK_EQ(send_one(&rig, (struct sent){.sequence = 0}), ST_OK);
    struct backend_append_part part = {.topic = STR("orders"),
                                       .records = build(&(struct sent){.sequence = 2}, &memory)};
    struct backend_append append = append_of(&rig, &part, 1);

    pthread_mutex_t *lock = &writer_of(orders(&rig))->producers.lock;
    pthread_mutex_lock(lock);
    CHECK_EQ(append_records(&rig, "orders", 0, 1, 10, TIMESTAMP_MS), 2);
    turn_start(&turn, &rig, 0, &append.op, &append, begin_append);
    make_topic(&rig, "other", 1); /* on the same loop */
    pthread_mutex_unlock(lock);

    turn_wait(&turn);
    CHECK_EQ(part.base_offset, 3);
    scratch_release(&memory);
    rig_close(&rig);
}
