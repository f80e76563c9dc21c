/*
 * The state file: an SQLite database with what has been copied. docs/internals/IMPORT.md has its format.
 *
 * Changes are collected until state_commit. After state_open no function returns an error: if the file
 * cannot be read or written, the process ends with a message. Main thread; all functions block.
 */
#ifndef CLI_IMPORT_STATE_H
#define CLI_IMPORT_STATE_H

#include "base/arena.h"
#include "cli/import/decide.h"
#include "cli/import/offset_map.h"

struct import_state;

enum state_access {
    STATE_WRITE, /* creates a missing file. One process at a time */
    STATE_READ,  /* sees the file as it was at the opening; a missing file is an empty state */

    /* The same, but not beside a writer, whose new records would look like those of another client. */
    STATE_COMPARE,
    STATE_UPDATE, /* as STATE_WRITE, but a missing file is an empty state */
};

/* Returns NULL, or why the file cannot be used: a static text. The state borrows path. */
MUST_USE const char *state_open(const char *path, enum state_access access, struct import_state **out);

/* Drops changes that are not committed. Takes NULL. */
void state_close(struct import_state *s);

/* Returns when all changes are on stable storage. */
void state_commit(struct import_state *s);

/* The ids of the clusters, in the arena; NULL in a new state. */
struct state_clusters {
    const char *source, *target;
};
struct state_clusters state_clusters(struct import_state *s, struct arena *a);
void state_save_clusters(struct import_state *s, struct state_clusters ids);

/* ---- topics: texts of settings_text, in the arena; NULL: none ---- */

struct state_topic {
    const char *name;
    const char *carried; /* the source's settings, when the target last got them */
    const char *aside;   /* the target's own settings, while it may have those of settings_to_open */
};
struct state_topic state_topic(struct import_state *s, struct arena *a, const char *name);
void state_save_topic(struct import_state *s, struct state_topic topic);

/* The first topic after this name that has settings aside. Its name is NULL if there is none. */
struct state_topic state_next_aside(struct import_state *s, struct arena *a, const char *after);

/* Removes the partitions and their maps. */
void state_forget_partitions(struct import_state *s, const char *topic);

/* ---- partitions ---- */

struct state_partition {
    int64_t id; /* 0: not saved yet */
    struct copy_progress progress;
};
struct state_partition state_partition(struct import_state *s, const char *topic, int32_t index);

/* Sets p->id at the first time. */
void state_save_partition(struct import_state *s, const char *topic, int32_t index,
                          struct state_partition *p);

/* Adds a range, or replaces the one with the same beginning. */
void state_save_range(struct import_state *s, int64_t id, struct offset_range range);

/* The last range that begins at or before an offset; zeroed if there is none. */
struct offset_range state_range_at_source(struct import_state *s, int64_t id, int64_t offset);
struct offset_range state_range_at_target(struct import_state *s, int64_t id, int64_t offset);

/* Cuts the map back to target_end, at most progress.planned, and counts the rest as confirmed. */
void state_cut(struct import_state *s, struct state_partition *p, int64_t target_end);

/* The target's offset below which --verify-new has found no difference. Saving a partition limits it to `confirmed`. */
int64_t state_verified(struct import_state *s, int64_t id);
void state_save_verified(struct import_state *s, int64_t id, int64_t end);

/* ---- sizes on the target, by offsets of the source ---- */

/* At least the bytes from `start` to *end_out, where the counted records end; both 0 if there are none. */
int64_t state_size(struct import_state *s, int64_t id, int64_t start, int64_t *end_out);

/* Adds the records from the last end to this one. Rows are merged until they have step_bytes. */
void state_add_size(struct import_state *s, int64_t id, int64_t end, int64_t bytes, int64_t step_bytes);

/* ---- what the operator has accepted ---- */

/* The file has these numbers. */
enum accepted_kind { ACCEPTED_SOURCE_GAP, ACCEPTED_TARGET_GAP, ACCEPTED_TIMES, ACCEPTED_OLD_KEYS };

/* The source's offsets from `first` to below `end`. */
struct accepted_span {
    enum accepted_kind kind;
    int64_t first, end;
};

/* Adds a span, or extends the one of its kind with the same beginning. */
void state_save_accepted(struct import_state *s, int64_t id, struct accepted_span span);

/* A partition's spans by their place, from 0. False: it has no more. */
bool state_accepted(struct import_state *s, int64_t id, int64_t place, struct accepted_span *out);

/* The span of this kind with the highest end, or an empty one. */
struct accepted_span state_last_accepted(struct import_state *s, int64_t id, enum accepted_kind kind);

/* ---- groups ---- */

/* Whether a run has set, or was about to set, any position of the group. */
bool state_has_group(struct import_state *s, const char *group);

struct position_memory state_position(struct import_state *s, const char *group, int64_t id);
void state_save_position(struct import_state *s, const char *group, int64_t id, struct position_memory m);

/* ---- a comparison's keys that wait for a later record; temporary, and also with STATE_COMPARE ---- */

void state_open_key(struct import_state *s, int64_t id, uint64_t key, int64_t target_offset);
void state_close_key(struct import_state *s, int64_t id, uint64_t key);
bool state_has_key(struct import_state *s, int64_t id, uint64_t key);

/* The lowest offset of a partition's open keys, or OFFSET_NONE. */
int64_t state_first_open_key(struct import_state *s, int64_t id);
void state_forget_keys(struct import_state *s);
#endif
