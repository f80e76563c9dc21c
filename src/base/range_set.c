#include "base/range_set.h"

#include <sys/param.h>

static int64_t length_of(struct number_range r) {
    return r.until - r.from;
}

/* Moves the ranges from place `from` on to place `to`. */
static void ranges_move(struct range_set *s, int32_t from, int32_t to) {
    memmove(&s->all[to], &s->all[from], (size_t)(s->count - from) * sizeof s->all[0]);
    s->count += to - from;
}

void range_set_add(struct range_set *s, struct number_range added) {
    if (added.from >= added.until)
        return;
    assert(added.from >= 0 && s->count <= RANGE_SET_MAX);

    int32_t place = 0;
    while (place < s->count && s->all[place].until < added.from)
        place++;

    int32_t next = place;
    for (; next < s->count && s->all[next].from <= added.until; next++)
        added =
            (struct number_range){MIN(added.from, s->all[next].from), MAX(added.until, s->all[next].until)};
    ranges_move(s, next, place + 1);
    s->all[place] = added;
    if (s->count <= RANGE_SET_MAX)
        return;

    int32_t shortest = place == 0 ? 1 : 0;
    for (int32_t i = 1; i < s->count - 1; i++)
        if (i != place && length_of(s->all[i]) < length_of(s->all[shortest]))
            shortest = i;
    ranges_move(s, shortest + 1, shortest);
}

void range_set_cut(struct range_set *s, int64_t from) {
    while (s->count > 0 && s->all[s->count - 1].from >= from)
        s->count--;

    if (s->count > 0)
        s->all[s->count - 1].until = MIN(s->all[s->count - 1].until, from);
}

int64_t range_set_end(const struct range_set *s) {
    return s->count > 0 ? s->all[s->count - 1].until : 0;
}

bool range_set_last_missing(const struct range_set *s, struct number_range within, struct number_range *out) {
    for (int32_t i = s->count - 1; i >= 0; i--) {
        if (s->all[i].until >= within.until)
            within.until = MIN(within.until, s->all[i].from);
        else
            within.from = MAX(within.from, s->all[i].until);
    }

    if (within.from < within.until)
        *out = within;
    return within.from < within.until;
}
