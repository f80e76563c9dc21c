/*
 * Compaction against a model: a list of all records that were written, and the latest offset of each key. The
 * tests run the passes themselves, with their own clock. COMPACT_SEED and COMPACT_RUNS choose other runs.
 */
#include "backend/embedded/compact.h"

#include <stdlib.h>

#include "backend/embedded/convert.h"
#include "backend/embedded/embedded_impl.h"
#include "backend/embedded/key_map.h"
#include "backend/embedded/rig_test.h"
#include "base/clock.h"
#include "mapping/record_map.h"
#include "store/partition_rewrite.h"
#include "testing/test.h"

#define RECORDS_MAX 20000
#define KEYS_MAX    400
#define NO_KEY      (-1)
#define HOUR_MS     ((int64_t)3600 * 1000)
#define AS_IGGY     (CODEC_ZSTD + 1)

struct written {
    int64_t timestamp_ms;
    int64_t cleaned_ms; /* when a pass first came past the record; 0: not yet */
    int32_t key;
    bool is_tombstone, is_present;
};

static struct {
    const char *dir;
    struct rig rig;
    struct topic *topic;
    struct partition *partition;
    struct topic_rules rules;
    struct compaction_progress progress;
    int64_t now_ms, map_bytes, end;
    _Atomic bool stopping;
    unsigned seed;
    struct written records[RECORDS_MAX]; /* by offset */
} model;

static int64_t model_now(void) {
    return model.now_ms;
}

static int32_t below(int64_t limit) {
    return (int32_t)(rand_r(&model.seed) % limit);
}

static void model_open(bool is_new) {
    rig_open(&model.rig, model.dir, false);
    if (is_new)
        make_topic(&model.rig, "t", 1);
    model.topic = store_topic_find(embedded_store(model.rig.backend), STR("kafka"), STR("t"));
    model.partition = topic_partition(model.topic, 0);
    model.progress = (struct compaction_progress){0};
    CHECK_EQ(partition_open(model.partition, NULL), ST_OK);
}

static void model_begin(void) {
    memset(&model, 0, sizeof model);
    model.dir = test_dir();
    model.rules = topic_rules_standard();
    model.now_ms = clock_wall_ms();
    model.map_bytes = 1 << 20;
    model_open(true);
}

static void model_close(void) {
    topic_unref(model.topic);
    rig_close(&model.rig);
}

static void model_restart(void) {
    model_close();
    model_open(false);
}

/* ---- writing. A value begins with the offset of its record ---- */

struct sending {
    int form; /* a codec, or AS_IGGY */
    int32_t count, padding_bytes;
    int32_t producer, sequence; /* producer 0: not idempotent */
    bool has_wrong_deltas;
};

/* Send the records that stand in the model from its end on. */
static struct backend_append_part send_records(struct sending s) {
    static int64_t value[1024];
    struct scratch out = {0}, packed = {0};
    struct batch_builder b;
    struct bytes batch;
    CHECK_EQ(batch_builder_init(&b, &out, TIMESTAMP_MS), ST_OK);
    for (int32_t i = 0; i < s.count; i++) {
        const struct written *w = &model.records[model.end + i];
        value[0] = model.end + i;
        const struct bytes key = {(const uint8_t *)&w->key, w->key == 0 ? 0 : 4}; /* an empty key is a key */
        const struct bytes data = {(const uint8_t *)value, 8 + s.padding_bytes};
        CHECK_EQ(batch_builder_add(&b, w->timestamp_ms, s.has_wrong_deltas ? 0 : i,
                                   w->key == NO_KEY ? BYTES_NULL : key, w->is_tombstone ? BYTES_NULL : data,
                                   NULL, 0),
                 ST_OK);
    }

    b.last_offset_delta = s.count - 1;
    if (s.producer > 0) {
        b.producer_id = s.producer;
        b.producer_epoch = 0;
        b.base_sequence = s.sequence;
    }
    CHECK_EQ(batch_builder_finish(&b, 0, (enum codec)(s.form % AS_IGGY), &packed, &batch), ST_OK);

