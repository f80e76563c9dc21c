#include "backend/iggy/core/polls.h"

#include "backend/iggy/core/sends.h"
#include "base/le.h"
#include "testing/test.h"

enum { BATCHES = 4, BASE_OFFSET_AT = 8 };

/* Cuts a page with one batch at each offset. Returns the offset after the rest. */
static int64_t end_after_cut(const uint64_t offsets[BATCHES]) {
    uint8_t memory[2048];
    struct message_page page = {.messages.ptr = memory, .count = BATCHES};
    struct topic_send send;
    topic_send_init(&send, &(struct iggy_place){STR("s"), STR("t")}, 0);
    CHECK_EQ(topic_send_add(&send, (struct bytes){(const uint8_t *)"v", 1}, (struct bytes){0}), ST_OK);
    const struct bytes batch = topic_send_finish(&send)->batch;

    for (int i = 0; i < BATCHES; i++, page.messages.len += batch.len) {
        memcpy(memory + page.messages.len, batch.ptr, (size_t)batch.len);
        le_set(memory + page.messages.len + BASE_OFFSET_AT, 8, offsets[i]);
    }
    topic_send_release(&send);

    page_cut_at_hole(&page);
    CHECK_EQ(page_next_offset(&page), offsets[0] + page.count);
    return page_next_offset(&page);
}

TEST(a_page_is_cut_before_a_hole_or_a_step_back) {
    CHECK_EQ(end_after_cut((const uint64_t[]){5, 6, 7, 8}), 9);
    CHECK_EQ(end_after_cut((const uint64_t[]){5, 6, 8, 7}), 7);
    CHECK_EQ(end_after_cut((const uint64_t[]){5, 3, 4, 6}), 6);
}

TEST(a_read_that_a_rolled_back_iggy_lacks_is_retriable) {
    const struct iggy_request request = {.op.status = ST_UNSUPPORTED};
    CHECK_EQ(bridge_status(&request, IGGY_CALL_READ), ST_UNAVAILABLE);
    CHECK_EQ(bridge_status(&request, IGGY_CALL_ADMIN), ST_REFUSED);
}
