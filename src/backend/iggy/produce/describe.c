/* backend_producers: looks up the topics of all parts at the same time, and answers from seen_producers.h. */
#include "backend/iggy/metadata/topic_metadata.h"
#include "backend/iggy/produce/produce.h"
#include "backend/iggy/produce/seen_producers.h"
#include "net/loop.h"
#include "net/op_join.h"

struct producers_lookup {
    struct topic_lookup lookup;
    struct producers_listing *listing;
    struct backend_producers_part *part;
};

/* In the arena of the call. */
struct producers_listing {
    struct backend_producers *call;
    struct seen_producers *seen;
    struct op_join join; /* of the lookups */
    struct producers_lookup lookups[];
};

static void listing_advance(struct producers_listing *listing) {
    if (op_join_arrive(&listing->join))
        op_complete(&listing->call->op, ST_OK);
}

static void listing_on_metadata(struct op *op) {
    struct producers_lookup *one = container_of(op, struct producers_lookup, lookup.op);
    struct producers_listing *listing = one->listing;
    struct topic_metadata *m = op->status ? NULL : one->lookup.metadata;

    pthread_mutex_lock(&listing->seen->lock);
    if (!m)
        one->part->status = op->status;
    else if ((uint32_t)one->part->partition >= m->partitions_count)
        one->part->status = ST_NOT_FOUND;
    else
        one->part->status =
            seen_producers_list(listing->seen, m->name, &m->facts.id, listing->call->arena, one->part);
    pthread_mutex_unlock(&listing->seen->lock);

    metadata_unref(m);
    listing_advance(listing);
}

void iggy_producers_op(struct backend *b, struct backend_producers *call) {
    struct bridge_loop *l = bridge_here(bridge_of(b));
    struct producers_listing *listing =
        arena_take(call->arena, sizeof *listing + (size_t)call->parts_count * sizeof listing->lookups[0]);
    op_start(&call->op, NULL);
    if (!listing) {
        PARTS_FAIL(call, ST_NO_MEMORY);
        op_complete(&call->op, ST_OK);
        return;
    }

    *listing = (struct producers_listing){.call = call, .seen = l->bridge->seen_producers};
    op_join_init(&listing->join);
    for (int32_t i = 0; i < call->parts_count; i++) {
        struct producers_lookup *one = &listing->lookups[i];
        if (call->parts[i].status)
            continue;

        *one = (struct producers_lookup){.listing = listing, .part = &call->parts[i]};
        one->lookup = (struct topic_lookup){.name = one->part->topic,
                                            .id = one->part->id,
                                            .newer_than_ms = loop_now_ms(l->loop),
                                            .deadline_ms = call->deadline_ms,
                                            .use = {call->user, ACTION_POLL}};
        op_join_add(&listing->join);
        topic_look_up(l, &one->lookup, listing_on_metadata);
    }
    listing_advance(listing);
}
