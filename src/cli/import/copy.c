/*
 * Records move in chunks. The library reads ahead and writes behind in its own threads.
 *
 *   read a chunk -> change the settings that would refuse or delete it -> commit its map -> send it
 */
#include "cli/import/copy.h"

#include "base/clock.h"
#include "cli/import/reader.h"
#include "cli/import/retention.h"
#include "cli/import/sender.h"
#include "cli/import/topics.h"

#define CHUNK_EVENTS_MAX 20000
#define CHUNK_BYTES_MAX  ((int64_t)4 << 20)

/* A partition that is being copied. */
struct copy_lane {
    struct import_part *part;
    struct offset_range last; /* of the map */
    bool is_in_chunk;

    /* A record of the source whose time the target cannot store. INT64_MAX: none */
    int64_t refused_offset, refused_time_ms;
};

struct copy_work {
    struct import_run *run;
    struct import_job *job;
    struct record_sender sender;

    struct copy_lane *lanes;
    struct read_span *spans;
    int32_t lanes_count;

    struct read_event chunk[CHUNK_EVENTS_MAX];
    int32_t chunk_count;
};

/* ---- a chunk, whose records are of one wave ---- */

static enum read_outcome read_chunk(struct copy_work *w, struct span_reader *reader) {
    enum read_outcome result = READ_EVENT;
    for (int64_t bytes = 0; w->chunk_count < CHUNK_EVENTS_MAX && bytes < CHUNK_BYTES_MAX;) {
        struct read_event *event = &w->chunk[w->chunk_count];
        result = span_reader_next(reader, w->chunk_count == 0, event);
        if (result != READ_EVENT)
            break;

        w->chunk_count++;
        bytes += event->shape.size_bytes;
    }
    return result;
}

static bool is_taken(const struct read_event *e) {
    const struct copy_lane *lane = e->span->context;
    return !lane->part->is_stopped && (e->message ? e->message->offset : e->span->to) < lane->refused_offset;
}

/* Replaces a time that the target cannot store, or ends the partition's copy before its record. */
static void check_time(struct copy_work *w, struct read_event *e) {
    struct copy_lane *lane = e->span->context;
    struct import_part *p = lane->part;
    if (record_time_fits_iggy(e->shape.time_ms) || w->job->target.storage != STORAGE_IGGY)
        return;

    if (name_pattern_matches(w->job->replaced_times, p->topic->name)) {
        if (p->saved.id == 0)
            part_save(w->run, p);

        const struct accepted_span known = state_last_accepted(w->job->state, p->saved.id, ACCEPTED_TIMES);
        const int64_t offset = e->message->offset,
                      first = known.end > 0 && known.first < offset ? known.first : offset;
        state_save_accepted(w->job->state, p->saved.id,
                            (struct accepted_span){ACCEPTED_TIMES, first, offset + 1});
        e->shape.time_ms = clock_wall_ms();
    } else {
        lane->refused_offset = e->message->offset;
        lane->refused_time_ms = e->shape.time_ms;
    }
}

static void stop_if_refused(struct copy_work *w, const struct copy_lane *lane) {
    if (lane->refused_offset < INT64_MAX && !lane->part->is_stopped)
        run_stop_part(w->run, lane->part,
                      "the record at offset %" PRId64 " has the time %" PRId64
                      ", which Iggy cannot store as milliseconds. "
                      "To give such records the time of the copy, copy with --replace-times=%s",
                      lane->refused_offset, lane->refused_time_ms, lane->part->topic->name);
}

static bool prepare_topics_for_chunk(struct copy_work *w) {
    const int64_t now_wall_ms = clock_wall_ms();
    for (struct read_event *e = w->chunk; e < w->chunk + w->chunk_count; e++) {
        struct import_part *p = e->span->part;
        if (e->message && is_taken(e))
            check_time(w, e);
        if (!is_taken(e))
            continue;

        retention_count(w->run, e);
        if (e->message && settings_disturb(&p->topic->target_rules, e->shape, now_wall_ms) &&
            !topics_open(w->run, &p->topic, 1))
            return false;
    }

    for (const struct read_event *e = w->chunk; e < w->chunk + w->chunk_count; e++)
        if (e->span->part->size.is_changed && !retention_make_room(w->run, e->span->part))
            return false;
    return true;
}

static void plan(struct copy_work *w, const struct read_event *e) {
    struct copy_lane *lane = e->span->context;
    struct import_part *p = lane->part;
    struct copy_progress *progress = &p->saved.progress;
    const struct topic_rules *rules = &p->topic->source_rules;

    const int64_t next = part_next(p), offset = e->message ? e->message->offset : e->span->to;
    if (offset < next) {
        w->sender.has_failed = true;
        run_repeat(w->run, "the offsets of the topic %s go back on the source", p->topic->name);
        return;
    }
    if (offset > next && rules->compacts)
        progress->needs_check |= decide_tombstone_risk(progress, rules->delete_retention_ms, clock_wall_ms());

    if (progress->source_next == OFFSET_NONE)
        progress->whole_ms = w->run->begin_wall_ms;
    if (p->saved.id == 0)
        part_save(w->run, p);

    struct offset_range closed;
    if (e->message && offset_range_append(&lane->last, offset, &closed))
        state_save_range(w->job->state, p->saved.id, closed);

    progress->planned = lane->last.target + lane->last.count;
    progress->source_next = offset + (e->message != NULL);
    lane->is_in_chunk = true;
}

