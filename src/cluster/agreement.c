#include "cluster/agreement.h"

void agreement_init(struct view_agreement *a) {
    *a = (struct view_agreement){.read = VIEW_NONE, .used = VIEW_NONE};
}

void agreement_raise(struct view_agreement *a, int32_t epoch_min) {
    a->epoch_min = MAX(a->epoch_min, MIN(epoch_min, CLUSTER_EPOCH_MAX));
}

void agreement_note(struct view_agreement *a, struct cluster_roster *roster, const struct cluster_record *r) {
    struct cluster_view view;
    bool is_proposal;
    if (!view_decode(r->view, &view, &is_proposal))
        return;

    if (view.epoch > a->read.epoch) {
        a->read = view;
        for (int32_t i = 0; i < roster->rows_count; i++)
            roster->rows[i].is_after_view = false;
    } else if (view.epoch == a->read.epoch && !is_proposal && !view_equal(&view, &a->read)) {
        /* The writer has read other records, for example before the list lost its tail. */
        agreement_raise(a, view.epoch + 1);
    }
}

/*
 * Gateways notice a silence at slightly different times. So a gateway that a view has left out returns only
 * with a later HELLO.
 */
bool agreement_next(const struct view_agreement *a, const struct cluster_roster *roster, bool is_leaving,
                    struct cluster_view *out) {
    *out = a->read;
    if (a->read.epoch >= CLUSTER_EPOCH_MAX)
        return false;

    const struct roster_row *live[CLUSTER_GATEWAYS_MAX];
    struct cluster_view next = view_after(&a->read, a->epoch_min);
    for (int32_t i = 0, count = roster_live(roster, live); i < count; i++) {
        const int32_t node_id = live[i]->gateway.node_id;
        const bool is_self = live[i] == &roster->self;
        if (is_self ? is_leaving : !view_has(&a->read, node_id) && !live[i]->is_after_view)
            continue;

        next.node_ids[next.count++] = node_id;
    }

    struct cluster_view same = next;
    same.has_risen = a->read.has_risen;
    if (a->read.epoch >= a->epoch_min && view_equal(&same, &a->read))
        return false;

    *out = next;
    return true;
}

bool agreement_settle(struct view_agreement *a, const struct cluster_roster *roster, bool is_standby) {
    const struct roster_row *live[CLUSTER_GATEWAYS_MAX];
    int32_t known = 0;
    for (int32_t i = 0, count = roster_live(roster, live); i < count; i++)
        known += view_has(&a->read, live[i]->gateway.node_id);

    if (a->read.epoch == a->used.epoch || a->read.epoch < a->epoch_min || known < a->read.count ||
        !(is_standby ? known > 0 : view_has(&a->read, roster->self.gateway.node_id)))
        return false;

    ASSERT_ALWAYS(a->read.epoch > a->used.epoch);
    a->used = a->read;
    return true;
}
