/*
 * Finds out whether the journal has the only good copy of some records, which a repair then needs. Records are
 * read by their offsets, because the positions of entries are outdated once a segment was rewritten.
 */
#include "store/journal.h"
#include "store/partition.h"
#include "store/scan.h"
#include "store/store_impl.h"

constexpr int64_t READ_BYTES_MAX = 1 << 20;

/* Entries that follow each other in one segment. */
struct entry_run {
    const struct journal_entry *first, *last;
};

static bool entry_continues(const struct journal_range *before, const struct journal_range *next) {
    return uuid_equal(&before->topic, &next->topic) && before->partition == next->partition &&
           before->segment_base == next->segment_base &&
           next->position == (int64_t)before->position + before->bytes;
}

/* The offsets of an entry's batches, from *first_out to before *end_out. False: they can't be read. */
static bool entry_offsets(const struct journal_index *x, const struct journal_entry *e, int64_t *first_out,
                          int64_t *end_out) {
    const int fd = x->files[e->file].fd;
    uint8_t header[BATCH_HEADER_BYTES];
    struct batch_header h;
    if (file_read_or_zeros(fd, header, sizeof header, e->file_position) || !batch_header_read(header, &h))
        return false;

    struct scan scan;
    const struct index_point from = {e->file_position, h.base_offset, INT64_MIN};
    scan_init(&scan, fd, &from, (int64_t)e->file_position + e->range.bytes);
    while (scan_next(&scan, &h, nullptr) == ST_OK)
        continue;

    *first_out = from.offset;
    *end_out = scan.offset;
    scan_release(&scan);
    return true;
}

static bool run_is_corrupt(const struct journal_index *x, struct entry_run run, struct partition *p) {
    int64_t offset = 0, end = 0, unused = 0;
    if (!entry_offsets(x, run.first, &offset, &unused) || !entry_offsets(x, run.last, &unused, &end))
        return false;

    if (offset < partition_start(p))
        offset = partition_start(p);
    const int64_t bytes =
        (int64_t)run.last->range.position + run.last->range.bytes - run.first->range.position;
    enum status st = ST_OK;
    while (!st && offset < end) {
        if (offset >= partition_end(p)) /* a recovery has stopped at corruption */
            return partition_is_closed(p);

        struct store_read data;
        st = partition_read_stored(p, offset, bytes < READ_BYTES_MAX ? bytes : READ_BYTES_MAX, &data);
        offset = data.next_offset;
        store_read_release(&data);
    }
    return st == ST_CORRUPT;
}

static enum status check_run(struct store *s, const struct journal_index *x, struct entry_run run) {
    struct topic *t = store_topic_by_id(s, &run.first->range.topic);
    struct partition *p = t ? topic_partition(t, run.first->range.partition) : nullptr;
    const bool is_corrupt = p && partition_ensure_open(p) == ST_OK && run_is_corrupt(x, run, p);

    struct store_damage damage;
    if (is_corrupt && s->env.settings.on_journal_kept && partition_damage(p, &damage))
        s->env.settings.on_journal_kept(damage.file);
    topic_unref(t);
    return is_corrupt ? ST_CORRUPT : ST_OK;
}

enum status journal_check_segments(struct store *s, const struct journal_index *x) {
    enum status st = ST_OK;
    for (int32_t first = 0, end = 1; !st && first < x->count; first = end++) {
        while (end < x->count && entry_continues(&x->entries[end - 1].range, &x->entries[end].range))
            end++;
        st = check_run(s, x, (struct entry_run){&x->entries[first], &x->entries[end - 1]});
    }
    return st;
}
