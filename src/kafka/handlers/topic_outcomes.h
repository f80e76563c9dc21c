/* What CreateTopics, DeleteTopics and CreatePartitions share: each topic of the request has its own outcome, at the topic's index in the request. */
#ifndef KAFKA_TOPIC_OUTCOMES_H
#define KAFKA_TOPIC_OUTCOMES_H

#include "kafka/missing.h"
#include "kafka/request.h"

struct topic_outcome {
    struct str name;
    struct uuid id;
    int16_t error_code;
    struct str error_message;
    bool is_repeated; /* the request has this topic more than once */
    bool is_answered; /* false: the outcome of an earlier entry is the answer for this topic */
};

struct topic_outcomes {
    struct request *request;
    struct topic_outcome *items;
    int32_t count;
    char *parts; /* of the backend call that makes the changes */
    size_t part_bytes;
    struct backend_topics known; /* set by topic_outcomes_look_up */
};

/* parts: of the backend call, with names or ids. False: the request has been closed. */
MUST_USE bool topic_outcomes_init(struct topic_outcomes *o, struct request *r, void *parts, size_t part_bytes,
                                  int32_t count);

/* Set an error, so that the backend skips the topic. */
void topic_outcomes_refuse(struct topic_outcomes *o, int32_t i, int16_t code, struct str message);

/* The same for MISSING_PARTITIONS, or MISSING_REPLICAS on the embedded log, with a warning in the log. */
void topic_outcomes_refuse_missing(struct topic_outcomes *o, int32_t i, enum missing_feature feature);

/* The same for all topics that have no error yet. */
void topic_outcomes_refuse_open(struct topic_outcomes *o, int16_t code, struct str message);

/* The same for all entries of the request; each repeated one is answered, too. */
void topic_outcomes_refuse_request(struct topic_outcomes *o, int16_t code, struct str message);

/* Prepare o->known, for a backend_topics call that finds the topics without an error. False: the request has been closed. */
MUST_USE bool topic_outcomes_look_up(struct topic_outcomes *o, int64_t deadline_ms);

/* After the backend call: set the errors of its parts. Consumer groups look for the new topics, unless validate_only. */
void topic_outcomes_finish(struct topic_outcomes *o, bool validate_only);
#endif
