/* Counters of requests. Each loop has its own, so counting needs no lock. kafka_write_metrics adds them up. */
#ifndef KAFKA_METRICS_H
#define KAFKA_METRICS_H

#include "base/counter.h"
#include "kafka/request.h"
#include "kafka/traffic.h"

struct loop_metrics;

/* NULL: no memory. */
MUST_USE struct loop_metrics *metrics_new(void);
void metrics_free(struct loop_metrics *m); /* takes NULL */

/* Borrowed from m. Any thread. */
struct traffic *metrics_traffic(struct loop_metrics *m);

/* The functions below run on the loop of m. change: +1 or -1. */
void metrics_in_flight(struct loop_metrics *m, int change);

/* r has ended now. */
void metrics_request(struct loop_metrics *m, const struct request *r, int64_t now_us);

/* count: offsets of partitions that were committed. */
void metrics_commits(struct loop_metrics *m, int64_t count);

/* Counts the error codes in a response, also those of partitions. False: the response has no error. */
bool metrics_response(struct loop_metrics *m, const struct request *r, int16_t version, const void *response);
#endif
