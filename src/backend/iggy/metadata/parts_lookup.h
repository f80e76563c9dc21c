/*
 * Finds the topic of each part of a call, and checks the user's right and the partition. Lookups of different
 * topics overlap. On the loop.
 *
 * Calls end in any order. A caller that promises an order queues its calls itself, and serves a call when its
 * lookup and those of the calls before it have ended.
 */
#ifndef BACKEND_IGGY_PARTS_LOOKUP_H
#define BACKEND_IGGY_PARTS_LOOKUP_H

#include "backend/iggy/metadata/topic_metadata.h"
#include "net/fan_out.h"

/* At most this many lookups of one call are under way, so that other requests do not wait for all of them. */
#define PARTS_LOOKUPS_MAX 64

/*
 * op.status is ST_OK. A part whose status is not ST_OK is skipped. Each other part gets the id of its topic,
 * or a status:
 *
 *   ST_NOT_FOUND    also if the topic lacks the partition. The leader of an Iggy cluster has confirmed that
 *                   after the start of the call, because the partition may be new
 *   ST_UNAVAILABLE  the deadline came first. Then no part keeps ST_OK
 *   others          as topic_look_up
 *
 * A name is resolved by metadata that were requested after the start of the call, because another gateway may
 * just have recreated the topic (D2-50). An id cannot come to mean another topic, so older ones do for it.
 */
struct parts_lookup {
    struct op op;
    void *parts;       /* borrowed until done; each begins with a struct backend_part */
    size_t part_bytes; /* of one part */
    int32_t parts_count;
    struct topic_use use;
    int64_t id_age_ms_max; /* for a part with an id: the metadata may be this much older than the call */
    int64_t deadline_ms;   /* monotonic */
    bool any_age;          /* the caller has just had the metadata confirmed, for names too */
    bool at_leader;        /* only new answers of the leader count; then id_age_ms_max is not used */

    /*
     * NULL, or the caller's zeroed array with a place for each part. A part that was found gets a counted
     * reference there, also if the deadline fails it later. Its counts and sizes may be of any age.
     */
    struct topic_metadata **topics;

    /* private */
    struct bridge_loop *loop;
    int64_t began_ms;
    struct parts_lane *lanes; /* owned */
    struct fan_out fan;       /* distributes the parts to the lanes */
    bool is_late;             /* a lookup has ended at or after the deadline */
};

/* Cannot be cancelled. */
void parts_look_up(struct bridge_loop *l, struct parts_lookup *lookup, op_fn *done);
#endif
