/*
 * The broker of this machine, which a command uses if neither an option nor its client file names one. Only the
 * main program reads the broker's settings, so it passes one of these two as the first argument. Main thread.
 */
#ifndef CLI_CLIENT_LOCAL_BROKER_H
#define CLI_CLIENT_LOCAL_BROKER_H

#include "base/base.h"

#define LOCAL_BROKER_AT      "--local-broker="         /* HOST:PORT follows */
#define LOCAL_BROKER_UNKNOWN "--local-broker-unknown=" /* the error for a command that needs it follows */

/* Whether the argument is one of the two. It is then borrowed until the process ends. */
bool local_broker_take(const char *argument);

/* NULL: it is unknown, and an error has been printed. */
const char *local_broker_address(void);
#endif
