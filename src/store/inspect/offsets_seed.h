/* Finds the seed of the checksums in a file of committed offsets whose header may be corrupt. Blocks. */
#ifndef STORE_OFFSETS_SEED_H
#define STORE_OFFSETS_SEED_H

#include "store/offsets/offsets_file.h"

/*
 * Set f->seed to the value with which the most bytes are valid. Its present value is one of the candidates.
 * ST_INVALID: the header is valid, and of a newer version. Others as file_status.
 */
MUST_USE enum status offsets_seed_find(struct offsets_file *f);
#endif
