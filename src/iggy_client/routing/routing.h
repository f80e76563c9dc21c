/*
 * Where each request to an Iggy server or cluster goes, and when. This is a state machine without I/O, locks
 * or a clock: the caller reports what has happened, and asks for the next step. Times are monotonic, in ms.
 *
 *   nodes.c   which nodes exist, and which of them a request may use
 *   votes.c   the leader that each node names: quorum, elections, and nodes that have lost their peers
 *   logins.c  when a connection or a login may be tried, and what its result says about the node
 *   routes.c  the primary of each partition, and the leader of the metadata
 *   restarts.c  whether a partition has replayed its log, and whether the server's history has gone back
 *   stalls.c  writes that a primary has taken and does not answer
 *   witnesses.c  reads that a deposed primary must not answer
 *   calls.c   the steps of one request: routing_begin -> routing_next -> routing_on_answer or routing_on_loss
 *
 * From protocol 0.12 on, a node names the primary (GetPartitionRoute). With 0.11 only a write shows it: a
 * refused write goes to the next node, and reads follow the last write that was accepted.
 */
#ifndef IGGY_CLIENT_ROUTING_ROUTING_H
#define IGGY_CLIENT_ROUTING_ROUTING_H

#include "base/address.h"
#include "base/cache.h"
#include "iggy/message.h"
#include "iggy_client/routing/reach.h"

#define IGGY_HOST_BYTES_MAX 255

#define ROUTING_NODES_MAX  (2 * IGGY_NODES_MAX)
#define ROUTING_ROUTES_MAX 200000 /* at this limit, the oldest route is removed */
#define ROUTING_NO_NODE    (-1)

/* Requests wait this long for a primary that moves, and for one whose node is down (G-12). */
#define ROUTING_MOVE_MS 2000
#define ROUTING_DOWN_MS 250

#define ROUTING_WATCH_MS 1000 /* between two checks of a node by the watcher */

#define ROUTING_ELECTION_MS 8000 /* at most, from the loss of a leader or primary to the next one */

/* A write without a response is checked after the first time, and then at intervals of the second. */
#define ROUTING_STALL_MS       2000
#define ROUTING_STALL_CHECK_MS 250

#define ROUTING_LOGINS_MAX 4 /* under way at the same time (G-16) */

/* Where a node serves clients. */
struct iggy_address {
    char host[IGGY_HOST_BYTES_MAX + 1];
    uint16_t port;
};

/* A pause that doubles with each failure. Zeroed: there was none. */
struct routing_pause {
    int64_t until_ms;
    int32_t count;
};

struct routing_node {
    struct iggy_address address;
    bool is_seed;   /* the settings name it */
    bool is_member; /* the cluster lists it */
    uint8_t replica;

    bool is_down;
    bool is_silent;             /* it is down, and connections to it hang instead of being refused */
    bool is_refusing;           /* it is down, and has refused the watcher */
    int64_t down_ms;            /* since when */
    int64_t returned_ms;        /* when it last became usable again; 0: it always was */
    struct routing_pause pause; /* before the next connection */
    uint64_t failed_attempt;    /* the last one */
    uint32_t epoch;             /* connections and routes of an earlier one have ended */
    uint64_t loss;              /* the number of its last lost or failed connection, in routing.losses */
    bool has_closed;            /* the watcher's connection, and has not accepted another one */
    int64_t restart_ms;         /* the last time at which has_closed has changed; 0: never */

    int32_t logins_count;             /* under way, without checks of passwords */
    int64_t login_ms;                 /* when the last of them began */
    bool is_slow;                     /* its last login took long */
    struct routing_pause login_pause; /* after logins without a response */
    uint64_t judged_attempt;          /* logins up to this one no longer lengthen that pause */

    int32_t vote; /* the leader that this node has named at vote_ms, and since first_vote_ms */
    int64_t vote_ms, first_vote_ms;
    int64_t dissent_ms; /* since then it has named another leader than the majority; 0: it does not */
    bool is_outvoted;   /* that has lasted, so it has lost its peers (G-25) */
    bool is_searching;  /* it is outvoted, and keeps starting elections */

    int64_t written_ms;        /* when it last confirmed a write to a partition */
    int64_t stalled_until_ms;  /* until then it counts as leaving such a write unanswered */
    int64_t failed_witness_ms; /* when it has last refused a ROUTING_CONFIRM, or left one unanswered */
};

/* The first write that a partition has taken at a node since that node may have restarted (G-70). */
struct route_replay {
    bool has_ended;
    int32_t node;
    uint64_t losses;  /* routing.losses when the write was sent */
    int64_t ended_ms; /* of its response */
};

