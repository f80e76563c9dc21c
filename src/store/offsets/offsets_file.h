/* The file of committed offsets: a header, and an entry with a checksum for each change. Format: docs/internals/STORE.md. The caller does the locking. */
#ifndef STORE_OFFSETS_FILE_H
#define STORE_OFFSETS_FILE_H

#include "store/offsets/offset.h"
#include "store/offsets/offsets_table.h"

#define OFFSETS_FILE               "offsets.log"
#define OFFSETS_FILE_NEW           "offsets.new" /* while the file is rewritten; ignored after a crash */
#define OFFSETS_HEADER_BYTES       32
#define OFFSETS_ENTRY_HEADER_BYTES 32
#define OFFSETS_ENTRY_BYTES_MAX    (64 * 1024 * 1024) /* of records in one entry */
#define OFFSETS_REASON_BYTES       320
#define OFFSETS_NEWER_REASON       "written by a newer version"

struct offsets_file {
    int fd; /* -1: none */
    uint64_t
        seed; /* of the checksums. Clients do not know it, so they cannot send data that looks like an entry */
    int64_t end; /* of the last whole entry */
};

/* A record of an entry. Its text is in the entry. */
struct offsets_change {
    bool is_removal;
    struct store_offset set;
    struct offset_match removed;
};

/* An entry that is being built. Zeroed is empty. */
struct offsets_entry {
    uint8_t *bytes; /* owned */
    size_t len;
    int32_t room;
    uint32_t count;
    size_t owner_at; /* of the last record's owner. The next record leaves out the same owner */
    int32_t owner_len;
};

/* Add a record. ST_TOO_BIG: over OFFSETS_ENTRY_BYTES_MAX; ST_NO_MEMORY. */
MUST_USE enum status offsets_entry_set(struct offsets_entry *e, const struct store_offset *o);
MUST_USE enum status offsets_entry_remove(struct offsets_entry *e, const struct offset_match *m);
void offsets_entry_clear(struct offsets_entry *e); /* keeps the memory */
void offsets_entry_release(struct offsets_entry *e);

/* Append the entry and move f->end. synced: position in f up to which everything is synced. After an error the caller cuts off what is behind f->end. */
MUST_USE enum status offsets_file_append(struct offsets_file *f, const struct offsets_entry *e,
                                         int64_t synced);

/* Create OFFSETS_FILE_NEW, without a header yet. */
MUST_USE enum status offsets_file_make(int dir_fd, uint64_t seed, struct offsets_file *out);
/* Write the header, which says that everything up to f->end was synced, and sync. */
MUST_USE enum status offsets_file_finish(struct offsets_file *f);

/* Append the entries in [position, end) of `from` to `to`. ST_CORRUPT: one fails its check. */
MUST_USE enum status offsets_file_copy(const struct offsets_file *from, int64_t position, int64_t end,
                                       struct offsets_file *to);

struct offsets_load {
    enum status (*apply)(void *user, const struct offsets_change *change);
    void *user;
    int64_t synced_bytes; /* that another file calls synced; may be 0 */
    int64_t torn_bytes;   /* out: after the last whole entry, written by a crash; not cut off yet */
    int64_t synced_end;   /* out: the position up to which the file says that it was synced */
    bool ends_marked;     /* out: the last entry is empty */
    char reason[OFFSETS_REASON_BYTES]; /* out, with ST_CORRUPT: without the file's name */
};

/* Read the file, and call apply for each change. Sets f->seed and f->end. ST_CORRUPT; ST_IO; ST_NO_MEMORY; as apply. */
MUST_USE enum status offsets_file_load(struct offsets_file *f, struct offsets_load *load);

struct offsets_salvage {
    struct offsets_load valid;       /* its apply gets the changes of the valid entries */
    struct offsets_load unchecked;   /* and this one what can be parsed in the others, which may be wrong */
    int64_t lost_bytes, valid_bytes; /* out; so far, during the calls */
};

/* Read all entries that are valid with f->seed, also behind corruption. ST_IO; ST_NO_MEMORY; as apply. */
MUST_USE enum status offsets_file_salvage(const struct offsets_file *f, struct offsets_salvage *s);
#endif
