/* Errors and checks for the addresses of all listeners. */
#ifndef APP_LISTEN_H
#define APP_LISTEN_H

#include "config/config.h"

enum listen_side { LISTEN_KAFKA, LISTEN_IGGY, LISTEN_HTTP };

/* Whether the server runs without this listener if it cannot have its address: a default, except for Kafka clients. */
bool listen_is_optional(const struct config *c, enum listen_side side);

/* Log why a listener cannot use its address; a warning for an optional one. For ST_IO, errno has the reason, or is 0. */
void listen_failed(const struct config *c, enum listen_side side, const char *address, enum status st);

/* Test whether all addresses can be used. A port in use is not an error. Returns false after one error line for each address. */
MUST_USE bool listen_check(const struct config *c);
#endif
