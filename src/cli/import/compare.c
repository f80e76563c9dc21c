/*
 * A window is a piece of one partition's map. Each round takes as many windows as fit into `pairs`, reads
 * them on the source, then on the target, and judges each pair. So memory does not grow with the log.
 */
#include "cli/import/compare.h"

#include <xxhash.h>

#include "base/clock.h"
#include "base/mem.h"
#include "cli/import/gaps.h"
#include "cli/import/reader.h"
#include "cli/import/survey.h"

#define PAIRS_MAX 200000
#define TOMBSTONE INT64_MAX /* in the place of an offset, for an unmapped key */

struct compare_window {
    struct compare_work *work;
    struct import_part *part;
    int64_t from, to, end;     /* on the target: this round's window, and the end of the last one */
    struct record_pair *pairs; /* of this round */
    struct offset_range range; /* the last one that was looked up */
    int64_t stray_offset;      /* the first record of the source that the map lacks */
    int64_t replaced_below;    /* on the source: times that Iggy cannot store were replaced */
    int64_t old_keys_below;    /* on the source: the target may keep keys whose tombstones are lost */
    bool has_open_keys, has_unmapped_keys;
};

struct compare_work {
    struct import_run *run;
    enum compare_purpose purpose;
    struct compare_window *windows;
    struct read_span *spans;
    struct record_pair *pairs; /* owned */
    int32_t windows_count;
    int64_t expired_count;
};

static struct record_digest digest_of(const struct read_event *record) {
    const rd_kafka_message_t *message = record->message;
    struct record_digest digest = {.key = XXH3_64bits(message->key, message->key_len),
                                   .value = XXH3_64bits(message->payload, message->len),
                                   .time_ms = record->shape.time_ms,
                                   .exists = true,
                                   .has_key = message->key != NULL,
                                   .has_value = message->payload != NULL};

    const rd_kafka_headers_t *headers = record->headers;
    const char *name = NULL;
    const void *value = NULL;
    size_t bytes = 0;
    for (size_t i = 0; headers && !rd_kafka_header_get_all(headers, i, &name, &value, &bytes); i++) {
        digest.headers = XXH3_64bits_withSeed(name, strlen(name), digest.headers + 1);
        digest.headers = XXH3_64bits_withSeed(value, bytes, digest.headers + (value != NULL));
    }
    return digest;
}

static struct import_state *state_of(const struct compare_window *w) {
    return w->work->run->job->state;
}

/* Where a record of the target came from. After the map's last record: where the source goes on. */
static int64_t source_offset(struct compare_window *w, int64_t target_offset) {
    if (target_offset >= w->part->saved.progress.planned)
        return w->part->saved.progress.source_next;

    if (!offset_range_has_target(w->range, target_offset))
        w->range = state_range_at_target(state_of(w), w->part->saved.id, target_offset);
    return offset_range_source(w->range, target_offset);
}

/*
 * Each replica compacts on its own, so a new leader can have records that the map lacks. The keys whose last
 * record is such a one are kept with its offset, as open keys under this id.
 */
static int64_t unmapped_id(const struct compare_window *w) {
    return -w->part->saved.id;
}

static void track_unmapped(struct compare_window *w, const rd_kafka_message_t *message, bool is_unmapped) {
    if (!message->key || w->work->purpose == COMPARE_DOUBTFUL || !(is_unmapped || w->has_unmapped_keys))
        return;

    const uint64_t key = XXH3_64bits(message->key, message->key_len);
    if (is_unmapped)
        state_open_key(state_of(w), unmapped_id(w), key, message->payload ? message->offset : TOMBSTONE);
    else
        state_close_key(state_of(w), unmapped_id(w), key);
    w->has_unmapped_keys = true;
}

static bool waits_for_keys(const struct compare_window *w) {
    return w->has_open_keys || w->has_unmapped_keys;
}

static void on_source_record(const struct read_event *record) {
    const rd_kafka_message_t *message = record->message;
    struct compare_window *w = record->span->context;
    if (!offset_range_has_source(w->range, message->offset))
        w->range = state_range_at_source(state_of(w), w->part->saved.id, message->offset);

    if (offset_range_has_source(w->range, message->offset)) {
        const int64_t offset = offset_range_position(w->range, message->offset);
        ASSERT_ALWAYS(offset >= w->from && offset < w->to);
        w->pairs[offset - w->from].source = digest_of(record);
        if (message->offset < w->replaced_below && !record_time_fits_iggy(record->shape.time_ms))
            w->pairs[offset - w->from].source.time_ms = 0;
        track_unmapped(w, message, false);
    } else if (w->part->topic->source_rules.compacts) {
        track_unmapped(w, message, true);
    } else if (w->stray_offset == OFFSET_NONE) {
        w->stray_offset = message->offset;
    }
}

