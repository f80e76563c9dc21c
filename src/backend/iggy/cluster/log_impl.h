/*
 * What the files of this folder share. They run the state machine of cluster/cluster.h on one loop:
 *
 *   log_topic.c     the topic, before the loops run
 *   cluster_log.c   start, stop, and the steps and events of the machine
 *   requests.c      appends and polls
 *   coordination.c  struct coordination: members of groups, and what other loops read
 *   loss.c          /live: whether the topic was deleted
 *   health.c        /ready and metrics
 */
#ifndef BACKEND_IGGY_LOG_IMPL_H
#define BACKEND_IGGY_LOG_IMPL_H

#include "backend/iggy/cluster/cluster_log.h"
#include "backend/iggy/cluster/log_topic.h"
#include "backend/iggy/core/limit_use.h"
#include "backend/iggy/core/polls.h"
#include "backend/iggy/core/sends.h"
#include "base/logging.h"

/* Beside a gateway that does not list this listener, one of 0.8.0 joins no batches. No client matches the name. */
#define LISTENER_JOINS STR("\1joins")

/* Values of log_slot.here_until_ms that are no times. */
#define SLOT_ELSEWHERE (-1)
#define SLOT_LOADING   0

struct log_slot {
    _Atomic int64_t here_until_ms; /* the end of the lease; read by any thread, as owner */
    _Atomic int32_t owner;         /* node id; -1: none */
    _Atomic bool is_moving;        /* coordination.h */
    enum group_place reported;     /* at the last call of `moved` */
    int64_t held_ms;               /* when the load began */
    bool is_restored;              /* the coordinator has the groups */
    bool is_leaving;
    struct limit_use members; /* of CLUSTER_LOG_MEMBERS_BYTES_MAX */
};

/* The one open request of a partition. An append uses poll.request, too. */
struct log_partition {
    struct cluster_log *log;
    int32_t number;
    struct poll_request poll;
    struct topic_send send;
    struct lone_message *lone; /* owned; only during the second poll of a read */
};

struct log_metrics {
    struct counter gateways, table_bytes; /* now; of the largest table */
    struct counter won, deposed, lapses, failures, appended_bytes;
    struct histogram loads, appends;
};

/* The lookups of loss.c. One is under way at a time. */
struct log_loss {
    _Atomic bool is_gone; /* read by any thread */
    bool is_suspected;    /* the lease has ended since Iggy last showed the topic */
    int64_t misses_count; /* lookups in a row that have found no topic */
    int64_t due_ms;       /* of the next lookup; INT64_MAX: one is under way */
    struct iggy_topic_req topic;
    struct iggy_stream_req stream;
    struct iggy_request request;
};

struct cluster_log {
    struct bridge_loop *loop;
    struct cluster_state *state; /* owned; NULL before the join and after the stop */
    struct cluster_events events;
    struct cluster_log_hooks *hooks; /* NULL: none */
    struct log_slot slots[CLUSTER_SLOTS];
    struct op step;
    struct timer timer;
    _Atomic int64_t lease_until_ms; /* cluster_lease_until_ms, for any thread */
    _Atomic bool is_standby;        /* cluster_is_standby, for any thread */
    bool has_lapsed;                /* the server's log says that the lease has run out */
    _Atomic int64_t step_due_ms;    /* without a step until then, the process stands still; 0: no steps */
    _Atomic int64_t awake_ms;       /* shortly after the end of the last such pause */
    struct log_metrics metrics;
    struct log_loss loss;

    /* The main thread waits for `join` and `leave`, which end once each. */
    struct iggy_membership membership; /* the listeners are valid only during the join */
    struct loop_call join, leave;
    int64_t give_up_ms;            /* of the join or the stop */
    enum status join_status;       /* constant after the join, as reason */
    char reason[LOG_REASON_BYTES]; /* the last failure of the join */
    bool is_joining;

    /* requests.c. The list has its own session, so that a large page never delays the lease. */
    char stream[META_STREAM_BYTES];
    struct iggy_writer *list_session, *slots_session; /* owned */
    struct log_partition partitions[CLUSTER_PARTITIONS];
    int64_t reconnects;   /* of the loop, at the last answer */
    uint64_t incarnation; /* of the list's partition; 0 with protocol 0.11 */
    struct log_limit refusals;

    /* coordination.c */
    struct coordination coordination;
    struct coordination_events *coordinator; /* NULL: not attached yet */
    struct gateway_list **lists;             /* owned; each loop of the bridge uses only its own */
    int64_t contact_ms;                      /* the end of the last lease */
    int32_t shown_epoch;                     /* of the last list that had epochs */
    _Atomic int32_t epoch_min;               /* that any loop has asked for */
    bool lists_are_old;
    _Atomic bool is_cut_off, is_changing;
};

/* ---- cluster_log.c ---- */

/* Runs the machine at the end of this iteration of the loop, so that many writes share one append. */
void cluster_log_wake(struct cluster_log *log);

/* ---- requests.c ---- */

/* Starts the request, and passes its answer to the machine later. */
void log_request_start(struct cluster_log *log, const struct cluster_request *request);

/* ---- loss.c ---- */

/* In each step: looks the topic up if the lease has ended, at most once a second. */
void log_check_loss(struct cluster_log *log, int64_t now_ms);

/* ---- coordination.c ---- */

MUST_USE enum status log_coordination_init(struct cluster_log *log); /* ST_NO_MEMORY */
void log_coordination_release(struct cluster_log *log);

/* Passes the stored groups of a slot to the coordinator, if the slot has a tenure and they are not there. */
void log_restore(struct cluster_log *log, int32_t slot);

/* Calls `moved` if the place of a slot has changed. */
void log_report_places(struct cluster_log *log);

/* Shows the machine's slots and gateways to all threads. Returns when the next call is due. */
int64_t log_publish(struct cluster_log *log);
#endif
