/* What the files of this folder share. Everything runs on the log's loop, unless a comment differs. */
#ifndef BACKEND_IGGY_TOPIC_LOG_IMPL_H
#define BACKEND_IGGY_TOPIC_LOG_IMPL_H

#include <pthread.h>

#include "backend/iggy/core/polls.h"
#include "backend/iggy/core/sends.h"
#include "backend/iggy/metadata/topic_create.h"
#include "backend/iggy/topic_log/topic_log.h"
#include "net/loop.h"

enum round_pass {
    PASS_NONE,   /* no round runs */
    PASS_FIRST,  /* continues the table */
    PASS_MARKED, /* continues the table up to a mark */
    PASS_ANEW,   /* loads the table again */
};

/* One read to the end of the topic. */
struct log_round {
    enum round_pass pass;
    int64_t began_ms;
    uint64_t end_min;               /* the read must get this far */
    enum status problem;            /* of the last poll; ST_OK if a node has answered in this pass */
    bool is_whole;                  /* a node was read to its end in this pass */
    bool is_overtaken, is_diverged; /* as in struct log_replay, for any node */
    struct topic_lookup lookup;
    struct poll_request poll;
    struct topic_log_append mark;
    uint8_t mark_payload[LOG_MARK_BYTES_MAX];
};

/* One batch is under way at a time, and the appends that arrive meanwhile share the next one. */
struct log_appends {
    struct link waiting, sent; /* topic_log_append.waiter */
    struct link own;           /* the log's own messages wait here, and go before those of `waiting` */
    bool is_busy;
    bool is_held;       /* only the log's own messages are sent */
    bool has_looked_up; /* for the next batch */
    enum status create_status;
    struct iggy_topic_req topic;
    struct topic_create create;
    struct topic_send send;
    struct iggy_request request;
    uint64_t end;        /* the offset after the last batch that Iggy has confirmed; 0: there is none */
    bool is_end_unknown; /* the last confirmation had no offset */
    int64_t bytes;       /* confirmed since the last round began */
};

enum upkeep_state {
    UPKEEP_IDLE,   /* waits for a round */
    UPKEEP_PAUSED, /* waits for its timer */
    UPKEEP_DRAIN,  /* holds the appends, and waits for the batch that is under way */
    UPKEEP_BUSY,   /* waits for an operation */
};

struct log_upkeep {
    enum upkeep_state state;
    struct timer timer;     /* ends a pause, or a hold of the appends */
    uint64_t tried_base;    /* no segment before this base could be deleted */
    int32_t waits_count;    /* of TRIM_WAIT in a row */
    int64_t trim_after_ms;  /* 0, or after Iggy has denied a trim */
    int64_t write_after_ms; /* 0, or after a copy, a checkpoint or a claim was refused */
    bool has_unread_copies;
    struct topic_log_call read;
    struct topic_log_append append;
    uint8_t mark_payload[LOG_MARK_BYTES_MAX];
    struct log_copies copies;

    struct trim_view view;
    bool is_persisted;
    struct poll_request poll;
    struct iggy_topic_req topic;
    struct iggy_delete_segments_req deletion;
    struct iggy_request request;
};

struct topic_log {
    struct bridge_loop *loop;
    struct topic_log_owner *owner;
    struct iggy_writer *session; /* owned; NULL: the log uses the loop's sessions for offsets */

    pthread_mutex_t lock; /* for known.table, which only the log's loop changes */
    struct log_replay known;
    _Atomic uint64_t generation;
    _Atomic int64_t resized_ms;

    struct log_replay anew; /* replaces `known` when it has reached the end */
    bool is_loaded;         /* `known` can be continued */
    bool exists;            /* the topic, as far as the last answer has shown */
    bool is_denied;         /* no marks are written */
    bool has_warned_of_unknown;
    int64_t mark_after_ms;
    struct link reads; /* topic_log_call.waiter */

    struct log_round round;
    struct log_appends appends;
    struct log_upkeep upkeep;
};

static inline int64_t log_now_ms(const struct topic_log *log) {
    return loop_now_ms(log->loop->loop);
}

/* Whether an append has failed in a way that a repetition does not mend. */
static inline bool log_is_refusal(enum status st) {
    return st == ST_DENIED || st == ST_POLICY || st == ST_BAD_NAME || st == ST_INVALID || st == ST_REFUSED;
}

/* ---- topic_log.c ---- */

/* The session for a send or a poll. NULL: that of the loop. */
struct iggy_writer *log_session(struct topic_log *log);

/* Appends a message whose payload changes no table. payload: memory for it. */
void log_append_label(struct topic_log *log, struct topic_log_append *append, struct log_label label,
                      uint8_t payload[LOG_MARK_BYTES_MAX], op_fn *done);

/* Iggy has refused the use of the topic. Returns false if the owner treats that as an error. */
bool log_deny(struct topic_log *log, enum status st);

/* "the Iggy server has lost ..." */
void log_warn_of_loss(const struct topic_log *log);

/* ---- appends.c ---- */

/* The bytes of the largest append, with LOG_MESSAGE_OVERHEAD for each message. May be negative. */
int64_t appends_room(const struct topic_log *log);

/* The list in which this append waits for a batch. */
struct link *appends_queue(struct log_appends *all, const struct topic_log_append *a);

/* The append that is sent next, or NULL. Takes constant time: deleting a topic queues one for each group. */
struct topic_log_append *append_next(struct log_appends *all);

/* Sends the next batch, unless one is under way. */
void appends_run(struct topic_log *log);

/* ---- upkeep.c ---- */

/* A round has succeeded. */
void upkeep_on_round(struct topic_log *log);

/* No batch is under way. */
void upkeep_on_drained(struct topic_log *log);
#endif
