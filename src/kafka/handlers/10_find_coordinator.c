/*
 * FindCoordinator, v0-v6: the broker that coordinates a group, or 15 while no broker does (D11-1).
 *
 * - v4 asks for several keys at once (KIP-699). Repeated ones are answered repeatedly, as on Kafka.
 * - Transactions (key type 1) get 53, which no client retries. Share groups and other types get 42 (D11-2).
 * - A request for one group waits for a takeover that is under way. Otherwise the client would retry at the dead
 *   gateway with growing pauses, and some clients give up their assignment after a few tries.
 */
#include "backend/coordination.h"
#include "kafka/brokers.h"
#include "kafka/missing.h"
#include "net/loop.h"
#include "net/timer.h"

#define SEVERAL_KEYS_FROM 4
#define TAKEOVER_WAIT_MS  4000
#define TAKEOVER_POLL_MS  25

enum key_type { KEY_GROUP = 0, KEY_TRANSACTION = 1, KEY_SHARE = 2 };

static struct find_coordinator_res_coordinator coordinator_of(struct request *r, struct str key) {
    struct broker broker;
    const int8_t type = find_coordinator_in(r)->key_type;
    struct find_coordinator_res_coordinator out = {.key = key, .node_id = -1, .port = -1};
    if (type == KEY_TRANSACTION) {
        out.error_code = KERR_TRANSACTIONAL_ID_AUTHORIZATION_FAILED;
        out.error_message = STR("Transactions are not supported.");
        missing_warn(r, MISSING_TRANSACTIONS);
    } else if (type != KEY_GROUP) {
        out.error_code = KERR_INVALID_REQUEST;
        out.error_message = STR("Only groups have a coordinator here.");
        missing_warn(r, type == KEY_SHARE ? MISSING_SHARE_GROUPS : MISSING_NOTHING);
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

static void find_coordinator_answer(struct request *r) {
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

/* ---- waiting for a takeover ---- */

struct takeover_wait {
    struct timer timer;
    struct request *request;
};

static bool takeover_is_awaited(const struct request *r) {
    const struct find_coordinator_req *in = find_coordinator_in(r);
    struct coordination *c = r->kafka->settings.backend->coordination;
    const bool has_list = r->version >= SEVERAL_KEYS_FROM;
    if (!coordination_is_cluster(c) || in->key_type != KEY_GROUP ||
        (has_list && in->coordinator_keys.count != 1))
        return false;

    return loop_now_ms(r->loop) < r->arrived_ms + TAKEOVER_WAIT_MS && request_has_client(r) &&
           !request_must_end(r) && c->is_moving(c, has_list ? in->coordinator_keys.items[0] : in->key);
}

static void takeover_on_poll(struct timer *t) {
    struct request *r = container_of(t, struct takeover_wait, timer)->request;
    if (!takeover_is_awaited(r) ||
        timer_set(loop_timers(r->loop), t, takeover_on_poll, loop_now_ms(r->loop) + TAKEOVER_POLL_MS))
        find_coordinator_answer(r);
}

void find_coordinator_handle(struct request *r) {
    struct takeover_wait *wait = request_array(r, struct takeover_wait, 1);
    if (!wait)
        return;

    wait->request = r;
    takeover_on_poll(&wait->timer);
}
