/*
 * Any records, each after one byte with its length. A record that decodes encodes to the same bytes, and a
 * gateway runs on a log whose list, or one of whose slots, gets the records.
 */
#include "cluster/format.h"

enum { RECORDS_MAX = 128, RECORD_BYTES_MAX = 255, STEPS = 200 };

static struct fuzzed_partition {
    struct cluster_message messages[RECORDS_MAX];
    uint8_t data[RECORDS_MAX][RECORD_BYTES_MAX];
    int32_t count;
} partitions[2];

static bool store(struct fuzzed_partition *p, struct bytes record) {
    if (p->count == RECORDS_MAX || record.len > RECORD_BYTES_MAX)
        return false;

    record.ptr = memcpy(p->data[p->count], record.ptr, (size_t)record.len);
    p->messages[p->count] = (struct cluster_message){p->count, record};
    p->count++;
    return true;
}

/* Stores the next record of the input. */
static void feed(struct bytes *input) {
    if (input->len == 0 || input->ptr[0] >= input->len)
        return;
    struct cluster_message m = {0, {input->ptr + 1, input->ptr[0]}};
    *input = (struct bytes){m.record.ptr + m.record.len, input->len - 1 - m.record.len};

    int32_t partition = m.record.len > 1 && m.record.ptr[1] >= FORMAT_CLAIM;
    struct cluster_record r;
    uint8_t again[RECORD_BYTES_MAX];
    if (format_decode(partition, &m, &r) == ST_OK) {
        ASSERT_ALWAYS(format_put_record(again, &r) == again + m.record.len);
        ASSERT_ALWAYS(memcmp(again, m.record.ptr, (size_t)m.record.len) == 0);
    }
    store(&partitions[partition], m.record);
}

static void answer(struct cluster_state *c, int64_t now_ms, const struct cluster_request *r) {
    struct fuzzed_partition *p = &partitions[r->partition];
    if (r->verb != CLUSTER_APPEND) {
        int64_t from = r->verb == CLUSTER_READ ? r->offset : p->count - r->count;
        from = from < 0 ? 0 : from > p->count ? p->count : from;
        cluster_page(c, now_ms, r->partition, p->messages + from, p->count - (int32_t)from);
    } else if (store(p, r->record)) {
        cluster_appended(c, now_ms, r->partition, p->count - 1);
    } else {
        cluster_failed(c, now_ms, r->partition);
    }
}

static void on_slot(struct cluster_events *events, int32_t slot) {
    ASSERT_ALWAYS(events && slot == 0);
}

static void on_listed(struct cluster_events *) {
}

static void on_problem(struct cluster_events *events, enum cluster_problem problem, const char *text) {
    ASSERT_ALWAYS(events && problem <= CLUSTER_SLOT_STUCK && text[0]);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size) {
    struct cluster_events events = {on_slot, on_slot, on_slot, on_listed, on_problem};
    struct cluster_settings settings = cluster_defaults();
    struct cluster_state *c;
    settings.incarnation = 1;
    settings.slack_bytes = 1000;
    ASSERT_ALWAYS(cluster_new(&settings, &events, &c) == ST_OK);

    struct bytes input = {data, (int32_t)size};
    partitions[0].count = partitions[1].count = 0;
    for (int64_t step = 1; step <= STEPS; step++) {
        struct cluster_request request;
        feed(&input);
        if (cluster_next(c, step * 100, &request) && request.partition < (int32_t)COUNT_OF(partitions))
            answer(c, step * 100, &request);
    }
    cluster_free(c);
    return 0;
}
