/* Which protocol a client speaks, for the log line about a client at the wrong port. Any thread. */
#ifndef NET_GUESS_H
#define NET_GUESS_H

#include "base/base.h"

enum protocol_guess { GUESS_NONE, GUESS_TLS, GUESS_HTTP, GUESS_KAFKA };

/* first: any bytes with which a connection begins. TLS and HTTP need 4 of them, Kafka its whole first request. */
enum protocol_guess protocol_guess(struct bytes first);
#endif
