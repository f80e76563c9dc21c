/* What a user of the embedded log may do, on both ports (D13-34). No I/O, no lock, no allocation. */
#ifndef USERS_DECISION_H
#define USERS_DECISION_H

#include "users/bindings.h"
#include "users/permissions.h"

/* All that a decision depends on. Borrowed. */
struct decision_facts {
    const struct bindings *bindings;
    struct acl_client client;              /* an active user other than root */
    const struct permissions *permissions; /* the user's; NULL: none */

    /* The name of a topic, which may be copied to `room`; len -1: deleted. Only for ACCESS_ANY_TOPIC. */
    struct str (*topic_name)(void *topics, uint32_t stream_id, uint32_t topic_id,
                             char room[ACL_TEXT_BYTES_MAX]);
    void *topics;
};

/* The ACLs that decide about an action. */
struct action_needs {
    int8_t resource;     /* 0: no ACL is about the action */
    uint32_t operations; /* ACLs must allow all of these */
    uint32_t refusing;   /* the denial of one of these refuses */
};
struct action_needs decision_needs(enum user_action action);

/* A matching denial refuses. Otherwise a matching ACL or an Iggy permission allows. */
enum verdict decision_of(const struct decision_facts *facts, const struct question *q);
#endif