    struct iggy_batch_builder messages = {0};
    struct backend_append_part part = {.topic = STR("t"), .records = batch};
    struct backend_append call = append_of(&model.rig, &part, 1);
    call.durable = false;
    if (s.form == AS_IGGY) {
        struct batch header;
        const char *reason;
        call.format = FORMAT_IGGY;
        CHECK_EQ(batch_read(batch, &header), ST_OK);
        CHECK_EQ(records_to_messages(&header, header.body, true, &messages, &part.records, &reason), ST_OK);
    }
    RUN(&model.rig, append, &call);

    for (; model.end < partition_end(model.partition); model.end++)
        model.records[model.end].is_present = true;
    iggy_batch_builder_release(&messages);
    scratch_release(&out);
    scratch_release(&packed);
    return part;
}

/* One letter for each key; a capital is a tombstone. */
static struct backend_append_part send_as(const char *keys, int64_t timestamp_ms, struct sending s) {
    for (; keys[s.count]; s.count++)
        model.records[model.end + s.count] = (struct written){
            .timestamp_ms = timestamp_ms, .key = keys[s.count] | ' ', .is_tombstone = keys[s.count] < 'a'};
    return send_records(s);
}

static void seal(void) {
    CHECK_EQ(partition_seal(model.partition), ST_OK);
}

static void send_sealed(const char *keys, int64_t timestamp_ms) {
    CHECK_EQ(send_as(keys, timestamp_ms, (struct sending){.padding_bytes = 1000}).status, ST_OK);
    seal();
}

/* ---- reading ---- */

struct found_offsets {
    int64_t from, next, count, offsets[RECORDS_MAX];
};

static void take_records(struct found_offsets *f, const struct batch *b) {
    struct scratch inflated = {0};
    struct bytes body;
    struct records_iter it;
    struct record r;
    CHECK_EQ(batch_records(b, INT32_MAX, &inflated, &body), ST_OK);
    records_iter_init(&it, body, b->records_count);
    for (int32_t i = 0; i < b->records_count; i++) {
        CHECK_EQ(records_next(&it, &r), ST_OK);
        int64_t offset = b->base_offset + r.offset_delta;
        const struct written *w = &model.records[offset];
        CHECK_EQ(record_timestamp(b, &r), w->timestamp_ms);
        CHECK(w->key <= 0 ? r.key.len == w->key : memcmp(r.key.ptr, &w->key, 4) == 0);
        CHECK(w->is_tombstone ? r.value.len < 0 : memcmp(r.value.ptr, &offset, 8) == 0);
        if (offset >= f->from)
            f->offsets[f->count++] = offset;
    }
    scratch_release(&inflated);
}

static void take_messages(struct found_offsets *f, const struct iggy_batch *b) {
    struct iggy_messages_iter it;
    struct iggy_message m;
    CHECK_EQ(iggy_batch_check(b, false), ST_OK);
    iggy_messages_init(&it, b);
    while (iggy_messages_next(&it, &m) == ST_OK)
        if ((int64_t)b->base_offset + m.offset_delta >= f->from)
            f->offsets[f->count++] = (int64_t)b->base_offset + m.offset_delta;
}

