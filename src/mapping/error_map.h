/* Translates Iggy's error codes to statuses. kafka/errors.c translates statuses to Kafka's codes. Any thread. */
#ifndef MAPPING_ERROR_MAP_H
#define MAPPING_ERROR_MAP_H

#include "base/base.h"

/* The kind of request that got the code. */
enum iggy_call_kind {
    IGGY_CALL_SEND,
    IGGY_CALL_READ,    /* polls and lookups */
    IGGY_CALL_ADMIN,   /* create, delete, change and look up topics */
    IGGY_CALL_OFFSETS, /* store, get and delete the offsets of groups, and create a group for them */
};

/*
 * ST_OK           code 0, and 59 for changes: the server had already handled the request, but the response was lost
 * ST_UNAVAILABLE  the server did nothing; for reads, also if that is unknown. The client can retry
 * ST_TIMED_OUT    the server may have handled a send or a change
 * ST_NO_GROUP     the group or its stored offset does not exist
 * ST_IO           the server's disk is full or fails; also an unknown code for a send or for offsets. The client can retry
 * ST_REFUSED      unknown codes for other calls, among others
 */
enum status iggy_status_of(uint32_t code, enum iggy_call_kind call);

/* A static sentence for the client whose change of a topic has ST_POLICY for this code. NULL for other codes. */
const char *iggy_policy_reason(uint32_t code);
#endif
