/*
 * A broker in a child process, which serves a temporary data directory to its parent alone: on a
 * loopback port, to one user with a random password. It deletes no record, and dies with its parent.
 * Main thread, before there are others.
 */
#ifndef APP_COMMANDS_PRIVATE_BROKER_H
#define APP_COMMANDS_PRIVATE_BROKER_H

#include <sys/types.h>

#include "config/config.h"

struct private_broker {
    pid_t pid;  /* 0: it does not run */
    int dir_fd; /* borrowed */
};

/* Texts are borrowed. */
struct private_data {
    const char *data_dir;   /* its users are replaced. It is created if it is missing */
    const char *cluster_id; /* that the directory stores from now on; may be empty */
};

/*
 * Returns when the broker accepts clients. False: the cause has been printed.
 * config  the main broker's; only its stream and its limits are taken from it
 * dir_fd  a private directory, for the broker's log and RESTORE_CLIENT_FILE
 */
MUST_USE bool private_broker_start(struct private_broker *b, const struct config *config,
                                   struct private_data data, int dir_fd);

/* Whether the broker has ended by itself. Then its log has been printed. */
bool private_broker_has_ended(struct private_broker *b);

/* Lets the broker sync its files and end. False: it has failed, and its log has been printed. */
MUST_USE bool private_broker_shut_down(struct private_broker *b);

/* Kills the broker, and waits for it. Takes a zeroed one. */
void private_broker_stop(struct private_broker *b);

/* A child that is killed when this process ends. Returns as fork. */
pid_t process_fork_bound(void);
#endif
