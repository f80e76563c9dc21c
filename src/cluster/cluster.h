/*
 * One gateway of a cluster, as a state machine without I/O, clock or threads. The rules and the stored format
 * are in docs/internals/CLUSTER_LOG.md. All calls come from one thread; times are monotonic.
 *
 * After each answer of Iggy, after cluster_write, cluster_flushed and cluster_stop, and at cluster_wake_ms:
 *
 *   while (cluster_next(c, now_ms, &request))
 *       start the request;
 *   publish cluster_slot of each slot;
 *   set the timer to cluster_wake_ms(c);
 */
#ifndef CLUSTER_CLUSTER_H
#define CLUSTER_CLUSTER_H

#include "base/list.h"
#include "cluster/slot_table.h"

#define CLUSTER_SLOTS          16
#define CLUSTER_PARTITIONS     (1 + CLUSTER_SLOTS) /* 0 lists the gateways; slot s is partition s + 1 */
#define CLUSTER_GATEWAYS_MAX   64
#define CLUSTER_LISTENERS_MAX  32 /* of a record; three of them hold other data */
#define CLUSTER_EPOCH_MAX      (1 << 30)
#define CLUSTER_RETAINED_BYTES (64 << 20) /* with the default limits, each partition must keep this much */

struct cluster_state;

/* ---- start and stop ---- */

struct cluster_listener {
    struct str name, host;
    int32_t port;
};

struct cluster_gateway {
    int32_t node_id;
    const struct cluster_listener *listeners;
    int32_t listeners_count;
    struct str rack; /* empty: none */
};

struct cluster_settings {
    struct cluster_gateway self; /* copied */
    uint64_t incarnation;        /* random for each start; not 0 */

    int32_t hello_ms;      /* between two HELLO records */
    int32_t poll_ms;       /* between two reads of the list */
    int32_t lease_ms;      /* an owner answers for this long after it sent a HELLO that was confirmed */
    int32_t silence_ms;    /* after this time without a HELLO a gateway is dead; above lease_ms */
    int32_t grace_ms;      /* after a stall of the list, silent gateways get at most this long to return */
    int32_t restart_ms;    /* a start waits this long for an answer of a gateway with the same node id */
    int32_t flush_ms;      /* at most, from the event `leaving` to the release */
    int32_t last_flush_ms; /* instead, at a stop that leaves no gateway to take over */
    int32_t stuck_ms;      /* a slot whose partition fails for this long is left to other gateways */
    int32_t standby_ms; /* for this long another gateway must reach more of Iggy, before this one stands by */

    int32_t table_bytes_max; /* of one slot */
    int32_t write_bytes_max; /* of one write, as stored */
    int32_t batch_bytes;     /* a record takes no further write once its writes have this size */
    int32_t slack_bytes;     /* a key is copied when the log after it exceeds twice the table plus this */
};

/* Everything but self and incarnation. */
struct cluster_settings cluster_defaults(void);

enum cluster_problem {
    CLUSTER_ID_IN_USE,  /* at the start, a live gateway has this node id: CLUSTER_FAILED */
    CLUSTER_ID_TAKEN,   /* a later start took the node id while this gateway was silent: CLUSTER_FAILED */
    CLUSTER_FULL,       /* at the start, CLUSTER_GATEWAYS_MAX gateways are live: CLUSTER_FAILED */
    CLUSTER_UNREADABLE, /* a later version in the list: CLUSTER_FAILED. That or damage in a slot: not served */
    CLUSTER_LOG_CHANGED, /* a warning: records have disappeared from the log */
    CLUSTER_SKIPPED,     /* a warning: a message is no record of a gateway */
    CLUSTER_SLOT_STUCK,  /* a warning: see stuck_ms */
};

/* Callbacks may use the const functions, cluster_write and cluster_flushed. All must be set. */
struct cluster_events {
    /* The slot's table is whole, and a new tenure begins. */
    void (*won)(struct cluster_events *events, int32_t slot);

    /* The slot will be released. Its lease has ended; writes are accepted until cluster_flushed. */
    void (*leaving)(struct cluster_events *events, int32_t slot);

    /* Once for each `won`. The gateway no longer owns the slot: all writes have ended, the table is freed. */
    void (*lost)(struct cluster_events *events, int32_t slot);

    /* The result of cluster_gateways, cluster_standbys or cluster_epoch may have changed. */
    void (*listed)(struct cluster_events *events);

    /* text: a whole line for the server's log, borrowed for the call. */
    void (*problem)(struct cluster_events *events, enum cluster_problem problem, const char *text);
};

/* events: borrowed until cluster_free. ST_INVALID: the listeners do not fit into a record; ST_NO_MEMORY. */
MUST_USE enum status cluster_new(const struct cluster_settings *settings, struct cluster_events *events,
                                 struct cluster_state **out);

/* Release all slots, then append BYE. The caller limits its wait for CLUSTER_STOPPED. */
void cluster_stop(struct cluster_state *c);

/* Open writes end with ST_CANCELED; no event is called. Takes NULL. */
void cluster_free(struct cluster_state *c);

enum cluster_phase { CLUSTER_JOINING, CLUSTER_SERVING, CLUSTER_STOPPING, CLUSTER_STOPPED, CLUSTER_FAILED };
enum cluster_phase cluster_phase(const struct cluster_state *c);

/* ---- requests to Iggy ---- */

enum cluster_verb {
    CLUSTER_APPEND,    /* one message with the payload `record` */
    CLUSTER_READ,      /* up to `count` messages from `offset`, or from the next offset that exists */
    CLUSTER_READ_LAST, /* the last `count` messages */
};

