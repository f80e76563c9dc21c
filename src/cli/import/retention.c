#include "cli/import/retention.h"

#include "cli/import/topic_notes.h"
#include "cli/import/topics.h"

#define BATCH_HEADERS_BYTES 1024                /* for the batches of one partition in one chunk */
#define BATCH_BYTES_MAX     ((int64_t)64 << 20) /* by which a segment of Iggy can pass its size */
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

static bool may_save(const struct import_run *r) {
    return job_writes(r->job) || r->job->verifies_new;
}

static void save(struct import_run *r, struct import_part *p) {
    if (!p->size.is_changed || !may_save(r))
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
    struct import_run *r = record->span->context;
    retention_count(r, record);
    report_progress(1);

    if (record->span->part->size.unsaved_bytes >= STEP_BYTES && may_save(r)) {
        save(r, record->span->part);
        r->job->other_progress++;
    }
}

/*
 * A log keeps at least its limit, but Iggy deletes whole segments until it has at most that. So records that
 * the source has deleted count too, as far as they can share a segment with those that it keeps.
 */
static int64_t older_bytes(struct import_run *r, struct import_part *p) {
    struct import_state *state = r->job->state;
    const int64_t kept_from = part_position(r, p, p->source.start);
    if (r->job->target.storage == STORAGE_LOG || kept_from <= p->target.start)
        return 0;

    const int64_t segment_bytes = p->topic->own_rules.segment_bytes + BATCH_BYTES_MAX;
    int64_t end = 0;
    const int64_t bytes =
        state_size(state, p->saved.id, part_origin(r, p, p->target.start), &end) - p->size.kept_bytes;

    /* No run has counted them, and they cannot be read any more. */
    const int64_t older_end = part_origin(r, p, kept_from - 1) + 1;
    if (end < older_end && may_save(r))
        state_add_size(state, p->saved.id, older_end, segment_bytes, STEP_BYTES);
    return end < older_end || bytes > segment_bytes ? segment_bytes : bytes;
}

bool retention_measure(struct import_run *r) {
    struct read_span *spans = NEEDED_ARRAY(&r->arena, struct read_span, r->parts_count);
    int32_t count = 0;
    int64_t offsets_count = 0;

    for (struct import_part *p = r->parts; p < r->parts + r->parts_count; p++) {
        if (p->is_stopped || p->saved.progress.planned == 0 || !is_limited(p->topic))
            continue;

        p->size.kept_bytes = state_size(r->job->state, p->saved.id, p->source.start, &p->size.end);
        p->size.kept_bytes += older_bytes(r, p);
        add_bytes(p, 0);

        const int64_t from = offset_max(p->size.end, p->source.start);
        if (from < p->saved.progress.source_next)
            spans[count++] = (struct read_span){p, from, p->saved.progress.source_next, r};
        offsets_count += offset_max(p->saved.progress.source_next - from, 0);
    }
    if (count == 0)
        return true;

    report_begin_progress("measuring", offsets_count);
    const bool is_read = spans_read(r, &r->job->source, spans, count, on_copied_record);
    report_end_progress();
    if (!is_read)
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
    if (p->is_stopped || limit == INT64_MAX || r->job->restored_settings)
        return true;

    /* The first records give the warning, but only counted bytes raise the limit. */
    const double share = (double)counted / (double)offset_max(p->source.end - p->source.start, 1);
    if (counted > 0 && (double)p->size.kept_bytes > share * (double)limit)
        topic_notes_add(r, t->name,
                        " may not fit its retention.bytes on the target, where records are larger. The "
                        "limit is raised as far as needed");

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

    /* Otherwise the operator has made the difference on the target. */
    const struct topic_rules former =
        settings_rules(settings_parse(&r->arena, t->saved.carried ? t->saved.carried : ""));
    if (settings_keep_less(target, source) && (!t->saved.carried || settings_keep_less(&former, source))) {
        run_mark(
            r, &t->row, ROW_BEHIND,
            "topic %s: the target lacks the source's retention.ms or cleanup.policy. Run the import again",
            t->name);
        return;
    }

    if (settings_age_limit(target) < settings_age_limit(source))
        run_accept(r, &t->row,
                   "with retention.ms=%" PRId64 ", the target deletes records before the source does",
                   target->retention_ms);
    if (target->compacts && !source->keys_required)
        run_accept(r, &t->row, "the target compacts it, and the source does not");
}
