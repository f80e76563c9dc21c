#include "backend/iggy/fetch/fetch_loop.h"

#include "base/mem.h"

enum status fetch_loop_new(struct bridge_loop *l, struct fetch_loop **out) {
    struct fetch_loop *f = mem_take_zeroed(1, sizeof *f);
    if (!f)
        return ST_NO_MEMORY;

    f->loop = l;
    time_searches_init(&f->searches);
    *out = f;
    return ST_OK;
}

void fetch_loop_free(struct fetch_loop *f) {
    if (!f)
        return;

    cache_release(&f->positions);
    cache_release(&f->resets);
    time_searches_release(&f->searches);
    mem_free(f);
}
