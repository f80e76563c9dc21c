/*
 * The bytes of a journal file: blocks, each with copies of byte ranges of segments. No I/O; any thread.
 * Format: docs/internals/STORE.md.
 */
#ifndef STORE_JOURNAL_FORMAT_H
#define STORE_JOURNAL_FORMAT_H

#include "base/base.h"

/* Blocks begin at multiples of a page, so a write never touches a sector of an earlier block. */
#define JOURNAL_PAGE_BYTES         4096
#define JOURNAL_BLOCK_BYTES_MAX    ((int32_t)1 << 20)
#define JOURNAL_BLOCK_HEADER_BYTES 24
#define JOURNAL_ENTRY_HEADER_BYTES 36
#define JOURNAL_FILE_BYTES_MAX     ((int32_t)32 << 20)
#define JOURNAL_NAME_BYTES         32

/* The bytes of a segment that an entry has. */
struct journal_range {
    struct uuid topic;
    int64_t segment_base; /* the offset in the segment's name */
    int32_t partition;
    uint32_t position; /* in the segment */
    int32_t bytes;     /* at least 1 */
};

/* The name of a file has the seed of its checksums. So a new name makes all blocks in the file invalid. */
void journal_name(uint64_t seed, char out[JOURNAL_NAME_BYTES]);
/* False: not the name of a journal file. */
MUST_USE bool journal_seed_of_name(const char *name, uint64_t *seed_out);

/* Write the header of an entry. The bytes of the range follow it. */
void journal_entry_write(uint8_t out[JOURNAL_ENTRY_HEADER_BYTES], const struct journal_range *range);

/* Read the entry at the start of *entries, and move *entries past it. False: there is no whole entry. */
MUST_USE bool journal_entry_read(struct bytes *entries, struct journal_range *out);

/* The size of a block with `used` bytes, including its header. */
static inline int32_t journal_block_bytes(int32_t used) {
    return (used + JOURNAL_PAGE_BYTES - 1) / JOURNAL_PAGE_BYTES * JOURNAL_PAGE_BYTES;
}

/* Write the header and the final zeros of a block with `used` bytes, for this position of a file. */
void journal_block_finish(uint8_t *block, int32_t used, uint64_t seed, int64_t position);

/* The used bytes that a header claims. 0: not the header of a block. */
int32_t journal_block_used(const uint8_t header[JOURNAL_BLOCK_HEADER_BYTES]);

/* Whether a block with `used` bytes was written completely, with this seed and at this position. */
MUST_USE bool journal_block_is_good(const uint8_t *block, int32_t used, uint64_t seed, int64_t position);

/* Whether an invalid block was written with this seed and at this position, and not in an earlier use of the file. */
MUST_USE bool journal_block_was_begun(const uint8_t header[JOURNAL_BLOCK_HEADER_BYTES], uint64_t seed,
                                      int64_t position);
#endif
