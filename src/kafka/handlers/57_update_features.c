/*
 * UpdateFeatures, v0-v2: only the level that a feature has is accepted. As on Kafka, one refused update fails
 * the whole request (D18-8).
 */
#include "kafka/admin.h"
#include "kafka/features.h"

enum upgrade_type { FEATURE_UPGRADE = 1, FEATURE_SAFE_DOWNGRADE, FEATURE_UNSAFE_DOWNGRADE };

/* NULL: the update is accepted. */
static const char *update_problem(const struct update_features_req_update *update) {
    if (update->upgrade_type < FEATURE_UPGRADE || update->upgrade_type > FEATURE_UNSAFE_DOWNGRADE)
        return "The upgrade type is unknown.";

    for (size_t i = 0; i < COUNT_OF(kafka_features); i++)
        if (str_equal(update->feature, str_of(kafka_features[i].name)))
            return update->max_version_level == kafka_features[i].level
                       ? NULL
                       : "This server cannot change the level of a feature.";
    return "The request names a feature that this server does not have.";
}

void update_features_handle(struct request *r) {
    const struct update_features_req *in = update_features_in(r);
    const int16_t refusal = request_refusal(r, STR_NULL);
    struct update_features_res out = {
        .error_code = refusal,
        .error_message = refusal_text(refusal),
        .results = request_array(r, struct update_features_res_result, in->feature_updates_count)};
    if (!out.results)
        return;

    for (int32_t i = 0; !out.error_code && i < in->feature_updates_count; i++) {
        const char *problem = update_problem(&in->feature_updates[i]);
        out.results[i] =
            (struct update_features_res_result){in->feature_updates[i].feature, KERR_NONE, STR_NULL};
        if (problem) {
            out.error_code = KERR_INVALID_UPDATE_VERSION;
            out.error_message = str_of(problem);
        }
    }

    out.results_count = out.error_code ? 0 : in->feature_updates_count;
    update_features_reply(r, &out);
}
