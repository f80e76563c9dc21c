/* What a listing of groups (group_list.c) needs from the reads of one group's offsets. On a loop. */
#ifndef BACKEND_IGGY_COMMITTED_H
#define BACKEND_IGGY_COMMITTED_H

#include "backend/iggy/groups/group_scan.h"
#include "backend/iggy/groups/offsets_topic.h"

/*
 * As iggy_committed_op for all offsets of a group, after a scan and a read of the topic of offsets.
 * read    has ended, and has a listing
 * topics  those in which the scan has found the group
 * Only with is_for_mirror the parts have metadata, and a partition that cannot be read is a part with an error.
 */
void committed_read_listed(struct bridge_loop *l, struct backend_committed *call,
                           const struct offsets_topic_read *read, const struct scanned_topic *topics,
                           bool is_for_mirror);
#endif
