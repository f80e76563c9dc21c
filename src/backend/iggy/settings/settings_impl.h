/* Shared by settings_log.c, which serves the callers, and settings_rounds.c, which reads the Iggy topic. */
#ifndef BACKEND_IGGY_SETTINGS_IMPL_H
#define BACKEND_IGGY_SETTINGS_IMPL_H

#include <pthread.h>

#include "backend/iggy/meta_topic.h"
#include "backend/iggy/polls.h"
#include "backend/iggy/settings/settings_log.h"
#include "backend/iggy/topics/topic_create.h"

/* The result of all messages before an offset. */
struct settings_replay {
    struct settings_table table;
    uint64_t next;      /* that offset */
    uint64_t last_hash; /* of the last message */
    int64_t log_bytes;
};

/* One read to the end of the topic. */
struct settings_round {
    struct settings_replay *into; /* NULL: no round runs */
    struct settings_replay anew;  /* the log, read again from its start; then replaces `known` */
    int64_t began_ms;
    uint64_t end_min;
    bool is_checked;  /* the present node has the last known message */
    bool is_answered; /* by any node */
    bool is_whole;    /* any node was read to its end */
    struct poll_request poll;
    struct topic_create create;
    struct settings_send mark;
};

struct settings_log {
    struct bridge_loop *loop;
    char stream[META_STREAM_BYTES];

    pthread_mutex_t lock; /* for known, which only the log's loop changes */
    struct settings_replay known;
    _Atomic uint64_t generation; /* changes with the table; never 0 */
    _Atomic int64_t read_ms;     /* when the last successful round began; 0: the table was never loaded */
    _Atomic int64_t renewed_ms;  /* when a round was last started in the background */
    _Atomic int64_t topics_changed_ms;
    _Atomic bool is_open, is_failing;

    /* Only on the log's loop. */
    struct iggy_writer *session; /* owned; NULL: stopped */
    struct link waiters, writes;
    struct settings_round round;
    int64_t mark_after_ms;
    bool is_denied; /* no marks are written */
    bool denial_logged, outage_logged, version_logged, garbage_logged, limit_logged;
};

/* Starts a round, unless one runs. Rounds follow each other while the log has waiters. */
void settings_round_start(struct settings_log *log);

/* done gets send->request.op, and must call settings_send_end, which returns as bridge_status. */
void settings_send_start(struct settings_log *log, struct settings_send *send, struct bytes record,
                         int64_t deadline_ms, op_fn *done);
enum status settings_send_end(struct settings_send *send) MUST_USE;

/* Iggy has refused the use of the topic with this status. */
void settings_log_deny(struct settings_log *log, enum status st);
#endif