/*
 * A partition has at most one open request, and each request needs exactly one answer, so give it a deadline
 * of a few seconds. The machine retries with pauses. An append may be stored late or twice.
 */
struct cluster_request {
    enum cluster_verb verb;
    int32_t partition;
    struct bytes record; /* borrowed until the answer or cluster_free */
    int64_t offset;
    int32_t count; /* a page may be shorter, but needs two messages where two exist */
};

struct cluster_message {
    int64_t offset;
    struct bytes record;
};

/* Runs the timers, and takes the next request. False: no more. */
bool cluster_next(struct cluster_state *c, int64_t now_ms, struct cluster_request *out);

/* When cluster_next is due again, after it returned false. INT64_MAX: never. */
int64_t cluster_wake_ms(const struct cluster_state *c);

/* An append was confirmed. offset -1: the confirmation has no offset. */
void cluster_appended(struct cluster_state *c, int64_t now_ms, int32_t partition, int64_t offset);

/* The answer to a read, by rising offset; borrowed for the call. The page may be empty or outdated. */
void cluster_page(struct cluster_state *c, int64_t now_ms, int32_t partition,
                  const struct cluster_message *messages, int32_t count);

/* A request has failed, or its outcome is unknown. */
void cluster_failed(struct cluster_state *c, int64_t now_ms, int32_t partition);

/* Iggy may have restarted, or the topic was recreated: every slot compares its state with the log. */
void cluster_doubt(struct cluster_state *c);

/* ---- slots ---- */

/* 0 to CLUSTER_SLOTS - 1. Any thread. */
int32_t cluster_slot_of(struct str group);

struct cluster_slot {
    bool is_held;                   /* this gateway loads or owns the slot */
    uint64_t tenure;                /* from `won` to `lost` a number that never repeats; otherwise 0 */
    int64_t lease_until_ms;         /* clients get answers while now_ms is below this; 0: no lease */
    int32_t owner;                  /* node id of the live gateway that holds the slot; -1: none */
    bool is_overdue;                /* the owner is another gateway, whose HELLO is late */
    const struct slot_table *table; /* only changes that have counted; NULL without a tenure */
};
struct cluster_slot cluster_slot(const struct cluster_state *c, int32_t slot);

/*
 * Changes of one slot that count together or not at all, in the order of the calls. The write and its changes
 * are borrowed until done, which has the rights of an event and gets:
 *
 *   ST_OK               the changes have counted and are in the table
 *   ST_POLICY           the table would exceed table_bytes_max; nothing is stored
 *   ST_NOT_COORDINATOR  the tenure has ended; the changes may have counted before the next claim
 *   ST_TIMED_OUT        the changes may still count, but never after those of a later write
 *   ST_CANCELED         by cluster_free
 */
struct cluster_write {
    int32_t slot;
    uint64_t tenure;
    const struct slot_change *changes;
    int32_t changes_count;
    int64_t deadline_ms;
    void (*done)(struct cluster_write *write, enum status status);
    struct link link; /* private */
};

/* Only ST_OK leads to done, and never inside this call. ST_NOT_COORDINATOR: wrong tenure; ST_TOO_BIG. */
MUST_USE enum status cluster_write(struct cluster_state *c, struct cluster_write *write);

/* The answer to `leaving`: the slot is released when its open writes are done. Otherwise no effect. */
void cluster_flushed(struct cluster_state *c, int32_t slot);

/* ---- gateways ---- */

/*
 * The gateways of the agreed view (view.h) by node id; returns their number, at least 1. This one is missing
 * only during and just after a standby. Borrowed as a table's content.
 */
int32_t cluster_gateways(const struct cluster_state *c, struct cluster_gateway out[CLUSTER_GATEWAYS_MAX]);

/*
 * This gateway surely reaches nodes_min of Iggy's nodes, and at most nodes_max. While another one surely reaches
 * more, it stands by: it releases its slots and leaves the view, but keeps its node id and follows the list.
 */
void cluster_set_reach(struct cluster_state *c, int32_t nodes_min, int32_t nodes_max);
bool cluster_is_standby(const struct cluster_state *c);

/* The other gateways that stand by outside that view, as cluster_gateways; perhaps none. */
int32_t cluster_standbys(const struct cluster_state *c, struct cluster_gateway out[CLUSTER_GATEWAYS_MAX]);

/*
 * The leader epoch of the view, from CLUSTER_SERVING on. It is even, and higher with each view. The same number
 * always has the same gateways.
 */
int32_t cluster_epoch(const struct cluster_state *c);

/*
 * Whether clients should not be told that view yet: another gateway may still name the one before, or one of
 * its gateways has not returned after a stall of the list, and is about to be left out.
 */
bool cluster_is_changing(const struct cluster_state *c);

/* Makes the gateways agree on a view with at least this epoch, also if they stay the same. */
void cluster_raise_epoch(struct cluster_state *c, int32_t epoch_min);

/* The epoch of the view in a message of the list; -1: it has none. Any thread. */
int32_t cluster_epoch_in(const struct cluster_message *message);

/* Until this time the gateway is in contact with the list, whether it owns slots or not. 0: not yet. */
int64_t cluster_lease_until_ms(const struct cluster_state *c);

/*
 * A random number that live gateways share; not 0 once CLUSTER_SERVING is reached. A start that finds no live
 * gateway begins a new era. So if a stored era differs from this one, the whole cluster may have been down.
 */
uint64_t cluster_era(const struct cluster_state *c);
#endif
