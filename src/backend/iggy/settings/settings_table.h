/*
 * The records of the settings log, and the table that results from them. The format is in
 * docs/internals/MAPPING.md. No I/O and no locks.
 *
 * A record has all settings of one topic. It counts if its revision is above that of the topic's entry. So
 * of two gateways that change the same revision only the first one succeeds, and a repetition does no harm.
 */
#ifndef BACKEND_IGGY_SETTINGS_TABLE_H
#define BACKEND_IGGY_SETTINGS_TABLE_H

#include "backend/iggy/topic_log/table_kind.h"
#include "backend/topic_settings.h"
#include "base/arena.h"
#include "base/sorted.h"

#define SETTINGS_RECORD_BYTES_MAX (128 << 10)
#define SETTINGS_RECORD_KEYS_MAX  1024
#define SETTINGS_TABLE_BYTES_MAX  ((size_t)64 << 20)

#define REVISION_MARK    0          /* the record changes nothing */
#define REVISION_DELETED UINT64_MAX /* the record removes the entry */

struct settings_entry {
    struct uuid id; /* of the topic; zero: the defaults for all topics */
    uint64_t revision;
    uint64_t nonce; /* random: by this number a gateway recognizes its own record */
    struct setting_list settings;
};

/* Zeroed: empty. */
struct settings_table {
    struct sorted rows;    /* owned; by id */
    size_t bytes;          /* the memory of the rows */
    bool has_just_deleted; /* the last record was a deletion */
    struct uuid deleted_id;
};

extern const struct table_kind settings_table_kind;

/* Encodes a record into the arena. No value is null. ST_TOO_BIG: over a limit of records; ST_NO_MEMORY. */
MUST_USE enum status settings_record_write(const struct settings_entry *e, struct arena *a,
                                           struct bytes *out);

/* Of a record for which settings_table_apply has returned ST_OK or ST_AGAIN. */
uint64_t settings_record_nonce(struct bytes record);

/*
 * Applies a record, which is copied. After an error the table is unchanged.
 * nonce_out  set with ST_OK and ST_AGAIN
 * ST_AGAIN: the record does not count; ST_UNSUPPORTED: an unknown version; ST_INVALID: not a record;
 * ST_POLICY: the table would exceed SETTINGS_TABLE_BYTES_MAX; ST_NO_MEMORY
 */
MUST_USE enum status settings_table_apply(struct settings_table *t, struct bytes record, uint64_t *nonce_out);

/* The settings are valid until the table changes. Revision 0: the table has no such entry. */
struct settings_entry settings_table_find(const struct settings_table *t, const struct uuid *id);

/* Whether the entry needs more memory than the one that it replaces. record: the entry, encoded. */
bool settings_table_would_grow(const struct settings_table *t, const struct settings_entry *e,
                               struct bytes record);

void settings_table_release(struct settings_table *t); /* leaves an empty table */
#endif
