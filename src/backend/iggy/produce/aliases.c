#include "backend/iggy/produce/aliases.h"

#include <xxhash.h>

#include "backend/iggy/produce/last_batches.h"
#include "base/le.h"

/* The ids of Kafka's producers and of Iggy's SDKs are far below it. */
#define ALIAS_ID_MIN (UINT64_C(1) << 62)

int32_t alias_continue(int32_t alias, int32_t sequence) {
    assert(alias >= 0 && sequence >= 0);
    return alias == 0 || sequence_plus(sequence, -(int64_t)alias) < ALIAS_RECORDS_MAX ? alias : sequence;
}

struct iggy_producer alias_stamp(struct iggy_producer own, uint64_t producer_key, int32_t alias) {
    assert(own.present && alias == alias_continue(alias, (int32_t)own.base_sequence));
    if (alias == 0)
        return own;

    uint8_t in[sizeof producer_key + sizeof alias];
    le_set64(in, producer_key);
    le_set32(in + sizeof producer_key, (uint32_t)alias);

    own.id = ALIAS_ID_MIN + XXH3_64bits(in, sizeof in) % ALIAS_ID_MIN;
    own.base_sequence = (uint32_t)sequence_plus((int32_t)own.base_sequence, -(int64_t)alias);
    return own;
}