static void on_target_record(const struct read_event *record) {
    const rd_kafka_message_t *message = record->message;
    struct compare_window *w = record->span->context;
    ASSERT_ALWAYS(message->offset >= w->from && message->offset < w->to);
    w->pairs[message->offset - w->from].target = digest_of(record);
}

/* ---- verdicts ---- */

RUN_FORMAT(3)
static void report_difference(struct compare_window *w, int64_t offset, const char *format, ...) {
    FORMAT_TEXT(format);
    run_stop_part(w->work->run, w->part,
                  "the record at offset %" PRId64 " of the target (%" PRId64 " on the source) %s", offset,
                  source_offset(w, offset), text);

    if (w->work->purpose == COMPARE_DOUBTFUL)
        report_note("a client has written to the target, a topic was recreated, or an Iggy server with "
                    "protocol 0.11 has stored a retry twice");
    run_advise_new_copy();
}

static void report_stray(const struct compare_window *w, int64_t offset) {
    run_stop_part(
        w->work->run, w->part,
        "the source has a record at offset %" PRId64
        ", where it had none. Its topic was recreated, or its new leader has not deleted the record yet",
        offset);
    run_advise_new_copy();
}

static struct absence_rules absence_rules_of(const struct import_topic *t) {
    return (struct absence_rules){t->source_rules.compacts || t->own_rules.compacts,
                                  settings_expiry_ms(&t->own_rules, clock_wall_ms())};
}

static void track_key(struct compare_window *w, const struct record_pair *pair, enum record_verdict verdict,
                      int64_t offset) {
    const struct record_digest *record = pair->source.exists ? &pair->source : &pair->target;
    if (w->work->purpose == COMPARE_DOUBTFUL || !record->has_key)
        return;

    if (verdict == RECORD_REPLACED)
        state_open_key(state_of(w), w->part->saved.id, record->key, offset);
    else if (w->has_open_keys)
        state_close_key(state_of(w), w->part->saved.id, record->key);
    w->has_open_keys |= verdict == RECORD_REPLACED;
}

static void judge(struct compare_window *w) {
    static const char *const differences[] = {
        [RECORD_OTHER_KEY] = "has another key",       [RECORD_OTHER_VALUE] = "has another value",
        [RECORD_OTHER_HEADERS] = "has other headers", [RECORD_OTHER_TIME] = "has another time",
        [RECORD_ONLY_ON_SOURCE] = "is missing there", [RECORD_ONLY_ON_TARGET] = "is missing on the source"};
    struct import_part *p = w->part;
    const struct absence_rules rules = absence_rules_of(p->topic);

    for (int64_t offset = w->from; offset < w->to && !p->is_stopped; offset++) {
        const int64_t origin = source_offset(w, offset);
        if (w->stray_offset != OFFSET_NONE && origin > w->stray_offset)
            break;

        struct record_pair *pair = &w->pairs[offset - w->from];
        pair->is_below_source_start = origin < p->source.start;
        pair->is_below_target_start = offset < p->target.start;

        if (origin < p->accepted_below && pair->is_below_target_start)
            continue;

        enum record_verdict verdict = decide_record(pair, rules);
        if (verdict == RECORD_REPLACED && !pair->source.exists && origin < w->old_keys_below)
            verdict = RECORD_EQUAL;

        w->work->expired_count += verdict == RECORD_EXPIRED;
        track_key(w, pair, verdict, offset);
        if (differences[verdict])
            report_difference(w, offset, "%s", differences[verdict]);
    }

    if (w->stray_offset != OFFSET_NONE && !p->is_stopped)
        report_stray(w, w->stray_offset);
}

/* ---- rounds ---- */

/*
 * Records how far a partition is equal. Also a plain --verify takes that back after a difference, so that
 * --verify-new does not skip it.
 */
static void save_verified(const struct compare_window *w, int64_t end) {
    struct import_job *job = w->work->run->job;
    const struct import_part *p = w->part;
    if (w->work->purpose != COMPARE_ALL)
        return;

    const int64_t before = state_verified(job->state, p->saved.id);
    if (p->row.state == ROW_STOPPED && before > 0) {
        state_save_verified(job->state, p->saved.id, 0);
    } else if (job->verifies_new && !p->is_stopped && !waits_for_keys(w) && end > before) {
        state_save_verified(job->state, p->saved.id, end);
        job->verified_count += end - before;
    }
}

/* Where the source is read for the records from target_offset on. Records before the map's first are strays. */
static int64_t source_from(struct compare_window *w, int64_t target_offset) {
    return offset_max(target_offset > 0 ? source_offset(w, target_offset) : 0, w->part->source.start);
}

