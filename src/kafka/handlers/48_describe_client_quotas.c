/*
 * DescribeClientQuotas, v0 and v1: there are no quotas, so a valid filter matches nothing (D18-6). Every user
 * may ask, because kafka-configs does so before it shows a user's own SCRAM credentials.
 */
#include "kafka/request.h"

enum quota_match { QUOTA_EXACT, QUOTA_DEFAULT, QUOTA_ANY };
enum quota_entity { QUOTA_USER = 1, QUOTA_CLIENT = 2, QUOTA_IP = 4 };

/* 0: unknown. */
static unsigned entity_of(struct str type) {
    return str_equal(type, STR("user"))        ? QUOTA_USER
           : str_equal(type, STR("client-id")) ? QUOTA_CLIENT
           : str_equal(type, STR("ip"))        ? QUOTA_IP
                                               : 0;
}

static int16_t filter_error(const struct describe_client_quotas_req *in, struct str *message_out) {
    unsigned seen = 0;
    for (int32_t i = 0; i < in->components_count; i++) {
        const struct describe_client_quotas_req_component *c = &in->components[i];
        const unsigned entity = entity_of(c->entity_type);
        if (!entity) {
            *message_out = STR("The entity type must be user, client-id or ip.");
            return c->entity_type.len > 0 ? KERR_UNSUPPORTED_VERSION : KERR_INVALID_REQUEST;
        }

        if (c->match_type < QUOTA_EXACT || c->match_type > QUOTA_ANY ||
            (c->match_type == QUOTA_EXACT) != (c->match.len >= 0)) {
            *message_out = STR("The match type must be 0 with a name, or 1 or 2 without a name.");
            return KERR_INVALID_REQUEST;
        }

        if ((seen & entity) || (entity == QUOTA_IP && in->components_count > 1)) {
            *message_out = STR("A filter may name each entity type once, and ip only alone.");
            return KERR_INVALID_REQUEST;
        }
        seen |= entity;
    }
    return KERR_NONE;
}

void describe_client_quotas_handle(struct request *r) {
    struct describe_client_quotas_res out = {.error_message = STR_NULL};
    out.error_code = filter_error(describe_client_quotas_in(r), &out.error_message);
    out.entries_count = out.error_code ? -1 : 0;
    describe_client_quotas_reply(r, &out);
}
