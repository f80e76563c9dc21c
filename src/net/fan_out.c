#include "net/fan_out.h"

void fan_out_start(struct fan_out *fan, void *workers, int32_t workers_count, size_t worker_bytes) {
    assert(fan->items_count >= 0 && fan->begin && fan->done);
    assert(workers && workers_count > 0);
    fan->next = 0;
    op_join_init(&fan->busy);

    for (int32_t i = 0; i < workers_count; i++) {
        op_join_add(&fan->busy);
        fan_out_continue(fan, (char *)workers + (size_t)i * worker_bytes);
    }

    if (op_join_arrive(&fan->busy))
        fan->done(fan);
}

void fan_out_continue(struct fan_out *fan, void *worker) {
    while (fan->next < fan->items_count) {
        const int32_t index = fan->next++;
        if (fan->begin(fan, worker, index))
            return;
    }

    if (op_join_arrive(&fan->busy))
        fan->done(fan);
}

void fan_out_seek(struct fan_out *fan, int32_t index) {
    assert(index >= 0 && index <= fan->items_count);
    fan->next = index;
}

void fan_out_stop(struct fan_out *fan) {
    fan->next = fan->items_count;
}
