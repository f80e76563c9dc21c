/*
 * What this gateway knows about the ends of partitions, and who reads beyond them. All loops share it.
 *
 * An answer with a lower end than the known one comes from a late copy, or the partition has lost records.
 * The known end goes back when that has lasted, or at once if a single server shows an end above 1 (Iggy shows
 * 0 or 1 while it loads), or if a primary shows it after it has taken a write. Until then, clients get no end that a
 * primary has denied (D2-100). No consumer is reset for that. Only these prove reused offsets (a new history):
 *
 *   - the topic or the partition was created again
 *   - a write got an offset that was in use before it was sent
 *   - a message is younger than one that was read or written at the same or a later offset
 *
 * This file has no I/O and no clock. Any thread.
 * Times are monotonic. Without memory, a partition is only as well known as its metadata tell.
 */
#ifndef BACKEND_IGGY_METADATA_ENDS_H
#define BACKEND_IGGY_METADATA_ENDS_H

#include "backend/iggy/metadata/position.h"
#include "backend/iggy/metadata/topic_metadata.h"

#define KNOWN_ENDS_MAX 100000 /* partitions; at the limit, the oldest entry is removed */
#define BEYOND_END_MAX 50000  /* the same for reads beyond an end */
#define END_LABELS_MAX 1000   /* partitions that the metric names */

/* How long a lower end must last if a primary shows it, and if any copy may show it. */
#define END_PRIMARY_US ((int64_t)30 * 1000000)
#define END_COPY_US    ((int64_t)300 * 1000000)

/*
 * How long an end must stand still before END_MISSING counts. Consumers then get the lower end (D2-25). An
 * empty batch for the missing offsets would skip records after a failed read, and sends kafka-go back to
 * offset 1.
 */
#define END_MISSING_US ((int64_t)2 * 1000000)

struct partition_identity {
    struct uuid topic;
    uint64_t incarnation; /* 0 with protocol 0.11, also before an upgrade of the server */
};

static inline struct partition_identity partition_identity_of(const struct topic_metadata *m,
                                                              int32_t partition) {
    return (struct partition_identity){m->facts.id, m->partitions[partition].context.incarnation};
}

static inline bool partition_was_replaced(const struct partition_identity *a,
                                          const struct partition_identity *b) {
    return !uuid_equal(&a->topic, &b->topic) ||
           (a->incarnation != b->incarnation && a->incarnation != 0 && b->incarnation != 0);
}

struct ends;

MUST_USE enum status ends_new(struct ends **out);
void ends_free(struct ends *e); /* takes NULL */

struct known_end {
    int64_t offset;     /* after the last message */
    bool is_denied;     /* a primary shows less, so it is deposed or has lost records (D2-100) */
    int64_t reported;   /* its end then, otherwise the offset */
    int64_t checked_us; /* when a read or a write has last confirmed it; 0: never */
    int64_t shown_us;   /* the same without END_SILENCE */
    int64_t highest;    /* the highest end before any loss, purge or recreation; 0: there was none */
    int64_t found_us;   /* when it has last risen without a write of this gateway; 0: never */
    int64_t risen_us;   /* when it has last risen, other than by its first counters; 0: never */
    int64_t lowered_us; /* when it has last gone back; 0: never. Answers to earlier requests do not count */
};

/* The counters of the metadata can raise the end. Here and below, m must have the partition. */
struct known_end ends_get(struct ends *e, const struct topic_metadata *m, int32_t partition);

enum end_source {
    END_SILENCE,     /* the primary has no message from `end` on; the true end may be lower */
    END_MISSING,     /* the primary shows `end`, but has no message from `first` on (D2-25) */
    END_COPY,        /* a read from any node */
    END_PRIMARY,     /* a read from the primary in a cluster */
    END_ONLY_NODE,   /* a read from a single server */
    END_WRITE,       /* a write that was stored now */
    END_MAYBE_REPEAT /* a write that the server may have recognized, and answered with its old offset */
};

struct end_report {
    enum end_source source;
    int64_t asked_us, now_us;
    int64_t end;          /* 0 also for a read that cannot tell 0 from 1 */
    int64_t first;        /* the offset of the first message that was read or written */
    uint64_t appended_us; /* the server's time of that message; 0: unknown, or no message */
};

/* Takes an answer of the server. Returns the known end. Logs a warning if that goes back. */
int64_t ends_report(struct ends *e, const struct topic_metadata *m, int32_t partition,
                    const struct end_report *report);

/* The last time at which the partition is known to have had this offset as its end, or a higher one; 0: none. */
int64_t ends_reached_us(struct ends *e, const struct topic_metadata *m, int32_t partition, int64_t offset);

/* Some clients connect again after each error. A new position takes the place of one that waits at its offset. */
void ends_resume_position(struct ends *e, const struct topic_metadata *m, int32_t partition,
                          struct position *position);

/* A read that the server has answered. */
struct end_reader {
    struct position *position; /* borrowed, and changed */
    bool is_ahead;             /* the answer shows an end below the offset */
    bool is_exact;             /* no late copy can have answered */
    bool is_final; /* nor a server that still loads, and the gateway is one of a cluster (D2-26) */
    int64_t now_us;
    int64_t wait_us; /* for the log to reach the offset */
};

/*
 * ST_OK            the partition has reached the offset. If it has lost it since, the next write decides
 * ST_UNAVAILABLE   it has not, but for less than wait_us, or the partition looks empty (D2-26)
 * ST_OUT_OF_RANGE  after that, with is_final, or if the offset belongs to an earlier history
 */
MUST_USE enum status ends_check(struct ends *e, const struct topic_metadata *m, int32_t partition,
                                const struct end_reader *reader);

/* Leaves out the topics that the user may not describe; NULL may describe all. */
void ends_write_metrics(struct ends *e, const struct access_user *user, FILE *to);
#endif