/* Each batch must have a wanted record, and each read must bring the reader forward. */
static void read_once(struct found_offsets *f, enum backend_format format, int32_t bytes_max) {
    struct backend_read_part part = read_part("t", 0, f->from);
    struct backend_read call = read_of(&part, 1);
    part.bytes_max = bytes_max;
    call.format = format;
    RUN(&model.rig, read, &call);
    CHECK_EQ(part.status, ST_OK);

    for (int32_t i = 0; i < part.records_count; i++)
        for (struct bytes left = part.records[i]; left.len > 0;) {
            struct any_batch b;
            CHECK_EQ(any_batch_read_stored(
                         left, format == FORMAT_IGGY ? STORE_FORMAT_IGGY : STORE_FORMAT_KAFKA, &b),
                     ST_OK);
            if (b.is_kafka)
                take_records(f, &b.kafka);
            else
                take_messages(f, &b.iggy);
            CHECK(f->count > 0 && f->offsets[f->count - 1] >= b.base_offset);
            f->next = b.next_offset;
            left = (struct bytes){left.ptr + b.size_bytes, left.len - b.size_bytes};
        }
    backend_read_release(model.rig.backend, &call);
    CHECK(f->next > f->from);
    f->from = f->next;
}

/* At least count offsets, or all. Valid until the next call. */
static const struct found_offsets *read_from(int64_t from, int64_t count, enum backend_format format) {
    static struct found_offsets found;
    found.from = found.next = from;
    found.count = 0;
    while (found.from < model.end && found.count < count)
        read_once(&found, format, count == 1 ? 1 : 1 << 20);
    return &found;
}

/* The records that are left, as for send_as. */
static const char *letters(void) {
    static char text[64];
    const struct found_offsets *f = read_from(0, RECORDS_MAX, FORMAT_KAFKA);
    CHECK(f->count < (int64_t)sizeof text);
    for (int64_t i = 0; i < f->count; i++) {
        const struct written *w = &model.records[f->offsets[i]];
        text[i] = (char)(w->is_tombstone ? w->key - ' ' : w->key);
    }
    text[f->count] = '\0';
    return text;
}

static struct compaction compact_with_status(enum status expected) {
    static struct counter map_bytes;
    struct compaction c = {.partition = model.partition,
                           .progress = &model.progress,
                           .rules = model.rules,
                           .map_bytes_max = model.map_bytes,
                           .map_bytes = &map_bytes,
                           .stopping = &model.stopping,
                           .now_wall_ms = model_now};
    CHECK_EQ(compaction_run(&c), expected);
    CHECK_EQ(counter_get(&map_bytes), 0);
    return c;
}

static struct compaction compact(void) {
    return compact_with_status(ST_OK);
}

/* ---- random runs ---- */

/* A record must stay unless the clean part has a later record of its key. Old tombstones may be removed. */
static void check_log(void) {
    struct store_cleaning log;
    int64_t latest[KEYS_MAX] = {0}, start = partition_start(model.partition), at = 0;
    CHECK_EQ(partition_cleaning(model.partition, (struct store_aging){0}, &log), ST_OK);
    for (int64_t offset = start; offset < log.clean_end; offset++) {
        struct written *w = &model.records[offset];
        w->cleaned_ms = w->cleaned_ms ? w->cleaned_ms : model.now_ms;
        if (w->key != NO_KEY)
            latest[w->key] = offset;
    }

    const struct found_offsets *f = read_from(start, RECORDS_MAX, below(2) ? FORMAT_KAFKA : FORMAT_IGGY);
    for (int64_t offset = start; offset < model.end; offset++) {
        struct written *w = &model.records[offset];
        bool is_found = at < f->count && f->offsets[at] == offset;
        bool has_expired = w->key != NO_KEY && w->is_tombstone && w->cleaned_ms && offset < model.end - 1 &&
                           model.now_ms - w->cleaned_ms >= model.rules.delete_retention_ms;
        if ((w->key != NO_KEY && latest[w->key] > offset) || (has_expired && !is_found))
            w->is_present = false;
        CHECK_EQ(is_found, w->is_present);
        at += is_found;
    }
    CHECK_EQ(at, f->count);
}

static int64_t first_present(int64_t from, int64_t timestamp_ms) {
    for (; from < model.end; from++)
        if (model.records[from].is_present && model.records[from].timestamp_ms >= timestamp_ms)
            return from;
    return -1;
}

