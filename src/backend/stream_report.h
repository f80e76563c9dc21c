/*
 * Log lines about the Iggy streams whose topics Kafka clients do not see. Only the log names these streams,
 * because a client's user may lack the permission to see them. Any thread.
 */
#ifndef BACKEND_STREAM_REPORT_H
#define BACKEND_STREAM_REPORT_H

#include "base/base.h"

/* A count of streams, and as many of their names as fit into a log field. Zeroed is empty. */
struct stream_names {
    int64_t count;
    int32_t len;
    char text[255]; /* separated by commas; not terminated */
};

void stream_names_add(struct stream_names *names, struct str name);

/*
 * The line of the start.
 * served  the default stream
 * mapped  the further streams of the topic map
 * others  NULL: the streams could not be listed, for the reason in `cause`
 */
void stream_report_served(const char *component, struct str served, const struct stream_names *mapped,
                          const struct stream_names *others, const char *cause);

/* A topic that a Kafka client has named, and that another stream has. All texts are borrowed. */
struct namesake {
    struct str topic;
    struct str served;   /* the stream in which the client's topic is missing, or was created */
    struct str stream;   /* the first other stream with a topic of this name */
    struct str alias;    /* the Kafka name of that topic in the topic map; length 0 or less: it has none */
    bool was_created;    /* otherwise the client's topic is missing */
    bool has_topic_maps; /* the backend supports them */
};

/* Warns at most once a minute for a topic that is missing, and once for its creation. */
void stream_report_namesake(const char *component, const struct namesake *n);
#endif
