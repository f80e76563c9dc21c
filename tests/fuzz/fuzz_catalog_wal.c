/* SQLite's write-ahead log and the witness, as the start, backup and verify read them. */
#include "base/mem.h"
#include "store/catalog/catalog_wal.h"
#include "store/catalog/catalog_witness.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size) {
    struct file_image wal = {mem_take(size), size}, db = {0};
    if (!wal.bytes)
        return 0;
    memcpy(wal.bytes, data, size);

    ASSERT_ALWAYS(catalog_witness_decode(data, size) >= -1);
    ASSERT_ALWAYS(!catalog_witness_is_torn(data, size, 1) || size == CATALOG_WITNESS_BYTES);
    ASSERT_ALWAYS(catalog_witness_is_torn(data, size, INT64_MAX) || !catalog_witness_is_torn(data, size, 1));

    bool is_damaged = false;
    const enum status st = catalog_wal_apply(&wal, &db, &is_damaged);
    ASSERT_ALWAYS(st ? db.len == 0 : db.len % 512 == 0);

    mem_free(wal.bytes);
    mem_free(db.bytes);
    return 0;
}
