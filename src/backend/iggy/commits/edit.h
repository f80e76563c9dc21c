/* Reads and writes the entries of entries.h in the cluster log. On cluster_log_loop, in a tenure. */
#ifndef BACKEND_IGGY_COMMITS_EDIT_H
#define BACKEND_IGGY_COMMITS_EDIT_H

#include "backend/iggy/cluster/cluster_log.h"
#include "backend/iggy/commits/entries.h"
#include "backend/iggy/metadata/listing.h"
#include "net/op_join.h"

/* ---- reading. Texts are valid until the caller returns to the loop ---- */

/* False: the log has no such entry. */
MUST_USE bool entries_get(const struct cluster_log *log, struct str group, struct entry_key key,
                          struct commit_entry *out);

/* Of the partition in the key, whose kind is ignored. Without an entry: NO_OFFSET, NOTE_BLANK. */
int64_t entries_offset(const struct cluster_log *log, struct str group, struct entry_key key);
struct mirror_note entries_note(const struct cluster_log *log, struct str group, struct entry_key key);

/* Visit entries, group by group. fn may start edits, or be NULL. False: an entry could not be parsed. */
typedef void entries_fn(void *user, struct str group, const struct commit_entry *e);
bool entries_of_slot(const struct cluster_log *log, int32_t slot, entries_fn *fn, void *user);
void entries_of_group(const struct cluster_log *log, struct str group, entries_fn *fn, void *user);

int32_t entries_count_offsets(const struct cluster_log *log, struct str group);

/* The topic of an ENTRY_OFFSET. NULL: the topic was deleted or recreated, or lacks the partition. */
const struct listed_topic *entry_listed_topic(const struct commit_entry *e, const struct listing *list);

/* ---- writing ---- */

/*
 * Changes of one group. They count in the order in which they were added. If a large edit fails, a part of it
 * may count; but a note that follows an offset counts only with that offset.
 */
struct entries_edit {
    struct op op;
    uint64_t tenure;
    struct str group;
    struct slot_change *changes; /* owned */
    int32_t count, room;
    struct op_join join; /* of the writes of its pieces */
    struct arena memory;
    enum status status; /* the first error; if it is set before edit_start, nothing is written */
};

/* Copies the name of the group. */
void edit_init(struct entries_edit *edit, uint64_t tenure, struct str group);
void edit_release(struct entries_edit *edit); /* edit may be zeroed, or released already */

/* The arguments are copied. edit_note ignores the kind of the key, and deletes a blank note. */
void edit_set(struct entries_edit *edit, const struct commit_entry *e);
void edit_delete(struct entries_edit *edit, struct entry_key key);
void edit_note(struct entries_edit *edit, struct entry_key key, const struct mirror_note *note);

/* Starts edit->op; statuses as cluster_log_write. Without changes: ST_OK. deadline_ms: monotonic. */
void edit_start(struct entries_edit *edit, struct cluster_log *log, int64_t deadline_ms, op_fn *done);

/* Deletes one entry in the current tenure, for a caller that can do without the result. */
void edit_delete_in_background(struct cluster_log *log, struct str group, struct entry_key key);
#endif