static bool compare_round(struct compare_work *c, struct compare_window *first, int32_t count) {
    struct import_run *r = c->run;
    struct import_job *job = r->job;

    /* Retention goes on during a long comparison. */
    const int32_t parts_count = (int32_t)(first[count - 1].part - first->part) + 1;
    if (c->purpose != COMPARE_DOUBTFUL && !survey_starts(r, first->part, parts_count))
        return false;

    for (int32_t i = 0; i < count; i++) {
        struct compare_window *w = &first[i];
        c->spans[i] = (struct read_span){w->part, source_from(w, w->from), source_offset(w, w->to), w};
    }
    if (!spans_read(r, &job->source, c->spans, count, on_source_record))
        return false;

    for (int32_t i = 0; i < count; i++) {
        struct compare_window *w = &first[i];
        c->spans[i] = (struct read_span){w->part, offset_max(w->from, w->part->target.start), w->to, w};
    }
    if (!spans_read(r, &job->target, c->spans, count, on_target_record))
        return false;

    for (struct compare_window *w = first; w < first + count; w++) {
        judge(w);
        save_verified(w, w->to);
        report_progress(w->to - w->from);
        job->compared_count += c->purpose == COMPARE_ALL ? w->to - w->from : 0;
        w->from = w->part->is_stopped ? w->end : w->to;
    }

    if (job->verifies_new)
        state_commit(job->state);
    return true;
}

static bool compare_windows(struct compare_work *c) {
    struct compare_window *first = c->windows, *const end = c->windows + c->windows_count;
    for (;;) {
        while (first < end && first->from >= first->end)
            first++;
        if (first == end)
            return true;

        int64_t used = 0;
        struct compare_window *w = first;
        for (; w < end && used < PAIRS_MAX; w++) {
            const int64_t left = w->end - w->from, room = PAIRS_MAX - used;
            w->to = w->from + (left < room ? left : room);
            w->pairs = c->pairs + used;
            used += w->to - w->from;
        }

        memset(c->pairs, 0, (size_t)used * sizeof *c->pairs);
        if (!compare_round(c, first, (int32_t)(w - first)))
            return false;
    }
}

/* ---- after the map's end ---- */

static void on_later_record(const struct read_event *record) {
    const rd_kafka_message_t *message = record->message;
    struct compare_window *w = record->span->context;
    if (w->part->first_missing == OFFSET_NONE)
        w->part->first_missing = message->offset;

    track_unmapped(w, message, false);
    if (!waits_for_keys(w))
        w->work->spans[record->span - w->work->spans].to = message->offset + 1;
    else if (message->key)
        state_close_key(state_of(w), w->part->saved.id, digest_of(record).key);
}

/* Records that are not copied yet can have replaced some that are. They can have come during the comparison. */
static bool read_later_records(struct compare_work *c) {
    struct import_run *r = c->run;
    struct import_side *source = &r->job->source;
    if (c->purpose == COMPARE_DOUBTFUL)
        return true;
    if (!survey_starts(r, r->parts, r->parts_count) ||
        !survey_offsets(r, source, ASK_OPEN_END, r->parts, r->parts_count) ||
        !survey_offsets(r, source, ASK_LATER_END, r->parts, r->parts_count))
        return false;

    int32_t count = 0;
    for (struct compare_window *w = c->windows; w < c->windows + c->windows_count; w++) {
        if (c->purpose != COMPARE_ALL && !waits_for_keys(w))
            continue;

        if (w->end < w->part->saved.progress.planned)
            w->part->first_missing = source_offset(w, w->end);
        c->spans[count++] = (struct read_span){w->part, source_from(w, w->end), w->part->later_end, w};
    }
    return spans_read(r, source, c->spans, count, on_later_record);
}

static void on_earlier_record(const struct read_event *record) {
    struct compare_window *w = record->span->context;
    const struct record_digest digest = digest_of(record);
    const int64_t offset = record->message->offset;
    if (!digest.has_key || !state_has_key(state_of(w), unmapped_id(w), digest.key))
        return;

    if (digest.has_value && source_offset(w, offset) >= w->old_keys_below)
        state_open_key(state_of(w), w->part->saved.id, digest.key, offset);
    else
        state_close_key(state_of(w), w->part->saved.id, digest.key);
    w->has_open_keys = true;
}

/* The target may lack the last record of a key only if that is a tombstone, and it has no value of the key. */
static bool check_unmapped_keys(struct compare_work *c) {
    int32_t count = 0;
    for (struct compare_window *w = c->windows; w < c->windows + c->windows_count; w++) {
        if (!w->has_unmapped_keys || w->part->is_stopped)
            continue;

        const int64_t offset = state_first_open_key(state_of(w), unmapped_id(w));
        if (offset == TOMBSTONE)
            c->spans[count++] = (struct read_span){w->part, w->part->target.start, w->end, w};
        else if (offset != OFFSET_NONE)
            report_stray(w, offset);
    }
    return spans_read(c->run, &c->run->job->target, c->spans, count, on_earlier_record);
}

