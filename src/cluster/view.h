/*
 * The agreed view: which gateways lead partitions, and the leader epoch. Each record of the list carries its
 * writer's view, or proposes the next one. The first record with a higher epoch counts, so all readers pass
 * through the same views. docs/internals/CLUSTER_LOG.md has the bytes.
 */
#ifndef CLUSTER_VIEW_H
#define CLUSTER_VIEW_H

#include "cluster/cluster.h"

#define VIEW_BYTES_MAX (5 + 4 * CLUSTER_GATEWAYS_MAX)

struct cluster_view {
    int32_t epoch; /* even; -1: there is no view */

    /* Only stored, because gateways of 0.8.0 compare them. */
    bool has_older; /* a member ran a release without views */
    bool has_risen; /* an earlier view has shown clients an epoch above 0 */

    int32_t count;
    int32_t node_ids[CLUSTER_GATEWAYS_MAX]; /* rising */
};
#define VIEW_NONE ((struct cluster_view){.epoch = -1})

/* Returns the number of bytes. */
int32_t view_encode(const struct cluster_view *v, bool is_proposal, uint8_t out[VIEW_BYTES_MAX]);

/* False: the bytes are no view. */
MUST_USE bool view_decode(struct bytes in, struct cluster_view *out, bool *is_proposal_out);

bool view_has(const struct cluster_view *v, int32_t node_id);

/* Whether all but the epoch is equal. */
bool view_equal(const struct cluster_view *a, const struct cluster_view *b);

/* A view without members that may follow v, with an epoch of at least epoch_min. */
struct cluster_view view_after(const struct cluster_view *v, int32_t epoch_min);
#endif
