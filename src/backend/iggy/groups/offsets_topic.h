/*
 * The topic __kafka_offsets: committed offsets of consumer groups, for Iggy servers without external groups
 * (D12-9). A server that got external groups later still has the older offsets in this topic, and those of
 * groups with long ids. With such a server the topic also has the metadata of commits (offset_metadata.h).
 *
 * The topic is a topic log (topic_log/topic_log.h) on the last loop. The calls start on any loop.
 */
#ifndef BACKEND_IGGY_OFFSETS_TOPIC_H
#define BACKEND_IGGY_OFFSETS_TOPIC_H

#include "backend/iggy/groups/offsets_table.h"
#include "backend/iggy/metadata/listing.h"
#include "backend/iggy/topic_log/topic_log.h"

/*
 * Stores the offsets of a commit in the topic, and completes the call. Commits of a loop keep their order.
 * deletes_only  only deleted offsets, and only if the topic exists: external groups have the others. Without
 *               this, an older offset in the topic would be valid again
 * A part gets ST_POLICY if it would enlarge a full table (D12-9). A stored part gets the id of its topic.
 */
void offsets_topic_commit(struct bridge_loop *l, struct backend_commit *call, bool deletes_only);

/*
 * Updates the table with everything that was appended before the call.
 * in       deadline_ms, needs_listing
 *          is_for_metadata  the caller reads no offsets from the table, so no listing is requested
 * in, out  listing      a counted reference to all topics, which shows the valid entries; requested
 *                       if it is NULL and there are entries, or needs_listing is set
 * out      op.status    as topic_log_read_start and listing_get
 *          has_offsets  false: treat the table as empty
 */
struct offsets_topic_read {
    struct op op;
    int64_t deadline_ms;
    bool needs_listing, is_for_metadata, has_offsets;
    struct listing *listing;

    struct bridge_loop *loop; /* the rest is private */
    uint64_t doubts_count;
    struct topic_log_call round;
    struct listing_lookup lookup;
};
void offsets_topic_read(struct bridge_loop *l, struct offsets_topic_read *read, op_fn *done);

/* For a read that needs no listing. Any thread. */
struct topic_log *offsets_topic_log(struct bridge *b);

/* The table does not change until the unlock. Any thread. */
const struct offsets_table *offsets_topic_lock(struct bridge *b);
void offsets_topic_unlock(struct bridge *b);

/*
 * The table is behind from the start, and after the first call, until an offsets_topic_read that began later
 * has succeeded. The second call says whether it is, but says false for 10 s after a failed read. Any thread.
 */
void offsets_topic_set_behind(struct bridge *b);
bool offsets_topic_is_behind(struct bridge *b);

int64_t offsets_topic_bytes_max(const struct bridge *b); /* the limit of offsets_table_bytes; any thread */

/* Whether the table has used half of its limit. Any thread, as the next; not with the table locked. */
bool offsets_topic_is_filling(struct bridge *b);
void offsets_topic_write_limits(struct bridge *b, FILE *to); /* for backend_ops.write_limits */

/* The topic of an entry of the table. NULL: the topic was deleted or recreated, or lacks the partition. */
const struct listed_topic *offsets_listed_topic(const struct listing *list,
                                                const struct topic_incarnation *topic, uint32_t partition);

/* group_changed_wall_ms for the offsets in this topic. */
int64_t offsets_topic_changed_wall_ms(struct bridge_loop *l, struct str group);

/* Appends a copy of the message. `creates` and op.status are those of topic_log_append. */
struct offsets_topic_append {
    struct op op;
    bool creates;
    bool is_mirrored; /* the cluster log has this change */
    int64_t deadline_ms;

    uint8_t *payload; /* private, as the next; owned */
    struct topic_log_append append;
};
void offsets_topic_append(struct bridge_loop *l, struct offsets_topic_append *a,
                          const struct offsets_message *message, op_fn *done);

MUST_USE enum status offsets_topic_new(struct bridge_loop *l, struct offsets_topic **out); /* ST_NO_MEMORY */
void offsets_topic_stop(struct offsets_topic *topic, const struct bridge_loop *l);         /* on each loop */
void offsets_topic_free(struct offsets_topic *topic);                                      /* takes NULL */
#endif
