#include "backend/iggy/metadata/shared_listing.h"

#include <pthread.h>

#include "base/mem.h"
#include "net/loop.h"

struct shared_listing {
    pthread_mutex_t lock;
    struct listing *newest;              /* a counted reference; NULL: none yet */
    const struct listing_member *reader; /* NULL: none */
    int64_t reader_until_ms;             /* it is followed until then */
    struct link followers;               /* listing_member */
};

enum listing_step shared_listing_next(struct shared_listing *s, struct listing_member *member, bool may_read,
                                      int64_t now_ms, int64_t *due_ms_out) {
    enum listing_step step = LISTING_FOLLOW;
    struct listing *replaced = NULL;

    pthread_mutex_lock(&s->lock);
    list_remove(&member->link);
    if (member->seen != s->newest) {
        step = LISTING_TAKE;
        replaced = member->seen;
        member->seen = s->newest;
        member->seen->refs++;
    } else if (may_read && (!s->reader || now_ms >= s->reader_until_ms)) {
        step = LISTING_READ;
        s->reader = member;
        s->reader_until_ms = now_ms + FOLLOW_MS;
    } else {
        assert(!may_read || s->reader != member);
        list_push_tail(&s->followers, &member->link);
        *due_ms_out = s->reader_until_ms;
    }
    pthread_mutex_unlock(&s->lock);

    listing_unref(replaced);
    return step;
}

void shared_listing_end(struct shared_listing *s, const struct listing_member *member, struct listing *list) {
    struct listing *replaced = NULL;

    pthread_mutex_lock(&s->lock);
    if (s->reader == member)
        s->reader = NULL;
    if (list && (!s->newest || list->requested_ms > s->newest->requested_ms)) {
        replaced = s->newest;
        s->newest = list;
        list->refs++;
    }

    for (struct link *at; (at = list_pop_head(&s->followers));) {
        struct listing_member *follower = container_of(at, struct listing_member, link);
        if (!follower->is_posted)
            loop_post(&follower->woken);
        follower->is_posted = true;
    }
    pthread_mutex_unlock(&s->lock);

    listing_unref(replaced);
}

void shared_listing_woken(struct shared_listing *s, struct listing_member *member) {
    pthread_mutex_lock(&s->lock);
    assert(member->is_posted);
    member->is_posted = false;
    pthread_mutex_unlock(&s->lock);
}

enum status shared_listing_new(struct shared_listing **out) {
    struct shared_listing *s = mem_take_zeroed(1, sizeof *s);
    if (!s)
        return ST_NO_MEMORY;

    pthread_mutex_init(&s->lock, NULL);
    list_init(&s->followers);
    *out = s;
    return ST_OK;
}

void shared_listing_free(struct shared_listing *s) {
    if (!s)
        return;

    listing_unref(s->newest);
    pthread_mutex_destroy(&s->lock);
    mem_free(s);
}
