/* The other gateways, as the records of the list show them. A twin is another start with the same node id. */
#ifndef CLUSTER_ROSTER_H
#define CLUSTER_ROSTER_H

#include "cluster/context.h"
#include "cluster/format.h"

#define ROSTER_ROWS_MAX 256

enum roster_state {
    ROSTER_JOINING, /* has sent only JOIN */
    ROSTER_UNSURE,  /* known from records of unknown age */
    ROSTER_LIVE,
    ROSTER_STANDBY, /* sends JOIN again, and refuses all slots */
    ROSTER_GONE,    /* stopped, silent, or replaced by a twin */
};

struct roster_row {
    struct cluster_gateway gateway; /* node id -1: known only as the owner of a slot */
    void *memory;                   /* owned; the listeners and their texts */
    enum roster_state state;
    uint64_t incarnation, serial;
    int64_t joined;
    int64_t heard_ms; /* the silence counts from here */
    int64_t read_ms;  /* when its last record was read */
    uint16_t sent_ms; /* of that record */
    uint16_t held, refused;
    int32_t reach;      /* the nodes of Iggy that it surely reaches */
    bool has_left;      /* with BYE */
    bool is_after_view; /* its last record follows the one that began the present view */
};

struct cluster_roster {
    struct cluster_context *context;
    struct roster_row self, rows[ROSTER_ROWS_MAX];
    int32_t rows_count;
    bool has_changed; /* the set of live or standby gateways; the caller resets this */
};

void roster_release(struct cluster_roster *roster);

/* Copies the listeners and the rack from a record's body. ST_NO_MEMORY. */
MUST_USE enum status roster_row_describe(struct roster_row *row, struct bytes body);

/* Whether `a` keeps the node id against its twin `b`, once both have sent HELLO. */
bool roster_row_outranks(const struct roster_row *a, const struct roster_row *b);

/* The row of an incarnation; a new one is ROSTER_JOINING. NULL: all rows are live. */
struct roster_row *roster_row_of(struct cluster_roster *roster, uint64_t incarnation);

/* Apply a gateway's newest record. is_fresh: the record follows one of this gateway. */
void roster_note(struct cluster_roster *roster, struct roster_row *row, const struct cluster_record *r,
                 bool is_fresh);

/* excused_ms do not count as silence, but leave a gateway with views at most left_ms until its expiry. */
void roster_excuse(struct cluster_roster *roster, int64_t excused_ms, int64_t left_ms);

/* The list was read up to an own record from sent_ms. */
void roster_expire(struct cluster_roster *roster, int64_t sent_ms);

/* The row with the listeners of a node id: the live one, or else the last one. NULL: none. */
const struct roster_row *roster_find(const struct cluster_roster *roster, int32_t node_id);

/* The first time after after_ms at which a gateway's silence reaches its limit; INT64_MAX: never. */
int64_t roster_expiry_ms(const struct cluster_roster *roster, int64_t after_ms);

/* Whether a slot's last owner may still have a lease. The silence of an unknown owner begins now. */
bool roster_may_hold(struct cluster_roster *roster, uint64_t incarnation, int32_t slot);

/* The slots that other gateways hold or may hold. */
uint16_t roster_held(const struct cluster_roster *roster);

/* This gateway and the live ones, by node id; returns their number. */
int32_t roster_live(const struct cluster_roster *roster, const struct roster_row *out[CLUSTER_GATEWAYS_MAX]);
#endif
