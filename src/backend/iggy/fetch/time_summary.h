/*
 * The greatest timestamp of each stretch of a partition, as far as searches have scanned it (D3-7).
 *
 *   | first .. greatest_ms | first .. greatest_ms | first .. greatest_ms .. last |   not scanned
 *
 * Retention only removes messages, so greatest_ms is an upper bound: no match lies in a stretch below the
 * wanted time. Iggy can also lose the end of a partition, and reuse its offsets. So a reader relies on the
 * stretches before a fingerprint only after it has found that message again.
 *
 * No I/O and no clock. Calls for one table must not overlap.
 */
#ifndef BACKEND_IGGY_FETCH_TIME_SUMMARY_H
#define BACKEND_IGGY_FETCH_TIME_SUMMARY_H

#include "base/cache.h"
#include "base/list.h"

#define STRETCH_BYTES       ((int64_t)256 << 10) /* of messages, until stretches are merged */
#define STRETCHES_MAX       8192                 /* of a summary; at the limit, they are merged in pairs */
#define SUMMARIES_BYTES_MAX ((int64_t)64 << 20)  /* at the limit, summaries get coarser, or are removed */

/* Tells a message from another one that has had its offset. */
struct message_fingerprint {
    int64_t offset;
    uint64_t hash;
};

static inline bool fingerprint_equal(struct message_fingerprint a, struct message_fingerprint b) {
    return a.offset == b.offset && a.hash == b.hash;
}

struct timed_message {
    struct message_fingerprint fingerprint;
    int64_t time_ms; /* of its record; INT64_MIN: it can't be a Kafka record */
    int64_t size_bytes;
};

struct time_stretch {
    struct message_fingerprint first;
    int64_t greatest_ms; /* INT64_MIN: it has no record */
};

struct time_summary {
    struct time_stretch *stretches; /* owned; in the order of their offsets, from the partition's start on */
    int32_t stretches_count;
    struct message_fingerprint last; /* of the last stretch */
    uint64_t generation;             /* above 0; changes when the summary starts over */
    struct link users;               /* the caller's list. While it is empty, the summary may be removed */

    struct time_summaries *table; /* private, as the rest */
    struct cache_key key;
    struct link link; /* among the idle ones */
    int32_t stretches_room;
    int64_t stretch_bytes; /* at which a stretch is complete */
    int64_t last_bytes;    /* in the last stretch */
};

/* The fields are private. */
struct time_summaries {
    struct cache by_key; /* of pointers */
    struct link idle;    /* summaries without users, the least recently used one first */
    int64_t size_bytes, bytes_max;
};

/* bytes_max: only the smallest form of summaries that are in use can exceed it. */
void time_summaries_init(struct time_summaries *table, int64_t bytes_max);
void time_summaries_release(struct time_summaries *table); /* when all summaries are idle */

/* The summary of a partition, or a new one without stretches. Adds `user` to its users. NULL: no memory. */
MUST_USE struct time_summary *time_summaries_join(struct time_summaries *table, struct cache_key key,
                                                  struct link *user);

/* Removes one of the users. After the last one, s is no longer valid. */
void time_summary_leave(struct time_summary *s, struct link *user);

/*
 * Takes the partition's first message, and removes the stretches before it. Starts over if the summary cannot
 * describe a partition that begins so.
 */
void time_summary_set_start(struct time_summary *s, const struct timed_message *first);

/* Leaves only the partition's first message. */
void time_summary_start_over(struct time_summary *s, const struct timed_message *first);

/* Adds the message that follows s->last. Without memory, it merges stretches, which changes their indexes. */
void time_summary_add(struct time_summary *s, const struct timed_message *m);

/* The index of the first stretch that may have a record of time_ms or later; -1: none. */
int32_t time_summary_find(const struct time_summary *s, int64_t time_ms);

/* No record in the summary is later. INT64_MIN: it has none. */
int64_t time_summary_greatest_ms(const struct time_summary *s);

/* The offset after a stretch. */
int64_t time_summary_stretch_end(const struct time_summary *s, int32_t index);
#endif
