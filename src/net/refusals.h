/* The clients that this process has refused lately, for the console. Any thread. */
#ifndef NET_REFUSALS_H
#define NET_REFUSALS_H

#include "base/base.h"

#define REFUSALS_MAX 32

/* Texts are cut and terminated; "": not known. Clients choose some of them, so they may not be UTF-8. */
struct refused_client {
    char peer[48], client[160], user[64], topic[256], group[256], reason[704];
    const char *error, *setting; /* static, or NULL; error: the name of a Kafka error code */
    int64_t wall_ms;             /* of the latest refusal */
    int64_t count; /* of refusals of this client and subject, with this error or else this reason */
};

/* Copies the texts. peer: "IP:port", of which the port is dropped. */
void refusals_add(const char *peer, const char *client, const char *user, const char *reason);

/* The same in two steps, between which the caller can set further texts. */
struct refused_client refusal_of(const char *peer, const char *client, const char *user, const char *reason);
void refusals_put(const struct refused_client *row);

/* The newest first. Returns their number. */
int refusals_list(struct refused_client out[REFUSALS_MAX]);
#endif
