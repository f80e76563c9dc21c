/* This gateway's part in agreeing on views: which view counts, when to propose one, and which to show. */
#ifndef CLUSTER_AGREEMENT_H
#define CLUSTER_AGREEMENT_H

#include "cluster/roster.h"
#include "cluster/view.h"

struct view_agreement {
    struct cluster_view read; /* the one that counts, as far as the list was read */
    struct cluster_view used; /* the last one with only live gateways, and this one unless it stands by */
    int32_t epoch_min;        /* a view with a lower epoch must be replaced */
};

void agreement_init(struct view_agreement *a);

/* Applies any record of the list, in their order, before roster_note. */
void agreement_note(struct view_agreement *a, struct cluster_roster *roster, const struct cluster_record *r);

/* Makes the next view have at least this epoch. */
void agreement_raise(struct view_agreement *a, int32_t epoch_min);

/*
 * The view for this gateway's next HELLO, or with is_leaving for its BYE or standby. True: it is a
 * proposal, because the view that counts no longer fits the roster.
 */
bool agreement_next(const struct view_agreement *a, const struct cluster_roster *roster, bool is_leaving,
                    struct cluster_view *out);

/* Updates `used`. Returns whether it has changed. */
bool agreement_settle(struct view_agreement *a, const struct cluster_roster *roster, bool is_standby);
#endif
