/*
 * The fast path of message_map.c against its general path. Each message is made twice: plain, and with one
 * more user header, which readers ignore but which the fast path does not take.
 */
#include "iggy/tlv.h"
#include "mapping/any_batch_test.h"
#include "mapping/markers.h"
#include "mapping/message_map.h"
#include "testing/test.h"

#define ROUNDS       3000
#define BATCHES      3
#define MESSAGES_MAX 20
#define FIELD_MAX    9000

enum form { NO_HEADERS, VERSION_ONLY, KEYED, APPEND_TIME, DAMAGED, FORMS };

struct side {
    bool is_general;
    struct iggy_batch_builder builder;
    struct message_map map;
    struct scratch out;
};

static uint8_t *header_put(uint8_t *at, struct str name, struct bytes value) {
    const struct tlv_entry e = {TLV_STRING, TLV_RAW, {(const uint8_t *)name.ptr, name.len}, value};
    return tlv_write(at, &e);
}

static struct bytes any_field(int32_t len_min, int32_t len_max) {
    static const int32_t lengths[] = {0, 1, 2, 57, 63, 64, 100, 255, 256, 8191, 8192, FIELD_MAX};
    static uint8_t pool[2 * FIELD_MAX];
    for (size_t i = pool[1] ? sizeof pool : 0; i < sizeof pool; i++)
        pool[i] = (uint8_t)(i * 7 + i / 251);

    int32_t len = lengths[any_below(COUNT_OF(lengths))];
    return (struct bytes){pool + any_below(FIELD_MAX), len < len_min || len > len_max ? 5 : len};
}

/* Returns their size. The general form of a message without user headers has "kafka.v", too. */
static int32_t headers_make(enum form form, bool is_general, uint8_t *out) {
    const struct bytes one = {(const uint8_t *)"\x01", 1};
    uint8_t *at = is_general ? header_put(out, STR("ignored"), one) : out;
    uint8_t *first = at;

    if (form == KEYED || form == DAMAGED)
        at = header_put(at, STR(MARKER_KEY), any_field(1, TLV_FIELD_BYTES_MAX));
    if (form == APPEND_TIME)
        at = header_put(at, STR(MARKER_APPENDED), one);

    /* "kafka.v" stays intact, because without it "ignored" would become a header of the record. */
    if (form == DAMAGED)
        first[any_below((uint32_t)(at - first))] ^= (uint8_t)(1U << any_below(8));
    if (form != NO_HEADERS || is_general)
        at = header_put(at, STR(MARKER_VERSION), one);
    return (int32_t)(at - out);
}

static struct iggy_batch batch_make(struct side *s, uint64_t base_offset) {
    static const uint64_t origins_us[] = {0, 999, UINT64_C(1700000000123456), UINT64_MAX - UINT32_MAX};
    uint64_t origin_us = origins_us[any_below(COUNT_OF(origins_us))];
    CHECK_EQ(iggy_batch_builder_init(&s->builder, origin_us, 0), ST_OK);

    for (uint32_t left = 1 + any_below(MESSAGES_MAX); left > 0; left--) {
        uint8_t headers[2 * TLV_FIELD_BYTES_MAX], *body;
        enum form form = any_below(any_below(4) ? APPEND_TIME : FORMS);
        int32_t headers_len = headers_make(form, s->is_general, headers);
        struct bytes payload = any_field(0, FIELD_MAX);
        uint64_t time_us = origin_us + (any_below(UINT32_MAX) >> any_below(32));

        /* gaps, offsets that go back, and offsets that are too far for one Kafka batch */
        if (any_below(16) == 0)
            s->builder.next_delta = any_below(UINT32_MAX) >> any_below(32);
        CHECK_EQ(iggy_batch_builder_add(&s->builder, NULL, time_us, payload.len, headers_len, &body), ST_OK);
        memcpy(body, payload.ptr, (size_t)payload.len);
        memcpy(body + payload.len, headers, (size_t)headers_len);
    }

    struct bytes bytes;
    struct iggy_batch b;
    s->builder.base_offset = base_offset;
    s->builder.base_timestamp_us = UINT64_C(1800000000987654);
    iggy_batch_builder_finish(&s->builder, &bytes);
    CHECK_EQ(iggy_batch_read(bytes, false, &b), ST_OK);
    return b;
}

/* Returns the status of the last message_map_add. batch_out: BYTES_NULL if there is no batch. */
static enum status side_run(struct side *s, uint64_t seed, struct bytes *batch_out) {
    any_seed(seed);
    uint64_t offset = any_below(8) ? 1000 : INT64_MAX - MESSAGES_MAX / 2;
    int64_t bytes_max = any_below(2) ? INT32_MAX : any_below(40000);
    s->map.marks_append_times = any_below(2);
    message_map_init(&s->map, &s->out, (int64_t)offset + any_below(4), seed % 2);

    enum status st = ST_OK;
    for (int i = 0; !st && i < BATCHES; i++, offset += MESSAGES_MAX) {
        const struct iggy_batch b = batch_make(s, offset);
        st = message_map_add(&s->map, &b, bytes_max);
    }

    if (message_map_finish(&s->map, batch_out))
        *batch_out = BYTES_NULL;
    return st;
}

static void side_release(struct side *s) {
    iggy_batch_builder_release(&s->builder);
    message_map_release(&s->map);
    scratch_release(&s->out);
}

TEST(plain_messages_become_the_same_bytes_as_on_the_general_path) {
    struct side fast = {.is_general = false}, general = {.is_general = true};
    for (uint64_t seed = 1; seed <= ROUNDS; seed++) {
        struct bytes got, wanted;
        CHECK_EQ(side_run(&fast, seed, &got), side_run(&general, seed, &wanted));

        CHECK_EQ(fast.map.next_offset, general.map.next_offset);
        CHECK_EQ(fast.map.skipped_count, general.map.skipped_count);
        CHECK_EQ(got.len, wanted.len);
        CHECK(got.len < 0 || memcmp(got.ptr, wanted.ptr, (size_t)got.len) == 0);
    }
    side_release(&fast);
    side_release(&general);
}
