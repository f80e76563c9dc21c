/*
 * Fills and writes the blocks of the journal. An entry begins where the durable bytes of its segment end, so
 * it also has earlier appends that needed no sync. Without them the log would have a gap after a power cut.
 */
#include "base/clock.h"
#include "store/batch_header.h"
#include "store/core/file.h"
#include "store/journal.h"
#include "store/partition.h"
#include "store/store_impl.h"

/* A larger range is synced in its segment. */
#define RANGE_BYTES_MAX ((int32_t)256 << 10)
#define ROOM_BYTES_MIN  (JOURNAL_BLOCK_HEADER_BYTES + JOURNAL_ENTRY_HEADER_BYTES + RANGE_BYTES_MAX)

/* With more written partitions, the journal is created at once: their own syncs would delay it later. */
#define WRITTEN_COUNT_MANY 128

/* ---- partitions ---- */

/* With the partition's lock. NULL: the partition has no segment. */
static struct segment *last_segment(const struct partition *p) {
    return p->segments_count > 0 ? p->segments[p->segments_count - 1] : NULL;
}

/* The position before which the segment is synced or journaled. */
static int64_t durable_bytes(const struct segment *s) {
    const int64_t synced = atomic_load(&s->synced_bytes), journaled = atomic_load(&s->journaled_bytes);
    return synced > journaled ? synced : journaled;
}

/*
 * With the partition's lock: the segment and its bytes that are not durable. NULL: the partition needs
 * partition_sync. That is also so while the name of the segment is not synced, because a replay creates no
 * files.
 */
static struct segment *find_range(const struct partition *p, struct journal_range *out) {
    struct segment *s = last_segment(p);
    if (!s || atomic_load(&p->folder_new) || atomic_load(&p->closed) || atomic_load(&p->deleted))
        return NULL;

    const int64_t from = durable_bytes(s);
    const int64_t bytes = atomic_load(&s->size_bytes) - from;
    ASSERT_ALWAYS(bytes >= 0);
    if (bytes > RANGE_BYTES_MAX)
        return NULL;

    *out = (struct journal_range){.topic = *p->topic_id,
                                  .segment_base = s->base_offset,
                                  .partition = p->index,
                                  .position = (uint32_t)from,
                                  .bytes = (int32_t)bytes};
    return s;
}

bool store_journal_takes(struct store *s, struct partition *p) {
    struct journal *j = &s->journal;
    struct journal_range range;
    if (!partition_is_open(p))
        return false;

    pthread_mutex_lock(&p->lock);
    const bool is_suitable = find_range(p, &range) != NULL;
    pthread_mutex_unlock(&p->lock);

    if (!atomic_load(&j->is_wanted) &&
        (is_suitable || atomic_load(&s->env.written_count) > WRITTEN_COUNT_MANY)) {
        atomic_store(&j->is_wanted, true);
        atomic_store(&j->has_news, true);
    }
    return is_suitable && atomic_load(&j->usable_count) > 0;
}

int64_t partition_undurable_bytes(struct partition *p) {
    if (!partition_is_open(p))
        return 0;

    pthread_mutex_lock(&p->lock);
    const struct segment *s = last_segment(p);
    const int64_t bytes = s ? atomic_load(&s->size_bytes) - durable_bytes(s) : 0;
    pthread_mutex_unlock(&p->lock);
    return bytes;
}

bool partition_is_journaled(struct partition *p) {
    if (!partition_is_open(p))
        return false;

    pthread_mutex_lock(&p->lock);
    const struct segment *s = last_segment(p);
    const bool is_journaled = s && atomic_load(&s->journaled_bytes) > atomic_load(&s->synced_bytes);
    pthread_mutex_unlock(&p->lock);
    return is_journaled;
}

/* If the kernel has failed to write the pages and has dropped them, a read returns other bytes. */
static bool are_good_batches(const uint8_t *bytes, int64_t len) {
    struct batch_header h;
    for (int64_t at = 0; at < len; at += batch_stored_bytes(&h))
        if (len - at < BATCH_HEADER_BYTES || !batch_header_read(bytes + at, &h) ||
            batch_stored_bytes(&h) > len - at || !batch_payload_is_good(&h, bytes + at + BATCH_HEADER_BYTES))
            return false;
    return true;
}

static enum status read_range(const struct partition *p, struct segment *s, const struct journal_range *range,
                              uint8_t *out) {
    size_t got = 0;
    enum status st = segment_use(s, true);
    if (st)
        return st;

    /* The file may belong to a new partition with the path of a deleted one. */
    st = partition_deleted(p) ? ST_NOT_FOUND
                              : file_read(s->fd, out, (size_t)range->bytes, range->position, &got);
    if (st && st != ST_NOT_FOUND)
        segment_read_failed(s, st);
    segment_done(s);

    return !st && (got < (size_t)range->bytes || !are_good_batches(out, range->bytes)) ? ST_CORRUPT : st;
}

