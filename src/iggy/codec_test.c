/* The tables one by one, where no recorded frame shows them, and what the interpreter refuses. */
#include "iggy/codec.h"

#include <stdlib.h>

#include "base/mem.h"
#include "iggy/commands.h"
#include "iggy/login.h"
#include "testing/test.h"

#define BODY_BYTES_MAX 4096

static const uint32_t versions[] = {IGGY_0_11, IGGY_0_12_0, IGGY_0_12_1, IGGY_0_12_2, IGGY_0_12_3};

static struct arena body_arena(void) {
    static alignas(max_align_t) uint8_t memory[32 * 1024];
    struct arena a;
    arena_init(&a, memory, sizeof memory, 0);
    return a;
}

/* Bytes written as hex; blanks between are for the eye. Static memory, valid until the next call. */
static struct bytes hex(const char *text) {
    static uint8_t out[BODY_BYTES_MAX];
    int32_t len = 0;
    for (const char *at = text; *at; at++) {
        if (*at == ' ')
            continue;
        char two[3] = {at[0], at[1], 0};
        CHECK(len < BODY_BYTES_MAX);
        out[len++] = (uint8_t)strtoul(two, NULL, 16);
        at++;
    }
    return (struct bytes){out, len};
}

static struct bytes encode(const struct iggy_schema *s, uint32_t version, const void *msg) {
    static uint8_t flat[BODY_BYTES_MAX];
    struct wbuf w;
    wbuf_init(&w, sizeof flat);
    enum status st = iggy_encode(s, version, msg, &w);
    if (st)
        print_error("%s: %s\n", s->name, status_text(st));
    CHECK_EQ(st, ST_OK);
    wbuf_flatten(&w, flat);
    struct bytes out = {flat, (int32_t)w.bytes};
    wbuf_release(&w);
    return out;
}

static enum status refused(const struct iggy_schema *s, uint32_t version, const void *msg) {
    struct wbuf w;
    wbuf_init(&w, BODY_BYTES_MAX);
    enum status st = iggy_encode(s, version, msg, &w);
    wbuf_release(&w);
    return st;
}

