/*
 * A block of the journal, and the name of a file. The checksum is skipped, so that the entries are reached.
 */
#include "base/mem.h"
#include "store/journal/journal_format.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static void check_name(const uint8_t *data, size_t size) {
    char again[JOURNAL_NAME_BYTES];
    uint64_t seed;
    char *name = mem_text((struct str){(const char *)data, (int32_t)size});

    if (name && journal_seed_of_name(name, &seed)) {
        journal_name(seed, again);
        ASSERT_ALWAYS(strcmp(name, again) == 0);
    }
    mem_free(name);
}

/* Each entry lies within the block, and is written again as it was. */
static void check_entries(struct bytes left) {
    struct journal_range range;
    for (struct bytes before = left; journal_entry_read(&left, &range); before = left) {
        uint8_t again[JOURNAL_ENTRY_HEADER_BYTES];
        journal_entry_write(again, &range);
        ASSERT_ALWAYS(memcmp(again, before.ptr, sizeof again) == 0);
        ASSERT_ALWAYS(left.len >= 0 && left.len == before.len - JOURNAL_ENTRY_HEADER_BYTES - range.bytes);
    }
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size) {
    check_name(data, size);

    const int32_t used = size >= JOURNAL_BLOCK_HEADER_BYTES ? journal_block_used(data) : 0;
    if (used == 0 || (size_t)used > size)
        return 0;

    (void)journal_block_is_good(data, used, 1, 0);
    check_entries((struct bytes){data + JOURNAL_BLOCK_HEADER_BYTES, used - JOURNAL_BLOCK_HEADER_BYTES});
    return 0;
}
