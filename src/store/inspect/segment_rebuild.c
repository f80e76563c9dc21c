#include "store/inspect/segment_rebuild.h"

#include <inttypes.h>
#include <stdio.h>
#include <time.h>

#define TIME_BYTES 32

/* Offsets that neither the file nor the journal has. */
struct log_hole {
    int64_t end;
    const struct batch_header *next; /* the batch after it; NULL: the file has no more */
    bool is_known;                   /* an earlier repair or backup has reported the loss */
};

static bool is_gap(const struct segment_rebuild *r, const struct salvaged_batch *b) {
    return walk_is_gap(r->walk, &b->header, b->payload);
}

static enum status put(struct segment_rebuild *r, const struct salvaged_batch *b, bool may_roll) {
    const struct batch_header *h = &b->header;
    const struct store_batch batch = {
        .payload = {b->payload, (int32_t)h->payload_bytes},
        .base_offset = h->base_offset,
        .max_timestamp = h->max_timestamp,
        .records_count = (int32_t)h->records_count,
        .format = h->format,
    };
    ASSERT_ALWAYS(h->base_offset == r->offset);

    r->offset = batch_next_offset(h);
    if (h->max_timestamp != INT64_MIN)
        r->previous = *h;
    return r->writer ? segment_writer_put(r->writer, &batch, may_roll) : ST_OK;
}

/* ---- lost offsets ---- */

/* False: the batch has no usable timestamp. */
static bool time_text(const struct batch_header *h, char out[TIME_BYTES]) {
    const time_t seconds = h ? h->max_timestamp / 1000 : 0;
    struct tm parts;
    return seconds > 0 && gmtime_r(&seconds, &parts) &&
           strftime(out, TIME_BYTES, "%Y-%m-%dT%H:%M:%SZ", &parts) > 0;
}

static void note_loss(struct segment_rebuild *r, int64_t end, const struct batch_header *next) {
    char before[TIME_BYTES], after[TIME_BYTES], when[3 * TIME_BYTES] = "";
    const int64_t first = r->offset > r->partition->start ? r->offset : r->partition->start;
    if (first >= end)
        return;
    r->lost_count += end - first;
    r->lost_end = end;
    if (!r->prints)
        return;

    const bool has_before = time_text(&r->previous, before), has_after = time_text(next, after);
    if (has_before && has_after)
        snprintf(when, sizeof when, ", written between %s and %s", before, after);
    else if (has_before || has_after)
        snprintf(when, sizeof when, ", written %s %s", has_before ? "after" : "before",
                 has_before ? before : after);
    walk_note(r->walk, "lost: offsets %" PRId64 " to %" PRId64 "%s", first, end - 1, when);
}

static enum status put_gap(struct segment_rebuild *r, const struct log_hole *hole, int64_t end,
                           const struct batch_header *next) {
    enum status st = ST_OK;
    if (!hole->is_known)
        note_loss(r, end, next);
    else if (r->prints)
        walk_report_gap(r->walk, r->offset > r->partition->start ? r->offset : r->partition->start, end);

    while (!st && r->offset < end) {
        uint8_t payload[STORE_GAP_BYTES];
        const int32_t count = end - r->offset < INT32_MAX ? (int32_t)(end - r->offset) : INT32_MAX;
        const struct batch_header header = {.format = STORE_FORMAT_KAFKA,
                                            .payload_bytes = sizeof payload,
                                            .records_count = (uint32_t)count,
                                            .base_offset = r->offset,
                                            .max_timestamp = INT64_MIN};

        st = r->walk->call->write_gap(r->offset, count, payload);
        if (!st)
            st = put(r, &(struct salvaged_batch){header, payload}, !hole->next);
    }
    return st;
}

/* ---- the backup ---- */

static int64_t epoch_at(const struct partition_snapshot *p, int64_t offset) {
    int64_t epoch = 0;
    for (int32_t i = 0; i < p->markers_count; i++)
        if (p->markers[i].kind == PARTITION_EPOCH && p->markers[i].offset <= offset &&
            p->markers[i].number > epoch)
            epoch = p->markers[i].number;
    return epoch;
}

/*
 * After a power cut or a restore, a later leader epoch has used the backup's offsets for other records. An earlier
 * epoch in the directory only means that it has lost the epoch's file, if it has ever reached that epoch.
 */
static bool has_same_epoch(const struct segment_rebuild *r, const struct batch_header *h) {
    const int64_t last = batch_next_offset(h) - 1, epoch = epoch_at(&r->walk->source->partition, last);
    return epoch_at(r->partition, last) <= epoch &&
           (epoch <= r->walk->run.epoch || r->walk->run.state == RUN_NONE);
}

/* A partition that was removed and added again reuses its offsets within an epoch. Only its batches show that. */
static enum status check_neighbour(const struct segment_rebuild *r, const struct batch_header *own,
                                   bool *agrees) {
    struct salvaged_batch b;
    if (!own || own->records_count == 0 || own->max_timestamp == INT64_MIN || r->is_compacted)
        return ST_OK;

    const enum status st = backup_source_read(r->walk->source, own->base_offset, &b);
    if (b.payload && b.header.base_offset <= own->base_offset && !is_gap(r, &b) &&
        has_same_epoch(r, &b.header))
        *agrees &= b.header.payload_check == own->payload_check;
    return st;
}