/* The way to a partition, or to the metadata. */
struct route {
    int32_t primary;  /* a node. With 0.11 it has accepted a write */
    uint32_t epoch;   /* of that node */
    int64_t named_ms; /* when a node has named it; 0: none has */
    bool is_stale;
    uint32_t turn; /* selects the next node to ask or to try */
    uint32_t view;
    int64_t doubted_ms; /* since then, nodes have named only lower views; 0: they have not */
    struct iggy_partition_context context;
    struct route_replay replay;

    int64_t stalled_until_ms; /* until then new writes fail at once, because the primary answers none */
    int64_t asked_ms;         /* when `witness` was asked for the route because of a stall */
    int32_t witness;

    uint32_t read_turn;        /* 0.11: selects the copy to read while the primary is unknown */
    int64_t late_end, late_ms; /* a copy has stood at this end since then; 0: none has */

    int32_t failures; /* in a row; the next three fields are about them */
    int64_t failed_ms, give_up_ms;
    struct routing_pause pause;
};

/* A login that is under way. */
struct routing_login {
    uint64_t attempt;
    int64_t until_ms; /* then it no longer holds back others; 0: it has ended */
};

struct routing {
    struct routing_node nodes[ROUTING_NODES_MAX]; /* a node's number is its index */
    int32_t nodes_count;
    int32_t members_count; /* 0: the server is alone, or was never reached */
    int32_t last_node;     /* of the last new connection */
    uint32_t version;      /* of the protocol; 0: no node was reached yet */
    bool is_watched;       /* a watcher reconnects to members that are down, so requests need not */
    bool has_failover;     /* other gateways can take over, so an early error is better than a long wait */
    bool is_cut_off;       /* it has lost the cluster log, so other gateways may have taken over */
    bool is_isolated;      /* see routing_on_contact */
    int64_t agreed_ms;     /* when a majority of the members has last named one leader */
    int64_t elected_ms;    /* when a node has last named another leader than before; 0: never */

    uint64_t attempts; /* connections that were begun */
    bool logins_work;  /* false: one login at a time */
    uint64_t probe;    /* the attempt of that login */
    int64_t probe_until_ms;
    struct routing_pause login_pause;
    struct routing_login logins[ROUTING_LOGINS_MAX];
    int64_t spare_ms; /* no LOGIN_SPARE begins before this time */

    uint64_t losses; /* connections that were lost or have failed; each may be a restart of its node */
    uint64_t commit; /* the highest operation on metadata that a login or a change has shown */
    uint64_t group_deletion; /* the operation of the last one in a cluster; 0: none */

    /*
     * How often a login has shown that Iggy was restored or has a new data directory. Sessions that began
     * under a lower count have ended (G-71).
     */
    uint32_t history;

    struct route leader;
    struct cache routes; /* of struct route */
    uint64_t random;
};

/* seeds: 1 to IGGY_NODES_MAX; copied. random: any value; it varies the pauses. */
void routing_init(struct routing *r, const struct iggy_address *seeds, int32_t seeds_count, uint64_t random);
void routing_release(struct routing *r);

/* ---- connections ---- */

/* Which logins wait for others (G-16). */
enum login_rank {
    LOGIN_USUAL,
    LOGIN_URGENT, /* a lease depends on it */
    LOGIN_CHECK,  /* of a Kafka client's password */
    LOGIN_SPARE,  /* another session does the work meanwhile */
};

/* One new connection. */
struct routing_attempt {
    int32_t node;
    enum login_rank rank;
    bool logs_in;     /* false: it continues a session, which costs the server no password hash */
    bool watches;     /* it is the watcher's, which outlasts the epochs of its node */
    uint64_t number;  /* out */
    uint32_t epoch;   /* out */
    int64_t began_ms; /* out */
    uint64_t commit;  /* out: routing.commit when the attempt began */
    uint32_t history; /* out: routing.history when the attempt began */
};

enum routing_result {
    ROUTING_CONNECTED,
    ROUTING_UNREACHABLE, /* the connection was refused or closed */
    ROUTING_TIMED_OUT,   /* the node has neither accepted nor refused the connection */
    ROUTING_UNANSWERED,  /* it has accepted the connection, but not answered the login */
    ROUTING_BUSY,        /* the node takes no login now, for example during an election */
    ROUTING_UNDECIDED,   /* no fault of the node: a wrong password, another version, or a close by us */
};

/* False: not now, ask again soon. After true, report the result with routing_on_attempt. */
MUST_USE bool routing_may_connect(struct routing *r, struct routing_attempt *a, int64_t now_ms);
void routing_on_attempt(struct routing *r, const struct routing_attempt *a, enum routing_result result,
                        int64_t now_ms);

/* A connection that has worked was lost. An election may follow, so logins go one at a time. */
void routing_on_disconnect(struct routing *r, int32_t node);

/*
 * The attempt has made a new session with protocol 0.12, and `commit` is the number of that operation on
 * metadata. True: the server has lost operations, so this function has deleted all cached routes and
 * incremented routing.history.
 */
