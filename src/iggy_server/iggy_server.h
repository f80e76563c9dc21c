/*
 * The Iggy listener: Iggy SDKs log in, and read and write the same topics of the embedded log as Kafka clients.
 * Protocol versions 0.11 and 0.12. The server is a single node without a cluster. docs/internals/IGGY.md.
 */
#ifndef IGGY_SERVER_IGGY_SERVER_H
#define IGGY_SERVER_IGGY_SERVER_H

#include "backend/backend.h"
#include "iggy/iggy.h"
#include "net/budget.h"
#include "store/store.h"
#include "users/users.h"

struct access;
struct iggy_server;
struct listener;
struct tls;

struct iggy_server_settings {
    const char *bind_address; /* "IP:port"; port 0: any. Borrowed until iggy_server_free */
    int64_t connections_max, read_ms, write_ms;
    int64_t connections_per_ip_max;         /* 0: no limit */
    uint32_t version_least, version_newest; /* protocol versions of clients: from IGGY_0_11 to IGGY_NEWEST */
    const char *cluster_id;
    const char *data_dir;    /* get_stats reports the space on its disk */
    struct store *store;     /* of the backend */
    struct backend *backend; /* backend/embedded */
    struct budget *budget;
    struct tls *tls; /* NULL: without TLS */
    struct loop **loops;
    int loops_count;
};

/* Binds the address. Texts are copied, everything else is borrowed. Call it before the loops start. Statuses as listener_new. */
MUST_USE enum status iggy_server_new(const struct iggy_server_settings *settings, struct iggy_server **out);
int iggy_server_port(const struct iggy_server *s); /* that was bound */
const struct listener *iggy_server_listener(const struct iggy_server *s);
/* Calls limit_write for the limits that only Iggy clients have. Waits for no I/O. Any thread. */
void iggy_server_write_limits(struct iggy_server *s, FILE *to);
/* Starts to accept connections. access checks the logins of users; both are borrowed. Call it once, on any thread. */
void iggy_server_open(struct iggy_server *s, struct users *users, struct access *access);

/* As listener_drain. Waiting polls end at once. done runs when all connections are closed. Any thread. */
void iggy_server_stop(struct iggy_server *s, int64_t drain_ms, struct op *done);
void iggy_server_free(struct iggy_server *s); /* after the loops have stopped; takes NULL */
#endif
