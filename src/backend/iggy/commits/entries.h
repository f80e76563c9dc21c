/*
 * The keys and values with which the cluster log stores committed offsets (docs/internals/CLUSTER_LOG.md). No
 * clock, no I/O; any thread.
 */
#ifndef BACKEND_IGGY_COMMITS_ENTRIES_H
#define BACKEND_IGGY_COMMITS_ENTRIES_H

#include "backend/iggy/commits/mirror_note.h"

enum entry_kind {
    ENTRY_OFFSET = 'o',   /* of a partition: its committed offset */
    ENTRY_NOTE = 'n',     /* of a partition: the values that the mirror may have */
    ENTRY_EMPTIED = 'e',  /* of a group: when its last member left, in wall ms */
    ENTRY_IMPORTED = 'i', /* of a slot: the era in which it was last compared with the mirror */
};

struct entry_key {
    enum entry_kind kind;
    struct uuid topic_id; /* both zero, unless the entry is about a partition */
    int32_t partition;
};

struct logged_offset {
    int64_t offset;  /* at least 0 */
    int64_t wall_ms; /* when its age begins */
    int32_t leader_epoch;
    struct str topic, metadata; /* topic: 1 to 255 bytes */
};

struct commit_entry {
    struct entry_key key;
    union {
        struct logged_offset logged;
        struct mirror_note note;
        int64_t number; /* of the other kinds */
    };
};

#define ENTRY_KEY_BYTES 21
void entry_key_write(const struct entry_key *key, uint8_t out[ENTRY_KEY_BYTES]);

/* The size of the value, for which `out` must have room. */
int32_t entry_value_bytes(const struct commit_entry *e);
void entry_value_write(const struct commit_entry *e, uint8_t *out);

/* The texts of `out` borrow from the value. False: an unknown kind or version, or damaged bytes. */
MUST_USE bool entry_parse(struct bytes key, struct bytes value, struct commit_entry *out);
#endif
