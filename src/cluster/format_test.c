#include "cluster/format.h"

#include "testing/test.h"

/* Stored logs contain these bytes, so they must never change. */
static const uint8_t golden_hello[] =
    "\x01\x02\x07\x00\x00\x00\x88\x77\x66\x55\x44\x33\x22\x11\x09\x00\x00\x00\x00\x00\x00\x00"
    "\x03\x00\x00\x00\x00\x00\x00\x00\x02\x01\x00\x00\x00\x00\x00\x00\xcd\xab\x00\x00\x00\x00\x00\x00"
    "\x01\x80\x02\x00"
    "\x02\x00\x49\x4e\x04\x00\x68\x6f\x73\x74\x84\x23";
static const uint8_t golden_write[] =
    "\x01\x05\x07\x00\x00\x00\x88\x77\x66\x55\x44\x33\x22\x11\x09\x00\x00\x00\x00\x00\x00\x00"
    "\x02\x01\x00\x00\x00\x00\x00\x00\xcd\xab\x00\x00\x00\x00\x00\x00\x03\x00\x00\x00\x00\x00\x00\x00"
    "\x01\x01\x00\x67\x01\x00\x6b\x02\x00\x00\x00\x76\x76"
    "\x02\x01\x00\x67\x01\x00\x6b\x00\x00\x00\x00"
    "\x03\x01\x00\x67\x00\x00\x00\x00\x00\x00";

static enum status decode(int32_t partition, const uint8_t *data, size_t len, struct cluster_record *out) {
    return format_decode(partition, &(struct cluster_message){300, {data, (int32_t)len}}, out);
}

TEST(a_hello_has_its_golden_bytes) {
    struct cluster_record r;
    struct cluster_listener listener;
    CHECK_EQ(decode(0, golden_hello, sizeof golden_hello - 1, &r), ST_OK);
    CHECK(r.type == FORMAT_HELLO && r.node_id == 7 && r.incarnation == 0x1122334455667788 && r.serial == 9);
    CHECK(r.joined == 3 && r.twin == 258 && r.era == 0xabcd && r.held == 0x8001 && r.refused == 2);
    CHECK(format_next_listener(&r.body, &listener));
    CHECK(str_equal(listener.name, STR("IN")) && str_equal(listener.host, STR("host")) &&
          listener.port == 9092);

    uint8_t again[sizeof golden_hello - 1];
    CHECK(format_put_listener(format_put_record(again, &r), &listener) == again + sizeof again);
    CHECK_MEM(again, golden_hello, sizeof again);
}

TEST(a_write_has_its_golden_bytes) {
    struct cluster_record r;
    CHECK_EQ(decode(1, golden_write, sizeof golden_write - 1, &r), ST_OK);
    CHECK(r.type == FORMAT_WRITE && r.mark.offset == 300 && r.mark.id == 0x1122334455667791);
    CHECK(r.previous.offset == 258 && r.previous.id == 0xabcd && r.base == 3);

    const struct bytes key = {(const uint8_t *)"k", 1}, value = {(const uint8_t *)"vv", 2};
    uint8_t again[sizeof golden_write - 1];
    r.body.len = 0;
    uint8_t *at = format_put_record(again, &r);
    at = format_put_change(at, &(struct slot_change){SLOT_SET, STR("g"), key, value});
    at = format_put_change(at, &(struct slot_change){SLOT_DELETE_KEY, STR("g"), key, BYTES_NULL});
    at = format_put_change(at, &(struct slot_change){SLOT_DELETE_GROUP, STR("g"), BYTES_NULL, BYTES_NULL});
    CHECK(at == again + sizeof again);
    CHECK_MEM(again, golden_write, sizeof again);
}

TEST(every_cut_inside_a_head_or_an_element_is_refused) {
    struct cluster_record r;
    for (size_t len = 0; len < sizeof golden_hello - 1; len++)
        CHECK_EQ(decode(0, golden_hello, len, &r), len == 50 ? ST_OK : ST_CORRUPT);
    for (size_t len = 0; len < sizeof golden_write - 1; len++)
        CHECK_EQ(decode(1, golden_write, len, &r), len == 46 || len == 59 || len == 70 ? ST_OK : ST_CORRUPT);
}

TEST(a_record_in_the_wrong_partition_is_refused) {
    struct cluster_record r;
    CHECK_EQ(decode(1, golden_hello, 46, &r), ST_CORRUPT);
    CHECK_EQ(decode(0, golden_write, 50, &r), ST_CORRUPT);
}

TEST(a_groups_slot_is_its_crc32c_modulo_16) {
    CHECK_EQ(cluster_slot_of(STR("123456789")), 0xe3069283 % 16);
    CHECK_EQ(cluster_slot_of(STR("")), 0);
}