MUST_USE bool routing_on_login(struct routing *r, const struct routing_attempt *a, uint64_t commit);

/*
 * A change of metadata was stored as this operation, so a later login notices its loss.
 * deletes_group  a primary that lacks it would store a later offset for the old group, so each session names it
 */
void routing_on_change(struct routing *r, uint64_t commit, bool deletes_group);

/* ---- the watcher ---- */

/* Whether the watcher checks this node: a member, a single server, or an address that may be silent. */
bool routing_watches(const struct routing *r, int32_t node);

/* The node has not answered the watcher. It is down, and has a new epoch. */
void routing_on_silence(struct routing *r, int32_t node, int64_t now_ms);

/* The node has closed the watcher's connection, as it does when its process ends. */
void routing_on_close(struct routing *r, int32_t node, int64_t now_ms);

/* As iggy_cluster_restarted. */
uint32_t routing_restarted(const struct routing *r, int64_t since_ms);

/* A single server has answered the watcher. */
void routing_on_ping(struct routing *r, int32_t node, int64_t now_ms);

/* The node has answered GetClusterMetadata. Returns how many nodes of the list have no usable address. */
int32_t routing_on_nodes(struct routing *r, int32_t node, const struct iggy_get_cluster_metadata_res *res,
                         int64_t now_ms);

/* False: no majority of a watched cluster has named one leader for longer than an election takes. */
bool routing_has_quorum(const struct routing *r, int64_t now_ms);
/* The time until the watcher's next check. It is shorter while the nodes elect a leader. */
int64_t routing_watch_ms(const struct routing *r, int64_t now_ms);
/* The members that have answered the watcher lately. */
int32_t routing_members_answering(const struct routing *r, int64_t now_ms);

/* ---- several gateways ---- */

/* As iggy_cluster_may_be_electing and iggy_cluster_reach. */
bool routing_may_be_electing(const struct routing *r, int64_t since_ms, int64_t now_ms);
struct iggy_reach routing_reach(const struct routing *r, int64_t now_ms);

/*
 * As iggy_cluster_set_contact. A gateway that is cut off and lacks most nodes is isolated: its connections
 * end, and only urgent calls are tried.
 */
void routing_on_contact(struct routing *r, enum iggy_contact contact, int64_t now_ms);

/* ---- requests ---- */

enum routing_target {
    ROUTING_TO_ANY,     /* reads of metadata; the leader is preferred */
    ROUTING_TO_LEADER,  /* changes of metadata, and reads that must see all of them */
    ROUTING_TO_PRIMARY, /* of the partition `key` */
    ROUTING_TO_NODE,    /* the watcher's, to `node`; never repeated */
};

/* One request. Zero it, set the first group of fields, and call routing_begin. */
struct routing_call {
    enum routing_target target;
    uint64_t key; /* names the partition; not 0 */
    int32_t node; /* then that of the last step */
    int32_t copy; /* as in struct iggy_request */
    bool writes;
    bool has_context;   /* the caller has chosen the incarnation of the partition */
    bool is_fetch;      /* of several partitions, which the caller groups again after a refusal */
    bool is_patient;    /* it waits for a primary until its deadline */
    bool seeks_write;   /* as in struct iggy_request */
    bool is_urgent;     /* a lease depends on it */
    bool may_poll;      /* a plain poll, which needs no place among Iggy's waits, can replace it (D2-42) */
    bool awaits_replay; /* it is not sent before its partition has taken a write (G-70) */
    struct iggy_replicas replicas; /* as in struct iggy_request */

    uint32_t witnesses, refusers; /* replicas that have answered ROUTING_CONFIRM with a route, and without */
    int64_t witness_until_ms;     /* then the present ROUTING_CONFIRM counts as lost; 0: never */
    uint64_t losses;              /* those of the routing at its last step */
    uint32_t history;             /* routing.history when the call began */
    bool in_doubt; /* a try may have been executed. Repeat it only with its number, in its session */
    bool asks_nodes;
    uint64_t attempts; /* at its beginning */
    int64_t began_ms;
    struct routing_pause pause;
};

enum routing_action {
    ROUTING_SEND,      /* to call->node */
    ROUTING_ASK_ROUTE, /* GetPartitionRoute to call->node; then routing_on_route or routing_on_ask_failed */
    ROUTING_ASK_NODES, /* GetClusterMetadata; then routing_on_nodes or routing_on_ask_failed */
    ROUTING_PROBE, /* a write that stores nothing, to call->node; then routing_on_probe or routing_on_loss */
    ROUTING_CONFIRM, /* GetPartitionRoute to call->node; then routing_on_confirmation */
    ROUTING_WAIT,
    ROUTING_FAIL,
};

