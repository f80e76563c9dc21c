/* The features that ApiVersions lists (KIP-584, B-35). Each has one level, which cannot be changed. */
#ifndef KAFKA_FEATURES_H
#define KAFKA_FEATURES_H

#include "base/base.h"

/* Never add transaction.version: clients would skip the requests that refuse a transaction. */
static const struct kafka_feature {
    const char *name;
    int16_t level;
} kafka_features[] = {
    {"group.version", 1}, /* the consumer protocol (KIP-848) */
    /* 4.0-IV3, the level of the first Kafka with that protocol. Consoles show it as the server's version. */
    {"metadata.version", 25},
};
#endif
