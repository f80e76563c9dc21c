/* A model of a journal under an even load, which follows the plan. */
#include "testing/test.h"

#include "store/journal/journal_plan.h"

#define MIB             ((int64_t)1 << 20)
#define STEP_BYTES      (128 << 10)
#define TWO_FILES_BYTES (JOURNAL_FILES_MIN * (int64_t)JOURNAL_FILE_BYTES_MAX)

struct model {
    struct journal_plan plan;
    int32_t partitions_count, entry_bytes; /* of the load */
    int32_t step_syncs_count;              /* that a checkpoint makes while STEP_BYTES are written */

    bool is_recycled[JOURNAL_FILES_MAX]; /* by the running checkpoint */
    int32_t left_count;                  /* of its syncs */

    int64_t syncs_count, stalls_count, refusals_count, peak_bytes, peak_entries_count;
};

static struct model model_of(int32_t partitions_count) {
    struct model m = {.plan.free_bytes = INT64_MAX,
                      .partitions_count = partitions_count,
                      .entry_bytes = 1024,
                      .step_syncs_count = 6}; /* 500 syncs in a second, at 10 MB/s */
    for (int i = 0; i < JOURNAL_FILES_MIN; i++)
        m.plan.files[i] = (struct planned_file){.state = JOURNAL_READY, .size_bytes = JOURNAL_FILE_BYTES_MIN};
    return m;
}

static struct planned_file *first_file(struct model *m, enum journal_state state) {
    for (int i = 0; i < JOURNAL_FILES_MAX; i++)
        if (m->plan.files[i].state == state)
            return &m->plan.files[i];
    return NULL;
}

static int64_t total_bytes(const struct model *m) {
    int64_t bytes = 0;
    for (int i = 0; i < JOURNAL_FILES_MAX; i++)
        bytes += m->plan.files[i].size_bytes;
    return bytes;
}

static void write_step(struct model *m) {
    struct planned_file *f = first_file(m, JOURNAL_CURRENT);
    if (!f)
        f = first_file(m, JOURNAL_READY);
    if (!f) {
        m->stalls_count++;
        return;
    }

    const int32_t count = STEP_BYTES / m->entry_bytes, seen = m->plan.partitions_count + count;
    m->plan.partitions_count = seen < m->partitions_count ? seen : m->partitions_count;
    f->entries_count += count;
    f->used_bytes += STEP_BYTES;
    f->idle_ms = 0;
    f->state = f->used_bytes == f->size_bytes ? JOURNAL_CLOSED : JOURNAL_CURRENT;

    if (f->state == JOURNAL_CLOSED && first_file(m, JOURNAL_READY))
        first_file(m, JOURNAL_READY)->state = JOURNAL_CURRENT;
}

static void resize(struct model *m) {
    for (int i; (i = journal_plan_surplus(&m->plan)) >= 0;) {
        CHECK_EQ(m->plan.files[i].state, JOURNAL_READY);
        m->plan.files[i] = (struct planned_file){0};
    }

    int32_t bytes = 0;
    const enum journal_growth growth = journal_plan_growth(&m->plan, &bytes);
    m->refusals_count += growth == GROWTH_NO_SPACE;
    if (growth == GROWTH_DUE)
        *first_file(m, JOURNAL_ABSENT) = (struct planned_file){.state = JOURNAL_READY, .size_bytes = bytes};
}

static void checkpoint_step(struct model *m) {
    if (m->left_count <= 0 && journal_plan_needs_checkpoint(&m->plan)) {
        for (int i = 0; i < JOURNAL_FILES_MAX; i++)
            m->is_recycled[i] = m->plan.files[i].state == JOURNAL_CLOSED;
        m->left_count = m->plan.last_partitions_count = m->plan.partitions_count;
        m->syncs_count += m->left_count;
        m->plan.partitions_count = 0;
    }

    m->left_count -= m->left_count > 0 ? m->step_syncs_count : 0;
    for (int i = 0; m->left_count <= 0 && i < JOURNAL_FILES_MAX; i++) {
        struct planned_file *f = &m->plan.files[i];
        if (m->is_recycled[i])
            *f = (struct planned_file){.state = JOURNAL_READY,
                                       .size_bytes = f->size_bytes << journal_plan_doubles(&m->plan, i),
                                       .idle_ms = f->idle_ms};
        m->is_recycled[i] = false;
    }
}

