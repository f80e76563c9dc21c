/*
 * The map from a partition's offsets on the source to those on the target. The source has gaps: markers of
 * transactions, aborted records, compaction. The target has none, and begins at 0:
 *
 *     source   . . 2 3 4 . . 7 8 .        ranges {2, 0, 3} and {7, 3, 2}
 *     target       0 1 2     3 4
 *
 * The state file stores the ranges and finds one by an offset. The functions here are pure.
 */
#ifndef CLI_IMPORT_OFFSET_MAP_H
#define CLI_IMPORT_OFFSET_MAP_H

#include "base/base.h"

/* `count` records that follow each other on both sides. Zeroed: the empty range before the first record. */
struct offset_range {
    int64_t source, target, count;
};

/*
 * Adds the next record to `last`, the map's last range. True: the record begins a new range, and the old one
 * is in *closed_out. Offsets must rise.
 */
bool offset_range_append(struct offset_range *last, int64_t source_offset, struct offset_range *closed_out);

/*
 * The target's offset of the first record at or after a source offset: where a group goes on.
 * r  the last range that begins at or before source_offset; zeroed if there is none
 */
int64_t offset_range_position(struct offset_range r, int64_t source_offset);

static inline bool offset_range_has_source(struct offset_range r, int64_t offset) {
    return offset >= r.source && offset - r.source < r.count;
}

static inline bool offset_range_has_target(struct offset_range r, int64_t offset) {
    return offset >= r.target && offset - r.target < r.count;
}

/* The source's offset of a record that r has. */
int64_t offset_range_source(struct offset_range r, int64_t target_offset);

/* The part of r below target_end. */
struct offset_range offset_range_cut(struct offset_range r, int64_t target_end);
#endif
