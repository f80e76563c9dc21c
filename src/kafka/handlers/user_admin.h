/*
 * What requests about users, ACLs and credentials have in common. Their work may block, so it runs in the work pool:
 *
 *   handler -> user_admin_start ---------------------------------> run (work pool) -> reply (the request's loop)
 *   handler -> user_admin_start_with_topics -> backend_topics ---> run (work pool) -> reply (the request's loop)
 *
 * All steps use the request's memory, one thread after the other.
 */
#ifndef KAFKA_USER_ADMIN_H
#define KAFKA_USER_ADMIN_H

#include "access/access.h"
#include "access/acls.h"
#include "kafka/request.h"

/* Embedded in the state of a handler. */
struct user_admin {
    struct request *request;
    struct access *access;    /* of the client's user */
    struct acl_topics topics; /* with user_admin_start_with_topics */
    enum status status;       /* set by run; run is not called if the topics could not be listed */
    void (*run)(struct user_admin *u);
    void (*reply)(struct user_admin *u);

    struct op op; /* the rest is user_admin.c's */
    struct work work;
    struct backend_topics list;
};

/* The caller has set run and reply, and zeroed the rest. */
void user_admin_start(struct request *r, struct user_admin *u);
void user_admin_start_with_topics(struct request *r, struct user_admin *u);

/* The error code and error_message for a status of access.h. Static text. */
int16_t user_admin_error(enum status st, struct str *message_out);

/* Finds the users that a filter for principals selects (len -1: all) and that the client may see: all, or only itself. Call it in run. */
MUST_USE enum status user_admin_select(struct user_admin *u, struct str principal,
                                       struct iggy_get_users_res *out);

/* Kafka's number of a mechanism of base/scram_keys.h. */
#define SCRAM_NUMBER(mechanism) ((int8_t)((mechanism) + 1))
#endif
