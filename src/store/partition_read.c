/*
 * Reading a partition: find the segment and the position in it (by a hint or the index), read the batches that
 * fit, and check them. No lock is held during a read.
 */
#include <sys/uio.h>

#include "base/mem.h"
#include "store/batch_header.h"
#include "store/core/file.h"
#include "store/partition.h"
#include "store/scan.h"

#define SMALL_BATCH_BYTES 4096        /* smaller payloads are moved behind the previous one */
#define BUFFER_BYTES_MIN  (16 * 1024) /* so that a small limit has room for the headers of tiny batches */
#define STEP_BYTES        ((int64_t)128 << 10) /* on a loop: verified while in the processor's cache */
#define AHEAD_SHARE       16 /* a read grows by at least 1/16, so small batches share calls */

/* Where to begin: at a batch that is not after the wanted offset. */
struct log_position {
    struct segment *segment; /* referenced and in use */
    int64_t position, offset;
};

static void position_release(struct log_position *at) {
    segment_done(at->segment);
    segment_unref(at->segment);
}

int32_t partition_segments_up_to(const struct partition *p, int64_t offset) {
    int32_t low = 0, high = p->segments_count;
    while (low < high) { /* the first that begins behind offset */
        int32_t mid = low + (high - low) / 2;
        if (p->segments[mid]->base_offset <= offset)
            low = mid + 1;
        else
            high = mid;
    }
    return low;
}

struct segment *partition_segment_at(const struct partition *p, int64_t offset) {
    const int32_t count = partition_segments_up_to(p, offset);
    return count > 0 ? p->segments[count - 1] : NULL;
}

/* With the partition's lock, as the next function. Hints are not valid in the file of a replaced segment. */
static const struct read_hint *hint_find(const struct partition *p, const struct segment *s, int64_t offset) {
    for (int i = 0; i < PARTITION_HINTS && !s->is_replaced; i++) {
        const struct read_hint *h = &p->hints[i];
        if (h->offset == offset && h->segment_base == s->base_offset)
            return h;
    }
    return NULL;
}

/* The last known position at or before offset. The segment is in use. */
static void locate(const struct partition *p, const struct segment *s, int64_t offset,
                   struct log_position *out) {
    const struct read_hint *h = offset > 0 ? hint_find(p, s, offset) : NULL;
    if (h) {
        out->position = h->position;
        out->offset = offset;
    } else {
        const struct index_point point =
            index_point_before(&s->index, s->base_offset, BY_OFFSET, offset - s->base_offset);
        out->position = point.position;
        out->offset = point.offset;
    }
    assert(out->offset <= offset);
}

/* With the partition's lock. */
static void hint_put(struct partition *p, const struct segment *s, int64_t offset, int64_t position) {
    if (offset > 0 && !s->is_replaced && !hint_find(p, s, offset))
        p->hints[p->hints_next++ % PARTITION_HINTS] = (struct read_hint){offset, s->base_offset, position};
}

/* A reader waits at the end. With a hint, the next batch is found without the index. */
static void hint_put_end(struct partition *p, int64_t end) {
    pthread_mutex_lock(&p->lock);
    const struct segment *active = p->segments_count > 0 ? p->segments[p->segments_count - 1] : NULL;
    if (active && end == atomic_load(&active->end_offset))
        hint_put(p, active, end, atomic_load(&active->size_bytes));
    pthread_mutex_unlock(&p->lock);
}

/* Statuses as partition_use_failed, and ST_AGAIN. After ST_CORRUPT, out->offset is the end of the segment. */
static enum status position_find(struct partition *p, int64_t offset, bool wait, struct log_position *out) {
    pthread_mutex_lock(&p->lock);
    struct segment *s = partition_segment_at(p, offset);
    if (s)
        segment_ref(s);
    pthread_mutex_unlock(&p->lock);
    if (!s)
        return atomic_load(&p->deleted) ? ST_NOT_FOUND : ST_OUT_OF_RANGE;
    enum status st = segment_use(s, wait);
    if (st) {
        st = st == ST_AGAIN ? st : partition_use_failed(p, s, offset, st);
        out->offset = atomic_load(&s->end_offset);
        segment_unref(s);
        return st;
    }
    out->segment = s;
    /* The file may belong to a new partition with the path of a deleted one. */
    if (atomic_load(&p->deleted)) {
        position_release(out);
        return ST_NOT_FOUND;
    }
    pthread_mutex_lock(&p->lock);
    locate(p, s, offset, out);
    pthread_mutex_unlock(&p->lock);
    return ST_OK;
}

