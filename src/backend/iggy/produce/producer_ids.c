#include "backend/iggy/produce/producer_ids.h"

#include "backend/iggy/produce/produce.h"
#include "net/loop.h"

#define INDEX_BITS   20
#define INDEX_LAST   (((uint64_t)1 << INDEX_BITS) - 1) /* not an id: all are used */
#define INDEX_RENEW  (INDEX_LAST / 2)
#define SESSION_BITS (63 - INDEX_BITS) /* Kafka's ids are positive */

void producer_ids_use(struct producer_ids *ids, uint64_t session) {
    if (session >> SESSION_BITS == 0)
        atomic_store(&ids->next, session << INDEX_BITS);
}

static void renew_on_connected(struct op *op) {
    struct producer_ids *ids = container_of(op, struct producer_ids, login.op);
    if (op->status == ST_OK)
        producer_ids_use(ids, ids->login.session);
    iggy_writer_close(ids->login.writer);
    atomic_store(&ids->renewing, NULL);
}

static void producer_ids_renew(struct producer_ids *ids, struct bridge_loop *l) {
    struct bridge_loop *none = NULL;
    if (!atomic_compare_exchange_strong(&ids->renewing, &none, l))
        return;
    ids->login = (struct iggy_request){.deadline_ms = loop_now_ms(l->loop) + CALL_MS,
                                       .writer = iggy_writer_new(l->router)};
    if (!ids->login.writer) {
        atomic_store(&ids->renewing, NULL);
        return;
    }
    bridge_call(l, &ids->login, IGGY_LOG_IN, NULL, renew_on_connected);
}

void producer_ids_stop(struct producer_ids *ids, struct bridge_loop *l) {
    if (atomic_load(&ids->renewing) == l)
        op_cancel(&ids->login.op);
}

enum status iggy_producer_id_op(struct backend *b, int64_t *out) {
    struct producer_ids *ids = &bridge_of(b)->producer_ids;
    uint64_t id = atomic_load(&ids->next), index;
    do {
        index = id & INDEX_LAST;
        if (id == 0)
            return ST_UNSUPPORTED;
    } while (index < INDEX_LAST && !atomic_compare_exchange_weak(&ids->next, &id, id + 1));
    if (index >= INDEX_RENEW)
        producer_ids_renew(ids, bridge_here(bridge_of(b)));
    if (index == INDEX_LAST)
        return ST_UNAVAILABLE;
    *out = (int64_t)id;
    return ST_OK;
}