static void check_seeks(void) {
    int64_t start = partition_start(model.partition), from = start + below(model.end - start);
    CHECK_EQ(read_from(from, 1, FORMAT_KAFKA)->offsets[0], first_present(from, 0));
    CHECK_EQ(read_from(from, 1, FORMAT_IGGY)->offsets[0], first_present(from, 0));

    int64_t ms = model.records[from].timestamp_ms, greatest_ms = 0, count = 0, offset;
    for (offset = start; offset < model.end; offset++) {
        const struct written *w = &model.records[offset];
        greatest_ms = w->is_present && w->timestamp_ms > greatest_ms ? w->timestamp_ms : greatest_ms;
        count += w->is_present && offset >= from;
    }
    CHECK_EQ(gaps_find_last(model.partition, count, &offset), ST_OK);
    CHECK_EQ(first_present(offset, 0), first_present(from, 0));

    struct backend_offset_part parts[] = {{.topic = STR("t"), .kind = OFFSET_BY_TIME, .timestamp_ms = ms},
                                          {.topic = STR("t"), .kind = OFFSET_MAX_TIME}};
    struct backend_offsets call = {.parts = parts, .parts_count = 2, .deadline_ms = clock_ms() + LONG_MS};
    RUN(&model.rig, offsets, &call);
    CHECK_EQ(parts[0].offset, first_present(start, ms));
    CHECK_EQ(parts[1].offset, first_present(start, greatest_ms));
}

static void send_random(int32_t keys_count, int32_t *sequences) {
    struct sending s = {.form = below(3) ? below(AS_IGGY) : AS_IGGY};
    s.count = 1 + below(below(8) ? 6 : 200);
    s.producer = below(4);
    s.sequence = sequences[s.producer];
    sequences[s.producer] += s.count;
    if (s.form == AS_IGGY) { /* a new producer, because one without stored batches can be refused */
        sequences[s.producer] = s.sequence;
        s.producer = s.producer ? 4 + (int32_t)model.end : 0;
        s.sequence = 0;
    }

    for (int64_t offset = model.end; offset < model.end + s.count; offset++) {
        struct written *w = &model.records[offset];
        w->timestamp_ms = TIMESTAMP_MS + offset + below(100);
        w->key = below(40) ? below(keys_count) : NO_KEY;
        w->is_tombstone = below(5) == 0;
    }
    int64_t end = model.end;
    CHECK_EQ(send_records(s).base_offset, end);
}

/* Returns how often the map was full. */
static int run_random(unsigned seed) {
    int32_t keys_count = seed % 2 ? KEYS_MAX : 12, sequences[4] = {0};
    int full_count = 0;
    model_begin();
    model.seed = seed;
    model.map_bytes = KEY_MAP_BYTES_MIN;
    model.rules.delete_retention_ms = HOUR_MS;
    model.rules.dirty_ratio_min = 0.2;
    model.rules.retention_ms = below(2) ? 400 : -1; /* keeps segments from being joined */

    for (int step = 0; step < 16; step++) {
        for (int i = below(6); i >= 0; i--)
            send_random(keys_count, sequences);
        if (below(4))
            seal();
        int64_t start;
        if (below(10) == 0)
            CHECK_EQ(partition_trim(model.partition, below(model.end), &start), ST_OK);

        model.now_ms += below(2) * HOUR_MS / 2;
        full_count += compact().wait_ms == 0;
        if (below(8) == 0)
            model_restart();
        check_log();
        for (int i = 0; i < 6; i++)
            check_seeks();
    }

    /* In the end, one record is left of each key that was not deleted. */
    model.rules.compaction_lag_ms_max = 1;
    do {
        check_log();
        model.now_ms += 2 * HOUR_MS;
    } while (compact().has_passed);
    for (int64_t offset = partition_start(model.partition); offset < model.end - 1; offset++) {
        const struct written *w = &model.records[offset];
        CHECK(w->cleaned_ms && !(w->is_present && w->is_tombstone && w->key != NO_KEY));
    }
    model_close();
    return full_count;
}