/* Read from the page cache only. ST_AGAIN: nothing is there, or an error, which the blocking read handles. */
static enum status read_cached(int fd, void *out, size_t size, int64_t position, size_t *got_out) {
    struct iovec piece = {out, size};
    ssize_t n = preadv2(fd, &piece, 1, position, RWF_NOWAIT);
    if (n < 0)
        return ST_AGAIN;
    *got_out = (size_t)n;
    return ST_OK;
}

/* The arguments of partition_read. */
struct read_query {
    int64_t offset, bytes_max;
    bool wait;
    bool is_strict; /* bytes_max also limits the first batch */
    int64_t end;    /* no batch from this offset on is taken */
};

struct read_progress {
    struct log_position at; /* of the first batch that was not taken */
    int64_t need_bytes;     /* if it was read only partly: its size, or that of its header */
    bool bad;               /* it fails a check */
    bool is_full;           /* its header shows that it does not fit, or it is beyond the query's end */
    bool is_short;          /* the file or the page cache had fewer bytes than the last read asked for */
    int32_t runs_room;
    int64_t after_damage; /* if the wanted batch is damaged: the next one that may be whole */
    int read_error;       /* as store_damage.error */
};

static enum status take_batch(struct store_read *r, struct read_progress *w, const struct batch_header *h,
                              uint8_t *payload) {
    struct store_run *last = r->runs_count > 0 ? &r->runs[r->runs_count - 1] : NULL;
    r->bytes += h->payload_bytes;
    r->next_offset = batch_next_offset(h);
    if (last && last->format == h->format && h->payload_bytes < SMALL_BATCH_BYTES &&
        (int64_t)last->bytes.len + h->payload_bytes <= INT32_MAX) {
        memmove(r->memory + (last->bytes.ptr - r->memory) + last->bytes.len, payload, h->payload_bytes);
        last->bytes.len += (int32_t)h->payload_bytes;
        return ST_OK;
    }
    if (!MEM_RESERVE(r->runs, w->runs_room, r->runs_count + 1))
        return ST_NO_MEMORY;
    r->runs[r->runs_count++] = (struct store_run){{payload, (int32_t)h->payload_bytes}, h->format};
    return ST_OK;
}

/* Take batches from the `left` bytes at p, which were read at w->at, from the wanted one on. ST_NO_MEMORY. */
static enum status take_batches(struct store_read *r, struct read_progress *w, const struct read_query *q,
                                uint8_t *p, int64_t left) {
    for (;;) {
        struct batch_header h;
        w->is_full = r->runs_count > 0 && w->at.offset >= q->end;
        w->need_bytes = !w->is_full && left < BATCH_HEADER_BYTES ? BATCH_HEADER_BYTES : 0;
        if (w->is_full || w->need_bytes)
            return ST_OK;
        w->bad = !batch_header_read(p, &h) || h.base_offset != w->at.offset;
        if (w->bad)
            return ST_OK;

        const bool is_wanted = batch_next_offset(&h) > q->offset;
        w->is_full =
            is_wanted && (r->runs_count > 0 || q->is_strict) && r->bytes + h.payload_bytes > q->bytes_max;
        w->need_bytes = batch_stored_bytes(&h) > left ? batch_stored_bytes(&h) : 0;
        if (w->is_full || w->need_bytes)
            return ST_OK;

        if (is_wanted) {
            w->bad = !batch_payload_is_good(&h, p + BATCH_HEADER_BYTES);
            if (w->bad)
                return ST_OK;
            enum status st = take_batch(r, w, &h, p + BATCH_HEADER_BYTES);
            if (st)
                return st;
        }
        w->at.position += batch_stored_bytes(&h);
        w->at.offset = batch_next_offset(&h);
        p += batch_stored_bytes(&h);
        left -= batch_stored_bytes(&h);
    }
}

