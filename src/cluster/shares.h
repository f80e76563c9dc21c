/* Which gateway should hold which slot. Gateways that have read the same list get the same plan. */
#ifndef CLUSTER_SHARES_H
#define CLUSTER_SHARES_H

#include "cluster/roster.h"

/*
 * Gives each vacant slot to a gateway with the fewest, then moves held slots until the shares differ by at
 * most one. out: for each slot an index into `live`; -1: no live gateway holds the slot or can take it.
 */
void shares_plan(const struct roster_row *const *live, int32_t count, uint16_t vacant,
                 int32_t out[CLUSTER_SLOTS]);
#endif
