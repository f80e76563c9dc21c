/*
 * The brokers that clients have chosen for the partitions of a topic (D6-4), and their text in the topic's
 * setting TOPIC_KEY_ASSIGNMENT. No I/O; any thread.
 *
 * The text is the epoch, and for each partition from 0 on a semicolon and its node ids: "6;1,2;;3,1".
 */
#ifndef KAFKA_ASSIGNMENT_H
#define KAFKA_ASSIGNMENT_H

#include "base/arena.h"
#include "wire/kmsg.h"

#define ASSIGNMENT_BYTES_MAX INT16_MAX /* of a setting's value */
#define ASSIGNMENT_EPOCH_MAX (1 << 30)

struct assignment {
    int32_t epoch;          /* the topic's leaders have at least this epoch */
    struct int32s *choices; /* by partition; count 0: the client has chosen none */
    int32_t count;
};

/*
 * The result is in the arena, and has at least count_min choices. A null, empty or malformed text has no
 * brokers. ST_NO_MEMORY.
 */
MUST_USE enum status assignment_read(struct str text, int32_t count_min, struct arena *a,
                                     struct assignment *out);

/* The text is in the arena. ST_TOO_BIG: over ASSIGNMENT_BYTES_MAX; ST_NO_MEMORY. */
MUST_USE enum status assignment_write(const struct assignment *from, struct arena *a, struct str *out);
#endif
