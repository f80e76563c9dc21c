/* The first message of SASL OAUTHBEARER (RFC 7628, section 3.1). Any thread. */
#ifndef KAFKA_BEARER_H
#define KAFKA_BEARER_H

#include "base/base.h"

/* The texts are parts of the message. */
struct bearer_message {
    struct str authorization_id; /* still escaped; empty: none */
    struct str token;            /* not empty */
};

/* Other keys than auth are checked for their form, and ignored. False: the message is malformed. */
MUST_USE bool bearer_split(struct str message, struct bearer_message *out);

/* Whether the message has no authorization id, or this name as its id. */
bool bearer_acts_as(const struct bearer_message *message, struct str name);
#endif
