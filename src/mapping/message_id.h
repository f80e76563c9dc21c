/*
 * The ids of the Iggy messages that this program makes (E-2). An Iggy server assigns no ids, and Iggy's
 * connectors use them as primary keys. Any thread; nothing here can fail.
 */
#ifndef MAPPING_MESSAGE_ID_H
#define MAPPING_MESSAGE_ID_H

#include "base/base.h"
#include "base/le.h"
#include "iggy/iggy.h"

/* The start of a range of ids. Ranges begin at random places among 2^127, so they do not overlap. */
struct message_ids {
    uint64_t low, high;
};

/*
 * A new range for the numbers below count, for messages that are sent to an Iggy server. Only the first call
 * of a thread is a system call. The process must not fork after that call.
 */
struct message_ids message_ids_take(uint32_t count);

/*
 * The range for the records that a partition of the embedded log got in one leader epoch. Their numbers are
 * their offsets. Clients store these ids, so the result must be the same in every release.
 */
struct message_ids message_ids_derive(const struct uuid *topic_id, uint32_t partition, int32_t leader_epoch);

/* An id of a range; never 0. time_ms, of any value, separates records that have had the same offset. */
static inline struct iggy_u128 message_id_at(struct message_ids ids, uint64_t number, int64_t time_ms) {
    struct iggy_u128 id = {0};
    le_set64(id.b, ids.low + number);
    le_set64(id.b + sizeof ids.low, (ids.high + (uint64_t)time_ms) | UINT64_C(1) << 63);
    return id;
}

/* The id of the message that follows `count` messages after this one, in a batch that came from Kafka. */
static inline struct iggy_u128 message_id_after(struct iggy_u128 id, uint64_t count) {
    le_set64(id.b, le_get64(id.b) + count);
    return id;
}
#endif
