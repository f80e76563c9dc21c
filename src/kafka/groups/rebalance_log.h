/* The log line that says why a group rebalances (D11-120). */
#ifndef KAFKA_GROUPS_REBALANCE_LOG_H
#define KAFKA_GROUPS_REBALANCE_LOG_H

#include "coordinator/coordinator.h"

/* For coordinator_settings.rebalanced; ctx is not used. The whole process has one rate limit. Any thread. */
void rebalance_log(void *ctx, struct str group, const struct rebalance_event *event);
#endif
