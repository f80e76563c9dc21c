/*
 * A table that is kept as messages in an Iggy topic of one partition. Several gateways append to the topic,
 * and each has the table in memory. The topic's size and the time of a start follow the size of the table.
 * docs/internals/TOPIC_LOG.md explains the rules.
 *
 *   topic_log.c   the calls below                  replay.c   a reader and its table, without I/O
 *   rounds.c      reads the topic to its end       trims.c    when a segment may be deleted, without I/O
 *   appends.c     creates the topic, and appends   labels.c   the user header of each message
 *   upkeep.c      copies rows forward, and trims
 *
 * One loop does all I/O, and only after a call. Calls start on any loop, and cannot be cancelled.
 */
#ifndef BACKEND_IGGY_TOPIC_LOG_H
#define BACKEND_IGGY_TOPIC_LOG_H

#include "backend/iggy/metadata/waiters.h"
#include "backend/iggy/topic_log/replay.h"

struct topic_log;

/* The owner embeds this struct, and fills it before topic_log_new. The functions run on the log's loop. */
struct topic_log_owner {
    const struct table_kind *kind;
    const char *contents; /* for log lines: "topic settings" */
    struct iggy_place place;
    int64_t request_ms; /* the time for one request of the log itself */

    /*
     * The topic's name for Kafka clients, or STR_NULL. A topic with a name is created by the first append
     * that asks for it, and until then the table is empty. Any other topic is also created by a read.
     */
    struct str kafka_name;

    /* With protocol 0.11 a read asks all nodes, not only the one that has taken the last append. */
    bool asks_all_copies;

    /*
     * A message was applied to a table, with this result of table_kind.apply. The table may be one that is
     * being loaded; is_exact: it has all earlier messages.
     */
    void (*on_message)(struct topic_log_owner *owner, const struct log_message *m, enum status st,
                       bool is_exact);

    /* NULL, or: a read of the topic has ended, which began at this time (monotonic). */
    void (*on_round)(struct topic_log_owner *owner, enum status st, int64_t began_ms);

    /*
     * NULL, or: Iggy has refused the use of the topic. With this function a refusal fails no read, and
     * the table is what the gateway's user may read.
     */
    void (*on_denied)(struct topic_log_owner *owner, enum status st);
};

/* owner: borrowed. ST_NO_MEMORY. */
MUST_USE enum status topic_log_new(struct bridge_loop *l, struct topic_log_owner *owner,
                                   struct topic_log **out);
void topic_log_stop(struct topic_log *log, const struct bridge_loop *l); /* on each loop */
void topic_log_free(struct topic_log *log);                              /* takes NULL */

/* ---- the table; any thread ---- */

/* The table does not change until topic_log_unlock. */
const void *topic_log_lock(struct topic_log *log);
void topic_log_unlock(struct topic_log *log);

/* Changes with the table; never 0. */
uint64_t topic_log_generation(const struct topic_log *log);

/* When the table last got more or fewer rows, or was replaced; monotonic, 0: never. */
int64_t topic_log_resized_ms(const struct topic_log *log);

/* On the log's loop: log_replay.unread_wall_ms. Earlier changes may not have reached on_message. */
int64_t topic_log_unread_wall_ms(const struct topic_log *log);

/* ---- reads and appends ---- */

/* A read, and the beginning of an append. Only op is public. */
struct topic_log_call {
    struct op op, begin;
    struct topic_log *log;
    struct waiter waiter;
};

/*
 * Updates the table with all messages that were stored before the call.
 * op.status  ST_UNAVAILABLE, ST_TIMED_OUT, ST_DENIED, ST_NO_MEMORY
 */
void topic_log_read_start(struct topic_log *log, struct topic_log_call *read, int64_t deadline_ms,
                          op_fn *done);

/*
 * Stores a message. The messages of one loop are stored in the order of the calls.
 * in   payload    borrowed until done
 *      label      LABEL_CHANGE or LABEL_MIRRORED
 *      creates    create the topic if it is missing; otherwise nothing is stored then, with ST_OK
 * op.status  ST_UNAVAILABLE: not stored; ST_TIMED_OUT: unknown; ST_REFUSED: too large; ST_DENIED, ...
 */
struct topic_log_append {
    struct topic_log_call;
    struct bytes payload;
    struct log_label label;
    bool creates;

    const struct log_copies *copies; /* the rest is private; in place of the payload */
    bool is_sent;
    uint64_t end; /* with ST_OK: the offset after its batch; 0: unknown */
};
void topic_log_append_start(struct topic_log *log, struct topic_log_append *append, int64_t deadline_ms,
                            op_fn *done);

/* ---- on the log's loop ---- */

/* Begins a read that has no caller, unless one runs. */
void topic_log_refresh(struct topic_log *log);

/* For how long the present read has been running; 0: none runs. */
int64_t topic_log_reading_ms(const struct topic_log *log);

/* Whether Iggy has refused the last use of the topic. */
bool topic_log_is_denied(const struct topic_log *log);
#endif
