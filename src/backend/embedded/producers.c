/* backend_producers: the states with which the writer of a partition checks batches (D18-4). */
#include "backend/embedded/embedded_impl.h"
#include "base/clock.h"

static enum status part_list(struct partition *p, struct arena *arena, struct backend_producers_part *part) {
    struct partition_writer *w = writer_of(p);
    enum status st = partition_open(p, NULL);
    if (st)
        return st;

    pthread_mutex_lock(&w->producers_lock);
    st = producer_states_load(&w->producers, p);
    if (!st)
        st = producer_states_list(&w->producers, arena, &part->producers, &part->producers_count);
    pthread_mutex_unlock(&w->producers_lock);
    return st;
}

static void producers_run(struct embedded *b, void *user) {
    struct backend_producers *call = user;
    for (int32_t i = 0; i < call->parts_count; i++) {
        struct backend_producers_part *part = &call->parts[i];
        struct partition *p;
        struct topic *t = part->status ? NULL : part_topic(b, call->user, ACTION_POLL, part, &p);
        if (t)
            part->status = clock_ms() >= call->deadline_ms ? ST_TIMED_OUT : part_list(p, call->arena, part);
        topic_unref(t);
    }
}

void embedded_producers(struct backend *b, struct backend_producers *call) {
    job_start(WORK_OPENINGS, b, call, producers_run);
}
