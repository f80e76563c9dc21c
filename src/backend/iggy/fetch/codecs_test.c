/* Batches have the codec of their topic (D2-52). */
#include "backend/iggy/fetch/reader_test.h"
#include "testing/test.h"

#define RECORDS       200
#define PAYLOAD_BYTES 1000

static struct bridge_rig rig;
static struct reader readers[3];
static struct backend_setting setting;

static const uint32_t versions[] = {IGGY_0_12_2, IGGY_0_11};

static void write_now(uint32_t partition, struct fake_messages messages) {
    fake_lock(&rig.server);
    rig.server.now_us++;
    fake_unlock(&rig.server);
    fake_write(&rig.server, "t", partition, messages);
}

/* Partitions 0 and 1 have records, and partition 2 has none. */
static void open_with(uint32_t version, const char *compression) {
    setting = (struct backend_setting){STR("compression.type"), str_of(compression)};
    rig_prepare(&rig, (struct rig_options){.version = version, .loops_count = 2});
    rig.settings.topic_defaults = (struct setting_list){&setting, 1};
    rig_begin(&rig);

    rig.server.message_bytes = PAYLOAD_BYTES + 50;
    fake_add_topic(&rig.server, "kafka", "t", 3);
    for (uint32_t partition = 0; partition < 2; partition++)
        write_now(partition, (struct fake_messages){.count = RECORDS, .len = PAYLOAD_BYTES, .letter = 'a'});
}

static struct backend_read_part *reader_at(int number, int32_t partition, int64_t offset) {
    struct reader *r = &readers[number];
    reader_init(r, &rig, number % 2);
    r->read.connection = (uint64_t)number + 1;
    r->read.may_compress = r->read.has_all_codecs = true;
    return reader_add(r, "t", partition, offset);
}

static struct backend_read_part *read_at(int number, int32_t partition, int64_t offset) {
    struct backend_read_part *p = reader_at(number, partition, offset);
    reader_run(&readers[number]);
    return p;
}

static void close_all(int count) {
    for (int i = 0; i < count; i++)
        reader_release(&readers[i]);
    rig_close(&rig);
}

struct offset_range {
    int64_t base, next;
};

/* Checks that all batches have the codec and follow each other, and the sizes that the part reports. */
static struct offset_range range_of(const struct backend_read_part *p, enum codec codec) {
    struct offset_range range = {-1, -1};
    struct scratch inflated = {0};
    int64_t bytes = 0, saved_bytes = 0;
    CHECK_EQ(p->status, ST_OK);
    for (int32_t n = 0; n < p->records_count; n++) {
        struct batch b;
        struct bytes body;
        CHECK_EQ(batch_read(p->records[n], &b), ST_OK);
        CHECK_EQ(b.codec, codec);
        CHECK_EQ(b.leader_epoch, 0);
        CHECK(n == 0 || b.base_offset == range.next);
        CHECK_EQ(batch_records(&b, INT32_MAX, &inflated, &body), ST_OK);

        struct records_iter it;
        struct record one;
        records_iter_init(&it, body, b.records_count);
        for (int32_t i = 0; i < b.records_count; i++) {
            CHECK_EQ(records_next(&it, &one), ST_OK);
            CHECK(one.offset_delta == i && one.value.ptr[one.value.len - 1] == 'a');
        }

        range = (struct offset_range){n == 0 ? b.base_offset : range.base, b.base_offset + b.records_count};
        bytes += b.size_bytes;
        saved_bytes += body.len - b.body.len;
    }

    scratch_release(&inflated);
    CHECK_EQ(p->bytes, bytes);
    CHECK_EQ(p->saved_bytes, saved_bytes);
    return range;
}

TEST(all_consumers_get_the_same_compressed_memory) {
    for (size_t v = 0; v < COUNT_OF(versions); v++) {
        for (enum codec codec = CODEC_GZIP; codec <= CODEC_ZSTD; codec++) {
            open_with(versions[v], codec_name(codec));
            const struct backend_read_part *first = read_at(0, 0, 0), *second = read_at(1, 0, 0);
            CHECK_EQ(range_of(first, codec).next, RECORDS);
            CHECK_EQ(range_of(second, codec).next, RECORDS);
            CHECK(first->bytes < RECORDS * PAYLOAD_BYTES / 10);
            CHECK_EQ(readers[0].read.saved_bytes, first->saved_bytes);
            for (int32_t i = 0; i < second->records_count; i++)
                CHECK(first->records[i].ptr == second->records[i].ptr);
            close_all(2);
        }
    }
}

TEST(producer_and_uncompressed_mean_no_codec) {
    const char *const names[] = {"producer", "uncompressed"};
    for (size_t i = 0; i < COUNT_OF(names); i++) {
        open_with(IGGY_0_11, names[i]);
        CHECK_EQ(range_of(read_at(0, 0, 0), CODEC_NONE).next, RECORDS);
        close_all(1);
    }
}

