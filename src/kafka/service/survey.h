/*
 * Snapshots of all topics or groups, which all requests and users share, so that many open pages cost the
 * backend no more than one. A thread takes a snapshot when a request finds the last one too old. If that
 * takes long, a request of the console gets the old one. Any thread but a loop.
 */
#ifndef KAFKA_SURVEY_H
#define KAFKA_SURVEY_H

#include <pthread.h>

#include "kafka/service/snapshot.h"

/* By snapshot_take_topics, snapshot_take_groups and snapshot_take. */
enum survey_kind { SURVEY_TOPICS, SURVEY_GROUPS, SURVEY_METRICS, SURVEY_KINDS };

/* Constant and counted. */
struct survey {
    _Atomic int32_t refs;
    enum status status; /* the snapshot is only valid with ST_OK */
    struct snapshot snapshot;
    int64_t taken_wall_ms; /* the data is not older */
    int64_t ended_ms;
};

struct surveys {
    struct kafka *kafka;
    pthread_mutex_t lock; /* protects the members below */
    pthread_cond_t ended;
    bool is_stopped;
    struct surveyor {
        struct surveys *all;
        struct survey *last; /* NULL: none */
        pthread_t thread;
        bool has_thread, is_running;
        int64_t began_ms;
    } kinds[SURVEY_KINDS];
};

/* k is borrowed until surveys_stop, which waits for the threads. No snapshot begins after it. */
void surveys_init(struct surveys *s, struct kafka *k);
void surveys_stop(struct surveys *s);
void surveys_release(struct surveys *s);

/* A new reference. NULL: no memory or thread, or stopped; without is_needed also a slow first snapshot. */
MUST_USE struct survey *surveys_get(struct surveys *s, enum survey_kind kind, bool is_needed);
void survey_unref(struct survey *s); /* takes NULL */
#endif
