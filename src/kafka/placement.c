#include "kafka/placement.h"

#include "base/be.h"
#include "kafka/session.h"
#include "net/loop.h"
#include "wire/header.h"

struct kafka_loop *placement_current(const struct kafka *k) {
    int i = 0;
    while (k->settings.loops[i] != loop_current())
        i++;

    assert(i < k->settings.loops_count);
    return &k->per_loop[i];
}

/*
 * The two kinds have separate counts. With one count and two loops, applications that each start a producer
 * and a consumer would put all producers on the same loop. False: another thread has changed the count.
 */
static bool placement_try(struct placement *p, const struct kafka *k, const struct kafka_loop *here) {
    int32_t same_min = INT32_MAX, other_min = INT32_MAX;
    int best = 0;
    for (int i = 0; i < k->settings.loops_count; i++) {
        const int at = ((int)(here - k->per_loop) + i) % k->settings.loops_count; /* a tie needs no move */
        const int32_t same = atomic_load(&k->per_loop[at].placed_counts[p->is_consumer]);
        const int32_t other = atomic_load(&k->per_loop[at].placed_counts[!p->is_consumer]);
        if (same < same_min || (same == same_min && other < other_min)) {
            best = at;
            same_min = same;
            other_min = other;
        }
    }

    assert(same_min < INT32_MAX);
    p->loop = &k->per_loop[best];
    return atomic_compare_exchange_strong(&p->loop->placed_counts[p->is_consumer], &same_min, same_min + 1);
}

/* Whether the body of a Produce request begins with a null transactional id and acks=0. */
static bool has_no_acks(const struct frame *f) {
    struct rbuf body = {f->data + FRAME_PREFIX, f->data + f->size_bytes};
    struct request_header header;
    if (request_header_decode(&body, &header))
        return false;

    const bool is_flexible = header.api_version >= produce_req_schema()->flexible_from;
    return str_begins_with((struct str){(const char *)body.at, (int32_t)rbuf_left(&body)},
                           is_flexible ? STR("\0\0\0") : STR("\xff\xff\0\0"));
}

bool placement_choose(struct placement *p, const struct kafka *k, const struct frame *f, bool would_wait) {
    assert(!p->loop && f->size_bytes >= FRAME_PREFIX + sizeof(int16_t));
    const struct api *api = api_find((int16_t)be_get(f->data + FRAME_PREFIX, sizeof(int16_t)));
    if (!api || (api->handle != produce_handle && api->handle != fetch_handle))
        return false;

    struct kafka_loop *here = placement_current(k);
    p->is_consumer = api->handle == fetch_handle;

    /* A close drops a waiting frame, and a producer with acks=0 would not send it again. */
    if (would_wait && !p->is_consumer && has_no_acks(f)) {
        p->loop = here;
        atomic_fetch_add(&here->placed_counts[p->is_consumer], 1);
        return false;
    }

    while (!placement_try(p, k, here))
        continue;
    return p->loop != here;
}

void placement_release(struct placement *p) {
    if (p->loop)
        atomic_fetch_sub(&p->loop->placed_counts[p->is_consumer], 1);
    p->loop = NULL;
}