/* The first index entry after the offset, or else the end of the segment, which is in use. */
static struct index_point point_after(struct partition *p, const struct segment *s, int64_t offset) {
    pthread_mutex_lock(&p->lock);
    struct index_point point = {atomic_load(&s->size_bytes), atomic_load(&s->end_offset), INT64_MIN};
    const struct index *x = &s->index;

    if (x->count > 0) {
        const struct index_entry *e = index_find(x, BY_OFFSET, offset - s->base_offset);
        e += s->base_offset + e->offset_delta <= offset;
        if (e < x->entries + x->count)
            point = (struct index_point){e->position, s->base_offset + e->offset_delta, e->max_timestamp};
    }
    pthread_mutex_unlock(&p->lock);
    return point;
}

/* There is damage before the wanted batch: find that batch. ST_CORRUPT: it is damaged as well, and `at` is where its damage begins. */
static enum status pass_damage(struct partition *p, struct read_progress *w, int64_t offset) {
    struct log_position *at = &w->at;
    struct scan scan;
    struct batch_header h;
    const uint8_t *payload;
    struct index_point from = {at->position, at->offset, INT64_MIN};

    /* Without this limit, each read would try all sectors of a large unreadable area. */
    const struct index_point limit = point_after(p, at->segment, offset);
    if (limit.position < from.position)
        return ST_CORRUPT;

    scan_init(&scan, at->segment->fd, &from, limit.position);
    enum status st = ST_OK;
    while (!st) {
        at->position = scan.position;
        at->offset = scan.offset;
        st = scan_next(&scan, &h, &payload);
        if (!st && scan.offset > offset)
            break;
        if (st == ST_CORRUPT)
            st = scan_resync(&scan);
        if (!st && scan.offset > offset)
            st = ST_CORRUPT;
    }
    w->after_damage = st == ST_CORRUPT ? scan.offset : limit.offset;
    w->read_error = scan.read_error;
    scan_release(&scan);
    return st == ST_NOT_FOUND ? ST_CORRUPT : st;
}

static int64_t least(int64_t a, int64_t b) {
    return a < b ? a : b;
}

static int64_t most(int64_t a, int64_t b) {
    return a > b ? a : b;
}

/* With the partition's lock: the last position within `bytes` after `at` that is known to end a batch. */
static int64_t boundary_within(const struct log_position *at, int64_t bytes) {
    const struct segment *s = at->segment;
    const int64_t size_bytes = atomic_load(&s->size_bytes);
    if (size_bytes - at->position <= bytes)
        return size_bytes;
    return index_point_before(&s->index, s->base_offset, BY_POSITION, at->position + bytes).position;
}

/* How many bytes to read at a position. */
struct read_plan {
    int64_t sure_bytes; /* these are needed */
    int64_t bytes_max;  /* of the buffer; <= 0: the segment ends here */
};

static struct read_plan plan_read(struct partition *p, const struct read_progress *w,
                                  const struct read_query *q) {
    const struct log_position *at = &w->at;
    const int64_t skipped_bytes_max = at->offset != q->offset ? INDEX_INTERVAL_BYTES : 0;
    const int64_t allowed_bytes = q->wait ? INT64_MAX : STORE_NOWAIT_BYTES_MAX;
    const int64_t fitting_bytes = least(q->bytes_max + BATCH_HEADER_BYTES, allowed_bytes);
    const int64_t payloads_bytes = most(q->bytes_max, BUFFER_BYTES_MIN) + skipped_bytes_max;
    const int64_t headers_bytes = payloads_bytes / 64 + BATCH_HEADER_BYTES;
    const int64_t reach_bytes = least(payloads_bytes + headers_bytes, allowed_bytes);

    pthread_mutex_lock(&p->lock);
    const int64_t left_bytes = atomic_load(&at->segment->size_bytes) - at->position;
    const int64_t sure_end = boundary_within(at, fitting_bytes), last_end = boundary_within(at, reach_bytes);
    pthread_mutex_unlock(&p->lock);

    /* A batch that began later than this would have an entry in the index. */
    const int64_t last_begin_bytes = most(last_end - at->position, 0) + INDEX_INTERVAL_BYTES;
    const int64_t bytes_max = most(least(reach_bytes, last_begin_bytes + BATCH_HEADER_BYTES), w->need_bytes);
    return (struct read_plan){
        .sure_bytes = most(most(sure_end - at->position, skipped_bytes_max), w->need_bytes),
        .bytes_max = least(least(bytes_max, allowed_bytes), left_bytes),
    };
}

