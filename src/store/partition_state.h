/*
 * The state of a partition: bytes that the caller derives from all batches before an offset, such as the
 * sequence numbers of producers. The store keeps the latest state in a file, so the caller reads only the
 * batches after it. No segment is removed or compacted before the file covers it, unless the disk has no space
 * for the file, a segment cannot be opened, or the partition is closed to appends. The bytes come from
 * store_settings.user_state.
 *
 * Calls block unless they are allowed on a loop, and may be made on any thread.
 */
#ifndef STORE_PARTITION_STATE_H
#define STORE_PARTITION_STATE_H

#include "store/store.h"

#define STORE_STATE_BYTES_MAX ((size_t)16 << 20)

struct store_state {
    int64_t offset;  /* the first batch that the bytes do not cover */
    uint8_t *bytes;  /* owned (mem_free) */
    size_t len;      /* 0: nothing is known about the batches before the offset */
    bool is_damaged; /* set by partition_state_load: the file failed its check, or cannot be read */
};

/*
 * The saved state of an open partition. Its offset is at most partition_end, and can be before
 * partition_stored_start. Without a valid file the state is empty, and the offset says where to begin reading:
 * before the last 1 GiB if the file was lost, and before the last 32 MiB of a log that an older program
 * has written. Takes no lock that is held during user_state. ST_NOT_FOUND: deleted; ST_IO; ST_NO_MEMORY.
 */
MUST_USE enum status partition_state_load(struct partition *p, struct store_state *out);

/* Get the state from user_state, sync the log, and store the state durably. Statuses as partition_trim. */
MUST_USE enum status partition_state_save(struct partition *p);

/* The bytes of an open partition after its saved state; INT64_MAX if some are removed. Allowed on a loop. */
int64_t partition_state_lag_bytes(struct partition *p);

/* The wall clock at or after the append of a stored batch: that of the last write to its segment. */
int64_t partition_written_ms(struct partition *p, int64_t offset);
#endif
