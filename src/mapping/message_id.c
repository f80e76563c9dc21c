#include "mapping/message_id.h"

#include <xxhash.h>

#include "base/random.h"
#include "mapping/markers.h"

#define PRODUCER_MASK ((UINT64_C(1) << MESSAGE_PRODUCER_BITS) - 1)

struct message_ids message_ids_take(uint32_t count) {
    static thread_local struct message_ids next;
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

uint64_t message_producer(uint64_t partition, struct str principal, int64_t id, int32_t epoch) {
    uint8_t in[28];
    le_set64(in, partition);
    le_set64(in + 8, XXH3_64bits(principal.ptr, (size_t)principal.len));
    le_set64(in + 16, (uint64_t)id);
    le_set32(in + 24, (uint32_t)epoch);
    return MESSAGE_PRODUCER_TAG | (XXH3_64bits(in, sizeof in) & PRODUCER_MASK);
}

uint64_t message_id_hash(const struct iggy_u128 *id) {
    return XXH3_64bits(id->b, sizeof id->b) | UINT64_C(1) << 63;
}

void message_ids_set_alias(struct iggy_batch_builder *b, int32_t alias) {
    const uint64_t tag = MESSAGE_ALIAS_TAG << MESSAGE_PRODUCER_BITS;
    struct iggy_u128 mask = {0}, bits = {0};
    assert(alias >= 0);
    le_set64(mask.b, (uint64_t)UINT32_MAX << 32);
    le_set64(mask.b + sizeof tag, tag);

    if (alias == 0) {
        bits = message_id_of(0, message_ids_take(1).low, 0, false);
    } else {
        le_set64(bits.b, (uint64_t)alias << 32);
        le_set64(bits.b + sizeof tag, tag);
    }
    iggy_batch_builder_change_ids(b, &mask, &bits);
}

int32_t message_id_alias(const struct iggy_u128 *id) {
    const uint64_t low = le_get64(id->b), high = le_get64(id->b + sizeof low);
    const bool has_alias = (high >> MESSAGE_PRODUCER_BITS & MESSAGE_ALIAS_TAG) == MESSAGE_ALIAS_TAG;
    return has_alias && low >> 32 <= INT32_MAX ? (int32_t)(low >> 32) : 0;
}

bool message_run_add(struct message_run *run, const struct iggy_message *m, int64_t offset) {
    const uint64_t low = le_get64(m->id.b), high = le_get64(m->id.b + sizeof low);
    const uint64_t before = le_get64(run->id.b);
    const uint64_t expected = (before & ~(uint64_t)INT32_MAX) | ((before + 1) & INT32_MAX);
    if (offset != run->offset + 1 || high != le_get64(run->id.b + sizeof low) ||
        (low & ~MESSAGE_IS_LAST) != expected)
        *run = (struct message_run){0};
    run->id = m->id;
    run->offset = offset;

    /* The random id of an Iggy client can have the tag too. */
    if (high >> 58 != MESSAGE_PRODUCER_TAG >> 58 ||
        !memmem(m->headers.ptr, (size_t)m->headers.len, MARKER_VERSION, MARKER_BYTES(MARKER_VERSION)))
        return false;

    assert(m->headers.ptr == m->payload.ptr + m->payload.len);
    run->content = XXH3_64bits_withSeed(m->payload.ptr, (size_t)m->payload.len + (size_t)m->headers.len,
                                        run->content + (uint64_t)m->payload.len);
    run->producer = MESSAGE_PRODUCER_TAG | (high & PRODUCER_MASK);
    run->sequence = (int32_t)(low & INT32_MAX);
    run->count++;
    return (low & MESSAGE_IS_LAST) != 0;
}

struct message_run message_run_of(const struct iggy_batch *batch) {
    struct message_run run = {0};
    struct iggy_messages_iter it;
    struct iggy_message m;
    iggy_messages_init(&it, batch);

    for (int64_t offset = 0; iggy_messages_next(&it, &m) == ST_OK; offset++)
        message_run_add(&run, &m, offset);
    return run;
}
