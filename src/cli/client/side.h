/* The source or the target: a Kafka cluster, and librdkafka's clients of it. Main thread. */
#ifndef CLI_CLIENT_SIDE_H
#define CLI_CLIENT_SIDE_H

#include <librdkafka/rdkafka.h>
#include <signal.h>
#include <stdatomic.h>

#include "backend/topic_settings.h"

#define IMPORT_BATCH_BYTES 500000 /* the producer's batch.size */

#define SIDE_REASON_BYTES   600
#define SIDE_RETRY_PAUSE_MS 300000 /* of a writer without may_resend; the most that the library allows */

/*
 * librdkafka 2.0 uses freed memory if it finds a coordinator after the call has timed out. So its own time
 * limit is never reached: a client with late calls is destroyed.
 */
#define SIDE_LIBRARY_TIMEOUT_MS 3600000

enum target_storage {
    STORAGE_UNKNOWN, /* the user may not read the broker's settings, or they do not say */
    STORAGE_LOG,     /* batches as they were sent: Kafka, or the embedded log */
    STORAGE_IGGY,
};

enum side_role {
    SIDE_READER, /* metadata, admin calls, and committed records */
    SIDE_PEEKER, /* ends that include open transactions */
    SIDE_GROUPS, /* the positions of groups */
    SIDE_WRITER,
    SIDE_ROLES
};

/* The caller sets the first seven members, whose texts are borrowed, and zeroes the others. */
struct import_side {
    const char *name;    /* "source" */
    const char *option;  /* "--from" */
    const char *address; /* for bootstrap.servers */
    struct setting_list properties;
    int64_t timeout_ms;                    /* without progress */
    const char *client_id;                 /* NULL: that of import */
    void (*adjust)(rd_kafka_conf_t *conf); /* the last change to the settings of each client; NULL: none */

    /* For client_file_read: keys from the command line, which replace the file's; and all keys, untranslated. */
    struct setting_list overrides, all_properties;

    rd_kafka_t *clients[SIDE_ROLES];
    int32_t waves[SIDE_ROLES];           /* for which each client is used; 0: none yet */
    char last_reason[SIDE_REASON_BYTES]; /* the last error of a connection, in the library's words */
    bool refuses_login;
    int32_t failed_runs_count; /* in a row, up to a few */
    uint64_t coordinators;     /* a hash of the brokers that served groups at the last listing */

    /* From side_find_storage. */
    enum target_storage storage;
    bool may_resend;   /* it recognizes a batch that it has stored already */
    bool is_described; /* of the source: that call has succeeded, or was refused */

    /* Produce requests of the writer, unless may_resend. The library's threads set the first three. */
    _Atomic int64_t open_count, ended_count;
    _Atomic int64_t may_land_until_ms; /* a request without a timely response; it outlasts the writer */
    int64_t reported_count; /* the rest of those that have ended wait for a retry, which never comes */
};

/* Set by SIGINT and SIGTERM. Loops that wait or repeat end when it is set. */
extern volatile sig_atomic_t import_is_interrupted;

/* While the first is set, the first signal sets only the second. */
extern volatile sig_atomic_t import_ends_in_order, import_is_ending;

/* Checks the properties without connecting. Returns NULL, or the first key that librdkafka refuses. */
const char *side_refused_key(const struct import_side *s);

/* The settings of the connection, without callbacks, for a client that the caller creates and owns. */
rd_kafka_conf_t *side_conf_new(const struct import_side *s);

/* Lets a producer print a note with the remedy when the broker first answers with NOT_ENOUGH_REPLICAS. */
void side_explain_refused_writes(rd_kafka_conf_t *conf);

/* The client, created at the first use. Ends the process if its certificates or keys cannot be loaded. */
rd_kafka_t *side_client(struct import_side *s, enum side_role role);

/*
 * Runs a call of the library that has no time limit, on another thread, and waits. Ends the process if that
 * takes 5 s longer than the side's timeout.
 */
void side_finish(const struct import_side *s, void *(*call)(void *), void *argument);

/*
 * Destroys a client, with all that it has not sent. A new one has no stale metadata or sequence numbers. If
 * the library hangs, a consumer is left to a thread, and a producer ends the process, as it might still send.
 */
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

/* A shorter limit, for a request that can be repeated at another broker. It doubles with each failed run. */
int side_attempt_ms(const struct import_side *s);
void side_end_run(struct import_side *s, bool has_succeeded);

/* Sets storage and may_resend from the settings of a broker, before the writer exists. A refusal is no error. */
rd_kafka_resp_err_t side_find_storage(struct import_side *s, int32_t broker_id);

/* Whether a server has sent this error. The library's own ones concern a whole connection. */
static inline bool side_error_is_of_server(rd_kafka_resp_err_t error) {
    return error && error > RD_KAFKA_RESP_ERR__END;
}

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
    rd_kafka_event_t *result; /* after admin_call_wait; can be NULL if that returns an error */
    int wait_ms;
};

struct admin_call admin_call_begin(struct import_side *s);

/* The same with the time limit of side_attempt_ms. */
struct admin_call admin_call_begin_attempt(struct import_side *s);

/*
 * Waits for the result, also after Ctrl-C, but not much beyond the call's time limit. Returns the error of
 * the whole call.
 */
rd_kafka_resp_err_t admin_call_wait(struct admin_call *call);

/* Asks for one setting of a broker, or with NULL for all, and waits. *out belongs to the call, and is NULL without a result. */
rd_kafka_resp_err_t admin_call_describe_broker(struct admin_call *call, int32_t broker_id, const char *key,
                                               const rd_kafka_ConfigResource_t **out);

/* Borrowed from the resource. NULL: the broker does not show this setting. */
const char *broker_setting(const rd_kafka_ConfigResource_t *resource, const char *name);

void admin_call_release(struct admin_call *call);
#endif
