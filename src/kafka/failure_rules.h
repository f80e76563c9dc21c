/* How serious each Kafka error code is for the operator, and its usual cause (B-70). Any thread. */
#ifndef KAFKA_FAILURE_RULES_H
#define KAFKA_FAILURE_RULES_H

#include "kafka/api.h"

enum severity {
    SEVERITY_NONE,      /* a step of the protocol, or an answer that ordinary clients expect */
    SEVERITY_TRANSIENT, /* a retry can cure it; only shown as the client's last error */
    SEVERITY_INFO,      /* the client usually recovers by itself; also logged at level info */
    SEVERITY_WARNING,   /* the application fails; also a warning, and listed as a refusal */
};

/* The texts are static, or NULL. */
struct failure_rule {
    enum severity severity;
    const char *cause, *setting;
};

struct failure_rule failure_rule_of(const struct api *api, int16_t code);

/* What a code means on this broker, if neither its rule nor the handler has a cause. Static; "": not known. */
const char *failure_general_cause(int16_t code);
#endif
