/*
 * Offsets of external groups (consumer kind 3, from 0.12 on): store, delete and get them, many at the same time (D12-21).
 *
 *   external_offsets_start: each offset -> queue -> topic_look_up -> store, delete or get -> done
 *                                                                     | no such group: create_group, and store again
 *
 * A store that repeats this gateway's last one begins with a get, and ends there if Iggy has the offset (D12-40).
 *
 * A change can take several requests, so the next change of the same offset waits until it has ended. No
 * other offset waits for it. A read runs on the caller's loop. All changes of a group run on one loop, and so in one
 * session.
 */
#ifndef BACKEND_IGGY_EXTERNAL_OFFSETS_H
#define BACKEND_IGGY_EXTERNAL_OFFSETS_H

#include "backend/backend.h"
#include "backend/iggy/metadata/topic_metadata.h"
#include "net/op_join.h"

#define EXTERNAL_GROUP_PREFIX "kafka.cg." /* D12-1: before the name of the Kafka group */

/* The name of the Iggy group for a Kafka group, in out. len 0: it would be too long. */
struct str external_group_name(struct str group, char out[IGGY_NAME_BYTES_MAX]);

struct external_offsets_call;

/* One offset. Small, because a call may have tens of thousands. With an offset it gets the id of its topic. */
struct external_offset {
    struct backend_part;
    int64_t offset;  /* in: store it; negative: delete it. out, of a read: -1: no offset, group or topic */
    bool is_offline; /* out, of a read with ST_UNAVAILABLE: Metadata shows the partition without a leader */

    struct external_offsets_call *call; /* the rest is external_offsets.c's */
    uint64_t key;
    struct link link;
};

/*
 * in   user, group, reads, deadline_ms, parts
 *      is_patient  wait for a primary until the deadline (D12-23)
 * out  op.status   ST_OK: each part has its own status
 * Parts that have not been sent at the deadline end with ST_UNAVAILABLE.
 */
struct external_offsets_call {
    struct op op;
    const struct access_user *user; /* NULL: everything is allowed */
    struct str group;
    bool reads, is_patient;
    int64_t deadline_ms;
    struct external_offset *parts;
    int32_t parts_count;

    struct bridge_loop *loop; /* the rest is external_offsets.c's */
    struct op begin;
    int64_t began_ms;
    struct timer timer;
    struct op_join join; /* of the parts */
};
void external_offsets_start(struct bridge_loop *l, struct external_offsets_call *call, op_fn *done);

/* Whether the server has external groups, and their names have room for this id (D12-9). len -1: any id. */
bool external_offsets_supported(const struct bridge_loop *l, struct str group);

MUST_USE enum status external_offsets_new(struct external_offsets **out);
void external_offsets_free(struct external_offsets *all); /* takes NULL */
#endif
