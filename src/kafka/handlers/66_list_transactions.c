/* ListTransactions, v0-v2: there are no transactions, so only the filters are checked (D18-5). */
#include "kafka/pattern.h"
#include "kafka/request.h"

#define STATES \
    STR("Empty,Ongoing,PrepareCommit,PrepareAbort,CompleteCommit,CompleteAbort,Dead,PrepareEpochFence")

static bool pattern_is_invalid(struct str text) {
    struct pattern *pattern = NULL;
    const char *problem;
    const enum status st = text.len > 0 ? pattern_new(text, false, &pattern, &problem) : ST_OK;
    pattern_free(pattern);
    return st == ST_INVALID;
}

void list_transactions_handle(struct request *r) {
    const struct list_transactions_req *in = list_transactions_in(r);
    struct strs unknown = {.items = request_array(r, struct str, in->state_filters.count)};
    if (!unknown.items)
        return;

    for (int32_t i = 0; i < in->state_filters.count; i++)
        if (!str_list_has(STATES, in->state_filters.items[i]))
            unknown.items[unknown.count++] = in->state_filters.items[i];

    struct list_transactions_res out = {.unknown_state_filters = unknown};
    if (pattern_is_invalid(in->transactional_id_pattern))
        out.error_code = KERR_INVALID_REGULAR_EXPRESSION;
    list_transactions_reply(r, &out);
}
