#include "backend/embedded/read_ahead.h"

#include "backend/embedded/embedded_impl.h"
#include "base/clock.h"
#include "base/mem.h"
#include "net/loop.h"

#define SOON_MS  100 /* a slower consumer would gain less than 1 % */
#define KEEP_MS  1000
#define TIMER_MS 250

#define WASTE_PENALTY 16 /* in the long run, at most one read is wasted for this many responses */

/* ---- records ---- */

/* Requests come first: the read takes neither their shares of the budget, nor bytes that they wait for. */
static bool room_take(struct read_ahead *a) {
    if (atomic_fetch_add(&a->reads_count, 1) < READ_AHEAD_READS_MAX &&
        budget_try_for(a->budget, BUDGET_LARGE, STORE_NOWAIT_BYTES_MAX))
        return true;

    atomic_fetch_sub(&a->reads_count, 1);
    return false;
}

/* Without the lock, because the last reference to a topic closes its files. */
static void records_release(struct read_ahead *a, struct prefetched_records *records) {
    if (!records->topic)
        return;

    store_read_release(&records->data);
    topic_unref(records->topic);
    *records = (struct prefetched_records){0};

    budget_give(a->budget, STORE_NOWAIT_BYTES_MAX);
    atomic_fetch_sub(&a->reads_count, 1);
}

static struct prefetched_records records_read(struct read_ahead *a, struct topic *t,
                                              const struct predicted_read *next) {
    struct prefetched_records records = {0};

    /* A read that reached the end of the log would lack the records that are appended until the Fetch. */
    const int64_t hidden_bytes =
        partition_bytes_after(next->partition, partition_visible_end(next->partition));
    if (partition_bytes_after(next->partition, next->offset) - hidden_bytes <= next->bytes_max ||
        !room_take(a))
        return records;

    records.topic = topic_ref(t);
    records.merges_count = partition_merges_count(next->partition);
    if (gaps_read(next->partition, next->offset, next->bytes_max, true, false, &records.data))
        records_release(a, &records);

    assert((int64_t)records.data.memory_bytes <= STORE_NOWAIT_BYTES_MAX);
    return records;
}

/* With the lock. The caller owns the result. */
static struct prefetched_records slot_clear(struct read_ahead_slot *slot) {
    const struct prefetched_records records = slot->records;
    slot->records = (struct prefetched_records){0};
    slot->was_followed = false;
    atomic_store(&slot->is_pending, false);
    return records;
}

/* ---- expiry ---- */

static void expiry_on_time(struct timer *t) {
    struct read_ahead *a = container_of(t, struct read_ahead, timer);
    struct prefetched_records expired[READ_AHEAD_READS_MAX];
    int32_t count = 0;
    const int64_t now_ms = clock_ms();

    pthread_mutex_lock(&a->lock);
    a->has_timer = atomic_load(&a->reads_count) > 0 && timer_set(loop_timers(a->home), t, expiry_on_time,
                                                                 loop_now_ms(a->home) + TIMER_MS) == ST_OK;
    for (struct read_ahead_slot *slot = a->slots; slot < a->slots + READ_AHEAD_SLOTS; slot++) {
        if (slot->records.topic && (!a->has_timer || now_ms - slot->predicted_ms >= a->keep_ms)) {
            ASSERT_ALWAYS(count < READ_AHEAD_READS_MAX);
            expired[count++] = slot_clear(slot);
            slot->penalty += WASTE_PENALTY;
        }
    }
    pthread_mutex_unlock(&a->lock);

    for (int32_t i = 0; i < count; i++) {
        mem_discard(expired[i].data.memory, expired[i].data.memory_bytes);
        records_release(a, &expired[i]);
    }
}

static void expiry_begin(struct op *op) {
    expiry_on_time(&container_of(op, struct read_ahead, timer_op)->timer);
}

/* ---- predictions ---- */

void read_ahead_init(struct read_ahead *a, struct budget *budget, struct loop *home) {
    a->budget = budget;
    a->home = home;
    a->soon_ms = SOON_MS;
    a->keep_ms = KEEP_MS;
    pthread_mutex_init(&a->lock, NULL);
}

void read_ahead_release(struct read_ahead *a) {
    for (int32_t i = 0; i < READ_AHEAD_SLOTS; i++)
        records_release(a, &a->slots[i].records);

    assert(atomic_load(&a->reads_count) == 0);
    pthread_mutex_destroy(&a->lock);
}

void read_ahead_predict(struct read_ahead *a, struct topic *t, struct predicted_read next) {
    struct read_ahead_slot *slot = &a->slots[next.connection % READ_AHEAD_SLOTS];
    pthread_mutex_lock(&a->lock);
    const bool is_reliable = slot->was_followed && slot->penalty <= WASTE_PENALTY &&
                             slot->prediction.connection == next.connection;
    pthread_mutex_unlock(&a->lock);

    struct prefetched_records records = {0};
    if (is_reliable)
        records = records_read(a, t, &next);

    pthread_mutex_lock(&a->lock);
    const bool is_free = !slot->records.topic;
    if (is_free) {
        if (slot->prediction.connection != next.connection)
            slot->penalty = 0;
        slot->prediction = next;
        slot->predicted_ms = clock_ms();
        slot->records = records;
        slot->was_followed = false;
        atomic_store(&slot->is_pending, true);
    }
    if (records.topic && !a->has_timer) {
        a->has_timer = true;
        op_init(&a->timer_op, a->home, expiry_begin);
        loop_post(&a->timer_op);
    }
    pthread_mutex_unlock(&a->lock);

    if (!is_free)
        records_release(a, &records);
}

void read_ahead_take(struct read_ahead *a, struct predicted_read read, struct store_read *out) {
    struct read_ahead_slot *slot = &a->slots[read.connection % READ_AHEAD_SLOTS];
    assert(out->runs_count == 0);
    if (!atomic_load(&slot->is_pending))
        return;

    struct prefetched_records records = {0};
    pthread_mutex_lock(&a->lock);
    const struct predicted_read *predicted = &slot->prediction;
    const bool is_same = predicted->partition == read.partition && predicted->offset == read.offset &&
                         predicted->bytes_max == read.bytes_max;
    if (predicted->connection == read.connection) {
        records = slot_clear(slot);
        slot->was_followed = is_same && clock_ms() - slot->predicted_ms <= a->soon_ms;
        if (records.topic && !is_same)
            slot->penalty += WASTE_PENALTY;
        else if (slot->was_followed && slot->penalty > 0)
            slot->penalty--;
    }
    pthread_mutex_unlock(&a->lock);

    if (records.topic && is_same && records.merges_count == partition_merges_count(read.partition)) {
        *out = records.data;
        records.data = (struct store_read){0};
    }
    records_release(a, &records);
}
