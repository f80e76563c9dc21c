/*
 * A connection to the broker on loopback, which judges each response. The process aborts unless
 *
 * - responses come in the order of the requests, with their correlation ids, and decode to their last byte;
 * - before a login only ApiVersions and SASL are served. Another request may get an empty, last response;
 * - wrong credentials are not accepted.
 *
 * The client waits without a time limit for a response that is due, and for the end of the connection. So a
 * hang of the broker is a hang of the target. No verdict depends on time.
 */
#ifndef FUZZ_KAFKA_PROBE_H
#define FUZZ_KAFKA_PROBE_H

#include <openssl/ssl.h>

#include "base/arena.h"
#include "wire/kmsg.h"

#define PROBE_PENDING_MAX 64
#define PROBE_HEAD_BYTES  8 /* of a request: API key, version, correlation id */

enum api_key {
    KEY_PRODUCE = 0,
    KEY_FETCH = 1,
    KEY_JOIN_GROUP = 11,
    KEY_SYNC_GROUP = 14,
    KEY_SASL_HANDSHAKE = 17,
    KEY_API_VERSIONS = 18,
    KEY_CREATE_TOPICS = 19,
    KEY_DELETE_TOPICS = 20,
    KEY_DELETE_RECORDS = 21,
    KEY_CREATE_ACLS = 30,
    KEY_DELETE_ACLS = 31,
    KEY_ALTER_CONFIGS = 33,
    KEY_SASL_AUTHENTICATE = 36,
    KEY_CREATE_PARTITIONS = 37,
    KEY_INCREMENTAL_ALTER_CONFIGS = 44,
    KEY_ALTER_SCRAM = 51,
};

enum expectation {
    EXPECT_NOTHING,  /* the request may be a Produce without acks, or a token whose refusal is delayed */
    EXPECT_RESPONSE, /* or the end of the connection; Fetch, JoinGroup and SyncGroup may wait first */
    EXPECT_REFUSAL,  /* the request is a token with wrong credentials */
};

struct pending {
    int16_t key, version;
    int32_t correlation_id;
    enum expectation expects;
    size_t bytes;
};

/* Zeroed: closed. The caller sets the first four fields before probe_open. */
struct probe {
    struct arena *arena; /* borrowed; for responses */
    SSL *tls;            /* owned; NULL: none */
    bool needs_login;    /* also during a later login */
    void (*on_response)(struct probe *c, int16_t key, const void *body);

    int fd;
    bool is_open, has_ended;
    bool is_bare;         /* tokens have no headers, after SaslHandshake v0 */
    bool is_unframed;     /* it has sent bytes that are no frame, so responses are not judged */
    bool has_had_last;    /* a response that must be the last one */
    bool is_powerless;    /* for the caller: its user has no permissions */
    struct str challenge; /* the broker's last token; in the arena */
    struct pending pending[PROBE_PENDING_MAX];
    int pending_count;
    uint8_t *received; /* owned */
    size_t received_bytes;
};

/* source: the client's own address in 127.0.0.0/8, in host order. A failed TLS handshake sets has_ended. */
void probe_open(struct probe *c, uint32_t source, int port);

/*
 * Sends a length and the frame, unless the connection has ended or too much is queued behind a waiting request.
 * cut  if not 0, a short pause follows this many bytes
 */
void probe_send(struct probe *c, struct bytes frame, enum expectation expects, size_t cut);

/* Sends the bytes as they are. Afterwards only probe_close may follow. */
void probe_send_unframed(struct probe *c, struct bytes bytes);

/* Reads all responses that are due. For the others it waits some milliseconds. */
void probe_await(struct probe *c);

/* Resets the connection, or ends its own direction and reads until the broker closes. c may be closed. */
void probe_close(struct probe *c, bool resets);
#endif
