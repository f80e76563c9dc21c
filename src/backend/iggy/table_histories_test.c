/*
 * The rules of topic_log/ with both of its tables, against a model of Iggy, in random histories. Several
 * gateways write, copy, trim and crash. Their requests arrive late, twice or never. TABLE_HISTORIES sets the
 * number of histories, and TABLE_SEED the first seed.
 */
#include "backend/iggy/groups/offsets_kind.h"
#include "backend/iggy/settings/settings_table.h"
#include "backend/iggy/topic_log/replay.h"
#include "base/mem.h"
#include "testing/test.h"

enum { GATEWAYS = 3, KEYS = 12, STEPS = 2000, MESSAGES_MAX = 12000, REQUESTS_MAX = 64, PAYLOAD_MAX = 160 };

/* Messages count as large, so that a short history has many windows and segments. */
#define MESSAGE_BYTES   ((int64_t)64 << 10)
#define SEGMENT_BYTES   (16 * MESSAGE_BYTES)
#define WINDOW_MESSAGES 24
#define STEP_MS         2000

struct stored_message {
    uint64_t offset;
    int64_t wall_ms, stored_ms;
    uint8_t payload[PAYLOAD_MAX], label[LABEL_BYTES_MAX];
    int32_t payload_len, label_len;
    int32_t segment;
};

/* A batch on its way to Iggy. Without messages: a DeleteSegments. */
struct model_request {
    int32_t count;
    bool is_repetition;
    struct stored_message messages[3 * KEYS];
};

struct model_faults {
    bool delays;       /* requests arrive late, twice or never, and gateways crash */
    bool loses_tails;  /* the topic is not persisted, and has power cuts */
    bool has_old_ones; /* some changes have no label */
};

static struct {
    const struct table_kind *kind;
    struct model_faults faults;
    uint64_t random;
    int64_t now_ms;

    struct stored_message log[MESSAGES_MAX]; /* also the deleted ones */
    int32_t first, count;
    uint64_t next_offset;
    int32_t segment, segment_messages;
    struct model_request requests[REQUESTS_MAX];
    int32_t requests_count;

    void *truth;   /* all changes, without copies */
    void *running; /* all messages, copies too */
    struct log_replay gateways[GATEWAYS];
    int64_t read_count, deleted_count, stale_count;
} model;

static int32_t below(int32_t count) {
    model.random = model.random * 6364136223846793005U + 1442695040888963407U;
    return (int32_t)((model.random >> 33) % (uint64_t)count);
}

static uint64_t any_nonce(void) {
    return (uint64_t)below(INT32_MAX) << 20 | (uint64_t)below(1 << 20) | 1;
}

/* ---- the two tables ---- */

static bool has_settings(void) {
    return model.kind == &settings_table_kind;
}

static struct str group_of_key(int32_t key) {
    return (struct str){&"abc"[key % 3], 1};
}

static struct topic_incarnation topic_of_key(int32_t key) {
    return (struct topic_incarnation){{&"xy"[key / 3 % 2], 1}, 1, 1};
}

static uint64_t value_of(const void *table, int32_t key) {
    const struct topic_incarnation topic = topic_of_key(key);
    if (!has_settings())
        return (uint64_t)offsets_table_get(table, group_of_key(key), &topic, (uint32_t)key / 6);

    const struct settings_entry entry = settings_table_find(table, &(struct uuid){{(uint8_t)key}});
    return entry.nonce + entry.revision;
}

static bool is_right(const void *table) {
    for (int32_t key = 0; key < KEYS; key++)
        if (value_of(table, key) != value_of(model.truth, key))
            return false;
    return true;
}

