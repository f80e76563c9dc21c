/*
 * Waiting for data. A watch registers with the writer of each partition that its request reads, and ends once.
 *
 *   append, sync -> watchers_wake: enough data?, or partition deleted -> watch_fire -> [the watch's loop] watch_end: unregister, complete
 *   deadline, cancel ----------------------------------------------------^
 *
 * The first one that sets `fired` decides the outcome. watch_end runs on the watch's own loop, so no thread needs the locks of two partitions.
 */
#include "backend/embedded/embedded_impl.h"
#include "base/mem.h"
#include "net/loop.h"
#include "store/store_journal.h"

struct watched_partition {
    struct link link; /* in writer->watchers, under its lock */
    struct watch_state *state;
    struct partition_writer *writer;
    int32_t part;           /* of the read */
    int64_t bytes, records; /* counted in the state's sums for this part; under the writer's lock */
};

struct watch_state {
    struct backend_watch *call;
    struct timer timer;
    struct op end; /* runs watch_end on the call's loop */
    _Atomic bool fired;
    _Atomic int64_t bytes, records; /* that can be read in all parts; only counted if bytes_min is above 1 */
    enum status outcome;
    int32_t partitions_count;
    struct watched_partition partitions[];
};

static void watch_end(struct op *op) {
    struct watch_state *state = container_of(op, struct watch_state, end);
    struct backend_watch *w = state->call;
    for (int32_t i = 0; i < state->partitions_count; i++) {
        struct watched_partition *p = &state->partitions[i];
        pthread_mutex_lock(&p->writer->lock);
        list_remove(&p->link);
        pthread_mutex_unlock(&p->writer->lock);
    }
    timer_clear(loop_timers(w->op.loop), &state->timer);
    enum status outcome = state->outcome;
    w->backend_state = NULL;
    mem_free(state);
    op_complete(&w->op, outcome);
}

/* Any thread. Only the first call has an effect. */
static void watch_fire(struct watch_state *state, enum status outcome) {
    if (atomic_exchange(&state->fired, true))
        return;
    state->outcome = outcome;
    loop_post(&state->end);
}

static void watch_on_deadline(struct timer *t) {
    watch_fire(container_of(t, struct watch_state, timer), ST_TIMED_OUT);
}

static void watch_on_cancel(struct op *op) {
    struct backend_watch *w = container_of(op, struct backend_watch, op);
    if (w->backend_state)
        watch_fire(w->backend_state, ST_CANCELED);
}

/* Changes a partition's share of a sum, and returns the sum. */
static int64_t sum_update(_Atomic int64_t *sum, int64_t *share, int64_t value) {
    const int64_t growth = value - *share;
    *share = value;
    return atomic_fetch_add(sum, growth) + growth;
}

/*
 * Whether the watch has enough data now. With bytes_min 1, any record after those that the read has returned is enough. Otherwise each partition adds its
 * growth to the watch's sum, so that an append looks at its own partition only. With the writer's lock.
 */
static bool has_enough(struct watched_partition *watched) {
    struct watch_state *state = watched->state;
    const struct backend_read_part *part = &state->call->read->parts[watched->part];
    struct partition *p = read_partition(state->call->read, watched->part);
    const int64_t end = partition_acked_end(p);
    if (state->call->bytes_min <= 1)
        return end > part->offset && end > part->high_watermark;
    if (end <= part->offset)
        return false;

    const int64_t records_min = state->call->records_min;
    if (records_min > 0 && sum_update(&state->records, &watched->records, end - part->offset) >= records_min)
        return true;

    int64_t bytes = partition_bytes_after(p, part->offset);
    if (end < partition_end(p)) /* these count after their producers' sync */
        bytes -= partition_undurable_bytes(p);
    if (bytes > part->bytes_max)
        bytes = part->bytes_max;
    return sum_update(&state->bytes, &watched->bytes, bytes) >= state->call->bytes_min;
}

void watchers_wake(struct partition_writer *w, bool deleted) {
    pthread_mutex_lock(&w->lock);
    for (struct link *l = w->watchers.next; l != &w->watchers; l = l->next) {
        struct watched_partition *p = container_of(l, struct watched_partition, link);
        if (!atomic_load(&p->state->fired) && (deleted || has_enough(p)))
            watch_fire(p->state, ST_OK);
    }
    pthread_mutex_unlock(&w->lock);
}

/* True: the watch must end at once, because data arrived since the read, or a partition was deleted. */
static bool watch_register(struct watch_state *state) {
    const struct backend_read *r = state->call->read;
    bool ends = false;
    for (int32_t i = 0; i < r->parts_count; i++) {
        struct partition *p = read_partition(r, i);
        if (!p)
            continue;
        struct watched_partition *watched = &state->partitions[state->partitions_count++];
        struct partition_writer *w = writer_of(p);
        *watched = (struct watched_partition){.state = state, .writer = w, .part = i};
        pthread_mutex_lock(&w->lock);
        list_push_tail(&w->watchers, &watched->link);
        ends |= has_enough(watched);
        pthread_mutex_unlock(&w->lock);
        ends |= partition_deleted(p);
    }
    return ends;
}

void embedded_watch(struct backend *, struct backend_watch *w) {
    op_start(&w->op, watch_on_cancel);
    read_drop_records(w->read);
    size_t parts = (size_t)w->read->parts_count;
    struct watch_state *state = mem_take_zeroed(1, sizeof *state + parts * sizeof state->partitions[0]);
    if (!state) {
        op_complete(&w->op, ST_TIMED_OUT);
        return;
    }
    state->call = w;
    w->backend_state = state;
    op_init(&state->end, w->op.loop, watch_end);
    if (timer_set(loop_timers(w->op.loop), &state->timer, watch_on_deadline, w->deadline_ms))
        watch_fire(state, ST_TIMED_OUT);
    else if (watch_register(state))
        watch_fire(state, ST_OK);
}
