/* Everything that a running server consists of, except its HTTP listener (app/monitor.h). */
#ifndef APP_PARTS_H
#define APP_PARTS_H

#include "app/listen_tls.h"
#include "config/config.h"
#include "mapping/topic_map.h"

struct monitor;
struct own_user_watch;

/* The caller sets config, monitor and the limits before parts_build. */
struct parts {
    const struct config *config; /* borrowed, as monitor */
    struct monitor *monitor;
    int64_t connections_max; /* of each Kafka listener */
    int64_t iggy_connections_max;
    int32_t store_files_max; /* open files of partitions */

    bool has_wrong_file; /* parts_build failed for the content of a TLS file or of the topic map */
    bool work_started;
    struct loop **loops;     /* owned, as all below */
    int loops_count;         /* with extra_loop */
    struct loop *extra_loop; /* the last one, without connections; NULL: there is no such loop */
    struct budget *budget;
    struct listen_tls listen_tls;
    struct iggy_cluster *iggy_cluster; /* of IGGY_ADDR; NULL with the embedded log */
    struct tls *iggy_tls;              /* to the Iggy server; NULL: plain */
    struct topic_map topic_map;
    struct topic_map literal_map; /* for IGGY_STREAM as it was typed */
    struct backend *backend;
    struct principals *principals;       /* NULL: certificates of clients name no users */
    struct principals *token_principals; /* NULL: the name in a token is its principal */
    struct oauth *oauth;                 /* NULL: no OAUTHBEARER */
    struct kafka *kafka;
    struct iggy_server *iggy_server; /* NULL: Iggy clients cannot connect */
    struct users *users;             /* of the embedded log; NULL: not needed */
    struct iggy_access *iggy_access; /* NULL: the Iggy server checks no logins */
    struct access *access;
    struct own_user_watch *own_user_watch; /* of a gateway that serves; server.c starts and frees it */
};

/*
 * Build everything and bind the listeners. No thread of a loop runs yet. Creates the first Iggy user if there is none, and prints a generated
 * password to stderr. Logs one error line on failure. ST_CANCELED: a signal ended the start.
 */
MUST_USE enum status parts_build(struct parts *p);

const char *parts_cluster_id(const struct parts *p);

/* The loops must have stopped. p may be partly built. */
void parts_release(struct parts *p);

/*
 * Read the files that the settings name, as a start does, and test whether the data folder is writable and the addresses can be used. Changes
 * nothing. A port or a data folder in use is not an error: the other program can release it before the start.
 * Returns false after one error line for each problem.
 */
MUST_USE bool parts_check(const struct config *config);
#endif
