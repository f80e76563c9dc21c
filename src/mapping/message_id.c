#include "mapping/message_id.h"

#include <xxhash.h>

#include "base/random.h"

struct message_ids message_ids_take(uint32_t count) {
    static _Thread_local struct message_ids next;
    while (next.high == 0)
        random_fill(&next, sizeof next);

    const struct message_ids taken = next;
    next.low += count;
    return taken;
}

struct message_ids message_ids_derive(const struct uuid *topic_id, uint32_t partition, int32_t leader_epoch) {
    uint8_t in[sizeof topic_id->b + sizeof partition + sizeof leader_epoch];
    memcpy(in, topic_id->b, sizeof topic_id->b);
    le_set32(in + sizeof topic_id->b, partition);
    le_set32(in + sizeof topic_id->b + sizeof partition, (uint32_t)leader_epoch);

    const XXH128_hash_t hash = XXH3_128bits(in, sizeof in);
    return (struct message_ids){.low = hash.low64, .high = hash.high64};
}
