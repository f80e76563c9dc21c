/* Any bytes as saved producer states. Those that are accepted give the same bytes again, and can be used. */
#include "backend/embedded/producer_states.h"
#include "base/le.h"
#include "base/mem.h"

#define FIRST_ID_BYTE 16

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static void use(struct producer_states *ps, uint64_t producer_id) {
    const struct producer_time now = {PRODUCER_EXPIRY_MS, PRODUCER_ACTIVE_MS};
    for (uint32_t sequence = 0; sequence < 3; sequence++) {
        const struct numbered_batch batch = {
            .producer_id = producer_id, .base_sequence = sequence, .count = 1};
        struct producer_undo undo;
        int64_t offset;
        if (producer_states_check(ps, &batch, &offset) || producer_states_add(ps, &batch, now, &undo))
            continue;
        ASSERT_ALWAYS(producer_states_check(ps, &batch, &offset) == ST_EXISTS && offset == 0);
        producer_states_undo(ps, &undo, 1);
    }

    producer_states_expire(ps, now);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size) {
    struct producer_states ps = {0};
    if (producer_states_decode(&ps, (struct bytes){data, (int32_t)size}, 0)) {
        ASSERT_ALWAYS(!ps.by_id);
        return 0;
    }

    uint8_t *again;
    size_t len;
    ASSERT_ALWAYS(producer_states_encode(&ps, &again, &len) == ST_OK);
    ASSERT_ALWAYS(len == size && memcmp(again, data, size) == 0);
    mem_free(again);

    use(&ps, ps.by_id ? le_get64(data + FIRST_ID_BYTE) : 0);
    producer_states_release(&ps);
    return 0;
}
