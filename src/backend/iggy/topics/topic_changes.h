/*
 * What the four calls that change topics share. Each has a file change_*.c with its struct change_kind.
 *
 *   change_start -> read the settings log -> kind->begin -> .. -> change_end_part -> kind->begin ..
 *
 * A call has one or more lanes. Each is a struct change, and takes one part after the other. A part that has
 * not begun at the deadline is not done (D6-7, D7-3). While Iggy is unavailable, a part begins again and again
 * (bridge_repeats). All functions run on the loop of the call.
 */
#ifndef BACKEND_IGGY_TOPIC_CHANGES_H
#define BACKEND_IGGY_TOPIC_CHANGES_H

#include "backend/iggy/settings/settings_view.h"
#include "backend/iggy/topics/turns.h"
#include "net/fan_out.h"

#define CHANGE_PART_BYTES_MAX ((size_t)4 << 20) /* memory for the settings of one part */
#define CHANGE_STORE_MS_MIN   5000 /* for the record of a change that Iggy has made, even after the deadline */

#define CHANGE_ATTEMPT_MS_MAX 30000 /* for one attempt at a part, and so for its claim of a turn */

#define SETTINGS_FULL "The topic settings that are stored in Iggy have reached their size limit."

struct change;

/* One kind of call. */
struct change_kind {
    size_t bytes;                           /* of the kind's own struct, which begins with a struct change */
    void (*begin)(struct change *c);        /* starts c->part, and ends it later, from an operation */
    enum status (*check)(struct change *c); /* optional: an error ends c->part before it begins */
    bool needs_settings;                    /* the call fails if the settings log was never read */
    const char *log_text;                   /* of change_result */
};

/* One lane of a call. The first group of fields is the input of change_start. */
struct change {
    const struct change_kind *kind;
    struct op *call; /* of the backend */
    const struct access_user *user;
    void *parts;
    size_t part_bytes;
    int32_t parts_count;
    bool validate_only;
    bool stores;         /* the call fails if the settings log cannot be read now */
    int32_t lanes_count; /* at most; 0: one. After the start: the actual number */

    struct bridge_loop *loop;
    struct change *first; /* the lane that has the fan-out, and owns the memory of all */
    struct fan_out fan;   /* distributes the parts to the lanes */
    int32_t part_index;
    struct backend_part *part;
    struct str asked_topic;  /* part->topic before the attempt, which may fill it in */
    int64_t deadline_ms;     /* of the attempt; monotonic */
    bool may_have_changed;   /* a step of the attempt other than `request` may have been executed */
    struct call_pause pause; /* before the next attempt */
    struct arena memory;     /* of the part */
    struct settings_read read;
    struct settings_write record;
    struct topic_lookup lookup; /* its metadata is released with the part */
    struct topic_turn turn;     /* it is given back with the part */
    op_fn *on_turn;
    struct topic_update update;
    union {
        struct iggy_topic_req topic;
        struct iggy_partitions_req partitions;
        struct iggy_update_topic_req update_topic;
        struct iggy_update_resource_req update_resource;
    } body;
    struct iggy_request request;
};

/* The input fields that all calls of the backend have. */
#define CHANGE_OF(call_)                                                  \
    .call = &(call_)->op, .user = (call_)->user, .parts = (call_)->parts, \
    .part_bytes = sizeof *(call_)->parts, .parts_count = (call_)->parts_count

/* Copies the input, and completes input->call when all parts have a status. */
void change_start(struct backend *b, const struct change *input);

/*
 * Gives the current part its status, and begins the next one. After the last part, c is freed.
 * From the call's deadline on, ST_UNAVAILABLE becomes ST_TIMED_OUT, whichever step was waiting (D6-7).
 * Before it, an attempt that has timed out without a possible effect is repeated.
 */
void change_end_part(struct change *c, enum status st);

/* Asks Iggy's leader for the topic of the part. done gets c->lookup.op. Releases the earlier metadata. */
void change_look_up(struct change *c, struct topic_use use, op_fn *done);

/*
 * Takes the turn of the topic in c->lookup, and looks that topic up again. done gets c->lookup.op, whose status
 * may also be that of turn_take. claims: as in struct topic_turn.
 */
void change_take_turn(struct change *c, bool claims, op_fn *done);

/* Sends c->body. done gets c->request.op. */
void change_send(struct change *c, uint32_t command, op_fn *done);

/* Sends c->update for the topic of c->lookup. done gets c->request.op. */
void change_send_update(struct change *c, op_fn *done);

/* The status of the request that makes the change. Invalidates the topic's metadata, and logs a success. */
MUST_USE enum status change_result(struct change *c);

/* settings_after for an entry of the settings log, in the memory of the part. ST_AGAIN; ST_NO_MEMORY. */
MUST_USE enum status change_entry(struct change *c, const struct backend_change *changes, int32_t count,
                                  struct settings_entry *entry);

/* Writes c->record, which settings_write_prepare has set. done gets c->record.op. */
void change_store(struct change *c, op_fn *done);

/* The settings log of the call's bridge. */
static inline struct settings_log *change_log(const struct change *c) {
    return c->loop->bridge->settings_log;
}
#endif
