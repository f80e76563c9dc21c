/*
 * This gateway in the list: it reads the tail, appends JOIN until the node id is known to be free, then
 * HELLO, and at last BYE. A round is one own record, from its append until the list is read up to it.
 * During a standby it appends JOIN again, so gateways of all releases leave it out of the view.
 */
#ifndef CLUSTER_PRESENCE_H
#define CLUSTER_PRESENCE_H

#include "cluster/agreement.h"
#include "cluster/reader.h"

#define PRESENCE_ROUNDS_MAX 32 /* that are open at the same time */

/* Results for the slots, since the caller last zeroed the struct. */
struct presence_news {
    bool has_lapsed;    /* the lease was interrupted, so any slot may have a new owner */
    bool is_new_log;    /* the list has lost records */
    uint16_t contested; /* slots that another gateway holds, or held until now */
};

struct cluster_presence {
    struct log_reader reader;
    struct cluster_roster roster; /* self is ROSTER_LIVE once the gateway may send HELLO */
    struct view_agreement agreement;
    struct presence_news news;
    enum cluster_phase phase;
    uint8_t *listeners; /* owned; the body of each record, without the view */
    int32_t listeners_bytes;
    uint64_t era;
    uint64_t twin; /* the incarnation of the twin that was read last; 0: none */

    bool has_tail;      /* the last records were read */
    bool is_current;    /* a round has ended since then */
    bool is_era_shared; /* the era is from a HELLO in the list */
    bool is_urgent;     /* a record is due at once */
    bool is_read_due;   /* a read comes before the next append */

    int32_t reach_max;     /* as in cluster_set_reach */
    int64_t surpassed_ms;  /* when another gateway first reached more, and in a standby last; 0: none does */
    int32_t standby_reach; /* reach_max when the standby began */
    bool is_standby;

    int64_t sent_ms[PRESENCE_ROUNDS_MAX]; /* by serial */
    uint64_t round;                       /* serial of the last round that ended */
    int64_t round_ms, joined_ms, read_ms;
    int64_t lease_from_ms, lease_until_ms; /* without interruption */
    int64_t view_spread_ms;                /* by then, the others have read the view that is used */
};

/* p is zeroed. Statuses as cluster_new; release p also after an error. */
MUST_USE enum status presence_init(struct cluster_presence *p, struct cluster_context *x);
void presence_release(struct cluster_presence *p);

/* As cluster_is_changing. */
bool presence_is_changing(const struct cluster_presence *p);

/* Set the slots that the next records name. */
void presence_announce(struct cluster_presence *p, uint16_t held, uint16_t refused);

/* Begin a round soon. The round has ended when p->round reaches the result. */
uint64_t presence_ask_round(struct cluster_presence *p);

/* As cluster_next. */
bool presence_next(struct cluster_presence *p, struct cluster_request *out);
#endif
