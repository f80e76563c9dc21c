#include "store/catalog/catalog_witness.h"

#include <assert.h>

#define XXH_INLINE_ALL
#include <xxhash.h>

#include "base/le.h"

enum { AT_COUNT = 8, AT_SUM = 16 };

void catalog_witness_encode(int64_t changes_count, uint8_t out[CATALOG_WITNESS_BYTES]) {
    static const uint8_t magic_and_version[AT_COUNT] = {'I', 'G', 'K', 'W', 1};
    assert(changes_count >= 0);

    memcpy(out, magic_and_version, AT_COUNT);
    le_set64(out + AT_COUNT, (uint64_t)changes_count);
    le_set64(out + AT_SUM, XXH3_64bits(out, AT_SUM));
}

int64_t catalog_witness_decode(const uint8_t *content, size_t size) {
    uint8_t expected[CATALOG_WITNESS_BYTES];
    const int64_t changes_count = size == sizeof expected ? (int64_t)le_get64(content + AT_COUNT) : -1;
    if (changes_count < 0)
        return -1;

    catalog_witness_encode(changes_count, expected);
    return memcmp(content, expected, sizeof expected) == 0 ? changes_count : -1;
}

static bool is_torn_write(const uint8_t content[CATALOG_WITNESS_BYTES], int64_t changes_count) {
    uint8_t before[CATALOG_WITNESS_BYTES], after[CATALOG_WITNESS_BYTES];
    catalog_witness_encode(changes_count - 1, before);
    catalog_witness_encode(changes_count, after);

    size_t written = 0;
    while (written < sizeof after && content[written] == after[written])
        written++;
    return memcmp(content + written, before + written, sizeof before - written) == 0;
}

bool catalog_witness_is_torn(const uint8_t *content, size_t size, int64_t changes_count) {
    if (size != CATALOG_WITNESS_BYTES || changes_count < 1)
        return false;

    /*
     * A tear inside the number field can lose a carry: 0x100 torn over 0x0ff reads as 0x000. So try the field's
     * value plus a carry into each byte, and the value itself.
     */
    const uint64_t number = le_get64(content + AT_COUNT);
    for (uint64_t carry = 1; carry != 0;) {
        carry <<= 8; /* 0 in the last round */
        const uint64_t written = number + carry;
        if (written >= 1 && written <= (uint64_t)changes_count && is_torn_write(content, (int64_t)written))
            return true;
    }
    return false;
}
