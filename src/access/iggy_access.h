/*
 * Logins with the users of an Iggy server, and what these users may do.
 *
 * For each login, a new connection logs in to the server and reads the user's permissions (iggy_client/kept_sessions.h). Another connection, of the gateway's
 * own user, reads the permissions of all known users twice a second. If that user may not read other users, changes hold from the next login on.
 * The user of a client certificate or token is taken from the known users. An unknown or outdated one is read by name, on a second connection
 * of the gateway's own user. A user stays known while a connection holds it, and for an hour after that.
 */
#ifndef ACCESS_IGGY_ACCESS_H
#define ACCESS_IGGY_ACCESS_H

#include "access/access.h"
#include "iggy_client/cluster.h"
#include "mapping/topic_map.h"

struct iggy_access;

/* Texts are borrowed, too. */
struct iggy_access_settings {
    struct iggy_cluster *cluster;      /* borrowed */
    const char *username, *password;   /* of the gateway's own user; NULL: it has none */
    const struct topic_map *topic_map; /* borrowed; its streams have the topics. NULL: there are no topics */
    bool groups_have_owners;           /* GROUP_OWNERS=prefix: each refresh also lists the users */
};

/* Blocks for some seconds if the server does not answer. Warns if the gateway's own user lacks a permission. ST_NO_MEMORY. */
MUST_USE enum status iggy_access_new(const struct iggy_access_settings *settings, struct iggy_access **out);
void iggy_access_free(struct iggy_access *a); /* after the last call of the source; takes NULL */

extern const struct access_source iggy_access; /* ctx: struct iggy_access */
#endif
