/* The user and the action that a call of backend.h passes to access_may for each topic. */
#ifndef BACKEND_TOPIC_USE_H
#define BACKEND_TOPIC_USE_H

#include "access/access.h"
#include "backend/backend.h"

struct topic_use {
    const struct access_user *user; /* NULL: everything is allowed */
    enum user_action action;
};

static inline struct topic_use topic_use_of(const struct backend_topics *call) {
    enum user_action action = call->with_settings ? ACTION_READ_TOPIC : ACTION_DESCRIBE_TOPIC;
    if (call->for_change)
        action = call->with_settings ? ACTION_CONFIGURE_TOPIC : ACTION_GROW_TOPIC;
    return (struct topic_use){call->user, call->for_delete ? ACTION_FIND_TO_DELETE : action};
}
#endif