struct routing_step {
    enum routing_action action;
    int64_t until_ms;                      /* of ROUTING_WAIT */
    struct iggy_partition_context context; /* of ROUTING_SEND and ROUTING_PROBE, for a call without one */
    bool names_operation; /* of its context. A single server knows each operation that it has shown (G-20) */
};

void routing_begin(const struct routing *r, struct routing_call *c, int64_t now_ms);

/* connected: a bit for each node to which the call's session has a connection that is ready. */
struct routing_step routing_next(struct routing *r, struct routing_call *c, uint64_t connected,
                                 int64_t now_ms);

/*
 * These four return whether the call continues with routing_next.
 * code       Iggy's error code, or 0
 * committed  the response is the result of the execution, so it also decides about earlier tries
 */
MUST_USE bool routing_on_answer(struct routing *r, struct routing_call *c, uint32_t code, bool committed,
                                int64_t now_ms);
/* The response to ROUTING_PROBE. */
MUST_USE bool routing_on_probe(struct routing *r, struct routing_call *c, uint32_t code, int64_t now_ms);
/* The call was sent, and its connection has ended. */
MUST_USE bool routing_on_loss(struct routing *r, struct routing_call *c, int64_t now_ms);
/* code 0: no usable response. */
MUST_USE bool routing_on_ask_failed(struct routing *r, struct routing_call *c, uint32_t code, int64_t now_ms);

/* After ROUTING_CONFIRM; the call continues. res NULL: it has no route; code 0: nor an error. */
void routing_on_confirmation(struct routing *r, struct routing_call *c, uint32_t code,
                             const struct iggy_get_partition_route_res *res, int64_t now_ms);

/* A call that was sent, and has no response. */
struct routing_wait {
    int64_t sent_ms, deadline_ms;
    int64_t heard_ms;  /* the last response on its connection, or else progress towards its delivery */
    bool is_delivered; /* the node's kernel has acknowledged it */
};

enum routing_verdict {
    ROUTING_KEEP,    /* ask again later */
    ROUTING_ABANDON, /* the caller stops waiting, but later writes of its session stay behind this one */
    ROUTING_LOSE,    /* expect no response, and call routing_on_loss; the connection stays */
    ROUTING_RESET,   /* the connection, so that nothing on it is delivered later */
};

/* Ask from the call's deadline on, or from ROUTING_ELECTION_MS after it was sent (G-23). */
MUST_USE enum routing_verdict routing_on_overdue(struct routing *r, const struct routing_call *c,
                                                 const struct routing_wait *w, int64_t now_ms);

/* Whether routing_on_stall applies to this step of the call. */
bool routing_may_stall(const struct routing *r, const struct routing_call *c, enum routing_action action);

struct routing_stall {
    bool has_moved;  /* the partition has another primary: continue as after ROUTING_LOSE */
    bool ends_wait;  /* continue as after ROUTING_ABANDON, and keep asking */
    int32_t witness; /* send GetPartitionRoute to this node, for routing_on_witness; or ROUTING_NO_NODE */
};

/* The node's kernel has the call, which has no response. Ask every ROUTING_STALL_CHECK_MS (G-73). */
MUST_USE struct routing_stall routing_on_stall(struct routing *r, const struct routing_call *c,
                                               int64_t sent_ms, int64_t now_ms);

/* Takes the route only if its view is higher than the known one. */
void routing_on_witness(struct routing *r, uint64_t key, const struct iggy_get_partition_route_res *res,
                        int64_t now_ms);

/* Whether the call must fail instead of waiting, also behind an earlier write, because its partition stalls. */
bool routing_meets_stall(const struct routing *r, const struct routing_call *c, int64_t now_ms);

/* Whether the code refuses only this change of metadata, so that later changes need not wait for it. */
bool routing_is_blocked(const struct routing *r, const struct routing_call *c, uint32_t code);

/* A route of a lower view than the known one counts as a failure. */
void routing_on_route(struct routing *r, uint64_t key, const struct iggy_get_partition_route_res *res,
                      int64_t now_ms);

/* The node has refused this partition of a FetchMessages. */
void routing_on_refusal(struct routing *r, uint64_t key, int32_t node, int64_t now_ms);

/* A read has shown this end, which is below the known one. */
void routing_on_late_copy(struct routing *r, uint64_t key, int64_t end, int64_t now_ms);

/* The member that has this copy (request.h), or ROUTING_NO_NODE. */
int32_t routing_member(const struct routing *r, int32_t copy);

/* Equal for partitions whose reads go to one node now. ROUTING_NO_NODE: the primary is unknown or down. */
int32_t routing_primary(struct routing *r, uint64_t key);

/* Whether the node's answers about this partition are current. Always true with protocol 0.11. */
bool routing_has_replayed(const struct routing *r, uint64_t key, int32_t node);

/* As iggy_router_replayed_ms. */
int64_t routing_replayed_ms(const struct routing *r, uint64_t key);
#endif
