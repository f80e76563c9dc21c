/* Writes the page /metrics. */
#ifndef APP_METRICS_H
#define APP_METRICS_H

#include <pthread.h>
#include <stdio.h>

#include "kafka/snapshot.h"

struct access_user;
struct kafka;
struct parts;

/* Caches the metrics of topics and groups for some seconds, because they take longer. Zeroed before usage_cache_init. */
struct usage_cache {
    pthread_mutex_t lock;     /* held while the metrics are collected, so that several readers share them */
    struct snapshot snapshot; /* of all topics and groups */
    int64_t until_ms;         /* monotonic; 0: there is no snapshot */
};
void usage_cache_init(struct usage_cache *c);
void usage_cache_release(struct usage_cache *c);

/* Topics and groups. Blocks, as snapshot_take. user: the reader; NULL: one who may see everything. */
void metrics_write_usage(struct usage_cache *c, struct kafka *k, const struct access_user *user,
                         bool partitions, FILE *to);

/* The server and its clients. Any thread. */
void metrics_write(const struct parts *p, const struct access_user *user, FILE *to);

/* This process, also during the start. started_ms: wall clock. Any thread. */
void metrics_write_process(int64_t started_ms, FILE *to);
#endif