TEST_COSTLY(compaction_leaves_the_latest_record_of_each_key_for_all_readers_and_searches) {
    unsigned first = (unsigned)test_number("COMPACT_SEED", 1),
             runs = (unsigned)test_number("COMPACT_RUNS", 4);
    int full_count = 0;
    for (unsigned seed = first; seed < first + runs; seed++) {
        print_message("seed %u\n", seed);
        full_count += run_random(seed);
    }
    CHECK(full_count > 0 || runs < 4);
}

/* ---- single rules ---- */

TEST(compaction_waits_for_the_dirty_ratio_or_the_maximal_lag) {
    model_begin();
    send_sealed("aabcd", model.now_ms);
    CHECK_EQ(compact().removed_records, 1);
    send_sealed("abc", model.now_ms);
    CHECK(!compact().has_passed);
    send_sealed("ab", model.now_ms);
    compact();
    CHECK_TEXT(letters(), "dcab");

    model.rules.compaction_lag_ms_max = 2 * HOUR_MS;
    send_sealed("d", model.now_ms - HOUR_MS);
    CHECK_EQ(compact().wait_ms, HOUR_MS);
    model.now_ms += HOUR_MS;
    compact();
    CHECK_TEXT(letters(), "cabd");
    model_close();
}

TEST(a_dirty_part_from_the_future_does_not_stop_the_maximal_lag) {
    model_begin();
    send_sealed("aabcd", model.now_ms);
    compact();
    send_sealed("a", model.now_ms);

    model.now_ms -= HOUR_MS * 24 * 365; /* the clock is corrected */
    CHECK(!compact().has_passed);
    model.rules.compaction_lag_ms_max = HOUR_MS;
    compact();
    CHECK_TEXT(letters(), "bcda");
    model_close();
}

TEST(compaction_neither_removes_nor_counts_records_within_the_minimal_lag) {
    model_begin();
    model.rules.compaction_lag_ms_min = HOUR_MS;
    send_sealed("aabc", model.now_ms - HOUR_MS);
    send_sealed("a", model.now_ms - HOUR_MS + 1);
    send_sealed("bbbb", model.now_ms);
    compact();
    CHECK_TEXT(letters(), "abcabbbb");

    model.now_ms += HOUR_MS - 1;
    CHECK(!compact().has_passed);
    model.now_ms++;
    compact();
    CHECK_TEXT(letters(), "cab");
    model_close();
}

TEST(compaction_seals_a_segment_that_is_old_or_large) {
    model_begin();
    model.rules.segment_ms = HOUR_MS;
    send_as("aa", TIMESTAMP_MS, (struct sending){0});
    CHECK(compact().wait_ms <= HOUR_MS);
    CHECK_TEXT(letters(), "aa");
    model.now_ms += 2 * HOUR_MS;
    compact();
    CHECK_TEXT(letters(), "a");

    struct store_setting large = {"segment.bytes", "1073741824"};
    const struct store_topic_settings settings = {&large, 1, topic_settings_version(model.topic)};
    CHECK_EQ(store_topic_set(embedded_store(model.rig.backend), model.topic, &settings), ST_OK);
    model.rules.segment_ms = INT64_MAX;
    for (int batches = 1; batches <= 14; batches++) { /* of 80 kB */
        send_as("aaaaaaaaab", TIMESTAMP_MS, (struct sending){.padding_bytes = 8000});
        CHECK_EQ(compact().has_passed, batches == 14);
    }
    CHECK_TEXT(letters(), "ab");
    model_close();
}

TEST(compaction_keeps_a_tombstone_for_its_time_and_as_the_last_record) {
    model_begin();
    send_sealed("abcAB", TIMESTAMP_MS);
    compact();
    model_restart();
    model.now_ms += model.rules.delete_retention_ms - 1;
    compact();
    CHECK_TEXT(letters(), "cAB");

    model.now_ms++;
    compact();
    CHECK_TEXT(letters(), "cB");
    const struct compaction idle = compact();
    CHECK(idle.read_bytes == 0 && idle.wait_ms == INT64_MAX);

    send_as("d", TIMESTAMP_MS, (struct sending){0});
    compact();
    CHECK_TEXT(letters(), "cd");
    model_close();
}

