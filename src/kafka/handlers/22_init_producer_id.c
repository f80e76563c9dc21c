/*
 * InitProducerId, v0-v5: an id for an idempotent producer.
 *
 * - An id has the instance id in its high 16 bits and 47 random bits below. So no id is used twice, also after a
 *   restart or with a new data directory, and no client can guess the id of another (D10-2).
 * - The id and epoch that v3 and later send are not continued: the response has a new id and epoch 0, as on Kafka. One of them without the other: 42.
 * - Transactions are not served: 35, which a Java client does not retry (D10-3).
 */
#include "backend/backend.h"
#include "base/random.h"
#include "kafka/errors.h"
#include "kafka/missing.h"
#include "kafka/request.h"

#define RANDOM_BITS 47

void init_producer_id_handle(struct request *r) {
    const struct init_producer_id_req *in = init_producer_id_in(r);
    struct init_producer_id_res out = {.error_code = request_refusal(r, STR_NULL),
                                       .producer_id = -1,
                                       .producer_epoch = -1,
                                       .ongoing_txn_producer_id = -1,
                                       .ongoing_txn_producer_epoch = -1};
    if (in->transactional_id.len > 0)
        missing_warn(r, MISSING_TRANSACTIONS);
    if (!out.error_code && in->transactional_id.len > 0)
        out.error_code = KERR_UNSUPPORTED_VERSION;
    else if (!out.error_code &&
             (in->transactional_id.len == 0 || (in->producer_id == -1) != (in->producer_epoch == -1)))
        out.error_code = KERR_INVALID_REQUEST;
    if (!out.error_code) {
        uint64_t random;
        random_fill(&random, sizeof random);
        out.producer_id =
            (int64_t)((uint64_t)r->kafka->settings.instance_id << RANDOM_BITS | random >> (64 - RANDOM_BITS));
        out.producer_epoch = 0;
        backend_producer_issued(r->kafka->settings.backend, out.producer_id);
    }
    init_producer_id_reply(r, &out);
}
