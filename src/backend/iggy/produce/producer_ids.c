#include "backend/iggy/produce/producer_ids.h"

#include "net/loop.h"

#define INDEX_BITS   20
#define INDEX_LAST   (((uint64_t)1 << INDEX_BITS) - 1) /* not an id: all are used */
#define INDEX_RENEW  (INDEX_LAST / 2)
#define SESSION_BITS (63 - INDEX_BITS) /* Kafka's ids are positive */

void producer_ids_use(struct producer_ids *ids, uint64_t session) {
    if (session >> SESSION_BITS == 0)
        atomic_store(&ids->next, session << INDEX_BITS);
}

static void renew_on_gone(struct closing *c) {
    atomic_store(&container_of(c, struct producer_ids, closing)->renewing, NULL);
}

static void renew_on_connected(struct op *op) {
    struct producer_ids *ids = container_of(op, struct producer_ids, wait.op);
    if (op->status == ST_OK)
        producer_ids_use(ids, iggy_client_session(ids->client));
    ids->closing.closed = renew_on_gone;
    bridge_client_close(atomic_load(&ids->renewing), ids->client, &ids->closing);
}

static void producer_ids_renew(struct producer_ids *ids, struct bridge_loop *l) {
    struct bridge_loop *none = NULL;
    if (!atomic_compare_exchange_strong(&ids->renewing, &none, l))
        return;
    ids->client = bridge_client_new(l, 1, l->bridge->answers);
    if (!ids->client) {
        atomic_store(&ids->renewing, NULL);
        return;
    }
    ids->wait = (struct iggy_wait){.deadline_ms = loop_now_ms(l->loop) + CALL_MS};
    op_init(&ids->wait.op, l->loop, renew_on_connected);
    iggy_client_connect(ids->client, &ids->wait);
}

void producer_ids_stop(struct producer_ids *ids, struct bridge_loop *l) {
    if (atomic_load(&ids->renewing) == l)
        op_cancel(&ids->wait.op);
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
