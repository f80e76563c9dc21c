/* The clients that this process has refused lately, for the console. Any thread. */
#ifndef NET_REFUSALS_H
#define NET_REFUSALS_H

#include "base/base.h"

#define REFUSALS_MAX 32

/* Texts are cut and terminated; "": not known. Clients choose some of them, so they may not be UTF-8. */
struct refused_client {
    char peer[48], client[64], user[64], reason[160];
    int64_t wall_ms; /* of the latest refusal */
    int64_t count;   /* of refusals with these texts */
};

/* Copies the texts. peer: "IP:port", of which the port is dropped. */
void refusals_add(const char *peer, const char *client, const char *user, const char *reason);

/* The newest first. Returns their number. */
int refusals_list(struct refused_client out[REFUSALS_MAX]);
#endif
