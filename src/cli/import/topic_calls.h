/* Admin calls for many topics at once. Main thread; they block. */
#ifndef CLI_IMPORT_TOPIC_CALLS_H
#define CLI_IMPORT_TOPIC_CALLS_H

#include "base/arena.h"
#include "cli/client/side.h"

enum topic_action {
    TOPIC_DESCRIBE,
    TOPIC_CREATE,
    TOPIC_GROW,
    TOPIC_ALTER, /* replaces all of the topic's own settings */
};

struct import_topic;

/* One topic in a call. Results are in the arena. */
struct topic_errand {
    struct import_topic *topic; /* for the caller */
    const char *name;
    int32_t partitions_count;     /* for TOPIC_CREATE and TOPIC_GROW */
    struct setting_list settings; /* for TOPIC_CREATE and TOPIC_ALTER */

    rd_kafka_resp_err_t error;
    const char *reason;                          /* with an error */
    struct setting_list own, effective, carried; /* from TOPIC_DESCRIBE; see settings_is_carried */
};

struct topic_errands {
    enum topic_action action;
    bool only_validates;
    const int32_t *broker; /* the one to ask; NULL: any */
    struct topic_errand *items;
    int32_t count;
};

/* Sets the results of each item. Repeats nothing. */
void topic_errands_run(struct import_side *s, struct arena *a, const struct topic_errands *errands);
#endif
