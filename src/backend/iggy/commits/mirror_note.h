/*
 * The rule that decides between an offset in the cluster log and the same offset in the mirror (commits.h).
 *
 * A gateway announces each value in the log, which is fenced, before it writes the value to the mirror, which
 * is not. So the log's note covers all values that the cluster can have left in the mirror, however late a
 * write arrives. Any other value was committed while CLUSTER was off, and replaces the offset in the log.
 *
 * The mirror can also lose writes, or be deleted. So a value replaces an offset only if a gateway without
 * CLUSTER may have changed the group after the time in the note.
 *
 * A value is an offset or NO_OFFSET. No clock, no I/O; any thread.
 */
#ifndef BACKEND_IGGY_COMMITS_MIRROR_NOTE_H
#define BACKEND_IGGY_COMMITS_MIRROR_NOTE_H

#include "base/base.h"

#define NO_OFFSET       ((int64_t)-1)
#define NO_WRITE        ((int64_t)-2)
#define NOTE_DOUBTS_MAX 4                           /* a further value widens the nearest range */
#define NOTE_DOUBT_MS   ((int64_t)24 * 3600 * 1000) /* a write is assumed to arrive within this time */

struct note_doubt {
    int64_t first, last;
};

struct mirror_note {
    int64_t settled;   /* the last value that was confirmed by the mirror or read from it */
    int64_t announced; /* the value that is being written, or NO_WRITE */
    struct note_doubt doubts[NOTE_DOUBTS_MAX]; /* values of earlier writes that were never confirmed */
    int32_t doubts_count;
    int64_t doubted_wall_ms; /* when the last doubt was added; without doubts: of the last write or import */
};

/* The note of an offset that was never mirrored. The log does not store blank notes. */
#define NOTE_BLANK ((struct mirror_note){.settled = NO_OFFSET, .announced = NO_WRITE})
bool note_is_blank(const struct mirror_note *n);

/* Whether the log's value must be written. repairs: also if a late write may have replaced that value. */
bool note_is_due(const struct mirror_note *n, int64_t logged, bool repairs);

/* Before a write. The changed note must count in the log before the write is sent. */
void note_announce(struct mirror_note *n, int64_t value, int64_t wall_ms);

/* The mirror has confirmed the announced write. */
void note_confirm(struct mirror_note *n, int64_t wall_ms);

/*
 * The log gets an offset while the mirror cannot be read. Until the next confirmed write, no value of the mirror
 * replaces it. The note stores that as a doubt about all offsets, with NO_OFFSET as the settled value.
 */
void note_override(struct mirror_note *n, int64_t wall_ms);
bool note_overrides(const struct mirror_note *n);

/* Whether a write of this value was never confirmed, and so may arrive at any time. */
bool note_doubts(const struct mirror_note *n, int64_t value);

/*
 * The value `mirrored` was read from the mirror. Returns the value that the log must have.
 * changed_wall_ms  no gateway without CLUSTER has changed the group after this time; INT64_MAX: unknown
 * wall_ms          the present. A later time, also in the note, counts as unknown
 */
int64_t note_import(struct mirror_note *n, int64_t logged, int64_t mirrored, int64_t changed_wall_ms,
                    int64_t wall_ms);
#endif