/* Decodes text into msg, and encodes msg to the same. */
static void check_both(const struct iggy_schema *s, uint32_t version, const char *text, void *msg) {
    static struct arena a;
    a = body_arena();
    struct bytes body = hex(text);
    enum status st = iggy_decode(s, version, body, &a, msg);
    if (st)
        print_error("%s: %s\n", s->name, status_text(st));
    CHECK_EQ(st, ST_OK);
    struct bytes again = encode(s, version, msg);
    CHECK_EQ(again.len, body.len);
    CHECK_MEM(again.ptr, body.ptr, (size_t)body.len);
}
#define BOTH(name, version, text)   \
    struct iggy_##name msg;         \
    memset(&msg, 0xa5, sizeof msg); \
    check_both(iggy_##name##_schema(), version, text, &msg)

static void check_refused(const struct iggy_schema *s, uint32_t version, const char *text, enum status want) {
    static alignas(max_align_t) uint8_t msg[1024];
    struct arena a = body_arena();
    CHECK(s->size <= sizeof msg);
    CHECK_EQ(iggy_decode(s, version, hex(text), &a, msg), want);
}

/* ---- bodies as the reference writes them ---- */

TEST(a_topic_is_created_with_stream_partitions_and_name) {
    BOTH(create_topic_req, IGGY_0_11, "02 09 6669782d6339613033  03000000  06 6f7264657273");
    CHECK(str_equal(msg.stream.name, STR("fix-c9a03")));
    CHECK_EQ(msg.partitions_count, 3);
    CHECK(str_equal(msg.name, STR("orders")));
    CHECK_EQ(msg.options.len, 0);
}

TEST(a_login_of_0_11_has_no_secret) {
    BOTH(login_password_req, IGGY_0_11,
         "002c0000 08 727573742d73646b 0d 302e31312e302d656467652e34 04 69676779 04 69676779 00000000");
    CHECK_EQ(msg.client.protocol, IGGY_0_11);
    CHECK(str_equal(msg.client.sdk_name, STR("rust-sdk")));
    CHECK(str_equal(msg.password, STR("iggy")));
}

TEST(the_answer_to_a_login_names_the_session) {
    BOTH(login_res, IGGY_0_11, "00000000 8800000000000000 002c0000 05 302e392e30");
    CHECK_EQ(msg.session, 136);
    CHECK(str_equal(msg.server_version, STR("0.9.0")));
}

TEST(an_offset_is_read_and_stored_by_consumer_and_partition) {
    BOTH(store_consumer_offset_req, IGGY_0_11,
         "01 02 07 67617465776179  01 04 07000000  01 04 00000000  01 01000000  0200000000000000 01");
    CHECK_EQ(msg.consumer.kind, IGGY_CONSUMER);
    CHECK_EQ(msg.stream.id, 7);
    CHECK(msg.partition.present);
    CHECK_EQ(msg.partition.id, 1);
    CHECK_EQ(msg.offset, 2);
    CHECK_EQ(msg.ack, IGGY_ACK_QUORUM);
}

TEST(a_send_is_confirmed_with_its_base_offset) {
    BOTH(send_messages_res, IGGY_0_11, "01000000 07000000 00000000 01000000 0000000000000000");
    CHECK(msg.offset_known);
    CHECK_EQ(msg.confirmations_count, 1);
    CHECK_EQ(msg.confirmations[0].stream_id, 7);
    CHECK_EQ(msg.confirmations[0].partition_id, 1);
}

TEST(a_send_without_a_confirmation_is_one_whose_offset_is_not_known) {
    BOTH(send_messages_res, IGGY_0_11, "");
    CHECK(!msg.offset_known);
}

TEST(a_send_says_how_long_what_precedes_the_batch_is) {
    BOTH(send_messages_req, IGGY_0_11,
         "16000000  01 04 07000000  01 04 00000000  02 04 01000000  05000000 aabb");
    CHECK_EQ(msg.target.partitioning.partition_id, 1);
    CHECK_EQ(msg.target.messages_count, 5);
    CHECK_EQ(msg.batch.len, 2);
    check_refused(iggy_send_messages_req_schema(), IGGY_0_11,
                  "15000000  01 04 07000000  01 04 00000000  02 04 01000000  05000000 aabb", ST_BAD_LENGTH);
    check_refused(iggy_send_messages_req_schema(), IGGY_0_11,
                  "17000000  01 04 07000000  01 04 00000000  02 04 01000000  05000000 aabb", ST_BAD_LENGTH);
}

TEST(permissions_are_chains_of_streams_and_topics) {
    BOTH(create_user_req, IGGY_0_11,
         "03 626f62  06 736563726574  01  01  29000000"
         "  00 01 00 00 00 00 00 00 01 01   01"
         "  07000000 00 01 00 00 01 00   01"
         "  02000000 00 01 01 00  01   03000000 00 00 00 01  00   00");
    CHECK(msg.has_permissions);
    CHECK(msg.permissions.read_servers && msg.permissions.poll_messages && msg.permissions.send_messages);
    CHECK_EQ(msg.permissions.streams_count, 1);
    const struct iggy_stream_permissions *stream = &msg.permissions.streams[0];
    CHECK_EQ(stream->stream_id, 7);
    CHECK(stream->read_stream && stream->poll_messages && !stream->send_messages);
    CHECK_EQ(stream->topics_count, 2);
    CHECK_EQ(stream->topics[1].topic_id, 3);
    CHECK(stream->topics[1].send_messages && !stream->topics[1].poll_messages);
}

TEST(a_user_without_permissions_has_four_zero_bytes) {
    BOTH(get_user_res, IGGY_0_11, "05000000 0102030405060708 01 03 626f62 00000000  00000000");
    CHECK(msg.found && !msg.details.has_permissions);
    CHECK_EQ(msg.details.user.id, 5);
    CHECK_EQ(msg.details.user.status, IGGY_USER_ACTIVE);
}

TEST(a_user_of_0_12_has_a_second_block_of_options) {
    BOTH(user, IGGY_0_12_0, "05000000 0102030405060708 02 03 626f62 00000000 02000000 aabb");
    CHECK_EQ(msg.derived.len, 2);
}

TEST(an_update_of_a_user_names_what_it_changes) {
    BOTH(update_user_req, IGGY_0_11, "01 04 05000000  00  01 02");
    CHECK(!msg.has_username && msg.has_status);
    CHECK_EQ(msg.status, IGGY_USER_INACTIVE);
}

TEST(a_password_is_changed_with_both) {
    BOTH(change_password_req, IGGY_0_11, "02 03 626f62  03 6f6c64  03 6e6577");
    CHECK(str_equal(msg.current, STR("old")));
    CHECK(str_equal(msg.wanted, STR("new")));
}

TEST(tokens_are_listed_to_the_end_of_the_body) {
    BOTH(get_tokens_res, IGGY_0_11, "01 61 0000000000000000  02 6262 0100000000000000");
    CHECK_EQ(msg.tokens_count, 2);
    CHECK_EQ(msg.tokens[1].expiry_at_us, 1);
}

TEST(a_group_lists_its_members_and_their_partitions) {
    BOTH(get_group_res, IGGY_0_11,
         "02000000 03000000 02000000 01 67   09000000 02000000 00000000 01000000   0a000000 00000000");
    CHECK(msg.found);
    CHECK_EQ(msg.members_count, 2);
    CHECK_EQ(msg.members[0].partitions[1].value, 1);
    CHECK_EQ(msg.members[1].partitions_count, 0);
}

TEST(a_client_lists_its_groups) {
    BOTH(get_client_res, IGGY_0_11,
         "08000000 00000000 01 0e000000 3132372e302e302e313a38303930 01000000  01000000 02000000 03000000");
    CHECK(str_equal(msg.details.client.address, STR("127.0.0.1:8090")));
    CHECK_EQ(msg.details.groups[0].group_id, 3);
}

TEST(a_node_of_0_12_begins_with_its_replica_id) {
    BOTH(get_cluster_metadata_res, IGGY_0_12_2,
         "01000000 63 01000000  07 01000000 6e 01000000 31 9a1f 0000 b80b 0000 01 04");
    CHECK_EQ(msg.nodes[0].replica_id, 7);
    CHECK_EQ(msg.nodes[0].tcp_port, 8090);
    CHECK_EQ(msg.nodes[0].http_port, 3000);
    CHECK_EQ(msg.nodes[0].role, 1);
    CHECK_EQ(msg.nodes[0].status, 4);
}

TEST(an_option_of_0_12_is_described_with_its_flags) {
    BOTH(describe_options_res, IGGY_0_12_0, "01000000 01 6b 02 09 01000000 64 01000000 74");
    CHECK_EQ(msg.options[0].kind, 2);
    CHECK_EQ(msg.options[0].flags, 9);
    CHECK_EQ(msg.options[0].default_value.len, 1);
}

TEST(an_update_of_a_resource_names_only_what_its_scope_has) {
    {
        BOTH(update_resource_req, IGGY_0_12_0, "01 01 04 01000000 01 04 02000000  02 01 61 01 62  cc");
        CHECK_EQ(msg.topic.id, 2);
        CHECK_EQ(msg.reset_count, 2);
        CHECK(str_equal(msg.reset[1].key, STR("b")));
        CHECK_EQ(msg.options.len, 1);
    }
    {
        BOTH(update_resource_req, IGGY_0_12_0, "02 01 04 01000000 00");
        CHECK_EQ(msg.stream.id, 1);
    }
    {
        BOTH(update_resource_req, IGGY_0_12_0, "03 02 03 626f62 00");
        CHECK(str_equal(msg.user.name, STR("bob")));
    }
    check_refused(iggy_update_resource_req_schema(), IGGY_0_12_0, "04 01 04 01000000 00", ST_INVALID);
    check_refused(iggy_update_resource_req_schema(), IGGY_0_12_0, "00 00", ST_INVALID);
}

TEST(a_topic_of_0_12_lacks_what_became_options) {
    BOTH(topic, IGGY_0_12_0,
         "01000000 0200000000000000 03000000 0400000000000000 0500000000000000 01 74 00000000 01000000 aa");
    CHECK_EQ(msg.size_bytes, 4);
    CHECK_EQ(msg.message_expiry_us, 0);
    CHECK_EQ(msg.derived.len, 1);
}

TEST(a_partition_of_0_12_2_names_its_nodes) {
    BOTH(partition, IGGY_0_12_2,
         "01000000 0200000000000000 03000000 0400000000000000 0500000000000000 0600000000000000"
         " 0700000000000000 0800000000000000 0900000000000000  02 0001  01 00");
    CHECK_EQ(msg.context.metadata_op, 9);
    CHECK_EQ(msg.members.len, 2);
    CHECK_EQ(msg.in_sync.ptr[0], 0);
}

TEST(segments_are_deleted_by_partition_and_number) {
    BOTH(delete_segments_req, IGGY_0_11, "01 04 01000000 01 04 02000000 03000000 04000000");
    CHECK_EQ(msg.partition_id, 3);
    CHECK_EQ(msg.segments_count, 4);
}

TEST(keys_and_names_are_hashed_as_servers_do) {
    struct iggy_identifier name = iggy_by_name(STR("gateway")), id = iggy_by_id(17);
    CHECK_EQ(iggy_consumer_number(&name), 0xd967e166);
    CHECK_EQ(iggy_consumer_number(&id), 17);
    CHECK_EQ(iggy_key_partition((struct bytes){(const uint8_t *)"a", 1}, 3), 0);
    CHECK_EQ(iggy_key_partition((struct bytes){(const uint8_t *)"customer-42", 11}, 3), 2);
}

/* ---- what is refused ---- */

TEST(a_count_is_believed_as_far_as_the_bytes_left_can_hold_it) {
    check_refused(iggy_send_messages_res_schema(), IGGY_0_11, "ffffffff 00", ST_BAD_LENGTH);
    check_refused(iggy_get_topics_res_schema(), IGGY_0_11, "02000000", ST_BAD_LENGTH);
    check_refused(iggy_get_group_res_schema(), IGGY_0_11, "02000000 03000000 ffffffff 01 67", ST_BAD_LENGTH);
}

TEST(a_list_that_the_arena_cannot_hold_is_refused) {
    struct iggy_member msg;
    uint8_t member[8 + 4000] = {0};
    member[4] = 0xe8;
    member[5] = 0x03;
    struct arena a;
    arena_init(&a, NULL, 0, 0);
    CHECK_EQ(iggy_decode(iggy_member_schema(), IGGY_0_11, (struct bytes){member, sizeof member}, &a, &msg),
             ST_NO_MEMORY);
}

TEST(names_are_utf8_of_1_to_255_bytes) {
    check_refused(iggy_create_stream_req_schema(), IGGY_0_11, "00", ST_INVALID);
    check_refused(iggy_create_stream_req_schema(), IGGY_0_11, "02 c3 28", ST_INVALID);
    check_refused(iggy_stream_req_schema(), IGGY_0_11, "02 00", ST_INVALID);
    check_refused(iggy_stream_req_schema(), IGGY_0_11, "02 01 ff", ST_INVALID);
    struct iggy_create_stream_req msg = {.name = {"", 0}};
    CHECK_EQ(refused(iggy_create_stream_req_schema(), IGGY_0_11, &msg), ST_INVALID);
    char long_name[256];
    memset(long_name, 'a', sizeof long_name);
    msg.name = (struct str){long_name, 255};
    CHECK_EQ(encode(iggy_create_stream_req_schema(), IGGY_0_11, &msg).len, 256);
    msg.name.len = 256;
    CHECK_EQ(refused(iggy_create_stream_req_schema(), IGGY_0_11, &msg), ST_INVALID);
}

/* A server of August 2026 does not survive these two bytes. */
TEST(an_identifier_has_kind_1_with_4_bytes_or_kind_2) {
    check_refused(iggy_stream_req_schema(), IGGY_0_11, "09 09", ST_TRUNCATED);
    check_refused(iggy_stream_req_schema(), IGGY_0_11, "09 01 00", ST_INVALID);
    check_refused(iggy_stream_req_schema(), IGGY_0_11, "01 03 000000", ST_INVALID);
    struct iggy_stream_req msg = {{0}};
    CHECK_EQ(refused(iggy_stream_req_schema(), IGGY_0_11, &msg), ST_INVALID);
    msg.stream = iggy_by_name((struct str){"\xff", 1});
    CHECK_EQ(refused(iggy_stream_req_schema(), IGGY_0_11, &msg), ST_INVALID);
    msg.stream = iggy_by_id(0);
    CHECK_EQ(encode(iggy_stream_req_schema(), IGGY_0_11, &msg).len, 6);
}

TEST(consumers_of_kind_3_came_with_0_12) {
    const char *body = "03 01 04 05000000  01 04 01000000  01 04 02000000  01 00000000";
    check_refused(iggy_get_consumer_offset_req_schema(), IGGY_0_11, body, ST_INVALID);
    BOTH(get_consumer_offset_req, IGGY_0_12_0,
         "03 01 04 05000000  01 04 01000000  01 04 02000000  01 00000000");
    CHECK_EQ(msg.consumer.kind, IGGY_EXTERNAL_GROUP);
    CHECK_EQ(refused(iggy_get_consumer_offset_req_schema(), IGGY_0_11, &msg), ST_INVALID);
}

TEST(strategies_partitionings_flags_and_acks_outside_the_known_are_refused) {
    const struct iggy_schema *poll = iggy_poll_messages_req_schema();
    check_refused(
        poll, IGGY_0_11,
        "01 01 04 05000000 01 04 01000000 01 04 02000000 01 00000000 06 0000000000000000 01000000 00",
        ST_INVALID);
    check_refused(
        poll, IGGY_0_11,
        "01 01 04 05000000 01 04 01000000 01 04 02000000 02 00000000 01 0000000000000000 01000000 00",
        ST_INVALID);
    const struct iggy_schema *target = iggy_send_target_schema();
    check_refused(target, IGGY_0_11, "01 04 01000000 01 04 02000000 01 01 00 01000000", ST_INVALID);
    check_refused(target, IGGY_0_11, "01 04 01000000 01 04 02000000 03 00 01000000", ST_INVALID);
    check_refused(target, IGGY_0_11, "01 04 01000000 01 04 02000000 04 00 01000000", ST_INVALID);
    check_refused(iggy_delete_consumer_offset_req_schema(), IGGY_0_11,
                  "01 01 04 05000000 01 04 01000000 01 04 02000000 01 00000000 02", ST_INVALID);
}

TEST(bytes_behind_the_end_are_refused) {
    check_refused(iggy_nothing_schema(), IGGY_0_11, "00", ST_TRAILING);
    check_refused(iggy_topic_req_schema(), IGGY_0_11, "01 04 01000000 01 04 02000000 00", ST_TRAILING);
}

TEST(only_versions_that_the_tables_describe_are_taken) {
    check_refused(iggy_nothing_schema(), IGGY_VERSION(0, 11, 7), "", ST_OK);
    check_refused(iggy_nothing_schema(), IGGY_VERSION(0, 10, 0), "", ST_UNSUPPORTED);
    check_refused(iggy_nothing_schema(), IGGY_VERSION(0, 12, 4), "", ST_UNSUPPORTED);
    check_refused(iggy_nothing_schema(), 0, "", ST_UNSUPPORTED);
}

TEST(a_list_is_as_long_as_the_member_that_counts_it) {
    struct iggy_partition partition = {0};
    struct iggy_get_topic_res msg = {.found = true,
                                     .topic = {.partitions_count = 2, .name = STR("t")},
                                     .partitions = &partition,
                                     .partitions_count = 1};
    CHECK_EQ(refused(iggy_get_topic_res_schema(), IGGY_0_11, &msg), ST_INVALID);
    msg.topic.partitions_count = 1;
    CHECK(encode(iggy_get_topic_res_schema(), IGGY_0_11, &msg).len > 0);
}

/* ---- logins ---- */

TEST(a_login_with_one_text_is_one_with_a_token) {
    struct iggy_login login;
    CHECK_EQ(iggy_login_decode(hex("002c0000 01 61 01 62 03 746f6b 00000000"), &login), ST_OK);
    CHECK(login.by_token);
    CHECK(str_equal(login.token.token, STR("tok")));
}

TEST(a_login_of_an_unknown_version_says_which) {
    struct iggy_login login;
    CHECK_EQ(iggy_login_decode(hex("00340000 ffff"), &login), ST_UNSUPPORTED);
    CHECK_EQ(login.protocol, IGGY_VERSION(0, 13, 0));
    CHECK(iggy_login_decode(hex("002c0000 ffff"), &login) != ST_OK);
    CHECK_EQ(iggy_login_decode(hex("002c"), &login), ST_TRUNCATED);
}

/* ---- every command, whatever its bodies ---- */

static void fill(const struct iggy_schema *s, uint32_t version, uint8_t *msg, uint8_t seed);

static void fill_list(const struct iggy_field *f, uint32_t version, uint8_t *msg, uint32_t count) {
    static alignas(max_align_t) uint8_t memory[64 * 1024];
    static size_t used;
    const struct iggy_schema *part = f->part();
    size_t size = ((size_t)count * part->size + 15) & ~(size_t)15;
    if (used + size > sizeof memory)
        used = 0; /* one message needs far less than all */
    uint8_t *items = memory + used;
    used += size;
    memset(items, 0, size);
    for (uint32_t i = 0; i < count; i++)
        fill(part, version, items + (size_t)i * part->size, (uint8_t)(i + 1));
    memcpy(msg + f->offset, &items, sizeof items);
    memcpy(msg + f->count_offset, &count, sizeof count);
}

static void fill_field(const struct iggy_field *f, uint32_t version, uint8_t *msg, uint8_t seed) {
    void *at = msg + f->offset;
    uint32_t count;
    switch ((enum iggy_field_kind)f->kind) {
    case IK_U8:
        *(uint8_t *)at = (uint8_t)(f->most > 0 ? f->most : seed);
        break;
    case IK_U16:
        *(uint16_t *)at = (uint16_t)(0x0100 + seed);
        break;
    case IK_U32: /* small, as it may be a count */
        *(uint32_t *)at = 2;
        break;
    case IK_U64:
        *(uint64_t *)at = UINT64_C(0x0102030405060700) + seed;
        break;
    case IK_F32:
        *(float *)at = 0.5f;
        break;
    case IK_BOOL:
    case IK_FOUND:
        *(bool *)at = true;
        break;
    case IK_U128:
    case IK_SECRET:
        memset(at, seed, f->kind == IK_U128 ? sizeof(struct iggy_u128) : sizeof(struct iggy_secret));
        break;
    case IK_NAME8:
    case IK_TEXT8:
    case IK_TEXT32:
        *(struct str *)at = STR("name");
        break;
    case IK_BYTES8:
    case IK_BYTES16:
    case IK_BYTES32:
    case IK_REST:
        *(struct bytes *)at = (struct bytes){(const uint8_t *)"bytes", 5};
        break;
    case IK_IDENTIFIER:
        *(struct iggy_identifier *)at = seed & 1 ? iggy_by_id(seed) : iggy_by_name(STR("id"));
        break;
    case IK_CONSUMER:
        *(struct iggy_consumer *)at = (struct iggy_consumer){IGGY_CONSUMER_GROUP, iggy_by_id(seed)};
        break;
    case IK_PARTITION:
        *(struct iggy_maybe_partition *)at = (struct iggy_maybe_partition){true, seed};
        break;
    case IK_PARTITIONING:
        *(struct iggy_partitioning *)at =
            (struct iggy_partitioning){.kind = IGGY_PARTITION_ID, .partition_id = seed};
        break;
    case IK_POLLING:
        *(struct iggy_polling *)at = (struct iggy_polling){IGGY_FROM_OFFSET, seed};
        break;
    case IK_INLINE:
    case IK_SIZED:
        fill(f->part(), version, at, seed);
        break;
    case IK_TIMES:
        memcpy(&count, msg + f->times_offset, sizeof count);
        fill_list(f, version, msg, count);
        break;
    case IK_LIST:
    case IK_LIST8:
    case IK_CHAIN:
    case IK_UNTIL_END:
        fill_list(f, version, msg, 3);
        break;
    case IK_ZEROS:
        break;
    }
}

static void fill(const struct iggy_schema *s, uint32_t version, uint8_t *msg, uint8_t seed) {
    for (uint16_t i = 0; i < s->field_count; i++)
        fill_field(&s->fields[i], version, msg, (uint8_t)(seed + i));
}

/* A filled body decodes, encodes to itself, and no prefix of it means anything else. */
static void check_filled(const struct iggy_schema *s, uint32_t version) {
    static alignas(max_align_t) uint8_t msg[1024], got[1024];
    static uint8_t body[BODY_BYTES_MAX];
    CHECK(s->size <= sizeof msg);
    memset(msg, 0, sizeof msg);
    fill(s, version, msg, 1);
    struct bytes first = encode(s, version, msg);
    size_t len = (size_t)first.len;
    memcpy(body, first.ptr, len);
    for (size_t cut = 0; cut <= len; cut++) {
        uint8_t *block = mem_take(cut > 0 ? cut : 1);
        CHECK(block);
        memcpy(block, body, cut);
        struct arena a = body_arena();
        enum status st = iggy_decode(s, version, (struct bytes){block, (int32_t)cut}, &a, got);
        CHECK(cut < len || st == ST_OK);
        if (!st) {
            struct bytes again = encode(s, version, got);
            CHECK_EQ(again.len, cut);
            CHECK_MEM(again.ptr, body, cut);
        }
        mem_free(block);
    }
}

TEST(every_body_of_every_command_in_every_version_decodes_and_encodes) {
    int commands = 0;
    for (size_t v = 0; v < COUNT_OF(versions); v++) {
        for (uint32_t code = 0; code < 1000; code++) {
            const struct iggy_command *c = iggy_command_by_code(code, versions[v]);
            if (!c)
                continue;
            check_filled(c->request(), versions[v]);
            check_filled(c->answer(), versions[v]);
            commands++;
        }
    }
    CHECK_EQ(commands, 48 + 48 + 48 + 49 + 50);
}

/* ---- lists in pages (0.12.3) ---- */

TEST(a_list_is_asked_for_page_by_page) {
    BOTH(list_req, IGGY_0_12_3, "00 00 e8030000 00 00");
    CHECK_EQ(msg.page.order, IGGY_ORDER_ID);
    CHECK_EQ(msg.page.entries_max, 1000);
    check_both(iggy_list_req_schema(), IGGY_0_12_3, "00 00 e8030000 09 01 0400000000000000 00", &msg);
    CHECK_EQ(msg.page.cursor.len, 9);
    check_both(iggy_list_req_schema(), IGGY_0_12_3,
               "01 01 14000000 11 02 0060acea2a460600 0700000000000000 03 6f7264", &msg);
    CHECK_EQ(msg.page.order, IGGY_ORDER_CREATED);
    CHECK_EQ(msg.page.descending, 1);
    CHECK_EQ(msg.page.entries_max, 20);
    CHECK_EQ(msg.page.cursor.len, 17);
    CHECK(str_equal(msg.page.name_part, STR("ord")));
}

TEST(topics_are_listed_by_stream_and_groups_and_partitions_by_topic) {
    {
        BOTH(get_topics_req, IGGY_0_12_3, "02 05 6b61666b61 00 00 e8030000 00 00");
        CHECK(str_equal(msg.stream.name, STR("kafka")));
    }
    {
        BOTH(get_groups_req, IGGY_0_12_3, "02 05 6b61666b61 02 06 6f7264657273 00 00 e8030000 00 00");
        CHECK(str_equal(msg.topic.name, STR("orders")));
    }
    BOTH(get_partitions_req, IGGY_0_12_3, "02 05 6b61666b61 02 06 6f7264657273 00 00 e8030000 00 00");
    check_both(iggy_get_partitions_req_schema(), IGGY_0_12_3,
               "01 04 01000000 01 04 02000000 00 00 e8030000 09 01 e703000000000000 00", &msg);
    CHECK_EQ(msg.stream.id, 1);
    CHECK_EQ(msg.topic.id, 2);
}

TEST(a_page_says_where_the_next_one_begins) {
    BOTH(get_groups_res, IGGY_0_12_3,
         "09 01 0400000000000000 02000000"
         "03000000 01000000 00000000 01 61  04000000 01000000 00000000 01 62");
    CHECK_EQ(msg.next.len, 9);
    CHECK_EQ(msg.groups_count, 2);
    CHECK(str_equal(msg.groups[1].name, STR("b")));
    check_both(iggy_get_groups_res_schema(), IGGY_0_12_2, "03000000 01000000 00000000 01 61", &msg);
    CHECK_EQ(msg.groups_count, 1);
}

TEST(an_empty_last_page_is_five_zeros) {
    static const struct iggy_schema *(*const lists[])(void) = {
        iggy_get_users_res_schema, iggy_get_streams_res_schema, iggy_get_topics_res_schema,
        iggy_get_partitions_res_schema, iggy_get_groups_res_schema};
    static alignas(max_align_t) uint8_t msg[256];
    for (size_t i = 0; i < COUNT_OF(lists); i++) {
        check_both(lists[i](), IGGY_0_12_3, "00 00000000", msg);
        check_refused(lists[i](), IGGY_0_12_3, "", ST_TRUNCATED);
    }
}

/* ---- changes (0.12.3) ---- */

#define ZEROS_44 "00000000000000000000000000000000 0000000000000000 00000000000000000000000000000000 00000000"

TEST(the_newest_change_of_all_groups_is_asked_for_in_54_bytes) {
    BOTH(get_metadata_changes_req, IGGY_0_12_3, "01" ZEROS_44 "00 00 e8030000 00 0000");
    CHECK_EQ(msg.start, IGGY_CHANGES_NEWEST);
    CHECK_EQ(msg.records_max, 1000);
    CHECK_EQ(msg.groups.len, 0);
    CHECK_EQ(msg.token.len, 0);
    check_both(iggy_get_metadata_changes_req_schema(), IGGY_0_12_3,
               "00" ZEROS_44 "01 0700000000000000 00 01000000 02 0102 0000", &msg);
    CHECK_EQ(msg.since_us, 7);
    CHECK_EQ(msg.groups.len, 2);
    const struct iggy_schema *s = iggy_get_metadata_changes_req_schema();
    check_refused(s, IGGY_0_12_3, "04" ZEROS_44 "00 00 e8030000 00 0000", ST_INVALID);
    check_refused(s, IGGY_0_12_3, "01" ZEROS_44 "00 00 00000000 00 0000", ST_INVALID);
    check_refused(s, IGGY_0_12_3, "01" ZEROS_44 "00 00 e9030000 00 0000", ST_INVALID);
}

TEST(an_answer_with_changes_has_a_cursor_and_bodies) {
    BOTH(get_metadata_changes_res, IGGY_0_12_3,
         "00 00 01 01000000000000000000000000000000 0100000000000000 0200000000000000 0300000000000000"
         "01" ZEROS_44 "01 01000000"
         "0300000000000000 00000000 01000000000000000000000000000000 0900000000000000 01 05000000 02 0c"
         "02000000 abcd 00000000 0000");
    CHECK_EQ(msg.newest_op, 3);
    CHECK(msg.has_next && msg.more);
    CHECK_EQ(msg.records_count, 1);
    CHECK_EQ(msg.records[0].user_id, 5);
    CHECK_EQ(msg.records[0].kind, IGGY_TOPIC_DELETED);
    CHECK_EQ(msg.records[0].body.len, 2);
}

TEST(a_page_that_no_list_has_is_refused) {
    const struct iggy_schema *s = iggy_list_req_schema();
    check_refused(s, IGGY_0_12_3, "", ST_TRUNCATED);
    check_refused(s, IGGY_0_12_3, "02 00 e8030000 00 00", ST_INVALID);
    check_refused(s, IGGY_0_12_3, "00 02 e8030000 00 00", ST_INVALID);
    check_refused(s, IGGY_0_12_3, "00 00 00000000 00 00", ST_INVALID);
    check_refused(s, IGGY_0_12_3, "00 00 e9030000 00 00", ST_INVALID);
    check_refused(s, IGGY_0_12_3, "00 00 e8030000 00 00 00", ST_TRAILING);
    check_refused(s, IGGY_0_12_2, "00 00 e8030000 00 00", ST_TRAILING);
}

TEST(a_body_may_have_further_bytes_but_must_be_complete) {
    static const uint8_t body[] = {1, 4, 1, 0, 0, 0, 1, 4, 2, 0, 0, 0, 9, 9};
    struct iggy_topic_req out;
    struct arena none = {0};

    CHECK_EQ(
        iggy_decode_body(iggy_topic_req_schema(), IGGY_0_11, (struct bytes){body, sizeof body}, &none, &out),
        ST_OK);
    CHECK_EQ(out.topic.id, 2);
    CHECK(iggy_decode_body(iggy_topic_req_schema(), IGGY_0_11, (struct bytes){body, 11}, &none, &out) !=
          ST_OK);
}
