/*
 * A sorted array of borrowed pointers, for up to some 100,000 rows. Reserving is a separate step, so that an insertion cannot fail after a change
 * was written to disk. Not for several threads at the same time.
 */
#ifndef BASE_SORTED_H
#define BASE_SORTED_H

#include "base/search.h"

struct sorted {
    void **rows; /* the array is owned, the rows are borrowed */
    size_t count, room;
};

/* Room for this many more rows. ST_NO_MEMORY. */
MUST_USE enum status sorted_reserve(struct sorted *s, size_t more);

/* Index of the first row that does not come before key; count: there is none. compare gets the row itself. */
size_t sorted_place(const struct sorted *s, compare_fn *compare, const void *key);

/* The row that is equal to key; NULL: there is none. */
void *sorted_find(const struct sorted *s, compare_fn *compare, const void *key);

/* Insert a row at a place from sorted_place, in reserved room. */
void sorted_put(struct sorted *s, size_t place, void *row);
void sorted_take(struct sorted *s, size_t place, size_t count); /* remove */

/* The key of a row, for compare. */
typedef const void *sorted_key_fn(const void *row);

/* Insert many new rows, which are sorted themselves, in reserved room. Moves each old row at most once. */
void sorted_merge(struct sorted *s, compare_fn *compare, sorted_key_fn *key_of, void *const *rows,
                  size_t count);

void sorted_release(struct sorted *s); /* s may be zeroed, or released already */
#endif
