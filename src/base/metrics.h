/* Metrics in the text format of Prometheus (version 0.0.4). */
#ifndef BASE_METRICS_H
#define BASE_METRICS_H

#include <stdio.h>

#include "base/base.h"

#define METRICS_CONTENT_TYPE "text/plain; version=0.0.4; charset=utf-8"
#define GATEWAY              "iggy_kafka_gateway_" /* prefix of all names except Prometheus's own process_* */

enum metric_type { METRIC_COUNTER, METRIC_GAUGE, METRIC_HISTOGRAM };

/* Begin a metric; its samples must follow at once. help: one line. */
void metric_begin(FILE *to, const char *name, enum metric_type type, const char *help);

/* An array of labels ends with a zeroed one. A value that is not UTF-8 is printed with question marks. */
struct metric_label {
    const char *name;
    struct str value;
};

void metric_sample(FILE *to, const char *name, const struct metric_label *labels, int64_t value);
/* Writes us microseconds as seconds. */
void metric_sample_us(FILE *to, const char *name, const struct metric_label *labels, int64_t us);

/* metric_write(to, GATEWAY "topic_partitions", 3, {"topic", name}); {0}: no label */
#define metric_write(to, name, value, ...) \
    metric_sample((to), (name), (const struct metric_label[]){__VA_ARGS__, {0}}, (value))
#define metric_write_us(to, name, us, ...) \
    metric_sample_us((to), (name), (const struct metric_label[]){__VA_ARGS__, {0}}, (us))

/* A metric with one sample, without labels. */
void metric_single(FILE *to, const char *name, enum metric_type type, const char *help, int64_t value);

/* Begin the gauge of the limits on things that accumulate (base/limit.h). */
void metric_limits_begin(FILE *to);
/* One sample of that gauge: used / max, which can exceed 1. Both have the same unit, and max is at least 1. */
void metric_limit(FILE *to, const char *limit, int64_t used, int64_t max);

/* A metric whose value is the int64_t at this offset of a struct. */
struct metric_row {
    const char *name, *help;
    enum metric_type type;
    size_t offset;
};

struct metric_source {
    struct str label;    /* the label's value; len -1: counts towards the sample with the value "other" */
    const void *members; /* the struct */
};

/* Write a metric for each row, with a sample for each source. label: the label's name; NULL: none. */
void metric_write_rows(FILE *to, const struct metric_row *rows, size_t rows_count, const char *label,
                       const struct metric_source *sources, size_t sources_count);
#endif