/*
 * Fill a new buffer from w->at, and take its batches. The index shows most of the batches that fit. After them,
 * each read ends with the next header, which decides about its batch. Statuses as file_read and read_cached.
 */
static enum status read_planned(struct store_read *r, struct read_progress *w, const struct read_query *q,
                                struct read_plan plan) {
    assert(r->runs_count == 0 && plan.bytes_max > 0);
    mem_free(r->memory);
    r->memory = mem_take((size_t)plan.bytes_max);
    if (!r->memory)
        return ST_NO_MEMORY;
    r->memory_bytes = (size_t)plan.bytes_max;

    const int fd = w->at.segment->fd;
    const int64_t begin = w->at.position;
    for (int64_t filled = 0;;) {
        const int64_t end_max = q->wait ? plan.bytes_max : least(plan.bytes_max, filled + STEP_BYTES);
        const int64_t end =
            least(most(plan.sure_bytes + BATCH_HEADER_BYTES, filled + filled / AHEAD_SHARE), end_max);
        assert(end > filled);
        size_t got = 0;
        const size_t want = (size_t)(end - filled);
        const enum status read = q->wait ? file_read(fd, r->memory + filled, want, begin + filled, &got)
                                         : read_cached(fd, r->memory + filled, want, begin + filled, &got);
        if (read && !file_is_unreadable(read))
            return read;
        filled += (int64_t)got;
        w->is_short = got < want;

        const int64_t passed = w->at.position - begin;
        const enum status st = take_batches(r, w, q, r->memory + passed, filled - passed);
        const int64_t needed_bytes = w->at.position - begin + w->need_bytes;
        plan.sure_bytes = most(plan.sure_bytes, needed_bytes);
        if (st || read)
            return st ? st : read;
        if (w->bad || w->is_full || w->is_short || needed_bytes > plan.bytes_max)
            return ST_OK;
    }
}

/* Read until a batch was taken. Afterwards w->at is behind the last one. */
static enum status read_batches(struct partition *p, struct read_progress *w, const struct read_query *q,
                                struct store_read *r) {
    /* The second round has the size of the batch. The others are needed after damage. */
    for (int round = 0; round < 5; round++) {
        const struct read_plan plan = plan_read(p, w, q);
        if (plan.bytes_max <= 0)
            return ST_CORRUPT; /* the file ends before its last offset */

        enum status st = read_planned(r, w, q, plan);
        const bool meets_bad_sector = file_is_unreadable(st);
        if (r->runs_count > 0 && st != ST_NO_MEMORY)
            return ST_OK; /* the next read meets any error */
        if (st && !meets_bad_sector)
            return st;
        if (w->is_full)
            return ST_OVER_BUDGET;

        const bool is_damaged = w->bad || meets_bad_sector ||
                                w->need_bytes > atomic_load(&w->at.segment->size_bytes) - w->at.position;
        if (!q->wait && (round > 0 || is_damaged || w->is_short || w->need_bytes > STORE_NOWAIT_BYTES_MAX))
            return ST_AGAIN;
        if (is_damaged) {
            st = pass_damage(p, w, q->offset);
            w->need_bytes = 0;
        }
        if (st)
            return st;
    }
    return ST_CORRUPT;
}

/* q->offset: before the end, and maybe before the start */
static enum status read_from(struct partition *p, const struct read_query *q, struct store_read *out) {
    struct store_read r = {0};
    struct read_progress w = {0};
    enum status st = position_find(p, q->offset, q->wait, &w.at);
    if (st == ST_CORRUPT)
        out->next_offset = w.at.offset;
    if (st)
        return st;
    st = read_batches(p, &w, q, &r);
    if (st)
        store_read_release(&r);
    if (!st || st == ST_OVER_BUDGET) {
        pthread_mutex_lock(&p->lock);
        hint_put(p, w.at.segment, w.at.offset, w.at.position);
        pthread_mutex_unlock(&p->lock);
    }
    if (st == ST_CORRUPT) {
        partition_note_damage(p, w.at.segment, q->offset, w.at.position, w.read_error);
        r.next_offset = w.after_damage > 0 ? w.after_damage : atomic_load(&w.at.segment->end_offset);
    } else if (st && st != ST_AGAIN && st != ST_OVER_BUDGET) {
        segment_read_failed(w.at.segment, st);
    }
    position_release(&w.at);
    *out = r;
    return st;
}

