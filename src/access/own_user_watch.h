/*
 * Checks every few minutes whether Iggy would let the gateway start again: whether it accepts the password, and
 * whether the gateway's own user still has its permissions (G-67). Open sessions outlast a changed password, so
 * nothing else shows that. The watch has a thread and a session of its own. It only warns: its results change
 * neither the readiness nor open sessions.
 */
#ifndef ACCESS_OWN_USER_WATCH_H
#define ACCESS_OWN_USER_WATCH_H

#include <stdio.h>

#include "iggy_client/cluster.h"
#include "iggy_client/password.h"

struct own_user_watch;

/* Everything is borrowed until own_user_watch_free. */
struct own_user_watch_settings {
    struct iggy_cluster *cluster;
    const char *username, *password; /* with which the start has logged in */
    struct str stream;               /* the default stream */

    const char *password_file;  /* NULL: there is none, and the next two are not used */
    const char *first_password; /* the file's password at the start, which `password` may have literally */
    iggy_password_read_fn *read_password;
};

/* Starts the thread, which first connects after one pause. ST_NO_MEMORY. */
MUST_USE enum status own_user_watch_new(const struct own_user_watch_settings *settings,
                                        struct own_user_watch **out);

/* Waits for a check that is under way, so it can block for some seconds. Takes NULL. */
void own_user_watch_free(struct own_user_watch *w);

/* Writes the gauge restart_blocked. Any thread. */
void own_user_watch_write_metrics(const struct own_user_watch *w, FILE *to);
#endif