static void judge_open_key(struct compare_window *w, int64_t offset) {
    const struct import_part *p = w->part;
    const struct accepted_span old_keys = {ACCEPTED_OLD_KEYS, source_offset(w, 0),
                                           p->saved.progress.source_next};

    if (offset >= p->deleted_from && offset < p->target.start)
        report_difference(w, offset,
                          "is the last of its key, and the target has deleted it. To go on without it, copy "
                          "with --accept-gaps=%s",
                          p->topic->name);
    else if (!gaps_accept(w->work->run, p, old_keys))
        report_difference(w, offset,
                          "is the last of its key on one side, and missing on the other. The source may have "
                          "removed a tombstone before it was copied. To keep such keys on the target, copy "
                          "with --accept-gaps=%s",
                          p->topic->name);
}

static void judge_open_keys(struct compare_work *c) {
    struct import_state *state = c->run->job->state;
    for (struct compare_window *w = c->windows; w < c->windows + c->windows_count; w++) {
        struct import_part *p = w->part;
        const int64_t offset = w->has_open_keys ? state_first_open_key(state, p->saved.id) : OFFSET_NONE;

        if (offset != OFFSET_NONE && !p->is_stopped)
            judge_open_key(w, offset);

        w->has_open_keys = w->has_unmapped_keys = false;
        save_verified(w, w->end);
        if (c->purpose == COMPARE_TOMBSTONES && !p->is_stopped) {
            p->saved.progress.needs_check = false;
            part_save(c->run, p);
        }
    }
}

/* ---- the step ---- */

static bool is_wanted(const struct compare_work *c, const struct import_part *p) {
    const struct copy_progress *progress = &p->saved.progress;
    if (p->is_stopped)
        return false;

    /* --verify can find a lost tombstone that no copy has suspected. */
    const bool may_accept = p->topic->source_rules.compacts && !c->run->job->has_caught_up &&
                            name_pattern_matches(c->run->job->accepted_gaps, p->topic->name);
    if (c->purpose != COMPARE_DOUBTFUL)
        return c->purpose == COMPARE_ALL || progress->needs_check || may_accept;

    const bool is_idle = !part_is_behind(p) && p->target.end == progress->confirmed;
    return p->target.end > p->target.start && !(c->run->job->is_in_step && is_idle);
}

static int64_t first_to_compare(const struct compare_work *c, const struct import_part *p) {
    const struct import_job *job = c->run->job;
    if (c->purpose == COMPARE_DOUBTFUL)
        return decide_doubt_start(&p->saved.progress, p->target);
    if (c->purpose == COMPARE_TOMBSTONES || !job->verifies_new)
        return 0;
    return decide_verify_start(&p->saved.progress, p->target, state_verified(job->state, p->saved.id),
                               p->deleted_from);
}

bool compare_records(struct import_run *r, enum compare_purpose purpose) {
    struct compare_work c = {.run = r,
                             .purpose = purpose,
                             .windows = NEEDED_ARRAY(&r->arena, struct compare_window, r->parts_count),
                             .spans = NEEDED_ARRAY(&r->arena, struct read_span, r->parts_count)};
    int64_t records_count = 0;

    for (struct import_part *p = r->parts; p < r->parts + r->parts_count; p++) {
        if (!is_wanted(&c, p))
            continue;

        ASSERT_ALWAYS(p->target.end <= p->saved.progress.planned);
        const int64_t from = first_to_compare(&c, p);
        c.windows[c.windows_count++] = (struct compare_window){
            .work = &c,
            .part = p,
            .from = from,
            .end = p->target.end,
            .stray_offset = OFFSET_NONE,
            .old_keys_below = state_last_accepted(r->job->state, p->saved.id, ACCEPTED_OLD_KEYS).end,
            .replaced_below = state_last_accepted(r->job->state, p->saved.id, ACCEPTED_TIMES).end};
        records_count += p->target.end - from;
    }
    if (c.windows_count == 0)
        return true;

    c.pairs = needed(mem_take(PAIRS_MAX * sizeof *c.pairs));
    state_forget_keys(r->job->state);
    report_begin_progress("comparing", records_count);
    const bool is_read = compare_windows(&c) && read_later_records(&c) && check_unmapped_keys(&c);
    report_end_progress();
    mem_free(c.pairs);

    if (is_read)
        judge_open_keys(&c);
    if (c.expired_count > 0)
        report_note("the target's retention has deleted %" PRId64
                    " records that the source still has. They are older than its retention.ms",
                    c.expired_count);
    return is_read;
}
