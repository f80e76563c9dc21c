/* The whole broker in the process of a fuzz target, on the embedded log. One thread calls these functions. */
#ifndef FUZZ_BROKER_H
#define FUZZ_BROKER_H

#define BROKER_ROOT_NAME     "iggy"
#define BROKER_ROOT_PASSWORD "secret"

/* A temporary directory for the target's files. It is removed at the exit, after the broker has stopped. */
const char *broker_directory(void);

/* A port of 127.0.0.1 for a listener's setting. It stays reserved until the exit. */
int broker_reserve_port(void);

/*
 * Starts a broker with an empty log, and returns when it serves clients. A running broker is stopped first.
 * Aborts if the start fails.
 * variables  "IGGY_KAFKA_NAME=value", NULL-terminated, with the addresses of the Kafka and HTTP listeners;
 *            borrowed until the next start or the exit
 */
void broker_start(char *const *variables);
#endif
