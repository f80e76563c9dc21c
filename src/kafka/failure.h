/*
 * Reports the errors that a client gets, for all APIs: to the log, to the list of refusals, and as the
 * client's last error (B-70). The errors, and their topic or group, are read from the response by its schema.
 */
#ifndef KAFKA_FAILURE_H
#define KAFKA_FAILURE_H

#include "base/base.h"

struct request;

/* What a handler knows of an error, and the response does not say. Texts live as long as the request. */
struct failure_details {
    const int16_t *code; /* the field of the response that is meant; NULL: each one */
    int16_t error;       /* only the fields with this error code are meant; 0: with any */
    struct str cause;    /* empty: the response's error_message, or a general text */
    const char *setting; /* static; the one that refuses the request; NULL: not known */
    struct str group;    /* of failure_keep_group */
    struct str topic;    /* empty: the one that the response names */
    bool creates_topics; /* a Metadata request that creates its missing topics */
};

/* On the handler's loop, as is the next function. response: a struct of the API's response schema. */
void failures_report(struct request *r, int16_t version, const void *response);

/* Copies the group's id for the report. Call this before request_detach_frame. */
void failure_keep_group(struct request *r, struct str group);
#endif