/* A writer of settings may have read an earlier revision, and then loses. */
static void settings_change_write(int32_t key, bool deletes, struct stored_message *out) {
    struct settings_entry entry = settings_table_find(model.truth, &(struct uuid){{(uint8_t)key}});
    entry.revision = deletes ? REVISION_DELETED : entry.revision + (entry.revision == 0 || below(4) > 0);
    entry.nonce = any_nonce();

    struct arena a;
    struct bytes record = BYTES_NULL;
    arena_init(&a, NULL, 0, 1 << 16);
    CHECK_EQ(settings_record_write(&entry, &a, &record), ST_OK);
    memcpy(out->payload, record.ptr, (size_t)record.len);
    out->payload_len = record.len;
    arena_release(&a);
}

static void offsets_change_write(int32_t key, bool deletes, struct stored_message *out) {
    const struct topic_incarnation topic = topic_of_key(key);
    struct offsets_message message;
    if (deletes && below(4) == 0) {
        CHECK_EQ(offsets_message_delete_group(&message, group_of_key(key)), ST_OK);
    } else {
        CHECK_EQ(offsets_message_begin(&message, group_of_key(key)), ST_OK);
        CHECK_EQ(offsets_message_put(&message, &topic, (uint32_t)key / 6, deletes ? -1 : below(1000)), ST_OK);
        offsets_message_end(&message);
    }
    wbuf_flatten(&message.out, out->payload);
    out->payload_len = (int32_t)message.out.bytes;
    offsets_message_release(&message);
}

/* ---- Iggy ---- */

static struct log_message message_at(int32_t i) {
    const struct stored_message *m = &model.log[i];
    return (struct log_message){.offset = m->offset,
                                .wall_us = m->wall_ms * 1000,
                                .payload = {m->payload, m->payload_len},
                                .label = label_read((struct bytes){m->label, m->label_len}),
                                .bytes = MESSAGE_BYTES,
                                .batch_bytes = MESSAGE_BYTES};
}

static void message_count(int32_t i) {
    const struct log_message m = message_at(i);
    (void)model.kind->apply(model.running, m.payload);
    if (m.label.kind != LABEL_COPY)
        (void)model.kind->apply(model.truth, m.payload);
}

/* After a crash, Iggy begins a new segment, at a higher offset. */
static void segment_close(bool leaves_gap) {
    model.segment += model.segment_messages > 0;
    model.segment_messages = 0;
    model.next_offset += leaves_gap ? 5000 : 0;
}

static void request_run(const struct model_request *request) {
    if (request->count == 0 && model.log[model.first].segment < model.log[model.count - 1].segment) {
        for (const int32_t oldest = model.log[model.first].segment; model.log[model.first].segment == oldest;)
            model.first++;
        model.deleted_count++;
    }

    for (int32_t i = 0; i < request->count; i++) {
        CHECK(model.count < MESSAGES_MAX);
        struct stored_message *m = &model.log[model.count];
        *m = request->messages[i];
        m->offset = model.next_offset++;
        m->stored_ms = model.now_ms;
        m->segment = model.segment;
        message_count(model.count++);
        if (++model.segment_messages * MESSAGE_BYTES >= SEGMENT_BYTES)
            segment_close(false);
    }
    model.stale_count += request->count > 0 && !is_right(model.running);
}

/* A deletion is never doubled, because its sender does not repeat it. */
static void request_send(const struct model_request *request) {
    const int32_t fate = model.faults.delays && model.requests_count < REQUESTS_MAX ? below(8) : 0;
    if (fate == 5 || (fate == 6 && request->count > 0) || (fate == 4 && request->count == 0)) {
        model.requests[model.requests_count] = *request;
        model.requests[model.requests_count++].is_repetition = fate == 6;
    }
    if (fate < 4 || fate == 6 || (fate == 4 && request->count > 0))
        request_run(request);
}

static void request_arrive(void) {
    const int32_t i = below(model.requests_count);
    request_run(&model.requests[i]);
    model.requests[i] = model.requests[--model.requests_count];
}

