/*
 * The password of the gateway's own user, which can change while the process runs (G-61). It applies to all
 * clients of a cluster, except those that check the password of a Kafka client. Any thread.
 */
#ifndef IGGY_CLIENT_PASSWORD_H
#define IGGY_CLIENT_PASSWORD_H

#include "base/base.h"

#define IGGY_OWN_PASSWORD_BYTES 256 /* terminated */

struct iggy_cluster;

/* Runs on the work pool, and may block. False: the file has no password, and the reason is logged. */
typedef bool iggy_password_read_fn(const char *path, char out[IGGY_OWN_PASSWORD_BYTES]);

/*
 * From now on, read the file after each refused login. Call it once.
 * path   borrowed as long as c
 * first  copied; the file's password at the start. Clients use their settings until the file has another one
 */
void iggy_password_follow(struct iggy_cluster *c, iggy_password_read_fn *read, const char *path,
                          const char *first);

/* Start no further read. Call it before work_stop. Takes NULL. */
void iggy_password_unfollow(struct iggy_cluster *c);

/* Returns how often the password has changed. Unless that is 0, out has the current one. */
MUST_USE uint32_t iggy_password_copy(struct iggy_cluster *c, char out[IGGY_OWN_PASSWORD_BYTES]);

/* Whether Iggy has refused the user or the password, and has accepted no login of that user since. */
bool iggy_password_is_refused(struct iggy_cluster *c);
#endif
