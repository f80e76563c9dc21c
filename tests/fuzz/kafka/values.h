/* Makes the body of any request from the tables of wire/kmsg.h, with values that its handler mostly accepts. */
#ifndef FUZZ_KAFKA_VALUES_H
#define FUZZ_KAFKA_VALUES_H

#include "base/arena.h"
#include "base/rbuf.h"
#include "wire/kmsg.h"

#define VALUES_MEMBERS 2

/* For one input. The caller sets the first three fields, and zeroes the others. */
struct values {
    struct arena *arena; /* borrowed; for the bodies */
    unsigned number;     /* ends the names of topics and groups, so that each input has its own */
    void (*create_topic)(struct str name); /* called once, before the input's first topic is named */

    struct str topic; /* empty: not created yet */
    bool has_long_list;

    /* From responses, newest first. */
    struct str members[VALUES_MEMBERS];
    struct uuid topic_ids[2];
    int64_t generation, producer_id, session_id;
};

/* A struct of s, in the arena. */
void *values_make(struct values *v, struct rbuf *in, const struct schema *s, int16_t version);

/* A batch with two records, in the arena. */
struct bytes values_batch(struct values *v, struct rbuf *in);

/* Keeps the ids in a response, a struct of s, for later requests. */
void values_learn(struct values *v, const struct schema *s, const void *body);
#endif
