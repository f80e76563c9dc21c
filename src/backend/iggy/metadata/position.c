#include "backend/iggy/metadata/position.h"

#include <sys/param.h>

/* A log start that jumps this far beyond the known end, this soon after a failure, is behind a crash's gap. */
#define GAP_OFFSETS_MIN 1024
#define GAP_WITHIN_US   ((int64_t)30 * 1000000)

void position_init(struct position *p, int64_t offset, int64_t now_us) {
    *p = (struct position){.offset = offset,
                           .read_from = offset,
                           .held_us = now_us,
                           .valid_us = now_us,
                           .valid_end = INT64_MAX,
                           .lowest = offset};
}

void position_advance(struct position *p, int64_t next, uint64_t appended_us, int64_t now_us) {
    assert(next > p->offset && !p->is_reused);
    const struct position before = *p;

    position_init(p, next, now_us);
    p->appended_us = appended_us;
    p->valid_us = before.valid_us;
    p->valid_end = MAX(before.valid_end, next);
}

int64_t position_take_answer(struct position *p, const struct position_answer *answer) {
    assert(!answer->is_ahead || !answer->has_records);
    if (answer->is_ahead) {
        p->valid_us = 0;
        p->read_from = p->offset;
    }
    if (answer->is_ahead && answer->is_exact && answer->end < p->lowest) {
        p->lowest = answer->end;
        p->lowest_us = answer->asked_us;
        p->is_lost = answer->is_lost;
    }

    const bool is_in_doubt = p->valid_us == 0 || p->valid_us < answer->doubt_us;
    if (!is_in_doubt)
        p->valid_end = answer->end;
    if (!is_in_doubt || p->is_reused || p->offset <= 0)
        return -1;

    const bool was_ahead = p->lowest < p->offset;
    if (answer->is_below_start || (answer->has_records && (was_ahead || p->appended_us != 0)))
        return p->offset - 1;
    return was_ahead && answer->end != p->polled_end ? MIN(p->offset, answer->end) - 1 : -1;
}

/* Whether a message below the position is newer than the position. Two clocks are compared only at last. */
static bool message_is_new(const struct position *p, const struct position_poll *poll) {
    if (p->appended_us != 0)
        return poll->appended_us > p->appended_us;
    if (p->lowest == p->offset)
        return false;
    if (poll->offset >= p->lowest)
        return p->is_lost || poll->appended_us > (uint64_t)(p->lowest_us + poll->wall_us);

    const int64_t reached_us = poll->reached_us != 0 ? poll->reached_us : p->held_us;
    return poll->appended_us > (uint64_t)(reached_us + poll->wall_us);
}

bool position_take_poll(struct position *p, const struct position_answer *answer,
                        const struct position_poll *poll) {
    assert(p->offset > 0);
    if (poll->offset >= 0 && poll->offset < p->offset && message_is_new(p, poll)) {
        p->is_reused = true;
        return true;
    }
    if (poll->offset < p->offset - 1) {
        p->polled_end = answer->end;
        return false;
    }

    /* A crash can leave no message. Any other offset below the start was removed by retention (D2-23). */
    const bool has_jumped =
        poll->offset - p->valid_end >= GAP_OFFSETS_MIN && poll->asked_us - answer->doubt_us < GAP_WITHIN_US;
    if (answer->is_below_start && (p->lowest < p->offset || has_jumped))
        p->read_from = MAX(poll->offset, p->offset);

    p->valid_us = poll->asked_us;
    p->valid_end = poll->end;
    p->lowest = p->offset;
    p->polled_end = 0;
    return true;
}
