#include "iggy_server/dedup.h"

#include "base/mem.h"
#include "iggy/errors.h"

#define SENDS_ROOM_FIRST 16

/* ---- metadata changes ---- */

static void change_clear(struct dedup *d, struct dedup_change *c) {
    atomic_fetch_sub(d->response_bytes, c->response_bytes);
    mem_free(c->response);
    *c = (struct dedup_change){0};
}

static struct dedup_change *change_find(struct dedup *d, uint64_t number) {
    for (size_t i = 0; i < DEDUP_CHANGES_ROOM; i++)
        if (d->changes[i].number == number)
            return &d->changes[i];
    return NULL;
}

/* An unused entry, or the oldest finished one. NULL: all are running. */
static struct dedup_change *change_entry(struct dedup *d) {
    struct dedup_change *oldest = change_find(d, 0);
    if (oldest)
        return oldest;
    for (struct dedup_change *c = d->changes; c < d->changes + DEDUP_CHANGES_ROOM; c++)
        if (c->finished && (!oldest || c->finished < oldest->finished))
            oldest = c;
    if (oldest)
        change_clear(d, oldest);
    return oldest;
}

static enum dedup_verdict change_begin(struct dedup *d, uint64_t number, struct dedup_answer *out) {
    struct dedup_change *c = number != 0 ? change_find(d, number) : NULL;
    out->code = IGGY_ERR_REQUEST_ALREADY_APPLIED;
    if (c && !c->finished) {
        out->code = IGGY_ERR_TRANSIENT_NOT_COMMITTED;
    } else if (c && c->response) {
        out->response = mem_take(c->response_bytes);
        out->response_bytes = c->response_bytes;
        if (out->response) {
            memcpy(out->response, c->response, c->response_bytes);
            return DEDUP_REPEATED;
        }
        out->code = IGGY_ERR_TRANSIENT_NOT_ACCEPTED;
    } else if (!c && number > d->changes_highest) {
        c = change_entry(d);
        if (c) {
            c->number = number;
            return DEDUP_NEW;
        }
        out->code = IGGY_ERR_TRANSIENT_NOT_ACCEPTED;
    }
    return DEDUP_REFUSED;
}

static void change_end(struct dedup *d, struct dedup_change *c, const struct wbuf *response) {
    c->finished = ++d->changes_finished;
    if (c->number > d->changes_highest)
        d->changes_highest = c->number;
    int64_t bytes = response ? (int64_t)response->bytes : 0;
    if (atomic_fetch_add(d->response_bytes, bytes) + bytes <= DEDUP_RESPONSE_BYTES_MAX && response)
        c->response = mem_take(response->bytes);
    if (c->response) {
        c->response_bytes = (uint32_t)bytes;
        wbuf_flatten(response, c->response);
    } else {
        atomic_fetch_sub(d->response_bytes, bytes);
    }
    for (size_t i = 0; i < DEDUP_CHANGES_ROOM; i++)
        if (d->changes[i].finished && d->changes[i].finished + DEDUP_CHANGES <= d->changes_finished)
            change_clear(d, &d->changes[i]);
}

/* ---- sends and offset commits ---- */

static struct dedup_send *send_at(const struct dedup *d, uint32_t index) {
    return &d->sends[(d->sends_first + index) & (d->sends_room - 1)];
}

/* Searches from the newest, which is the most likely. */
static struct dedup_send *send_find(const struct dedup *d, uint64_t number) {
    for (uint32_t i = d->sends_count; i > 0; i--)
        if (send_at(d, i - 1)->number == number)
            return send_at(d, i - 1);
    return NULL;
}

static bool sends_grow(struct dedup *d) {
    uint32_t room = d->sends_room > 0 ? d->sends_room * 2 : SENDS_ROOM_FIRST;
    struct dedup_send *sends = mem_take_zeroed(room, sizeof *sends);
    if (!sends)
        return false;
    for (uint32_t i = 0; i < d->sends_count; i++)
        sends[i] = *send_at(d, i);
    mem_free(d->sends);
    d->sends = sends;
    d->sends_room = room;
    d->sends_first = 0;
    return true;
}