/* A lost message whose repetition gets the same offset would hide the loss (docs/internals/TOPIC_LOG.md). */
static void power_cut(void) {
    for (int32_t i = model.requests_count - 1; i >= 0; i--)
        if (model.requests[i].is_repetition)
            model.requests[i] = model.requests[--model.requests_count];

    for (int32_t lost = below(40); lost > 0 && model.count > model.first + 1; lost--) {
        if (model.now_ms - model.log[model.count - 1].stored_ms >= REPLAY_FLUSH_MS)
            break;
        model.next_offset = model.log[--model.count].offset;
    }
    segment_close(false);

    model.kind->release(model.truth);
    model.kind->release(model.running);
    for (int32_t i = 0; i < model.count; i++)
        message_count(i);
}

/* ---- gateways ---- */

static void gateway_start(struct log_replay *g) {
    replay_release(g);
    CHECK_EQ(replay_init(g, model.kind), ST_OK);
    g->window_bytes = WINDOW_MESSAGES * MESSAGE_BYTES;
    g->span_messages = 4;
}

/* Returns whether the gateway has reached the end. */
static bool page_read(struct log_replay *g) {
    int32_t i = model.count;
    while (i > model.first && model.log[i - 1].offset >= replay_from(g))
        i--;

    const uint64_t wanted = replay_wanted(g), count = 1 + (uint64_t)below(20);
    enum status st = ST_OK, outcome = ST_OK;
    for (uint64_t n = 0; !st && n < wanted && n < count && i < model.count; n++) {
        struct log_message m = message_at(i++);
        m.begins_page = n == 0;
        st = replay_add(g, &m, &outcome);
        model.read_count++;
    }
    CHECK(st == ST_OK || st == ST_AGAIN);
    return replay_end_page(g, model.log[model.count - 1].offset);
}

/* Late requests arrive between the pages. A reader that cannot continue begins again. */
static void gateway_read(struct log_replay *g) {
    replay_recheck(g);
    for (int32_t pages = 0;; pages++) {
        const uint64_t steps = g->steps;
        CHECK(pages < MESSAGES_MAX);
        if (page_read(g))
            break;

        if (g->steps == steps)
            replay_reset(g);
        if (model.requests_count > 0 && below(100) == 0)
            request_arrive();
    }
    CHECK(is_right(g->table));
}

static struct stored_message *message_add(struct model_request *request, const struct log_label *label) {
    CHECK(request->count < (int32_t)COUNT_OF(request->messages));
    struct stored_message *m = &request->messages[request->count++];
    m->wall_ms = model.now_ms;
    m->label_len = label->kind == LABEL_NONE ? 0 : label_write(label, m->label);
    m->payload_len = model.kind->mark(any_nonce(), m->payload);
    return m;
}

static void label_send(struct log_label label) {
    struct model_request request;
    request.count = 0;
    message_add(&request, &label);
    request_send(&request);
}

/* Most changes are about two keys, so that the others must be copied. */
static void change_send(bool is_older) {
    const int32_t key = below(10) > 0 ? below(2) : below(KEYS);
    struct model_request request;
    request.count = 0;
    struct stored_message *m =
        message_add(&request, &(struct log_label){.kind = is_older ? LABEL_NONE : LABEL_CHANGE});
    (has_settings() ? settings_change_write : offsets_change_write)(key, below(8) == 0, m);
    request_send(&request);
}

/* Returns false if no checkpoint was due. */
static bool gateway_checkpoint(struct log_replay *g) {
    gateway_read(g);
    if (!replay_is_due(g))
        return false;

    struct log_copies copies;
    struct model_request request;
    request.count = 0;
    log_copies_init(&copies, model.faults.delays && below(2) ? 300 : LOG_COPIES_BYTES);
    CHECK_EQ(replay_copy(g, &copies), ST_OK);
    for (int32_t i = 0; i < copies.count; i++) {
        struct stored_message *m = message_add(&request, &(struct log_label){.kind = LABEL_COPY});
        CHECK(copies.items[i].len <= PAYLOAD_MAX);
        memcpy(m->payload, copies.items[i].ptr, (size_t)copies.items[i].len);
        m->payload_len = copies.items[i].len;
    }
    g->copy_rows_left = copies.rows_left;
    log_copies_release(&copies);

    if (request.count > 0)
        request_send(&request);
    else
        label_send(replay_offer_checkpoint(g, any_nonce()));
    return true;
}

