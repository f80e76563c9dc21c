/* The metadata of commits, by group and partition: a part of struct offsets_table (D12-43). No I/O. */
#ifndef BACKEND_IGGY_OFFSET_METADATA_TABLE_H
#define BACKEND_IGGY_OFFSET_METADATA_TABLE_H

#include "base/sorted.h"

/* What one commit has brought for one partition. It is valid only while the committed offset is `offset`. */
struct offset_metadata {
    struct uuid topic; /* Kafka's id, which a recreated topic does not share */
    int32_t partition;
    int32_t leader_epoch;
    int64_t offset;
    struct str text; /* borrowed; empty: the partition has no metadata, and the two fields above are unused */
};

struct offset_metadata_group {
    struct str name; /* first, for compare_str */
    struct sorted
        rows; /* struct offset_metadata, owned with their texts; by topic and partition; not empty */
};

/* Empty when it is zeroed. */
struct offset_metadata_table {
    struct sorted groups; /* struct offset_metadata_group, owned with their names; in name order */
    int64_t bytes;        /* of memory */
};

/* Stores a copy of m, or deletes the row if its text is empty. ST_NO_MEMORY: the table is unchanged. */
MUST_USE enum status offset_metadata_set(struct offset_metadata_table *t, struct str group,
                                         const struct offset_metadata *m);

/* The results are valid until the table changes. nullptr: the group, or the partition, has no metadata. */
const struct offset_metadata_group *offset_metadata_of_group(const struct offset_metadata_table *t,
                                                             struct str group);
const struct offset_metadata *offset_metadata_find(const struct offset_metadata_table *t, struct str group,
                                                   const struct uuid *topic, int32_t partition);

/* Whether offset_metadata_set would change the table. */
bool offset_metadata_differs(const struct offset_metadata_table *t, struct str group,
                             const struct offset_metadata *m);

/* By how many bytes offset_metadata_set would enlarge the table; negative if the table would shrink. */
int64_t offset_metadata_growth(const struct offset_metadata_table *t, struct str group,
                               const struct offset_metadata *m);

void offset_metadata_drop_group(struct offset_metadata_table *t, struct str group); /* it may be missing */
void offset_metadata_clear(struct offset_metadata_table *t);
#endif