TEST(compaction_gives_records_with_wrong_offset_deltas_their_offsets) {
    model_begin();
    send_as("abac", TIMESTAMP_MS, (struct sending){.has_wrong_deltas = true});
    seal();
    compact();
    CHECK_TEXT(letters(), "bac");
    model_close();
}

TEST(compaction_ends_at_a_stop_without_a_change) {
    model_begin();
    send_sealed("aa", TIMESTAMP_MS);
    model.stopping = true;
    CHECK_EQ(compact_with_status(ST_CANCELED).read_bytes, 0);
    CHECK_TEXT(letters(), "aa");
    model_close();
}

static struct backend_append_part send_numbered(int form, const char *keys, int32_t sequence) {
    return send_as(keys, TIMESTAMP_MS, (struct sending){.form = form, .producer = 1, .sequence = sequence});
}

static enum status count_batch(void *count, const struct sealed_batch *) {
    ++*(int32_t *)count;
    return ST_OK;
}

TEST(compaction_and_a_restart_do_not_hide_a_repeated_or_missing_batch) {
    for (int form = CODEC_ZSTD; form <= AS_IGGY; form++) {
        model_begin();
        for (int32_t sequence = 0; sequence < 100; sequence += 2)
            send_numbered(form, "xx", sequence);
        send_numbered(form, "xax", 100);
        send_as("x", TIMESTAMP_MS, (struct sending){0});
        seal();
        compact();
        int32_t batches_count = 0;
        CHECK_EQ(partition_scan(model.partition, 0, count_batch, &batches_count), ST_OK);
        CHECK_EQ(batches_count, 2); /* no empty batch stays for the producer */
        model_restart();

        CHECK_EQ(send_numbered(form, "xx", 98).base_offset, 98);
        CHECK_EQ(send_numbered(form, "xax", 100).status, ST_OK);
        CHECK_EQ(send_numbered(form, "b", 104).status, ST_BAD_SEQUENCE);
        CHECK_EQ(send_numbered(form, "c", 103).status, ST_OK);
        CHECK_TEXT(letters(), "axc");
        model_close();
    }
}

TEST(a_producer_continues_after_a_restart_when_compaction_has_removed_its_last_batch) {
    model_begin();
    send_numbered(CODEC_NONE, "a", 0);
    send_numbered(CODEC_NONE, "x", 1);
    send_sealed("x", TIMESTAMP_MS);
    model.now_ms += HOUR_MS;
    compact();
    model_restart();

    CHECK_EQ(send_numbered(CODEC_NONE, "x", 1).base_offset, 1);
    CHECK_EQ(send_numbered(CODEC_NONE, "c", 3).status, ST_BAD_SEQUENCE);
    CHECK_EQ(send_numbered(CODEC_NONE, "b", 2).status, ST_OK);
    CHECK_EQ(send_numbered(CODEC_NONE, "c", 4).status, ST_BAD_SEQUENCE);
    CHECK_TEXT(letters(), "axb");
    model_close();
}

TEST(retention_deletes_old_records_that_compaction_has_rewritten_with_new_ones) {
    model_begin();
    model.rules.retention_ms = HOUR_MS;
    send_sealed("xxab", model.now_ms - 2 * HOUR_MS);
    send_sealed("bx", model.now_ms);
    compact();
    CHECK_TEXT(letters(), "abx");

    int32_t dropped;
    CHECK_EQ(partition_retain(model.partition, &(struct store_retention){.ms = HOUR_MS, .bytes = -1},
                              model.now_ms, &dropped),
             ST_OK);
    CHECK_EQ(partition_start(model.partition), 4);
    model_close();
}
