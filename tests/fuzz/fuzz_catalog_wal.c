/* SQLite's write-ahead log, as backup and verify read it. */
#include "base/mem.h"
#include "store/catalog/catalog_wal.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size) {
    struct file_image wal = {mem_take(size), size}, db = {0};
    if (!wal.bytes)
        return 0;
    memcpy(wal.bytes, data, size);

    const enum status st = catalog_wal_apply(&wal, &db);
    ASSERT_ALWAYS(st ? db.len == 0 : db.len % 512 == 0);

    mem_free(wal.bytes);
    mem_free(db.bytes);
    return 0;
}
