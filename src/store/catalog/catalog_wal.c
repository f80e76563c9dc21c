#include "store/catalog/catalog_wal.h"

#include "base/be.h"
#include "base/le.h"
#include "base/mem.h"

#define MAGIC          0x377f0682 /* plus 1: the checksums add big-endian words */
#define SALT_BYTES     8
#define PAGE_BYTES_MIN 512
#define PAGE_BYTES_MAX 65536

enum { HEADER_PAGE_BYTES = 8, HEADER_SALT = 16, HEADER_SUM = 24 };
enum { FRAME_DB_PAGES = 4, FRAME_SALT = 8, FRAME_SUM = 16, FRAME_PAGE = 24 };

/* The checksum runs through the header and all frames. */
struct wal_sum {
    uint32_t first, second;
    bool is_big_endian;
};

static uint32_t number_at(const uint8_t *at) {
    return (uint32_t)be_get(at, 4);
}

static void sum_add(struct wal_sum *sum, const uint8_t *at, size_t size) {
    assert(size % 8 == 0);
    for (size_t i = 0; i < size; i += 8) {
        sum->first += (sum->is_big_endian ? number_at(at + i) : le_get32(at + i)) + sum->second;
        sum->second += (sum->is_big_endian ? number_at(at + i + 4) : le_get32(at + i + 4)) + sum->first;
    }
}

static bool sum_is(const struct wal_sum *sum, const uint8_t *stored) {
    return sum->first == number_at(stored) && sum->second == number_at(stored + 4);
}

/* *at_out: the position of the last valid frame that ends a transaction; 0: no such frame. False: damage. */
static bool find_last_commit(const struct file_image *wal, size_t page_bytes, size_t *at_out) {
    *at_out = 0;
    struct wal_sum sum = {.is_big_endian = number_at(wal->bytes) & 1};
    sum_add(&sum, wal->bytes, HEADER_SUM);
    if ((number_at(wal->bytes) & ~1U) != MAGIC || !sum_is(&sum, wal->bytes + HEADER_SUM))
        return false;

    bool is_valid = true;
    int lost_commits = 0;
    for (size_t at = WAL_HEADER_BYTES; at + FRAME_PAGE + page_bytes <= wal->len;
         at += FRAME_PAGE + page_bytes) {
        const uint8_t *frame = wal->bytes + at;
        /* SQLite reuses the file with a new salt, so frames of its earlier use can follow. */
        const bool is_current = memcmp(frame + FRAME_SALT, wal->bytes + HEADER_SALT, SALT_BYTES) == 0;
        sum_add(&sum, frame, FRAME_SALT);
        sum_add(&sum, frame + FRAME_PAGE, page_bytes);
        is_valid = is_valid && is_current && sum_is(&sum, frame + FRAME_SUM);

        if (!is_current || number_at(frame + FRAME_DB_PAGES) == 0)
            continue;
        if (is_valid)
            *at_out = at;
        else
            lost_commits++;
    }

    /* A transaction is synced before the next one begins, so a crash breaks at most one. */
    return lost_commits <= 1;
}

enum status catalog_wal_apply(const struct file_image *wal, struct file_image *db, bool *is_damaged_out) {
    *is_damaged_out = false;
    if (wal->len < WAL_HEADER_BYTES || number_at(wal->bytes) == 0)
        return ST_OK;
    const size_t page_bytes = number_at(wal->bytes + HEADER_PAGE_BYTES);
    const bool has_page_size =
        page_bytes >= PAGE_BYTES_MIN && page_bytes <= PAGE_BYTES_MAX && page_bytes % PAGE_BYTES_MIN == 0;

    size_t last = 0;
    *is_damaged_out = !has_page_size || !find_last_commit(wal, page_bytes, &last);
    if (last == 0)
        return ST_OK;

    const size_t pages = number_at(wal->bytes + last + FRAME_DB_PAGES), len = pages * page_bytes;
    if (len > INT32_MAX || len > db->len + wal->len + PAGE_BYTES_MAX)
        return ST_CORRUPT;
    uint8_t *bytes = mem_grow(db->bytes, len);
    if (!bytes)
        return ST_NO_MEMORY;
    if (len > db->len)
        memset(bytes + db->len, 0, len - db->len);
    *db = (struct file_image){bytes, len};

    for (size_t at = WAL_HEADER_BYTES; at <= last; at += FRAME_PAGE + page_bytes) {
        const size_t page = number_at(wal->bytes + at);
        if (page >= 1 && page <= pages)
            memcpy(bytes + (page - 1) * page_bytes, wal->bytes + at + FRAME_PAGE, page_bytes);
    }
    return ST_OK;
}
