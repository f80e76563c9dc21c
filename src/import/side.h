/* The source or the target: a Kafka cluster, and librdkafka's clients of it. Main thread. */
#ifndef IMPORT_SIDE_H
#define IMPORT_SIDE_H

#include <librdkafka/rdkafka.h>
#include <signal.h>

#include "backend/topic_settings.h"

#define SIDE_REASON_BYTES 600

enum side_role {
    SIDE_READER, /* metadata, admin calls, and committed records */
    SIDE_PEEKER, /* ends that include open transactions */
    SIDE_WRITER,
    SIDE_ROLES
};

/* The caller sets the first five members, whose texts are borrowed, and zeroes the others. */
struct import_side {
    const char *name;    /* "source" */
    const char *option;  /* "--from" */
    const char *address; /* for bootstrap.servers */
    struct setting_list properties;
    int64_t timeout_ms; /* without progress */

    rd_kafka_t *clients[SIDE_ROLES];
    int32_t waves[SIDE_ROLES];           /* for which each client is used; 0: none yet */
    char last_reason[SIDE_REASON_BYTES]; /* the last error of a connection, in the library's words */
    bool refuses_login;
};

/* Set by SIGINT and SIGTERM. Loops that wait or repeat end when it is set. */
extern volatile sig_atomic_t import_is_interrupted;

/* Checks the properties without connecting. Returns NULL, or the first key that librdkafka refuses. */
const char *side_refused_key(const struct import_side *s);

/* The client, created at the first use. Ends the process if its certificates or keys cannot be loaded. */
rd_kafka_t *side_client(struct import_side *s, enum side_role role);

/* Destroys a client, with all that it has not sent. A new one has no stale metadata or sequence numbers. */
void side_drop(struct import_side *s, enum side_role role);

/*
 * All brokers and topics. This also updates the client's own cache. NULL: no response in wait_ms, or the
 * login is refused. The caller destroys the result.
 */
const rd_kafka_metadata_t *side_metadata(struct import_side *s, enum side_role role, int64_t wait_ms);

/*
 * The client for the records of a wave's topics (import_topic.wave), with fresh metadata. If it has served
 * another wave, it is replaced: the caller must hold none of its messages, topics or queues. NULL: as
 * side_metadata.
 */
rd_kafka_t *side_wave_client(struct import_side *s, enum side_role role, int32_t wave);

/* Keeps an error of a connection for later messages. The writer's come as events, and the others' by polling. */
void side_take_error(struct import_side *s, rd_kafka_resp_err_t error, const char *reason);

/* Says why side_metadata has failed, and what to do. */
void side_report_failure(const struct import_side *s);

/* The time limit of one request. */
int side_call_ms(const struct import_side *s);

/* Whether a repetition cannot help: a missing permission, or a request that the server does not accept. */
bool side_error_is_final(rd_kafka_resp_err_t error);

/* Pauses before a repetition. False, at once: the error is final, the deadline has passed, or Ctrl-C. */
bool side_may_repeat(rd_kafka_resp_err_t error, int64_t deadline_ms);

/* ---- admin calls ---- */

/* One call of librdkafka's admin interface. */
struct admin_call {
    rd_kafka_t *client;
    rd_kafka_AdminOptions_t *options;
    rd_kafka_queue_t *queue;
    rd_kafka_event_t *result; /* after admin_call_wait */
};

struct admin_call admin_call_begin(struct import_side *s);

/* Waits for the result, also after Ctrl-C. Returns the error of the whole call. */
rd_kafka_resp_err_t admin_call_wait(struct admin_call *call);

void admin_call_release(struct admin_call *call);
#endif
