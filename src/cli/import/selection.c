/* Which topics and groups an import takes. */
#include <fnmatch.h>

#include "base/internal_topics.h"
#include "cli/import/run.h"

/* Platforms keep writing to these. The topics of ksqlDB, MSK Connect and schema registries hold users' data. */
static const char *const platform_topics[] = {
    "__amazon_msk_canary*",
    "__CruiseControlMetrics",
    "__KafkaCruiseControl*",
    "strimzi.cruisecontrol.*",
    "__strimzi[-_]*",
    "_confluent-command",
    "_confluent-controlcenter-*",
    "_confluent-link-metadata",
    "_confluent-metrics",
    "_confluent-monitoring",
    "_confluent-telemetry-metrics",
    "_confluent-tier-state",
    "_confluent_balancer_*",
    "_redpanda.audit_log",
    "_redpanda_e2e_probe",
};

bool job_excludes_by_default(const struct import_job *job, const char *topic) {
    for (size_t i = 0; !job->topics && i < COUNT_OF(platform_topics); i++)
        if (fnmatch(platform_topics[i], topic, 0) == 0)
            return true;
    return false;
}

bool job_selects_topic(const struct import_job *job, const char *name) {
    return (!job->topics || name_pattern_matches(job->topics, name)) &&
           !topic_name_is_internal(str_of(name)) && !name_pattern_matches(job->excluded_topics, name) &&
           !job_excludes_by_default(job, name);
}

bool job_selects_group(const struct import_job *job, const char *name) {
    return (!job->groups || name_pattern_matches(job->groups, name)) &&
           !name_pattern_matches(job->excluded_groups, name);
}