static void save_plan(struct copy_work *w) {
    int64_t offsets_count = 0;
    for (const struct read_event *e = w->chunk; e < w->chunk + w->chunk_count && !w->sender.has_failed; e++) {
        const int64_t before = part_next(e->span->part);
        if (is_taken(e))
            plan(w, e);
        offsets_count += part_next(e->span->part) - before;
    }
    report_progress(offsets_count);

    for (const struct read_event *e = w->chunk; e < w->chunk + w->chunk_count; e++) {
        struct copy_lane *lane = e->span->context;
        if (!lane->is_in_chunk)
            continue;

        if (lane->last.count > 0)
            state_save_range(w->job->state, lane->part->saved.id, lane->last);
        part_save(w->run, lane->part);
        lane->is_in_chunk = false;
    }
    state_commit(w->job->state);
}

/* False: no further chunk may follow. */
static bool copy_chunk(struct copy_work *w) {
    if (w->chunk_count == 0)
        return sender_await_room(&w->sender);

    const bool may_send = !w->run->trouble &&
                          sender_enter_wave(&w->sender, w->chunk[0].span->part->topic->wave) &&
                          prepare_topics_for_chunk(w) && sender_await_room(&w->sender);
    if (may_send)
        save_plan(w);

    for (const struct read_event *e = w->chunk; e < w->chunk + w->chunk_count; e++) {
        if (!e->message)
            continue;

        if (may_send && !w->sender.has_failed && is_taken(e))
            sender_send(&w->sender, e);
        else if (may_send && !w->sender.has_failed)
            stop_if_refused(w, e->span->context);
        rd_kafka_message_destroy(e->message);
    }

    w->chunk_count = 0;
    return may_send && !w->sender.has_failed;
}

/* ---- the step ---- */

static bool open_topics_for_all(struct import_run *r) {
    struct import_topic **topics = NEEDED_ARRAY(&r->arena, struct import_topic *, r->topics_count);
    int32_t count = 0;

    for (const struct import_part *p = r->parts; p < r->parts + r->parts_count; p++)
        if (part_is_behind(p) && part_next(p) < p->source.end &&
            settings_disturb_all(&p->topic->target_rules) && (count == 0 || topics[count - 1] != p->topic))
            topics[count++] = p->topic;
    return count == 0 || topics_open(r, topics, count);
}

/* Returns the number of offsets to read. */
static int64_t make_lanes(struct copy_work *w) {
    struct import_run *r = w->run;
    int64_t offsets_count = 0;
    w->lanes = NEEDED_ARRAY(&r->arena, struct copy_lane, r->parts_count);
    w->spans = NEEDED_ARRAY(&r->arena, struct read_span, r->parts_count);

    for (struct import_part *p = r->parts; p < r->parts + r->parts_count; p++) {
        if (!part_is_behind(p))
            continue;

        struct copy_lane *lane = &w->lanes[w->lanes_count];
        *lane = (struct copy_lane){.part = p,

                                   .refused_offset = INT64_MAX,
                                   .last = state_range_at_target(w->job->state, p->saved.id, INT64_MAX)};
        ASSERT_ALWAYS(p->saved.progress.confirmed == p->saved.progress.planned);
        ASSERT_ALWAYS(lane->last.target + lane->last.count == p->saved.progress.planned);

        w->spans[w->lanes_count++] = (struct read_span){p, part_next(p), p->source.end, lane};
        offsets_count += p->source.end - part_next(p);
    }
    return offsets_count;
}

static void finish(struct copy_work *w) {
    sender_release(&w->sender);
    report_end_progress();

    for (const struct copy_lane *lane = w->lanes; lane < w->lanes + w->lanes_count; lane++) {
        struct import_part *p = lane->part;
        struct copy_progress *progress = &p->saved.progress;
        if (progress->source_next >= p->source.end && progress->confirmed == progress->planned)
            progress->whole_ms = w->run->begin_wall_ms;

        p->target.end = progress->confirmed;
        part_save(w->run, p);
    }
    state_commit(w->job->state);
}

static bool has_work(const struct import_run *r) {
    for (const struct import_part *p = r->parts; p < r->parts + r->parts_count; p++)
        if (part_is_behind(p))
            return true;
    return false;
}

bool copy_records(struct import_run *r) {
    for (struct import_part *p = r->parts; p < r->parts + r->parts_count; p++)
        if (!retention_make_room(r, p))
            return false;

    if (!has_work(r))
        return true;
    if (!open_topics_for_all(r))
        return false;

    struct copy_work *w = NEEDED_ARRAY(&r->arena, struct copy_work, 1);
    w->run = r;
    w->job = r->job;
    sender_init(&w->sender, r);
    report_begin_progress("copying", make_lanes(w));

    struct span_reader *reader = span_reader_new(r, &r->job->source, w->spans, w->lanes_count);
    enum read_outcome result;
    do
        result = read_chunk(w, reader);
    while (copy_chunk(w) && result != READ_DONE && result != READ_FAILED);
    span_reader_free(reader);

    finish(w);
    return result == READ_DONE && !r->trouble;
}
