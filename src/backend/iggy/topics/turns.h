/*
 * Orders the changes of a topic, within a gateway and among gateways (D8-3). Iggy has no conditional change:
 * it only takes "add N partitions". So a change takes the topic's turn, and reads the topic after that.
 *
 * Topics share TURN_SLOTS slots, by the hash of their place in Iggy. Each slot has one entry in the settings
 * log, which is never removed, so its revision only rises. A claim is the next revision, with the time for
 * which it lasts. Only the first claim of a revision counts. The revision after it gives the turn back.
 *
 * A holder sends no request after its deadline. Its claim lasts TURN_GRACE_MS longer, and other gateways count
 * that time from their first wait for it. So no two clocks are compared.
 */
#ifndef BACKEND_IGGY_TURNS_H
#define BACKEND_IGGY_TURNS_H

#include "backend/iggy/settings/settings_log.h"

#define TURN_SLOTS    1024
#define TURN_GRACE_MS 5000 /* for a request that was sent just before the deadline */

struct turn_slot;

/* The turn of one change. Zero it, and set the first group of fields. Use it on one loop. */
struct topic_turn {
    struct op op;
    int64_t deadline_ms;  /* monotonic; of the wait, and of all requests of the change */
    struct arena *memory; /* borrowed until the turn is given back */
    bool claims;          /* false: it waits for other gateways, but they do not wait for it */
    bool is_in_doubt;     /* set by the holder: Iggy may still execute one of its requests */
    bool is_held;         /* out */

    /* private */
    struct bridge_loop *loop;
    struct turn_slot *slot;
    struct uuid id;    /* of the slot's entry */
    uint64_t revision; /* of the stored claim; 0: there is none */
    bool follows_doubt;
    int64_t pause_ms;
    struct timer timer;
    struct settings_read read;
    struct settings_write record;
    struct iggy_request login;
};

/*
 * Waits for the turn of the Iggy topic at `place`. It cannot be cancelled. If the gateway may not store a
 * claim, or the settings log is full, the turn is taken without one.
 * op.status  ST_OK; ST_TIMED_OUT; ST_UNAVAILABLE; ST_NO_MEMORY. Also after an error, is_held may be set
 */
void turn_take(struct bridge_loop *l, struct topic_turn *t, const struct iggy_place *place, op_fn *done);

/* Ends a turn that is held. One that is in doubt stays taken until its claim expires. op.status: ST_OK. */
void turn_give_back(struct topic_turn *t, op_fn *done);

MUST_USE enum status turns_new(struct turns **out); /* ST_NO_MEMORY */
void turns_free(struct turns *turns);               /* takes NULL */
#endif
