/*
 * The messages in the topic of committed offsets (D12-9), and the table that results from them. No I/O. docs/internals/MAPPING.md describes
 * the bytes.
 */
#ifndef BACKEND_IGGY_V0_11_OFFSETS_TABLE_H
#define BACKEND_IGGY_V0_11_OFFSETS_TABLE_H

#include "backend/iggy/groups/offset_metadata_table.h"
#include "base/sorted.h"
#include "base/wbuf.h"

#define TABLE_PARTITIONS_MAX  1000000 /* Iggy's limit */
#define TABLE_GROUP_BYTES_MAX 32767   /* D12-3 */

/* A topic that was recreated under the same name has another id or time. */
struct topic_incarnation {
    struct str name; /* Kafka's */
    uint32_t topic_id;
    uint64_t created_us;
};
bool topic_is_same(const struct topic_incarnation *a, const struct topic_incarnation *b);

struct offsets_table {
    struct sorted groups; /* struct table_group, owned, in name order */

    /*
     * The size with an array up to the highest partition. The memory is
     * less where a group has few partitions of a topic, so that a short message cannot take much of it.
     */
    int64_t bytes;

    struct offset_metadata_table metadata; /* also of offsets that Iggy keeps; it has its own size */
};

/* The size of the offsets and the metadata, which share a limit. */
int64_t offsets_table_bytes(const struct offsets_table *k);

/* Build a message: begin, put each offset (negative: delete it), end. Consecutive offsets of a topic share its name. Errors as wbuf_put. */
struct offsets_message {
    struct wbuf out;
    struct topic_incarnation topic; /* of the last offset, name borrowed; name.len -1: none */
    uint8_t *count_at;
    uint32_t count;
};
MUST_USE enum status offsets_message_begin(struct offsets_message *w, struct str group);
MUST_USE enum status offsets_message_put(struct offsets_message *w, const struct topic_incarnation *topic,
                                         uint32_t partition, int64_t offset);
void offsets_message_end(struct offsets_message *w);     /* the message is w->out */
void offsets_message_release(struct offsets_message *w); /* fine on zeroed and on released */

/* The same for a message of metadata, which needs no end. A text has at most 65,535 bytes. */
MUST_USE enum status offsets_message_begin_metadata(struct offsets_message *w, struct str group);
MUST_USE enum status offsets_message_put_metadata(struct offsets_message *w, const struct offset_metadata *m);

/* Builds a whole message that deletes all offsets of the group, and their metadata. */
MUST_USE enum status offsets_message_delete_group(struct offsets_message *w, struct str group);

/* A message without offsets, for the group "-". Returns its size. */
#define OFFSETS_MARK_BYTES 8
int32_t offsets_message_mark(uint8_t out[OFFSETS_MARK_BYTES]);

/* For any bytes: the group, borrowed from the message, or STR_NULL; whether the message has a later version. */
struct str offsets_message_group(struct bytes message);
bool offsets_message_is_newer(struct bytes message);

/* Whether the message has an offset, metadata or a deletion that the table does not have. */
bool offsets_table_differs(const struct offsets_table *k, struct bytes message);

/*
 * Apply a message to the table. ST_INVALID: the message is from another program, or has an unknown version; the table is unchanged.
 * ST_NO_MEMORY: half of the message may have been applied, so clear the table. Only writers limit the size.
 */
MUST_USE enum status offsets_table_apply(struct offsets_table *k, struct bytes message);

/* Whether an offset for this partition leaves the size of the table as it is. */
bool offsets_table_has_room(const struct offsets_table *k, struct str group,
                            const struct topic_incarnation *topic, uint32_t partition);

/* The most bytes that a group's offsets for one topic can add to a table. */
int64_t offsets_table_growth_max(struct str group, struct str topic, uint32_t partitions_count);

/* -1: there is none. */
int64_t offsets_table_get(const struct offsets_table *k, struct str group,
                          const struct topic_incarnation *topic, uint32_t partition);

/* Calls fn for each offset of a group, by topic and partition. An error from fn ends the iteration and is returned. */
typedef enum status offsets_table_fn(void *user, const struct topic_incarnation *topic, uint32_t partition,
                                     int64_t offset);
MUST_USE enum status offsets_table_each(const struct offsets_table *k, struct str group, offsets_table_fn *fn,
                                        void *user);

bool offsets_table_has(const struct offsets_table *k, struct str group); /* offsets or metadata */
/* Groups with offsets are in name order. number: below groups.count. */
struct str offsets_table_group(const struct offsets_table *k, size_t number);

void offsets_table_clear(struct offsets_table *k); /* empty again; fine on zeroed */
#endif
