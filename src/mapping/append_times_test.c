/* Messages of a topic with LogAppendTime, on their way to Iggy and back (E-4). */
#include "mapping/message_map.h"
#include "mapping/record_map.h"
#include "testing/test.h"

#define CREATE_MS 1000

/* Of one message each; -1: CreateTime. */
static const int64_t append_times[] = {-1, 5000, 5000, 5001, -1, -1, 5001};

static enum status message_add(struct message_map *map, size_t offset, int64_t bytes_max) {
    struct scratch memory = {0};
    struct batch_builder records;
    struct bytes bytes = BYTES_NULL;
    struct batch batch;
    const struct bytes key = {(const uint8_t *)"k", (int32_t)(offset % 2)}; /* empty: in an envelope */
    CHECK_EQ(batch_builder_init(&records, &memory, CREATE_MS), ST_OK);
    CHECK_EQ(batch_builder_add(&records, CREATE_MS, -1, key, BYTES_NULL, NULL, 0), ST_OK);
    CHECK_EQ(batch_builder_finish(&records, 0, CODEC_NONE, NULL, &bytes), ST_OK);
    CHECK_EQ(batch_read(bytes, &batch), ST_OK);

    struct iggy_batch_builder messages = {0};
    struct iggy_batch stored;
    const char *reason = NULL;
    CHECK_EQ(records_to_messages_at(&batch, batch.body, false, append_times[offset], 0, &messages, &bytes,
                                    &reason),
             ST_OK);
    CHECK_EQ(iggy_batch_read(bytes, false, &stored), ST_OK);
    stored.base_offset = offset;

    const enum status st = message_map_add(map, &stored, bytes_max);
    iggy_batch_builder_release(&messages);
    scratch_release(&memory);
    return st;
}

static size_t check_batches(struct bytes left, size_t offset) {
    while (left.len > 0) {
        struct batch batch;
        CHECK_EQ(batch_read(left, &batch), ST_OK);
        CHECK_EQ(batch.base_offset, offset);
        CHECK(batch.records_count > 0 && batch.last_offset_delta == batch.records_count - 1);

        for (int32_t i = 0; i < batch.records_count; i++, offset++)
            CHECK_EQ(batch.log_append_time ? batch.max_timestamp : -1, append_times[offset]);
        left = (struct bytes){left.ptr + batch.size_bytes, left.len - batch.size_bytes};
    }
    return offset;
}

TEST(each_append_time_gets_a_batch_within_any_size_limit) {
    struct message_map map = {.marks_append_times = true};
    struct scratch out = {0};
    size_t count = 0;
    for (int64_t bytes_max = 0; bytes_max < 400; bytes_max++) {
        for (count = 0; count < COUNT_OF(append_times);) {
            const size_t first = count;
            message_map_init(&map, &out, (int64_t)first, false);
            while (count < COUNT_OF(append_times) && !message_add(&map, count, bytes_max))
                count++;

            struct bytes batch = BYTES_NULL;
            CHECK_EQ(message_map_finish(&map, &batch), ST_OK);
            CHECK_EQ(check_batches(batch, first), count);
            CHECK(count == first + 1 || batch.len <= bytes_max);
        }
    }

    CHECK_EQ(count, COUNT_OF(append_times));
    message_map_release(&map);
    scratch_release(&out);
}