static struct trim_view view_from(int32_t first) {
    const struct stored_message *last = &model.log[model.count - 1];
    return (struct trim_view){.first = model.log[model.first].offset,
                              .end = last->offset + 1,
                              .messages_count = (uint64_t)(model.count - first),
                              .size_bytes = (model.count - first) * MESSAGE_BYTES,
                              .segments_count = 1,
                              .segment_bytes = SEGMENT_BYTES};
}

/* Returns whether a deletion was sent. */
static bool gateway_trim(struct log_replay *g) {
    struct trim_view view = view_from(model.first);
    for (int32_t i = model.first + 1; i < model.count; i++)
        view.segments_count += model.log[i].segment != model.log[i - 1].segment;

    struct trim_need need;
    struct trim_claim claim;
    gateway_read(g);
    if (!replay_need(g, !model.faults.loses_tails, model.now_ms, &need) ||
        trim_plan(&g->claim, &view, &need, model.now_ms, &claim) != TRIM_CLAIM)
        return false;

    label_send(replay_offer_claim(g, &claim, any_nonce()));
    gateway_read(g);
    if (!g->owns_claim)
        return false;

    static const struct model_request deletion;
    request_send(&deletion);
    return true;
}

/* ---- histories ---- */

/* A start without a usable checkpoint applies every message that is left. */
static bool plain_start_is_right(void) {
    void *table = mem_take_zeroed(1, model.kind->size);
    CHECK(table);
    for (int32_t i = model.first; i < model.count; i++)
        (void)model.kind->apply(table, message_at(i).payload);

    const bool result = is_right(table);
    model.kind->release(table);
    mem_free(table);
    return result;
}

static void step_run(int32_t step) {
    struct log_replay *g = &model.gateways[below(GATEWAYS)];
    const int32_t kind = below(100);
    const bool is_upgrading = model.faults.has_old_ones && step / 200 % 2 == 0;
    model.now_ms += STEP_MS;

    if (kind < 60)
        change_send(is_upgrading && below(3) == 0);
    else if (kind < 78)
        gateway_checkpoint(g);
    else if (kind < 90)
        gateway_trim(g);
    else if (kind < 97 && model.requests_count > 0)
        request_arrive();
    else if (kind == 97)
        gateway_start(g);
    else if (kind == 98 && below(8) == 0)
        segment_close(below(2) == 0);
    else if (kind == 99 && model.faults.loses_tails)
        power_cut();

    /* Without late copies, such readers are right at every moment. */
    if (!model.faults.delays && !model.faults.loses_tails && kind >= 60)
        CHECK(is_right(model.running) && plain_start_is_right());
}

/* One gateway is left, all requests have arrived, and a day has passed. */
static void history_calm_down(void) {
    struct log_replay *g = &model.gateways[0];
    while (model.requests_count > 0)
        request_arrive();
    model.faults.delays = false;
    model.now_ms += TRIM_DEBT_MS + 1;
    for (int32_t i = 0; gateway_checkpoint(g); i++)
        CHECK(i < 4);
    CHECK(model.faults.loses_tails || (is_right(model.running) && plain_start_is_right()));

    for (int32_t i = 0; i < 8 * WINDOW_MESSAGES; i++) {
        model.now_ms += REPLAY_FLUSH_MS / 4;
        change_send(false);
        while (gateway_checkpoint(g) || gateway_trim(g))
            continue;
    }
    CHECK(model.count - model.first < 12 * WINDOW_MESSAGES);

    model.read_count = 0;
    gateway_start(g);
    gateway_read(g);
    CHECK(model.read_count < (int64_t)7 * WINDOW_MESSAGES);
}

