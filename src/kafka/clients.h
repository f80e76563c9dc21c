/*
 * The Kafka clients of this broker, with their load and last error, for the console. Connections with the
 * same identity are one client. Any thread.
 */
#ifndef KAFKA_CLIENTS_H
#define KAFKA_CLIENTS_H

#include "base/arena.h"

#define CLIENTS_DISCONNECTED_MAX 1000 /* beyond this, the client that disconnected first is removed */
#define CLIENT_RATE_STEP_MS      5000 /* rates are measured over the current step and the one before */
#define CLIENT_ERROR_TEXT_BYTES  256
#define CLIENT_REASON_BYTES      400

struct client_table;
struct client_entry;

enum client_text { CLIENT_ID, CLIENT_HOST, CLIENT_USER, CLIENT_LIBRARY, CLIENT_VERSION, CLIENT_TEXTS };
enum client_load { LOAD_REQUESTS, LOAD_BYTES_IN, LOAD_BYTES_OUT, LOAD_KINDS };

/* Clients choose the texts, so they may not be UTF-8. Empty: not known. */
struct client_identity {
    struct str texts[CLIENT_TEXTS];
    int64_t user_id; /* with created_us as in struct access_user, because a name can be reused; -1: no user */
    uint64_t user_created_us;
};

/* Pointers are static texts, or NULL. Arrays are terminated; "": not known. */
struct client_error {
    int64_t wall_ms;
    const char *api, *name, *setting; /* name: of the error code; NULL: the connection was closed instead */
    char topic[CLIENT_ERROR_TEXT_BYTES], group[CLIENT_ERROR_TEXT_BYTES], cause[CLIENT_ERROR_TEXT_BYTES];
    char reason[CLIENT_REASON_BYTES]; /* of a failed authorization; can quote an ACL of another user */
    bool is_refusal;                  /* neither a retry nor the client's library cures it */
};

/* A copy of a client's state. */
struct client_view {
    struct client_identity identity;
    int64_t connections_count, errors_count;
    int64_t seen_ms; /* monotonic; of the last response */
    int64_t totals[LOAD_KINDS];
    double rates[LOAD_KINDS];        /* for each second */
    struct client_error *last_error; /* NULL: none */
};

MUST_USE struct client_table *client_table_new(void); /* NULL: no memory */
void client_table_free(struct client_table *t);       /* takes NULL */

/* Adds a connection to its client, which is valid until client_table_leave. NULL: no memory. */
MUST_USE struct client_entry *client_table_join(struct client_table *t,
                                                const struct client_identity *identity);
void client_table_leave(struct client_table *t, struct client_entry *c); /* takes NULL for c */

/* Copies all clients to the arena, in no order. now_ms: monotonic. ST_NO_MEMORY. */
MUST_USE enum status client_table_list(struct client_table *t, int64_t now_ms, struct arena *a,
                                       struct client_view **out, int32_t *count_out);

/* Counts a request and its response. now_ms: monotonic. */
void client_entry_count(struct client_entry *c, int64_t bytes_in, int64_t bytes_out, int64_t now_ms);

/* Copies the error. For a minute, only a refusal replaces a refusal, which often causes further errors. */
void client_entry_fail(struct client_entry *c, const struct client_error *e);
#endif