static void run(struct model *m, int64_t bytes) {
    for (int64_t done = 0; done < bytes; done += STEP_BYTES) {
        write_step(m);
        resize(m);
        checkpoint_step(m);

        int64_t entries_count = 0;
        for (int i = 0; i < JOURNAL_FILES_MAX; i++)
            entries_count += m->plan.files[i].entries_count;
        if (entries_count > m->peak_entries_count)
            m->peak_entries_count = entries_count;
        if (total_bytes(m) > m->peak_bytes)
            m->peak_bytes = total_bytes(m);
    }
}

static void run_without_load(struct model *m, int64_t ms) {
    for (int i = 0; i < JOURNAL_FILES_MAX; i++)
        m->plan.files[i].idle_ms += ms;
    do {
        resize(m);
        checkpoint_step(m);
    } while (m->left_count > 0);
    resize(m);
}

TEST(a_new_journal_never_stalls_and_needs_one_sync_for_64_kib) {
    const int32_t counts[] = {100, 300, 600, 1000, 3000, 4000};
    for (size_t i = 0; i < COUNT_OF(counts); i++) {
        struct model m = model_of(counts[i]);
        run(&m, 1024 * MIB);

        CHECK_EQ(m.stalls_count, 0);
        CHECK_EQ(m.refusals_count, 0);
        CHECK(m.syncs_count > 0 && m.syncs_count <= 1024 * MIB / JOURNAL_PARTITION_BYTES);
    }
}

TEST(the_journal_has_a_limit_for_any_number_of_partitions) {
    struct model m = model_of(100000);
    run(&m, 1024 * MIB);
    CHECK(m.peak_bytes > JOURNAL_BYTES_MAX - JOURNAL_FILE_BYTES_MAX && m.peak_bytes <= JOURNAL_BYTES_MAX);
    CHECK_EQ(m.refusals_count, 0);
}

TEST(a_journal_of_few_partitions_has_two_files) {
    struct model m = model_of(16);
    run(&m, 256 * MIB);
    CHECK_EQ(m.peak_bytes, TWO_FILES_BYTES);
    CHECK_EQ(first_file(&m, JOURNAL_ABSENT) - m.plan.files, JOURNAL_FILES_MIN);
}

TEST(small_entries_hasten_the_checkpoint_of_the_journal) {
    struct model m = model_of(4000);
    m.entry_bytes = 128;
    m.step_syncs_count = 48; /* the same time for an entry */
    run(&m, 512 * MIB);
    CHECK_EQ(m.stalls_count, 0);
    CHECK(m.peak_entries_count < 1000000);
}

TEST(the_journal_shrinks_when_fewer_partitions_are_written) {
    struct model m = model_of(4000);
    run(&m, 600 * MIB);
    CHECK(total_bytes(&m) > 4 * TWO_FILES_BYTES);

    m.partitions_count = 10;
    run(&m, 400 * MIB);
    CHECK_EQ(total_bytes(&m), TWO_FILES_BYTES);
    CHECK_EQ(m.stalls_count, 0);
}

TEST(an_idle_journal_shrinks_and_grows_again_without_a_stall) {
    struct model m = model_of(4000);
    run(&m, 700 * MIB);
    run_without_load(&m, JOURNAL_IDLE_MS - 1);
    CHECK(total_bytes(&m) > 4 * TWO_FILES_BYTES);

    run_without_load(&m, 1);
    CHECK_EQ(total_bytes(&m), TWO_FILES_BYTES);
    run(&m, 600 * MIB);
    CHECK_EQ(m.stalls_count, 0);
}

TEST(the_journal_takes_a_share_of_the_free_space_and_gives_it_back) {
    struct model m = model_of(4000);
    m.plan.free_bytes = 4096 * MIB;
    run(&m, 600 * MIB);
    CHECK(m.peak_bytes > TWO_FILES_BYTES && m.peak_bytes <= (m.plan.free_bytes + m.peak_bytes) / 32);
    CHECK(m.refusals_count > 0);

    m.plan.is_disk_full = true;
    run_without_load(&m, 0);
    run_without_load(&m, 0); /* a checkpoint may have been running */
    CHECK(total_bytes(&m) <= TWO_FILES_BYTES);
}