/* ---- blocks ---- */

/* Always the first READY file, so the others become idle when the load falls. */
static void claim_current(struct journal *j) {
    for (int i = 0; !j->current && i < JOURNAL_FILES_MAX; i++) {
        int expected = JOURNAL_READY;
        if (atomic_compare_exchange_strong(&j->files[i].state, &expected, JOURNAL_CURRENT)) {
            j->current = &j->files[i];
            atomic_store(&j->has_news, true);
        }
    }
}

void journal_close_current(struct journal *j) {
    struct journal_file *file = j->current;
    assert(atomic_load(&file->state) == JOURNAL_CURRENT && file->used_bytes > 0);
    j->current = NULL;
    claim_current(j);

    atomic_store(&file->used_ms, clock_ms());
    atomic_store(&file->state, JOURNAL_CLOSED);
    atomic_fetch_sub(&j->usable_count, 1);
    atomic_store(&j->has_news, true);
}

void store_journal_begin(struct store *s) {
    struct journal *j = &s->journal;
    pthread_mutex_lock(&j->write_lock);
    assert(j->segments_count == 0);
    claim_current(j);

    const int32_t room = j->current ? j->current->size_bytes - j->current->used_bytes : 0;
    assert(room == 0 || room >= ROOM_BYTES_MIN);
    j->block_room = room < JOURNAL_BLOCK_BYTES_MAX ? room : JOURNAL_BLOCK_BYTES_MAX;
    j->block_used = JOURNAL_BLOCK_HEADER_BYTES;
}

static void count_partition(struct journal *j, struct partition *p) {
    const uint32_t round = atomic_load(&j->round);
    if (p->journal_round != round)
        atomic_fetch_add(&j->partitions_count, 1);
    p->journal_round = round;
}

static enum status add_entry(struct journal *j, struct partition *p, struct segment *segment,
                             const struct journal_range *range, int64_t end_offset) {
    const int32_t used = j->block_used + JOURNAL_ENTRY_HEADER_BYTES + range->bytes;
    if (used > j->block_room || j->segments_count == JOURNAL_ENTRIES_MAX)
        return ST_AGAIN;

    uint8_t *entry = j->block + j->block_used;
    enum status st = read_range(p, segment, range, entry + JOURNAL_ENTRY_HEADER_BYTES);
    if (st)
        return st;

    count_partition(j, p);
    journal_entry_write(entry, range);
    j->block_used = used;
    j->segments[j->segments_count++] = (struct journaled_segment){
        segment_ref(segment), p, (int64_t)range->position + range->bytes, end_offset};
    return ST_OK;
}

enum status store_journal_add(struct store *s, struct partition *p) {
    struct journal *j = &s->journal;
    struct journal_range range;
    if (j->block_room == 0 || !partition_is_open(p))
        return ST_UNAVAILABLE;

    pthread_mutex_lock(&p->lock);
    struct segment *segment = find_range(p, &range);
    if (segment)
        segment_ref(segment);
    const int64_t end_offset = partition_end(p);
    pthread_mutex_unlock(&p->lock);
    if (!segment)
        return ST_UNAVAILABLE;

    const enum status st = range.bytes > 0 ? add_entry(j, p, segment, &range, end_offset) : ST_OK;
    segment_unref(segment);
    return st;
}

static enum status write_block(struct journal *j, struct journal_file *file) {
    const int32_t bytes = journal_block_bytes(j->block_used);
    ASSERT_ALWAYS(file->used_bytes + bytes <= file->size_bytes);

    journal_block_finish(j->block, j->block_used, file->seed, file->used_bytes);
    enum status st = journal_file_write(file, j->block, bytes, file->used_bytes);
    file->used_bytes += bytes;
    file->entries_count += j->segments_count;
    return st ? st : file_sync(file->fd);
}

enum status store_journal_commit(struct store *s) {
    struct journal *j = &s->journal;
    struct journal_file *file = j->current;
    const bool has_entries = j->segments_count > 0;
    const enum status st = has_entries ? write_block(j, file) : ST_OK;

    /* The segments are marked before the file is closed, so that its checkpoint finds all of them. */
    for (int32_t i = 0; i < j->segments_count; i++) {
        const struct journaled_segment *entry = &j->segments[i];
        if (!st) {
            atomic_store(&entry->segment->journaled_bytes, entry->end);
            partition_note_durable(entry->partition, entry->end_offset);
        }
        segment_unref(entry->segment);
    }
    j->segments_count = 0;

    if (has_entries && (st || file->size_bytes - file->used_bytes < ROOM_BYTES_MIN))
        journal_close_current(j);
    pthread_mutex_unlock(&j->write_lock);
    return st;
}
