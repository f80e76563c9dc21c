/* Any bytes as a message of group_locks. The copies of the resulting table must rebuild it. */
#include "backend/iggy/locks/lock_table.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static void table_check_copies(const struct lock_table *table) {
    struct lock_table shadow = {};
    struct log_copies copies;
    log_copies_init(&copies, LOG_COPIES_BYTES);
    ASSERT_ALWAYS(lock_table_kind.copy(table, &shadow, &copies) == ST_OK);

    for (int32_t i = 0; i < copies.count; i++)
        ASSERT_ALWAYS(lock_table_kind.apply(&shadow, copies.items[i]) == ST_OK);
    ASSERT_ALWAYS(shadow.rows.count == table->rows.count && shadow.bytes == table->bytes);

    log_copies_release(&copies);
    lock_table_kind.release(&shadow);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size) {
    const struct bytes payload = {data, (int32_t)size};
    struct lock_table table = {};

    /* A row with zeros as its key and 1 as its version is easy to hit. */
    const struct lock_change first = {LOCK_SET, LOCK_VERSION_NONE, {.version = 1, .holder = {STR("a"), 0}}};
    uint8_t bytes[LOCK_MESSAGE_BYTES_MAX];
    ASSERT_ALWAYS(lock_table_kind.apply(&table, lock_change_write(&first, bytes)) == ST_OK);

    (void)lock_table_kind.check_copy(&table, payload);
    const enum status st = lock_table_kind.apply(&table, payload);
    ASSERT_ALWAYS(st == ST_OK ? table.rows.count <= 2 : table.rows.count == 1);

    table_check_copies(&table);
    lock_table_kind.release(&table);
    return 0;
}