static enum status read_in_log(struct partition *p, struct read_query *q, bool is_for_client,
                               struct store_read *out) {
    *out = (struct store_read){0};
    if (atomic_load(&p->deleted))
        return ST_NOT_FOUND;
    if (!q->wait && !atomic_load(&p->is_open))
        return ST_AGAIN;
    enum status st = partition_ensure_open(p);
    if (st)
        return st;
    q->end = is_for_client ? partition_visible_end(p) : atomic_load(&p->end);
    if (q->offset < atomic_load(&p->start) || q->offset > atomic_load(&p->end))
        return ST_OUT_OF_RANGE;
    if (q->offset >= q->end) {
        hint_put_end(p, q->offset);
        out->next_offset = q->offset;
        return ST_OK;
    }
    return read_from(p, q, out);
}

enum status partition_read(struct partition *p, int64_t offset, int64_t bytes_max, bool wait,
                           struct store_read *out) {
    return read_in_log(p, &(struct read_query){.offset = offset, .bytes_max = bytes_max, .wait = wait}, false,
                       out);
}

enum status partition_read_visible(struct partition *p, int64_t offset, int64_t bytes_max, bool is_strict,
                                   bool wait, struct store_read *out) {
    struct read_query q = {.offset = offset, .bytes_max = bytes_max, .wait = wait, .is_strict = is_strict};
    return read_in_log(p, &q, true, out);
}

int64_t partition_stored_start(struct partition *p) {
    pthread_mutex_lock(&p->lock);
    int64_t start = p->segments_count > 0 ? p->segments[0]->base_offset : atomic_load(&p->start);
    pthread_mutex_unlock(&p->lock);
    return start;
}

int64_t partition_active_start(struct partition *p) {
    pthread_mutex_lock(&p->lock);
    const int32_t count = p->segments_count;
    const int64_t start = count > 0 ? p->segments[count - 1]->base_offset : atomic_load(&p->end);
    pthread_mutex_unlock(&p->lock);
    return start;
}

uint32_t partition_merges_count(const struct partition *p) {
    return atomic_load(&p->merges_count);
}

enum status partition_read_stored(struct partition *p, int64_t offset, int64_t bytes_max,
                                  struct store_read *out) {
    *out = (struct store_read){0};
    enum status st = partition_ensure_open(p);
    if (!st && (offset < partition_stored_start(p) || offset >= atomic_load(&p->end)))
        st = ST_OUT_OF_RANGE;
    return st ? st : read_from(p, &(struct read_query){offset, bytes_max, true, false, INT64_MAX}, out);
}

void store_read_release(struct store_read *r) {
    mem_free(r->memory);
    mem_free(r->runs);
    *r = (struct store_read){0};
}

int64_t partition_batch_bytes(struct partition *p, int64_t offset) {
    struct log_position at;
    if (position_find(p, offset, true, &at) != ST_OK)
        return 0;

    const int64_t bytes = point_after(p, at.segment, offset).position - at.position;
    position_release(&at);
    return most(bytes, 0);
}

int64_t partition_bytes_after(struct partition *p, int64_t offset) {
    struct log_position at;
    int64_t bytes = 0, base = INT64_MIN;
    if (offset >= atomic_load(&p->end))
        return 0;
    const uint32_t merges_count = atomic_load(&p->merges_count);
    if (position_find(p, offset, false, &at) == ST_OK) {
        base = at.segment->base_offset;
        bytes -= at.position;
        position_release(&at);
    }
    pthread_mutex_lock(&p->lock);
    if (merges_count != atomic_load(&p->merges_count)) /* the position may be one of a replaced file */
        bytes = 0;
    for (int32_t i = p->segments_count - 1; i >= 0; i--) {
        const struct segment *s = p->segments[i];
        bytes += atomic_load(&s->size_bytes);
        if (s->base_offset == base || s->base_offset <= offset)
            break;
    }
    pthread_mutex_unlock(&p->lock);
    return bytes > 0 ? bytes : 0;
}