TEST(each_reader_of_a_page_gets_a_codec_that_it_can_read) {
    for (size_t v = 0; v < COUNT_OF(versions); v++) {
        open_with(versions[v], "zstd");
        const struct backend_read_part *parts[] = {reader_at(0, 0, 0), reader_at(1, 0, 0),
                                                   reader_at(2, 0, 0)};
        readers[1].read.has_all_codecs = false;
        readers[2].read.may_compress = false;
        for (int i = 0; i < 3; i++)
            reader_begin(&readers[i]);

        const enum codec expected[] = {CODEC_ZSTD, CODEC_GZIP, CODEC_NONE};
        for (int i = 0; i < 3; i++) {
            reader_end(&readers[i]);
            CHECK_EQ(range_of(parts[i], expected[i]).next, RECORDS);
        }
        close_all(3);
    }
}

TEST(a_consumer_that_begins_inside_a_compressed_batch_gets_all_of_it) {
    open_with(IGGY_0_11, "lz4");
    const struct backend_read_part *first = read_at(0, 0, 0), *second = read_at(1, 0, 7);
    CHECK_EQ(range_of(second, CODEC_LZ4).base, 0);
    CHECK(first->records[0].ptr == second->records[0].ptr);
    close_all(2);
}

TEST(batches_of_overlapping_pages_do_not_overlap_in_a_response) {
    open_with(IGGY_0_11, "lz4");
    CHECK_EQ(range_of(read_at(0, 0, 10), CODEC_LZ4).base, 10);

    /* This page begins before the first one, and ends inside it. */
    struct backend_read_part *p = reader_at(1, 0, 0);
    p->bytes_max = 20 * PAYLOAD_BYTES;
    reader_run(&readers[1]);
    CHECK(range_of(p, CODEC_LZ4).next > 10);

    CHECK_EQ(range_of(read_at(2, 0, 0), CODEC_LZ4).base, 0);
    close_all(3);
}

TEST(only_the_first_compressed_batch_of_a_response_is_cut_to_a_limit) { /* D2-33 */
    for (enum codec codec = CODEC_GZIP; codec <= CODEC_ZSTD; codec++) {
        open_with(IGGY_0_11, codec_name(codec));
        reader_at(0, 0, 0);
        reader_add(&readers[0], "t", 1, 0);
        reader_run(&readers[0]);

        struct backend_read_part *first = reader_at(1, 0, 7), *second = reader_add(&readers[1], "t", 1, 0);
        first->bytes_max = second->bytes_max = 100;
        reader_run(&readers[1]);
        const struct offset_range range = range_of(first, CODEC_NONE);
        CHECK(range.base == 7 && range.next == 8);
        CHECK(second->status == ST_OK && second->bytes == 0 && second->high_watermark == RECORDS);
        close_all(2);
    }
}

TEST(a_partition_has_about_its_limit_of_records_after_decompression) {
    for (size_t v = 0; v < COUNT_OF(versions); v++) {
        open_with(versions[v], "zstd");
        CHECK_EQ(range_of(read_at(0, 0, 0), CODEC_ZSTD).next, RECORDS);

        struct backend_read_part *p = reader_at(1, 0, 0);
        p->bytes_max = 100 * PAYLOAD_BYTES;
        reader_run(&readers[1]);
        CHECK(range_of(p, CODEC_ZSTD).next >= 50);
        CHECK(p->bytes + p->saved_bytes <= p->bytes_max + (64 << 10));
        close_all(2);
    }
}

TEST(a_response_ends_when_its_records_fill_its_limit_after_decompression) {
    open_with(IGGY_0_11, "zstd");
    reader_at(0, 0, 0);
    reader_add(&readers[0], "t", 1, 0);
    reader_run(&readers[0]);

    /* Each partition has a batch of 64 KiB, which is far smaller than these limits. */
    struct backend_read_part *first = reader_at(1, 0, 0), *second = reader_add(&readers[1], "t", 1, 0);
    first->bytes_max = second->bytes_max = 5000;
    readers[1].read.bytes_max = 20000;
    reader_run(&readers[1]);
    CHECK_EQ(range_of(first, CODEC_ZSTD).base, 0);
    CHECK(second->status == ST_OK && second->bytes == 0);
    close_all(2);
}

TEST(a_small_record_stays_uncompressed_and_a_large_one_is_never_cut) {
    open_with(IGGY_0_11, "zstd");
    write_now(2, (struct fake_messages){.len = 100, .letter = 'a'});
    CHECK_EQ(range_of(read_at(0, 2, 0), CODEC_NONE).next, 1);

    write_now(2, (struct fake_messages){.len = 500000, .letter = 'a'});
    struct backend_read_part *p = reader_at(1, 2, 1);
    p->bytes_max = 1;
    readers[1].read.is_immediate = true;
    reader_run(&readers[1]);
    CHECK_EQ(range_of(p, CODEC_ZSTD).next, 2);
    close_all(2);
}
