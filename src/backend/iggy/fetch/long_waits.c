#include "backend/iggy/fetch/long_waits.h"

#include "net/loop.h"

#define UNUSED_MS_MAX  ((int64_t)2000)
#define FREE_BYTES_MIN ((int64_t)16 << 20)

static struct link *bucket_of(const struct read_topic *t) {
    return &t->loop->long_waits[t->metadata->facts.id.b[0] % LONG_WAIT_BUCKETS];
}

static void bucket_leave(struct read_topic *t) {
    t->loop->long_waits_count -= link_in_list(&t->link);
    list_remove(&t->link);
    timer_clear(loop_timers(t->loop->loop), &t->unused);
}

static void long_wait_end(struct read_topic *t) {
    bucket_leave(t);
    if (t->state == TOPIC_IDLE || t->state == TOPIC_ANSWERED)
        read_topic_free(t);
    else
        read_topic_cancel(t);
}

static void long_wait_on_unused(struct timer *timer) {
    long_wait_end(container_of(timer, struct read_topic, unused));
}

/* An answer holds memory that reads in progress may need. */
static bool is_worth_keeping(const struct read_topic *t) {
    if (t->state == TOPIC_ANSWERED)
        return !t->is_long && budget_free_bytes(t->loop->bridge->settings.budget) > FREE_BYTES_MIN;
    return t->state == TOPIC_WAITING || t->state == TOPIC_LATE;
}

void long_wait_leave(struct read_topic *t) {
    struct bridge_loop *l = t->loop;
    t->reading = NULL;
    if (!is_worth_keeping(t) || l->stopping || l->long_waits_count == KEPT_READS_MAX ||
        timer_set(loop_timers(l->loop), &t->unused, long_wait_on_unused,
                  loop_now_ms(l->loop) + UNUSED_MS_MAX)) {
        long_wait_end(t);
        return;
    }

    list_push_tail(bucket_of(t), &t->link);
    l->long_waits_count++;
}

void long_wait_on_done(struct read_topic *t) {
    if (!is_worth_keeping(t))
        long_wait_end(t);
}

/* Gives the parts of kept their places in the call of t. Clients change the order of partitions. */
static bool parts_match(struct read_topic *kept, const struct read_topic *t) {
    for (int32_t i = 0, at = 0; i < t->parts_count; i++) {
        const struct read_part *wanted = &t->parts[i];
        for (int32_t n = 0; n < t->parts_count && kept->parts[at].partition != wanted->partition; n++)
            at = (at + 1) % t->parts_count;

        struct read_part *p = &kept->parts[at];
        if (p->partition != wanted->partition || p->offset != wanted->offset)
            return false;
        p->index = wanted->index;
        p->bytes_max = wanted->bytes_max;
    }
    return true;
}

/* An answer may be older than a request of another client, so only its own client gets it. */
static bool can_replace(struct read_topic *kept, const struct read_topic *t) {
    bool may_use =
        kept->state == TOPIC_WAITING ? t->reading->call->comes_back : kept->connection == t->connection;
    return may_use && kept->parts_count == t->parts_count && kept->by_id == t->by_id &&
           kept->parts[0].primary == t->parts[0].primary &&
           uuid_equal(&kept->metadata->facts.id, &t->metadata->facts.id) && parts_match(kept, t);
}

struct read_topic *long_wait_resume(struct read_topic *t) {
    const struct link *bucket = bucket_of(t);
    for (struct link *at = bucket->next; at != bucket; at = at->next) {
        struct read_topic *kept = container_of(at, struct read_topic, link);
        if (!can_replace(kept, t))
            continue;

        bucket_leave(kept);
        kept->reading = t->reading;
        kept->connection = t->connection;
        kept->tries = t->tries;
        list_push_tail(&t->link, &kept->link);
        read_topic_free(t);
        return kept;
    }
    return t;
}

void long_waits_stop(struct bridge_loop *l) {
    for (size_t i = 0; i < LONG_WAIT_BUCKETS; i++)
        while (!list_empty(&l->long_waits[i]))
            long_wait_end(container_of(l->long_waits[i].next, struct read_topic, link));
}
