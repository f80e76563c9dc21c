/*
 * What produce and consume share: properties, the client, and signals. Main thread; the calls block. A mistake
 * or a failure is printed, and ends the process.
 */
#ifndef CLI_RECORDS_RECORD_CLIENT_H
#define CLI_RECORDS_RECORD_CLIENT_H

#include "cli/admin/tool.h"

#define RECORD_POLL_MS 100 /* between two looks at signals and errors */

struct record_client {
    struct admin_tool tool;
    rd_kafka_type_t type;
    rd_kafka_conf_t *conf; /* until record_client_start; its opaque is this struct */
    rd_kafka_t *kafka;     /* from record_client_start */

    /* Java's client properties, from the client file and then from the command line. The last one counts. */
    struct backend_setting *given;
    int32_t given_count;
};

/* The number of the first SIGINT or SIGTERM, or 0. A second one ends the process. */
extern volatile sig_atomic_t record_stop_signal;

/* Set a second after that signal. From then on, a blocking system call is interrupted each second. */
extern volatile sig_atomic_t record_stop_is_overdue;

/* Reads the command line and the client file into a new conf, without connecting. */
void record_client_init(struct record_client *c, char **words, rd_kafka_type_t type);

/* The value of a client property by its name in Java, or NULL. */
const char *record_client_given(const struct record_client *c, const char *key);

/* The same for a truth value or a number. Another value is refused. */
bool record_client_flag(struct record_client *c, const char *key, bool absent);
int64_t record_client_number(struct record_client *c, const char *key, int64_t absent);

/* Sets a property of librdkafka to a value that is known to be valid. */
void record_client_set(struct record_client *c, const char *key, const char *value);

/* Waits for the broker, creates the client, and starts to catch signals. */
void record_client_start(struct record_client *c);

/* A sentence that names the permission whose lack causes this error, or `other` for another kind of error. */
const char *record_client_advice(const struct record_client *c, rd_kafka_resp_err_t error, const char *other);

/*
 * Asks for one topic, which the broker may create. Returns the error of the request or of the topic, and ends
 * the process if no repetition can help. Sets *partitions_count_out on success.
 */
rd_kafka_resp_err_t record_topic_look_up(const struct record_client *c, rd_kafka_t *kafka,
                                         rd_kafka_topic_t *topic, int32_t *partitions_count_out);

/* The exit code: 1 after a failure, 128 plus the number of a signal, or 0. */
int record_client_exit_code(const struct record_client *c);

/* A property of the line reader or the formatter. One of the two pointers is set. */
struct record_property {
    const char *key;
    bool *flag;       /* as in Kafka, every value but "true" is false */
    struct str *text; /* terminated; borrows from the command line */
};

/* Stores each KEY=VALUE of an option. A key that is not in `known` is refused. */
void record_properties_read(struct admin_tool *t, enum admin_option option,
                            const struct record_property *known, size_t known_count);
#endif
