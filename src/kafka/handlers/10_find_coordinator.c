/*
 * FindCoordinator, v0-v6: the broker that coordinates a group, or 15 while no broker does (D11-1).
 *
 * - v4 asks for several keys at once (KIP-699). Repeated ones are answered repeatedly, as on Kafka.
 * - Transactions (key type 1) get 53, which no client retries. Share groups and other types get 42 (D11-2).
 */
#include "kafka/brokers.h"

#define SEVERAL_KEYS_FROM 4

enum key_type { KEY_GROUP = 0, KEY_TRANSACTION = 1 };

static struct find_coordinator_res_coordinator coordinator_of(const struct request *r, struct str key) {
    struct broker broker;
    const int8_t type = find_coordinator_in(r)->key_type;
    struct find_coordinator_res_coordinator out = {.key = key, .node_id = -1, .port = -1};
    if (type == KEY_TRANSACTION) {
        out.error_code = KERR_TRANSACTIONAL_ID_AUTHORIZATION_FAILED;
        out.error_message = STR("Transactions are not supported.");
    } else if (type != KEY_GROUP) {
        out.error_code = KERR_INVALID_REQUEST;
        out.error_message = STR("Only groups have a coordinator here.");
    } else if ((out.error_code = request_refusal(r, key))) {
        out.error_message = refusal_text(out.error_code);
    } else if (!broker_of_group(r, key, &broker)) {
        out.error_code = KERR_COORDINATOR_NOT_AVAILABLE;
        out.error_message = STR("The coordinator is not available.");
    } else {
        out.node_id = broker.node_id;
        out.host = broker.host;
        out.port = broker.port;
        out.error_message = r->version < SEVERAL_KEYS_FROM ? STR("NONE") : STR(""); /* as on Kafka */
    }
    return out;
}

void find_coordinator_handle(struct request *r) {
    const struct find_coordinator_req *in = find_coordinator_in(r);
    const struct strs *keys = &in->coordinator_keys;
    struct find_coordinator_res out = {0};
    if (r->version < SEVERAL_KEYS_FROM) {
        const struct find_coordinator_res_coordinator one = coordinator_of(r, in->key);
        out = (struct find_coordinator_res){.error_code = one.error_code,
                                            .error_message = one.error_message,
                                            .node_id = one.node_id,
                                            .host = one.host,
                                            .port = one.port};
    } else {
        out.coordinators = request_array(r, struct find_coordinator_res_coordinator, keys->count);
        if (!out.coordinators)
            return;
        for (; out.coordinators_count < keys->count; out.coordinators_count++)
            out.coordinators[out.coordinators_count] = coordinator_of(r, keys->items[out.coordinators_count]);
    }
    find_coordinator_reply(r, &out);
}