/* As Apache's server. A gateway relies on it after a write that a proxy may still hold (G-72). */
static bool send_is_overtaken(const struct dedup *d, uint64_t number, uint64_t incarnation) {
    for (uint32_t i = 0; incarnation != 0 && number < d->sends_highest && i < d->sends_count; i++) {
        const struct dedup_send *s = send_at(d, i);
        if (s->incarnation == incarnation && s->number > number && s->number - number >= IGGY_REQUEST_WINDOW)
            return true;
    }
    return false;
}

static enum dedup_verdict send_begin(struct dedup *d, uint64_t number, uint64_t incarnation,
                                     struct dedup_answer *out) {
    const struct dedup_send *s = number <= d->sends_highest ? send_find(d, number) : NULL;
    if (s && !s->running) {
        out->offset_known = s->offset_known;
        out->confirmation = s->confirmation;
        return DEDUP_REPEATED;
    }
    out->code = s ? IGGY_ERR_TRANSIENT_NOT_COMMITTED : IGGY_ERR_REQUEST_TOO_OLD;
    if (s || number <= d->sends_dropped || send_is_overtaken(d, number, incarnation))
        return DEDUP_REFUSED;
    while (d->sends_count >= DEDUP_SENDS && !send_at(d, 0)->running) {
        if (send_at(d, 0)->number > d->sends_dropped)
            d->sends_dropped = send_at(d, 0)->number;
        d->sends_first = (d->sends_first + 1) & (d->sends_room - 1);
        d->sends_count--;
    }
    out->code = IGGY_ERR_TRANSIENT_NOT_ACCEPTED;
    if (d->sends_count >= DEDUP_SENDS_ROOM || (d->sends_count == d->sends_room && !sends_grow(d)))
        return DEDUP_REFUSED;
    *send_at(d, d->sends_count++) =
        (struct dedup_send){.number = number, .incarnation = incarnation, .running = true};
    if (number > d->sends_highest)
        d->sends_highest = number;
    return DEDUP_NEW;
}

/* ---- both ---- */

void dedup_init(struct dedup *d, _Atomic int64_t *response_bytes) {
    *d = (struct dedup){.response_bytes = response_bytes};
    pthread_mutex_init(&d->lock, NULL);
}

void dedup_release(struct dedup *d) {
    for (size_t i = 0; i < DEDUP_CHANGES_ROOM; i++)
        change_clear(d, &d->changes[i]);
    mem_free(d->sends);
    pthread_mutex_destroy(&d->lock);
}

enum dedup_verdict dedup_begin(struct dedup *d, enum iggy_plane plane, uint64_t number, uint64_t incarnation,
                               struct dedup_answer *out) {
    *out = (struct dedup_answer){0};
    pthread_mutex_lock(&d->lock);
    enum dedup_verdict verdict =
        plane == IGGY_PLANE_METADATA ? change_begin(d, number, out) : send_begin(d, number, incarnation, out);
    pthread_mutex_unlock(&d->lock);
    return verdict;
}

void dedup_end(struct dedup *d, enum iggy_plane plane, uint64_t number, bool final,
               const struct wbuf *response, const struct iggy_confirmation *confirmation) {
    pthread_mutex_lock(&d->lock);
    struct dedup_change *c = plane == IGGY_PLANE_METADATA ? change_find(d, number) : NULL;
    struct dedup_send *s = plane == IGGY_PLANE_METADATA ? NULL : send_find(d, number);
    if (c && final)
        change_end(d, c, response);
    else if (c)
        change_clear(d, c);
    if (s) {
        *s = (struct dedup_send){.number = final ? number : 0,
                                 .incarnation = s->incarnation,
                                 .offset_known = confirmation != NULL};
        if (confirmation)
            s->confirmation = *confirmation;
    }
    pthread_mutex_unlock(&d->lock);
}
