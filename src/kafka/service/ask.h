/*
 * A thread that may block makes an asynchronous call, and waits for its end. The loops must run.
 *
 *   [any thread but a loop] ask: post, wait -> [loop 0] start the call -> op is done: wake the thread
 */
#ifndef KAFKA_ASK_H
#define KAFKA_ASK_H

#include "access/access.h"
#include "backend/backend.h"
#include "kafka/groups/groups.h"
#include "net/loop_call.h"

struct ask;
struct kafka;

/* Runs on loop 0, and starts the call whose op is a->op. */
typedef void ask_start_fn(struct kafka *k, struct ask *a);

/* The caller fills in one member of the union, without its op, and finds the results there. */
struct ask {
    union {
        struct op op;
        struct backend_check check;
        struct backend_usage usage;
        struct backend_groups groups;
        struct backend_topics topics;
        struct backend_offsets offsets;
        struct backend_read read;
        struct access_login login;
        struct groups_job job;
    };

    struct loop_call call; /* private, as the next ones */
    ask_start_fn *start;
    bool ends_at_once;
    struct kafka *kafka;
};

void ask(struct kafka *k, struct ask *a, ask_start_fn *start);

/* For the members of the union. */
ask_start_fn ask_check, ask_usage, ask_groups, ask_topics, ask_offsets, ask_read, ask_login;

/* As ask, for a function that needs a loop but starts no call. */
void ask_on_loop(struct kafka *k, struct ask *a, ask_start_fn *run);
#endif
