#include "backend/iggy/topic_log/table_kind.h"

#include "backend/iggy/groups/offsets_kind.h"
#include "testing/test.h"

enum { ROWS = 1000, ROW_BYTES = 100, NAME_BYTES = 3000 };

static struct {
    bool is_copied[ROWS];
    int32_t visits;
} walked;

static enum status row_copy(const struct log_rows *, size_t number, struct log_copies *out) {
    static const uint8_t payload[ROW_BYTES - LOG_MESSAGE_OVERHEAD];
    walked.visits++;
    if (walked.is_copied[number])
        return ST_OK;

    walked.is_copied[number] = out->bytes + ROW_BYTES <= out->bytes_max;
    return log_copies_add(out, (struct bytes){payload, sizeof payload});
}

/* Returns the number of copies. */
static int32_t walk_step(size_t *rows_left) {
    struct log_copies copies;
    log_copies_init(&copies, 10 * ROW_BYTES + ROW_BYTES / 2);
    copies.rows_left = *rows_left;
    CHECK_EQ(log_copies_walk(&copies, &(struct log_rows){.count = ROWS, .copy = row_copy}), ST_OK);

    const int32_t count = copies.count;
    *rows_left = copies.rows_left;
    log_copies_release(&copies);
    return count;
}

TEST(copies_continue_at_the_last_row_and_end_with_a_look_at_all_rows) {
    size_t rows_left = 0;
    for (int32_t i = 0; i < ROWS / 10; i++)
        CHECK_EQ(walk_step(&rows_left), 10);
    CHECK_EQ(walk_step(&rows_left), 0);
    CHECK(walked.visits < 3 * ROWS);

    walked.is_copied[0] = false;
    rows_left = ROWS / 2;
    CHECK_EQ(walk_step(&rows_left), 1);
}

static void group_fill(struct offsets_table *table, struct str group, uint32_t partitions) {
    static uint8_t flat[LOG_COPIES_BYTES];
    const struct topic_incarnation topic = {{"t", 1}, 1, 1};
    struct offsets_message message;
    CHECK_EQ(offsets_message_begin(&message, group), ST_OK);
    for (uint32_t p = 0; p < partitions; p++)
        CHECK_EQ(offsets_message_put(&message, &topic, p, p), ST_OK);

    offsets_message_end(&message);
    wbuf_flatten(&message.out, flat);
    CHECK_EQ(offsets_table_apply(table, (struct bytes){flat, (int32_t)message.out.bytes}), ST_OK);
    offsets_message_release(&message);
}

TEST(copies_of_offsets_fit_a_small_append) {
    static char name[NAME_BYTES];
    struct offsets_table table = {.bytes = 0}, shadow = {.bytes = 0};
    memset(name, 'g', sizeof name);
    for (int32_t len = 1; len < NAME_BYTES; len += NAME_BYTES / 10)
        group_fill(&table, (struct str){name, len}, len % 7 == 0 ? 2 : ROWS);

    size_t rows_left = 0;
    for (int32_t count = 1, steps = 0; count > 0; steps++) {
        struct log_copies copies;
        log_copies_init(&copies, (int64_t)2 * NAME_BYTES);
        copies.rows_left = rows_left;
        CHECK_EQ(offsets_table_kind.copy(&table, &shadow, &copies), ST_OK);
        CHECK(copies.bytes <= (int64_t)2 * NAME_BYTES && steps < ROWS);

        for (count = 0; count < copies.count; count++)
            CHECK_EQ(offsets_table_apply(&shadow, copies.items[count]), ST_OK);
        rows_left = copies.rows_left;
        log_copies_release(&copies);
    }

    CHECK_EQ(shadow.bytes, table.bytes);
    offsets_table_clear(&table);
    offsets_table_clear(&shadow);
}
