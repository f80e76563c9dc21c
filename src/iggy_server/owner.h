/* The owner under which the store keeps the offsets of an Iggy consumer. */
#ifndef IGGY_SERVER_OWNER_H
#define IGGY_SERVER_OWNER_H

#include <stdio.h>

#include "base/base.h"
#include "iggy/iggy.h"

#define OFFSET_OWNER_BYTES 16

/* "c" and the number of a consumer, "g" or "x" and the id of a group or external group. Owners that are Kafka groups begin differently. */
static inline struct str offset_owner(char buffer[OFFSET_OWNER_BYTES], uint8_t consumer_kind,
                                      uint32_t number) {
    char kind = consumer_kind == IGGY_CONSUMER_GROUP ? 'g' : consumer_kind == IGGY_EXTERNAL_GROUP ? 'x' : 'c';
    int len = snprintf(buffer, OFFSET_OWNER_BYTES, "%c%u", kind, (unsigned)number);
    return (struct str){buffer, len};
}

/* Whether the owner is an Iggy consumer or group. The others are external groups, and Kafka's. */
static inline bool offset_owner_polls(struct str owner) {
    return owner.len > 1 && owner.len < OFFSET_OWNER_BYTES && (owner.ptr[0] == 'c' || owner.ptr[0] == 'g');
}
#endif