static void history_run(uint64_t seed) {
    model.random = seed;
    model.now_ms = 10 * TRIM_DEBT_MS;
    model.first = model.count = model.segment = model.segment_messages = model.requests_count = 0;
    model.next_offset = 0;
    model.truth = mem_take_zeroed(1, model.kind->size);
    model.running = mem_take_zeroed(1, model.kind->size);
    CHECK(model.truth && model.running);
    for (int32_t i = 0; i < GATEWAYS; i++)
        gateway_start(&model.gateways[i]);

    while (model.count == 0)
        label_send((struct log_label){.kind = LABEL_MARK});
    for (int32_t step = 0; step < STEPS; step++)
        step_run(step);
    history_calm_down();

    for (int32_t i = 0; i < GATEWAYS; i++)
        replay_release(&model.gateways[i]);
    model.kind->release(model.truth);
    model.kind->release(model.running);
    mem_free(model.truth);
    mem_free(model.running);
}

static void histories_run(struct model_faults faults) {
    const uint64_t first = test_number("TABLE_SEED", 1),
                   count = test_number("TABLE_HISTORIES", test_count(2, 6));
    model.deleted_count = model.stale_count = 0;
    for (uint64_t seed = first; seed < first + count; seed++) {
        model.kind = seed % 2 ? &settings_table_kind : &offsets_table_kind;
        model.faults = faults;
        if (test_number("TABLE_HISTORIES", 0))
            printf("seed %" PRIu64 "\n", seed);
        history_run(seed);
    }
    CHECK(model.deleted_count > 20 * (int64_t)count);
}

TEST_COSTLY(table_histories_without_late_requests_are_right_for_plain_readers_at_every_moment) {
    histories_run((struct model_faults){.has_old_ones = true});
}

TEST(table_histories_with_late_doubled_and_lost_requests_lose_no_row) {
    histories_run((struct model_faults){.delays = true, .has_old_ones = true});
    CHECK(model.stale_count > 0);
}

TEST(table_histories_with_power_cuts_lose_only_the_last_changes) {
    histories_run((struct model_faults){.delays = true, .loses_tails = true});
}

/* ---- single situations ---- */

static enum status mark_add(struct log_replay *r, uint64_t offset, struct log_label label) {
    uint8_t payload[LOG_MARK_BYTES_MAX];
    const struct log_message m = {.offset = offset,
                                  .payload = {payload, r->kind->mark(1, payload)},
                                  .label = label,
                                  .begins_page = true};
    enum status outcome = ST_OK;
    return replay_add(r, &m, &outcome);
}

TEST(a_table_reader_crosses_a_gap_only_while_its_last_message_is_there) {
    const struct log_label mark = {.kind = LABEL_MARK};
    struct log_replay r;
    CHECK_EQ(replay_init(&r, &offsets_table_kind), ST_OK);
    CHECK_EQ(mark_add(&r, 0, mark), ST_OK);
    CHECK_EQ(mark_add(&r, 50, mark), ST_AGAIN);
    CHECK_EQ(replay_from(&r), 0);

    CHECK_EQ(mark_add(&r, 50, mark), ST_AGAIN);
    CHECK(r.is_overtaken && !replay_end_page(&r, 50));

    CHECK(!mark_add(&r, 0, mark) && !mark_add(&r, 50, mark));
    CHECK(replay_end_page(&r, 50));
    replay_release(&r);
}

TEST(a_table_that_is_not_persisted_is_trimmed_only_when_its_checkpoint_is_on_disk) {
    struct log_replay r;
    struct trim_need need;
    CHECK_EQ(replay_init(&r, &offsets_table_kind), ST_OK);
    CHECK_EQ(mark_add(&r, 0, (struct log_label){.kind = LABEL_MARK}), ST_OK);
    CHECK(!replay_need(&r, true, 0, &need));

    CHECK_EQ(mark_add(&r, 1, replay_offer_checkpoint(&r, 7)), ST_OK);
    CHECK(replay_need(&r, true, 0, &need));
    CHECK(!replay_need(&r, false, REPLAY_FLUSH_MS - 1, &need));
    CHECK(replay_need(&r, false, REPLAY_FLUSH_MS, &need));
    replay_release(&r);
}
