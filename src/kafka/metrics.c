#include "kafka/metrics.h"

#include "base/histogram.h"
#include "base/mem.h"

#define VERSIONS_MAX 20 /* later versions are counted together */
#define CODE_MIN     (-1)
#define CODES_MAX    160

enum api_index {
#define API(key, name, min, max, listed, unserved, needs, ...) API_##name,
#include "kafka/api.def"
#undef API
    API_COUNT
};

struct api_metrics {
    struct counter requests[VERSIONS_MAX + 1]; /* by version */
    struct histogram durations;
    struct counter errors[CODES_MAX]; /* by code - CODE_MIN */
};

struct loop_metrics {
    struct counter in_flight, commits;
    struct api_metrics apis[API_COUNT];
    struct traffic traffic;
};

struct loop_metrics *metrics_new(void) {
    return mem_take_zeroed(1, sizeof(struct loop_metrics));
}

void metrics_free(struct loop_metrics *m) {
    mem_free(m);
}

struct traffic *metrics_traffic(struct loop_metrics *m) {
    return &m->traffic;
}

/* ---- counting ---- */

static struct api_metrics *metrics_of(struct loop_metrics *m, const struct request *r) {
    int32_t count;
    return &m->apis[r->api - api_all(&count)];
}

void metrics_in_flight(struct loop_metrics *m, int change) {
    counter_add(&m->in_flight, change);
}

void metrics_commits(struct loop_metrics *m, int64_t count) {
    counter_add(&m->commits, count);
}

void metrics_request(struct loop_metrics *m, const struct request *r, int64_t now_us) {
    struct api_metrics *api = metrics_of(m, r);
    counter_add(&api->requests[r->version >= 0 && r->version < VERSIONS_MAX ? r->version : VERSIONS_MAX], 1);
    histogram_add(&api->durations, now_us - r->started_us - r->waited_us);
}

/* at: a struct of the schema */
static void count_errors(struct api_metrics *api, const struct schema *schema, int16_t version,
                         const uint8_t *at, bool *has_errors) {
    for (const struct field *f = schema->fields; f < schema->fields + schema->field_count; f++) {
        const void *value = at + f->offset;
        if (version < f->on.first || version > f->on.last)
            continue;
        if (f->kind == FK_INT16 && strcmp(f->name, "error_code") == 0) {
            int code = *(const int16_t *)value - CODE_MIN;
            if (code != KERR_NONE - CODE_MIN && code >= 0 && code < CODES_MAX)
                counter_add(&api->errors[code], 1);
            *has_errors |= code != KERR_NONE - CODE_MIN;
        } else if (f->kind == FK_ARRAY) {
            const struct schema *group = f->group();
            const struct strs *list = value; /* all lists have this layout */
            for (int32_t i = 0; i < list->count; i++)
                count_errors(api, group, version, (const uint8_t *)list->items + (size_t)i * group->size,
                             has_errors);
        }
    }
}

bool metrics_response(struct loop_metrics *m, const struct request *r, int16_t version,
                      const void *response) {
    bool has_errors = false;
    count_errors(metrics_of(m, r), r->api->response(), version, response, &has_errors);
    return has_errors;
}

/* ---- writing; any thread ---- */

/* c: a counter of loop 0. Returns the sum of this counter over all loops. */
static int64_t sum(const struct kafka *k, const struct counter *c) {
    size_t offset = (size_t)((const uint8_t *)c - (const uint8_t *)k->per_loop[0].metrics);
    int64_t total = 0;
    for (int i = 0; i <= k->settings.loops_count; i++)
        total += counter_get((const void *)((const uint8_t *)k->per_loop[i].metrics + offset));
    return total;
}

void kafka_write_metrics(const struct kafka *k, FILE *to) {
    const struct loop_metrics *m = k->per_loop[0].metrics;
    int32_t count;
    const struct api *apis = api_all(&count);
    metric_begin(to, GATEWAY "requests_total", METRIC_COUNTER, "Kafka requests that have ended.");
    for (int32_t i = 0; i < count; i++) {
        for (int v = 0; v <= VERSIONS_MAX; v++) {
            char version[12] = "other";
            int64_t requests = sum(k, &m->apis[i].requests[v]);
            if (v < VERSIONS_MAX)
                snprintf(version, sizeof version, "%d", v);
            if (requests > 0)
                metric_write(to, GATEWAY "requests_total", requests, {"api", str_of(apis[i].name)},
                             {"version", str_of(version)});
        }
    }
    metric_begin(to, GATEWAY "request_duration_seconds", METRIC_HISTOGRAM,
                 "Time from the arrival of a Kafka request to its response, without the time in which a "
                 "Fetch waits for records.");
    for (int32_t i = 0; i < count; i++) {
        struct histogram_sum durations = {0};
        for (int loop = 0; loop < k->settings.loops_count; loop++)
            histogram_sum_add(&durations, &k->per_loop[loop].metrics->apis[i].durations);
        histogram_write(to, GATEWAY "request_duration_seconds", &durations,
                        (struct metric_label){"api", str_of(apis[i].name)});
    }
    metric_begin(to, GATEWAY "response_errors_total", METRIC_COUNTER,
                 "Error codes in responses, those of single topics and partitions too.");
    for (int32_t i = 0; i < count; i++) {
        for (int code = CODE_MIN; code < CODE_MIN + CODES_MAX; code++) {
            char number[12];
            int64_t errors = sum(k, &m->apis[i].errors[code - CODE_MIN]);
            snprintf(number, sizeof number, "%d", code);
            if (errors > 0)
                metric_write(to, GATEWAY "response_errors_total", errors, {"api", str_of(apis[i].name)},
                             {"code", str_of(number)}, {"error", str_of(kerr_name((int16_t)code))});
        }
    }
    metric_single(to, GATEWAY "offset_commits_total", METRIC_COUNTER,
                  "Offsets of partitions that consumer groups have committed.", sum(k, &m->commits));
    metric_single(to, GATEWAY "requests_in_flight", METRIC_GAUGE, "Kafka requests without a response.",
                  sum(k, &m->in_flight));
}