/* The backup's next batch that lies within r->offset and `end`. */
static enum status read_backup(const struct segment_rebuild *r, int64_t end, struct salvaged_batch *out) {
    for (int64_t offset = r->offset; offset < end; offset = batch_next_offset(&out->header)) {
        const enum status st = backup_source_read(r->walk->source, offset, out);
        if (st || !out->payload)
            return st;
        if (out->header.base_offset >= r->offset && batch_next_offset(&out->header) <= end &&
            !is_gap(r, out) && has_same_epoch(r, &out->header))
            return ST_OK;
    }

    out->payload = NULL;
    return ST_OK;
}

static void note_restored(struct segment_rebuild *r, int64_t first) {
    first = first > r->partition->start ? first : r->partition->start;
    if (first >= r->offset)
        return;

    r->restored_count += r->offset - first;
    if (r->prints)
        walk_note(r->walk, "restored from the backup: offsets %" PRId64 " to %" PRId64, first, r->offset - 1);
}

static enum status restore(struct segment_rebuild *r, const struct log_hole *hole) {
    const int64_t end = r->is_last && !hole->next ? INT64_MAX : hole->end;
    struct salvaged_batch b = {0};
    bool agrees = true;
    enum status st = r->offset < end ? check_neighbour(r, &r->previous, &agrees) : ST_OK;
    if (!st)
        st = check_neighbour(r, hole->next, &agrees);
    if (!st && agrees)
        st = read_backup(r, end, &b);
    if (!agrees && r->prints)
        walk_note(r->walk, "the backup has other records around offset %" PRId64 ", and is not used there",
                  r->offset);

    while (!st && b.payload) {
        const int64_t first = b.header.base_offset;
        st = put_gap(r, hole, first, &b.header);
        while (!st && b.payload && b.header.base_offset == r->offset) {
            st = put(r, &b, !hole->next);
            if (!st)
                st = read_backup(r, end, &b);
        }
        if (!st)
            note_restored(r, first);
    }
    return st;
}

static enum status fill(struct segment_rebuild *r, struct log_hole hole) {
    const enum status st = r->walk->source ? restore(r, &hole) : ST_OK;
    return st ? st : put_gap(r, &hole, hole.end, hole.next);
}

/* ---- the range ---- */

/* The next batch of a salvage that lies within r->offset and `end`. */
static enum status read_within(const struct segment_rebuild *r, struct segment_salvage *s, int64_t end,
                               struct salvaged_batch *out) {
    enum status st = segment_salvage_read(s, r->offset, out);
    if (out->payload && out->header.base_offset < r->offset)
        st = segment_salvage_read(s, batch_next_offset(&out->header), out);

    if (out->payload && batch_next_offset(&out->header) > end)
        out->payload = NULL;
    return st;
}

/* The file comes first, because the journal's positions are outdated once a segment was rewritten. */
static enum status read_own(const struct segment_rebuild *r, struct salvaged_batch *out) {
    struct salvaged_batch replayed = {0};
    enum status st = read_within(r, r->file, r->end, out);

    const int64_t hole_end = out->payload ? out->header.base_offset : r->end;
    if (!st && hole_end > r->offset)
        st = read_within(r, r->replayed, hole_end, &replayed);
    if (replayed.payload)
        *out = replayed;
    return st;
}

static void note_consequences(const struct segment_rebuild *r) {
    const struct folder_walk *w = r->walk;
    int64_t count = 0;
    w->call->lost_count += r->lost_count;
    w->call->restored_count += r->restored_count;

    for (const struct walk_commit *c = walk_next_commit(w, NULL); c; c = walk_next_commit(w, c)) {
        char text[96];
        snprintf(text, sizeof text, "misses lost records; its committed offset is %" PRId64, c->node->offset);
        if (r->lost_count > 0 && c->node->offset < r->lost_end - (c->node->kind == STORE_OFFSET_LAST_READ))
            walk_note_group(w, c->owner, text, &count);
    }
    walk_note_more_groups(w, count);

    if (r->is_compacted && r->lost_count > 0)
        walk_note(w,
                  "the topic is compacted: a key can return to an older value, also after a lost tombstone. "
                  "A backup can fill the gap only until the next start");
    if (r->is_compacted && r->restored_count > 0)
        walk_note(
            w,
            "the topic is compacted: a restored key returns if its tombstone has expired since the backup");
}

enum status segment_rebuild_run(struct segment_rebuild *r) {
    struct salvaged_batch b;
    enum status st = read_own(r, &b);

    while (!st && b.payload) {
        const bool is_final = batch_next_offset(&b.header) == r->end;
        if (b.header.base_offset > r->offset)
            st = fill(r, (struct log_hole){.end = b.header.base_offset, .next = &b.header});
        if (!st && is_gap(r, &b))
            st = fill(r, (struct log_hole){.end = batch_next_offset(&b.header),
                                           .next = is_final ? NULL : &b.header,
                                           .is_known = true});
        else if (!st)
            st = put(r, &b, false);

        if (!st)
            st = read_own(r, &b);
    }

    if (!st)
        st = fill(r, (struct log_hole){.end = r->end});
    if (!st && r->prints)
        note_consequences(r);
    return st;
}
