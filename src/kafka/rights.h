/*
 * What the user of a request may do, apart from rights on the topics of the request, which the backends check (backend/backend.h). Without logins everything is
 * allowed. Any thread.
 */
#ifndef KAFKA_RIGHTS_H
#define KAFKA_RIGHTS_H

#include "base/base.h"

struct access_user;
struct backend_topic;
struct explanation;
struct kafka;
struct request;

/* The column `needs` of api.def. */
enum right {
    RIGHT_NONE,          /* only rights on topics */
    RIGHT_EACH_RESOURCE, /* the handler calls right_refusal for each resource of the request */
    RIGHT_USE_GROUPS,
    RIGHT_DESCRIBE_GROUPS,
    RIGHT_READ_GROUP_SETTINGS,
    RIGHT_DELETE_GROUPS,
    RIGHT_CONFIGURE_GROUPS,
    RIGHT_CREATE_TOPICS,
    RIGHT_READ_NEW_SETTINGS, /* of a topic that the request creates */
    RIGHT_SEND,              /* to send to at least one topic, or IdempotentWrite */
    RIGHT_READ_SERVER,
    RIGHT_READ_SERVER_SETTINGS,
    RIGHT_CHANGE_SERVER,
    RIGHT_ALTER_CLUSTER, /* Kafka's Alter on the cluster, which also manages users */
    RIGHT_READ_USERS,
    RIGHT_MANAGE_USERS,
};

/*
 * The error code of a request without the right that api.def names; KERR_NONE: it is allowed. A handler calls this first.
 * name  the group or new topic that the request is about; len -1: none. A request about several needs one call for each
 */
int16_t request_refusal(const struct request *r, struct str name);
int16_t right_refusal(const struct request *r, enum right right, struct str name); /* for any other right */

/* The same decision without a request, for the console. Statuses as access_ask. */
MUST_USE enum status right_of_user(struct kafka *k, const struct access_user *user, enum right right,
                                   struct str name);

/* Why right_refusal refuses the request's user. False: it does not, and `out` is not set. */
bool right_explain(const struct request *r, enum right right, struct str name, struct explanation *out);

/* Whether ACLs decide about the request: the client is a user of the embedded log. */
bool request_has_acls(const struct request *r);

/* Kafka's error_message for such an error code. */
struct str refusal_text(int16_t code);

/* Authorized operations for a response: a bit for each operation that the user may do. */
#define OPERATIONS_NOT_ASKED INT32_MIN
int32_t operations_on_topic(const struct request *r, const struct backend_topic *t);
int32_t operations_on_missing_topic(const struct request *r, struct str name);
int32_t operations_on_group(const struct request *r, struct str group);
int32_t operations_on_cluster(const struct request *r);
#endif
