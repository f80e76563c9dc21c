/*
 * The witness: a file with the number of changes that the catalog has committed. A catalog with fewer changes
 * has lost some. The format is in docs/internals/STORE.md. No I/O; any thread.
 */
#ifndef STORE_CATALOG_WITNESS_H
#define STORE_CATALOG_WITNESS_H

#include "base/base.h"

#define CATALOG_WITNESS_FILE  "catalog.witness"
#define CATALOG_WITNESS_BYTES 24 /* within one sector, which most disks write whole */

void catalog_witness_encode(int64_t changes_count, uint8_t out[CATALOG_WITNESS_BYTES]);

/* The number of changes. -1: the content is damaged. */
int64_t catalog_witness_decode(const uint8_t *content, size_t size);

/*
 * Whether the content is a torn write: the first bytes of the witness for n, and the rest of that for n - 1.
 * n can be any number up to changes_count, because several writes can follow each other without a sync.
 */
bool catalog_witness_is_torn(const uint8_t *content, size_t size, int64_t changes_count);
#endif
