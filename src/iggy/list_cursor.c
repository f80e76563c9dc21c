#include "iggy/list_cursor.h"

struct iggy_page list_page(const struct list_cursor *c) {
    return (struct iggy_page){.entries_max = IGGY_PAGE_ENTRIES_MAX, .cursor = {c->bytes, c->len}};
}

enum status list_advance(struct list_cursor *c, struct bytes next, bool *more_out) {
    *more_out = next.len > 0;
    if (next.len > 0 && next.len == c->len && memcmp(next.ptr, c->bytes, c->len) == 0)
        return ST_REFUSED;
    c->len = (uint8_t)next.len;
    if (next.len > 0)
        memcpy(c->bytes, next.ptr, (size_t)next.len);
    return ST_OK;
}
