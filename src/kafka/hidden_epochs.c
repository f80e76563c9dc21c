#include "kafka/hidden_epochs.h"

#include "base/mem.h"
#include "kafka/brokers.h"
#include "kafka/session.h"
#include "wire/records.h"

/*
 * librdkafka 2.1 and 2.2 stay below these versions. They order offsets by epoch first, and would not commit
 * one without an epoch after one with an epoch. The deadlock came with 2.10.
 */
#define FETCH_FROM        12
#define LIST_OFFSETS_FROM 7

#define SLICES_PER_BATCH 2 /* the copy of its header, and its records */

static bool rule_applies(const struct request *r, int16_t version_min) {
    return r->session->is_librdkafka && r->version >= version_min && brokers_are_several(r);
}

bool hidden_epochs_in_offsets(const struct request *r) {
    return rule_applies(r, LIST_OFFSETS_FROM);
}

/* On the Iggy backend, each slice is one batch. */
static size_t count_batches(const struct fetch_res *response) {
    size_t count = 0;
    for (int32_t t = 0; t < response->responses_count; t++)
        for (int32_t i = 0; i < response->responses[t].partitions_count; i++)
            count += (size_t)response->responses[t].partitions[i].records.count;
    return count;
}

/* The unused parts of one allocation. */
struct header_room {
    struct bytes *slices;
    uint8_t *headers;
};

static void replace_headers(struct slices *records, struct header_room *room) {
    const struct slices batches = *records;
    *records = (struct slices){room->slices, batches.count * SLICES_PER_BATCH, batches.len};

    for (int32_t i = 0; i < batches.count; i++) {
        const struct bytes batch = batches.items[i];
        assert(batch.len >= BATCH_HEADER_BYTES);
        memcpy(room->headers, batch.ptr, BATCH_HEADER_BYTES);
        batch_set_leader_epoch(room->headers, -1);

        *room->slices++ = (struct bytes){room->headers, BATCH_HEADER_BYTES};
        *room->slices++ = (struct bytes){batch.ptr + BATCH_HEADER_BYTES, batch.len - BATCH_HEADER_BYTES};
        room->headers += BATCH_HEADER_BYTES;
    }
}

void *hidden_epochs_apply(const struct request *r, struct fetch_res *response) {
    const size_t count = rule_applies(r, FETCH_FROM) ? count_batches(response) : 0;
    if (count == 0)
        return NULL;

    /* The limit of the request's arena follows from the request's size, and not from the response's. */
    struct bytes *memory = mem_take(count * (SLICES_PER_BATCH * sizeof *memory + BATCH_HEADER_BYTES));
    if (!memory)
        return NULL;

    struct header_room room = {memory, (uint8_t *)(memory + count * SLICES_PER_BATCH)};
    for (int32_t t = 0; t < response->responses_count; t++)
        for (int32_t i = 0; i < response->responses[t].partitions_count; i++)
            replace_headers(&response->responses[t].partitions[i].records, &room);

    assert(room.slices == memory + count * SLICES_PER_BATCH);
    return memory;
}
