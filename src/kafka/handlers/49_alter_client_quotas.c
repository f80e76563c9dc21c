/* AlterClientQuotas, v0 and v1: there are no quotas, so removals succeed and other changes get 42 (D18-6). */
#include "kafka/admin.h"
#include "kafka/missing.h"

static bool sets_quota(const struct alter_client_quotas_req_entry *entry) {
    for (int32_t i = 0; i < entry->ops_count; i++)
        if (!entry->ops[i].remove)
            return true;
    return false;
}

void alter_client_quotas_handle(struct request *r) {
    const struct alter_client_quotas_req *in = alter_client_quotas_in(r);
    const int16_t refusal = request_refusal(r, STR_NULL);
    struct alter_client_quotas_res out = {
        .entries = request_array(r, struct alter_client_quotas_res_entry, in->entries_count),
        .entries_count = in->entries_count};
    if (!out.entries)
        return;

    for (int32_t e = 0; e < in->entries_count; e++) {
        const struct alter_client_quotas_req_entry *asked = &in->entries[e];
        struct alter_client_quotas_res_entity *entity =
            request_array(r, struct alter_client_quotas_res_entity, asked->entity_count);
        if (!entity)
            return;
        for (int32_t i = 0; i < asked->entity_count; i++)
            entity[i] = (struct alter_client_quotas_res_entity){asked->entity[i].entity_type,
                                                                asked->entity[i].entity_name};

        out.entries[e] = (struct alter_client_quotas_res_entry){refusal, refusal_text(refusal), entity,
                                                                asked->entity_count};
        if (!refusal && sets_quota(asked)) {
            out.entries[e].error_code = KERR_INVALID_REQUEST;
            out.entries[e].error_message = STR("This server does not support quotas.");
            missing_warn(r, MISSING_QUOTAS);
        }
    }
    alter_client_quotas_reply(r, &out);
}
