#include "cluster/view.h"

#include <sys/param.h>

#include "base/le.h"

enum { AT_EPOCH = 1, AT_NODES = 5, NODE_BYTES = 4 };
enum { FLAG_PROPOSAL = 1, FLAG_OLDER = 2, FLAG_RISEN = 4 };

int32_t view_encode(const struct cluster_view *v, bool is_proposal, uint8_t out[VIEW_BYTES_MAX]) {
    assert(v->count >= 0 && v->count <= CLUSTER_GATEWAYS_MAX);
    out[0] = (uint8_t)((is_proposal ? FLAG_PROPOSAL : 0) | (v->has_older ? FLAG_OLDER : 0) |
                       (v->has_risen ? FLAG_RISEN : 0));
    le_set32(out + AT_EPOCH, (uint32_t)v->epoch);

    uint8_t *at = out + AT_NODES;
    for (int32_t i = 0; i < v->count; i++, at += NODE_BYTES)
        le_set32(at, (uint32_t)v->node_ids[i]);
    return (int32_t)(at - out);
}

bool view_decode(struct bytes in, struct cluster_view *out, bool *is_proposal_out) {
    if (in.len < AT_NODES || in.len > VIEW_BYTES_MAX || (in.len - AT_NODES) % NODE_BYTES != 0)
        return false;

    struct cluster_view v = {.epoch = (int32_t)le_get32(in.ptr + AT_EPOCH),
                             .has_older = (in.ptr[0] & FLAG_OLDER) != 0,
                             .has_risen = (in.ptr[0] & FLAG_RISEN) != 0};
    if (v.epoch != -1 && (v.epoch < 0 || v.epoch > CLUSTER_EPOCH_MAX || v.epoch % 2 != 0))
        return false;

    for (const uint8_t *at = in.ptr + AT_NODES; at < in.ptr + in.len; at += NODE_BYTES) {
        const int32_t node_id = (int32_t)le_get32(at);
        if (node_id <= (v.count > 0 ? v.node_ids[v.count - 1] : -1))
            return false;
        v.node_ids[v.count++] = node_id;
    }

    *out = v;
    *is_proposal_out = (in.ptr[0] & FLAG_PROPOSAL) != 0;
    return true;
}

bool view_has(const struct cluster_view *v, int32_t node_id) {
    for (int32_t i = 0; i < v->count; i++)
        if (v->node_ids[i] == node_id)
            return true;
    return false;
}

bool view_equal(const struct cluster_view *a, const struct cluster_view *b) {
    return a->has_older == b->has_older && a->has_risen == b->has_risen && a->count == b->count &&
           memcmp(a->node_ids, b->node_ids, (size_t)a->count * sizeof a->node_ids[0]) == 0;
}

struct cluster_view view_after(const struct cluster_view *v, int32_t epoch_min) {
    assert(v->epoch < CLUSTER_EPOCH_MAX && epoch_min <= CLUSTER_EPOCH_MAX);
    const int32_t epoch = MAX(v->epoch + 1, epoch_min);
    return (struct cluster_view){.epoch = epoch + epoch % 2,
                                 .has_risen = v->has_risen || (v->epoch > 0 && !v->has_older)};
}
