#include "store/inspect/segment_check.h"

#include <poll.h>

#include "store/inspect/store_inspect.h"
#include "store/scan.h"

#define PIECE_BYTES     ((int64_t)1024 * 1024)
#define INDEX_READS_MAX 5
#define INDEX_PAUSE_MS  5

/* The server changes an index in place, so only a repeated failure is damage. */
static enum status load_marks(struct segment_check *c) {
    char path[PARTITION_PATH_BYTES];
    const int dir_fd = c->partition->dir_fd;
    enum status st = ST_CORRUPT;
    partition_snapshot_path(c->partition, c->segment, SEGMENT_INDEX, path);

    for (int i = 0; st == ST_CORRUPT && i < INDEX_READS_MAX; i++) {
        struct index stored = {0};
        if (i > 0)
            poll(NULL, 0, INDEX_PAUSE_MS);
        st = index_load(dir_fd, path, c->segment->base_offset, &stored, &c->marks);
        index_release(&stored);
        if (st == ST_CORRUPT && index_is_unfinished(dir_fd, path, c->segment->base_offset))
            st = ST_NOT_FOUND;
    }
    c->is_complete |= file_is_unreadable(st); /* as for a start: the index may say that all was synced */
    st = file_is_unreadable(st) ? ST_CORRUPT : st;
    c->is_index_damaged = st == ST_CORRUPT;
    if (st) /* the header may be valid */
        (void)index_load(dir_fd, path, c->segment->base_offset, NULL, &c->marks);

    /* After compaction, the index describes the new file. */
    if (!c->segment->is_missing && !partition_snapshot_is_current(c->partition, c->segment))
        c->marks = (struct index_marks){0};
    return st == ST_CORRUPT || st == ST_NOT_FOUND ? ST_OK : st;
}

/* The last segment has an invalid batch after the position that its index calls synced. */
static enum status judge_end(struct segment_check *c, struct scan *scan) {
    bool is_harmless = false;
    enum status st = scan_is_unfinished(scan, &is_harmless);
    if (st || is_harmless)
        return st;

    /* A power cut leaves holes, but none before a position that a later batch calls synced. */
    if (c->marks.boot != c->boot)
        st = scan_has_hole(scan, &is_harmless);
    while (!st && is_harmless) {
        struct batch_header h;
        const uint8_t *payload;
        st = scan_next(scan, &h, &payload);
        if (!st)
            is_harmless = h.synced_to <= c->end.position;
        else if (st == ST_CORRUPT)
            st = scan_resync(scan);
    }
    c->is_damaged = !is_harmless;
    return st == ST_NOT_FOUND ? ST_OK : st;
}

static enum status pass_valid_batches(struct segment_check *c, struct scan *scan) {
    int64_t passed_to = 0;
    for (;;) {
        const int64_t position = scan->position;
        const enum status found = scan_next_indexed(scan, &c->index, c->segment->base_offset);
        c->may_have_gap |= scan->position - position == BATCH_HEADER_BYTES + STORE_GAP_BYTES;
        if (found && found != ST_NOT_FOUND && found != ST_CORRUPT)
            return found;
        if (!found && scan->position - passed_to < PIECE_BYTES)
            continue;

        enum status st = c->passed(c->user, passed_to, scan->position);
        if (st || found)
            return st;
        passed_to = scan->position;
    }
}

enum status segment_check_run(struct segment_check *c) {
    struct scan scan;
    int64_t size = 0;
    assert(c->segment->fd >= 0 || c->segment->is_missing);

    /* The marks are read first, so they cannot be beyond the size of a file that grows. */
    enum status st = load_marks(c);
    if (!st && !c->segment->is_missing)
        st = file_size(c->segment->fd, &size);
    if (st)
        return st;

    scan_init(&scan, c->segment->fd, &(struct index_point){0, c->segment->base_offset, INT64_MIN}, size);
    st = pass_valid_batches(c, &scan);
    c->end = (struct index_point){scan.position, scan.offset, scan.max_timestamp};

    c->size_bytes = size;
    c->is_damaged = c->segment->is_missing || (c->is_last && c->end.position < c->marks.synced.position) ||
                    ((c->is_complete || !c->is_last) && c->end.position < size);
    if (!st && !c->is_damaged && c->end.position < size)
        st = judge_end(c, &scan);

    c->read_error = scan.read_error;
    c->is_damaged |= scan.read_error != 0;
    scan_release(&scan);
    return st;
}
