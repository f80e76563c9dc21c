/* The list of a backup's files. The input is also read with a correct checksum, so that its entries count. */
#define XXH_INLINE_ALL
#include <xxhash.h>

#include "base/le.h"
#include "base/mem.h"
#include "store/backup_list.h"
#include "store/file_kinds.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static enum status take_file(void *, const char *path, int64_t) {
    ASSERT_ALWAYS(strlen(path) < PARTITION_PATH_BYTES);
    return ST_OK;
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size) {
    uint8_t *bytes = mem_take(size + 8);
    if (!bytes)
        return 0;
    memcpy(bytes, data, size);
    le_set64(bytes + size, XXH3_64bits(bytes, size));

    for (size_t len = size; len <= size + 8; len += 8) {
        const enum status st = backup_list_read(&(struct file_image){bytes, len}, take_file, NULL);
        ASSERT_ALWAYS(st == ST_OK || st == ST_CORRUPT);
    }
    mem_free(bytes);
    return 0;
}
