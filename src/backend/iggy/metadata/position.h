/*
 * The position of one consumer in one partition: has Iggy used the offsets below it again? (D2-28)
 *
 * After a crash, Iggy continues behind a gap, and the position stays valid. After a purge, in a recreated
 * topic, and after a crash of a server before 0.9.0, it reuses offsets, and the consumer would skip records.
 * A lower end looks the same in both cases. The message before the position tells them apart, so a position
 * in doubt is validated by a poll of that message.
 *
 * This file has no I/O, no clock and no lock. Times are monotonic, except the append times of the server.
 */
#ifndef BACKEND_IGGY_METADATA_POSITION_H
#define BACKEND_IGGY_METADATA_POSITION_H

#include "base/base.h"

struct position {
    int64_t offset;
    int64_t read_from;    /* the offset, or the first message if a crash may have left a gap before it */
    int64_t held_us;      /* the consumer had the offset by then */
    uint64_t appended_us; /* its last record was appended by then; 0: it has got none from this gateway */
    bool is_reused;

    int64_t valid_us;  /* it was valid then; 0: an answer has shown a lower end since */
    int64_t valid_end; /* the known end before the doubt began */
    int64_t ahead_us;  /* since then, all answers have shown a lower end; 0: no */

    int64_t lowest;     /* the lowest exact end since it was valid, or the offset */
    int64_t lowest_us;  /* when that was asked for */
    bool is_lost;       /* the messages from `lowest` on cannot come back */
    int64_t polled_end; /* the end at the last validation that has decided nothing */
};

/* What a read at the position has found. */
struct position_answer {
    int64_t asked_us;
    int64_t doubt_us; /* Iggy may have lost what it had before this time */
    int64_t end;      /* that the server has shown if is_ahead, otherwise the known one */
    bool has_records;
    bool is_below_start;
    bool is_ahead; /* the end is below the offset, */
    bool is_exact; /* no replica has a higher one, */
    bool is_lost;  /* and a single server that has loaded the partition shows it */
};

/* The result of the poll for a validation. */
struct position_poll {
    int64_t asked_us;
    int64_t end;          /* that it shows */
    int64_t offset;       /* of its message; -1: none */
    uint64_t appended_us; /* of that message */
    int64_t wall_us;      /* added to a monotonic time, gives the time of day */
    int64_t reached_us;   /* the partition had reached the position by then; 0: unknown */
};

void position_init(struct position *p, int64_t offset, int64_t now_us);

/* The consumer gets records up to before `next`. */
void position_advance(struct position *p, int64_t next, uint64_t appended_us, int64_t now_us);

/* Takes an answer. Returns the offset to poll one message from, or -1 if no validation is needed. */
MUST_USE int64_t position_take_answer(struct position *p, const struct position_answer *answer);

/* Takes that poll. False: it has decided nothing, so the consumer may get no records. */
MUST_USE bool position_take_poll(struct position *p, const struct position_answer *answer,
                                 const struct position_poll *poll);
#endif
