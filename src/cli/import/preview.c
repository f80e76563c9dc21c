#include "cli/import/preview.h"

#include "cli/import/reader.h"
#include "cli/import/survey.h"
#include "cli/import/topic_notes.h"

#define SAMPLE_OFFSETS    1000 /* the last ones of a partition */
#define SAMPLE_PARTITIONS 3    /* of a topic */
#define NO_VALUE_BYTES    27   /* in Iggy: the header kafka.value, and a payload of one byte */

/* Of some offsets of the source. */
struct record_sums {
    int64_t offsets_count, records_count;
    double size_bytes;                     /* of keys and values */
    double stored_bytes, stored_bytes_max; /* on the target */
};

struct topic_sample {
    struct record_sums all;
    struct record_sums *parts; /* zeroed for those that are not sampled */
    enum target_storage storage;
    bool has_open_transaction;
};

static void add_record(struct record_sums *sums, const struct read_event *record,
                       enum target_storage storage) {
    sums->records_count++;
    sums->size_bytes += (double)(record->message->key_len + record->message->len);
    sums->stored_bytes += (double)record_stored_bytes(record->shape, storage);
    sums->stored_bytes_max += (double)record_stored_bytes_max(record->shape, storage);

    if (storage != STORAGE_LOG && record->message->len == 0)
        sums->stored_bytes += NO_VALUE_BYTES;
}

static void on_record(const struct read_event *record) {
    struct topic_sample *sample = record->span->context;
    add_record(&sample->all, record, sample->storage);
    add_record(&sample->parts[record->span->part->index], record, sample->storage);
}

static bool take_samples(struct import_run *r, struct topic_sample *samples) {
    struct read_span *spans = NEEDED_ARRAY(&r->arena, struct read_span, r->parts_count);
    int32_t count = 0;

    for (const struct import_topic *t = r->topics; t < r->topics + r->topics_count; t++) {
        const int32_t count_max = count + SAMPLE_PARTITIONS;
        struct topic_sample *sample = &samples[t - r->topics];
        sample->parts = NEEDED_ARRAY(&r->arena, struct record_sums, t->parts_count);
        sample->storage = r->job->target.storage;

        for (struct import_part *p = t->parts; p < t->parts + t->parts_count; p++) {
            const int64_t stored = p->source.end - p->source.start;
            sample->has_open_transaction |= p->open_end > p->source.end;
            if (p->is_stopped || stored <= 0 || count == count_max)
                continue;

            const int64_t taken = stored < SAMPLE_OFFSETS ? stored : SAMPLE_OFFSETS;
            spans[count++] = (struct read_span){p, p->source.end - taken, p->source.end, sample};
            sample->parts[p->index].offsets_count = taken;
            sample->all.offsets_count += taken;
        }
    }
    return spans_read(r, &r->job->source, spans, count, on_record);
}

/* Adds to the topic's estimate. Returns the size of the whole partition on the target, at the most. */
static int64_t estimate_part(const struct import_part *p, const struct topic_sample *sample) {
    const struct record_sums *sums =
        sample->parts[p->index].offsets_count > 0 ? &sample->parts[p->index] : &sample->all;
    if (p->is_stopped || sums->offsets_count == 0)
        return 0;

    struct import_topic *t = p->topic;
    const int64_t behind_count = offset_max(p->source.end - part_next(p), 0);
    const double share = 1 / (double)sums->offsets_count;
    t->estimate.offsets_count += behind_count;
    t->estimate.size_bytes += (int64_t)(sums->size_bytes * share * (double)behind_count);
    t->row.target_bytes += (int64_t)(sums->stored_bytes * share * (double)behind_count);
    return (int64_t)(sums->stored_bytes_max * share * (double)(p->source.end - p->source.start));
}

static void estimate_topic(struct import_topic *t, const struct topic_sample *sample) {
    int64_t largest_bytes = 0;
    for (int32_t i = 0; i < t->parts_count; i++)
        largest_bytes = offset_max(largest_bytes, estimate_part(&t->parts[i], sample));
    if (t->target_parts_count < t->parts_count)
        row_worsen(&t->row, ROW_BEHIND, "a run would create partitions");

    const struct topic_rules wanted = settings_rules(t->wanted);
    const int64_t limit = settings_size_limit(t->saved.carried ? &t->own_rules : &wanted);
    if (largest_bytes > limit)
        report_note("topic %s may not fit retention.bytes=%" PRId64
                    " on the target, where a partition takes up to %.1f MB. A run raises the limit",
                    t->name, limit, (double)largest_bytes / 1e6);
}

static void note_transactions(struct import_run *r, const struct topic_sample *samples) {
    const char *consequence = "Committed records are copied, but iggy-gateway-kafka serves no transactions";
    for (int i = 0; i < r->source_metadata->topic_cnt; i++)
        if (strcmp(r->source_metadata->topics[i].topic, "__transaction_state") == 0)
            report_note("producers have used transactions on the source. %s", consequence);

    for (int32_t i = 0; i < r->topics_count; i++) {
        const struct topic_sample *s = &samples[i];
        const bool has_gaps =
            s->all.records_count < s->all.offsets_count && !r->topics[i].source_rules.compacts;
        if (!r->topics[i].is_stopped && (has_gaps || s->has_open_transaction))
            topic_notes_add(r, r->topics[i].name, " has signs of transactions. %s", consequence);
    }
}

bool preview_estimate(struct import_run *r) {
    struct topic_sample *samples = NEEDED_ARRAY(&r->arena, struct topic_sample, r->topics_count);
    if (!take_samples(r, samples))
        return false;

    note_transactions(r, samples);

    for (int32_t i = 0; i < r->topics_count; i++)
        estimate_topic(&r->topics[i], &samples[i]);
    return true;
}
