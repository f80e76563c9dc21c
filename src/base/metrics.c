#include "base/metrics.h"

#include <inttypes.h>

#include "base/utf8.h"

#define US_PER_SECOND 1000000

void metric_begin(FILE *to, const char *name, enum metric_type type, const char *help) {
    static const char *const types[] = {
        [METRIC_COUNTER] = "counter", [METRIC_GAUGE] = "gauge", [METRIC_HISTOGRAM] = "histogram"};
    fprintf(to, "# HELP %s %s\n# TYPE %s %s\n", name, help, name, types[type]);
}

static void write_text(FILE *to, struct str text) {
    bool valid = utf8_is_valid(text.ptr, (size_t)text.len);
    for (int32_t i = 0; i < text.len; i++) {
        char c = text.ptr[i];
        if (c == '\n')
            fputs("\\n", to);
        else if (c == '"' || c == '\\')
            fprintf(to, "\\%c", c);
        else
            fputc(valid || (uint8_t)c < 0x80 ? c : '?', to);
    }
}

static void write_name(FILE *to, const char *name, const struct metric_label *labels) {
    fputs(name, to);
    for (const struct metric_label *l = labels; l->name; l++) {
        fprintf(to, "%s%s=\"", l == labels ? "{" : ",", l->name);
        write_text(to, l->value);
        fputc('"', to);
    }
    if (labels->name)
        fputc('}', to);
}

void metric_sample(FILE *to, const char *name, const struct metric_label *labels, int64_t value) {
    write_name(to, name, labels);
    fprintf(to, " %" PRId64 "\n", value);
}

void metric_sample_us(FILE *to, const char *name, const struct metric_label *labels, int64_t us) {
    write_name(to, name, labels);
    fprintf(to, " %" PRId64 ".%06" PRId64 "\n", us / US_PER_SECOND, us % US_PER_SECOND);
}

void metric_single(FILE *to, const char *name, enum metric_type type, const char *help, int64_t value) {
    metric_begin(to, name, type, help);
    metric_write(to, name, value, {0});
}

void metric_limits_begin(FILE *to) {
    metric_begin(to, GATEWAY "limit_used_ratio", METRIC_GAUGE,
                 "Used share of a limit on something that accumulates. 1 is full, and it can exceed 1.");
}

void metric_limit(FILE *to, const char *limit, int64_t used, int64_t max) {
    assert(used >= 0 && max > 0);

    write_name(to, GATEWAY "limit_used_ratio", (const struct metric_label[]){{"limit", str_of(limit)}, {0}});
    fprintf(to, " %.6f\n", (double)used / (double)max);
}

static void write_row(FILE *to, const struct metric_row *row, const char *label,
                      const struct metric_source *sources, size_t sources_count) {
    int64_t others = 0;
    bool has_others = false;
    metric_begin(to, row->name, row->type, row->help);
    for (size_t i = 0; i < sources_count; i++) {
        const char *members = sources[i].members;
        int64_t value = *(const int64_t *)(const void *)(members + row->offset);
        if (sources[i].label.len >= 0) {
            metric_write(to, row->name, value, {label, sources[i].label});
        } else {
            has_others = true;
            others += value;
        }
    }
    if (has_others)
        metric_write(to, row->name, others, {label, STR("other")});
}

void metric_write_rows(FILE *to, const struct metric_row *rows, size_t rows_count, const char *label,
                       const struct metric_source *sources, size_t sources_count) {
    for (size_t i = 0; i < rows_count; i++)
        write_row(to, &rows[i], label, sources, sources_count);
}
