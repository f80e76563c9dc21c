/* Which protocol a client speaks, for the log line about a client at the wrong port. Any thread. */
#ifndef NET_GUESS_H
#define NET_GUESS_H

#include "base/base.h"

enum protocol_guess { GUESS_NONE, GUESS_TLS, GUESS_HTTP, GUESS_KAFKA, GUESS_PROXY };

/* The cause and the remedy for GUESS_PROXY, on every listener. */
extern const char proxy_advice[];

/*
 * first: any bytes with which a connection begins. Kafka needs its whole first request, the others 4 bytes.
 * GUESS_HTTP is a request or a response, and GUESS_PROXY a load balancer's header of version 1 or 2.
 */
enum protocol_guess protocol_guess(struct bytes first);
#endif
