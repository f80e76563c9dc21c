#include "backend/iggy/commits/mirror_note.h"

#include <sys/param.h>

/* The index of the doubt about all offsets, or -1. */
static int32_t override_find(const struct mirror_note *n) {
    for (int32_t i = 0; i < n->doubts_count; i++)
        if (n->doubts[i].first <= 0 && n->doubts[i].last == INT64_MAX)
            return i;
    return -1;
}

/* Removes that doubt. False: the note has none. */
static bool override_take(struct mirror_note *n) {
    const int32_t at = override_find(n);
    if (at >= 0)
        n->doubts[at] = n->doubts[--n->doubts_count];
    return at >= 0;
}

/* The other doubts outlast it, so a full note joins two of them. */
static void override_put(struct mirror_note *n) {
    if (n->doubts_count == NOTE_DOUBTS_MAX) {
        const struct note_doubt last = n->doubts[--n->doubts_count];
        struct note_doubt *kept = &n->doubts[n->doubts_count - 1];
        *kept = (struct note_doubt){MIN(kept->first, last.first), MAX(kept->last, last.last)};
    }
    n->doubts[n->doubts_count++] = (struct note_doubt){0, INT64_MAX};
}

bool note_overrides(const struct mirror_note *n) {
    return override_find(n) >= 0;
}

void note_override(struct mirror_note *n, int64_t wall_ms) {
    n->settled = NO_OFFSET;
    n->doubted_wall_ms = wall_ms;
    if (!note_overrides(n))
        override_put(n);
}

bool note_is_blank(const struct mirror_note *n) {
    return !note_is_due(n, NO_OFFSET, true);
}

bool note_is_due(const struct mirror_note *n, int64_t logged, bool repairs) {
    return n->settled != logged || n->announced != NO_WRITE || (repairs && n->doubts_count > 0) ||
           note_overrides(n);
}

static uint64_t doubt_distance(const struct note_doubt *d, int64_t value) {
    if (value < d->first)
        return (uint64_t)d->first - (uint64_t)value;
    return value > d->last ? (uint64_t)value - (uint64_t)d->last : 0;
}

static void doubt_add(struct mirror_note *n, int64_t value) {
    struct note_doubt *nearest = NULL;
    for (int32_t i = 0; i < n->doubts_count; i++)
        if (!nearest || doubt_distance(&n->doubts[i], value) < doubt_distance(nearest, value))
            nearest = &n->doubts[i];

    if (!nearest || (n->doubts_count < NOTE_DOUBTS_MAX && doubt_distance(nearest, value) > 0))
        n->doubts[n->doubts_count++] = (struct note_doubt){value, value};
    else if (value < nearest->first)
        nearest->first = value;
    else if (value > nearest->last)
        nearest->last = value;
}

void note_announce(struct mirror_note *n, int64_t value, int64_t wall_ms) {
    ASSERT_ALWAYS(value >= NO_OFFSET);
    const bool overrides = override_take(n); /* it would absorb the new doubt */
    if (n->announced != NO_WRITE || n->doubts_count == 0)
        n->doubted_wall_ms = wall_ms;
    if (n->announced != NO_WRITE)
        doubt_add(n, n->announced);
    n->announced = value;
    if (overrides)
        override_put(n);
}

void note_confirm(struct mirror_note *n, int64_t wall_ms) {
    ASSERT_ALWAYS(n->announced != NO_WRITE);
    n->settled = n->announced;
    n->announced = NO_WRITE;
    override_take(n);
    if (wall_ms - n->doubted_wall_ms > NOTE_DOUBT_MS)
        n->doubts_count = 0;
}

bool note_doubts(const struct mirror_note *n, int64_t value) {
    for (int32_t i = 0; i < n->doubts_count; i++)
        if (doubt_distance(&n->doubts[i], value) == 0)
            return true;
    return value == n->announced;
}

/*
 * With equal times the mirror still has the change that the note knows. Another value then comes from a commit
 * that the time of this change hides.
 */
static bool is_loss(const struct mirror_note *n, int64_t mirrored, int64_t changed_wall_ms) {
    if (changed_wall_ms == n->doubted_wall_ms)
        return changed_wall_ms == 0 || mirrored == NO_OFFSET;
    return changed_wall_ms < n->doubted_wall_ms;
}

int64_t note_import(struct mirror_note *n, int64_t logged, int64_t mirrored, int64_t changed_wall_ms,
                    int64_t wall_ms) {
    ASSERT_ALWAYS(mirrored >= NO_OFFSET);
    const bool has_times = changed_wall_ms <= wall_ms && n->doubted_wall_ms <= wall_ms;
    const bool is_from_cluster = mirrored == n->settled || note_doubts(n, mirrored);
    const bool is_lost = logged != NO_OFFSET && has_times && is_loss(n, mirrored, changed_wall_ms);

    n->settled = mirrored;
    if (n->doubted_wall_ms > wall_ms)
        n->doubted_wall_ms = wall_ms;
    if (n->doubts_count == 0 && has_times && changed_wall_ms > n->doubted_wall_ms)
        n->doubted_wall_ms = changed_wall_ms;
    return is_from_cluster || is_lost ? logged : mirrored;
}
