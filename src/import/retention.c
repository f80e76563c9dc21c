#include "import/retention.h"

#include "import/topics.h"

#define BATCH_HEADERS_BYTES 1024 /* for the batches of one partition in one chunk */
#define STEP_BYTES          ((int64_t)1 << 20)

static bool is_limited(const struct import_topic *t) {
    return settings_size_limit(&t->source_rules) < INT64_MAX ||
           settings_size_limit(&t->own_rules) < INT64_MAX;
}

static void add_bytes(struct import_part *p, int64_t bytes) {
    p->size.kept_bytes += bytes;
    p->size.unsaved_bytes += bytes;
    p->topic->kept_bytes_max = offset_max(p->topic->kept_bytes_max, p->size.kept_bytes);
}

static void save(struct import_run *r, struct import_part *p) {
    if (!p->size.is_changed || !job_writes(r->job))
        return;

    if (p->saved.id == 0)
        part_save(r, p);
    state_add_size(r->job->state, p->saved.id, p->size.end, p->size.unsaved_bytes, STEP_BYTES);
    p->size.unsaved_bytes = 0;
    p->size.is_changed = false;
}

void retention_count(struct import_run *r, const struct read_event *event) {
    struct import_part *p = event->span->part;
    const int64_t end = event->message ? event->message->offset + 1 : event->span->to;
    if (end <= p->size.end || !is_limited(p->topic))
        return;

    if (event->message)
        add_bytes(p, record_stored_bytes_max(event->shape, r->job->target.storage) +
                         (p->size.is_changed ? 0 : BATCH_HEADERS_BYTES));
    p->size.end = end;
    p->size.is_changed = true;
}

static void on_copied_record(const struct read_event *record) {
    retention_count(record->span->context, record);
    if (record->span->part->size.unsaved_bytes >= STEP_BYTES)
        save(record->span->context, record->span->part);
}

bool retention_measure(struct import_run *r) {
    struct read_span *spans = NEEDED_ARRAY(&r->arena, struct read_span, r->parts_count);
    int32_t count = 0;

    for (struct import_part *p = r->parts; p < r->parts + r->parts_count; p++) {
        if (p->is_stopped || p->saved.progress.planned == 0 || !is_limited(p->topic))
            continue;

        p->size.kept_bytes = state_size(r->job->state, p->saved.id, p->source.start, &p->size.end);
        add_bytes(p, 0);

        const int64_t from = offset_max(p->size.end, p->source.start);
        if (from < p->saved.progress.source_next)
            spans[count++] = (struct read_span){p, from, p->saved.progress.source_next, r};
    }
    if (!spans_read(r, &r->job->source, spans, count, on_copied_record))
        return false;

    for (const struct read_span *span = spans; span < spans + count; span++) {
        if (!span->part->is_stopped)
            retention_count(r, &(struct read_event){.span = span});
        save(r, span->part);
    }
    return true;
}

bool retention_make_room(struct import_run *r, struct import_part *p) {
    struct import_topic *t = p->topic;
    const int64_t limit = settings_size_limit(&t->own_rules), counted = p->size.end - p->source.start;
    save(r, p);
    if (p->is_stopped || limit == INT64_MAX || counted <= 0)
        return true;

    /* The first records give the warning, but only counted bytes raise the limit. */
    const double share = (double)counted / (double)offset_max(p->source.end - p->source.start, counted);
    if ((double)p->size.kept_bytes > share * (double)limit)
        report_note("topic %s may not fit its retention.bytes on the target, where records are larger. The "
                    "limit is raised as far as needed",
                    t->name);

    const int64_t wanted = decide_size_limit(limit, t->kept_bytes_max);
    return wanted == limit || topics_raise_limit(r, t, wanted);
}

void retention_note_raised(const struct import_run *r) {
    for (const struct import_topic *t = r->topics; t < r->topics + r->topics_count; t++)
        if (t->is_raised && !t->is_stopped)
            report_note("topic %s: retention.bytes is now %" PRId64
                        " on the target, to hold all that the source has. Review it after the switch",
                        t->name, t->own_rules.retention_bytes);
}

void retention_verify(struct import_run *r, struct import_topic *t) {
    const struct topic_rules *source = &t->source_rules, *target = &t->own_rules;
    if (t->kept_bytes_max > settings_size_limit(target))
        run_mark(r, &t->row, ROW_BEHIND,
                 "topic %s: with retention.bytes=%" PRId64 ", the target can delete records that the source "
                 "keeps. Run the import again, which raises it",
                 t->name, target->retention_bytes);

    if (settings_age_limit(target) < settings_age_limit(source))
        run_accept(r, &t->row,
                   "with retention.ms=%" PRId64 ", the target deletes records before the source does",
                   target->retention_ms);
    if (target->compacts && !source->keys_required)
        run_accept(r, &t->row, "the target compacts it, and the source does not");
}
